//! Transfers a location's digests in pages. While locations agree, a report has only their total.

use std::collections::BTreeMap;
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use ballast_model::limits::NAME_MAX_CHARS;
use serde::{Deserialize, Serialize};

use crate::digest::Digests;

const PAGE_MAX_COUNT: usize = 1_024;
const DIGEST_MAX_COUNT: usize = 65_536;
/// A kind, a slash and a name.
const KEY_MAX_BYTES: usize = 32 + NAME_MAX_CHARS;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Page {
    total: u64,
    resources: BTreeMap<String, u64>,
    is_last: bool,
}

/// Collects the digests of one node.
#[derive(Default)]
pub(super) struct Download {
    /// The last complete set.
    pub(super) complete: Option<Arc<Digests>>,
    partial: Option<Digests>,
}

impl Page {
    pub(super) fn of(digests: &Digests, after: Option<&str>) -> Self {
        let total = digests.total;
        let Some(after) = after else { return Self { total, ..Self::default() } };
        let mut rest =
            digests.resources.range::<str, _>((Bound::Excluded(after), Bound::Unbounded));
        let resources =
            rest.by_ref().take(PAGE_MAX_COUNT).map(|(key, it)| (key.clone(), *it)).collect();
        Self { total, resources, is_last: rest.next().is_none() }
    }
}

impl Download {
    /// The key after which the next page starts, if one is needed.
    pub(super) fn cursor(&self) -> Option<String> {
        Some(self.partial.as_ref()?.resources.keys().next_back().cloned().unwrap_or_default())
    }

    /// Takes the response to a request with [`Self::cursor`].
    pub(super) fn receive(&mut self, page: Option<Page>, own: &Arc<Digests>) -> io::Result<()> {
        match (page, self.partial.take()) {
            (None, _) => self.complete = None,
            (Some(page), _) if page.total == own.total => self.complete = Some(Arc::clone(own)),
            (Some(page), _) if self.complete.as_ref().is_some_and(|it| it.total == page.total) => {}
            (Some(page), Some(mut partial)) if partial.total == page.total => {
                let is_key = |key: &String| {
                    key.len() <= KEY_MAX_BYTES && key.bytes().all(|it| it.is_ascii_graphic())
                };
                if partial.resources.len() >= DIGEST_MAX_COUNT || !page.resources.keys().all(is_key)
                {
                    return Err(io::Error::other(
                        "its configuration digests are malformed or too many",
                    ));
                }
                partial.resources.extend(page.resources);
                match page.is_last {
                    true => self.complete = Some(Arc::new(partial)),
                    false => self.partial = Some(partial),
                }
            }
            (Some(page), _) => {
                self.partial = Some(Digests { total: page.total, ..Digests::default() });
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Report, Request};
    use super::*;

    #[test]
    fn a_change_during_a_download_restarts_it() {
        let digests = |total| Digests {
            total,
            resources: (0..2_500).map(|at| (format!("pool/{at}"), total)).collect(),
        };
        let mut download = Download::default();
        for total in [1, 1, 2, 2, 2, 2] {
            assert!(download.complete.is_none());
            let page = Page::of(&digests(total), download.cursor().as_deref());
            download.receive(Some(page), &Arc::default()).unwrap();
        }
        assert!(download.complete.as_deref() == Some(&digests(2)) && download.cursor().is_none());
    }

    #[test]
    fn messages_of_older_versions_are_read_and_not_compared() {
        let request: Request =
            serde_json::from_str(r#"{"virtual_servers":[],"wants_rtts":true}"#).unwrap();
        assert!(request.wants_rtts && request.digests_after.is_none());
        let report =
            r#"{"node_id":1,"virtual_servers":{},"connections":7,"drained":false,"rtts":[]}"#;
        let (report, mut download) =
            (serde_json::from_str::<Report>(report).unwrap(), Download::default());
        download.receive(report.digests, &Arc::default()).unwrap();
        assert!(report.connections == 7 && report.orders.is_none() && download.complete.is_none());
    }
}

//! Descriptions and advice for request failure reasons, from `assets/reasons.txt`, which is loaded on demand.

use std::collections::BTreeMap;

use crate::forms::Bilingual;

/// The texts for each reason code.
#[derive(Debug, Default)]
pub(crate) struct Reasons(BTreeMap<String, Reason>);

/// The texts for one failure reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reason {
    /// What happened.
    pub(crate) text: Bilingual,
    /// What to do about it.
    pub(crate) advice: Bilingual,
}

impl Reasons {
    /// Ignores malformed lines. A test checks that there are none.
    pub(crate) fn read(text: &str) -> Self {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let reason = |line: &str| {
            let mut parts = line.split('|').map(str::trim);
            let code = parts.next()?.to_owned();
            let mut both = || Some(Bilingual::new(parts.next()?, parts.next()?));
            Some((code, Reason { text: both()?, advice: both()? }))
        };
        Self(lines.filter_map(reason).collect())
    }

    /// Looks up a reason. An unknown code from a newer version is used as its own description.
    pub(crate) fn find(&self, code: &str) -> Reason {
        let unknown = || Reason { text: Bilingual::new(code, code), advice: Bilingual::default() };
        self.0.get(code).cloned().unwrap_or_else(unknown)
    }
}

//! Descriptions and advice for request failure reasons, from `assets/reasons.txt`, which is loaded on demand.

use std::collections::BTreeMap;

use crate::i18n::Localized;

/// The texts for each reason code.
#[derive(Debug, Default)]
pub(crate) struct Reasons(BTreeMap<String, Reason>);

/// The texts for one failure reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reason {
    /// What happened.
    pub(crate) text: Localized,
    /// What to do about it.
    pub(crate) advice: Localized,
}

impl Reasons {
    /// Ignores malformed lines. A test checks that there are none.
    pub(crate) fn read(text: &str) -> Self {
        let lines = text.lines().filter(|line| !line.starts_with('#'));
        let reason = |line: &str| {
            let mut parts = line.split('|').map(str::trim);
            let code = parts.next()?.to_owned();
            let keys = [code.clone()];
            let mut next = |column| Some(Localized::new(parts.next()?, "reasons", &keys, column));
            Some((code, Reason { text: next(0)?, advice: next(1)? }))
        };
        Self(lines.filter_map(reason).collect())
    }

    /// Looks up a reason. An unknown code from a newer version is used as its own description.
    pub(crate) fn find(&self, code: &str) -> Reason {
        let unknown =
            || Reason { text: Localized::new(code, "reasons", &[], 0), ..Reason::default() };
        self.0.get(code).cloned().unwrap_or_else(unknown)
    }
}

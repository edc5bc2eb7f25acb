//! A request's path and query after a rewrite, for the rules of a site that see them.

use crate::normalize;
use crate::request::{Subject, split_once};

/// The longest path and query that routing starts over with. Each rewrite could multiply the length.
const MAX_BYTES: usize = 64 << 10;

/// A rewritten path and query.
#[derive(Debug, Default)]
pub(crate) struct Rewritten {
    /// The path, followed by `?` and the query if there is one.
    pub(crate) text: Vec<u8>,
    /// The normalized path.
    compared: Vec<u8>,
    /// The normalized path that the client requested.
    requested: Vec<u8>,
    /// Rules before this position belong to the virtual server, and see what the client requested.
    first_rule: u32,
}

impl Rewritten {
    /// Completes it after `text` was written. `requested` is the client's normalized path.
    pub(crate) fn finish(&mut self, requested: &[u8], first_rule: u32) {
        let path = split_once(&self.text, b'?').map_or(&*self.text, |(path, _)| path);
        let compared = normalize::path(path, &mut self.requested);
        self.compared.clear();
        self.compared.extend(compared);
        self.requested.clear();
        self.requested.extend(requested);
        self.first_rule = first_rule;
    }

    /// `subject` with this path and query.
    pub(crate) fn apply<'r, R>(&'r self, subject: Subject<'r, R>) -> Subject<'r, R> {
        Subject { path: &self.compared, rewritten: Some(self), ..subject }
    }

    pub(crate) fn is_too_long(&self) -> bool {
        self.text.len() > MAX_BYTES
    }

    pub(crate) fn path(&self) -> &[u8] {
        split_once(&self.text, b'?').map_or(&self.text, |(path, _)| path)
    }

    pub(crate) fn query(&self) -> Option<&[u8]> {
        split_once(&self.text, b'?').map(|(_, query)| query)
    }
}

impl<R> Subject<'_, R> {
    /// The request as the client sent it.
    pub(crate) fn requested(&self) -> Self {
        match self.rewritten {
            Some(rewritten) => Self { path: &rewritten.requested, rewritten: None, ..*self },
            None => *self,
        }
    }

    /// The request as the rule at this position sees it.
    pub(crate) fn seen_by(&self, rule: u32) -> Self {
        match self.rewritten {
            Some(rewritten) if rule < rewritten.first_rule => self.requested(),
            _ => *self,
        }
    }
}

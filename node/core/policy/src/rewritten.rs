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

    /// The ways in which a member may read it: as it is, and with `%2F` and `%5C` as slashes. A rewrite escapes the
    /// slashes in a value that it inserts, and many members decode them again. `decoded` is scratch space.
    pub(crate) fn readings<'r>(&'r self, decoded: &'r mut Self) -> impl Iterator<Item = &'r Self> {
        let is_slash =
            |it: &[u8]| it.eq_ignore_ascii_case(b"%2F") || it.eq_ignore_ascii_case(b"%5C");
        let mut rest = self.path();
        let has_slashes = rest.windows(3).any(is_slash);
        if has_slashes {
            decoded.text.clear();
            while let Some(first) = rest.first() {
                let (byte, length) =
                    if rest.get(..3).is_some_and(is_slash) { (b'/', 3) } else { (*first, 1) };
                decoded.text.push(byte);
                rest = &rest[length..];
            }
            decoded.text.extend(&self.text[self.path().len()..]);
            decoded.finish(&self.requested, self.first_rule);
        }
        std::iter::once(self).chain(has_slashes.then_some(&*decoded))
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

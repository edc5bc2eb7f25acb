//! The fields that one end has sent before, as far as later blocks depend on them (RFC 7541 §2.3).
//!
//! Invariant: it holds and drops entries exactly when the other end does.

use std::collections::VecDeque;

use super::Name;
use crate::codec::huffman::Undecodable;

/// What both ends keep unless told otherwise (RFC 9113 §6.5.2); we never tell.
const MAX_BYTES: usize = 4096;
/// What the standard adds to each field (RFC 7541 §4.1).
const ENTRY_BYTES: usize = 32;

/// Fields that everybody knows, from 15 on; those before are pseudo-fields (RFC 7541 Appendix A).
const KNOWN_NAMES: [&str; 47] = [
    "accept-charset",
    "accept-encoding",
    "accept-language",
    "accept-ranges",
    "accept",
    "access-control-allow-origin",
    "age",
    "allow",
    "authorization",
    "cache-control",
    "content-disposition",
    "content-encoding",
    "content-language",
    "content-length",
    "content-location",
    "content-range",
    "content-type",
    "cookie",
    "date",
    "etag",
    "expect",
    "expires",
    "from",
    "host",
    "if-match",
    "if-modified-since",
    "if-none-match",
    "if-range",
    "if-unmodified-since",
    "last-modified",
    "link",
    "location",
    "max-forwards",
    "proxy-authenticate",
    "proxy-authorization",
    "range",
    "referer",
    "refresh",
    "retry-after",
    "server",
    "set-cookie",
    "strict-transport-security",
    "transfer-encoding",
    "user-agent",
    "vary",
    "via",
    "www-authenticate",
];
const KNOWN_COUNT: usize = 14 + KNOWN_NAMES.len();

/// A field, without its texts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Field {
    pub(super) name: Name,
    pub(super) name_bytes: usize,
    pub(super) value_bytes: usize,
    /// Whether another name went on in the place of this one.
    pub(super) is_name_replaced: bool,
    pub(super) is_value_malformed: bool,
    /// Whether it is the status of an informational response.
    pub(super) is_informational: bool,
}

impl Field {
    pub(super) fn named(name: Name, name_bytes: usize) -> Self {
        Self {
            name,
            name_bytes,
            value_bytes: 0,
            is_name_replaced: false,
            is_value_malformed: false,
            is_informational: false,
        }
    }

    pub(super) fn is_malformed(&self) -> bool {
        self.is_name_replaced || self.is_value_malformed
    }

    fn bytes(&self) -> usize {
        self.name_bytes + self.value_bytes + ENTRY_BYTES
    }
}

/// What a direction of a connection has sent.
#[derive(Debug)]
pub(in super::super) struct FieldTable {
    fields: VecDeque<Field>,
    bytes: usize,
    max_bytes: usize,
}

impl Default for FieldTable {
    fn default() -> Self {
        Self { fields: VecDeque::new(), bytes: 0, max_bytes: MAX_BYTES }
    }
}

impl FieldTable {
    /// The field at an index, which counts those that everybody knows first, then from the newest on.
    pub(super) fn field(&self, index: usize) -> Result<Field, Undecodable> {
        if index > KNOWN_COUNT {
            return self.fields.get(index - KNOWN_COUNT - 1).copied().ok_or(Undecodable);
        }
        let (name, name_bytes) = match index {
            0 => return Err(Undecodable),
            1 => (Name::Authority, 10),
            2 | 3 => (Name::Method, 7),
            4 | 5 => (Name::Path, 5),
            6 | 7 => (Name::Scheme, 7),
            8..=14 => (Name::Status, 7),
            _ => (Name::Plain, KNOWN_NAMES[index - 15].len()),
        };
        Ok(Field::named(name, name_bytes))
    }

    /// RFC 7541 §4.4: what is larger than the table empties it.
    pub(super) fn insert(&mut self, field: Field) {
        self.shrink_to(self.max_bytes.saturating_sub(field.bytes()));
        if field.bytes() <= self.max_bytes {
            self.bytes += field.bytes();
            self.fields.push_front(field);
        }
    }

    /// The other end keeps so much from now on. More than [`MAX_BYTES`] is an error for the protocol.
    pub(super) fn resize(&mut self, max_bytes: usize) {
        self.max_bytes = max_bytes.min(MAX_BYTES);
        self.shrink_to(self.max_bytes);
    }

    fn shrink_to(&mut self, max_bytes: usize) {
        while self.bytes > max_bytes
            && let Some(oldest) = self.fields.pop_back()
        {
            self.bytes -= oldest.bytes();
        }
    }
}

//! Errors and connection options that request and response heads have in common.

use std::fmt;

use ballast_http::{is_same_to_applications, list};
use ballast_virtual_servers::ClientIdentity;

use super::Rule;

/// A fault of syntax that requests and responses share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeadError {
    /// A line ends in LF alone. RFC 9112 §2.2 lets a recipient take it for an end of line; peers
    /// that do not would see another message.
    BareLf,
    /// More fields than allowed.
    TooManyFields {
        /// The limit.
        max_count: usize,
    },
    /// The head is longer than allowed.
    TooLong {
        /// The limit.
        max_bytes: usize,
    },
    /// A field line that does not begin with a name and a colon: line folding, an empty name, a space
    /// before the colon.
    FieldName,
    /// A field's value with control characters.
    FieldValue,
    /// The start line lacks a part, or has one that the grammar has not.
    StartLine,
    /// `Connection` fields that are longer than anybody needs: each other field is looked for in them.
    Connection,
    /// A major version other than 1.
    Version,
}

impl HeadError {
    /// The rule that is broken.
    pub fn rule(self) -> Rule {
        match self {
            Self::BareLf => Rule(&"line ends in a bare LF"),
            Self::TooManyFields { .. } => Rule(&"too many header fields"),
            Self::TooLong { .. } => Rule(&"header section is too large"),
            Self::FieldName => Rule(&"header line does not start with a field name and a colon"),
            Self::FieldValue => Rule(&"control character in a header value"),
            Self::StartLine => Rule(&"malformed request line or status line"),
            Self::Connection => Rule(&"Connection header is too long"),
            Self::Version => Rule(&"unsupported HTTP major version"),
        }
    }
}

impl fmt::Display for HeadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rule().fmt(f)
    }
}

/// Longest value of all `Connection` fields of a message together.
pub const CONNECTION_MAX_BYTES: usize = 1_024;

/// What a `Connection` field says (RFC 9110 §7.6.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionOptions {
    /// `close`.
    pub close: bool,
    /// `keep-alive`.
    pub keep_alive: bool,
    /// `upgrade`.
    pub upgrade: bool,
    /// It names other fields, which belong to this connection alone.
    pub nominates: bool,
    /// Length of what was added.
    length: usize,
}

impl ConnectionOptions {
    /// Adds what one more `Connection` field says.
    ///
    /// # Errors
    /// It says too much.
    pub fn add(&mut self, value: &[u8]) -> Result<(), HeadError> {
        // What most clients and members say, if anything.
        if value == b"keep-alive" {
            self.keep_alive = true;
            return Ok(());
        }
        self.length = self.length.saturating_add(value.len());
        if self.length > CONNECTION_MAX_BYTES {
            return Err(HeadError::Connection);
        }
        for option in list(value) {
            match option.len() {
                5 if option.eq_ignore_ascii_case(b"close") => self.close = true,
                10 if option.eq_ignore_ascii_case(b"keep-alive") => self.keep_alive = true,
                7 if option.eq_ignore_ascii_case(b"upgrade") => self.upgrade = true,
                _ => self.nominates = true,
            }
        }
        Ok(())
    }
}

/// Whether `name` is one of the `X-Client-*` fields, or an alias that applications treat alike.
#[inline]
pub(crate) fn is_client_identity(name: &[u8]) -> bool {
    let may_be = name.first().is_some_and(|first| first | 0x20 == b'x');
    may_be && ClientIdentity::FIELDS.iter().any(|it| is_same_to_applications(it.as_bytes(), name))
}

#[cfg(test)]
mod tests;

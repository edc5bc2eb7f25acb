//! Header blocks as they come (RFC 7541 §6): whether a field in them is malformed (RFC 9113 §8.2), and
//! the same block with harmless texts in its place.
//!
//! For the protocol below us a malformed field is an error of the connection: everybody's requests on
//! it would end. Here it gets a text of the same length, so that both ends go on agreeing about the
//! table of fields that were sent before, and the block gets a field that makes the protocol refuse this
//! one message.
//!
//! Invariant: of a block without malformed fields not a byte changes; a malformed field never goes on,
//! nor does a message that refers to one of an earlier block.

mod block;
mod table;

use self::block::Block;
pub(super) use self::table::FieldTable;
use crate::codec::huffman::Undecodable;

/// `te: 0`, which HTTP/2 does not allow (RFC 9113 §8.2.2), as a field that no table keeps.
const REFUSED_FIELD: [u8; 6] = [0x10, 2, b't', b'e', 1, b'0'];

/// What a block is the header of, which says what may stand in it (RFC 9113 §8.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Section {
    /// That of a request.
    Request,
    /// That of a response.
    Response,
    /// Either one's trailers.
    Trailers,
}

/// What a field's name says of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Name {
    Plain,
    Method,
    Scheme,
    Authority,
    Path,
    Protocol,
    Status,
}

impl Name {
    /// That of a literal, by its first bytes and its length; none where there is no such pseudo-field.
    fn of_literal(start: &[u8]) -> Option<Self> {
        match start {
            [b':', name @ ..] => Some(match name {
                b"method" => Self::Method,
                b"scheme" => Self::Scheme,
                b"authority" => Self::Authority,
                b"path" => Self::Path,
                b"protocol" => Self::Protocol,
                b"status" => Self::Status,
                _ => return None,
            }),
            _ => Some(Self::Plain),
        }
    }

    fn may_stand_in(self, section: Section) -> bool {
        match (self, section) {
            (Self::Plain, _) | (Self::Status, Section::Response) => true,
            (Self::Status, _) => false,
            (_, section) => section == Section::Request,
        }
    }
}

/// What was found in a block.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// What goes on in its place; none where it is fine.
    pub(super) repaired: Option<Vec<u8>>,
    /// Whether it is that of an informational response, which a final one follows.
    pub(super) is_informational: bool,
}

/// Looks through a whole block, and remembers what later ones may refer to. An error: it can't be read,
/// and neither can what follows it.
pub(super) fn check(
    table: &mut FieldTable,
    bytes: &[u8],
    section: Section,
) -> Result<Findings, Undecodable> {
    let mut block = Block::new(bytes);
    let (mut is_malformed, mut is_informational) = (false, false);
    while let Some(first) = block.peek() {
        let field = match first {
            0x80.. => table.field(block.integer(7)?)?,
            0x40.. => {
                let field = block.literal(table, 6)?;
                table.insert(field);
                field
            }
            0x20.. => {
                table.resize(block.integer(5)?);
                continue;
            }
            _ => block.literal(table, 4)?,
        };
        is_malformed |= field.is_malformed() || !field.name.may_stand_in(section);
        is_informational |= field.is_informational;
    }
    let repaired = is_malformed.then(|| {
        let mut repaired = block.repaired();
        repaired.extend_from_slice(&REFUSED_FIELD);
        repaired
    });
    Ok(Findings { repaired, is_informational })
}

#[cfg(test)]
mod tests;

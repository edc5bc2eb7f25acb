//! The chunked transfer coding (RFC 9112 §7.1), decoded strictly.
//!
//! ```text
//! Size ─► (Blank) ─► (Extension) ─► SizeLf ─► Data ─► DataCr ─► DataLf ─► Size …
//!                                     └─ size 0 ─► Trailer ─► … ─► Done
//! ```
//! Invariant: the decoder gives the same content however the input is cut into pieces. Extensions
//! are checked and dropped (§7.1.1 demands that of who does not understand them); trailer fields are
//! kept until the end.

use std::fmt;

use crate::codec::Rule;
use crate::codec::response::HEADER_MAX_BYTES;

/// Longest chunk extensions of one chunk, in bytes.
pub const EXTENSION_MAX_BYTES: usize = 256;
/// Longest chunk extensions of a whole body, in bytes: a flood of tiny chunks with extensions costs
/// the sender little and us much.
pub const EXTENSION_TOTAL_MAX_BYTES: usize = 16 * 1024;
/// Longest trailer section of a request, in bytes. That of a response may be as long as its head.
pub const TRAILER_MAX_BYTES: usize = 8 * 1024;
/// The largest chunk, in bytes.
const SIZE_MAX: u64 = (1 << 60) - 1;
/// The digits of a size that are free. Further ones, which leading zeros can cause, count as extensions.
const FREE_DIGIT_COUNT: u8 = 32;

/// Broken chunked coding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChunkedError {
    /// No hexadecimal number stands where a chunk's size should, or it is too large.
    InvalidSize,
    /// A line does not end in CRLF, or content is not followed by it.
    MissingCrLf,
    /// An extension holds control characters.
    InvalidExtension,
    /// Extensions are longer than allowed.
    ExtensionTooLong,
    /// A trailer field is malformed.
    InvalidTrailer,
    /// The trailer section is longer than allowed.
    TrailerTooLong,
}

impl ChunkedError {
    /// The rule that is broken.
    pub fn rule(self) -> Rule {
        match self {
            Self::InvalidSize => Rule(&"chunk size is not a hexadecimal number"),
            Self::MissingCrLf => Rule(&"chunk size line or chunk data does not end in CRLF"),
            Self::InvalidExtension => Rule(&"control character in a chunk extension"),
            Self::ExtensionTooLong => Rule(&"chunk extensions are too long"),
            Self::InvalidTrailer => Rule(&"malformed trailer field"),
            Self::TrailerTooLong => Rule(&"trailer section is too large"),
        }
    }
}

impl fmt::Display for ChunkedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rule().fmt(f)
    }
}

/// Decodes a chunked body.
#[derive(Clone, Debug, Default)]
pub struct ChunkedDecoder {
    state: State,
    is_response: bool,
    extension_total_bytes: usize,
    /// The lines of the trailer section, each with its CRLF. Without storage where there are none.
    trailer: Vec<u8>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Size {
        value: u64,
        digits: u8,
    },
    /// Behind a size, where an extension must follow in requests.
    Blank {
        size: u64,
        bytes: usize,
    },
    Extension {
        size: u64,
        bytes: usize,
    },
    SizeLf {
        size: u64,
    },
    Data {
        left: u64,
    },
    DataCr,
    DataLf,
    TrailerStart,
    TrailerName,
    TrailerValue,
    TrailerLf,
    LastLf,
    Done,
}

impl Default for State {
    fn default() -> Self {
        Self::Size { value: 0, digits: 0 }
    }
}

impl ChunkedDecoder {
    /// One for the body of a response; the default is one for that of a request.
    pub fn of_response() -> Self {
        Self { is_response: true, ..Self::default() }
    }

    /// What `input` starts with, see [`BodyDecoder::next`](super::decoder::BodyDecoder::next).
    ///
    /// # Errors
    /// The coding is broken.
    pub fn next(&mut self, input: &[u8]) -> Result<super::decoder::BodyPart, ChunkedError> {
        let mut position = 0;
        while self.state != State::Done {
            if let State::Data { left } = &mut self.state {
                let rest = input.len() - position;
                let data_bytes = rest.min(usize::try_from(*left).unwrap_or(usize::MAX));
                *left -= data_bytes as u64;
                if *left == 0 {
                    self.state = State::DataCr;
                }
                return Ok(super::decoder::BodyPart { skip_bytes: position, data_bytes });
            }
            let Some(byte) = input.get(position) else { break };
            self.state = self.step(*byte)?;
            position += 1;
        }
        Ok(super::decoder::BodyPart { skip_bytes: position, data_bytes: 0 })
    }

    /// Whether the end has been seen.
    pub fn is_done(&self) -> bool {
        self.state == State::Done
    }

    /// The lines of the trailer section, each with its CRLF; whole once the end has been seen.
    pub fn trailer(&self) -> &[u8] {
        &self.trailer
    }

    /// The state after one byte of framing.
    fn step(&mut self, byte: u8) -> Result<State, ChunkedError> {
        use ChunkedError::{InvalidSize, MissingCrLf};
        match (self.state, byte) {
            (State::Size { digits: 0, .. }, b'\r' | b';') => Err(InvalidSize),
            (State::Size { value, .. }, b'\r') => Ok(State::SizeLf { size: value }),
            (State::Size { value, .. }, b';') => Ok(State::Extension { size: value, bytes: 1 }),
            (State::Size { value, digits: 1.. }, b' ' | b'\t') => {
                Ok(State::Blank { size: value, bytes: self.count_extension(0)? })
            }
            (State::Blank { size, bytes }, b' ' | b'\t') => {
                Ok(State::Blank { size, bytes: self.count_extension(bytes)? })
            }
            (State::Blank { size, bytes }, b';') => Ok(State::Extension { size, bytes: bytes + 1 }),
            // Some applications pad the sizes. Of a client it could be an attempt to be read in two ways.
            (State::Blank { size, .. }, b'\r') if self.is_response => Ok(State::SizeLf { size }),
            (State::Blank { .. }, _) => Err(InvalidSize),
            (State::Size { value, digits }, _) => {
                let digit = (byte as char).to_digit(16).ok_or(InvalidSize)?;
                let digits =
                    digits.checked_add(1).filter(|_| value <= SIZE_MAX >> 4).ok_or(InvalidSize)?;
                if digits > FREE_DIGIT_COUNT {
                    self.count_extension(0)?;
                }
                Ok(State::Size { value: value << 4 | u64::from(digit), digits })
            }
            (State::Extension { size, bytes }, _) => self.extension(size, bytes, byte),
            (State::SizeLf { size: 0 }, b'\n') => Ok(State::TrailerStart),
            (State::SizeLf { size }, b'\n') => Ok(State::Data { left: size }),
            (State::DataCr, b'\r') => Ok(State::DataLf),
            (State::DataLf, b'\n') => Ok(State::default()),
            (State::TrailerStart, b'\r') => Ok(State::LastLf),
            (State::TrailerStart, _) if is_token(byte) => self.keep(byte, State::TrailerName),
            (State::TrailerName, b':') => self.keep(byte, State::TrailerValue),
            (State::TrailerName, _) if is_token(byte) => self.keep(byte, State::TrailerName),
            (State::TrailerValue, b'\r') => self.keep(byte, State::TrailerLf),
            (State::TrailerValue, _) if is_text(byte) => self.keep(byte, State::TrailerValue),
            (State::TrailerLf, b'\n') => self.keep(byte, State::TrailerStart),
            (State::LastLf, b'\n') => Ok(State::Done),
            (State::TrailerStart | State::TrailerName | State::TrailerValue, _) => {
                Err(ChunkedError::InvalidTrailer)
            }
            _ => Err(MissingCrLf),
        }
    }

    fn extension(&mut self, size: u64, bytes: usize, byte: u8) -> Result<State, ChunkedError> {
        if byte == b'\r' {
            return Ok(State::SizeLf { size });
        }
        if !is_text(byte) {
            return Err(ChunkedError::InvalidExtension);
        }
        Ok(State::Extension { size, bytes: self.count_extension(bytes)? })
    }

    /// Counts one more byte of a chunk's extensions, which have `bytes` so far.
    fn count_extension(&mut self, bytes: usize) -> Result<usize, ChunkedError> {
        self.extension_total_bytes += 1;
        let is_too_long =
            bytes >= EXTENSION_MAX_BYTES || self.extension_total_bytes > EXTENSION_TOTAL_MAX_BYTES;
        if is_too_long { Err(ChunkedError::ExtensionTooLong) } else { Ok(bytes + 1) }
    }

    fn keep(&mut self, byte: u8, next: State) -> Result<State, ChunkedError> {
        let max_bytes = if self.is_response { HEADER_MAX_BYTES } else { TRAILER_MAX_BYTES };
        if self.trailer.len() == max_bytes {
            return Err(ChunkedError::TrailerTooLong);
        }
        self.trailer.push(byte);
        Ok(next)
    }
}

/// RFC 9110 §5.6.2.
pub(super) fn is_token(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte)
}

/// RFC 9110 §5.5: what a field's value may hold.
fn is_text(byte: u8) -> bool {
    byte == b'\t' || (byte >= b' ' && byte != 0x7f)
}

#[cfg(test)]
mod tests;

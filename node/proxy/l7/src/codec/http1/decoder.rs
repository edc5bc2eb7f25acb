//! Separates the content of a body from its framing.

use super::chunked::{ChunkedDecoder, ChunkedError};
use crate::codec::framing::BodyLength;

/// Decodes a body from the bytes of a connection.
#[derive(Clone, Debug)]
pub enum BodyDecoder {
    /// A body of known length, with this many bytes left.
    Exact(u64),
    /// Chunked transfer coding.
    Chunked(ChunkedDecoder),
    /// Everything until the connection ends.
    UntilClose,
}

/// The next part of the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BodyPart {
    /// Bytes of framing to skip first.
    pub skip_bytes: usize,
    /// Bytes of content that follow them.
    pub data_bytes: usize,
}

impl BodyDecoder {
    /// A decoder for a request body of the given length.
    pub fn new(length: BodyLength) -> Self {
        match length {
            BodyLength::None => Self::Exact(0),
            BodyLength::Exact(length) => Self::Exact(length),
            BodyLength::Chunked => Self::Chunked(ChunkedDecoder::default()),
            BodyLength::UntilClose => Self::UntilClose,
        }
    }

    /// A decoder for a response body of the given length.
    pub fn of_response(length: BodyLength) -> Self {
        match length {
            BodyLength::Chunked => Self::Chunked(ChunkedDecoder::of_response()),
            _ => Self::new(length),
        }
    }

    /// Decodes the part at the start of `input`. The caller must consume the whole part before calling again. An empty
    /// part means that more input is needed, or that the body is complete.
    ///
    /// # Errors
    /// The framing is invalid.
    pub fn next(&mut self, input: &[u8]) -> Result<BodyPart, ChunkedError> {
        match self {
            Self::Exact(left) => {
                let data_bytes = input.len().min(usize::try_from(*left).unwrap_or(usize::MAX));
                *left -= data_bytes as u64;
                Ok(BodyPart { skip_bytes: 0, data_bytes })
            }
            Self::Chunked(decoder) => decoder.next(input),
            Self::UntilClose => Ok(BodyPart { skip_bytes: 0, data_bytes: input.len() }),
        }
    }

    /// The number of content bytes that remain, if known.
    pub fn left_bytes(&self) -> Option<u64> {
        match self {
            Self::Exact(left) => Some(*left),
            Self::Chunked(_) | Self::UntilClose => None,
        }
    }

    /// Accounts for `bytes` of content that bypassed the decoder. Valid only if at least that many are known to remain.
    pub fn pass(&mut self, bytes: u64) {
        debug_assert!(self.left_bytes().is_some_and(|left| left >= bytes));
        if let Self::Exact(left) = self {
            *left = left.saturating_sub(bytes);
        }
    }

    /// Whether the body is complete.
    pub fn is_done(&self) -> bool {
        match self {
            Self::Exact(left) => *left == 0,
            Self::Chunked(decoder) => decoder.is_done(),
            Self::UntilClose => false,
        }
    }

    /// The lines of the trailer section after the body, each with its CRLF.
    pub fn trailer(&self) -> &[u8] {
        match self {
            Self::Chunked(decoder) => decoder.trailer(),
            Self::Exact(_) | Self::UntilClose => &[],
        }
    }

    /// Whether the body is delimited by the close of the connection.
    pub fn ends_with_connection(&self) -> bool {
        matches!(self, Self::UntilClose)
    }
}

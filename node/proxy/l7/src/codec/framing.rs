//! Where a message's body ends (RFC 9112 §6).
//!
//! Invariant: at most one of `Content-Length` and `Transfer-Encoding` counts; a message that has
//! both, or either twice, is refused, for two readers may take different ones.

use std::fmt;

use super::Rule;

/// How the end of a body is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BodyLength {
    /// There is no body.
    #[default]
    None,
    /// By a declared length, in bytes.
    Exact(u64),
    /// By an end marker that trailers may precede: the last chunk in HTTP/1.1, `END_STREAM` in HTTP/2.
    Chunked,
    /// By the end of the connection. Only for responses and tunnels.
    UntilClose,
}

impl BodyLength {
    /// The declared length, if there is one.
    pub fn exact(self) -> Option<u64> {
        if let Self::Exact(length) = self { Some(length) } else { None }
    }

    /// Whether there is a body without a declared length.
    pub fn is_streamed(self) -> bool {
        matches!(self, Self::Chunked | Self::UntilClose)
    }

    /// Whether there is no byte of it.
    pub fn is_empty(self) -> bool {
        matches!(self, Self::None | Self::Exact(0))
    }
}

/// Fields that contradict each other or say nothing definite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FramingError {
    /// `Content-Length` stands twice, or is a list.
    RepeatedContentLength,
    /// `Content-Length` is no plain decimal number.
    InvalidContentLength,
    /// Both are there: the classic of request smuggling (RFC 9112 §6.1).
    BothLengths,
    /// `Transfer-Encoding` says `chunked` more than once, in one field or several (RFC 9112 §6.1).
    RepeatedChunked,
    /// `Transfer-Encoding` is empty, or does not end in `chunked`.
    InvalidTransferEncoding,
    /// `Transfer-Encoding` in a message of HTTP/1.0, which does not know it.
    TransferEncodingInHttp10,
    /// Codings besides `chunked`, which nobody uses.
    UnknownTransferCoding,
}

impl FramingError {
    /// The rule that is broken.
    pub fn rule(self) -> Rule {
        match self {
            Self::RepeatedContentLength => Rule(&"multiple Content-Length headers"),
            Self::InvalidContentLength => Rule(&"Content-Length is not a valid number"),
            Self::BothLengths => Rule(&"both Content-Length and Transfer-Encoding are present"),
            Self::RepeatedChunked => Rule(&"Transfer-Encoding lists chunked more than once"),
            Self::InvalidTransferEncoding => Rule(&"Transfer-Encoding does not end in chunked"),
            Self::TransferEncodingInHttp10 => Rule(&"Transfer-Encoding is not allowed in HTTP/1.0"),
            Self::UnknownTransferCoding => {
                Rule(&"unsupported transfer coding; only chunked is supported")
            }
        }
    }
}

impl fmt::Display for FramingError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rule().fmt(f)
    }
}

/// Collects the fields that tell a body's length.
#[derive(Clone, Copy, Debug, Default)]
pub struct FramingFields {
    content_length: Option<u64>,
    is_chunked: bool,
    accepts_repeated: bool,
}

impl FramingFields {
    /// For who may say the same more than once.
    pub fn accepting_repeated() -> Self {
        Self { accepts_repeated: true, ..Self::default() }
    }

    /// Notes a `Content-Length` field.
    ///
    /// # Errors
    /// It is not the first, or no number.
    pub fn content_length(&mut self, value: &[u8]) -> Result<(), FramingError> {
        if self.content_length.is_some() || value.contains(&b',') {
            return self.repeated_content_length(value);
        }
        let length = decimal(value).ok_or(FramingError::InvalidContentLength)?;
        self.content_length = Some(length);
        Ok(())
    }

    /// RFC 9110 §8.6 lets a recipient take a length for one that is said more than once.
    #[cold]
    fn repeated_content_length(&mut self, value: &[u8]) -> Result<(), FramingError> {
        if !self.accepts_repeated {
            return Err(FramingError::RepeatedContentLength);
        }
        for part in value.split(|byte| *byte == b',') {
            let length = decimal(part.trim_ascii()).ok_or(FramingError::InvalidContentLength)?;
            if *self.content_length.get_or_insert(length) != length {
                return Err(FramingError::RepeatedContentLength);
            }
        }
        Ok(())
    }

    /// Notes a `Transfer-Encoding` field.
    ///
    /// # Errors
    /// It is not the first, or not `chunked`.
    pub fn transfer_encoding(&mut self, value: &[u8]) -> Result<(), FramingError> {
        let is_chunked = |coding: &[u8]| coding.eq_ignore_ascii_case(b"chunked");
        if !self.is_chunked && is_chunked(value) {
            self.is_chunked = true;
            return Ok(());
        }
        let mut codings = value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii);
        if self.accepts_repeated && codings.clone().all(is_chunked) {
            self.is_chunked = true;
            return Ok(());
        }
        let is_last_chunked = codings.next_back().is_some_and(is_chunked);
        let is_repeated = self.is_chunked || codings.clone().any(is_chunked);
        Err(match is_last_chunked {
            true if is_repeated => FramingError::RepeatedChunked,
            true if codings.all(|coding| !coding.is_empty()) => FramingError::UnknownTransferCoding,
            _ => FramingError::InvalidTransferEncoding,
        })
    }

    /// What the fields say together, if anything.
    ///
    /// # Errors
    /// They contradict each other, or the version.
    pub fn length(self, is_http_10: bool) -> Result<Option<BodyLength>, FramingError> {
        match (self.is_chunked, self.content_length) {
            (true, Some(_)) => Err(FramingError::BothLengths),
            (true, None) if is_http_10 => Err(FramingError::TransferEncodingInHttp10),
            (true, None) => Ok(Some(BodyLength::Chunked)),
            (false, Some(length)) => Ok(Some(BodyLength::Exact(length))),
            (false, None) => Ok(None),
        }
    }
}

/// RFC 9110 §8.6: `1*DIGIT`, without sign or space, below 2^63 so that sums don't overflow.
pub(super) fn decimal(value: &[u8]) -> Option<u64> {
    if value.is_empty() {
        return None;
    }
    let mut number: u64 = 0;
    for byte in value {
        let digit = byte.is_ascii_digit().then(|| u64::from(byte - b'0'))?;
        number = number.checked_mul(10)?.checked_add(digit)?;
    }
    (number <= i64::MAX as u64).then_some(number)
}

#[cfg(test)]
mod tests;

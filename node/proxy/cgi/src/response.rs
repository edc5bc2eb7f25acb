//! The head of a CGI response (RFC 3875 §6): header fields, of which `Status` and `Location` determine the status.

use ballast_http::{FieldName, ResponseHead, is_token};

/// The largest head, as for HTTP/1.1 members.
pub const HEAD_MAX_BYTES: usize = 128 * 1024;
/// The most header fields.
pub const HEADER_MAX_COUNT: usize = 512;

/// A parsed head.
#[derive(Debug)]
pub struct Head {
    /// The status and the end-to-end header fields.
    pub response: ResponseHead,
    /// The declared length of the body. Without it, the body ends with the FastCGI request.
    pub content_length: Option<u64>,
    /// The length of the head, including its empty line.
    pub length: usize,
}

/// Why a head is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeadError {
    /// It exceeds [`HEAD_MAX_BYTES`] or [`HEADER_MAX_COUNT`].
    #[error("the CGI response headers exceed 128 KiB or 512 fields")]
    TooLarge,
    /// A line is not a header field.
    #[error("invalid header line in the CGI response")]
    Line,
    /// `Status` is not a final status code.
    #[error("invalid Status header in the CGI response")]
    Status,
    /// `Content-Length` is not a number, or is repeated with another value.
    #[error("invalid Content-Length header in the CGI response")]
    ContentLength,
}

/// Finds and parses a head that arrives in parts.
#[derive(Debug, Default)]
pub struct HeadParser {
    scanned_bytes: usize,
}

impl HeadParser {
    /// Parses the head at the start of `input`, or returns `None` if it is incomplete. Each call must get the previous
    /// input followed by what has arrived since.
    ///
    /// # Errors
    /// The head is invalid.
    pub fn parse(&mut self, input: &[u8]) -> Result<Option<Head>, HeadError> {
        let input = &input[..input.len().min(HEAD_MAX_BYTES)];
        // Lines may end in LF or CRLF (§7.2).
        let ends_head = |end: &usize| {
            matches!(
                input[..*end],
                [.., b'\n', b'\n'] | [.., b'\n', b'\r', b'\n'] | [b'\n'] | [b'\r', b'\n']
            )
        };
        match (self.scanned_bytes + 1..=input.len()).find(ends_head) {
            Some(length) => parse(&input[..length]).map(Some),
            None if input.len() == HEAD_MAX_BYTES => Err(HeadError::TooLarge),
            None => {
                self.scanned_bytes = input.len();
                Ok(None)
            }
        }
    }
}

fn parse(head: &[u8]) -> Result<Head, HeadError> {
    let (mut response, mut status, mut content_length) = (ResponseHead::default(), None, None);
    let lines = head.split(|byte| *byte == b'\n').map(|it| it.strip_suffix(b"\r").unwrap_or(it));
    for (i, line) in lines.take_while(|line| !line.is_empty()).enumerate() {
        if i == HEADER_MAX_COUNT {
            return Err(HeadError::TooLarge);
        }
        let colon = line.iter().position(|byte| *byte == b':').ok_or(HeadError::Line)?;
        let (name, value) = (&line[..colon], line[colon + 1..].trim_ascii());
        if !is_token(name) || value.iter().any(|byte| byte.is_ascii_control() && *byte != b'\t') {
            return Err(HeadError::Line);
        }
        if name.eq_ignore_ascii_case(b"status") {
            status = status.or(Some(parse_status(value)?));
        } else if FieldName::identify(name) == FieldName::ContentLength {
            let length = number(value).ok_or(HeadError::ContentLength)?;
            if content_length.replace(length).is_some_and(|other| other != length) {
                return Err(HeadError::ContentLength);
            }
        } else {
            // This drops hop-by-hop fields, which a script must not set (§6.3.4).
            response.headers.append(name, value);
        }
    }
    let implied = if response.headers.contains("location") { 302 } else { 200 };
    response.status = status.unwrap_or(implied);
    Ok(Head { response, content_length, length: head.len() })
}

fn parse_status(value: &[u8]) -> Result<u16, HeadError> {
    let code = value.split(u8::is_ascii_whitespace).next().and_then(number);
    code.filter(|code| (200..=999).contains(code)).map(|code| code as u16).ok_or(HeadError::Status)
}

fn number(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok().filter(|text| !text.starts_with('+'))?.parse().ok()
}

#[cfg(test)]
mod tests;

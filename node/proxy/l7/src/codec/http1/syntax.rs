//! The grammar of heads, byte by byte (RFC 9112 §3 to §5): start lines and field lines.
//!
//! Invariant: what is taken here `httparse` takes too, but for minor versions that it does not know, and finds the
//! same parts in it; tests and a fuzz target compare.

use ballast_http::{Field, FieldName, Span};

use super::search::{control, word_end};
use crate::codec::head::HeadError;
use crate::codec::response::StatusLine;

/// Whether a byte may stand in a token (RFC 9110 §5.6.2).
static TOKEN: [bool; 256] = {
    let mut table = [false; 256];
    let mut byte = 0;
    while byte < 256 {
        table[byte] = matches!(
            byte as u8,
            b'!' | b'#'..=b'\''
                | b'*'
                | b'+'
                | b'-'
                | b'.'
                | b'0'..=b'9'
                | b'A'..=b'Z'
                | b'^'..=b'z'
                | b'|'
                | b'~'
        );
        byte += 1;
    }
    table
};

/// The parts of a request line.
pub(crate) struct RequestLine {
    pub(crate) method: Span,
    pub(crate) target: Span,
    pub(crate) is_http_10: bool,
    /// Where the next line begins.
    pub(crate) end: usize,
}

/// `method SP request-target SP HTTP-version CRLF` (RFC 9112 §3). Of the target only that it holds
/// neither white space nor control characters.
pub(crate) fn request_line(head: &[u8]) -> Result<RequestLine, HeadError> {
    let method_end = token_end(head, 0);
    if method_end == 0 || head.get(method_end) != Some(&b' ') {
        return Err(HeadError::StartLine);
    }
    let target_start = method_end + 1;
    let target_bytes =
        head[target_start..].iter().take_while(|byte| !matches!(byte, 0..=b' ' | 0x7f)).count();
    let target_end = target_start + target_bytes;
    if target_bytes == 0 || head.get(target_end) != Some(&b' ') {
        return Err(HeadError::StartLine);
    }
    let (is_http_10, version_end) = version(head, target_end + 1, b'\r')?;
    if head.get(version_end..version_end + 2) != Some(b"\r\n") {
        return Err(HeadError::StartLine);
    }
    Ok(RequestLine {
        method: Span::new(0, method_end),
        target: Span::new(target_start, target_end),
        is_http_10,
        end: version_end + 2,
    })
}

/// `HTTP-version SP status-code [SP reason-phrase] CRLF` (RFC 9112 §4; many servers leave the second
/// space out).
pub(crate) fn status_line(head: &[u8]) -> Result<StatusLine, HeadError> {
    let (is_http_10, version_end) = version(head, 0, b' ')?;
    let text_start = version_end + 1;
    let Some([b' ', hundreds, tens, ones]) = head[version_end..].first_chunk() else {
        return Err(HeadError::StartLine);
    };
    let digits = [hundreds, tens, ones];
    if !digits.iter().all(|digit| digit.is_ascii_digit()) {
        return Err(HeadError::StartLine);
    }
    let status = digits.iter().fold(0, |status, digit| status * 10 + u16::from(**digit - b'0'));
    let code_end = text_start + 3;
    if !matches!(head.get(code_end), Some(b' ' | b'\r')) {
        return Err(HeadError::StartLine);
    }
    let text_end = line_end(head, code_end).ok_or(HeadError::StartLine)?;
    let status_text = Span::new(text_start, text_end);
    Ok(StatusLine { status, status_text, is_http_10, end: text_end + 2 })
}

/// Whether it is HTTP/1.0, rather than 1.1, that is named there, and where that ends. A higher minor version is taken
/// for 1.1 (RFC 9110 §6.2); another major one is told from what is none by the byte `behind` it.
fn version(head: &[u8], at: usize, behind: u8) -> Result<(bool, usize), HeadError> {
    match head.get(at..at + 8) {
        Some(b"HTTP/1.1") => Ok((false, at + 8)),
        Some(b"HTTP/1.0") => Ok((true, at + 8)),
        Some([b'H', b'T', b'T', b'P', b'/', b'1', b'.', b'2'..=b'9']) => Ok((false, at + 8)),
        Some([b'H', b'T', b'T', b'P', b'/', b'0'..=b'9', b'.', b'0'..=b'9'])
            if head.get(at + 8) == Some(&behind) =>
        {
            Err(HeadError::Version)
        }
        _ => Err(HeadError::StartLine),
    }
}

/// `field-name ":" OWS field-value OWS CRLF` (RFC 9112 §5), again and again from `at` to the empty
/// line at the end of `head`; without line folding (§5.2).
pub(crate) fn field_lines(
    head: &[u8],
    mut at: usize,
    fields: &mut Vec<Field>,
) -> Result<(), HeadError> {
    debug_assert!(fields.is_empty());
    let end = head.len().saturating_sub(2);
    while at < end {
        let name_end = token_end(head, at);
        if name_end == at || head.get(name_end) != Some(&b':') {
            return Err(HeadError::FieldName);
        }
        let line_end = line_end(head, name_end + 1).ok_or(HeadError::FieldValue)?;
        let value = trimmed(head, name_end + 1, line_end);
        let name = FieldName::identify(&head[at..name_end]);
        fields.push(Field::new(name, Span::new(at, line_end), name_end - at, value));
        at = line_end + 2;
    }
    Ok(())
}

/// Whether `text` is a token.
pub(crate) fn is_token(text: &[u8]) -> bool {
    !text.is_empty() && text.iter().fold(true, |all, byte| all & TOKEN[usize::from(*byte)])
}

/// Whether `text` is a valid field name in HTTP/2 and HTTP/3.
pub(crate) fn is_lowercase_token(text: &[u8]) -> bool {
    is_token(text) && !text.iter().fold(false, |any, byte| any | byte.is_ascii_uppercase())
}

/// Whether `text` has no control character except for tabs (RFC 9110 §5.5).
pub(crate) fn is_field_value(text: &[u8]) -> bool {
    value_end(text, 0) == text.len()
}

/// Where the token that begins `at` ends.
#[inline(always)]
fn token_end(head: &[u8], at: usize) -> usize {
    let mut end = word_end(head, at);
    while head.get(end).is_some_and(|byte| TOKEN[usize::from(*byte)]) {
        end += 1;
    }
    end
}

/// Where the CRLF is that ends the line; none where something stands before it that neither a field's
/// value nor a reason phrase may hold.
#[inline(always)]
fn line_end(head: &[u8], at: usize) -> Option<usize> {
    let end = value_end(head, at);
    (head.get(end..end + 2) == Some(b"\r\n")).then_some(end)
}

#[inline(always)]
fn value_end(head: &[u8], at: usize) -> usize {
    let mut end = control(head, at);
    while head.get(end) == Some(&b'\t') {
        end = control(head, end + 1);
    }
    end
}

/// Without the white space around it.
fn trimmed(head: &[u8], mut start: usize, mut end: usize) -> Span {
    // Nearly always: one space in front, and nothing else.
    if let Some([b' ', b'!'..=b'~', .., b'!'..=b'~']) = head.get(start..end) {
        return Span::new(start + 1, end);
    }
    while start < end && matches!(head[start], b' ' | b'\t') {
        start += 1;
    }
    while start < end && matches!(head[end - 1], b' ' | b'\t') {
        end -= 1;
    }
    Span::new(start, end)
}

#[cfg(test)]
mod tests;

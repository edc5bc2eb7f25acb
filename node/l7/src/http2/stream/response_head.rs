//! Reads the head of a response that an exchange has written, as the fields that HTTP/2 sends.
//!
//! Most lines are those of the connection's last response, in the same place. They are not read again.
//!
//! Invariant: what is remembered changes no result.

use std::io;

use http::header::{self, HeaderName};
use http::{HeaderMap, HeaderValue, StatusCode};

use super::malformed;
use crate::codec::framing::FramingFields;

/// Lines that are remembered: the first so many of a head, if they are no longer than that.
const RECENT_MAX_COUNT: usize = 16;
const RECENT_LINE_MAX_BYTES: usize = 96;

/// What a head says, without what concerns HTTP/1.1 alone.
#[derive(Debug)]
pub(super) struct Head {
    pub(super) status: StatusCode,
    pub(super) fields: HeaderMap,
    pub(super) framing: FramingFields,
    pub(super) accept: Option<HeaderValue>,
    /// In bytes, with the empty line.
    pub(super) length: usize,
}

/// Reads the heads of one connection.
#[derive(Default)]
pub(super) struct HeadReader {
    /// By their place in the head.
    recent: Vec<Option<Line>>,
    /// Of the last head.
    field_count: usize,
}

/// A line with its CRLF, and what it says.
struct Line {
    text: Vec<u8>,
    name: HeaderName,
    value: HeaderValue,
}

impl HeadReader {
    /// Reads the head at the front of `bytes`.
    pub(super) fn read(&mut self, bytes: &[u8]) -> io::Result<Head> {
        let status_line = first_line(bytes)?;
        let status = status_line.get(9..12).and_then(|code| StatusCode::from_bytes(code).ok());
        let mut head = Head {
            status: status.ok_or_else(|| malformed("missing status code"))?,
            fields: HeaderMap::with_capacity(self.field_count),
            framing: FramingFields::default(),
            accept: None,
            length: status_line.len(),
        };
        let mut place = 0;
        while !bytes[head.length..].starts_with(b"\r\n") {
            let (length, name, value) = self.field(place, &bytes[head.length..])?;
            head.length += length;
            head.add(name, value)?;
            place += 1;
        }
        head.length += 2;
        self.field_count = place.min(RECENT_MAX_COUNT);
        Ok(head)
    }

    /// The field at the front of `bytes`, and the length of its line.
    fn field(
        &mut self,
        place: usize,
        bytes: &[u8],
    ) -> io::Result<(usize, HeaderName, HeaderValue)> {
        if let Some(Some(line)) = self.recent.get(place)
            && bytes.starts_with(&line.text)
        {
            return Ok((line.text.len(), line.name.clone(), line.value.clone()));
        }
        let line = first_line(bytes)?;
        let (name, value) = read_field(line)?;
        if place < RECENT_MAX_COUNT && line.len() <= RECENT_LINE_MAX_BYTES {
            self.recent.resize_with(self.recent.len().max(place + 1), || None);
            let mut text = self.recent[place].take().map(|line| line.text).unwrap_or_default();
            line.clone_into(&mut text);
            self.recent[place] = Some(Line { text, name: name.clone(), value: value.clone() });
        }
        Ok((line.len(), name, value))
    }
}

impl Head {
    fn add(&mut self, name: HeaderName, value: HeaderValue) -> io::Result<()> {
        let framing = match name {
            header::CONTENT_LENGTH => self.framing.content_length(value.as_bytes()),
            header::TRANSFER_ENCODING => self.framing.transfer_encoding(value.as_bytes()),
            _ => Ok(()),
        };
        framing.map_err(|_| malformed("invalid body length"))?;
        match name {
            // RFC 9113 §8.2.2.
            header::CONNECTION | header::TRANSFER_ENCODING | header::UPGRADE => {}
            header::SEC_WEBSOCKET_ACCEPT => self.accept = Some(value),
            _ if matches!(name.as_str(), "keep-alive" | "proxy-connection") => {}
            _ => {
                self.fields.append(name, value);
            }
        }
        Ok(())
    }
}

/// The lines of a trailer section, if there are any.
pub(super) fn read_trailer(section: &[u8]) -> io::Result<Option<HeaderMap>> {
    if section.is_empty() {
        return Ok(None);
    }
    let mut fields = HeaderMap::new();
    for line in section.split_inclusive(|byte| *byte == b'\n') {
        let (name, value) = read_field(line)?;
        fields.append(name, value);
    }
    Ok(Some(fields))
}

/// With its CRLF.
fn first_line(bytes: &[u8]) -> io::Result<&[u8]> {
    let end =
        memchr::memchr(b'\n', bytes).ok_or_else(|| malformed("incomplete response header"))?;
    Ok(&bytes[..=end])
}

fn read_field(line: &[u8]) -> io::Result<(HeaderName, HeaderValue)> {
    let colon =
        memchr::memchr(b':', line).ok_or_else(|| malformed("header line without a colon"))?;
    let name =
        HeaderName::from_bytes(&line[..colon]).map_err(|_| malformed("invalid header name"))?;
    // Copied one by one: the protocol remembers some, each with all that it shares its bytes with.
    let value = HeaderValue::from_bytes(line[colon + 1..].trim_ascii());
    Ok((name, value.map_err(|_| malformed("invalid header value"))?))
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_head_ends_at_its_empty_line_and_loses_what_concerns_the_connection() {
        let text = b"HTTP/1.1 404 No\r\nA: b\r\nKeep-Alive: 5\r\nConnection: close\r\n\r\nbody";
        let head = HeadReader::default().read(text).unwrap();
        assert_eq!((head.status, head.length), (StatusCode::NOT_FOUND, text.len() - 4));
        assert_eq!((head.fields.len(), head.fields["a"].as_bytes()), (1, &b"b"[..]));
    }

    #[test]
    fn a_head_in_pieces_is_refused_also_where_its_lines_are_known() {
        let (text, mut reader) = (b"HTTP/1.1 200 OK\r\nA: b\r\n\r\n", HeadReader::default());
        reader.read(text).unwrap();
        for length in 0..text.len() {
            reader.read(&text[..length]).unwrap_err();
        }
    }

    proptest! {
        #[test]
        fn what_is_remembered_changes_no_result(
            heads in vec(vec("(a|A|ab|Content-Length): (1|12|1{90})\r\n", 0..20), 1..6),
        ) {
            let mut reader = HeadReader::default();
            for lines in heads {
                let text = format!("HTTP/1.1 200 OK\r\n{}\r\n", lines.concat());
                let read = |reader: &mut HeadReader| format!("{:?}", reader.read(text.as_bytes()));
                prop_assert_eq!(read(&mut reader), read(&mut HeadReader::default()));
                prop_assert!(reader.recent.len() <= RECENT_MAX_COUNT);
            }
        }
    }
}

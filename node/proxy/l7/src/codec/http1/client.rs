//! The client side of an HTTP/1.1 connection: parses request heads and encodes response heads.

use std::io;

use ballast_http::{Field, FieldName};
use ballast_virtual_servers::VirtualServer;

use super::connection::{Connection, push_content_length};
use super::decoder::BodyDecoder;
use super::repair;
use crate::codec::endpoint::{Client, OutgoingResponse};
use crate::codec::framing::BodyLength;
use crate::codec::request::{ParsedRequest, RequestError, RequestLimits};
use crate::codec::response::reason_phrase;
use crate::io::buffer::Buffer;
use crate::io::peer::Stream;

/// The length of a status code.
const STATUS_CODE_BYTES: usize = 3;

/// Parses the head of `length` bytes at the front of `input`. Repairing it changes `length`.
#[inline]
pub(crate) fn parse_request(
    input: &mut Buffer,
    length: &mut usize,
    field_count: usize,
    server: &VirtualServer,
    fields: &mut Vec<Field>,
) -> Result<ParsedRequest, RequestError> {
    let limits = RequestLimits::from(server);
    let parsed = ParsedRequest::parse(&input.data()[..*length], field_count, &limits, fields);
    let Err(error) = parsed else { return parsed };
    repair::parse_again(error, (input, length), field_count, (&server.http, &limits), fields)
}

impl<S: Stream> Connection<S> {
    /// Consumes a request head of `length` bytes, and prepares for its body.
    #[inline]
    pub(crate) fn begin_request(&mut self, length: usize, body: BodyLength, is_http_10: bool) {
        self.peer.input.consume(length);
        self.peer.input.release(&self.buffers);
        self.decoder = BodyDecoder::new(body);
        (self.data_bytes, self.is_http_10, self.response_start) = (0, is_http_10, None);
    }
}

impl<S: Stream> Client for Connection<S> {
    fn send_head(&mut self, head: &OutgoingResponse<'_>) -> io::Result<usize> {
        let start = self.peer.output_end();
        self.peer.output.acquire(&self.buffers);
        let is_chunked = encode_response(&mut self.peer.output, head, self.is_http_10);
        if !head.is_interim() {
            self.response_start = Some(start);
            (self.is_chunked, self.closes_after) = (is_chunked, head.closes_after);
        }
        Ok((self.peer.output_end() - start) as usize)
    }

    fn retract(&mut self) -> bool {
        let Some(start) = self.response_start else { return true };
        // Whatever precedes it belongs to an interim response, and must be completed.
        let Some(preceding) = start.checked_sub(self.peer.sent_bytes) else { return false };
        self.peer.output.truncate(preceding as usize);
        self.response_start = None;
        true
    }
}

/// Encodes a response head. Returns whether its body must be chunked.
pub(crate) fn encode_response(
    output: &mut Buffer,
    head: &OutgoingResponse<'_>,
    is_http_10: bool,
) -> bool {
    output.push(b"HTTP/1.1 ");
    if head.status_text.is_empty() {
        output.push_decimal(head.status.into());
        output.push(b" ");
        output.push(reason_phrase(head.status).as_bytes());
    } else {
        output.push(head.status_text);
        // The space is required even without a reason phrase (RFC 9112 §4).
        if head.status_text.len() == STATUS_CODE_BYTES {
            output.push(b" ");
        }
    }
    output.push(b"\r\n");
    head.headers.for_each_run(|lines| output.push(lines));
    head.added.for_each_run(|lines| output.push(lines));
    let is_chunked = head.body.is_streamed() && !is_http_10;
    if let Some(length) = head.content_length {
        push_content_length(output, length);
    } else if is_chunked {
        output.push(b"Transfer-Encoding: chunked\r\n");
    }
    match head.status {
        101 => output.push(b"Connection: upgrade\r\n"),
        // The final response says what happens to the connection.
        ..200 => {}
        _ if !head.keeps_alive => output.push(b"Connection: close\r\n"),
        _ if is_http_10 => output.push(b"Connection: keep-alive\r\n"),
        _ => {}
    }
    if head.status == 426 && head.headers.fields.iter().any(|it| it.name == FieldName::Upgrade) {
        output.push(b"Connection: upgrade\r\n");
    }
    output.push(b"\r\n");
    is_chunked
}

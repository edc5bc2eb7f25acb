//! The member side of an HTTP/1.1 connection: encodes request heads and parses response heads.

use std::task::{Context, Poll, ready};

use ballast_http::Field;

use super::connection::{Connection, push_content_length};
use super::decoder::BodyDecoder;
use super::lenient::{self, Inspection};
use super::parse::scan_response;
use super::scanner::HeadScanner;
use crate::codec::Rule;
use crate::codec::endpoint::{Member, OutgoingRequest, ResponseHeadError, ResponseOptions};
use crate::codec::framing::BodyLength;
use crate::codec::head::HeadError;
use crate::codec::response::{HEADER_MAX_BYTES, ParsedResponse, ResponseError};
use crate::io::buffer::Buffer;
use crate::io::peer::Stream;

impl<S: Stream> Member for Connection<S> {
    fn send_request(&mut self, request: &OutgoingRequest<'_>) {
        self.peer.reads_responses = true;
        if self.is_uwsgi {
            return;
        }
        let (head, output) = (request.head, &mut self.peer.output);
        output.acquire(&self.buffers);
        output.push(head.method.as_str().as_bytes());
        output.push(b" ");
        output.push(&head.target);
        output.push(b" HTTP/1.1\r\n");
        output.push(head.headers.lines());
        match request.body {
            BodyLength::None => {}
            BodyLength::Exact(length) => push_content_length(output, length),
            BodyLength::Chunked | BodyLength::UntilClose => {
                self.is_chunked = true;
                output.push(b"Transfer-Encoding: chunked\r\n");
            }
        }
        if let Some(protocol) = request.upgrade {
            output.push(b"Connection: upgrade\r\nUpgrade: ");
            output.push(protocol);
            output.push(b"\r\n");
        } else if request.takes_trailers {
            output.push(b"Connection: te\r\nTE: trailers\r\n");
        }
        output.push(b"\r\n");
    }

    fn be_lenient(&mut self) {
        self.is_lenient = true;
    }

    fn poll_head(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ResponseHeadError>> {
        let malformed = |error: HeadError| ResponseHeadError::Malformed(error.rule());
        loop {
            let input = &mut self.peer.input;
            if !input.is_empty() {
                if (!self.is_lenient || repair_head(input, &mut self.scanner))
                    && let Some(found) =
                        scan_response(&mut self.scanner, input.data()).map_err(malformed)?
                {
                    self.found = found;
                    return Poll::Ready(Ok(()));
                }
                if !input.make_room(HEADER_MAX_BYTES) {
                    let error = HeadError::TooLong { max_bytes: HEADER_MAX_BYTES };
                    return Poll::Ready(Err(malformed(error)));
                }
            }
            let filled = ready!(self.peer.poll_fill(cx, &self.buffers));
            if filled.map_err(ResponseHeadError::Io)? == 0 {
                return Poll::Ready(Err(ResponseHeadError::Closed));
            }
        }
    }

    fn parse_head(
        &mut self,
        options: ResponseOptions,
        fields: &mut Vec<Field>,
    ) -> Result<ParsedResponse, Rule> {
        let ResponseOptions { method, asked_for_upgrade, accepts_repeated_length } = options;
        let (head, count) = (self.head_bytes(), self.found.1);
        match ParsedResponse::parse(head, count, method, asked_for_upgrade, fields) {
            Err(error) if accepts_repeated_length && error.is_repetition() => {
                ParsedResponse::parse_repeated(head, count, method, asked_for_upgrade, fields)
            }
            parsed => parsed,
        }
        .map_err(ResponseError::rule)
    }

    fn head_bytes(&self) -> &[u8] {
        &self.peer.input.data()[..self.found.0]
    }

    fn consume_head(&mut self, head: &ParsedResponse) {
        self.peer.input.consume(self.found.0);
        self.scanner = HeadScanner::default();
        self.decoder = BodyDecoder::of_response(head.body);
    }

    fn has_input(&self) -> bool {
        !self.peer.input.is_empty()
    }

    fn poll_upload_refused(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // Anything after a complete response, including the end of the connection, means that the member is done.
        if self.has_input() {
            return Poll::Ready(());
        }
        self.peer.poll_fill(cx, &self.buffers).map(|_| ())
    }
}

/// Replaces a malformed head at the front of `input`. Returns false if the head is incomplete.
#[cold]
fn repair_head(input: &mut Buffer, scanner: &mut HeadScanner) -> bool {
    match lenient::inspect(input.data()) {
        Inspection::Incomplete => return false,
        Inspection::Unchanged => {}
        Inspection::Malformed(repaired) => {
            let bytes = [&repaired.head, &input.data()[repaired.original_bytes..]].concat();
            input.clear();
            input.push(&bytes);
            *scanner = HeadScanner::default();
        }
    }
    true
}

//! A response of HTTP/1.1, as an exchange writes it, sent as HTTP/2.
//!
//! Invariant: the stream ends where the response's framing says that it ends, and nowhere else.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::task::{Context, Poll};

use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};

use super::super::request::{Accept, Written};
use super::piece::{Piece, Pieces};
use super::response_head::read_trailer;
use super::{SentByStreams, failed, malformed};
use crate::codec::framing::{BodyDecoder, BodyLength};
use crate::worker::HttpWorker;

/// A response on its way.
pub(super) struct Download {
    pieces: Pieces,
    state: State,
    is_head: bool,
    /// Of a CONNECT with a protocol: what the member must answer.
    accept: Option<Accept>,
    sent: Rc<SentByStreams>,
}

enum State {
    /// A head comes next.
    Head(SendResponse<Piece>),
    /// A body, or what is left of it.
    Body { send: SendStream<Piece>, decoder: BodyDecoder, data_left: usize },
    /// The bytes of a tunnel.
    Raw(SendStream<Piece>),
    /// The response is whole.
    Done,
}

impl Download {
    pub(super) fn new(
        worker: Rc<HttpWorker>,
        respond: SendResponse<Piece>,
        written: &Written,
        sent: Rc<SentByStreams>,
    ) -> Self {
        let Written { is_head, accept, .. } = *written;
        let (pieces, state) = (Pieces::new(worker), State::Head(respond));
        Self { pieces, state, is_head, accept, sent }
    }

    pub(super) fn is_done(&self) -> bool {
        matches!(self.state, State::Done)
    }

    pub(super) fn reset(&mut self, reason: Reason) {
        if reason == Reason::REFUSED_STREAM && !self.is_done() {
            add_one(&self.sent.refusals);
        }
        match &mut self.state {
            State::Head(respond) => respond.send_reset(reason),
            State::Body { send, .. } | State::Raw(send) => send.send_reset(reason),
            State::Done => {}
        }
    }

    /// Ready when what there is of the response has left; false where nothing can.
    pub(super) fn poll_sent(&mut self, cx: &Context<'_>) -> Poll<bool> {
        match &mut self.state {
            State::Body { send, .. } | State::Raw(send) => {
                self.pieces.poll_sent(cx, send).map(|sent| sent.is_ok())
            }
            State::Head(_) | State::Done => Poll::Ready(false),
        }
    }

    /// Ready when the client has broken the stream off.
    pub(super) fn poll_gone(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let reset = match &mut self.state {
            State::Head(respond) => respond.poll_reset(cx),
            State::Body { send, .. } | State::Raw(send) => send.poll_reset(cx),
            State::Done => return Poll::Pending,
        };
        reset.map(|_| ())
    }

    /// Takes what the client's window has room for; heads as a whole.
    pub(super) fn poll_write(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut taken = 0;
        while taken < bytes.len() {
            let rest = &bytes[taken..];
            match self.poll_write_part(cx, rest) {
                Poll::Ready(Ok(0)) => break,
                Poll::Ready(Ok(count)) => taken += count,
                Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                Poll::Pending if taken > 0 => break,
                Poll::Pending => return Poll::Pending,
            }
        }
        if let State::Body { send, .. } | State::Raw(send) = &mut self.state {
            self.pieces.send(send, false)?;
        }
        Poll::Ready(Ok(taken))
    }

    /// Ends a tunnel's direction to the client.
    pub(super) fn end(&mut self) -> io::Result<()> {
        if let State::Raw(send) = &mut self.state {
            self.pieces.send(send, true)?;
            self.state = State::Done;
        }
        Ok(())
    }

    fn poll_write_part(&mut self, cx: &mut Context<'_>, rest: &[u8]) -> Poll<io::Result<usize>> {
        match &mut self.state {
            State::Head(_) => Poll::Ready(self.write_head(rest)),
            State::Raw(send) => self.pieces.poll_put(cx, send, rest, 0),
            State::Body { send, decoder, data_left } => {
                let mut skipped = 0;
                if *data_left == 0 {
                    let part =
                        decoder.next(rest).map_err(|_| malformed("invalid chunked encoding"))?;
                    skipped = part.skip_bytes;
                    *data_left = part.data_bytes;
                    if *data_left == 0 && decoder.is_done() {
                        self.end_body()?;
                        return Poll::Ready(Ok(skipped));
                    }
                }
                let wanted = (*data_left).min(rest.len() - skipped);
                if wanted == 0 {
                    return Poll::Ready(Ok(skipped));
                }
                let (content, more) = rest[skipped..].split_at(wanted);
                let count = match self.pieces.poll_put(cx, send, content, more.len()) {
                    Poll::Ready(count) => count?,
                    Poll::Pending if skipped > 0 => return Poll::Ready(Ok(skipped)),
                    Poll::Pending => return Poll::Pending,
                };
                *data_left -= count;
                let is_end = *data_left == 0 && matches!(decoder, BodyDecoder::Exact(0));
                if is_end {
                    self.pieces.send(send, true)?;
                    self.state = State::Done;
                }
                Poll::Ready(Ok(skipped + count))
            }
            State::Done => Poll::Ready(Err(malformed("data after the end of the response"))),
        }
    }

    /// Ends a body in chunks.
    fn end_body(&mut self) -> io::Result<()> {
        let State::Body { send, decoder, .. } = &mut self.state else { return Ok(()) };
        let trailer = read_trailer(decoder.trailer())?;
        match trailer {
            Some(trailer) => {
                self.pieces.send(send, false)?;
                add_one(&self.sent.last_headers);
                send.send_trailers(trailer).map_err(failed)?;
            }
            None => self.pieces.send(send, true)?,
        }
        self.state = State::Done;
        Ok(())
    }

    /// Sends the head at the front of `bytes`; its length.
    fn write_head(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let State::Head(respond) = &mut self.state else { return Ok(0) };
        let mut head = self.sent.heads.borrow_mut().read(bytes)?;
        let length = head.length;
        if head.status.is_informational() && head.status != StatusCode::SWITCHING_PROTOCOLS {
            respond.send_informational(respond_with(head.status, head.fields)).map_err(failed)?;
            return Ok(length);
        }
        if let Some(accept) = &self.accept {
            match head.status {
                // RFC 8441 §5: what HTTP/1.1 calls switching is success here.
                StatusCode::SWITCHING_PROTOCOLS => {
                    let given = head.accept.as_ref().map(HeaderValue::as_bytes);
                    if given.is_some_and(|given| given != accept) || given.is_none() {
                        return Err(malformed("the member did not accept the WebSocket upgrade"));
                    }
                    let response = respond_with(StatusCode::OK, head.fields);
                    let send = respond.send_response(response, false).map_err(failed)?;
                    self.state = State::Raw(send);
                    return Ok(length);
                }
                // It would be taken for a tunnel.
                status if status.is_success() => {
                    return Err(malformed("2xx response that does not establish a tunnel"));
                }
                _ => {}
            }
        } else if let Some(accept) = head.accept.take() {
            head.fields.append(header::SEC_WEBSOCKET_ACCEPT, accept);
        }
        let length_told =
            head.framing.length(false).map_err(|_| malformed("conflicting body lengths"))?;
        let has_none = self.is_head
            || matches!(head.status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED)
            || length_told.is_some_and(BodyLength::is_empty);
        let body = length_told.unwrap_or(BodyLength::UntilClose);
        let response = respond_with(head.status, head.fields);
        let send = respond.send_response(response, has_none).map_err(failed)?;
        self.state = if has_none {
            add_one(&self.sent.last_headers);
            State::Done
        } else {
            State::Body { send, decoder: BodyDecoder::of_response(body), data_left: 0 }
        };
        Ok(length)
    }
}

fn add_one(count: &Cell<u64>) {
    count.set(count.get() + 1);
}

fn respond_with(status: StatusCode, fields: HeaderMap) -> Response<()> {
    let mut response = Response::new(());
    *response.status_mut() = status;
    *response.headers_mut() = fields;
    response
}

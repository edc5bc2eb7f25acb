//! The member side of one HTTP/2 stream: sends the request and reads the response.
//!
//! Invariant: request content is accepted only as far as the member's window allows.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use ballast_http::{Field, Headers};
use bytes::Bytes;
use h2::client::{ResponseFuture, SendRequest};
use h2::{Reason, SendStream};
use http::{Method, Request};

use super::{Connection, StreamGuard};
use crate::codec::Rule;
use crate::codec::endpoint::{
    BodyReader, BodyWriter, Endpoint, Member, OutgoingRequest, Peek, ResponseHeadError,
    ResponseOptions, TransferError,
};
use crate::codec::framing::BodyLength;
use crate::codec::head::HeadError;
use crate::codec::http2::body::{BodyFault, IncomingBody, Sender};
use crate::codec::http2::header_map;
use crate::codec::http2::inflow::Inflow;
use crate::codec::http2::member_head::{
    Malformed, Requested, Unsendable, decode_response, encode_request,
};
use crate::codec::response::{HEADER_MAX_COUNT, ParsedResponse};
use crate::io::peer::Link;

/// The most capacity that is reserved at a time, in bytes.
const SEND_MAX_BYTES: usize = 16 * 1024;

/// One request and its response.
pub(crate) struct Http2Stream {
    upload: Upload,
    download: Download,
    requested: Requested,
    /// Whether the request is an extended CONNECT.
    is_tunnel: bool,
    /// The last response head.
    head: Option<ParsedResponse>,
    headers: Headers,
    body: IncomingBody,
    /// A tunnel's incoming bytes, until it begins.
    tunnel: Option<Inflow>,
    /// The trailers, possibly none, once the request body has ended and until that is sent.
    ending: Option<Headers>,
    sent_bytes: u64,
    guard: StreamGuard,
}

/// The state of the request.
enum Upload {
    /// The head, once it is queued, and whether it ends the stream.
    Head(SendRequest<Bytes>, Option<(Request<()>, bool)>),
    Body(SendStream<Bytes>),
    Ended,
    Failed,
}

/// The state of the response.
enum Download {
    /// The request has not been sent.
    Unrequested,
    Head(ResponseFuture),
    /// The head declares an empty body. It is held back until the member confirms that by ending the stream.
    Empty(Inflow),
    Body,
    Failed(Option<io::Error>),
}

/// The meaning of a stream error, if it is not a failure of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The member did not process the request (RFC 9113 §8.7).
    Unprocessed,
    /// The member reset only this stream.
    Reset,
    /// The member violated the protocol.
    Protocol,
    /// HTTP/2 cannot express the request.
    Unsendable,
}

impl Fault {
    /// Classifies `error`. Returns `None` for a transport error.
    pub(crate) fn of(error: &io::Error) -> Option<Self> {
        let inner = error.get_ref()?;
        if inner.is::<Unsendable>() {
            return Some(Self::Unsendable);
        }
        if inner.is::<Malformed>() {
            return Some(Self::Protocol);
        }
        let error: &h2::Error = inner.downcast_ref()?;
        if error.is_reset() && error.reason() == Some(Reason::REFUSED_STREAM) {
            return Some(Self::Unprocessed);
        }
        match (error.is_remote(), error.is_reset(), error.is_go_away()) {
            // A GOAWAY fails only the streams that the member has not processed (§6.8).
            (true, _, true) => Some(Self::Unprocessed),
            (true, true, _) => Some(Self::Reset),
            (false, true, _) | (false, _, true) => Some(Self::Protocol),
            _ => None,
        }
    }
}

impl std::fmt::Debug for Http2Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Http2Stream")
    }
}

impl Http2Stream {
    pub(super) fn new(connection: Rc<Connection>) -> Self {
        Self {
            upload: Upload::Head(connection.send.clone(), None),
            download: Download::Unrequested,
            requested: Requested::default(),
            is_tunnel: false,
            head: None,
            headers: Headers::new(),
            body: IncomingBody::default(),
            tunnel: None,
            ending: None,
            sent_bytes: 0,
            guard: StreamGuard::new(connection),
        }
    }

    /// Makes the request an extended CONNECT.
    pub(super) fn tunneling(self) -> Self {
        Self { is_tunnel: true, ..self }
    }

    /// Makes the request an extended CONNECT, if the member's SETTINGS allow it.
    pub(crate) async fn into_tunnel(self) -> Option<Self> {
        let can_tunnel = self.guard.connection.can_tunnel().await;
        can_tunnel.then(|| self.tunneling())
    }

    /// Stores the cause for [`Member::poll_head`], and returns the error for the writer.
    fn fail(&mut self, cause: io::Error) -> io::Error {
        (self.upload, self.download) = (Upload::Failed, Download::Failed(Some(cause)));
        io::ErrorKind::BrokenPipe.into()
    }

    /// Sends the queued head, if there is one.
    fn poll_send_head(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let (send, queued) = match &mut self.upload {
            Upload::Head(send, queued) => (send, queued),
            Upload::Failed => return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
            Upload::Body(_) | Upload::Ended => return Poll::Ready(Ok(())),
        };
        let is_ready = ready!(send.poll_ready(cx));
        let Some((request, is_end)) = queued.take() else { return Poll::Ready(Ok(())) };
        let (response, body) = match is_ready.and_then(|()| send.send_request(request, is_end)) {
            Ok(sent) => sent,
            Err(error) => return Poll::Ready(Err(self.fail(io::Error::other(error)))),
        };
        self.guard.asked();
        self.sent_bytes += 1;
        self.download = Download::Head(response);
        self.upload = if is_end { Upload::Ended } else { Upload::Body(body) };
        Poll::Ready(Ok(()))
    }

    /// Ends the request with `trailers`, or with an empty DATA frame.
    fn end_stream(&mut self, trailers: Option<&Headers>) -> io::Result<()> {
        let Upload::Body(send) = &mut self.upload else { return Ok(()) };
        let sent = match trailers.filter(|trailers| !trailers.is_empty()) {
            Some(trailers) => send.send_trailers(header_map(trailers)),
            None => send.send_data(Bytes::new(), true),
        };
        self.upload = Upload::Ended;
        sent.map_err(io::Error::other)
    }

    fn poll_response(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let response = match &mut self.download {
            // The writer has registered the waker.
            Download::Unrequested => return Poll::Pending,
            Download::Head(response) => response,
            Download::Empty(inflow) => {
                while let Some(data) = ready!(inflow.poll_data(cx)) {
                    if !data.map_err(io::Error::other)?.is_empty() {
                        return Poll::Ready(Err(io::ErrorKind::InvalidData.into()));
                    }
                }
                self.download = Download::Body;
                return Poll::Ready(Ok(()));
            }
            Download::Body => return Poll::Ready(Ok(())),
            Download::Failed(error) => {
                let error = error.take().unwrap_or_else(|| io::ErrorKind::BrokenPipe.into());
                return Poll::Ready(Err(error));
            }
        };
        if let Poll::Ready(Some(interim)) = response.poll_informational(cx) {
            let (parts, ()) = interim.map_err(io::Error::other)?.into_parts();
            let head = decode_response(&parts, &self.requested, false, &mut self.headers);
            self.head = Some(head.map_err(io::Error::other)?);
            return Poll::Ready(Ok(()));
        }
        let response = ready!(Pin::new(response).poll(cx)).map_err(io::Error::other)?;
        self.guard.answered();
        let (parts, stream) = response.into_parts();
        let inflow = Inflow::new(&self.guard.connection.vitals.inflows, stream);
        let has_ended = inflow.is_end_stream();
        let head = decode_response(&parts, &self.requested, has_ended, &mut self.headers);
        let head = *self.head.insert(head.map_err(io::Error::other)?);
        self.download = Download::Body;
        if head.status == 101 {
            self.tunnel = Some(inflow);
            return Poll::Ready(Ok(()));
        }
        if self.is_tunnel {
            // The member may have ended this direction itself.
            let _ = self.end_stream(None);
        }
        if head.body == BodyLength::Exact(0) && !has_ended {
            self.download = Download::Empty(inflow);
            return self.poll_response(cx);
        }
        self.body = IncomingBody::new(inflow, head.body, Sender::Member);
        Poll::Ready(Ok(()))
    }
}

impl BodyReader for Http2Stream {
    fn peek(&mut self, cx: &mut Context<'_>) -> Result<Peek<'_>, TransferError> {
        Ok(self.body.peek(cx))
    }

    fn consume(&mut self, count: usize) {
        self.body.consume(count);
    }

    fn poll_fill(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), TransferError>> {
        Poll::Ready(Err(TransferError::Read(match ready!(self.body.poll_fault()) {
            BodyFault::Stream(error) => io::Error::other(error),
            BodyFault::TooLong => io::ErrorKind::InvalidData.into(),
            BodyFault::TooShort => io::ErrorKind::UnexpectedEof.into(),
            BodyFault::Trailers => io::Error::other(Malformed("invalid trailer field")),
        })))
    }

    fn take_trailers(&mut self) -> Option<Headers> {
        self.body.take_trailers()
    }
}

impl BodyWriter for Http2Stream {
    fn poll_data(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
        is_last: bool,
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_send_head(cx))?;
        let Upload::Body(send) = &mut self.upload else {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        };
        let count = ready!(poll_capacity(send, cx, bytes.len()))?.min(bytes.len());
        let is_end = is_last && count == bytes.len();
        send.send_data(Bytes::copy_from_slice(&bytes[..count]), is_end)
            .map_err(io::Error::other)?;
        self.sent_bytes += count as u64;
        if is_end {
            self.upload = Upload::Ended;
        }
        Poll::Ready(Ok(count))
    }

    fn end(&mut self, trailers: Option<&Headers>) -> io::Result<()> {
        // An extended CONNECT has no body: the stream continues as a tunnel.
        if !self.is_tunnel {
            self.ending = Some(trailers.cloned().unwrap_or_default());
        }
        Ok(())
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The connection's task writes the frames.
        ready!(self.poll_send_head(cx))?;
        Poll::Ready(match self.ending.take() {
            Some(trailers) => self.end_stream(Some(&trailers)),
            None => Ok(()),
        })
    }

    fn sent_bytes(&self) -> u64 {
        self.sent_bytes
    }
}

impl Endpoint for Http2Stream {
    fn link(&mut self) -> &mut dyn Link {
        self
    }

    fn begin_tunnel(&mut self) {
        if let Some(inflow) = self.tunnel.take() {
            self.body = IncomingBody::new(inflow, BodyLength::UntilClose, Sender::Member);
        }
    }

    /// RFC 8441 §5: `END_STREAM` takes the place of a FIN.
    fn poll_shutdown(&mut self, _cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.end_stream(None))
    }
}

impl Link for Http2Stream {
    /// `h2` resets an unfinished stream when it is dropped.
    fn reset_on_drop(&self) {}
}

impl Member for Http2Stream {
    fn send_request(&mut self, request: &OutgoingRequest<'_>) {
        match encode_request(request, self.guard.connection.is_tls, self.is_tunnel) {
            Ok((encoded, accept)) => {
                self.requested = Requested { is_head: request.head.method == Method::HEAD, accept };
                if let Upload::Head(_, queued) = &mut self.upload {
                    *queued = Some((encoded, request.body.is_empty() && !self.is_tunnel));
                }
            }
            Err(error) => drop(self.fail(io::Error::other(error))),
        }
    }

    fn poll_head(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), ResponseHeadError>> {
        self.poll_response(cx).map_err(ResponseHeadError::Io)
    }

    fn parse_head(
        &mut self,
        _options: ResponseOptions,
        fields: &mut Vec<Field>,
    ) -> Result<ParsedResponse, Rule> {
        if self.headers.len() > HEADER_MAX_COUNT {
            return Err(HeadError::TooManyFields { max_count: HEADER_MAX_COUNT }.rule());
        }
        fields.clear();
        fields.extend_from_slice(self.headers.view().fields);
        self.head.ok_or(HeadError::StartLine.rule())
    }

    fn head_bytes(&self) -> &[u8] {
        self.headers.lines()
    }

    fn consume_head(&mut self, _head: &ParsedResponse) {
        (self.head, self.headers) = (None, Headers::new());
    }

    fn has_input(&self) -> bool {
        false
    }

    fn poll_upload_refused(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        match &mut self.upload {
            Upload::Body(send) => send.poll_reset(cx).map(|_| ()),
            _ => Poll::Pending,
        }
    }
}

/// Waits for send capacity, and returns it. It is at least 1.
fn poll_capacity(
    send: &mut SendStream<Bytes>,
    cx: &mut Context<'_>,
    wanted_bytes: usize,
) -> Poll<io::Result<usize>> {
    send.reserve_capacity(wanted_bytes.min(SEND_MAX_BYTES));
    loop {
        let capacity = send.capacity();
        if capacity > 0 {
            return Poll::Ready(Ok(capacity));
        }
        match ready!(send.poll_capacity(cx)) {
            Some(Ok(_)) => {}
            Some(Err(error)) => return Poll::Ready(Err(io::Error::other(error))),
            None => return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into())),
        }
    }
}

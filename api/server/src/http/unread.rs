//! What a request brings and nobody reads: taken in and thrown away before the answer goes out.
//!
//! An answer that comes before the end of the body ends the stream with a reset (RFC 9113 §8.1) or, with
//! HTTP/1.1, the connection. Clients such as curl 7.88 then forget the answer, and nobody learns why the request was
//! refused.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::{Version, header};
use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::base::constants::DECLARATION_MAX_BYTES;

/// Most that is read of a body for which there is no use. It takes no memory.
const UNREAD_MAX_BYTES: usize = DECLARATION_MAX_BYTES;
/// How long a refusal waits for the rest of the request.
const UNREAD_TIMEOUT: Duration = Duration::from_secs(2);

/// A request's body that comes back when its reader is done with it.
struct Lent {
    body: Body,
    is_begun: bool,
    back: Option<oneshot::Sender<(Body, bool)>>,
}

/// What is left of a request's body.
pub(crate) struct Unread {
    back: oneshot::Receiver<(Body, bool)>,
    /// The client sends the body only once it is asked to.
    waits: bool,
}

/// Lends the request's body to whoever handles the request.
pub(crate) fn lend(request: Request) -> (Request, Unread) {
    let (sender, back) = oneshot::channel();
    let expects = request.headers().contains_key(header::EXPECT);
    // With HTTP/2 clients send it without being asked.
    let waits = expects && request.version() <= Version::HTTP_11;
    let request = request.map(|body| Body::new(Lent { body, is_begun: false, back: Some(sender) }));
    (request, Unread { back, waits })
}

impl Unread {
    /// Reads what the handler has left, if that does not take long.
    pub(crate) async fn read(mut self) {
        let Ok((mut body, is_begun)) = self.back.try_recv() else { return };
        if self.waits && !is_begun {
            return;
        }
        let reading = async {
            let mut bytes = 0;
            while bytes <= UNREAD_MAX_BYTES
                && let Some(Ok(frame)) = body.frame().await
            {
                bytes += frame.data_ref().map_or(0, Bytes::len);
            }
        };
        // Who sends slowly gets the answer all the same.
        let _is_read = timeout(UNREAD_TIMEOUT, reading).await;
    }
}

impl HttpBody for Lent {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        self.is_begun = true;
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        if let Some(back) = self.back.take().filter(|_| !self.body.is_end_stream()) {
            // Where the client is gone, nobody waits for it.
            let _is_wanted = back.send((std::mem::take(&mut self.body), self.is_begun));
        }
    }
}

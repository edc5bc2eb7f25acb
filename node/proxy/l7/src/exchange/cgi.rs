//! The extra steps for a request to a FastCGI or uwsgi pool.
//!
//! Invariant: a member is selected only for a request whose script and body length are known.

use std::cell::OnceCell;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};

use ballast_model::spec::pool::cgi::FastCgiSettings;
use ballast_telemetry::FailureReason;

use super::hold::Hold;
use super::{Exchange, Request};
use crate::codec::framing::BodyLength;
use crate::session::failure::Failure;
use crate::session::{Session, Version};
use crate::upstream::{CgiContext, Connected, MemberCodec, WorkerMember};

/// The largest body of unknown length, unless `http.buffering.request_max_bytes` is set.
const BUFFERED_MAX_BYTES: u32 = 1024 * 1024;

/// The context of a request for `original_target`.
#[cold]
pub(super) fn context(
    session: &Session,
    original_target: &[u8],
    is_http_10: bool,
    fastcgi: Option<Arc<FastCgiSettings>>,
) -> Rc<CgiContext> {
    let port = session.facts.port;
    Rc::new(CgiContext {
        original_target: original_target.into(),
        client: session.peer,
        server: SocketAddr::new(session.local.ip(), port),
        is_secure: session.facts.scheme == "https",
        protocol: match session.version {
            Version::Http1 if is_http_10 => "HTTP/1.0",
            Version::Http1 => "HTTP/1.1",
            Version::Http2 => "HTTP/2.0",
            Version::Http3 => "HTTP/3.0",
        },
        parameters: OnceCell::new(),
        fastcgi,
    })
}

impl Exchange<'_> {
    /// Before the body is read: rejects a request that cannot be sent, and has a body of unknown length buffered.
    #[cold]
    pub(super) fn prepare_cgi(&mut self, request: &mut Request<'_>) -> Result<(), Failure> {
        let (Some(cgi), Some(head)) = (&request.cgi, &request.head) else { return Ok(()) };
        request.pool.with_spec(|pool| cgi.encode(pool, head, 0))?;
        request.upgrade = None;
        if request.body.length.is_streamed() {
            let max_bytes = self.session.server.http.buffering.request_max_bytes;
            let max_bytes = max_bytes.unwrap_or(BUFFERED_MAX_BYTES);
            let hold = || Hold::new(self.session, &mut request.parsed, max_bytes);
            request.hold.get_or_insert_with(hold).require(self.session);
        }
        // These protocols have no interim responses.
        if std::mem::take(&mut request.parsed.expects_continue) {
            self.continue_request(&mut Context::from_waker(Waker::noop()), true)?;
        }
        Ok(())
    }
}

impl Request<'_> {
    /// After buffering: requires the body's length to be known. Trailers are dropped.
    #[cold]
    pub(super) fn require_length(&mut self) -> Result<(), Failure> {
        if !self.body.length.is_streamed() {
            return Ok(());
        }
        if self.body.has_ended() {
            self.body.length = BodyLength::Exact(self.body.replay().len() as u64);
            return Ok(());
        }
        Err(match self.hold.as_ref().is_some_and(|hold| hold.lacks_memory()) {
            true => FailureReason::Overload.into(),
            false => Failure::with_status(FailureReason::LengthRequired, 411),
        })
    }

    #[cold]
    pub(super) fn cgi_codec(
        &self,
        session: &Session,
        at: &WorkerMember,
        connected: Connected,
    ) -> Result<MemberCodec, Failure> {
        let (cgi, head) =
            self.cgi.as_ref().zip(self.head.as_deref()).ok_or(FailureReason::Internal)?;
        let body_bytes = self.body.length.exact().unwrap_or(0);
        cgi.codec(at, connected, &session.worker.buffers, (head, body_bytes)).map_err(Failure::from)
    }
}

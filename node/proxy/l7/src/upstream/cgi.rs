//! Requests to FastCGI and uwsgi members: the facts that their variables need, and their error output.

use std::cell::{Cell, OnceCell};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;

use ballast_cgi::Refusal;
use ballast_http::RequestHead;
use ballast_model::spec::pool::cgi::FastCgiSettings;
use ballast_model::{MemberProtocol, PoolSpec};

use super::{Connected, MemberCodec, MemberStream, WorkerMember};
use crate::codec::fastcgi::FastCgi;
use crate::codec::http1;
use crate::io::buffer::BufferPool;

/// The most requests per second and worker whose error output is logged.
const LOGGED_MAX_COUNT: u32 = 10;

/// What CGI variables say about a request beyond its head.
#[derive(Debug)]
pub(crate) struct CgiContext {
    /// The target that the client sent.
    pub(crate) original_target: Box<[u8]>,
    pub(crate) client: SocketAddr,
    pub(crate) server: SocketAddr,
    pub(crate) is_secure: bool,
    pub(crate) protocol: &'static str,
    /// The settings of the route, instead of the pool's.
    pub(crate) fastcgi: Option<Arc<FastCgiSettings>>,
    /// Set by filters, once their request phases are over.
    pub(crate) parameters: OnceCell<Vec<(&'static str, Vec<u8>)>>,
}

impl CgiContext {
    /// Encodes what precedes the body, in the protocol of `pool`.
    pub(crate) fn encode(
        &self,
        pool: &PoolSpec,
        head: &RequestHead,
        body_bytes: u64,
    ) -> Result<Vec<u8>, Refusal> {
        let request = ballast_cgi::Request {
            head,
            original_target: &self.original_target,
            body_bytes,
            client: self.client,
            server: self.server,
            is_secure: self.is_secure,
            protocol: self.protocol,
            overrides: self.parameters.get().map_or(&[], Vec::as_slice),
            fastcgi: self.fastcgi.as_deref(),
            is_health_check: false,
        };
        ballast_cgi::encode_head(pool, &request)
    }

    /// The codec for one attempt, with the request head queued.
    pub(crate) fn codec(
        &self,
        at: &WorkerMember,
        connected: Connected,
        buffers: &Rc<BufferPool>,
        (head, body_bytes): (&RequestHead, u64),
    ) -> Result<MemberCodec, Refusal> {
        let pool = at.pool.spec();
        let stream = match connected {
            Connected::Stream(stream) if pool.protocol.is_cgi() => stream,
            // The pool's protocol has changed since the request arrived.
            connected => return Ok(MemberCodec::new(connected, buffers)),
        };
        let encoded = self.encode(pool, head, body_bytes)?;
        Ok(match pool.protocol {
            MemberProtocol::Fastcgi => MemberCodec::FastCgi(Box::new(FastCgiRequest {
                codec: FastCgi::new(stream, buffers, &encoded),
                pool: Arc::clone(&at.pool),
                member: Arc::clone(&at.member.name),
            })),
            _ => MemberCodec::Http1(http1::Connection::for_uwsgi(stream, buffers, &encoded)),
        })
    }
}

/// Logs the member's error output when the request ends, however it ends.
#[derive(Debug)]
pub(crate) struct FastCgiRequest {
    pub(super) codec: FastCgi<MemberStream>,
    pool: Arc<ballast_balance::Pool>,
    member: Arc<str>,
}

impl Drop for FastCgiRequest {
    fn drop(&mut self) {
        thread_local! {
            /// A second since the Unix epoch, and the requests with error output in it.
            static SEEN: Cell<(u64, u32)> = const { Cell::new((0, 0)) };
        }
        if self.codec.stderr().is_empty() {
            return;
        }
        let (now_s, (second, count)) = (ballast_clock::now_ms() / 1_000, SEEN.get());
        let count = if second == now_s { count + 1 } else { 1 };
        SEEN.set((now_s, count));
        if count <= LOGGED_MAX_COUNT {
            let (pool, member) = (self.pool.name(), &*self.member);
            let stderr = String::from_utf8_lossy(self.codec.stderr());
            tracing::warn!(pool, member, stderr = &*stderr, "FastCGI member wrote to stderr");
        }
    }
}

//! Request mirroring: sends a copy of a request to a mirror pool, and discards the response.
//!
//! Invariant: mirroring never delays or fails the original request. A copy that would exceed the limits on memory, time
//! or connections is dropped and counted.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Poll, ready};
use std::time::Duration;

use ballast_balance::Priority;
use ballast_http::RequestHead;
use ballast_workers::WorkerContext;
use tokio::task::JoinSet;

use super::{ConnectOptions, MemberCodec, Purpose, Wanted, WorkerPool, connect};
use crate::codec::endpoint::{Member, OutgoingRequest, Peek, ResponseOptions};
use crate::codec::framing::BodyLength;
use crate::codec::request::Method;
use crate::io::buffer::BufferPool;

/// The maximum number of copies that one worker collects or sends concurrently.
const MIRROR_MAX_COUNT: usize = 64;
/// Largest body that is copied, in bytes.
pub(crate) const MIRROR_BODY_MAX_BYTES: usize = 64 * 1024;
/// Timeout for a copy, from its first byte to the end of its response.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(10);
/// The most bytes of a response that are read before its connection is dropped.
const RESPONSE_MAX_BYTES: usize = 1024 * 1024;

/// Counts of mirrored requests since the process started.
#[derive(Debug, Default)]
pub struct MirrorTotals {
    sent: AtomicU64,
    dropped: AtomicU64,
    failed: AtomicU64,
}

impl MirrorTotals {
    /// Copies that were sent completely.
    pub fn sent(&self) -> u64 {
        self.sent.load(Ordering::Relaxed)
    }

    /// Copies that were not sent because of the concurrency limit or the body size limit.
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }

    /// Copies that could not be delivered to a member of the mirror pool.
    pub fn failed(&self) -> u64 {
        self.failed.load(Ordering::Relaxed)
    }
}

/// The mirrored requests of one worker.
#[derive(Debug, Default)]
pub(crate) struct Mirrors {
    tasks: RefCell<JoinSet<()>>,
    /// The number of permits in use.
    count: Rc<Cell<usize>>,
    totals: Arc<MirrorTotals>,
}

/// A permit for one concurrent copy.
#[derive(Debug)]
struct Permit(Rc<Cell<usize>>);

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.set(self.0.get() - 1);
    }
}

/// A request that is being copied.
#[derive(Debug)]
pub(crate) struct RequestCopy {
    /// `None` once the body is too large.
    permit: Option<Permit>,
    pub(crate) head: RequestHead,
    /// Set if the mirror pool speaks FastCGI or uwsgi.
    pub(crate) cgi: Option<Rc<super::CgiContext>>,
    has_body: bool,
    bytes: Vec<u8>,
}

impl RequestCopy {
    /// Appends content.
    pub(crate) fn push(&mut self, part: &[u8]) {
        if self.bytes.len() + part.len() > MIRROR_BODY_MAX_BYTES {
            self.permit = None;
            self.bytes = Vec::new();
        } else if self.permit.is_some() {
            self.bytes.extend_from_slice(part);
        }
    }
}

impl Mirrors {
    pub(crate) fn new(totals: Arc<MirrorTotals>) -> Self {
        Self { totals, ..Self::default() }
    }

    /// Starts a copy of a request. Returns `None`, and counts that, if there are too many.
    pub(crate) fn begin(&self, head: &RequestHead, body: BodyLength) -> Option<RequestCopy> {
        if self.count.get() >= MIRROR_MAX_COUNT {
            self.totals.dropped.fetch_add(1, Ordering::Relaxed);
            return None;
        }
        self.count.set(self.count.get() + 1);
        let (permit, has_body) = (Some(Permit(Rc::clone(&self.count))), body != BodyLength::None);
        Some(RequestCopy { permit, head: head.clone(), cgi: None, has_body, bytes: Vec::new() })
    }

    /// Sends a complete copy. `client` holds the client's address and the address that it connected to.
    pub(crate) fn send(
        &self,
        context: &Rc<WorkerContext>,
        buffers: &Rc<BufferPool>,
        pool: Rc<WorkerPool>,
        client: (SocketAddr, SocketAddr),
        mut copy: RequestCopy,
    ) {
        let Some(permit) = copy.permit.take() else {
            self.totals.dropped.fetch_add(1, Ordering::Relaxed);
            return;
        };
        let (context, totals) = (Rc::clone(context), Arc::clone(&self.totals));
        let buffers = Rc::clone(buffers);
        let mut tasks = self.tasks.borrow_mut();
        while tasks.try_join_next().is_some() {}
        tasks.spawn_local(async move {
            let sent = send(&context, &buffers, &pool, client, &copy);
            let is_sent = matches!(tokio::time::timeout(MIRROR_TIMEOUT, sent).await, Ok(Ok(())));
            let count = if is_sent { &totals.sent } else { &totals.failed };
            count.fetch_add(1, Ordering::Relaxed);
            drop(permit);
        });
    }
}

async fn send(
    context: &WorkerContext,
    buffers: &Rc<BufferPool>,
    pool: &WorkerPool,
    client: (SocketAddr, SocketAddr),
    copy: &RequestCopy,
) -> io::Result<()> {
    if let Some(cgi) = &copy.cgi {
        // A path without a script is not a member's failure.
        pool.with_spec(|spec| cgi.encode(spec, &copy.head, 0)).map_err(io::Error::other)?;
    }
    let client_ip = client.0.ip();
    // A copy is never queued. It fails if all members are busy or other requests are waiting.
    let priority = Priority::MIN;
    let wanted = Wanted {
        client: client_ip,
        key: None,
        persistent: None,
        known: None,
        needs_cookie: false,
        priority,
    };
    let chosen = pool.choose(context, wanted, &[]);
    let (mut chosen, in_flight) =
        chosen.map_err(|_| io::Error::from(io::ErrorKind::NotConnected))?;
    chosen.follow_host(&copy.head, None);
    let is_hosts_fault = Cell::new(false);
    let exchanged = async {
        let (clock, tcp_us, is_crowded) = (&*context.clock, &Cell::default(), &Cell::default());
        let purpose = Purpose::Request;
        let options = ConnectOptions { client, purpose, fresh: false, clock, tcp_us, is_crowded };
        let connected = connect(&chosen, options).await;
        let connected = connected.map_err(|error| {
            is_hosts_fault.set(chosen.may_blame_host(error.reason));
            io::Error::other(error.reason.code())
        })?;
        let request = (&copy.head, copy.bytes.len() as u64);
        let mut codec = match &copy.cgi {
            Some(cgi) => {
                cgi.codec(&chosen, connected, buffers, request).map_err(io::Error::other)?
            }
            None => MemberCodec::new(connected, buffers),
        };
        if chosen.pool.spec().lenient_responses {
            codec.as_member().be_lenient();
        }
        exchange(codec.as_member(), copy).await
    };
    let exchanged = exchanged.await;
    if exchanged.is_err() && !is_hosts_fault.get() {
        in_flight.count_failure();
    }
    exchanged
}

/// Sends the copy, and discards the response.
async fn exchange(member: &mut dyn Member, copy: &RequestCopy) -> io::Result<()> {
    let body =
        if copy.has_body { BodyLength::Exact(copy.bytes.len() as u64) } else { BodyLength::None };
    let head = &copy.head;
    member.send_request(&OutgoingRequest { head, body, upgrade: None, takes_trailers: false });
    let mut rest = &copy.bytes[..];
    while !rest.is_empty() {
        rest = &rest[poll_fn(|cx| member.poll_data(cx, rest, true)).await?..];
    }
    member.end(None)?;
    poll_fn(|cx| member.poll_flush(cx)).await?;
    let method = Method::new(head.method.as_str().as_bytes());
    let options =
        ResponseOptions { method, asked_for_upgrade: false, accepts_repeated_length: true };
    loop {
        let arrived = poll_fn(|cx| member.poll_head(cx)).await;
        arrived.map_err(|_| io::ErrorKind::UnexpectedEof)?;
        let head = member.parse_head(options, &mut Vec::new());
        let head = head.map_err(|_| io::ErrorKind::InvalidData)?;
        member.consume_head(&head);
        if !head.is_interim() {
            break;
        }
    }
    // Closing with unread data would reset the connection, which members log as an error.
    let mut read_bytes = 0;
    poll_fn(|cx| {
        while read_bytes < RESPONSE_MAX_BYTES {
            match member.peek(cx) {
                Ok(Peek::Data { bytes, .. }) => {
                    let count = bytes.len();
                    read_bytes += count;
                    member.consume(count);
                }
                Ok(Peek::Empty) => {
                    if ready!(member.poll_fill(cx)).is_err() {
                        break;
                    }
                }
                _ => break,
            }
        }
        Poll::Ready(Ok(()))
    })
    .await
}

#[cfg(test)]
mod tests;

//! The DNS sockets of one address: threads for UDP, and tasks for TCP.
//!
//! Invariant: each socket exists once. An upgrade passes it on, so no query that waits in it is lost.

use std::collections::VecDeque;
use std::io::{self, IoSlice, IoSliceMut};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::Relaxed};
use std::time::{Duration, Instant};

use arc_swap::ArcSwap;
use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, MultiHeaders, SockaddrStorage, recvmmsg, sendmmsg};
use smallvec::SmallVec;
use socket2::{Domain, Socket, Type};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;

use crate::catalog::Catalog;
use crate::rate_limit::{RateLimiter, Verdict};
use crate::respond::Query;
use crate::select::mix;

const BATCH_COUNT: usize = 64;
/// Longer queries are malformed for our purposes.
const QUERY_MAX_BYTES: usize = 1_500;
const RECEIVE_BUFFER_BYTES: usize = 4 * 1024 * 1024;
/// How soon an idle thread notices that it is to end.
const STOP_INTERVAL: Duration = Duration::from_millis(500);
const TCP_CONNECTION_MAX_COUNT: usize = 512;
/// How long a TCP client may take for a query and its response (RFC 7766 §6.2.3).
const TCP_IDLE_LIMIT: Duration = Duration::from_secs(10);

/// Listening sockets that are not in use yet.
#[derive(Default)]
pub(crate) struct Inherited(pub(crate) Vec<Socket>);

/// Serves one address until it is dropped.
pub(crate) struct Listener {
    shared: Arc<Shared>,
    tcp: Socket,
    _accepting: JoinSet<()>,
}

struct Shared {
    address: SocketAddr,
    udp: Socket,
    catalog: Arc<ArcSwap<Catalog>>,
    limiter: RateLimiter,
    limit_per_s: AtomicU32,
    started: Instant,
    is_stopped: AtomicBool,
}

/// Tasks of which the oldest makes room for a new one, so that idle connections cannot lock others out.
pub(crate) struct Evicting<T> {
    pub(crate) tasks: JoinSet<T>,
    order: VecDeque<AbortHandle>,
    max_count: usize,
}

impl Inherited {
    /// The inherited socket for `address`, or else a new one. The node need not have the address yet.
    pub(crate) fn take_or_bind(&mut self, address: SocketAddr, kind: Type) -> io::Result<Socket> {
        let is_match = |it: &Socket| {
            it.r#type().is_ok_and(|it| it == kind)
                && it.local_addr().is_ok_and(|it| it.as_socket() == Some(address))
        };
        if let Some(at) = self.0.iter().position(is_match) {
            return Ok(self.0.swap_remove(at));
        }
        let socket = Socket::new(Domain::for_address(address), kind, None)?;
        if address.is_ipv4() {
            socket.set_freebind_v4(true)?;
        } else {
            socket.set_freebind_v6(true)?;
            socket.set_only_v6(false)?;
        }
        socket.set_reuse_address(kind == Type::STREAM)?;
        socket.bind(&address.into())?;
        if kind == Type::STREAM {
            socket.listen(1_024)?;
            socket.set_nonblocking(true)?;
        }
        Ok(socket)
    }
}

impl Listener {
    /// Needs a tokio runtime.
    pub(crate) fn start(
        address: SocketAddr,
        inherited: &mut Inherited,
        catalog: &Arc<ArcSwap<Catalog>>,
        (thread_count, limit_per_s): (usize, u32),
    ) -> io::Result<Self> {
        let (udp, tcp) = (
            inherited.take_or_bind(address, Type::DGRAM)?,
            inherited.take_or_bind(address, Type::STREAM)?,
        );
        udp.set_read_timeout(Some(STOP_INTERVAL))?;
        udp.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
        let shared = Arc::new(Shared {
            address,
            udp,
            catalog: Arc::clone(catalog),
            limiter: RateLimiter::new(rand::random()),
            limit_per_s: AtomicU32::new(limit_per_s),
            started: Instant::now(),
            is_stopped: AtomicBool::new(false),
        });
        let mut accepting = JoinSet::new();
        accepting
            .spawn(Arc::clone(&shared).accept(TcpListener::from_std(tcp.try_clone()?.into())?));
        let listener = Self { shared, tcp, _accepting: accepting };
        for _ in 0..thread_count {
            let shared = Arc::clone(&listener.shared);
            std::thread::Builder::new().name("dns".to_owned()).spawn(move || shared.serve_udp())?;
        }
        Ok(listener)
    }

    pub(crate) fn set_limit(&self, limit_per_s: u32) {
        self.shared.limit_per_s.store(limit_per_s, Relaxed);
    }

    /// Second descriptors of both sockets.
    pub(crate) fn share(&self) -> impl Iterator<Item = OwnedFd> {
        [&self.shared.udp, &self.tcp].into_iter().filter_map(|it| Some(it.try_clone().ok()?.into()))
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, Relaxed);
    }
}

impl Shared {
    fn serve_udp(&self) {
        let mut inputs = [[0; QUERY_MAX_BYTES]; BATCH_COUNT];
        let mut outputs = vec![Vec::new(); BATCH_COUNT];
        let mut received = MultiHeaders::<SockaddrStorage>::preallocate(BATCH_COUNT, None);
        let mut sent = MultiHeaders::<SockaddrStorage>::preallocate(BATCH_COUNT, None);
        let mut random: u64 = rand::random();
        while !self.is_stopped.load(Relaxed) {
            let mut slices = inputs.each_mut().map(|it| [IoSliceMut::new(it)]);
            let flags = MsgFlags::MSG_WAITFORONE;
            let Ok(batch) =
                recvmmsg(self.udp.as_raw_fd(), &mut received, slices.iter_mut(), flags, None)
            else {
                continue;
            };
            let (catalog, now_s) = (self.catalog.load(), self.started.elapsed().as_secs() as u32);
            let mut targets = SmallVec::<Option<SockaddrStorage>, BATCH_COUNT>::new();
            for message in batch {
                let Some(source) = message.address.as_ref().and_then(source_address) else {
                    continue;
                };
                let verdict = self.limiter.check(source, self.limit_per_s.load(Relaxed), now_s);
                if verdict != Verdict::Respond {
                    catalog.rejected.rate_limited.fetch_add(1, Relaxed);
                }
                let Some(bytes) = message.iovs().next().filter(|_| verdict != Verdict::Drop) else {
                    continue;
                };
                random = mix(random);
                let is_limited = verdict == Verdict::Truncate;
                let output = &mut outputs[targets.len()];
                catalog.respond(
                    &Query {
                        bytes,
                        source,
                        listener: self.address,
                        is_udp: true,
                        is_limited,
                        random,
                    },
                    output,
                );
                if !output.is_empty() {
                    targets.push(message.address);
                }
            }
            self.send(&mut sent, &outputs, &targets);
        }
    }

    fn send(
        &self,
        headers: &mut MultiHeaders<SockaddrStorage>,
        outputs: &[Vec<u8>],
        targets: &[Option<SockaddrStorage>],
    ) {
        let slices: SmallVec<_, BATCH_COUNT> =
            outputs[..targets.len()].iter().map(|it| [IoSlice::new(it)]).collect();
        let mut at = 0;
        while at < targets.len() {
            at += match sendmmsg(
                self.udp.as_raw_fd(),
                headers,
                &slices[at..],
                &targets[at..],
                [],
                MsgFlags::MSG_DONTWAIT,
            ) {
                Ok(results) => results.count().max(1),
                Err(Errno::EINTR) => 0,
                // An unroutable source must not cost the others their responses.
                Err(_) => 1,
            };
        }
    }

    async fn accept(self: Arc<Self>, listener: TcpListener) {
        let mut listener = ballast_net::Listener::new(listener, drop);
        let mut connections = Evicting::new(TCP_CONNECTION_MAX_COUNT);
        loop {
            let (stream, source) = listener.accept().await;
            while connections.tasks.try_join_next().is_some() {}
            if connections.spawn(Arc::clone(&self).serve_tcp(stream, source.ip())) {
                self.catalog.load().rejected.too_many_connections.fetch_add(1, Relaxed);
            }
        }
    }

    async fn serve_tcp(self: Arc<Self>, mut stream: TcpStream, source: IpAddr) -> io::Result<()> {
        let (mut input, mut output) = ([0; QUERY_MAX_BYTES], Vec::new());
        stream.set_nodelay(true)?;
        loop {
            let exchange = async {
                let bytes = input
                    .get_mut(..stream.read_u16().await?.into())
                    .ok_or(io::ErrorKind::InvalidData)?;
                stream.read_exact(bytes).await?;
                let (listener, random) = (self.address, rand::random());
                let query =
                    Query { bytes, source, listener, is_udp: false, is_limited: false, random };
                self.catalog.load().respond(&query, &mut output);
                let length = u16::try_from(output.len())
                    .ok()
                    .filter(|it| *it > 0)
                    .ok_or(io::ErrorKind::InvalidData)?;
                stream.write_all(&[&length.to_be_bytes()[..], &output].concat()).await
            };
            timeout(TCP_IDLE_LIMIT, exchange).await??;
        }
    }
}

impl<T: Send + 'static> Evicting<T> {
    pub(crate) fn new(max_count: usize) -> Self {
        Self { tasks: JoinSet::new(), order: VecDeque::new(), max_count }
    }

    /// Returns whether another task was evicted.
    pub(crate) fn spawn(&mut self, task: impl Future<Output = T> + Send + 'static) -> bool {
        self.order.push_back(self.tasks.spawn(task));
        if self.order.len() > self.max_count {
            self.order.retain(|it| !it.is_finished());
        }
        let evicted = (self.order.len() > self.max_count).then(|| self.order.pop_front()).flatten();
        evicted.inspect(AbortHandle::abort).is_some()
    }
}

fn source_address(address: &SockaddrStorage) -> Option<IpAddr> {
    let ipv4 = address.as_sockaddr_in().map(|it| it.ip().into());
    ipv4.or_else(|| address.as_sockaddr_in6().map(|it| it.ip().into()))
}

//! A proxy that only copies bytes: the least CPU time that a request can cost with epoll.
//!
//! Like the real proxies, it reuses the member's connection after a request with `Connection: close`. It takes the first
//! read for the whole response to such a request, which holds for the benchmark's member.

use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsRawFd, OwnedFd};

use anyhow::{Result, ensure};
use clap::Args;
use rustix::buffer::spare_capacity;
use rustix::event::epoll::{self, EventData, EventFlags};
use rustix::io::{Errno, retry_on_intr};
use rustix::net::{RecvFlags, SendFlags, accept, listen, recv, send, sockopt};

const CLOSE: &[u8] = b"Connection: close\r\n\r\n";
/// Marks the events of listeners.
const LISTENER: u64 = 1 << 32;
const BACKLOG_COUNT: i32 = 4_096;
const EVENT_MAX_COUNT: usize = 1_024;
const BUFFER_BYTES: usize = 64 * 1024;

#[derive(Clone, Debug, Args)]
pub(crate) struct Options {
    /// An address to listen on; may be repeated.
    #[arg(long)]
    listen: Vec<SocketAddr>,
    /// The member for each listening address.
    #[arg(long)]
    member: Vec<SocketAddr>,
}

struct Socket {
    fd: OwnedFd,
    route: usize,
    is_client: bool,
    is_registered: bool,
    /// The other side of the connection. A member's socket has none while it is idle.
    partner: Option<usize>,
    /// Whether the client has asked to close after the response.
    closes: bool,
}

struct Route {
    listener: TcpListener,
    member: SocketAddr,
    idle: Vec<usize>,
}

struct Proxy {
    poll: OwnedFd,
    routes: Vec<Route>,
    /// Indexed by file descriptor.
    sockets: Vec<Option<Socket>>,
    buffer: Vec<u8>,
}

/// Runs until the process is killed.
pub(crate) fn run(options: &Options) -> Result<()> {
    ensure!(options.listen.len() == options.member.len(), "each --listen needs one --member");
    let poll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    let mut routes = Vec::new();
    for (index, (address, member)) in (0..).zip(options.listen.iter().zip(&options.member)) {
        let listener = TcpListener::bind(address)?;
        listen(&listener, BACKLOG_COUNT)?;
        listener.set_nonblocking(true)?;
        sockopt::set_tcp_nodelay(&listener, true)?;
        epoll::add(&poll, &listener, EventData::new_u64(LISTENER | index), EventFlags::IN)?;
        routes.push(Route { listener, member: *member, idle: Vec::new() });
    }
    let mut proxy = Proxy { poll, routes, sockets: Vec::new(), buffer: vec![0; BUFFER_BYTES] };
    let mut events = Vec::with_capacity(EVENT_MAX_COUNT);
    loop {
        retry_on_intr(|| epoll::wait(&proxy.poll, spare_capacity(&mut events), None))?;
        for event in events.drain(..) {
            match event.data.u64() {
                mark if mark & LISTENER == 0 => proxy.serve(usize::try_from(mark)?),
                mark => proxy.accept(usize::try_from(mark & !LISTENER)?),
            }
        }
    }
}

impl Proxy {
    fn accept(&mut self, route: usize) {
        while let Ok(fd) = accept(&self.routes[route].listener) {
            let client = self.insert(fd, route, true);
            self.serve(client);
        }
    }

    fn insert(&mut self, fd: OwnedFd, route: usize, is_client: bool) -> usize {
        let index = fd.as_raw_fd().unsigned_abs() as usize;
        if self.sockets.len() <= index {
            self.sockets.resize_with(index + 1, || None);
        }
        let (is_registered, partner, closes) = (false, None, false);
        self.sockets[index] = Some(Socket { fd, route, is_client, is_registered, partner, closes });
        index
    }

    fn serve(&mut self, index: usize) {
        if self.copy(index).and_then(|()| self.register(index)).is_none()
            && let Some(socket) = self.sockets[index].take()
        {
            self.routes[socket.route].idle.retain(|idle| *idle != index);
            if let Some(partner) = socket.partner {
                self.sockets[partner] = None;
            }
        }
    }

    /// Watches a socket, unless nothing more will come from it.
    fn register(&mut self, index: usize) -> Option<()> {
        let socket = self.sockets[index].as_mut()?;
        if !socket.closes && !std::mem::replace(&mut socket.is_registered, true) {
            let data = EventData::new_u64(index as u64);
            epoll::add(&self.poll, &socket.fd, data, EventFlags::IN).ok()?;
        }
        Some(())
    }

    /// Passes on one read. Returns `None` if the connection has ended.
    fn copy(&mut self, index: usize) -> Option<()> {
        let source = self.sockets[index].as_mut()?;
        let count = match recv(&source.fd, &mut self.buffer[..], RecvFlags::DONTWAIT) {
            Ok((count @ 1.., _)) => count,
            Err(Errno::AGAIN) => return Some(()),
            _ => return None,
        };
        source.closes = source.is_client && self.buffer[..count].ends_with(CLOSE);
        let partner = match source.partner {
            None if source.is_client => self.pair(index)?,
            partner => partner?,
        };
        let Socket { fd, closes, route, .. } = self.sockets[partner].as_ref()?;
        // With `MSG_MORE`, the response and the FIN share a segment.
        let more = if *closes { SendFlags::MORE } else { SendFlags::empty() };
        (send(fd, &self.buffer[..count], SendFlags::NOSIGNAL | more) == Ok(count)).then_some(())?;
        if *closes {
            self.routes[*route].idle.push(index);
            self.sockets[partner] = None;
            self.sockets[index].as_mut()?.partner = None;
        }
        Some(())
    }

    /// Gives a client a connection to its member.
    fn pair(&mut self, client: usize) -> Option<usize> {
        let route = self.sockets[client].as_ref()?.route;
        let member = match self.routes[route].idle.pop() {
            Some(member) => member,
            None => {
                let stream = TcpStream::connect(self.routes[route].member).ok()?;
                stream.set_nodelay(true).ok()?;
                self.insert(stream.into(), route, false)
            }
        };
        self.sockets[client].as_mut()?.partner = Some(member);
        self.sockets[member].as_mut()?.partner = Some(client);
        self.register(member).map(|()| member)
    }
}

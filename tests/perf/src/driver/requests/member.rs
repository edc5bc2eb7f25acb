//! The load as the proxy's members too, so that nothing but the proxy decides when an answer comes: two
//! processes would wait for each other on the one CPU that they share.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};

use anyhow::{Context, Result};
use rustix::event::epoll;
use rustix::fd::OwnedFd;

/// What events of this side are marked with, beside the index of a connection.
pub(super) const MARK: u64 = 1 << 32;
/// What those of a listener are marked with, beside its index.
const LISTENER: u64 = MARK | 1 << 31;

/// A proxy may open a connection for each client at once. If the queue overflowed, it would wait a second to resend a SYN.
const BACKLOG_COUNT: i32 = 4_096;

/// As long as what the benchmark's other member says.
const ANSWER: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 62\r\n\
                        Connection: keep-alive\r\n\r\n\
                        The quick brown fox jumps over the lazy dog, and back again.\r\n";

/// They answer every request alike.
pub(super) struct Members {
    listeners: Vec<TcpListener>,
    /// With what has come of a head; a place stays empty once its connection has ended.
    connections: Vec<Option<(TcpStream, Vec<u8>)>>,
}

impl Members {
    pub(super) fn listen(addresses: &[SocketAddr], poll: &OwnedFd) -> Result<Self> {
        let mut members = Self { listeners: Vec::new(), connections: Vec::new() };
        for address in addresses {
            let listener = TcpListener::bind(address).context("listening as a member")?;
            rustix::net::listen(&listener, BACKLOG_COUNT)?;
            listener.set_nonblocking(true)?;
            let data = epoll::EventData::new_u64(LISTENER | members.listeners.len() as u64);
            epoll::add(poll, &listener, data, epoll::EventFlags::IN)?;
            members.listeners.push(listener);
        }
        Ok(members)
    }

    /// Does what an event with that mark asks for.
    pub(super) fn turn(&mut self, mark: u64, poll: &OwnedFd, storage: &mut [u8]) -> Result<()> {
        if mark & LISTENER == LISTENER {
            return self.accept(usize::try_from(mark & !LISTENER)?, poll);
        }
        let index = usize::try_from(mark & !MARK)?;
        let connection = self.connections.get_mut(index).context("an event of nobody")?;
        // What has ended here, the proxy opens again.
        if connection.as_mut().is_some_and(|(stream, head)| answer(stream, head, storage).is_err())
        {
            *connection = None;
        }
        Ok(())
    }

    fn accept(&mut self, listener: usize, poll: &OwnedFd) -> Result<()> {
        loop {
            let stream = match self.listeners[listener].accept() {
                Ok((stream, _)) => stream,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error).context("accepting as a member"),
            };
            stream.set_nonblocking(true)?;
            stream.set_nodelay(true)?;
            let data = epoll::EventData::new_u64(MARK | self.connections.len() as u64);
            epoll::add(poll, &stream, data, epoll::EventFlags::IN)?;
            self.connections.push(Some((stream, Vec::new())));
        }
    }
}

/// Takes what is there and answers the head that it completes: a proxy sends one at a time.
fn answer(stream: &mut TcpStream, head: &mut Vec<u8>, storage: &mut [u8]) -> std::io::Result<()> {
    let count = match stream.read(storage) {
        Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
        Ok(count) => count,
        Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
        Err(error) => return Err(error),
    };
    const END: &[u8] = b"\r\n\r\n";
    let is_whole = head.is_empty() && storage[..count].ends_with(END);
    if !is_whole {
        head.extend_from_slice(&storage[..count]);
    }
    if is_whole || head.ends_with(END) {
        head.clear();
        stream.write_all(ANSWER)?;
    }
    Ok(())
}

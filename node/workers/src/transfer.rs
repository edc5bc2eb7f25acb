//! Reads and writes a TCP connection that the reactor knows, by system calls without the C library.
//!
//! The C library makes each call a point at which a thread may be cancelled. That costs two atomic operations, and no
//! thread here is ever cancelled.
//!
//! Invariant: a transfer that moves less than it could tells the reactor that the socket is not ready, which saves the
//! call that would find that out. epoll(7) allows this for streams.

use std::io::{self, ErrorKind::WouldBlock};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use rustix::net::{RecvFlags, SendFlags, recv, send};
use tokio::io::{AsyncRead, Interest, ReadBuf};
use tokio::net::TcpStream;

/// Reads what has come, like [`AsyncRead::poll_read`].
pub fn poll_receive(
    stream: &mut TcpStream,
    cx: &mut Context<'_>,
    buffer: &mut ReadBuf<'_>,
) -> Poll<io::Result<()>> {
    if buffer.initialized().len() < buffer.capacity() {
        // To fill the buffer with zeros first would cost more than the C library.
        return Pin::new(stream).poll_read(cx, buffer);
    }
    let stream = &*stream;
    loop {
        // This also makes a task that always finds work let others have their turn.
        ready!(stream.poll_read_ready(cx))?;
        let space = buffer.initialize_unfilled();
        let wanted_bytes = space.len();
        let receive = || recv(stream, space, RecvFlags::empty()).map(|(count, _)| count);
        if let Some(count) = transfer(stream, Interest::READABLE, wanted_bytes, receive)? {
            buffer.advance(count);
            return Poll::Ready(Ok(()));
        }
    }
}

/// Writes what the socket takes, like [`AsyncWrite::poll_write`](tokio::io::AsyncWrite::poll_write).
pub fn poll_send(
    stream: &TcpStream,
    cx: &mut Context<'_>,
    bytes: &[u8],
) -> Poll<io::Result<usize>> {
    loop {
        // Nearly always there is room, so the reactor is asked only afterwards.
        let send = || send(stream, bytes, SendFlags::NOSIGNAL);
        if let Some(count) = transfer(stream, Interest::WRITABLE, bytes.len(), send)? {
            return Poll::Ready(Ok(count));
        }
        ready!(stream.poll_write_ready(cx))?;
    }
}

/// The bytes that `call` has moved; none if the socket is not ready.
#[inline]
fn transfer(
    stream: &TcpStream,
    interest: Interest,
    wanted_bytes: usize,
    call: impl FnOnce() -> rustix::io::Result<usize>,
) -> io::Result<Option<usize>> {
    let mut moved = None;
    let tried = stream.try_io(interest, || {
        let count = *moved.insert(call()?);
        if (1..wanted_bytes).contains(&count) { Err(WouldBlock.into()) } else { Ok(()) }
    });
    match tried {
        Err(error) if moved.is_none() && error.kind() != WouldBlock => Err(error),
        _ => Ok(moved),
    }
}

#[cfg(test)]
mod tests;

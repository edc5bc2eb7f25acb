//! Reads and writes a TCP socket that is registered with the reactor, using raw system calls instead of the C library.
//!
//! The C library makes each call a cancellation point. That costs two atomic operations, although no thread here is
//! ever canceled.
//!
//! Invariant: a short read or write tells the reactor that the socket is not ready, which saves the system call that
//! would return `EAGAIN`. epoll(7) allows this for streams.

use std::io::{self, ErrorKind::WouldBlock, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use rustix::net::{RecvFlags, SendAncillaryBuffer, SendFlags, recv, send, sendmsg};
use tokio::io::{AsyncRead, Interest, ReadBuf};
use tokio::net::TcpStream;

/// Reads the available data, like [`AsyncRead::poll_read`].
pub fn poll_receive(
    stream: &mut TcpStream,
    cx: &mut Context<'_>,
    buffer: &mut ReadBuf<'_>,
) -> Poll<io::Result<()>> {
    if buffer.initialized().len() < buffer.capacity() {
        // Zeroing the buffer first would cost more than the C library's overhead.
        return Pin::new(stream).poll_read(cx, buffer);
    }
    let stream = &*stream;
    loop {
        // This also makes a task that always has work yield to other tasks.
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

/// Writes as much as the socket accepts, like [`AsyncWrite::poll_write`](tokio::io::AsyncWrite::poll_write).
pub fn poll_send(
    stream: &TcpStream,
    cx: &mut Context<'_>,
    bytes: &[u8],
) -> Poll<io::Result<usize>> {
    poll_write(stream, cx, bytes.len(), || send(stream, bytes, SendFlags::NOSIGNAL))
}

/// Like [`poll_send`], for several slices. TLS writes all of its records this way, and usually has only one.
pub(crate) fn poll_send_vectored(
    stream: &TcpStream,
    cx: &mut Context<'_>,
    slices: &[IoSlice<'_>],
) -> Poll<io::Result<usize>> {
    if let [bytes] = slices {
        return poll_send(stream, cx, bytes);
    }
    let send = || sendmsg(stream, slices, &mut SendAncillaryBuffer::default(), SendFlags::NOSIGNAL);
    poll_write(stream, cx, slices.iter().map(|it| it.len()).sum(), send)
}

fn poll_write(
    stream: &TcpStream,
    cx: &mut Context<'_>,
    wanted_bytes: usize,
    send: impl Fn() -> rustix::io::Result<usize>,
) -> Poll<io::Result<usize>> {
    loop {
        // The socket is almost always writable, so try the write before polling the reactor.
        if let Some(count) = transfer(stream, Interest::WRITABLE, wanted_bytes, &send)? {
            return Poll::Ready(Ok(count));
        }
        ready!(stream.poll_write_ready(cx))?;
    }
}

/// The number of bytes that `call` transferred, or `None` if the socket is not ready.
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

//! One side of a connection: a stream as it is, or under TLS.
//!
//! Invariant: what is read ends properly only where the other side has ended it so. The kernel tells of a
//! reset once, to whoever reads or writes first, and reads nothing more than an end from then on; and a
//! direction that TLS saw cut off ends on the other side without TLS's own word for it, so that whoever
//! cares can tell (RFC 8446 §6.1).

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use ballast_tls::fault;
use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

/// See the module.
#[derive(Debug)]
pub(crate) struct Side {
    stream: Stream,
    /// Whether writing was what the kernel told of a reset.
    was_reset: bool,
    /// Whether TLS saw it end without `close_notify`.
    is_cut_off: bool,
    /// Whether it ended the connection because it wants another certificate of us, or one at all.
    refuses_certificate: bool,
}

#[derive(Debug)]
enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Side {
    pub(crate) fn plain(stream: TcpStream) -> Self {
        Self::of(Stream::Plain(stream))
    }

    /// One whose handshake is done.
    pub(crate) fn secured(stream: impl Into<TlsStream<TcpStream>>) -> Self {
        Self::of(Stream::Tls(Box::new(stream.into())))
    }

    fn of(stream: Stream) -> Self {
        Self { stream, was_reset: false, is_cut_off: false, refuses_certificate: false }
    }

    /// The connection, below TLS where there is any.
    pub(crate) fn tcp(&self) -> &TcpStream {
        match &self.stream {
            Stream::Plain(stream) => stream,
            Stream::Tls(stream) => stream.get_ref().0,
        }
    }

    /// Whether there is TLS.
    pub(crate) fn is_secured(&self) -> bool {
        matches!(self.stream, Stream::Tls(_))
    }

    /// Whether TLS holds something that was not read yet: content, or the word that no more follows.
    pub(crate) fn holds_unread(&self) -> bool {
        matches!(&self.stream, Stream::Tls(stream) if !stream.get_ref().1.wants_read())
    }

    /// Whether it was reset, as far as writing has told.
    pub(crate) fn was_reset(&self) -> bool {
        self.was_reset
    }

    /// As [`was_reset`](Self::was_reset), for when it is neither read nor written: as far as the reactor has told.
    /// Costs no system call where it has not.
    pub(crate) fn is_reset(&mut self) -> bool {
        let told = self.tcp().try_io(Interest::ERROR, || {
            SockRef::from(self.tcp()).take_error()?.ok_or_else(|| io::ErrorKind::WouldBlock.into())
        });
        if let Ok(error) = told {
            self.note_write_error(&error);
        }
        self.was_reset
    }

    /// Whether what was read ended without a word of TLS, which it should have had.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.is_cut_off
    }

    /// Whether reading failed because the other side does not like our certificate: by TLS 1.3 it says so
    /// behind the handshake (RFC 8446 §4.4.2.4).
    pub(crate) fn refuses_certificate(&self) -> bool {
        self.refuses_certificate
    }

    /// Notes why writing failed. `BrokenPipe` is told where its own end came before.
    pub(crate) fn note_write_error(&mut self, error: &io::Error) {
        let is_over = [io::ErrorKind::BrokenPipe, io::ErrorKind::NotConnected];
        self.was_reset |= !is_over.contains(&error.kind());
    }

    /// Ends the direction to this side, which was `cut_off` at its source or not.
    pub(crate) fn poll_end(&mut self, cx: &mut Context<'_>, cut_off: bool) -> Poll<io::Result<()>> {
        match &mut self.stream {
            Stream::Tls(stream) if cut_off => {
                ready!(Pin::new(&mut **stream).poll_flush(cx))?;
                Pin::new(stream.get_mut().0).poll_shutdown(cx)
            }
            Stream::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
            Stream::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}

impl AsyncRead for Side {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = match &mut self.stream {
            Stream::Plain(stream) => ready!(Pin::new(stream).poll_read(cx, buffer)),
            Stream::Tls(stream) => ready!(Pin::new(stream).poll_read(cx, buffer)),
        };
        match read {
            Ok(()) if buffer.filled().len() > before => Poll::Ready(Ok(())),
            // Its `close_notify` came: what became of the connection then does not matter.
            Ok(()) if self.is_secured() || !self.was_reset => Poll::Ready(Ok(())),
            Ok(()) => Poll::Ready(Err(io::ErrorKind::ConnectionReset.into())),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof && !self.was_reset => {
                self.is_cut_off = true;
                Poll::Ready(Ok(()))
            }
            Err(error) => {
                self.refuses_certificate = fault::refuses_certificate(&error);
                Poll::Ready(Err(error))
            }
        }
    }
}

impl AsyncWrite for Side {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = match &mut self.stream {
            Stream::Plain(stream) => ready!(Pin::new(stream).poll_write(cx, bytes)),
            Stream::Tls(stream) => ready!(Pin::new(stream).poll_write(cx, bytes)),
        };
        Poll::Ready(written.inspect_err(|error| self.note_write_error(error)))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = match &mut self.stream {
            // A socket holds nothing back.
            Stream::Plain(_) => return Poll::Ready(Ok(())),
            Stream::Tls(stream) => ready!(Pin::new(stream).poll_flush(cx)),
        };
        Poll::Ready(flushed.inspect_err(|error| self.note_write_error(error)))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let ended = ready!(self.poll_end(cx, false));
        Poll::Ready(ended.inspect_err(|error| self.note_write_error(error)))
    }
}

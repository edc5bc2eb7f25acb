//! A buffered connection for probes that speak a protocol: bounded reads, TLS upgrades and a clean close.
//!
//! Invariant: text from the server reaches a reason only through [`Session::quote`], which masks the password.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use ballast_model::diagnostic::CheckFailure;
use ballast_tls::{Alpn, MemberTls};
use memchr::memmem;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, timeout_at};
use tokio_rustls::TlsConnector;

use super::{Deadline, Fault, elapsed_ms};

/// Most bytes that one probe reads with [`Session::take`] and [`Session::line`].
const READ_MAX_BYTES: usize = 64 * 1024;
const CHUNK_BYTES: usize = 4 * 1024;
/// How much of a response a reason quotes.
const QUOTE_MAX_CHARS: usize = 300;
/// How long a probe waits for the server to close the connection.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(200);

pub(super) trait Io: AsyncRead + AsyncWrite + Send + Sync + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Sync + Unpin> Io for T {}

pub(super) type Stream = Box<dyn Io>;

/// The facts of one probe.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    /// The protocol's name in reasons.
    pub(super) protocol: &'static str,
    pub(super) address: SocketAddr,
    pub(super) password: Option<&'a str>,
    pub(super) begin: Instant,
    /// When the probe times out.
    pub(super) deadline: &'a Deadline,
}

pub(super) struct Session<'a> {
    pub(super) context: Context<'a>,
    /// Received and not yet consumed.
    pub(super) buffer: Vec<u8>,
    stream: Stream,
    consumed_bytes: usize,
    is_encrypted: bool,
    /// What to send before closing. A protocol sets it once the server would accept it.
    goodbye: Vec<u8>,
}

impl<'a> Session<'a> {
    pub(super) fn new(stream: Stream, context: Context<'a>) -> Self {
        let (buffer, goodbye) = (Vec::new(), Vec::new());
        Self { context, buffer, stream, consumed_bytes: 0, is_encrypted: false, goodbye }
    }

    pub(super) fn is_encrypted(&self) -> bool {
        self.is_encrypted
    }

    pub(super) fn set_goodbye(&mut self, bytes: &[u8]) {
        self.goodbye = bytes.to_vec();
    }

    pub(super) fn stream(&mut self) -> &mut Stream {
        &mut self.stream
    }

    pub(super) async fn send(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        self.stream.write_all(bytes).await.map_err(Fault::Exchange)?;
        self.stream.flush().await.map_err(Fault::Exchange)
    }

    /// Appends up to 4 KiB to the buffer. Cancel-safe.
    pub(super) async fn fill(&mut self) -> io::Result<()> {
        let mut chunk = [0; CHUNK_BYTES];
        match self.stream.read(&mut chunk).await? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => self.buffer.extend_from_slice(&chunk[..count]),
        }
        Ok(())
    }

    /// Reads exactly `count` bytes.
    pub(super) async fn take(&mut self, count: usize) -> Result<Vec<u8>, Fault> {
        self.check_limit(count)?;
        while self.buffer.len() < count {
            self.fill().await.map_err(Fault::Exchange)?;
        }
        self.consumed_bytes += count;
        Ok(self.buffer.drain(..count).collect())
    }

    /// Waits for `N` bytes and returns them without consuming them.
    pub(super) async fn peek<const N: usize>(&mut self) -> Result<[u8; N], Fault> {
        loop {
            if let Some(bytes) = self.buffer.first_chunk() {
                return Ok(*bytes);
            }
            self.fill().await.map_err(Fault::Exchange)?;
        }
    }

    /// Reads a line, and returns it without its line ending.
    pub(super) async fn line(&mut self) -> Result<Vec<u8>, Fault> {
        loop {
            if let Some(end) = memchr::memchr(b'\n', &self.buffer) {
                return Ok(self.take(end + 1).await?.trim_ascii_end().to_vec());
            }
            self.check_limit(self.buffer.len())?;
            self.fill().await.map_err(Fault::Exchange)?;
        }
    }

    pub(super) async fn start_tls(&mut self, tls: &MemberTls) -> Result<(), Fault> {
        // Data that arrived in clear text must not pass as encrypted (RFC 3207 §6).
        if !self.buffer.is_empty() {
            return Err(self.invalid(&self.buffer));
        }
        let plain = std::mem::replace(&mut self.stream, Box::new(tokio::io::empty()));
        let connector = TlsConnector::from(tls.client_config(Alpn::None));
        let handshake = connector.connect(tls.server_name(self.context.address.ip()), plain);
        self.stream = Box::new(handshake.await.map_err(Fault::Tls)?);
        self.is_encrypted = true;
        Ok(())
    }

    /// Says goodbye and waits briefly for the server to close. Closing with unread data would send a reset, which
    /// servers log. It ends by the deadline, so it cannot change the result.
    pub(super) async fn close(mut self) {
        let deadline = self.context.deadline.at().min(Instant::now() + CLOSE_TIMEOUT);
        let closing = async {
            self.stream.write_all(&self.goodbye).await?;
            if !self.goodbye.is_empty() {
                // Some servers discard a command if the connection is half-closed before they read it.
                let _reply_bytes = self.stream.read(&mut [0; 256]).await?;
            }
            self.stream.shutdown().await?;
            let mut rest = (&mut self.stream).take(READ_MAX_BYTES as u64);
            tokio::io::copy(&mut rest, &mut tokio::io::sink()).await
        };
        let _best_effort = timeout_at(deadline, closing).await;
    }

    pub(super) fn elapsed_ms(&self) -> u64 {
        elapsed_ms(self.context.begin)
    }

    pub(super) fn quote(&self, bytes: &[u8]) -> String {
        quote(bytes, self.context.password)
    }

    /// The server responded to `operation` with an error.
    pub(super) fn refused(&self, operation: &str, response: impl AsRef<[u8]>) -> Fault {
        Fault::Answer(CheckFailure::ServerError {
            protocol: self.context.protocol.to_owned(),
            operation: operation.to_owned(),
            response: self.quote(response.as_ref()),
        })
    }

    /// The server sent something that the protocol does not allow here.
    pub(super) fn invalid(&self, response: &[u8]) -> Fault {
        self.violation(format!("\"{}\"", self.quote(response)))
    }

    pub(super) fn violation(&self, error: impl Into<String>) -> Fault {
        Fault::Answer(CheckFailure::OtherProtocol {
            address: self.context.address.to_string(),
            protocol: self.context.protocol.to_owned(),
            error: error.into(),
        })
    }

    fn check_limit(&self, count: usize) -> Result<(), Fault> {
        match count <= READ_MAX_BYTES - self.consumed_bytes {
            true => Ok(()),
            false => Err(self.violation(format!(
                "longer than {READ_MAX_BYTES} bytes: \"{}\"",
                self.quote(&self.buffer)
            ))),
        }
    }
}

/// Untrusted bytes as one short line of printable text, without the password.
pub(super) fn quote(bytes: &[u8], password: Option<&str>) -> String {
    let (mut masked, mut start) = (Vec::new(), 0);
    if let Some(password) = password.filter(|password| !password.is_empty()) {
        for at in memmem::find_iter(bytes, password) {
            masked.extend_from_slice(&bytes[start..at]);
            masked.extend_from_slice(b"***");
            start = at + password.len();
        }
    }
    masked.extend_from_slice(&bytes[start..]);
    let mut text = String::new();
    for chunk in masked.utf8_chunks() {
        for c in chunk.valid().chars() {
            match u8::try_from(c) {
                Ok(byte) if c.is_control() => text.extend(byte.escape_ascii().map(char::from)),
                _ => text.push(c),
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    if let Some((end, _)) = text.char_indices().nth(QUOTE_MAX_CHARS) {
        text.replace_range(end.., "…");
    }
    text
}

/// Splits a NUL-terminated string off the front of `bytes`. Without a NUL, it takes everything.
pub(super) fn take_c_string<'a>(bytes: &mut &'a [u8]) -> &'a [u8] {
    let all = *bytes;
    let end = memchr::memchr(0, all).unwrap_or(all.len());
    *bytes = all.get(end + 1..).unwrap_or_default();
    &all[..end]
}

//! Reads and writes HTTP/1 messages on a stream, for both the clients and the origins of a test.

use std::net::SocketAddr;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;

use super::soon;

/// A stream with what was read from it and not used yet.
pub(crate) struct Io<S = TcpStream> {
    pub(crate) stream: S,
    buffer: Vec<u8>,
}

/// A request or a response.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) head: String,
    pub(crate) body: Vec<u8>,
    /// The lines behind a body in chunks.
    pub(crate) trailer: Vec<String>,
}

impl Message {
    pub(crate) fn status(&self) -> u16 {
        self.head.split(' ').nth(1).and_then(|status| status.parse().ok()).unwrap_or(0)
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The value of the field, if it is there once.
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        field(&self.head, name)
    }
}

fn field<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().skip(1).find_map(|line| {
        let (found, value) = line.split_once(':')?;
        found.eq_ignore_ascii_case(name).then(|| value.trim())
    })
}

impl Io {
    pub(crate) async fn connect(address: SocketAddr) -> Self {
        Self::new(soon(TcpStream::connect(address)).await.expect("a connection"))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Io<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self { stream, buffer: Vec::new() }
    }

    pub(crate) async fn send(&mut self, bytes: impl AsRef<[u8]>) {
        self.try_send(bytes).await.expect("the other side reads");
    }

    pub(crate) async fn try_send(&mut self, bytes: impl AsRef<[u8]>) -> std::io::Result<()> {
        soon(self.stream.write_all(bytes.as_ref())).await?;
        // TLS may hold some of it back.
        soon(self.stream.flush()).await
    }

    /// The same, whatever is below it.
    pub(crate) fn boxed(self) -> Io<Box<dyn crate::http2_origin::Both>>
    where
        S: Send + 'static,
    {
        Io { stream: Box::new(self.stream), buffer: self.buffer }
    }

    /// Reads more; false at the end.
    async fn fill(&mut self) -> bool {
        let read = soon(self.stream.read_buf(&mut self.buffer)).await;
        matches!(read, Ok(count) if count > 0)
    }

    /// Reads until the other side ends or resets; what came.
    pub(crate) async fn rest(&mut self) -> Vec<u8> {
        while self.fill().await {}
        std::mem::take(&mut self.buffer)
    }

    pub(crate) async fn exactly(&mut self, count: usize) -> Vec<u8> {
        while self.buffer.len() < count {
            assert!(self.fill().await, "the connection ended early: {:?}", self.buffer);
        }
        self.buffer.drain(..count).collect()
    }

    /// So many bytes; none where the connection ended first.
    pub(crate) async fn exactly_or_end(&mut self, count: usize) -> Option<Vec<u8>> {
        while self.buffer.len() < count {
            if !self.fill().await {
                return None;
            }
        }
        Some(self.buffer.drain(..count).collect())
    }

    /// A head; none where the connection ended first.
    pub(crate) async fn head(&mut self) -> Option<String> {
        loop {
            if let Some(end) = self.buffer.windows(4).position(|four| four == b"\r\n\r\n") {
                let head: Vec<u8> = self.buffer.drain(..end + 4).collect();
                return Some(String::from_utf8(head).expect("a head in ASCII"));
            }
            if !self.fill().await {
                return None;
            }
        }
    }

    /// The body that belongs to a head with a length or chunks.
    pub(crate) async fn body(&mut self, head: &str) -> Vec<u8> {
        self.body_and_trailer(head).await.0
    }

    pub(crate) async fn body_and_trailer(&mut self, head: &str) -> (Vec<u8>, Vec<String>) {
        if field(head, "transfer-encoding").is_some() {
            return self.chunked().await;
        }
        let length = field(head, "content-length").and_then(|length| length.parse().ok());
        (self.exactly(length.unwrap_or(0)).await, Vec::new())
    }

    async fn line(&mut self) -> String {
        loop {
            if let Some(end) = self.buffer.windows(2).position(|two| two == b"\r\n") {
                let line: Vec<u8> = self.buffer.drain(..end + 2).collect();
                return String::from_utf8_lossy(&line[..end]).into_owned();
            }
            assert!(self.fill().await, "the connection ended within a chunk");
        }
    }

    /// The next chunk of a body; none at its end, which is read too.
    pub(crate) async fn chunk(&mut self) -> Option<Vec<u8>> {
        let line = self.line().await;
        let size = usize::from_str_radix(&line, 16).expect("a chunk's size");
        if size == 0 {
            while !self.line().await.is_empty() {}
            return None;
        }
        let chunk = self.exactly(size).await;
        assert_eq!(self.line().await, "");
        Some(chunk)
    }

    pub(crate) async fn chunked(&mut self) -> (Vec<u8>, Vec<String>) {
        let mut body = Vec::new();
        loop {
            let size = usize::from_str_radix(&self.line().await, 16).expect("a chunk's size");
            if size == 0 {
                break;
            }
            body.extend(self.exactly(size).await);
            assert_eq!(self.line().await, "");
        }
        let mut trailer = Vec::new();
        loop {
            let line = self.line().await;
            if line.is_empty() {
                return (body, trailer);
            }
            trailer.push(line);
        }
    }

    /// A whole message; none where the connection ended first.
    pub(crate) async fn message(&mut self) -> Option<Message> {
        let head = self.head().await?;
        let (body, trailer) = self.body_and_trailer(&head).await;
        Some(Message { head, body, trailer })
    }

    /// Sends a request and reads its response.
    pub(crate) async fn ask(&mut self, request: &str) -> Message {
        self.send(request).await;
        self.message().await.expect("a response")
    }

    /// Sends a `GET` and reads its response.
    pub(crate) async fn get(&mut self, target: &str) -> Message {
        self.ask(&format!("GET {target} HTTP/1.1\r\nHost: site\r\n\r\n")).await
    }
}

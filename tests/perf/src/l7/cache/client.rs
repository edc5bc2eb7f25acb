//! A client that compares each response with what it asked for.

use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::objects::{Object, field, read_head};

const RESPONSE_LIMIT: Duration = Duration::from_secs(60);

pub(super) struct Client(BufReader<TcpStream>);

impl Client {
    pub(super) async fn connect(address: SocketAddr) -> Result<Self> {
        Ok(Self(BufReader::new(TcpStream::connect(address).await?)))
    }

    /// Whether the status, the validator and every byte are right. An incomplete response is an error.
    pub(super) async fn verify(&mut self, object: Object, range: Range<usize>) -> Result<bool> {
        let (status, header) = match range.len() == object.bytes {
            true => (200, String::new()),
            false => (206, format!("Range: bytes={}-{}\r\n", range.start, range.end - 1)),
        };
        let request = format!(
            "GET /{}/{} HTTP/1.1\r\nHost: cache.test\r\n{header}\r\n",
            object.id, object.bytes
        );
        let response = tokio::time::timeout(RESPONSE_LIMIT, self.exchange(&request)).await;
        let (head, body) =
            response.unwrap_or_else(|elapsed| Err(elapsed.into())).context(request)?;
        Ok(head.starts_with(&format!("http/1.1 {status}"))
            && field(&head, "etag") == Some(&format!("\"{}\"", object.id))
            && (status == 200
                || field(&head, "content-range") == Some(&object.content_range(&range)))
            && object
                .content(range)
                .try_fold(&body[..], <[u8]>::strip_prefix)
                .is_some_and(<[u8]>::is_empty))
    }

    async fn exchange(&mut self, request: &str) -> Result<(String, Vec<u8>)> {
        self.0.write_all(request.as_bytes()).await?;
        let head = read_head(&mut self.0).await?;
        let length =
            field(&head, "content-length").with_context(|| format!("no length in:\n{head}"))?;
        let mut body = vec![0; length.parse()?];
        self.0.read_exact(&mut body).await?;
        Ok((head, body))
    }
}

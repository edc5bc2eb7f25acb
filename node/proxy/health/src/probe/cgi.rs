//! The request of an `http` monitor, sent in FastCGI or uwsgi with the variables that a client's request would get.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use ballast_cgi::fastcgi::{self, Decoder};
use ballast_cgi::response::{Head, HeadParser};
use ballast_http::{Method, RequestHead};
use ballast_model::PoolSpec;
use ballast_model::diagnostic::{CheckFailure, Received};
use memchr::memmem;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use super::http::{self, BODY_MAX_BYTES};
use super::{Fault, Question, elapsed_ms, unusable};

const READ_BYTES: usize = 8 * 1024;

pub(super) async fn exchange<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: S,
    pool: &PoolSpec,
    question: &Question<'_>,
) -> Result<String, Fault> {
    let mut request = encode(pool, question)?;
    if pool.fastcgi.is_none() {
        return http::exchange_encoded(stream, &request, question).await;
    }
    request.extend(fastcgi::stdin_header(0));
    stream.write_all(&request).await.map_err(Fault::Exchange)?;
    stream.flush().await.map_err(Fault::Exchange)?;
    let (address, decoder) = (question.address, Decoder::default());
    let mut response = Response { stream, address, decoder, bytes: Vec::new() };
    let head = response.read_head().await?;
    let (status, took_ms) = (head.response.status, elapsed_ms(question.begin));
    let Some(text) = http::expected_text(question.wanted, status, took_ms)? else {
        return Ok(format!("HTTP {status} after {took_ms} ms"));
    };
    response.bytes.drain(..head.length);
    while response.bytes.len() < BODY_MAX_BYTES
        && memmem::find(&response.bytes, text.as_bytes()).is_none()
        && response.read().await?
    {}
    response.bytes.truncate(BODY_MAX_BYTES);
    http::judge_body(&response.bytes, text, status, took_ms)
}

fn encode(pool: &PoolSpec, question: &Question<'_>) -> Result<Vec<u8>, Fault> {
    let wanted = question.wanted;
    let host = wanted.host.clone().unwrap_or_else(|| question.address.to_string());
    let method = Method::from_bytes(wanted.method.as_bytes()).unwrap_or_default();
    let mut head = RequestHead::new(method, host, wanted.path.as_bytes());
    head.headers.append("User-Agent", "ballast-health");
    head.headers.append("Accept", "*/*");
    let request = ballast_cgi::Request {
        head: &head,
        original_target: &head.target,
        body_bytes: 0,
        client: (Ipv4Addr::LOCALHOST, 0).into(),
        server: (Ipv4Addr::LOCALHOST, 80).into(),
        is_secure: false,
        protocol: "HTTP/1.1",
        overrides: &[],
        fastcgi: None,
        is_health_check: true,
    };
    ballast_cgi::encode_head(pool, &request).map_err(|refusal| {
        let hint = match refusal {
            ballast_cgi::Refusal::NoScript => "; for PHP-FPM's ping, set fastcgi.ping_path",
            _ => "",
        };
        unusable(format!("cannot request {}: {refusal}{hint}", wanted.path))
    })
}

/// A FastCGI response as it is read.
struct Response<S> {
    stream: S,
    address: SocketAddr,
    decoder: Decoder,
    bytes: Vec<u8>,
}

impl<S: AsyncRead + Unpin> Response<S> {
    async fn read_head(&mut self) -> Result<Head, Fault> {
        let mut parser = HeadParser::default();
        loop {
            if let Some(head) = parser.parse(&self.bytes).map_err(|error| self.invalid(&error))? {
                return Ok(head);
            }
            if !self.read().await? {
                let is_empty = self.bytes.is_empty();
                return Err(Fault::Answer(CheckFailure::ConnectionClosed {
                    address: self.address.to_string(),
                    received: if is_empty { Received::Nothing } else { Received::PartOfHeader },
                }));
            }
        }
    }

    /// Reads more of the response. Returns false at its end.
    async fn read(&mut self) -> Result<bool, Fault> {
        if self.decoder.is_done() {
            return Ok(false);
        }
        let start = self.bytes.len();
        self.bytes.reserve(READ_BYTES);
        match self.stream.read_buf(&mut self.bytes).await.map_err(Fault::Exchange)? {
            0 if start == 0 => return Ok(false),
            0 => return Err(Fault::Exchange(io::ErrorKind::UnexpectedEof.into())),
            _ => {}
        }
        let decoded = self.decoder.decode(&mut self.bytes[start..]);
        let count = decoded.map_err(|error| self.invalid(&error))?;
        self.bytes.truncate(start + count);
        Ok(true)
    }

    fn invalid(&self, error: &dyn std::error::Error) -> Fault {
        Fault::Answer(CheckFailure::OtherProtocol {
            address: self.address.to_string(),
            protocol: "FastCGI".to_owned(),
            error: error.to_string(),
        })
    }
}

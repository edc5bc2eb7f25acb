//! Clients for HTTP/1.1, HTTP/2 and HTTP/3.

use std::collections::BTreeMap;
use std::io::Read;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use ballast_test_support::http3::{self, Connector, Http3Client};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::net::TcpStream;

use crate::scenario::{HOSTS, Request};

/// RFC 9204 Appendix A. The tests with aioquic check the table itself.
#[expect(dead_code, reason = "only the entries are needed")]
#[path = "../../../../node/proxy/l7/src/codec/http3/static_table.rs"]
mod static_table;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Version {
    Http1,
    Http2,
    Http3,
}

/// A response. The status is 0 if the connection or stream was closed instead.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Response {
    pub(crate) status: u16,
    /// By name in lowercase. The values of a repeated header are joined.
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: Bytes,
}

impl Response {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).map(String::as_str)
    }

    /// The decoded body, without the parts that are unique to one of Ballast's own pages.
    pub(crate) fn text(&self) -> Result<String> {
        let (body, mut content) = (&self.body[..], Vec::with_capacity(64 << 10));
        match self.header("content-encoding").filter(|_| !body.is_empty() && self.status != 206) {
            None => content.extend(body),
            Some("gzip") => _ = flate2::read::GzDecoder::new(body).read_to_end(&mut content)?,
            Some("deflate") => {
                _ = flate2::read::ZlibDecoder::new(body).read_to_end(&mut content)?;
            }
            Some("br") => _ = brotli::Decompressor::new(body, 4096).read_to_end(&mut content)?,
            Some("zstd") => {
                _ = zstd_safe::decompress(&mut content, body)
                    .ok()
                    .context("invalid Zstandard data")?;
            }
            Some(other) => bail!("unknown content coding {other}"),
        }
        let text = String::from_utf8_lossy(&content);
        Ok(match self.header("x-block-id") {
            _ if self.header("x-challenge").is_some() => "(challenge)".to_owned(),
            Some(id) => text.replace(id, "(ID)"),
            None => text.into_owned(),
        })
    }

    /// What two responses must agree on: the status, the content, and all headers except `ignored`.
    pub(crate) fn comparable(
        &self,
        ignored: &[&str],
    ) -> Result<(u16, BTreeMap<String, String>, String)> {
        const UNIQUE: [&str; 4] = ["age", "date", "x-block-id", "x-request-id"];
        let mut headers = self.headers.clone();
        headers.retain(|name, _| {
            !UNIQUE.contains(&name.as_str()) && !ignored.contains(&name.as_str())
        });
        if self.header("x-challenge").is_some() {
            headers.remove("set-cookie");
        }
        Ok((self.status, headers, self.text()?))
    }
}

pub(crate) fn joined(headers: &hyper::HeaderMap) -> BTreeMap<String, String> {
    join(headers.iter().map(|(name, value)| {
        (name.to_string(), String::from_utf8_lossy(value.as_bytes()).into_owned())
    }))
}

fn join(fields: impl Iterator<Item = (String, String)>) -> BTreeMap<String, String> {
    let mut headers = BTreeMap::<String, String>::new();
    for (name, value) in fields {
        headers.entry(name).and_modify(|all| *all += &format!(", {value}")).or_insert(value);
    }
    headers
}

/// Sends requests on one connection, and opens another when the server has closed it.
pub(crate) struct Client {
    version: Version,
    address: SocketAddr,
    /// `None` for plain HTTP/1.1.
    ca_pem: Option<String>,
    connection: Option<Connection>,
}

enum Connection {
    Http1(http1::SendRequest<Full<Bytes>>),
    Http2(http2::SendRequest<Full<Bytes>>),
    Http3(Box<Http3Client>),
}

impl Client {
    pub(crate) fn new(version: Version, address: SocketAddr, ca_pem: Option<&str>) -> Self {
        Self { version, address, ca_pem: ca_pem.map(str::to_owned), connection: None }
    }

    pub(crate) async fn send(&mut self, request: &Request) -> Result<Response> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        let response = connection.send(request).await?;
        let is_closed = response.status == 0 || response.header("connection") == Some("close");
        self.connection = (!is_closed).then_some(connection);
        Ok(response)
    }

    async fn connect(&self) -> Result<Connection> {
        if let (Version::Http3, Some(ca_pem)) = (self.version, &self.ca_pem) {
            let connector = Connector::new(self.address, HOSTS[0], ca_pem, false)?;
            return Ok(Connection::Http3(Box::new(connector.connect().await?)));
        }
        let stream = TcpStream::connect(self.address).await?;
        stream.set_nodelay(true)?;
        let Some(ca_pem) = &self.ca_pem else {
            let (sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
            tokio::spawn(connection);
            return Ok(Connection::Http1(sender));
        };
        let mut roots = rustls::RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(ca_pem.as_bytes())?)?;
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let builder = rustls::ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?;
        let mut config = builder.with_root_certificates(roots).with_no_client_auth();
        config.alpn_protocols =
            vec![if self.version == Version::Http2 { "h2" } else { "http/1.1" }.into()];
        let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
        let stream = TokioIo::new(connector.connect(HOSTS[0].try_into()?, stream).await?);
        if self.version == Version::Http2 {
            let (sender, connection) = http2::handshake(TokioExecutor::new(), stream).await?;
            tokio::spawn(connection);
            return Ok(Connection::Http2(sender));
        }
        let (sender, connection) = http1::handshake(stream).await?;
        tokio::spawn(connection);
        Ok(Connection::Http1(sender))
    }
}

impl Connection {
    async fn send(&mut self, request: &Request) -> Result<Response> {
        // Clients differ in when they declare an empty body.
        let has_length = !["GET", "HEAD"].contains(&request.method.as_str());
        let with_length = request.with("content-length", &request.body.len().to_string());
        let request = if has_length { &with_length } else { request };
        let Request { method, host, target, headers, body } = request;
        let builder = hyper::Request::builder().method(method.as_str());
        let builder =
            headers.iter().fold(builder, |builder, (name, value)| builder.header(name, value));
        let body = Full::from(body.clone());
        let sent = match self {
            Self::Http1(sender) => {
                sender.ready().await?;
                sender.send_request(builder.uri(target).header("host", host).body(body)?).await
            }
            Self::Http2(sender) => {
                sender
                    .send_request(builder.uri(format!("https://{host}{target}")).body(body)?)
                    .await
            }
            Self::Http3(client) => return send_http3(client, request).await,
        };
        let Ok((head, body)) = sent.map(hyper::Response::into_parts) else {
            return Ok(Response::default());
        };
        let body = body.collect().await.context("the body is incomplete")?.to_bytes();
        Ok(Response { status: head.status.as_u16(), headers: joined(&head.headers), body })
    }
}

async fn send_http3(client: &Http3Client, request: &Request) -> Result<Response> {
    let Request { method, host, target, headers, body } = request;
    let mut fields =
        vec![(":method", &**method), (":scheme", "https"), (":authority", host), (":path", target)];
    fields.extend(headers.iter().map(|(name, value)| (&**name, &**value)));
    let mut frames = http3::frame(http3::HEADERS, &http3::section(&fields));
    if !body.is_empty() {
        frames.extend(http3::frame(http3::DATA, body.as_bytes()));
    }
    let Ok(response) = client.send(&frames).await else { return Ok(Response::default()) };
    let mut section = response.fields.get(2..).unwrap_or_default();
    let mut headers = join(std::iter::from_fn(|| next_field(&mut section)));
    headers.remove(":status");
    Ok(Response { status: response.status, headers, body: response.body.into() })
}

/// Decodes a field without the dynamic table and without Huffman coding, neither of which Ballast uses (RFC 9204 §4.5).
fn next_field(input: &mut &[u8]) -> Option<(String, String)> {
    let entry = |index| {
        static_table::ENTRIES
            .get(index)
            .map(|(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned()))
    };
    match *input.first()? {
        0xc0.. => entry(integer(input, 6)?),
        0x40.. => Some((entry(integer(input, 4)?)?.0, string(input, 7)?)),
        _ => Some((string(input, 3)?, string(input, 7)?)),
    }
}

fn integer(input: &mut &[u8], bits: u32) -> Option<usize> {
    let mask = (1 << bits) - 1;
    let mut number = usize::from(*input.split_off_first()?) & mask;
    let (mut has_more, mut shift) = (number == mask, 0);
    while has_more {
        let byte = *input.split_off_first()?;
        number += usize::from(byte & 0x7f) << shift;
        (has_more, shift) = (byte >= 0x80, shift + 7);
    }
    Some(number)
}

fn string(input: &mut &[u8], bits: u32) -> Option<String> {
    let length = integer(input, bits)?;
    Some(String::from_utf8_lossy(input.split_off(..length)?).into_owned())
}

//! The HTTP/1.1 exchange of a probe.
//!
//! Small on purpose: one request, `Connection: close`, the head of the response, and of the body as
//! much as the expectation needs.
//!
//! Invariant: where clients' requests go to the same port, a response passes only if they would get one like it.

use std::fmt::Write;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use ballast_l7::codec::Rule;
use ballast_l7::codec::framing::BodyLength;
use ballast_l7::codec::head::HeadError;
use ballast_l7::codec::http1::decoder::BodyDecoder;
use ballast_l7::codec::http1::lenient::{self, Inspection};
use ballast_l7::codec::http1::parse::scan_response;
use ballast_l7::codec::http1::scanner::HeadScanner;
use ballast_l7::codec::request::Method;
use ballast_l7::codec::response::ParsedResponse;
use ballast_model::HttpProbe;
use ballast_model::diagnostic::{CheckFailure, Received};
use memchr::memmem;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::timeout;

use super::{Fault, Question, Reading, elapsed_ms, unexpected, unusable};

/// Largest head of a response.
pub const HEAD_MAX_BYTES: usize = 64 * 1024;
/// How much of a body is looked at.
pub const BODY_MAX_BYTES: usize = 64 * 1024;
/// Most header fields of a response.
const HEADER_MAX_COUNT: usize = 256;
/// Most interim responses (1xx) before the final one, as for traffic.
const INTERIM_MAX_COUNT: usize = 1_000;
const READ_BYTES: usize = 8 * 1024;

/// Sends the request and judges the response; a sentence if it is good.
pub(super) async fn exchange<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    question: &Question<'_>,
) -> Result<String, Fault> {
    exchange_encoded(stream, request(question.address, question.wanted).as_bytes(), question).await
}

/// Like [`exchange`], with a request that is already encoded.
pub(super) async fn exchange_encoded<S: AsyncRead + AsyncWrite + Unpin>(
    mut stream: S,
    request: &[u8],
    question: &Question<'_>,
) -> Result<String, Fault> {
    stream.write_all(request).await.map_err(Fault::Exchange)?;
    // It waits in the buffer of TLS.
    stream.flush().await.map_err(Fault::Exchange)?;
    let mut input = Input { stream, buffer: Vec::with_capacity(READ_BYTES) };
    let verdict = judge(&mut input, question).await;
    // With TLS the member is told that this is the end, lest its log complains (RFC 8446 §6.1); not
    // waited for.
    let _best_effort = timeout(Duration::ZERO, input.stream.shutdown()).await;
    verdict
}

async fn judge<S: AsyncRead + Unpin>(
    input: &mut Input<S>,
    question: &Question<'_>,
) -> Result<String, Fault> {
    let head = read_head(input, question).await?;
    let took_ms = elapsed_ms(question.begin);
    let Some(text) = expected_text(question.wanted, head.status, took_ms)? else {
        return Ok(format!("HTTP {} after {took_ms} ms", head.status));
    };
    let body = read_body(input, head.body, text.as_bytes(), question.address).await?;
    judge_body(&body, text, head.status, took_ms)
}

/// Judges the status; the text to look for in the body, if any.
pub(super) fn expected_text(
    wanted: &HttpProbe,
    status: u16,
    took_ms: u64,
) -> Result<Option<&str>, Fault> {
    if !wanted.expect_status.iter().any(|range| range.contains(status)) {
        let expected = wanted.expect_status.iter().map(ToString::to_string).collect();
        return Err(Fault::Answer(CheckFailure::HttpStatus { status, took_ms, expected }));
    }
    if wanted.expect_body.is_some() && wanted.method == "HEAD" {
        return Err(unusable("expect_body cannot match, because responses to HEAD have no body"));
    }
    Ok(wanted.expect_body.as_deref())
}

/// Judges as much of the body as was read.
pub(super) fn judge_body(
    body: &[u8],
    text: &str,
    status: u16,
    took_ms: u64,
) -> Result<String, Fault> {
    if memmem::find(body, text.as_bytes()).is_some() {
        return Ok(format!("HTTP {status} after {took_ms} ms; the body matches"));
    }
    let (text, read_bytes) = (text.to_owned(), body.len());
    Err(Fault::Answer(CheckFailure::HttpBody { status, took_ms, text, read_bytes }))
}

fn request(address: SocketAddr, wanted: &HttpProbe) -> String {
    let mut request = format!("{} {} HTTP/1.1\r\nHost: ", wanted.method, wanted.path);
    // Writing to a `String` can't fail.
    let _infallible = match &wanted.host {
        Some(host) => write!(request, "{host}"),
        None => write!(request, "{address}"),
    };
    request.push_str("\r\nUser-Agent: ballast-health\r\nAccept: */*\r\nConnection: close\r\n\r\n");
    request
}

struct Input<S> {
    stream: S,
    buffer: Vec<u8>,
}

impl<S: AsyncRead + Unpin> Input<S> {
    /// Reads more; false at the end.
    async fn more(&mut self) -> Result<bool, Fault> {
        self.buffer.reserve(READ_BYTES);
        let count = self.stream.read_buf(&mut self.buffer).await.map_err(Fault::Exchange)?;
        Ok(count > 0)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Head {
    status: u16,
    body: BodyLength,
    length: usize,
}

/// Reads the head of the final response; what follows it stays in the buffer.
async fn read_head<S: AsyncRead + Unpin>(
    input: &mut Input<S>,
    question: &Question<'_>,
) -> Result<Head, Fault> {
    let address = question.address;
    let mut scanner = HeadScanner::default();
    let mut interim_count = 0;
    loop {
        let parsed = match question.reading {
            Reading::Any => {
                parse_head(&input.buffer).map_err(|error| no_http(address, error.to_string()))
            }
            Reading::Lenient => {
                let method = Method::new(question.wanted.method.as_bytes());
                parse_leniently(&mut input.buffer, method).map_err(|rule| broken(address, rule))
            }
            Reading::AsTraffic { accepts_repeated_length } => {
                let method = Method::new(question.wanted.method.as_bytes());
                parse_as_traffic(&input.buffer, &mut scanner, method, accepts_repeated_length)
                    .map_err(|rule| broken(address, rule))
            }
        };
        if let Some(head) = parsed? {
            input.buffer.drain(..head.length);
            if !(100..200).contains(&head.status) || head.status == 101 {
                return Ok(head);
            }
            interim_count += 1;
            if interim_count > INTERIM_MAX_COUNT {
                return Err(unexpected(format!("{address} sent only interim (1xx) responses")));
            }
            scanner = HeadScanner::default();
        } else if question.reading == Reading::Any && input.buffer.len() >= HEAD_MAX_BYTES {
            let facts = format!("the response headers exceed {HEAD_MAX_BYTES} bytes");
            return Err(unexpected(facts));
        } else if !input.more().await? {
            let is_empty = input.buffer.is_empty();
            return Err(Fault::Answer(CheckFailure::ConnectionClosed {
                address: address.to_string(),
                received: if is_empty { Received::Nothing } else { Received::PartOfHeader },
            }));
        }
    }
}

/// Like [`parse_as_traffic`], but repairs the head in `bytes` first.
fn parse_leniently(bytes: &mut Vec<u8>, method: Method) -> Result<Option<Head>, Rule> {
    match lenient::inspect(bytes) {
        Inspection::Incomplete => return Ok(None),
        Inspection::Unchanged => {}
        Inspection::Malformed(repaired) => {
            drop(bytes.splice(..repaired.original_bytes, repaired.head));
        }
    }
    parse_as_traffic(bytes, &mut HeadScanner::default(), method, false)
}

/// What is told of a response that no client would get.
fn broken(address: SocketAddr, rule: Rule) -> Fault {
    let is_other = [HeadError::StartLine, HeadError::Version].map(HeadError::rule).contains(&rule);
    if is_other {
        return no_http(address, rule.to_string());
    }
    let (address, error) = (address.to_string(), rule.to_string());
    Fault::Answer(CheckFailure::NotPassedOn { address, error })
}

fn no_http(address: SocketAddr, error: String) -> Fault {
    let (address, protocol) = (address.to_string(), "HTTP/1.1".to_owned());
    Fault::Answer(CheckFailure::OtherProtocol { address, protocol, error })
}

/// The head at the front of `bytes` by the rules by which traffic reads it; none where it is not complete.
fn parse_as_traffic(
    bytes: &[u8],
    scanner: &mut HeadScanner,
    method: Method,
    accepts_repeated_length: bool,
) -> Result<Option<Head>, Rule> {
    let found = scan_response(scanner, bytes).map_err(HeadError::rule)?;
    let Some((length, field_count)) = found else { return Ok(None) };
    let parse = match accepts_repeated_length {
        true => ParsedResponse::parse_repeated,
        false => ParsedResponse::parse,
    };
    let head = parse(&bytes[..length], field_count, method, false, &mut Vec::new());
    let ParsedResponse { status, body, .. } = head.map_err(|error| error.rule())?;
    Ok(Some(Head { status, body, length }))
}

/// The same for who answers probes alone, and whatever can be understood.
fn parse_head(bytes: &[u8]) -> Result<Option<Head>, httparse::Error> {
    let mut headers = [httparse::EMPTY_HEADER; HEADER_MAX_COUNT];
    let mut response = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(length) = response.parse(bytes)? else { return Ok(None) };
    let mut body = BodyLength::UntilClose;
    for header in &*response.headers {
        if header.name.eq_ignore_ascii_case("transfer-encoding") {
            // RFC 9112 §6.3: it overrides a length; a coding other than chunked at the end means
            // that the body ends with the connection.
            let last = header.value.rsplit(|b| *b == b',').next().unwrap_or_default();
            let chunked = last.trim_ascii().eq_ignore_ascii_case(b"chunked");
            body = if chunked { BodyLength::Chunked } else { BodyLength::UntilClose };
            break;
        }
        if header.name.eq_ignore_ascii_case("content-length") {
            let text = std::str::from_utf8(header.value).unwrap_or_default().trim();
            body = BodyLength::Exact(text.parse().map_err(|_| httparse::Error::HeaderValue)?);
        }
    }
    let status = response.code.unwrap_or(0);
    if matches!(status, 204 | 304) {
        body = BodyLength::None;
    }
    Ok(Some(Head { status, body, length }))
}

/// Reads the body until it holds `text`, ends, or [`BODY_MAX_BYTES`] of it are there.
async fn read_body<S: AsyncRead + Unpin>(
    input: &mut Input<S>,
    length: BodyLength,
    text: &[u8],
    address: SocketAddr,
) -> Result<Vec<u8>, Fault> {
    let mut decoder = BodyDecoder::of_response(length);
    let mut body = Vec::new();
    loop {
        decode(&mut decoder, &mut input.buffer, &mut body).map_err(|rule| broken(address, rule))?;
        let is_enough = decoder.is_done() || body.len() >= BODY_MAX_BYTES;
        if is_enough || memmem::find(&body, text).is_some() {
            return Ok(body);
        }
        if !input.more().await? {
            return match decoder.ends_with_connection() {
                true => Ok(body),
                false => Err(Fault::Exchange(io::ErrorKind::UnexpectedEof.into())),
            };
        }
    }
}

/// Moves what `raw` holds of a body to `body`, at most [`BODY_MAX_BYTES`] in all.
fn decode(decoder: &mut BodyDecoder, raw: &mut Vec<u8>, body: &mut Vec<u8>) -> Result<(), Rule> {
    let mut at = 0;
    while body.len() < BODY_MAX_BYTES {
        let part = decoder.next(&raw[at..]).map_err(|error| error.rule())?;
        let start = at + part.skip_bytes;
        at = start + part.data_bytes;
        let wanted = part.data_bytes.min(BODY_MAX_BYTES - body.len());
        body.extend_from_slice(&raw[start..start + wanted]);
        if part.data_bytes == 0 {
            break;
        }
    }
    raw.drain(..at);
    Ok(())
}

#[cfg(test)]
mod tests;

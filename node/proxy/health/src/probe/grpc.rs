//! The gRPC exchange of a probe: one `Check` of the health service (gRPC health checking protocol,
//! `grpc.health.v1`).
//!
//! Invariant: of a response at most [`MESSAGE_MAX_BYTES`] are kept, and its words are told in part.

use std::net::SocketAddr;

use ::http::uri::{Authority, PathAndQuery, Scheme};
use ::http::{HeaderMap, Request, Uri, header};
use ballast_model::GrpcProbe;
use ballast_model::diagnostic::CheckFailure;
use bytes::Bytes;
use h2::RecvStream;
use h2::client::SendRequest;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field, string};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

use super::http2::{drive, fault};
use super::{Fault, elapsed_ms, unexpected, unusable};

/// Largest response that is read; a good one has seven bytes.
pub(super) const MESSAGE_MAX_BYTES: usize = 4 * 1024;
/// The prefix of a message: a flag of compression, and the length.
const PREFIX_BYTES: usize = 5;
/// How much of a status message is told.
const TEXT_MAX_CHARS: usize = 200;

/// What is asked, of whom, and since when.
pub(super) struct HealthQuestion<'a> {
    pub(super) address: SocketAddr,
    pub(super) wanted: &'a GrpcProbe,
    /// Whether by TLS.
    pub(super) is_secure: bool,
    pub(super) begin: Instant,
    /// Told to the server.
    pub(super) timeout_ms: u64,
}

/// Asks, and judges the answer; a sentence if it is good.
pub(super) async fn exchange<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    question: &HealthQuestion<'_>,
) -> Result<String, Fault> {
    let request = request(question)?;
    drive(stream, question.address, |sender| check(sender, request, question)).await
}

fn request(question: &HealthQuestion<'_>) -> Result<Request<()>, Fault> {
    let host = question.wanted.host.clone().unwrap_or_else(|| question.address.to_string());
    let unfit = || unusable("the monitor's host is not valid in HTTP/2");
    let mut uri = ::http::uri::Parts::default();
    uri.scheme = Some(if question.is_secure { Scheme::HTTPS } else { Scheme::HTTP });
    uri.authority = Some(Authority::try_from(host).map_err(|_| unfit())?);
    uri.path_and_query = Some(PathAndQuery::from_static("/grpc.health.v1.Health/Check"));
    let uri = Uri::from_parts(uri).map_err(|_| unfit())?;
    // At most eight digits (gRPC over HTTP/2, "Timeout"); a day in ms has as many.
    let timeout = format!("{}m", question.timeout_ms.min(99_999_999));
    let request = Request::builder()
        .method("POST")
        .uri(uri)
        .header(header::TE, "trailers")
        .header(header::CONTENT_TYPE, "application/grpc")
        .header(header::USER_AGENT, "ballast-health")
        .header("grpc-timeout", timeout);
    request.body(()).map_err(|_| unfit())
}

/// `HealthCheckRequest { service = 1: string }`, behind the prefix of a message.
fn message(service: &str) -> Bytes {
    let mut message = Vec::new();
    if !service.is_empty() {
        string::encode(1, &service.to_owned(), &mut message);
    }
    let mut framed = vec![0];
    // Names of services are short: validation sees to it.
    framed.extend_from_slice(&u32::try_from(message.len()).unwrap_or(u32::MAX).to_be_bytes());
    framed.extend_from_slice(&message);
    framed.into()
}

async fn check(
    sender: SendRequest<Bytes>,
    request: Request<()>,
    question: &HealthQuestion<'_>,
) -> Result<String, Fault> {
    let address = question.address;
    let told = |error| fault(address, error);
    let mut sender = sender.ready().await.map_err(told)?;
    let (response, mut body) = sender.send_request(request, false).map_err(told)?;
    body.send_data(message(&question.wanted.service), true).map_err(told)?;
    let (head, mut stream) = response.await.map_err(told)?.into_parts();
    let took_ms = elapsed_ms(question.begin);
    let status = head.status.as_u16();
    let content_type = head.headers.get(header::CONTENT_TYPE).map(|value| value.as_bytes());
    let is_grpc = content_type.is_some_and(|value| value.starts_with(b"application/grpc"));
    if status != 200 || !is_grpc {
        let facts =
            format!("{address} returned a non-gRPC response (HTTP {status}) after {took_ms} ms");
        return Err(unexpected(facts));
    }
    let message = read_message(&mut stream).await.map_err(told)?;
    if message.len() > MESSAGE_MAX_BYTES {
        let facts = format!("the gRPC health response exceeds {MESSAGE_MAX_BYTES} bytes");
        return Err(unexpected(facts));
    }
    let trailers = match head.headers.get("grpc-status") {
        // There were trailers only.
        Some(_) => Some(head.headers),
        None => stream.trailers().await.map_err(told)?,
    };
    judge(&message, trailers.as_ref(), &question.wanted.service, took_ms)
}

async fn read_message(stream: &mut RecvStream) -> Result<Vec<u8>, h2::Error> {
    let mut message = Vec::new();
    while let Some(data) = stream.data().await {
        let data = data?;
        let wanted = data.len().min(MESSAGE_MAX_BYTES + 1 - message.len());
        message.extend_from_slice(&data[..wanted]);
        if message.len() > MESSAGE_MAX_BYTES {
            break;
        }
        stream.flow_control().release_capacity(data.len())?;
    }
    Ok(message)
}

/// Judges a message and its trailers; a sentence if they are good.
fn judge(
    message: &[u8],
    trailers: Option<&HeaderMap>,
    service: &str,
    took_ms: u64,
) -> Result<String, Fault> {
    let unreadable = |what: &str| {
        Err(unexpected(format!("the gRPC health response received after {took_ms} ms {what}")))
    };
    let Some(trailers) = trailers else { return unreadable("has no grpc-status") };
    let service = service.to_owned();
    let code = trailers.get("grpc-status").and_then(|value| value.to_str().ok()?.parse().ok());
    let failure = match code {
        Some(0) => return judge_status(message, service, took_ms, unreadable),
        None => return unreadable("has no grpc-status"),
        Some(5) => CheckFailure::GrpcServiceUnknown { service, took_ms },
        Some(12) => CheckFailure::GrpcHealthMissing { took_ms },
        Some(grpc_status) => {
            let text = trailers.get("grpc-message").map(|value| value.as_bytes());
            let text = String::from_utf8_lossy(text.unwrap_or_default());
            let text = text.chars().filter(|c| !c.is_control()).take(TEXT_MAX_CHARS).collect();
            let name = code_name(grpc_status).to_owned();
            CheckFailure::GrpcFailed { grpc_status, name, took_ms, text }
        }
    };
    Err(Fault::Answer(failure))
}

/// Judges what the health service says of the service.
fn judge_status(
    message: &[u8],
    service: String,
    took_ms: u64,
    unreadable: impl Fn(&str) -> Result<String, Fault>,
) -> Result<String, Fault> {
    let serving_status = match serving_status(message) {
        None => return unreadable("cannot be parsed"),
        Some(1) => {
            let of = if service.is_empty() { String::new() } else { format!(" of {service:?}") };
            return Ok(format!("gRPC health{of} SERVING after {took_ms} ms"));
        }
        Some(0) => "UNKNOWN".to_owned(),
        Some(2) => "NOT_SERVING".to_owned(),
        Some(3) => "SERVICE_UNKNOWN".to_owned(),
        Some(other) => other.to_string(),
    };
    Err(Fault::Answer(CheckFailure::GrpcNotServing { service, serving_status, took_ms }))
}

/// `HealthCheckResponse { status = 1: enum }`; 0 where the field is absent, none where it is no such
/// message.
fn serving_status(framed: &[u8]) -> Option<u64> {
    let (prefix, mut rest) = framed.split_at_checked(PREFIX_BYTES)?;
    let length = u32::from_be_bytes(prefix[1..].try_into().ok()?);
    // Nothing was said of compressions that we know, so that none may be used.
    if prefix[0] != 0 || rest.len() != usize::try_from(length).ok()? {
        return None;
    }
    let mut status = 0;
    while !rest.is_empty() {
        match decode_key(&mut rest).ok()? {
            // The last one counts.
            (1, WireType::Varint) => status = decode_varint(&mut rest).ok()?,
            (number, wire_type) => {
                skip_field(wire_type, number, &mut rest, DecodeContext::default()).ok()?;
            }
        }
    }
    Some(status)
}

/// The name of a status (gRPC status codes).
fn code_name(code: u32) -> &'static str {
    const NAMES: [&str; 17] = [
        "OK",
        "CANCELLED",
        "UNKNOWN",
        "INVALID_ARGUMENT",
        "DEADLINE_EXCEEDED",
        "NOT_FOUND",
        "ALREADY_EXISTS",
        "PERMISSION_DENIED",
        "RESOURCE_EXHAUSTED",
        "FAILED_PRECONDITION",
        "ABORTED",
        "OUT_OF_RANGE",
        "UNIMPLEMENTED",
        "INTERNAL",
        "UNAVAILABLE",
        "DATA_LOSS",
        "UNAUTHENTICATED",
    ];
    usize::try_from(code).ok().and_then(|code| NAMES.get(code)).copied().unwrap_or("unknown")
}

#[cfg(test)]
mod tests;

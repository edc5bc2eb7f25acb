//! Sends a test request to a virtual server as a client would, and reports the response.
//!
//! Invariant: reading the response is bounded in both size and time.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use ballast_api::ServerTest;
use ballast_clock::since_epoch;
use ballast_model::PoolTls;
use ballast_model::server_test::{ServerTestReport, ShownCertificateFault};
use ballast_tls::{Alpn, MemberTls, SystemRoots, TlsFault, Trusted};
use ballastd_outbound::{HttpError, exchange};
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper::body::Bytes;
use rustls::crypto::aws_lc_rs;
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Timeout for the whole test.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// The most bytes of the response body that are reported.
const BODY_MAX_BYTES: usize = 16 * 1024;

/// Runs the test. Errors are included in the report.
pub(crate) async fn run(test: ServerTest) -> ServerTestReport {
    let address = test.address.to_string();
    let mut report = ServerTestReport { address, ..ServerTestReport::default() };
    report.fault = match timeout(RESPONSE_TIMEOUT, send(test, &mut report)).await {
        Ok(Ok(())) => None,
        Ok(Err(error)) => Some(error.to_string()),
        Err(_elapsed) => {
            Some(format!("no complete response within {} s", RESPONSE_TIMEOUT.as_secs()))
        }
    };
    report
}

async fn send(test: ServerTest, report: &mut ServerTestReport) -> Result<(), HttpError> {
    let ServerTest { address, is_secure, host, request } = test;
    let request = Request::from_parts(request.into_parts().0, Full::new(Bytes::new()));
    let begin = Instant::now();
    let stream = TcpStream::connect(address).await.map_err(HttpError::Connect)?;
    let (response, _connection) = if is_secure {
        let stream = secured(stream, address, &host, report).await?;
        exchange(stream, request).await?
    } else {
        exchange(stream, request).await?
    };
    report.took_us = u64::try_from(begin.elapsed().as_micros()).unwrap_or(u64::MAX);
    report.status = Some(response.status().as_u16());
    for (name, value) in response.headers() {
        let value = String::from_utf8_lossy(value.as_bytes()).into_owned();
        report.headers.entry(name.to_string()).or_default().push(value);
    }
    let (mut body, mut read) = (response.into_body(), Vec::new());
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| HttpError::Broken)?;
        let Some(data) = frame.data_ref() else { continue };
        read.extend_from_slice(data);
        report.is_cut = read.len() > BODY_MAX_BYTES;
        read.truncate(BODY_MAX_BYTES);
        // Update the report after each frame, so that it has a partial body if the test times out.
        report.body = String::from_utf8_lossy(&read).into_owned();
        if report.is_cut {
            break;
        }
    }
    Ok(())
}

/// Performs the TLS handshake, accepting any certificate, and reports whether browsers would reject it.
async fn secured(
    stream: TcpStream,
    address: SocketAddr,
    host: &str,
    report: &mut ServerTestReport,
) -> Result<TlsStream<TcpStream>, HttpError> {
    let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned());
    let name = name.unwrap_or_else(|_| ServerName::IpAddress(address.ip().into()));
    let settings = PoolTls { verify: false, ..PoolTls::default() };
    let tls = MemberTls::new(&settings, None, &mut SystemRoots::default());
    let tls = tls.map_err(|error| HttpError::Tls(error.to_string().into()))?;
    let connector = TlsConnector::from(tls.client_config(Alpn::Http1));
    let stream = connector.connect(name.clone(), stream).await;
    let stream = stream.map_err(|error| HttpError::Tls(error.to_string().into()))?;
    let shown = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
    let judge = move || {
        // Without a system trust store, the certificate cannot be evaluated.
        let trusted = Trusted::load(None, &mut SystemRoots::default()).ok()?;
        fault_of(trusted, &shown, &name)
    };
    // Loading the system's trust store reads files, which blocks.
    let judged = tokio::task::spawn_blocking(judge);
    report.certificate_fault = judged.await.unwrap_or_default();
    Ok(stream)
}

/// Why a client that trusts `trusted` would reject the certificate, if it would.
fn fault_of(
    trusted: Trusted,
    shown: &[CertificateDer<'_>],
    name: &ServerName<'_>,
) -> Option<ShownCertificateFault> {
    let (leaf, others) = shown.split_first()?;
    let verifier = trusted.server_verifier(&aws_lc_rs::default_provider());
    let now = UnixTime::since_unix_epoch(since_epoch());
    let error = verifier.verify_server_cert(leaf, others, name, &[], now).err()?;
    Some(match TlsFault::of(&io::Error::other(error)) {
        Some(TlsFault::Expired) => ShownCertificateFault::Expired,
        Some(TlsFault::NameMismatch) => ShownCertificateFault::NameMismatch,
        Some(TlsFault::UnknownCa) => ShownCertificateFault::UnknownCa,
        _ => ShownCertificateFault::Unusable,
    })
}

#[cfg(test)]
mod tests;

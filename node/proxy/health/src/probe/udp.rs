//! The UDP exchange of a probe: one datagram out, and what comes back.
//!
//! Invariant: the socket is connected, so that nothing but the member's answer, or word of ICMP about
//! the probe itself, is heard; of an answer at most [`ANSWER_MAX_BYTES`] are looked at.

use std::io;
use std::net::{IpAddr, SocketAddr};

use ballast_model::diagnostic::CheckFailure;
use ballast_model::{ProxyProtocolVersion, UdpProbe};
use ballast_workers::source;
use tokio::net::UdpSocket;
use tokio::time::{Instant, timeout_at};

use super::{Fault, connect_failure, elapsed_ms, pattern, unusable};

/// What each header of version 2 of the PROXY protocol begins with (§2.2).
const V2_SIGNATURE_BYTES: usize = 12;
/// As much of an answer as is looked at.
pub(super) const ANSWER_MAX_BYTES: usize = 4 * 1024;
/// How much of an answer is told.
const SHOWN_MAX_BYTES: usize = 32;

/// Sends the datagram, behind a header of the PROXY protocol where the member wants one, and judges the answer, or
/// the silence `until` then; a sentence if it is good.
pub(super) async fn exchange(
    address: SocketAddr,
    sources: &[IpAddr],
    wants_header: bool,
    settings: &UdpProbe,
    begin: Instant,
    until: Instant,
) -> Result<String, Fault> {
    let payload = settings.payload();
    let mut payload = payload.map_err(|why| unusable(format!("the monitor's send_hex {why}")))?;
    // Version 1 has no datagrams.
    let header = ProxyProtocolVersion::V2.local_header();
    // Some `send_hex` may begin with one of its own.
    if wants_header && !payload.starts_with(&header[..V2_SIGNATURE_BYTES]) {
        payload.splice(..0, header.iter().copied());
    }
    let socket = source::connect_udp(address, sources).map_err(Fault::Connect)?;
    socket.set_nonblocking(true).map_err(Fault::Connect)?;
    let socket = UdpSocket::from_std(socket).map_err(Fault::Connect)?;
    socket.send(&payload).await.map_err(|error| unreachable(address, &error, begin))?;
    let mut answer = vec![0; ANSWER_MAX_BYTES];
    let count = match timeout_at(until, socket.recv(&mut answer)).await {
        Ok(received) => received.map_err(|error| unreachable(address, &error, begin))?,
        Err(_elapsed) if settings.answer_required => {
            let (address, after_ms) = (address.to_string(), elapsed_ms(begin));
            return Err(Fault::Answer(CheckFailure::UdpUnanswered { address, after_ms }));
        }
        Err(_elapsed) => {
            return Ok(format!(
                "no response and no ICMP error from {address} after {} ms, which counts as a pass",
                elapsed_ms(begin)
            ));
        }
    };
    let answer = &answer[..count];
    let took_ms = elapsed_ms(begin);
    if let Some(pattern) = &settings.expect
        && pattern::match_end(pattern, answer)?.is_none()
    {
        return Err(Fault::Answer(CheckFailure::UdpAnswer {
            answer_bytes: count,
            took_ms,
            pattern: pattern.clone(),
            answer: answer[..count.min(SHOWN_MAX_BYTES)].escape_ascii().to_string(),
        }));
    }
    Ok(format!("UDP response of {count} bytes after {took_ms} ms"))
}

/// What ICMP said of the probe (RFC 1122 §4.1.3.3: it is passed up to a connected socket).
fn unreachable(address: SocketAddr, error: &io::Error, begin: Instant) -> Fault {
    Fault::Answer(match error.kind() {
        io::ErrorKind::ConnectionRefused => {
            let (address, after_ms) = (address.to_string(), elapsed_ms(begin));
            CheckFailure::UdpPortClosed { address, after_ms }
        }
        _ => connect_failure(address, error),
    })
}

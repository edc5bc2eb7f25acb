//! Reads the first bytes of a passthrough connection to choose its pool.
//!
//! Invariant: a connection that starts like TLS is routed by its `ClientHello` or not at all, so a malformed one never
//! reaches a route for other protocols.

use std::sync::Arc;

use ballast_l4_packet::server_name::Scanner;
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::passthrough::PrefixMatch;
use ballast_virtual_servers::{Passthrough, PoolSlot};
use tokio::io::AsyncReadExt;

use crate::client_hello::{self, ClientHello, HELLO_MAX_BYTES, Parsed};
use crate::side::Side;

/// What a client's first bytes turned out to be.
pub(crate) enum Opening {
    Tls(ClientHello),
    /// Another protocol, and the pool of its route.
    Other(Arc<PoolSlot>),
}

/// Reads until the connection can be routed. Cancel-safe: everything read is in `bytes`.
pub(crate) async fn read(
    client: &mut Side,
    routes: &Passthrough,
    bytes: &mut Vec<u8>,
) -> Result<Opening, FailureReason> {
    loop {
        let mut limited = (&mut *client).take((HELLO_MAX_BYTES - bytes.len()) as u64);
        match limited.read_buf(bytes).await {
            Ok(count) if count > 0 => {}
            Ok(_) => return by_prefix(routes, bytes).ok_or(FailureReason::ClientClosed),
            Err(_) => return Err(FailureReason::ClientClosed),
        }
        if may_be_tls(bytes) {
            match client_hello::parse(bytes) {
                Ok(Parsed::Complete(hello)) => return Ok(Opening::Tls(hello)),
                Ok(Parsed::Partial) => {}
                Err(_) => return Err(FailureReason::ClientHello),
            }
        } else {
            match routes.find_non_tls(bytes, false) {
                PrefixMatch::Pool(pool) => return Ok(Opening::Other(Arc::clone(pool))),
                PrefixMatch::Partial => {}
                PrefixMatch::None => return Err(FailureReason::ClientHello),
            }
        }
    }
}

/// Reads until the scanner is done or the client closes. Cancel-safe.
pub(crate) async fn scan(client: &mut Side, scanner: &mut Scanner, bytes: &mut Vec<u8>) {
    while !scanner.is_done() && client.read_buf(bytes).await.is_ok_and(|count| count > 0) {
        scanner.read(bytes);
    }
}

/// Routes a client that has sent only `bytes` when `hello_timeout_ms` expires.
pub(crate) fn timed_out(routes: &Passthrough, bytes: &[u8]) -> Result<Opening, FailureReason> {
    let opening = match bytes {
        [] => routes.silent.clone().map(Opening::Other),
        _ => by_prefix(routes, bytes),
    };
    opening.ok_or(FailureReason::ClientHello)
}

/// The route for a client that sends no more than `bytes`.
fn by_prefix(routes: &Passthrough, bytes: &[u8]) -> Option<Opening> {
    match routes.find_non_tls(bytes, true) {
        PrefixMatch::Pool(pool) if !may_be_tls(bytes) => Some(Opening::Other(Arc::clone(pool))),
        _ => None,
    }
}

/// RFC 8446 §5.1: a handshake record of major version 3.
fn may_be_tls(bytes: &[u8]) -> bool {
    matches!(bytes, [] | [22] | [22, 3, ..])
}

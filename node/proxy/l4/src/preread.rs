//! Reads the first bytes of a passthrough connection to choose its pool.
//!
//! Invariant: a connection that starts like TLS is routed by its `ClientHello` or not at all, so a malformed one never
//! reaches a route for other protocols.

use std::io;
use std::sync::Arc;

use ballast_l4_packet::server_name::Scanner;
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::passthrough::PrefixMatch;
use ballast_virtual_servers::{Passthrough, PoolSlot};
use ballast_workers::Connection;
use rustix::net::{RecvFlags, recv};
use tokio::io::{AsyncReadExt, Interest};
use tokio::net::TcpStream;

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

/// Whether a client of an HTTPS virtual server asks for a name that has a passthrough route. It consumes nothing, so the
/// TLS handshake can still take place here, and reports the clients that send no valid `ClientHello`.
pub(crate) async fn is_passed_through(connection: &mut Connection) -> bool {
    let Connection { stream, server, guard, .. } = connection;
    let (Some(routes), Ok(stream)) = (&server.passthrough, stream.registered()) else {
        return false;
    };
    // Browsers open connections ahead of their use, so the limit is that of the handshake.
    guard.set_timeout_ms(server.http.header_timeout_ms);
    let hello = guard.until_ended(Box::pin(peek(stream))).await.ok().flatten();
    guard.clear_deadline();
    hello.is_some_and(|hello| {
        let offers = |name: &str| hello.alpn_protocols.iter().any(|it| it == name.as_bytes());
        routes.route(hello.server_name.as_deref(), offers).is_some()
    })
}

async fn peek(stream: &TcpStream) -> Option<ClientHello> {
    loop {
        let is_closed = stream.ready(Interest::READABLE).await.ok()?.is_read_closed();
        // `WouldBlock` makes the next wait last until more data arrives.
        let result = stream.try_io(Interest::READABLE, || {
            let mut bytes = Vec::with_capacity(HELLO_MAX_BYTES);
            recv(stream, rustix::buffer::spare_capacity(&mut bytes), RecvFlags::PEEK)?;
            let can_grow = !is_closed && (1..HELLO_MAX_BYTES).contains(&bytes.len());
            match client_hello::parse(&bytes) {
                Ok(Parsed::Complete(hello)) => Ok(hello),
                Ok(Parsed::Partial) if can_grow && may_be_tls(&bytes) => {
                    Err(io::ErrorKind::WouldBlock.into())
                }
                _ => Err(io::ErrorKind::InvalidData.into()),
            }
        });
        match result {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock && !is_closed => {}
            result => return result.ok(),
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

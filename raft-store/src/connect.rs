//! Connecting to who is known by name, such as another node, whichever of its addresses answers (RFC 8305).
//!
//! Invariant: an address that says nothing delays the next one by [`ATTEMPT_DELAY`], and no more.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::net::{TcpStream, ToSocketAddrs, lookup_host};
use tokio::time::sleep;

/// How long one address is waited for before the next is tried beside it (RFC 8305 §5).
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);

/// Connects to the address that answers first. How long that may take is for the caller to say.
///
/// # Errors
/// The name can't be resolved, or no address takes the connection.
pub async fn connect(to: impl ToSocketAddrs) -> io::Result<TcpStream> {
    connect_to_any(lookup_host(to).await?).await
}

async fn connect_to_any(addresses: impl Iterator<Item = SocketAddr>) -> io::Result<TcpStream> {
    let mut addresses = addresses.fuse();
    let mut attempts = FuturesUnordered::new();
    let mut failure =
        io::Error::new(io::ErrorKind::NotFound, "the host name does not resolve to any address");
    loop {
        let next = addresses.next();
        attempts.extend(next.map(TcpStream::connect));
        // Cancel-safe: an attempt that is not done goes on.
        tokio::select! {
            ended = attempts.next() => match ended {
                Some(Ok(stream)) => return Ok(stream),
                Some(Err(error)) => failure = error,
                None => return Err(failure),
            },
            () = sleep(ATTEMPT_DELAY), if next.is_some() => {}
        }
    }
}

#[cfg(test)]
mod tests;

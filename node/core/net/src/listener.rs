//! Accepts TCP connections, optionally within limits.
//!
//! Invariant: a failed accept never ends a listener, and never makes it spin.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep_until};

use crate::source::{Share, Shares};

/// The pause after a failed accept, which usually means that file descriptors have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// A listening socket that retries failed accepts.
#[derive(Debug)]
pub struct Listener {
    socket: TcpListener,
    on_error: fn(io::Error),
    /// Stored here, so that cancelling an accept does not shorten the pause.
    paused_until: Option<Instant>,
}

/// Limits connections in total and per source. Several listeners may share it.
#[derive(Debug)]
pub struct Limits {
    total: Arc<Semaphore>,
    shares: Shares,
    per_source_max_count: fn(usize) -> usize,
}

/// Counts a connection against its [`Limits`] until it is dropped.
#[derive(Debug)]
pub struct Permit {
    _total: OwnedSemaphorePermit,
    _share: Share,
}

impl Listener {
    /// Calls `on_error` for each failed accept.
    pub fn new(socket: TcpListener, on_error: fn(io::Error)) -> Self {
        Self { socket, on_error, paused_until: None }
    }

    /// The next connection and its peer. Cancel-safe.
    pub async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        loop {
            if let Some(deadline) = self.paused_until {
                sleep_until(deadline).await;
                self.paused_until = None;
            }
            match self.socket.accept().await {
                Ok(accepted) => return accepted,
                Err(error) => (self.on_error)(error),
            }
            self.paused_until = Some(Instant::now() + ACCEPT_PAUSE);
        }
    }

    /// The next connection that `limits` allows. Cancel-safe.
    ///
    /// At the total limit, clients wait in the kernel's queue. A connection from a source that is at its own limit is
    /// closed, and passed to `on_refused`.
    pub async fn accept_within(
        &mut self,
        limits: &Limits,
        on_refused: fn(SocketAddr),
    ) -> (TcpStream, SocketAddr, Permit) {
        loop {
            #[expect(clippy::expect_used, reason = "`Limits` never closes its semaphore")]
            let total = Arc::clone(&limits.total).acquire_owned().await.expect("it is open");
            let (stream, peer) = self.accept().await;
            match limits.admit(total, peer.ip()) {
                Some(permit) => return (stream, peer, permit),
                None => on_refused(peer),
            }
        }
    }
}

impl Limits {
    /// `per_source_max_count` computes the limit of one source from the number of permits that are still free.
    pub fn new(max_count: usize, per_source_max_count: fn(usize) -> usize) -> Self {
        let total = Arc::new(Semaphore::new(max_count));
        Self { total, shares: Shares::default(), per_source_max_count }
    }

    /// A permit for a connection that is already accepted, unless either limit is reached.
    pub fn try_admit(&self, source: IpAddr) -> Option<Permit> {
        self.admit(Arc::clone(&self.total).try_acquire_owned().ok()?, source)
    }

    fn admit(&self, total: OwnedSemaphorePermit, source: IpAddr) -> Option<Permit> {
        let max_count = (self.per_source_max_count)(self.total.available_permits());
        Some(Permit { _share: self.shares.take(source, max_count)?, _total: total })
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn clients_wait_at_the_total_limit_and_are_closed_at_the_limit_of_their_source() {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = socket.local_addr().unwrap();
        let (mut listener, limits) = (Listener::new(socket, drop), Limits::new(2, |_| 1));
        let _first = TcpStream::connect(address).await.unwrap();
        let mut second = TcpStream::connect(address).await.unwrap();
        let _accepted = listener.accept_within(&limits, drop).await;

        let other = limits.try_admit([192, 0, 2, 1].into()).unwrap();
        assert!(limits.try_admit([192, 0, 2, 2].into()).is_none());
        assert!(listener.accept_within(&limits, |_| panic!("accepted")).now_or_never().is_none());
        drop(other);
        tokio::select! {
            _ = listener.accept_within(&limits, drop) => panic!("the source is at its limit"),
            read = second.read_u8() => assert!(read.is_err()),
        }
    }
}

//! Limits what an unvalidated address is sent to three times what it has sent (RFC 9000 §8.1).
//!
//! quinn sends a whole datagram as long as one byte of that budget is left. This holds that datagram back. quinn does
//! not report when an address is validated, but it only sends more once it is, or once the budget has grown.

use quinn_proto::{ConnectionStats, Transmit};

use crate::socket::Socket;

const FACTOR: u64 = 3;

pub(crate) struct AmplificationLimit {
    /// The size of the client's first datagram, which quinn's statistics omit.
    first_bytes: u64,
    held: Option<Box<(Transmit, Vec<u8>)>>,
}

impl AmplificationLimit {
    pub(crate) fn new(first_bytes: usize) -> Self {
        Self { first_bytes: first_bytes as u64, held: None }
    }

    pub(crate) fn is_holding(&self) -> bool {
        self.held.is_some()
    }

    /// Takes what quinn has just returned, which is at most one datagram. Returns whether it may be sent now.
    pub(crate) fn admit(
        &mut self,
        next: Option<&Transmit>,
        bytes: &[u8],
        stats: &ConnectionStats,
        socket: &Socket,
    ) -> bool {
        let excess =
            stats.udp_tx.bytes.saturating_sub(FACTOR * (self.first_bytes + stats.udp_rx.bytes));
        if let Some(held) = self.held.take_if(|_| next.is_some() || excess == 0) {
            // If the socket is full, quinn detects the loss.
            socket.send(&held.0, &held.1);
        }
        if let Some(next) = next.filter(|it| (1..it.size as u64).contains(&excess)) {
            self.held = Some(Box::new((Transmit { ..*next }, bytes.to_vec())));
        }
        self.held.is_none()
    }
}

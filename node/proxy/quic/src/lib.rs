//! The QUIC transport (RFC 9000), on `quinn-proto`. HTTP/3 itself is in `ballast-l7`.
//!
//! ```text
//! listener     reads a UDP socket; decides on Retry and admission
//! endpoint     one for each worker: finds the connection of a datagram, or sends a stateless reset
//! connection   streams, timers and sending, for the task that serves one client
//! ids          connection IDs that name their node, process and worker; the cluster's keys
//! forward      passes datagrams to another worker, or to the old process during an upgrade
//! tls          the handshake, with the settings for the server name that the client asks for
//! ```
//! Invariant: a connection stays on the worker that accepted it, and its datagrams find it there.

#![forbid(unsafe_code)]

mod amplification;
mod connection;
mod endpoint;
mod forward;
mod ids;
mod listener;
mod socket;
mod tls;

use std::hash::{BuildHasher, RandomState};
use std::sync::atomic::AtomicU64;

pub use connection::{Connection, Lost, StreamError};
pub use endpoint::Endpoint;
pub use listener::{Accepted, Service};
pub use quinn_proto::{Dir, StreamId};
pub use socket::BUFFER_BYTES;
pub use tls::Negotiated;

/// What the QUIC endpoints of a process share.
#[derive(Debug)]
pub struct QuicNode {
    /// The lower 16 bits of the node ID.
    server_id: u16,
    /// Random, so that it differs from that of every earlier process.
    process: u32,
    /// Events since the process started.
    pub totals: QuicTotals,
}

/// Events that belong to no virtual server.
#[derive(Debug, Default)]
pub struct QuicTotals {
    /// Retry packets sent.
    pub retries: AtomicU64,
    /// Handshakes that timed out before the client had proved its address.
    pub abandoned_handshakes: AtomicU64,
    /// Stateless resets sent.
    pub stateless_resets: AtomicU64,
    /// Datagrams passed to another worker or process.
    pub forwarded_datagrams: AtomicU64,
    /// Datagrams that could not be passed on.
    pub dropped_datagrams: AtomicU64,
}

impl QuicNode {
    /// For this process of the node with that ID.
    pub fn new(node_id: u64) -> Self {
        let process = RandomState::new().hash_one(std::process::id()) as u32;
        Self { server_id: node_id as u16, process, totals: QuicTotals::default() }
    }
}

impl Default for QuicNode {
    fn default() -> Self {
        Self::new(1)
    }
}

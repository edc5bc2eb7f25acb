//! The TLS settings of a profile, adapted to QUIC (RFC 9001) when its first HTTP/3 client arrives.
//!
//! Invariant: a ticket that allows early data names a session in this process's memory, and using it removes that
//! session. A replayed first flight therefore finds none, here or on any other node (RFC 8446 §8.1).

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};

use rustls::ServerConfig;
use rustls::server::{ServerSessionMemoryCache, StoresServerSessions};

use crate::tls::tickets::{TicketKeys, Tickets};

/// Most sessions that a node keeps for early data. The oldest are dropped first.
const SESSION_MAX_COUNT: usize = 65_536;

static SESSIONS: LazyLock<Arc<ServerSessionMemoryCache>> =
    LazyLock::new(|| ServerSessionMemoryCache::new(SESSION_MAX_COUNT));

/// The QUIC side of a profile that allows TLS 1.3.
#[derive(Debug)]
pub(super) struct QuicTls {
    pub(super) keys: Arc<TicketKeys>,
    /// Without early data, and with it.
    configs: [OnceLock<Arc<ServerConfig>>; 2],
}

impl QuicTls {
    pub(super) fn new(keys: &Arc<TicketKeys>) -> Self {
        Self { keys: Arc::clone(keys), configs: Default::default() }
    }

    pub(super) fn config(&self, tcp: &ServerConfig, early_data: bool) -> &Arc<ServerConfig> {
        self.configs[usize::from(early_data)].get_or_init(|| {
            let mut config = tcp.clone();
            config.alpn_protocols = vec![b"h3".to_vec()];
            if early_data {
                static NEXT_OWNER: AtomicU64 = AtomicU64::new(0);
                let owner = NEXT_OWNER.fetch_add(1, Ordering::Relaxed).to_be_bytes();
                // Without keys it issues no stateless tickets, which could be used any number of times.
                config.ticketer = Arc::new(Tickets::new(Arc::default(), b""));
                config.session_storage = Arc::new(Sessions { owner });
                // RFC 9001 §4.6.1.
                config.max_early_data_size = u32::MAX;
            }
            Arc::new(config)
        })
    }
}

/// One profile's part of the node's sessions.
#[derive(Debug)]
struct Sessions {
    owner: [u8; 8],
}

impl StoresServerSessions for Sessions {
    fn put(&self, key: Vec<u8>, value: Vec<u8>) -> bool {
        SESSIONS.put([&self.owner[..], &key].concat(), value)
    }

    /// Only TLS 1.2 reads a session without removing it.
    fn get(&self, _key: &[u8]) -> Option<Vec<u8>> {
        None
    }

    fn take(&self, key: &[u8]) -> Option<Vec<u8>> {
        SESSIONS.take(&[&self.owner[..], key].concat())
    }

    fn can_cache(&self) -> bool {
        true
    }
}

//! Finds the containers that stop while their engine cannot be read or lists none, by connecting to them.
//!
//! An engine that starts again assigns addresses before it opens its API, so those of stopped containers must not be kept.
//!
//! Invariant: while the engine cannot be read, a container counts only if it has accepted a connection since, so one without a
//! TCP port never does.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::listing::Listing;

/// Shorter than the retransmission of a SYN, which could reach the next container at that address.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(900);
/// A single failure may be a lost packet.
const FAILURE_MIN_COUNT: u8 = 2;
/// Most containers that are probed at once.
const PROBE_MAX_COUNT: usize = 64;

/// By instance name: its address, and how many probes in a row have failed since one has succeeded.
pub(super) struct Kept(BTreeMap<String, (SocketAddr, Option<u8>)>);

impl Kept {
    pub(super) fn new(instances: impl Iterator<Item = (String, SocketAddr)>) -> Self {
        Self(instances.map(|(name, address)| (name, (address, None))).collect())
    }

    pub(super) fn of(listing: &Listing) -> Self {
        let served = listing.instances.iter().filter(|it| !it.service.is_empty());
        Self::new(served.filter_map(|it| Some((it.name.clone(), it.address(None, false).ok()?))))
    }

    /// Makes failed probes count for every container, because the engine no longer lists any.
    pub(super) fn require_connections(&mut self) {
        for (_, failure_count) in self.0.values_mut() {
            failure_count.get_or_insert(0);
        }
    }

    /// Whether the next probes may find that a container has stopped.
    pub(super) fn is_probing(&self) -> bool {
        self.0.values().any(|it| it.1.is_some_and(|it| it < FAILURE_MIN_COUNT))
    }

    /// Probes the containers once, and returns all that have stopped.
    pub(super) async fn probe(&mut self) -> Vec<String> {
        let mut probes = Vec::new();
        for (address, failure_count) in
            self.0.values_mut().filter(|it| it.1 < Some(FAILURE_MIN_COUNT))
        {
            probes.push(async move {
                *failure_count = match timeout(CONNECT_TIMEOUT, TcpStream::connect(*address)).await
                {
                    Ok(Ok(_)) => Some(0),
                    _ => failure_count.map(|it| it + 1),
                };
            });
        }
        stream::iter(probes).buffer_unordered(PROBE_MAX_COUNT).count().await;
        self.0
            .iter()
            .filter(|it| it.1.1 >= Some(FAILURE_MIN_COUNT))
            .map(|it| it.0.clone())
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_container_that_has_stopped_stays_out_when_its_address_responds_again() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let silent = SocketAddr::new([127, 0, 0, 2].into(), address.port());
        let mut kept =
            Kept([("web".to_owned(), (address, None)), ("udp".to_owned(), (silent, None))].into());
        assert!(kept.probe().await.is_empty());
        drop(listener);
        assert!(kept.probe().await.is_empty());
        assert_eq!(kept.probe().await, ["web"]);
        let _other = TcpListener::bind(address).await.unwrap();
        assert_eq!(kept.probe().await, ["web"]);
        kept.require_connections();
        assert_eq!((kept.probe().await.len(), kept.is_probing()), (1, true));
        assert_eq!((kept.probe().await.len(), kept.is_probing()), (2, false));
    }
}

//! Sidecars that a node keeps seeing, but that are not in the registry or do not accept the mesh's CA.
//!
//! Invariant: they are only listed. Nothing that they send can add anything to the registry.

use std::collections::BTreeMap;
use std::time::Duration;

use ballast_mesh::WorkloadId;
use ballast_mesh::protocol::UnknownWorkload;
use tokio::time::Instant;

const MAX_COUNT: usize = 256;
/// A sidecar that has just enrolled at another node, or that is about to enroll again, is seen for less than this.
const GRACE_TIME: Duration = Duration::from_secs(5);

/// Each value with when it was first and last seen. It is listed for `LISTED_S` seconds after that.
pub(super) struct Sightings<K, V, const LISTED_S: u64>(BTreeMap<K, (V, Instant, Instant)>);

/// The workloads that use a valid certificate, but are not in the registry.
pub(super) type Unknown = Sightings<WorkloadId, UnknownWorkload, 60>;

impl<K, V, const LISTED_S: u64> Default for Sightings<K, V, LISTED_S> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord, V: Clone, const LISTED_S: u64> Sightings<K, V, LISTED_S> {
    pub(super) fn see(&mut self, key: K, value: V) {
        let now = Instant::now();
        self.0.retain(|_, (.., last)| (now - *last).as_secs() < LISTED_S);
        let first = self.0.get(&key).map(|it| it.1);
        if first.is_some() || self.0.len() < MAX_COUNT {
            self.0.insert(key, (value, first.unwrap_or(now), now));
        }
    }

    pub(super) fn list(&self) -> Vec<V> {
        let listed = self.0.values().filter(|(_, first, last)| {
            *last - *first >= GRACE_TIME && last.elapsed().as_secs() < LISTED_S
        });
        listed.map(|it| it.0.clone()).collect()
    }
}

impl Unknown {
    pub(super) fn note(&mut self, mut seen: UnknownWorkload) {
        if let Some(id) = WorkloadId::parse(&seen.id).filter(|it| it.to_string() == seen.id) {
            seen.source = seen.source.or_else(|| self.0.get(&id)?.0.source);
            self.see(id, seen);
        }
    }
}

//! The workloads that use a valid certificate, but are not in the registry.
//!
//! Invariant: they are only listed. A sidecar's report must not be able to add anything to the registry.

use std::collections::BTreeMap;
use std::time::Duration;

use ballast_mesh::WorkloadId;
use ballast_mesh::protocol::UnknownWorkload;
use tokio::time::Instant;

const MAX_COUNT: usize = 256;
/// A workload that has just enrolled at another node, or that is about to enroll again, is unknown for less than this.
const GRACE_TIME: Duration = Duration::from_secs(5);
/// How long one is listed after it was last seen.
const LISTED_TIME: Duration = Duration::from_secs(60);

/// By ID, each with when it was first and last seen.
#[derive(Default)]
pub(super) struct Unknown(BTreeMap<WorkloadId, (UnknownWorkload, Instant, Instant)>);

impl Unknown {
    pub(super) fn note(&mut self, seen: UnknownWorkload) {
        let Some(id) = WorkloadId::parse(&seen.id).filter(|it| it.to_string() == seen.id) else {
            return;
        };
        let now = Instant::now();
        self.0.retain(|_, (.., last)| now - *last < LISTED_TIME);
        if let Some((workload, _, last)) = self.0.get_mut(&id) {
            (workload.source, *last) = (seen.source.or(workload.source), now);
        } else if self.0.len() < MAX_COUNT {
            self.0.insert(id, (seen, now, now));
        }
    }

    pub(super) fn list(&self) -> Vec<UnknownWorkload> {
        let all = self.0.values();
        let listed = all.filter(|(_, first, last)| {
            *last - *first >= GRACE_TIME && last.elapsed() < LISTED_TIME
        });
        listed.map(|it| it.0.clone()).collect()
    }
}

//! A team's limit on cache memory, which its sites and virtual servers share.

use std::sync::{Arc, Weak};

use super::partition::Partition;

#[derive(Debug)]
pub(super) struct Quota {
    pub(super) max_bytes: usize,
    partitions: Vec<Weak<Partition>>,
}

impl Quota {
    pub(super) fn new(max_bytes: usize, partitions: &[&Arc<Partition>]) -> Self {
        Self { max_bytes, partitions: partitions.iter().map(|it| Arc::downgrade(it)).collect() }
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = Arc<Partition>> {
        self.partitions.iter().filter_map(Weak::upgrade)
    }

    /// The bytes that must be freed before `bytes` more fit, and the partition that uses the most. None if they fit.
    pub(super) fn excess(&self, bytes: usize) -> Option<(usize, Arc<Partition>)> {
        let mut used_bytes = 0;
        let largest = self
            .partitions()
            .inspect(|it| used_bytes += it.used_bytes())
            .max_by_key(|it| it.used_bytes())?;
        let excess = (used_bytes + bytes).saturating_sub(self.max_bytes);
        (excess > 0).then_some((excess, largest))
    }
}

//! The key of a node's file that says how much of the disk measurements may take.

use std::ops::RangeInclusive;

use serde::Deserialize;

/// What they may take, in MiB, where they are kept.
const MAX_MIB: RangeInclusive<u64> = 16..=1_048_576;

/// As written.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct MeasurementsSection {
    max_mib: u64,
}

impl Default for MeasurementsSection {
    fn default() -> Self {
        Self { max_mib: 1_024 }
    }
}

impl MeasurementsSection {
    pub(super) fn faults(self) -> Option<String> {
        let is_fine = self.max_mib == 0 || MAX_MIB.contains(&self.max_mib);
        (!is_fine).then(|| "measurements.max_mib: must be 0, or between 16 and 1048576".to_owned())
    }

    /// None where nothing is to be kept.
    pub(super) fn max_bytes(self) -> Option<u64> {
        (self.max_mib > 0).then_some(self.max_mib * 1024 * 1024)
    }
}

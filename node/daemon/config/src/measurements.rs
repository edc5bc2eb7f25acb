//! The `[measurements]` section of `node.toml`: the disk space for the metrics history.

use std::ops::RangeInclusive;

use serde::Deserialize;

/// The valid range of the size limit, in MiB, unless the history is disabled.
const MAX_MIB: RangeInclusive<u64> = 16..=1_048_576;

/// The section as written in the file.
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

    /// Returns `None` if the metrics history is disabled.
    pub(super) fn max_bytes(self) -> Option<u64> {
        (self.max_mib > 0).then_some(self.max_mib * 1024 * 1024)
    }
}

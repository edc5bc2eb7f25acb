//! The `[geoip]` table.

use std::path::PathBuf;

use serde::Deserialize;

/// The `[geoip]` table.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct GeoipConfig {
    pub(crate) databases: Vec<PathBuf>,
}

impl GeoipConfig {
    pub(super) fn faults(&self) -> Vec<String> {
        let relative = self.databases.iter().filter(|path| !path.is_absolute());
        relative
            .map(|path| format!("geoip.databases: {} must be an absolute path", path.display()))
            .collect()
    }
}

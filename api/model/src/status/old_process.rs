//! Processes that an upgrade or reload has replaced and that still have connections.

use serde::{Deserialize, Serialize};

/// A process that an upgrade or reload has replaced. It ends with its last connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct OldProcess {
    /// Its process ID.
    pub pid: u32,
    /// Its version; empty if unknown.
    pub version: String,
    /// Its open client connections. They are included in the members' `in_flight`.
    pub connections: u64,
    /// The configuration index that it had when they were counted; 0 before the first count.
    pub counted_index: u64,
    /// Why they can't be counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl OldProcess {
    /// A process whose connections have not been counted yet.
    pub fn new(pid: u32, version: &str) -> Self {
        Self { pid, version: version.to_owned(), ..Self::default() }
    }
}

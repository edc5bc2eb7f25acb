//! Processes that an upgrade or reload has replaced and that still have connections.

use serde::{Deserialize, Serialize};

/// A process that was replaced by an upgrade or reload. It exits when its last connection closes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct OldProcess {
    /// The process ID.
    pub pid: u32,
    /// The software version. Empty if unknown.
    pub version: String,
    /// Open client connections. They are included in the members' `in_flight`.
    pub connections: u64,
    /// The process's configuration index when its connections were counted, or 0 before the first count.
    pub counted_index: u64,
    /// Why the connections cannot be counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

impl OldProcess {
    /// A process whose connections have not been counted yet.
    pub fn new(pid: u32, version: &str) -> Self {
        Self { pid, version: version.to_owned(), ..Self::default() }
    }
}

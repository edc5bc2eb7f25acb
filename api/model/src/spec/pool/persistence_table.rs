//! What a pool remembers of its clients.

use crate::base::settings::settings;

/// Most clients that a pool may remember.
pub const PERSISTENCE_ENTRY_MAX_COUNT: u32 = 2_000_000;
const GROUP_MAX_BYTES: usize = 128;

/// The table that maps clients to members for `source`, `header` and `application_cookie` persistence (a stick table).
/// It is shared between traffic nodes.
#[settings(default)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PersistenceTableSettings {
    /// Maximum number of entries. When the table is full, a new client replaces one that has not been seen for a long
    /// time. Each entry uses about 130 bytes on every traffic node.
    #[field(default = 100_000, range = 1..=PERSISTENCE_ENTRY_MAX_COUNT)]
    pub entry_max_count: u32,
    /// Discards entries recorded up to this time, in milliseconds since the Unix epoch. The `forget-clients` action
    /// sets it to the current time. If omitted, no entries are discarded.
    pub forgotten_until_ms: Option<u64>,
    /// Name of a group of pools that share persistence, such as those for ports 80 and 443 of the same servers. A
    /// client that is new to this pool gets the server that it uses in another pool of the group: the member with the
    /// same name, or else with the same IP address. Not used in the kernel modes.
    #[field(length = 1..=GROUP_MAX_BYTES, since = MIGRATION)]
    pub group: Option<String>,
}

#[cfg(test)]
mod tests;

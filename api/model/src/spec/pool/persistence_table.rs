//! What a pool remembers of its clients.

use crate::base::settings::settings;

/// Most clients that a pool may remember.
pub const PERSISTENCE_ENTRY_MAX_COUNT: u32 = 2_000_000;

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
}

#[cfg(test)]
mod tests;

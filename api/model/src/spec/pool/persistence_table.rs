//! What a pool remembers of its clients.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;

/// Most clients that a pool may remember.
pub const PERSISTENCE_ENTRY_MAX_COUNT: u32 = 2_000_000;

/// The table that maps clients to members for `source`, `header` and `application_cookie` persistence (a stick table).
/// It is shared between traffic nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct PersistenceTableSettings {
    /// Maximum number of entries (1 to 2,000,000). When the table is full, a new client replaces one that has not been
    /// seen for a long time. Each entry uses about 130 bytes on every traffic node.
    pub entry_max_count: u32,
    /// Discards entries recorded up to this time, in milliseconds since the Unix epoch. The `forget-clients` action
    /// sets it to the current time. If omitted, no entries are discarded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forgotten_until_ms: Option<u64>,
}

impl Default for PersistenceTableSettings {
    fn default() -> Self {
        Self { entry_max_count: 100_000, forgotten_until_ms: None }
    }
}

impl PersistenceTableSettings {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.range("entry_max_count", self.entry_max_count, 1, PERSISTENCE_ENTRY_MAX_COUNT);
    }
}

#[cfg(test)]
mod tests;

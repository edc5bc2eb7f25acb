//! What a node reports of its store besides Raft itself: its disk, and changes that wait for a quorum.

use serde::{Deserialize, Serialize};

use crate::spec::pool::AdminState;
use crate::state::PendingChange;

const MIB: u64 = 1024 * 1024;

/// A member state change that was made without a quorum. It is in effect on one node and is not yet in the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct PendingMember {
    /// The pool.
    pub pool: String,
    /// The member's name.
    pub member: String,
    /// The state that the operator set.
    pub admin_state: AdminState,
    /// Who set the state.
    pub actor: String,
    /// When the state was set, in ms since the Unix epoch.
    pub at_ms: u64,
}

/// The file system that holds a node's state directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct DiskStatus {
    /// Free space, in bytes.
    pub free_bytes: u64,
    /// Total size, in bytes.
    pub size_bytes: u64,
    /// Whether the store has too little space to write.
    pub full: bool,
}

impl From<&PendingChange> for PendingMember {
    fn from(change: &PendingChange) -> Self {
        Self {
            pool: change.name.clone(),
            member: change.member.clone(),
            admin_state: change.state.admin_state,
            actor: change.origin.actor.clone(),
            at_ms: change.at_ms,
        }
    }
}

impl DiskStatus {
    /// The free space that a failed store needs before it is opened again.
    pub const REOPEN_BYTES: u64 = 16 * MIB;

    /// A file system with that much space, under a store that works or has failed.
    pub fn new(free_bytes: u64, size_bytes: u64, has_store_failed: bool) -> Self {
        let needed_bytes = if has_store_failed { Self::REOPEN_BYTES } else { MIB };
        Self { free_bytes, size_bytes, full: free_bytes < needed_bytes }
    }

    /// Whether less than a tenth is free. The threshold is at least 16 MiB and at most 512 MiB.
    pub fn is_nearly_full(&self) -> bool {
        self.free_bytes < (self.size_bytes / 10).clamp(Self::REOPEN_BYTES, 512 * MIB)
    }
}

//! The file through which the machine's root user asks a node to leave its cluster and follows the progress.
//!
//! ```text
//! <state>/identity/leaving.json      asked ─► underway ─► left, or refused with the reason
//! ```
//!
//! Invariant: the request survives a restart, after which the node continues to leave.

use std::path::Path;

use ballast_model::Availability;
use serde::{Deserialize, Serialize};

use super::files::IdentityFiles;
use super::{Identity, IdentityError};

/// The progress of a request to leave the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum Leaving {
    /// The node has not picked up the request yet.
    Asked,
    /// The node is leaving.
    Underway {
        /// A short description of the current step.
        step: String,
        /// The availability to restore if the node cannot leave.
        availability: Availability,
    },
    /// The node stays in the cluster and has reverted its changes.
    Refused {
        /// The reason, as a sentence.
        why: String,
    },
    /// The node has left.
    Left,
}

/// Asks the node whose state is in `state_dir` to leave its cluster.
///
/// # Errors
/// Fails if the directory holds no node or cannot be written.
pub fn ask_to_leave(state_dir: &Path) -> Result<(), IdentityError> {
    let files = IdentityFiles::existing(state_dir)?;
    files.read_node()?;
    files.write_leaving(&Leaving::Asked)
}

/// Returns the progress of the request, or `None` if there is no request.
///
/// # Errors
/// Fails if the directory holds no node.
pub fn leaving(state_dir: &Path) -> Result<Option<Leaving>, IdentityError> {
    Ok(IdentityFiles::existing(state_dir)?.read_leaving())
}

/// Removes the request or its result.
///
/// # Errors
/// Fails if there is no node or no request, or the directory cannot be written.
pub fn forget_leaving(state_dir: &Path) -> Result<(), IdentityError> {
    IdentityFiles::existing(state_dir)?.remove_leaving()
}

impl Identity {
    /// Returns this node's progress in leaving, or `None` if it was not asked to leave.
    pub fn leaving(&self) -> Option<Leaving> {
        self.0.files.read_leaving()
    }

    /// Records the progress for the requester.
    ///
    /// # Errors
    /// Fails if the directory cannot be written.
    pub fn note_leaving(&self, now: &Leaving) -> Result<(), IdentityError> {
        self.0.files.write_leaving(now)
    }
}

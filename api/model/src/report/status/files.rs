//! Root directories that a node cannot serve static files from.

use serde::{Deserialize, Serialize};

use crate::base::reason::RootFault;

/// A directory that the configuration serves static files from, and that a node cannot use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct UnavailableRoot {
    /// The directory.
    pub root: String,
    /// Why it cannot be used.
    pub cause: RootFault,
}

impl UnavailableRoot {
    /// `root` cannot be used because of `cause`.
    pub fn new(root: String, cause: RootFault) -> Self {
        Self { root, cause }
    }
}

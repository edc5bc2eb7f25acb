//! What happens to the open connections of a member that goes down.

use serde::{Deserialize, Serialize};

/// What happens to a member's open connections when its monitors mark it down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OnMemberDown {
    /// Connections stay open until one side closes them or they time out.
    #[default]
    Keep,
    /// TCP connections, tunnels and requests in flight are reset, so that clients reconnect to another member.
    Reset,
}

impl OnMemberDown {
    pub(super) fn is_default(&self) -> bool {
        *self == Self::Keep
    }
}

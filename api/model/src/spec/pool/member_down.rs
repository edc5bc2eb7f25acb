//! What happens to the open connections of a member that goes down.

use crate::base::settings::settings;

/// What happens to a member's open connections when its monitors mark it down.
#[settings]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnMemberDown {
    /// Connections stay open until one side closes them or they time out.
    #[default]
    Keep,
    /// TCP connections, tunnels and requests in flight are reset, so that clients reconnect to another member.
    Reset,
}

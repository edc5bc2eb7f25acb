//! How packets reach the members.

use serde::{Deserialize, Serialize};

/// How traffic is forwarded to members.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Full proxy: the node terminates client connections and opens its own connections to members.
    #[default]
    Proxy,
    /// NAT, for `tcp` and `udp`: the node's kernel rewrites packet addresses in both directions. Responses return
    /// through the node.
    Nat,
    /// Direct server return (DSR), for `tcp` and `udp`: IP packets are forwarded unchanged to members on the same layer
    /// 2 network. Members respond directly to clients.
    Dr,
    /// DSR through a tunnel, for `tcp` and `udp`: packets are encapsulated, so members can be on any network. Members
    /// respond directly to clients.
    Tunnel,
}

impl Mode {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Proxy => "proxy",
            Self::Nat => "nat",
            Self::Dr => "dr",
            Self::Tunnel => "tunnel",
        }
    }

    /// Whether the node's kernel forwards individual packets. Otherwise, the node proxies streams and requests.
    pub fn forwards_packets(self) -> bool {
        self != Self::Proxy
    }

    /// Whether members respond directly to clients (DSR), so that the node sees only one direction.
    pub fn answers_directly(self) -> bool {
        matches!(self, Self::Dr | Self::Tunnel)
    }
}

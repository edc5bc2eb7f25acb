//! How packets reach the members.

use crate::base::settings::settings;

/// How traffic is forwarded to members.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Mode {
    /// Full proxy: the node terminates client connections and opens its own connections to members.
    #[default]
    Proxy,
    /// NAT, for `tcp` and `udp`: the node's kernel rewrites packet addresses in both directions. Responses return
    /// through the node.
    #[variant(since = PACKETS)]
    Nat,
    /// Direct server return (DSR), for `tcp` and `udp`: IP packets are forwarded unchanged to members on the same layer
    /// 2 network. Members respond directly to clients.
    #[variant(since = PACKETS)]
    Dr,
    /// DSR through a tunnel, for `tcp` and `udp`: packets are encapsulated, so members can be on any network. Members
    /// respond directly to clients.
    #[variant(since = PACKETS)]
    Tunnel,
}

impl Mode {
    /// Whether the node's kernel forwards individual packets. Otherwise, the node proxies streams and requests.
    pub fn forwards_packets(self) -> bool {
        self != Self::Proxy
    }

    /// Whether members respond directly to clients (DSR), so that the node sees only one direction.
    pub fn answers_directly(self) -> bool {
        matches!(self, Self::Dr | Self::Tunnel)
    }
}

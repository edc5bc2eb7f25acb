//! What nodes report about their BGP sessions and routes.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

pub use crate::base::reason::RouteReason;

/// The BGP sessions and routes of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BgpStatus {
    /// The session with each of the node's BGP peers.
    pub sessions: Vec<BgpSessionStatus>,
    /// The route for each address of the node's BGP traffic groups.
    pub routes: Vec<BgpRouteStatus>,
}

/// A node's session with a BGP peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BgpSessionStatus {
    /// The BGP peer.
    pub peer: String,
    /// The state of the session.
    pub state: BgpState,
    /// When the session was last established or lost, in ms since the Unix epoch.
    pub since_ms: u64,
    /// The node's address in the session, which is the next hop of its routes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub local_address: Option<IpAddr>,
    /// The state of the BFD session. Absent without BFD.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bfd: Option<BfdState>,
    /// The addresses that are announced to the peer. Its import policy may still reject them.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub announced: Vec<IpAddr>,
    /// Why the session last ended or could not be established.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// Number of times that the session was established since the process started.
    pub established_total: u64,
}

api_enum! {
    /// The state of a BGP session (RFC 4271 §8.2.2).
    #[derive(Default)]
    BgpState {
        /// Waiting before the next attempt.
        #[default]
        Idle = "idle",
        /// Opening the TCP connection.
        Connect = "connect",
        /// Waiting for the router's OPEN message.
        OpenSent = "open_sent",
        /// Waiting for the router to accept the node's OPEN message.
        OpenConfirm = "open_confirm",
        /// Routes are announced.
        Established = "established",
    }
}

api_enum! {
    /// The state of a BFD session (RFC 5880 §6.2).
    #[derive(Default)]
    BfdState {
        /// The session is administratively down.
        AdminDown = "admin_down",
        /// No packets arrive from the router.
        #[default]
        Down = "down",
        /// Packets arrive from the router, but it has not received the node's yet.
        Init = "init",
        /// Packets arrive in both directions.
        Up = "up",
    }
}

/// Whether a node wants to announce an address. Its sessions list what has been sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BgpRouteStatus {
    /// The traffic group.
    pub group: String,
    /// The address.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub address: IpAddr,
    /// The state of the route.
    pub state: RouteState,
    /// Why the route is draining or withdrawn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<RouteReason>,
    /// When the route entered this state, in ms since the Unix epoch.
    pub since_ms: u64,
    /// When the hold-down ends, in ms since the Unix epoch.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold_down_until_ms: Option<u64>,
    /// Number of withdrawals since the process started.
    pub withdrawals_total: u64,
}

api_enum! {
    /// The state of a route on a node.
    RouteState {
        /// The route is announced.
        Announced = "announced",
        /// The route is announced as least preferred (graceful shutdown, RFC 8326).
        Draining = "draining",
        /// The route is not announced.
        Withdrawn = "withdrawn",
    }
}

impl BgpStatus {
    /// Whether any peer has a route for `address` from this node.
    pub fn announces(&self, address: IpAddr) -> bool {
        self.sessions.iter().any(|session| session.announced.contains(&address))
    }
}

//! States and causes that both diagnostics and status reports contain.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The kind of a tracked object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum TrackedKind {
    /// A gateway that must respond.
    Gateway,
    /// A network whose interface must have a link.
    Network,
    /// A pool that must have enough members up.
    Pool,
}

impl TrackedKind {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Gateway => "gateway",
            Self::Network => "network",
            Self::Pool => "pool",
        }
    }
}

api_enum! {
    /// Why a node drains or withdraws a route.
    RouteReason {
        /// The address cannot be added to the loopback interface.
        AddressFailed = "address_failed",
        /// The node's data plane does not forward traffic.
        DataPlaneFailed = "data_plane_failed",
        /// The node has recovered, and waits for `hold_down_s`.
        HoldDown = "hold_down",
        /// The node is in maintenance.
        Maintenance = "maintenance",
        /// The node is offline or stopping.
        Offline = "offline",
        /// The node is not ready yet.
        Starting = "starting",
        /// A tracked pool has too few members up.
        TrackedPoolDown = "tracked_pool_down",
        /// No enabled virtual server or DNS zone uses the address.
        Unused = "unused",
        /// The virtual servers on the address are down.
        VirtualServerDown = "virtual_server_down",
    }
}

impl RouteReason {
    /// Whether something is broken, as opposed to a state that an operator asked for.
    pub fn is_failure(self) -> bool {
        !matches!(self, Self::Maintenance | Self::Offline | Self::Starting | Self::Unused)
    }

    /// The reason as an English clause.
    pub fn describe(self) -> &'static str {
        match self {
            Self::AddressFailed => {
                "the address cannot be added to the loopback interface, which requires CAP_NET_ADMIN"
            }
            Self::DataPlaneFailed => "the data plane does not forward traffic",
            Self::HoldDown => "flap damping delays the route after a failure",
            Self::Maintenance => "the node is in maintenance",
            Self::Offline => "the node is offline or stopping",
            Self::Starting => "the node is starting",
            Self::TrackedPoolDown => "a tracked pool has too few members up",
            Self::Unused => "no enabled virtual server or DNS zone uses the address",
            Self::VirtualServerDown => "its virtual servers are down",
        }
    }
}

api_enum! {
    /// Whether a location can get the clients of a global name.
    TargetState {
        /// The location is up, but drained.
        Drained = "drained",
        /// No member of the target's pool is up and enabled.
        PoolDown = "pool_down",
        /// The location reports that none of its nodes can serve the virtual server.
        ReportedDown = "reported_down",
        /// The location reports that it has no virtual server of that name.
        UnknownVirtualServer = "unknown_virtual_server",
        /// The location does not report, and the target's pool has no monitor that could check it.
        Unreachable = "unreachable",
        /// The location is up.
        Up = "up",
    }
}

api_enum! {
    /// How a resource differs between this cluster and another location.
    DifferenceState {
        /// Both have it, with different settings.
        Different = "different",
        /// Only the other location has it.
        MissingHere = "missing_here",
        /// Only this cluster has it.
        MissingThere = "missing_there",
    }
}

impl TargetState {
    /// Whether the location could serve clients.
    pub fn is_healthy(self) -> bool {
        matches!(self, Self::Up | Self::Drained)
    }

    /// The state as an English clause.
    pub fn describe(self) -> &'static str {
        match self {
            Self::Drained => "the location is drained",
            Self::PoolDown => "no member of its pool is up and enabled",
            Self::ReportedDown => {
                "the location reports that the virtual server or site cannot serve"
            }
            Self::UnknownVirtualServer => "the location has no virtual server of that name",
            Self::Unreachable => "the location does not report, and its pool has no monitor",
            Self::Up => "the location is up",
        }
    }
}

/// Why a node cannot use a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum RootFault {
    /// It is outside `filters.allowed_directories` in `node.toml`.
    NotAllowed,
    /// It does not exist.
    Missing,
    /// The node has no permission to enter it, or the disk failed.
    #[serde(other)]
    Unreadable,
}

impl fmt::Display for RootFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::NotAllowed => {
                "it is not allowed; add it to filters.allowed_directories in node.toml and reload \
                 the node"
            }
            Self::Missing => "the directory does not exist; create it or correct the path",
            Self::Unreadable => "it is not accessible; let the user that ballastd runs as read it",
        })
    }
}

/// What was wrong with the traffic after a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum CheckFailure {
    /// More requests failed.
    Errors,
    /// Requests took longer.
    Latency,
    /// Clearly fewer requests succeeded.
    Traffic,
    /// There was too little traffic to tell.
    Inconclusive,
    /// Many requests are still waiting for a response.
    Hanging,
    /// A node did not report its traffic.
    SilentNode,
    /// A discovery source failed, or listed no instance for a pool.
    Discovery,
    /// The change sends requests to a pool whose members are all unavailable or failing.
    Unavailable,
    /// Clients have stayed on draining members, so the new ones are untried.
    Untried,
    /// The change removes a site or a domain from labels later.
    PendingRemoval,
    /// A later change has already overwritten it, so the traffic says nothing about it.
    Overwritten,
    /// The change affects calls between sidecars, which the check does not measure.
    Mesh,
}

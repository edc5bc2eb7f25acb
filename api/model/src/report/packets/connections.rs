//! The connections in the flow tables of nodes, for virtual servers in the modes `nat`, `dr` and `tunnel`.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::spec::policy::Cidr;
use crate::spec::virtual_server::{Mode, Transport};

/// The default number of connections in a listing.
pub const DEFAULT_COUNT: u64 = 1_000;
/// The largest number of connections in a listing.
pub const MAX_COUNT: u64 = 10_000;

/// Connections across all traffic nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct ConnectionList {
    /// Sorted by virtual server and client. If more match than the limit allows, this is an arbitrary subset.
    pub connections: Vec<Connection>,
    /// Number of connections that match the filters, including those beyond the limit.
    pub matched_count: u64,
    /// Nodes whose connections are missing, each with the reason.
    #[serde(default)]
    pub errors: Vec<String>,
}

/// A TCP connection or UDP flow that a node's kernel forwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct Connection {
    /// The node that tracks the connection.
    pub node: String,
    /// The virtual server.
    pub virtual_server: String,
    /// The mode in which the connection was opened.
    pub mode: Mode,
    /// The protocol.
    pub transport: Transport,
    /// The connection state.
    pub state: ConnectionState,
    /// The client's address and port.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub client: SocketAddr,
    /// The virtual server's address and port.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub virtual_address: SocketAddr,
    /// The source address that the member sees, if SNAT is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub snat_address: Option<SocketAddr>,
    /// The member's pool; absent if the member was removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// The member's name; absent if it was removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// The member's address and port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub member_address: Option<SocketAddr>,
    /// Seconds since the client's last packet.
    pub idle_s: u32,
    /// Whether this is a synced copy of a connection that another node forwards.
    #[serde(default)]
    pub synced: bool,
}

/// The state of a connection, based on the packets that the node sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ConnectionState {
    /// The connection was reset, or both sides have sent a FIN.
    Closed,
    /// One side has sent a FIN.
    Closing,
    /// The handshake is complete.
    Established,
    /// The handshake is not complete. For UDP in mode `nat`: the member has not responded.
    Opening,
}

/// Which connections a node lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ConnectionFilter {
    /// Only those of these virtual servers.
    pub virtual_servers: Option<Vec<String>>,
    /// Only those of clients in this network.
    pub client: Option<Cidr>,
    /// Only those of the members with this name, IP address, or address and port.
    pub member: Option<String>,
    /// Only those in this state.
    pub state: Option<ConnectionState>,
    /// Also the copies from other nodes.
    pub synced: bool,
    /// Maximum number of connections to list.
    pub limit: usize,
}

impl Connection {
    /// An established connection in mode `nat`, without any names.
    pub fn new(transport: Transport, client: SocketAddr, virtual_address: SocketAddr) -> Self {
        Self {
            node: String::new(),
            virtual_server: String::new(),
            mode: Mode::Nat,
            transport,
            state: ConnectionState::Established,
            client,
            virtual_address,
            snat_address: None,
            pool: None,
            member: None,
            member_address: None,
            idle_s: 0,
            synced: false,
        }
    }
}

impl ConnectionState {
    /// All states, in the order in which a connection passes through them.
    pub const ALL: &[Self] = &[Self::Opening, Self::Established, Self::Closing, Self::Closed];

    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Closed => "closed",
            Self::Closing => "closing",
            Self::Established => "established",
            Self::Opening => "opening",
        }
    }
}

impl FromStr for ConnectionState {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let state = Self::ALL.iter().copied().find(|state| state.as_str() == name);
        state.ok_or_else(|| "must be opening, established, closing or closed".to_owned())
    }
}

impl ConnectionFilter {
    /// Whether the connections of a member pass the filter.
    pub fn has_member(&self, name: &str, address: SocketAddr) -> bool {
        self.member.as_deref().is_none_or(|wanted| {
            wanted == name
                || wanted.parse::<SocketAddr>() == Ok(address)
                || wanted.parse::<IpAddr>() == Ok(address.ip())
        })
    }
}

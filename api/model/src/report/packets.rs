//! Individual packets to virtual servers in the modes `nat`, `dr` and `tunnel`: how one would be handled, drop reasons,
//! and packet captures.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use serde::{Deserialize, Serialize};

use crate::diagnostic::Diagnostic;
use crate::spec::virtual_server::Transport;

pub mod connections;

/// The 5-tuple that identifies a flow: protocol, addresses and ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct FiveTuple {
    /// The protocol.
    pub transport: Transport,
    /// The client's address and port.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub source: SocketAddr,
    /// The virtual server's address and port.
    #[cfg_attr(feature = "openapi", schema(value_type = String))]
    pub destination: SocketAddr,
}

/// A hypothetical packet to evaluate: a client's first packet, or one from an existing connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct PacketQuestion {
    /// The virtual server that receives the packet.
    pub virtual_server: String,
    /// The client's address.
    #[cfg_attr(feature = "openapi", schema(value_type = crate::base::schema::IpAddress))]
    pub source: IpAddr,
    /// The client's port. Defaults to 49152.
    #[serde(default = "default_source_port")]
    #[cfg_attr(feature = "openapi", schema(value_type = crate::base::schema::Port))]
    pub source_port: u16,
    /// The destination address. Defaults to the virtual server's first address in the client's address family.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "openapi", schema(value_type = Option<String>))]
    pub address: Option<IpAddr>,
    /// The destination port. Defaults to the virtual server's first port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The TLS server name or HTTP host, for `packets.server_names`. If omitted, the connection shows none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
}

/// How the responding node would handle a packet, and why. The evaluation does not affect counters or create state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PacketReport {
    /// The node.
    pub node: String,
    /// The configuration index that the node has applied.
    pub index: u64,
    /// The packet.
    pub packet: FiveTuple,
    /// What the node's kernel would do with the packet.
    pub verdict: PacketVerdict,
    /// A human-readable explanation.
    pub why: String,
    /// Members of the virtual server that are failing TCP handshakes, as seen by any node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diagnostics: Vec<Diagnostic>,
}

/// What the kernel would do with a packet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PacketVerdict {
    /// The outcome.
    pub fate: PacketFate,
    /// The matching virtual server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub virtual_server: Option<String>,
    /// The region that selected the pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// The name of the member that receives the packet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// Whether the packet belongs to an existing flow, whose member is already selected.
    #[serde(default)]
    pub is_known_flow: bool,
    /// Whether the source persistence table has an entry for the client.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_persistent: bool,
    /// The member's slot in the pool's lookup table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slot: Option<u32>,
    /// In `nat` mode, the translated addresses and ports that the member sees.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub becomes: Option<FiveTuple>,
    /// Why the packet is dropped: the name of a [`DropReason`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drop: Option<String>,
    /// For `no_member`: whether the virtual server, or every available member of the pool, is at its `connection_limit`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub at_connection_limit: bool,
}

impl PacketVerdict {
    /// The verdict for a dropped packet.
    pub fn dropped(virtual_server: String, reason: DropReason) -> Self {
        let (virtual_server, drop) = (Some(virtual_server), Some(reason.as_str().to_owned()));
        Self { fate: PacketFate::Dropped, virtual_server, drop, ..Self::default() }
    }
}

/// The outcome for a packet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum PacketFate {
    /// The kernel replies with a SYN cookie. The client reaches a member only after it returns the cookie.
    Answered,
    /// The packet is dropped.
    Dropped,
    /// The packet is forwarded to a member.
    Forwarded,
    /// The packet is passed to the host's network stack, for the node's workers or any other listener.
    #[default]
    Passed,
}

/// The first bytes of a captured packet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PacketSample {
    /// When it arrived, in µs since the Unix epoch.
    pub at_us: u64,
    /// Its original length in bytes, including the Ethernet header.
    pub length_bytes: u32,
    /// Its first bytes, starting with the Ethernet header.
    #[serde(with = "base64_text")]
    pub bytes: Vec<u8>,
}

/// Declares the drop reasons, in the order of the kernel's counters.
macro_rules! drop_reasons {
    ($( $Variant:ident, $name:literal, $meaning:literal; )*) => {
        /// Why packets are dropped. The names are stable.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum DropReason {
            $( #[doc = $meaning] $Variant, )*
        }

        impl DropReason {
            /// Every reason, in the order of the kernel's counters.
            pub const ALL: &[Self] = &[$( Self::$Variant ),*];

            /// The name used in the API and in metrics.
            pub fn as_str(self) -> &'static str {
                match self { $( Self::$Variant => $name, )* }
            }

            /// What the reason means, and how to fix it if that is possible.
            pub fn meaning(self) -> &'static str {
                match self { $( Self::$Variant => $meaning, )* }
            }
        }
    };
}

drop_reasons! {
    NoMember, "no_member",
        "No member accepts new clients: all are down or disabled, or the `connection_limit` of the members or the \
         virtual server is reached.";
    Denied, "denied",
        "The client is in one of `deny_regions`, or in none of `allow_regions`.";
    PacketRate, "packet_rate",
        "The client sends more packets than `packet_rate_per_s` allows.";
    FlowRate, "flow_rate",
        "The client opens more connections than `source_limits.connection_rate_per_s` allows.";
    Malformed, "malformed",
        "The packet is invalid: it has conflicting flags or inconsistent lengths.";
    Fragment, "fragment",
        "The first fragment of the packet has not arrived.";
    Budget, "budget",
        "The node's per-second limit on fragments and ICMP errors is exceeded.";
    TooBig, "too_big",
        "The packet exceeds the MTU toward the member. The client gets an ICMP error and sends smaller packets.";
    NoRoute, "no_route",
        "The node has no route to the member, or the member does not respond to ARP (IPv6: neighbor discovery). Also \
         counts packets whose TTL has expired.";
    NoPort, "no_port",
        "The `source_addresses` have no free port. Add another address.";
    BadCookie, "bad_cookie",
        "The packet acknowledges an invalid or expired SYN cookie.";
    Asking, "asking",
        "The member has not accepted the connection yet. The client retransmits the packet.";
    NoRoom, "no_room",
        "The node's flow table is full.";
    Banned, "banned",
        "The client is banned.";
    ServerName, "server_name",
        "The connection is reset because its name is in `server_names.deny`, or not in `server_names.allow`.";
    NoServerName, "no_server_name",
        "The connection is reset because it shows no server name. See `server_names.on_missing`.";
    Unscanned, "unscanned",
        "Data arrived out of order, in a SYN or in fragments before the server name was known. The client retransmits it.";
}

impl DropReason {
    /// Looks up a reason by name. Returns `None` for an unknown name, such as one from a newer version.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|reason| reason.as_str() == name)
    }
}

impl fmt::Display for FiveTuple {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} → {}", self.transport.as_str(), self.source, self.destination)
    }
}

/// Describes the verdict in a sentence.
impl fmt::Display for PacketVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |name: &Option<String>| name.clone().unwrap_or_else(|| "?".to_owned());
        match self.fate {
            PacketFate::Answered => f.write_str(
                "the node responds with a SYN cookie; the connection reaches a member only after the client \
                 completes the handshake",
            ),
            PacketFate::Dropped if self.at_connection_limit => f.write_str(
                "dropped as no_member: the virtual server, or every available member of its pool, has reached its \
                 connection_limit",
            ),
            PacketFate::Dropped => {
                let code = name(&self.drop);
                let meaning = DropReason::from_name(&code).map(DropReason::meaning);
                write!(f, "dropped as {code}: {}", meaning.unwrap_or("unknown to this version"))
            }
            PacketFate::Passed => f.write_str(
                "passed to the host's network stack: either a worker handles the connection in user space, or \
                 nothing serves it",
            ),
            PacketFate::Forwarded => {
                let (member, pool) = (name(&self.member), name(&self.pool));
                write!(f, "forwarded to member {member} of pool {pool}")?;
                if let Some(FiveTuple { source, destination, .. }) = &self.becomes {
                    write!(f, " at {destination}, from {source}")?;
                }
                match (self.is_known_flow, self.slot) {
                    (true, _) => f.write_str(": an existing flow stays on its member")?,
                    _ if self.is_persistent => f.write_str(": the client has a source persistence entry for it")?,
                    (false, Some(slot)) => write!(f, ": the flow hashes to slot {slot} of the pool's lookup table")?,
                    (false, None) => {}
                }
                match &self.region {
                    Some(region) => write!(f, "; clients in region {region} use this pool"),
                    None => Ok(()),
                }
            }
        }
    }
}

/// Serializes bytes as base64, which is shorter than a list of numbers.
mod base64_text {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(bytes: &[u8], serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(bytes))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<u8>, D::Error> {
        let text = String::deserialize(deserializer)?;
        STANDARD.decode(text).map_err(serde::de::Error::custom)
    }
}

fn default_source_port() -> u16 {
    49_152
}

#[cfg(test)]
mod tests;

//! BGP peers: the routers that nodes announce addresses to.

use std::net::IpAddr;

use super::monitor::password::Password;
use super::traffic_group::without_repeats;
use crate::base::kind::Kind;
use crate::base::limits::{BGP_PASSWORD_MAX_BYTES, GROUP_NODE_MAX_COUNT};
use crate::base::resource::{Reference, Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

/// Stands in for a four-byte AS number in two-byte fields (RFC 6793 §9).
const AS_TRANS: u32 = 23_456;

/// A router that the nodes announce the addresses of BGP traffic groups to. Each node opens its own session, and ignores
/// the routes that it receives.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BgpPeerSpec {
    /// Whether the nodes connect to the router.
    #[field(default = true)]
    pub enabled: bool,
    /// IP address of the router. A session carries only routes of its own address family, so a dual-stack router needs
    /// two peers.
    #[schema(value_type = crate::base::schema::IpAddress)]
    pub address: IpAddr,
    /// TCP port of the router.
    #[field(default = 179, range = 1..=u16::MAX)]
    pub port: u16,
    /// Autonomous system (AS) number of the router.
    pub asn: u32,
    /// AS number of the nodes. If it equals `asn`, the session is iBGP.
    pub local_asn: u32,
    /// Nodes that connect to the router, such as those in its rack. If empty, all traffic nodes do.
    #[field(omit_default, count = 0..=GROUP_NODE_MAX_COUNT)]
    pub nodes: Vec<String>,
    /// Source addresses for the session. Each node uses the first one that it has. If empty, the routing table decides.
    /// The source address is also the next hop of the routes.
    #[field(omit_default, count = 0..=GROUP_NODE_MAX_COUNT)]
    #[schema(value_type = Vec<crate::base::schema::IpAddress>)]
    pub source_addresses: Vec<IpAddr>,
    /// Proposed hold time, in seconds. Without BFD, the router keeps a dead node's routes for this long.
    #[field(default = 30, range = 3..=3_600)]
    pub hold_time_s: u16,
    /// Whether to accept only packets with a TTL of 255 (GTSM, RFC 5082). The router must use it too.
    #[field(omit_default)]
    pub ttl_security: bool,
    /// TCP MD5 password (RFC 2385, up to 80 bytes). Write-only, and encrypted at rest.
    #[schema(value_type = Option<String>)]
    pub password: Option<Password>,
    /// Whether the peer has a password. Setting `password` turns it on. If an update omits `password`, true keeps the
    /// stored password and false removes it.
    #[field(omit_default)]
    pub use_password: bool,
    /// The password, encrypted with the cluster key. Set by the server only, never returned.
    pub password_sealed: Option<Sealed>,
    /// Bidirectional Forwarding Detection (BFD), which lets the router detect a dead node in under a second.
    pub bfd: Option<BfdSettings>,
}

/// Bidirectional Forwarding Detection (BFD, RFC 5880) in asynchronous mode.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BfdSettings {
    /// Interval between packets in both directions, in milliseconds. The router's is used if it is longer.
    #[field(default = 100, range = 20..=10_000)]
    pub interval_ms: u32,
    /// Number of missed packets after which the router considers the node dead.
    #[field(default = 3, range = 2..=50)]
    pub multiplier: u8,
    /// Whether the router is more than one hop away (RFC 5883, UDP port 4784).
    #[field(omit_default)]
    pub multihop: bool,
}

impl BgpPeerSpec {
    /// A peer with default settings.
    pub fn new(address: IpAddr, asn: u32, local_asn: u32) -> Self {
        Self {
            enabled: true,
            address,
            port: Self::default_port(),
            asn,
            local_asn,
            nodes: Vec::new(),
            source_addresses: Vec::new(),
            hold_time_s: Self::default_hold_time_s(),
            ttl_security: false,
            password: None,
            use_password: false,
            password_sealed: None,
            bfd: None,
        }
    }

    /// Whether this traffic node opens a session.
    pub fn is_used_by(&self, node: &str) -> bool {
        self.enabled && (self.nodes.is_empty() || self.nodes.iter().any(|name| name == node))
    }

    /// Whether the kernel accepts `password` as a TCP MD5 key.
    pub fn is_valid_password(password: &Password) -> bool {
        (1..=BGP_PASSWORD_MAX_BYTES).contains(&password.0.len())
    }
}

impl Spec for BgpPeerSpec {
    const KIND: Kind = Kind::BgpPeer;

    fn check_rules(&self, errors: &mut FieldErrors) {
        validate::unicast(errors, "address", self.address);
        for (field, asn) in [("asn", self.asn), ("local_asn", self.local_asn)] {
            errors.require(![0, AS_TRANS, u32::MAX].contains(&asn), field, "out_of_range", || {
                message!("bgp.reserved_asn", "must not be a reserved AS number (got {asn})", asn)
            });
        }
        without_repeats(errors, "nodes", &self.nodes);
        errors.within("source_addresses", |errors| {
            for (i, source) in self.source_addresses.iter().enumerate() {
                validate::unicast(errors, i, *source);
                errors.require(
                    source.is_ipv4() == self.address.is_ipv4(),
                    i,
                    "invalid_address",
                    || message!("bgp.source_family", "must have the address family of the router"),
                );
            }
        });
        if let Some(Password(password)) = &self.password {
            errors.length("password", password.len(), 1, BGP_PASSWORD_MAX_BYTES);
        }
        let is_set = self.password.is_some() || self.password_sealed.is_some();
        errors.require(is_set || !self.use_password, "password", "required", || {
            message!("field.required", "is required")
        });
    }

    fn tidy(&mut self) {
        self.use_password |= self.password.is_some();
    }

    fn references(&self) -> Vec<Reference> {
        Reference::list("/spec/nodes", Kind::Node, &self.nodes).collect()
    }

    fn inherit(&mut self, previous: &Self) {
        if self.use_password && self.password.is_none() && self.password_sealed.is_none() {
            self.password_sealed.clone_from(&previous.password_sealed);
        }
    }

    fn redact(&mut self) {
        (self.password, self.password_sealed) = (None, None);
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.password_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.password_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.password_sealed.as_ref().map(|_| "password_sealed")
    }
}

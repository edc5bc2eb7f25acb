//! The deployments under test, and their configuration.
//!
//! ```text
//! client ── router ── front (eth0) ── nodes ── back (eth2) ── shop-1, shop-2, blog-1, blog-2
//!                                       └── cluster (eth1)
//! ```
//!
//! Settings keep their defaults, except for those that are commented here.

use std::fmt;
use std::net::{IpAddr, SocketAddr};

use ballast_test_support::Segment;
use ballast_test_support::peers::Router;
use clap::ValueEnum;
use serde_json::{Value, json};

/// The sites. In the kernel modes they are virtual servers. Each has a pool of the same name.
pub const SITES: [&str; 2] = ["shop", "blog"];
/// The members of all pools, two for each site.
pub const MEMBERS: [&str; 4] = ["shop-1", "shop-2", "blog-1", "blog-2"];

pub(crate) const GROUP: &str = "front";
pub(crate) const NODE_ASN: u32 = 65_001;
/// The last octet of the router's addresses.
pub(crate) const ROUTER: u8 = 40;
/// The last octet of the first site's address, and of the members' gateway in mode `nat`.
const FLOATING: u8 = 100;

/// The nodes, and how they attract traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Layout {
    /// Two traffic nodes with VRRP.
    Pair,
    /// The same with a witness.
    Witness,
    /// Three traffic nodes that announce their addresses with BGP.
    Bgp,
}

/// How nodes forward traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Mode {
    /// Two sites on one HTTP virtual server.
    Proxy,
    /// Two TCP virtual servers: `dr` and `nat` with VRRP, and both `dr` with BGP.
    Kernel,
}

/// A layout in a mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Deployment {
    /// The layout.
    pub layout: Layout,
    /// The mode.
    pub mode: Mode,
}

/// The settings of the traffic group that vary between runs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupSettings {
    pub(crate) failback: bool,
    pub(crate) is_automatic: bool,
}

impl Layout {
    /// The names of the nodes, traffic nodes first.
    pub fn nodes(self) -> &'static [&'static str] {
        match self {
            Self::Pair => &["node-1", "node-2"],
            Self::Witness => &["node-1", "node-2", "witness"],
            Self::Bgp => &["node-1", "node-2", "node-3"],
        }
    }

    /// How many nodes serve traffic.
    pub fn traffic_count(self) -> usize {
        if self == Self::Bgp { 3 } else { 2 }
    }
}

/// The index in [`SITES`] of the site that a member belongs to.
pub(crate) fn site_of(member: usize) -> usize {
    member / 2
}

pub(crate) fn domain(site: usize) -> String {
    format!("{}.test", SITES[site])
}

pub(crate) fn ipv4(segment: Segment, last: u8) -> IpAddr {
    segment.addresses(last)[0]
}

impl Deployment {
    /// The address that a site's clients connect to.
    pub(crate) fn address(self, site: usize) -> IpAddr {
        let last = FLOATING + u8::from(site > 0);
        match self.layout {
            Layout::Bgp => [10, 88, 0, last].into(),
            _ => ipv4(Segment::Clients, last),
        }
    }

    /// The members' gateway, if the site uses mode `nat`.
    pub(crate) fn nat_gateway(self, site: usize) -> Option<IpAddr> {
        let is_nat = self.mode == Mode::Kernel && self.layout != Layout::Bgp && site == 1;
        is_nat.then(|| ipv4(Segment::Members, FLOATING))
    }

    /// All addresses of the traffic group.
    pub(crate) fn addresses(self) -> Vec<IpAddr> {
        [self.address(0), self.address(1)].into_iter().chain(self.nat_gateway(1)).collect()
    }

    /// The configuration file. Each `revision` has other weights and timeouts than the one before it.
    pub(crate) fn declaration(
        self,
        members: &[SocketAddr],
        group: GroupSettings,
        revision: u32,
    ) -> Value {
        let pools = [0, 1].map(|site| {
            let own = members.iter().enumerate().filter(|(index, _)| site_of(*index) == site);
            let own = own.map(|(index, address)| {
                let weight = if index % 2 == 0 { 1 + revision % 2 } else { 1 };
                json!({"name": MEMBERS[index], "address": address.ip(), "port": address.port(), "weight": weight})
            });
            // In mode `proxy`, only outcomes show how the second pool does. The manual asks for monitors in the kernel modes.
            let is_monitored = site == 0 || self.mode == Mode::Kernel;
            let monitors = if is_monitored { json!(["health"]) } else { json!([]) };
            json!({"name": SITES[site], "spec": {"members": own.collect::<Vec<_>>(), "monitors": monitors}})
        });
        // With the default interval, a monitor needs more than 10 s to mark a member down.
        let monitor = json!({"type": "http", "interval_ms": 1_000, "timeout_ms": 1_000 + revision, "http": {"path": "/health"}});
        let mut declaration = self.servers(members[0].port());
        declaration["monitors"] = json!([{"name": "health", "spec": monitor}]);
        declaration["pools"] = json!(pools);
        declaration["traffic_groups"] = json!([{"name": GROUP, "spec": self.group(group)}]);
        if self.layout == Layout::Bgp {
            // The default BFD timers are too short for a machine that runs several clusters.
            declaration["bgp_peers"] = json!([{"name": "router", "spec": {
                "address": ipv4(Segment::Clients, ROUTER), "asn": Router::ASN, "local_asn": NODE_ASN,
                "password": Router::PASSWORD, "ttl_security": true, "bfd": {"interval_ms": 500, "multiplier": 4},
            }}]);
        }
        declaration
    }

    fn servers(self, port: u16) -> Value {
        if self.mode == Mode::Proxy {
            let server = json!({"protocol": "http", "addresses": self.addresses(), "ports": [port], "sites_only": true});
            let sites = [0, 1].map(|site| {
                let spec = json!({"domains": [domain(site)], "virtual_servers": ["http"], "pool": SITES[site]});
                json!({"name": SITES[site], "spec": spec})
            });
            return json!({"virtual_servers": [{"name": "http", "spec": server}], "sites": sites});
        }
        let servers = [0, 1].map(|site| {
            let mode = if self.nat_gateway(site).is_some() { "nat" } else { "dr" };
            json!({"name": SITES[site], "spec": {
                "protocol": "tcp", "mode": mode, "addresses": [self.address(site)], "ports": [port], "pool": SITES[site],
            }})
        });
        json!({"virtual_servers": servers})
    }

    fn group(self, group: GroupSettings) -> Value {
        let addresses: Vec<_> = self.addresses().iter().map(|it| json!({"address": it})).collect();
        let tracking = json!({"automatic": group.is_automatic});
        match self.layout {
            // The default hold-down assumes that another location serves meanwhile, and is itself 10 s or more.
            Layout::Bgp => {
                json!({"addresses": addresses, "tracking": tracking, "bgp": {"hold_down_s": 1}})
            }
            // The default delay is longer than a round of faults.
            _ => json!({
                "addresses": addresses, "tracking": tracking, "virtual_router_id": 51,
                "failback": {"enabled": group.failback, "delay_s": 5},
            }),
        }
    }
}

/// The options that select it.
impl fmt::Display for Deployment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("--layout {:?} --mode {:?}", self.layout, self.mode).to_lowercase())
    }
}

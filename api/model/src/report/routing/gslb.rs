//! What nodes report about global load balancing, and explanations of DNS responses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::base::kind::Kind;
use crate::report::status::ClusterStatus;
use crate::spec::global_name::GlobalMethod;
use crate::spec::global_site::Location;

pub use crate::base::reason::{DifferenceState, TargetState};
pub use crate::spec::geoip::GeoipDatabase;

/// Global load balancing, as seen by one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GslbStatus {
    /// The enabled DNS zones.
    pub zones: Vec<DnsZoneStatus>,
    /// The locations.
    pub sites: Vec<GlobalSiteStatus>,
    /// The global names.
    pub names: Vec<GlobalNameStatus>,
    /// Queries that got no regular response, by reason: `malformed`, `rate_limited`, `refused` or `too_many_connections`.
    pub rejected_total: BTreeMap<String, u64>,
}

/// A DNS zone on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DnsZoneStatus {
    /// The zone.
    pub zone: String,
    /// The SOA serial. It is a digest of the zone's content, so locations with equal content have equal serials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub serial: Option<u32>,
    /// Why the node cannot listen on one of the zone's addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Responses by result: `answer`, `nodata`, `nxdomain` or `servfail`.
    pub responses_total: BTreeMap<String, u64>,
}

/// A location, as seen by one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GlobalSiteStatus {
    /// The location.
    pub site: String,
    /// How the node gets the location's health and load.
    pub link: SiteLink,
    /// Number of the location's nodes that report.
    pub reporting_count: u32,
    /// Number of the location's nodes.
    pub node_count: u32,
    /// Open client connections on the nodes that report.
    pub connections: u64,
    /// Percentage of its clients that is sent elsewhere because of `connection_capacity`.
    pub spill_percent: u8,
    /// Whether the location is drained, in this cluster or in its own.
    pub drained: bool,
    /// Number of client networks whose round-trip time to the location is known.
    pub measured_network_count: u32,
    /// Why one of the location's nodes does not report, or why this node cannot accept requests from other locations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Whether the location's configuration is compared with this cluster's. It is not for this cluster itself, a third
    /// party, an unreachable location or an older version.
    #[serde(default)]
    pub compared: bool,
    /// The resources that must be equal at all locations, but are not (up to 256).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<LocationDifference>,
}

/// A resource that differs between this cluster and another location.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LocationDifference {
    /// Kind of the resource.
    pub kind: Kind,
    /// Name of the resource.
    pub name: String,
    /// How it differs.
    pub state: DifferenceState,
    /// Whether it has differed for longer than a rollout takes (10 s), and is reported as a problem.
    pub overdue: bool,
}

/// How far the ACME challenges of an order have spread to the locations, as seen by one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ChallengeDelivery {
    /// Whether the node itself responds to them.
    pub is_served: bool,
    /// Whether another location's tls-alpn-01 order for one of the names goes first.
    pub is_queued: bool,
    /// The locations with a node that does not respond to them yet.
    pub pending: BTreeSet<String>,
    /// The locations with a node that is unreachable, runs an older version, or does not share the names.
    pub unable: BTreeSet<String>,
}

api_enum! {
    /// How a node gets a location's health and load.
    #[derive(Default)]
    SiteLink {
        /// At least one of the location's nodes reports.
        Connected = "connected",
        /// The first requests are in progress.
        Connecting = "connecting",
        /// The location is this cluster.
        Local = "local",
        /// The location is not a Ballast cluster, so only monitors check it.
        #[default]
        ThirdParty = "third_party",
        /// None of the location's nodes reports.
        Unreachable = "unreachable",
    }
}

/// A global name on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GlobalNameStatus {
    /// The global name.
    pub name: String,
    /// The name's locations, in the configured order.
    pub targets: Vec<GlobalTargetStatus>,
    /// Responses sent while all locations were down.
    pub fallback_total: u64,
}

/// A location of a global name, as seen by one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GlobalTargetStatus {
    /// The location.
    pub site: String,
    /// Whether the location can get clients.
    pub state: TargetState,
    /// The addresses that are up.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub addresses: Vec<IpAddr>,
    /// Responses that selected the location.
    pub responses_total: u64,
    /// Those of the last one to two minutes.
    pub recent_response_count: u64,
}

/// The reports of all nodes in one: counters are summed, and of differing states the worst is shown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct GslbSummary {
    /// The locations.
    pub sites: Vec<GlobalSiteStatus>,
    /// The global names.
    pub names: Vec<GlobalNameStatus>,
}

impl GslbSummary {
    /// For how many global names a location is healthy, and how many have it as a target.
    pub fn name_health(&self, site: &str) -> (usize, usize) {
        let targets = || self.names.iter().flat_map(|it| &it.targets).filter(|it| it.site == site);
        (targets().filter(|it| it.state.is_healthy()).count(), targets().count())
    }

    /// Sums up the nodes that responded.
    pub fn of(status: &ClusterStatus) -> Self {
        let (mut sites, mut names) = (BTreeMap::new(), BTreeMap::new());
        for gslb in status.nodes.iter().filter_map(|it| it.status.as_ref()?.gslb.as_ref()) {
            for site in &gslb.sites {
                let worst = sites.entry(&site.site).or_insert(site);
                let badness = |it: &GlobalSiteStatus| {
                    (it.differences.len(), std::cmp::Reverse(it.reporting_count))
                };
                if badness(site) > badness(worst) {
                    *worst = site;
                }
            }
            for name in &gslb.names {
                names
                    .entry(&name.name)
                    .and_modify(|sum: &mut GlobalNameStatus| sum.add(name))
                    .or_insert_with(|| name.clone());
            }
        }
        Self { sites: sites.into_values().cloned().collect(), names: names.into_values().collect() }
    }
}

impl GlobalNameStatus {
    /// A target's share of the recent responses; none without any.
    pub fn share_percent(&self, target: &GlobalTargetStatus) -> Option<u64> {
        let total: u64 = self.targets.iter().map(|it| it.recent_response_count).sum();
        (target.recent_response_count * 100 + total / 2).checked_div(total)
    }

    fn add(&mut self, other: &Self) {
        self.fallback_total += other.fallback_total;
        for (sum, target) in
            self.targets.iter_mut().zip(&other.targets).filter(|(a, b)| a.site == b.site)
        {
            sum.responses_total += target.responses_total;
            sum.recent_response_count += target.recent_response_count;
            if !target.state.is_healthy() {
                (sum.state, sum.addresses) = (target.state, target.addresses.clone());
            }
        }
    }
}

/// A DNS query to explain: `POST /global-names/{name}/explain`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct DnsExplainRequest {
    /// Address of the resolver, or an address in the client subnet that it sends (EDNS Client Subnet).
    #[cfg_attr(feature = "openapi", schema(value_type = crate::base::schema::IpAddress))]
    pub source: IpAddr,
    /// Whether the query is for AAAA instead of A records.
    #[serde(default)]
    pub ipv6: bool,
}

/// The response that a resolver gets for a global name, and why.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DnsExplanation {
    /// The method of the global name.
    pub method: GlobalMethod,
    /// The client's coordinates in the GeoIP database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<Location>,
    /// The selected location. If traffic is split at random, the most likely one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The addresses in the response.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub addresses: Vec<IpAddr>,
    /// The deciding reason.
    pub reason: ChoiceReason,
    /// Whether the source is unroutable, and no region of the name lists it. The explanation then holds for a resolver at
    /// that address. As a client subnet, it would be replaced by the resolver's address.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignored_as_subnet: bool,
    /// The name's locations, in the configured order.
    pub targets: Vec<ExplainedTarget>,
}

/// How a location ranks for one client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExplainedTarget {
    /// The location.
    pub site: String,
    /// Whether the location can get clients.
    pub state: TargetState,
    /// The target's first region that contains the client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// Great-circle distance from the client, in km.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub distance_km: Option<u32>,
    /// Measured round-trip time from the client's network, in µs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rtt_us: Option<u32>,
    /// Percentage of such queries that select the location.
    pub share_percent: u8,
}

api_enum! {
    /// The deciding reason for a DNS response.
    ChoiceReason {
        /// All locations are down.
        AllDown = "all_down",
        /// The location is the nearest healthy one.
        Distance = "distance",
        /// The location is drained, but no other is up.
        LastResort = "last_resort",
        /// The location has the lowest measured round-trip time.
        Latency = "latency",
        /// No healthy location has an address of the requested family.
        NoAddress = "no_address",
        /// The location is the first healthy one in the configured order.
        Order = "order",
        /// The client is in one of the location's regions.
        Region = "region",
        /// The preferred location is near its capacity.
        Spillover = "spillover",
        /// Traffic is split by weight.
        Weight = "weight",
    }
}

impl ChoiceReason {
    /// The reason as an English clause.
    pub fn describe(self) -> &'static str {
        match self {
            Self::AllDown => {
                "all locations are down, so the response has the fallback addresses, or those of all locations"
            }
            Self::Distance => "it is the nearest healthy location",
            Self::LastResort => "it is drained, but no other location is up",
            Self::Latency => "it has the lowest measured round-trip time to the client's network",
            Self::NoAddress => "no healthy location has an address of this family",
            Self::Order => "it is the first healthy location in the list of targets",
            Self::Region => "the client is in one of its regions",
            Self::Spillover => "the preferred location is near its capacity",
            Self::Weight => "traffic is split by weight",
        }
    }
}

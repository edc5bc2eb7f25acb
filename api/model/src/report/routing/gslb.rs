//! What nodes report about global load balancing, and explanations of DNS responses.

use std::collections::BTreeMap;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::report::status::ClusterStatus;
use crate::spec::global_name::GlobalMethod;
use crate::spec::global_site::Location;

pub use crate::base::reason::TargetState;
pub use crate::spec::geoip::GeoipDatabase;

/// Global load balancing, as seen by one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GslbStatus {
    /// The enabled DNS zones.
    pub zones: Vec<DnsZoneStatus>,
    /// The global sites.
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
    /// Why the node cannot listen on one of the zone's addresses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// Responses by result: `answer`, `nodata`, `nxdomain` or `servfail`.
    pub responses_total: BTreeMap<String, u64>,
}

/// A global site, as seen by one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GlobalSiteStatus {
    /// The site.
    pub site: String,
    /// How the node gets the site's health and load.
    pub link: SiteLink,
    /// Number of the site's nodes that report.
    pub reporting_count: u32,
    /// Number of the site's nodes.
    pub node_count: u32,
    /// Open client connections on the nodes that report.
    pub connections: u64,
    /// Percentage of its clients that is sent elsewhere because of `connection_capacity`.
    pub spill_percent: u8,
    /// Whether the site is drained, in this cluster or in its own.
    pub drained: bool,
    /// Number of client networks whose round-trip time to the site is known.
    pub measured_network_count: u32,
    /// Why one of the site's nodes does not report, or why this node cannot accept requests from other sites.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

api_enum! {
    /// How a node gets a site's health and load.
    #[derive(Default)]
    SiteLink {
        /// At least one of the site's nodes reports.
        Connected = "connected",
        /// The first requests are in progress.
        Connecting = "connecting",
        /// The site is this cluster.
        Local = "local",
        /// The site is not a Ballast cluster, so only monitors check it.
        #[default]
        ThirdParty = "third_party",
        /// None of the site's nodes reports.
        Unreachable = "unreachable",
    }
}

/// A global name on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GlobalNameStatus {
    /// The global name.
    pub name: String,
    /// The name's sites, in the configured order.
    pub targets: Vec<GlobalTargetStatus>,
    /// Responses sent while all sites were down.
    pub fallback_total: u64,
}

/// A site of a global name, as seen by one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct GlobalTargetStatus {
    /// The site.
    pub site: String,
    /// Whether the site can get clients.
    pub state: TargetState,
    /// The addresses that are up.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub addresses: Vec<IpAddr>,
    /// Responses that selected the site.
    pub responses_total: u64,
    /// Those of the last one to two minutes.
    pub recent_response_count: u64,
}

/// The reports of all nodes in one: counters are summed, and of differing states the worst is shown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct GslbSummary {
    /// The global sites.
    pub sites: Vec<GlobalSiteStatus>,
    /// The global names.
    pub names: Vec<GlobalNameStatus>,
}

impl GslbSummary {
    /// Sums up the nodes that responded.
    pub fn of(status: &ClusterStatus) -> Self {
        let (mut sites, mut names) = (BTreeMap::new(), BTreeMap::new());
        for gslb in status.nodes.iter().filter_map(|it| it.status.as_ref()?.gslb.as_ref()) {
            for site in &gslb.sites {
                let worst = sites.entry(&site.site).or_insert(site);
                if site.reporting_count < worst.reporting_count {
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
    /// The selected site. If traffic is split at random, the most likely one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// The addresses in the response.
    #[cfg_attr(feature = "openapi", schema(value_type = Vec<String>))]
    pub addresses: Vec<IpAddr>,
    /// The deciding reason.
    pub reason: ChoiceReason,
    /// The name's sites, in the configured order.
    pub targets: Vec<ExplainedTarget>,
}

/// How a site ranks for one client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ExplainedTarget {
    /// The site.
    pub site: String,
    /// Whether the site can get clients.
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
    /// Percentage of such queries that select the site.
    pub share_percent: u8,
}

api_enum! {
    /// The deciding reason for a DNS response.
    ChoiceReason {
        /// All sites are down.
        AllDown = "all_down",
        /// The site is the nearest healthy one.
        Distance = "distance",
        /// The site is drained, but no other is up.
        LastResort = "last_resort",
        /// The site has the lowest measured round-trip time.
        Latency = "latency",
        /// No healthy site has an address of the requested family.
        NoAddress = "no_address",
        /// The site is the first healthy one in the configured order.
        Order = "order",
        /// The client is in one of the site's regions.
        Region = "region",
        /// The preferred site is near its capacity.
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
                "all sites are down, so the response has the fallback addresses, or those of all sites"
            }
            Self::Distance => "it is the nearest healthy site",
            Self::LastResort => "it is drained, but no other site is up",
            Self::Latency => "it has the lowest measured round-trip time to the client's network",
            Self::NoAddress => "no healthy site has an address of this family",
            Self::Order => "it is the first healthy site in the list of targets",
            Self::Region => "the client is in one of its regions",
            Self::Spillover => "the preferred site is near its capacity",
            Self::Weight => "traffic is split by weight",
        }
    }
}

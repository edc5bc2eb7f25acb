//! Problems with BGP, global load balancing and GeoIP databases.

use std::fmt;

use super::{Diagnosis, Subject};
use crate::base::kind::Kind;
use crate::base::reason::{RouteReason, TargetState};

diagnoses! {
    /// A problem with BGP, global load balancing or a GeoIP database.
    #[non_exhaustive]
    RoutingProblem {
        /// No node announces an address of a BGP traffic group, so clients cannot reach it here.
        AddressUnannounced(Critical, "bgp_address_unannounced") {
            group: String,
            address: String,
            reason: Option<RouteReason>,
        }
        /// Some nodes have withdrawn an address because of a failure. Other nodes still announce it.
        RouteWithdrawn(Warning, "bgp_route_withdrawn") {
            group: String,
            address: String,
            nodes: Vec<String>,
            reason: RouteReason,
        }
        /// A BGP session is not established.
        SessionDown(Warning, "bgp_session_down") { peer: String, nodes: Vec<String>, error: String }
        /// A BGP session is established without its BFD session, so a dead node would keep its routes for the hold time.
        BfdDown(Warning, "bfd_session_down") { peer: String, nodes: Vec<String> }
        /// Nodes cannot listen on an address of a DNS zone.
        ZoneNotListening(Critical, "dns_zone_not_listening") { zone: String, nodes: Vec<String>, error: String }
        /// All sites of a global name are down.
        NameDown(Critical, "global_name_down") { name: String, nodes: Vec<String> }
        /// A site of a global name is down.
        TargetDown(Warning, "global_target_down") {
            name: String,
            site: String,
            nodes: Vec<String>,
            state: TargetState,
        }
        /// Nodes cannot exchange health and load with a node of a site.
        SiteLinkFailed(Warning, "site_link_failed") { site: String, nodes: Vec<String>, error: String }
        /// A region uses countries, continents or AS numbers that a node's GeoIP databases do not have.
        RegionUnresolved(Critical, "region_unresolved") { region: String, nodes: Vec<String> }
        /// A global name selects by distance, but a node has no GeoIP database with coordinates.
        LocationsMissing(Warning, "geoip_locations_missing") { name: String, nodes: Vec<String> }
    }
}

impl Diagnosis for RoutingProblem {
    fn resource(&self) -> Option<Subject> {
        let (kind, name) = match self {
            Self::AddressUnannounced { group, .. } | Self::RouteWithdrawn { group, .. } => {
                (Kind::TrafficGroup, group)
            }
            Self::SessionDown { peer, .. } | Self::BfdDown { peer, .. } => (Kind::BgpPeer, peer),
            Self::ZoneNotListening { zone, .. } => (Kind::DnsZone, zone),
            Self::NameDown { name, .. }
            | Self::TargetDown { name, .. }
            | Self::LocationsMissing { name, .. } => (Kind::GlobalName, name),
            Self::SiteLinkFailed { site, .. } => (Kind::GlobalSite, site),
            Self::RegionUnresolved { region, .. } => (Kind::Region, region),
        };
        Some(Subject::new(kind, name))
    }
}

impl fmt::Display for RoutingProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::AddressUnannounced { group, address, reason } => write!(
                f,
                "no node announces {address} of traffic group {group}: {}",
                reason.map_or(
                    "no BGP session for its address family is established",
                    RouteReason::describe
                )
            ),
            Self::RouteWithdrawn { group, address, nodes, reason } => write!(
                f,
                "{address} of traffic group {group} is withdrawn on {}: {}",
                nodes.join(", "),
                reason.describe()
            ),
            Self::SessionDown { peer, nodes, error } => {
                write!(
                    f,
                    "the session with BGP peer {peer} is down on {}: {error}",
                    nodes.join(", ")
                )
            }
            Self::BfdDown { peer, nodes } => write!(
                f,
                "BFD with BGP peer {peer} is down on {}, so a dead node would keep its routes for the hold time; \
                 enable BFD on the router, and allow UDP port 3784 (4784 for multihop)",
                nodes.join(", ")
            ),
            Self::ZoneNotListening { zone, nodes, error } => {
                write!(f, "DNS zone {zone} is not served on {}: {error}", nodes.join(", "))
            }
            Self::NameDown { name, nodes } => write!(
                f,
                "all sites of global name {name} are down, as seen by {}; responses have the fallback addresses, or \
                 those of all sites",
                nodes.join(", ")
            ),
            Self::TargetDown { name, site, nodes, state } => write!(
                f,
                "site {site} of global name {name} is down, as seen by {}: {}",
                nodes.join(", "),
                state.describe()
            ),
            Self::SiteLinkFailed { site, nodes, error } => {
                write!(f, "the link to site {site} has failed on {}: {error}", nodes.join(", "))
            }
            Self::RegionUnresolved { region, nodes } => write!(
                f,
                "region {region} is incomplete on {}, because no GeoIP database there has its countries, continents \
                 or AS numbers; set geoip.databases in node.toml, and reload",
                nodes.join(", ")
            ),
            Self::LocationsMissing { name, nodes } => write!(
                f,
                "global name {name} selects by order instead of distance on {}, because no GeoIP database there has \
                 coordinates; add a city database to geoip.databases in node.toml, and reload",
                nodes.join(", ")
            ),
        }
    }
}

//! Problems with BGP, global load balancing and GeoIP databases.

use super::Subject;
use super::phrase::{Phrase, described};
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::reason::{DifferenceState, RouteReason, TargetState};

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
        about Subject::new(Kind::TrafficGroup, group);
        says "no node announces {address} of traffic group {group}: {reason}",
            reason = match reason {
                Some(reason) => described(reason.describe()),
                None => phrase!("no BGP session for its address family is established"),
            };
        /// Some nodes have withdrawn an address because of a failure. Other nodes still announce it.
        RouteWithdrawn(Warning, "bgp_route_withdrawn") {
            group: String,
            address: String,
            nodes: Vec<String>,
            reason: RouteReason,
        }
        about Subject::new(Kind::TrafficGroup, group);
        says "{address} of traffic group {group} is withdrawn on {nodes}: {reason}",
            reason = described(reason.describe());
        /// A BGP session is not established.
        SessionDown(Warning, "bgp_session_down") { peer: String, nodes: Vec<String>, error: String }
        about Subject::new(Kind::BgpPeer, peer);
        says "the session with BGP peer {peer} is down on {nodes}: {error}";
        /// A BGP session is established without its BFD session, so a dead node would keep its routes for the hold time.
        BfdDown(Warning, "bfd_session_down") { peer: String, nodes: Vec<String> }
        about Subject::new(Kind::BgpPeer, peer);
        says "BFD with BGP peer {peer} is down on {nodes}, so a dead node would keep its routes for the hold \
            time; enable BFD on the router, and allow UDP port 3784 (4784 for multihop)";
        /// Nodes cannot listen on an address of a DNS zone.
        ZoneNotListening(Critical, "dns_zone_not_listening") { zone: String, nodes: Vec<String>, error: String }
        about Subject::new(Kind::DnsZone, zone);
        says "DNS zone {zone} is not served on {nodes}: {error}";
        /// All locations of a global name are down.
        NameDown(Critical, "global_name_down") { name: String, nodes: Vec<String> }
        about Subject::new(Kind::GlobalName, name);
        says "all locations of global name {name} are down, as seen by {nodes}; responses have the fallback \
            addresses, or those of all locations";
        /// A location of a global name is down.
        TargetDown(Warning, "global_target_down") {
            name: String,
            site: String,
            nodes: Vec<String>,
            state: TargetState,
        }
        about Subject::new(Kind::GlobalName, name);
        says "location {site} of global name {name} is down, as seen by {nodes}: {state}",
            state = described(state.describe());
        /// Nodes cannot exchange health and load with a node of a location.
        SiteLinkFailed(Warning, "site_link_failed") { site: String, nodes: Vec<String>, error: String }
        about Subject::new(Kind::GlobalSite, site);
        says "the link to location {site} has failed on {nodes}: {error}";
        /// A location still lists a CA that this cluster has retired by rotating its keys. Other locations that list it
        /// trust anyone who has the old keys.
        RetiredCaListed(Warning, "global_ca_retired") { site: String, fingerprint: String }
        about Subject::new(Kind::GlobalSite, site);
        says "location {site} lists a retired CA of this cluster; at every location, set its ca_fingerprints to \
              {fingerprint} only";
        /// A resource that must be equal at all locations has differed for more than 10 s, so their DNS responses can
        /// contradict each other.
        ConfigurationDiffers(Warning, "global_configuration_differs") {
            kind: Kind,
            name: String,
            site: String,
            state: DifferenceState,
        }
        about match state {
            DifferenceState::MissingHere => Subject::new(Kind::GlobalSite, site),
            _ => Subject::new(*kind, name),
        };
        says "{resource} {difference}, so DNS responses can contradict each other; apply the same \
            configuration at every location",
            resource = Phrase::Message(Message::resource(*kind, name)),
            difference = match state {
                DifferenceState::Different => phrase!("has different settings at location {site}", site),
                DifferenceState::MissingHere => phrase!("exists at location {site} but not here", site),
                DifferenceState::MissingThere => phrase!("is missing at location {site}", site),
            };
        /// A region uses countries, continents or AS numbers that a node's GeoIP databases do not have.
        RegionUnresolved(Critical, "region_unresolved") { region: String, nodes: Vec<String> }
        about Subject::new(Kind::Region, region);
        says "region {region} is incomplete on {nodes}, because no GeoIP database there has its countries, \
            continents or AS numbers; set geoip.databases in node.toml, and reload";
        /// A global name selects by distance, but a node has no GeoIP database with coordinates.
        LocationsMissing(Warning, "geoip_locations_missing") { name: String, nodes: Vec<String> }
        about Subject::new(Kind::GlobalName, name);
        says "global name {name} selects by order instead of distance on {nodes}, because no GeoIP database \
            there has coordinates; add a city database to geoip.databases in node.toml, and reload";
    }
}

//! One sample of each problem with BGP and global load balancing.

use crate::base::reason::{RouteReason, TargetState};
use crate::diagnostic::RoutingProblem;

pub(super) fn all() -> [RoutingProblem; 10] {
    let (group, address, peer) =
        (|| "anycast".to_owned(), || "192.0.2.10".to_owned(), || "tor".to_owned());
    let (name, site) = (|| "www".to_owned(), || "fra".to_owned());
    let (nodes, error) = (|| vec!["lb1".to_owned()], || "connection refused".to_owned());
    let reason = RouteReason::VirtualServerDown;
    [
        RoutingProblem::AddressUnannounced {
            group: group(),
            address: address(),
            reason: Some(reason),
        },
        RoutingProblem::RouteWithdrawn {
            group: group(),
            address: address(),
            nodes: nodes(),
            reason,
        },
        RoutingProblem::SessionDown { peer: peer(), nodes: nodes(), error: error() },
        RoutingProblem::BfdDown { peer: peer(), nodes: nodes() },
        RoutingProblem::ZoneNotListening {
            zone: "gslb".to_owned(),
            nodes: nodes(),
            error: error(),
        },
        RoutingProblem::NameDown { name: name(), nodes: nodes() },
        RoutingProblem::TargetDown {
            name: name(),
            site: site(),
            nodes: nodes(),
            state: TargetState::PoolDown,
        },
        RoutingProblem::SiteLinkFailed { site: site(), nodes: nodes(), error: error() },
        RoutingProblem::RegionUnresolved { region: "europe".to_owned(), nodes: nodes() },
        RoutingProblem::LocationsMissing { name: name(), nodes: nodes() },
    ]
}

//! Checks the routes of the node that tests an owner's listeners. If it has lost one, a failed test is its own fault.

use std::net::IpAddr;

use ballast_netlink::{Device, Netlink, Route};

use crate::serving::routes::is_in_own_subnet;

/// Whether this node's routes lead to all of these floating addresses.
pub(super) async fn lead_to(addresses: Vec<IpAddr>, devices: &[Device]) -> bool {
    if addresses.is_empty() {
        return true;
    }
    let wanted = addresses.clone();
    // The kernel can block a lookup for seconds.
    let lookup = tokio::task::spawn_blocking(move || Netlink::open()?.routes_to(&wanted)).await;
    let Ok(Ok(routes)) = lookup else { return true };
    addresses.into_iter().zip(routes).all(|(to, route)| is_intact(to, route.ok(), devices))
}

/// If the route to a directly connected subnet is missing, the default route usually takes its place.
fn is_intact(address: IpAddr, route: Option<Route>, devices: &[Device]) -> bool {
    route.is_some_and(|it| it.gateway.is_none() || !is_in_own_subnet(address, devices))
}

#[cfg(test)]
mod tests {
    use ballast_netlink::DeviceAddress;

    use super::*;

    #[test]
    fn a_neighbor_must_not_be_routed_through_a_gateway() {
        let [own, neighbor, gateway, remote] =
            [[10, 0, 0, 2], [10, 0, 0, 9], [192, 0, 2, 1], [10, 1, 0, 9]].map(IpAddr::from);
        let devices = [Device {
            index: 2,
            name: "eth1".to_owned(),
            mac: [2; 6],
            up: true,
            multicast: true,
            loopback: false,
            addresses: vec![DeviceAddress { address: own, prefix_length: 24, leased: false }],
            macvlan: None,
        }];
        let (direct, routed) =
            (Route::default(), Route { gateway: Some(gateway), ..Route::default() });
        assert!(is_intact(neighbor, Some(direct), &devices));
        assert!(is_intact(remote, Some(routed), &devices));
        assert!(!is_intact(neighbor, Some(routed), &devices));
        assert!(!is_intact(neighbor, None, &devices));
    }
}

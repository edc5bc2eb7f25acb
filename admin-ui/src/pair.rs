//! The traffic groups of an active-active pair.

use std::net::IpAddr;

use serde_json::{Value, json};

pub(crate) const GROUPS: [&str; 2] = ["floating-1", "floating-2"];

/// Each group returns to its own node after a failure. Its VRID is the last byte of its address, so that two pairs on
/// one network are unlikely to have the same.
pub(crate) fn declaration(nodes: &[String; 2], addresses: [IpAddr; 2]) -> Value {
    let mut ids = addresses.map(|address| match address {
        IpAddr::V4(it) => it.octets()[3].max(1),
        IpAddr::V6(it) => it.octets()[15].max(1),
    });
    if ids[0] == ids[1] {
        ids[1] = ids[0] % u8::MAX + 1;
    }
    let groups = [0, 1].map(|at| {
        json!({ "name": GROUPS[at], "spec": {
            "virtual_router_id": ids[at],
            "addresses": [{ "address": addresses[at].to_string() }],
            "nodes": [nodes[at], nodes[1 - at]],
            "failback": { "enabled": true },
        }})
    });
    json!({ "traffic_groups": groups })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_groups_prefer_different_nodes_and_have_different_valid_vrids() {
        for (addresses, expected) in [
            (["192.0.2.80", "192.0.2.81"], [80, 81]),
            (["10.0.0.255", "10.0.1.255"], [255, 1]),
            (["2001:db8::100", "2001:db8::1"], [1, 2]),
        ] {
            let made = declaration(
                &["a", "b"].map(str::to_owned),
                addresses.map(|it| it.parse().unwrap()),
            );
            let field =
                |name: &str| json!([0, 1].map(|at| &made["traffic_groups"][at]["spec"][name]));
            assert_eq!(field("virtual_router_id"), json!(expected));
            assert_eq!(field("nodes"), json!([["a", "b"], ["b", "a"]]));
        }
    }
}

//! Warns about changes to floating addresses after which clients, or the responses to a SNAT address, no longer reach a node.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ballast_model::plan::Warning;
use ballast_model::{Config, Kind, VirtualServerSpec, message};

/// The traffic group of each floating address.
type Groups<'a> = BTreeMap<IpAddr, &'a str>;

pub(crate) fn warnings(before: &Config, after: &Config) -> Vec<Warning> {
    if before.traffic_groups.is_same(&after.traffic_groups)
        && before.virtual_servers.is_same(&after.virtual_servers)
    {
        return Vec::new();
    }
    let (were, are) = (before.groups_by_address(), after.groups_by_address());
    let mut warnings = Vec::new();
    for server in after.virtual_servers.iter().filter(|it| it.spec.enabled) {
        let warn = |code, message| Warning::about(code, Kind::VirtualServer, &server.name, message);
        let former = before.virtual_servers.get(&server.name).map(|it| &it.spec);
        let former = former.filter(|it| it.enabled);
        let mut addresses = server.spec.addresses.iter();
        if let Some(address) = addresses.find(|it| were.contains_key(it) && !are.contains_key(it)) {
            let message = message!(
                "warning.floating_address_removed",
                "its address {address} will no longer be in a traffic group, so clients cannot connect to it",
                address
            );
            warnings.push(warn("floating_address_removed", message));
        }
        // Open connections keep the address that they started with.
        let used: BTreeSet<_> =
            former.into_iter().chain([&server.spec]).flat_map(sources).collect();
        for address in used.into_iter().filter(|it| were.contains_key(it) && !are.contains_key(it))
        {
            let message = message!(
                "rejection.referenced",
                "{resource} is in use by {referrers}",
                resource = address,
                referrers = "packets.source_addresses"
            );
            warnings.push(warn("snat_address_removed", message));
        }
        let known = former.map(|it| groups_without_source(it, &were)).unwrap_or_default();
        for group in &groups_without_source(&server.spec, &are) - &known {
            let message = message!(
                "warning.snat_address_in_other_group",
                "none of packets.source_addresses is in traffic group {group}, so connections fail \
                 while the groups are on different nodes; add an address of {group} to the list",
                group
            );
            warnings.push(warn("snat_address_in_other_group", message));
        }
    }
    warnings
}

fn sources(server: &VirtualServerSpec) -> &[IpAddr] {
    if server.mode.forwards_packets() { &server.packet_settings().source_addresses } else { &[] }
}

/// The groups that have an address of the virtual server, while its SNAT addresses of that family are all in other groups.
fn groups_without_source<'a>(server: &VirtualServerSpec, groups: &Groups<'a>) -> BTreeSet<&'a str> {
    let lacking = server.addresses.iter().filter_map(|address| {
        let own = *groups.get(address)?;
        let sources = sources(server).iter().filter(|it| it.is_ipv4() == address.is_ipv4());
        let are_elsewhere = sources.map(|it| groups.get(it).is_some_and(|group| *group != own));
        are_elsewhere.min()?.then_some(own)
    });
    lacking.collect()
}

#[cfg(test)]
mod tests {
    use ballast_model::Edit;
    use ballast_model::json::read_draft;
    use serde_json::json;

    use super::*;

    /// A virtual server at .1, with these last octets in the groups `a` and `b` and in `source_addresses`.
    fn config(a: &[u8], b: &[u8], sources: &[u8]) -> Config {
        let ip = |last: &u8| format!("192.0.2.{last}");
        let group = |id: u8, lasts: &[u8]| {
            let addresses: Vec<_> = lasts.iter().map(|it| json!({ "address": ip(it) })).collect();
            json!({ "virtual_router_id": id, "addresses": addresses })
        };
        let packets = json!({ "source_addresses": sources.iter().map(ip).collect::<Vec<_>>() });
        let specs = [
            (Kind::Pool, "a", json!({})),
            (Kind::TrafficGroup, "a", group(1, a)),
            (Kind::TrafficGroup, "b", group(2, b)),
            (
                Kind::VirtualServer,
                "a",
                json!({ "protocol": "tcp", "mode": "nat", "addresses": ["192.0.2.1"], "ports": [80], "pool": "a", "packets": packets }),
            ),
        ];
        let edits = specs.map(|(kind, name, spec)| {
            Edit::put(read_draft(kind, json!({ "name": name, "spec": spec }), "").unwrap(), name)
        });
        Config::default().edited(&edits, 1, 1).unwrap()
    }

    #[test]
    fn only_the_removal_of_a_snat_address_is_reported() {
        let before = config(&[1, 2, 3], &[9], &[2]);
        assert!(warnings(&before, &config(&[1, 2], &[9], &[2])).is_empty());
        assert!(warnings(&before, &config(&[1, 2, 3], &[9], &[3])).is_empty());
        assert_eq!(warnings(&before, &config(&[1, 3], &[9], &[2])).len(), 1);
        assert_eq!(warnings(&before, &config(&[1, 3], &[9], &[3])).len(), 1, "open connections");
    }

    #[test]
    fn the_removal_of_a_virtual_servers_address_is_reported() {
        assert_eq!(warnings(&config(&[1, 2], &[9], &[2]), &config(&[2], &[9], &[2])).len(), 1);
    }

    #[test]
    fn a_group_needs_a_snat_address_of_its_own() {
        let (before, split) = (config(&[1, 2], &[9], &[2]), config(&[1, 2], &[9], &[9]));
        assert_eq!(warnings(&before, &split).len(), 1);
        assert!(warnings(&before, &config(&[1, 2], &[9], &[2, 9])).is_empty());
        assert!(warnings(&split, &config(&[1, 2, 3], &[9], &[9])).is_empty(), "nothing is new");
    }
}

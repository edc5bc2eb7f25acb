//! Warns when an address leaves the traffic groups while a virtual server uses it for SNAT. No node would then respond to
//! ARP for it, so connections fail once the members' neighbor entries expire.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ballast_model::plan::Warning;
use ballast_model::{Config, Kind, message};

pub(crate) fn removed_addresses(before: &Config, after: &Config) -> Vec<Warning> {
    if before.traffic_groups.is_same(&after.traffic_groups) {
        return Vec::new();
    }
    let floating = |config: &Config| -> BTreeSet<IpAddr> {
        config
            .traffic_groups
            .iter()
            .flat_map(|it| &it.spec.addresses)
            .map(|it| it.address)
            .collect()
    };
    let removed = &floating(before) - &floating(after);
    let mut warnings = Vec::new();
    for server in
        after.virtual_servers.iter().filter(|it| it.spec.enabled && it.spec.mode.forwards_packets())
    {
        let settings = server.spec.packet_settings();
        for address in settings.source_addresses.iter().filter(|it| removed.contains(it)) {
            let message = message!(
                "rejection.referenced",
                "{resource} is in use by {referrers}",
                resource = address,
                referrers = "packets.source_addresses"
            );
            warnings.push(Warning::about(
                "snat_address_removed",
                Kind::VirtualServer,
                &server.name,
                message,
            ));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use ballast_model::Edit;
    use ballast_model::json::read_draft;
    use serde_json::json;

    use super::*;

    fn config(addresses: &[&str]) -> Config {
        let addresses: Vec<_> = addresses.iter().map(|it| json!({ "address": it })).collect();
        let packets = json!({ "source_addresses": ["192.0.2.2"] });
        let specs = [
            (Kind::Pool, json!({})),
            (Kind::TrafficGroup, json!({ "virtual_router_id": 1, "addresses": addresses })),
            (
                Kind::VirtualServer,
                json!({ "protocol": "tcp", "mode": "nat", "addresses": ["192.0.2.1"], "ports": [80], "pool": "a", "packets": packets }),
            ),
        ];
        let edits = specs.map(|(kind, spec)| {
            Edit::put(read_draft(kind, json!({ "name": "a", "spec": spec }), "").unwrap(), "uid")
        });
        Config::default().edited(&edits, 1, 1).unwrap()
    }

    #[test]
    fn only_the_removal_of_a_snat_address_is_reported() {
        let before = config(&["192.0.2.1", "192.0.2.2", "192.0.2.3"]);
        assert!(removed_addresses(&before, &config(&["192.0.2.1", "192.0.2.2"])).is_empty());
        assert_eq!(removed_addresses(&before, &config(&["192.0.2.1", "192.0.2.3"])).len(), 1);
    }
}

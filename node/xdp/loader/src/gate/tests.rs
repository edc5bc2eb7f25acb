use ballast_model::{AnyDraft, Edit, Kind, testing};
use serde_json::json;

use super::*;

#[test]
fn a_ban_covers_only_what_its_virtual_server_serves() {
    let edits = [("all", "0.0.0.0", 80), ("other", "192.0.2.2", 81), ("ssh", "0.0.0.0", 22)].map(
        |(name, address, port)| {
            let spec =
                json!({"protocol": "http", "addresses": [address], "ports": [port], "pool": "web"});
            (Kind::VirtualServer, name, spec)
        },
    );
    let edits = [(Kind::Pool, "web", json!({}))].into_iter().chain(edits);
    let config = testing::config(edits.map(|(kind, name, spec)| {
        Edit::put(AnyDraft::from_value(kind, json!({"name": name, "spec": spec})).unwrap(), name)
    }));
    let ban = |name| {
        (
            config.virtual_servers.get(name).unwrap().uid.clone(),
            vec![("10.0.0.0/8".parse().unwrap(), 1)],
        )
    };
    let own_addresses = ["192.0.2.1", "2001:db8::1"].map(|it| it.parse().unwrap()).into();
    let mut inputs = Inputs {
        config: &config,
        bans: ["all", "ssh"].map(ban).into(),
        unbound: &["ssh".into()],
        own_addresses,
    };
    let mut gate = Gate::default();
    let targets = gate
        .content(&inputs)
        .targets
        .into_keys()
        .map(|it| (IpAddr::from(it.data.address), it.data.port));
    assert_eq!(targets.collect::<Vec<_>>(), [([192, 0, 2, 1].into(), [0, 80])]);
    inputs.bans.clear();
    assert!(gate.content(&inputs).targets.is_empty());
}

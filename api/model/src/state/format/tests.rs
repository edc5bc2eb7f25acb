use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::*;
use crate::api::problem::Problem;
use crate::base::kind::Kind;
use crate::config::AnyDraft;
use crate::state::Cluster;
use crate::testing;

fn put(kind: Kind, name: &str, spec: &Value) -> Edit {
    let document = json!({ "name": name, "spec": spec });
    Edit::put(AnyDraft::from_value(kind, document).unwrap(), "uid")
}

fn node(name: &str, node_id: u64) -> Edit {
    let address = "10.0.0.1:7400";
    let spec = json!({ "node_id": node_id, "role": "traffic", "cluster_address": address });
    put(Kind::Node, name, &spec)
}

#[test]
fn what_a_member_does_not_know_is_refused_with_the_members_to_upgrade() {
    let config = testing::config([node("lb1", 1), node("lb2", 2)]);
    let mut state = State { config, ..State::default() };
    let added = [Added {
        since: 1,
        kind: Kind::Pool,
        pointer: "/spec/members",
        is_used: |members| members.as_array().is_some_and(|list| !list.is_empty()),
    }];
    let uses =
        [put(Kind::Pool, "p", &json!({ "members": [{ "address": "10.0.0.1", "port": 80 }] }))];
    let refused = |state: &State| match state.check_known(&uses, &added) {
        Err(rejection) => Problem::from(rejection).detail,
        Ok(()) => String::new(),
    };
    let told =
        |names| format!("/spec/members is not supported by {names} yet; upgrade all nodes first");
    assert_eq!(refused(&state), told("lb1, lb2"));
    let with = |formats| Cluster { formats: BTreeMap::from(formats), ..Cluster::default() }.into();
    state.cluster = with([(1, 1), (2, 0)]);
    assert_eq!(refused(&state), told("lb2"));
    let others =
        [put(Kind::Pool, "p", &json!({})), put(Kind::Region, "r", &json!({ "cidrs": [] }))];
    assert_eq!(state.check_known(&others, &added), Ok(()));
    state.cluster = with([(1, 1), (2, 1)]);
    assert_eq!(refused(&state), "");
}

#[test]
fn this_version_reads_all_that_it_lists() {
    let moved = CommandBody::MoveNode {
        node_id: 1,
        cluster_address: String::new(),
        api_addresses: Vec::new(),
    };
    let refusals = CommandBody::RecordRefusals { refusals: Vec::new() };
    let since = ADDED.iter().map(|added| added.since).chain([moved.since(), refusals.since()]);
    let since = since.chain(added_fields().into_iter().map(|added| added.since));
    assert_eq!(since.max().unwrap_or_default(), FORMAT);
}

/// What nodes of the first release are sent. A field that was added later must not show up here: they
/// could not read resources that don't even use it.
#[test]
fn what_uses_nothing_new_is_written_as_ever() {
    let documents = [
        (Kind::Certificate, json!({ "chain_pem": "" })),
        (Kind::IdentityProvider, json!({})),
        (Kind::JwtProvider, json!({ "jwks_url": "https://login.example.com/keys" })),
        (Kind::Monitor, json!({ "type": "tcp" })),
        (Kind::Monitor, json!({ "type": "http" })),
        (Kind::Node, json!({ "node_id": 1, "role": "traffic", "cluster_address": "a:7400" })),
        (Kind::Policy, json!({ "rules": [{ "name": "r", "action": { "pool": "p" } }] })),
        (Kind::Pool, json!({ "members": [{ "address": "10.0.0.1", "port": 80 }], "tls": {} })),
        (Kind::Region, json!({ "cidrs": [] })),
        (Kind::Token, json!({ "role": "viewer" })),
        (
            Kind::TrafficGroup,
            json!({ "virtual_router_id": 1, "addresses": [], "advert_interval_ms": 200 }),
        ),
        (Kind::User, json!({ "role": "viewer" })),
        (
            Kind::VirtualServer,
            json!({ "protocol": "https", "addresses": [], "ports": [], "pool": "p", "tls": {} }),
        ),
        (Kind::AcmeAccount, json!({ "directory_url": "https://ca.example.com/directory" })),
    ];
    // Those nodes are never sent these kinds.
    let mut kinds = Kind::ALL.iter().filter(|kind| kind.since() < OPERATIONS);
    assert!(kinds.all(|kind| documents.iter().any(|(listed, _)| listed == kind)));
    insta::assert_json_snapshot!(documents.map(|(kind, spec)| put(kind, "a", &spec)));
}

#[test]
fn least_connections_in_a_kernel_mode_waits_for_all_nodes() {
    let pool = |algorithm: &str| {
        let members = json!([{ "address": "10.0.0.9", "port": 80 }]);
        put(Kind::Pool, "p", &json!({ "members": members, "algorithm": algorithm }))
    };
    let server = |mode: &str| {
        let spec = json!({ "mode": mode, "protocol": "tcp", "addresses": ["192.0.2.1"], "ports": [80], "pool": "p" });
        put(Kind::VirtualServer, "v", &spec)
    };
    let refused = |stored: [Edit; 2], edits: &[Edit], format| {
        let config = testing::config([node("lb1", 1), node("lb2", 2)].into_iter().chain(stored));
        let formats = BTreeMap::from([(1, FORMAT), (2, format)]);
        let cluster = Cluster { formats, ..Cluster::default() }.into();
        match (State { config, cluster, ..State::default() }).check_known(edits, ADDED) {
            Err(Rejection::NotUnderstood { errors }) => {
                assert!(errors[0].message.contains("not supported by lb2 yet"), "{errors:?}");
                errors.into_iter().map(|error| error.pointer).collect()
            }
            other => other.map(|()| String::new()).unwrap(),
        }
    };
    let least = || pool("least_connections");
    for mode in ["nat", "dr", "tunnel"] {
        let kernel = || [pool("random"), server(mode)];
        assert_eq!(refused(kernel(), &[least()], PACKETS), "/spec/algorithm");
        assert_eq!(refused([least(), server("proxy")], &[server(mode)], PACKETS), "/spec/mode");
        assert_eq!(refused(kernel(), &[least(), server("proxy")], PACKETS), "");
        assert_eq!(refused(kernel(), &[least()], OPERATIONS), "");
    }
}

#[test]
fn an_old_process_gets_everything_but_the_settings_that_it_does_not_know() {
    let members = json!([{ "name": "a", "address": "10.0.0.9", "port": 80 }]);
    let names = json!([{ "host": "web.example", "port": 80, "missing_max_s": 60 }]);
    let pool = json!({ "members": members, "dns_members": names, "on_member_down": "reset" });
    let addresses = json!([{ "address": "192.0.2.1", "network": "back" }]);
    let group = json!({ "virtual_router_id": 1, "addresses": addresses });
    let config =
        testing::config([put(Kind::Pool, "p", &pool), put(Kind::TrafficGroup, "g", &group)]);
    let mut state = State { config, ..State::default() };
    let removed =
        declared::remove_newer(Kind::TrafficGroup, &mut json!({ "spec": group }), PACKETS);
    assert_eq!(removed, [("/spec/addresses/0/network".to_owned(), OPERATIONS)]);
    assert_eq!(state.for_format(OPERATIONS).unwrap(), json!(state));
    for format in 0..OPERATIONS {
        let reduced = state.for_format(format).unwrap();
        let text = reduced.to_string();
        assert!(!text.contains("on_member_down") && !text.contains("network"), "{text}");
        assert_eq!(text.contains("missing_max_s"), format > 0, "{text}");
        let config = serde_json::from_value::<State>(reduced).unwrap().config;
        assert_eq!(config.pools.get("p").unwrap().spec.dns_members[0].host, "web.example");
        assert_eq!(config.traffic_groups.get("g").unwrap().spec.addresses.len(), 1);
    }

    let revision = |state: &State| {
        state.for_format(PACKETS).unwrap()["config"]["pools"][0]["revision"].as_u64().unwrap()
    };
    let before = revision(&state);
    assert_eq!(revision(&state), before);
    let offline = serde_json::from_value(json!({ "admin_state": "forced_offline" })).unwrap();
    state.config.overlay_member("p", "a", offline);
    assert_ne!(revision(&state), before);
}

#[test]
fn a_newer_variant_is_removed_with_its_field_and_each_setting_is_reported_once() {
    let remove = |kind, spec: Value| {
        let mut resource = json!({ "spec": spec });
        let removed = declared::remove_newer(kind, &mut resource, PACKETS);
        (removed.into_iter().map(|it| it.0).collect::<Vec<_>>().join(" "), resource["spec"].take())
    };
    let members = json!([{ "weight": 1 }, { "opt_out": ["tls"] }, { "opt_out": ["tls"] }]);
    let pool = json!({ "algorithm": "adaptive", "members": members, "protocol": "http2" });
    let kept = json!({ "members": [{ "weight": 1 }, {}, {}], "protocol": "http2" });
    assert_eq!(
        remove(Kind::Pool, pool),
        ("/spec/algorithm /spec/members/1/opt_out".to_owned(), kept)
    );
    let server = json!({ "mode": "nat", "persistence": { "type": "variable", "name": "a" } });
    let kept = json!({ "mode": "nat" });
    assert_eq!(remove(Kind::VirtualServer, server), ("/spec/persistence".to_owned(), kept));
}

/// Nodes of a released format cannot read a field that is added to it afterward. A new field needs the newest format.
#[test]
fn the_released_formats_gain_no_fields() {
    let released = added_fields().into_iter().filter(|it| it.since <= OPERATIONS);
    let declared: std::collections::BTreeSet<_> = released.map(|it| it.declared_as).collect();
    assert_eq!(declared.len(), 91, "use `since = {FORMAT}` for the new field");
}

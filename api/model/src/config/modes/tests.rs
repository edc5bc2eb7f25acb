use serde_json::{Value, json};

use super::*;
use crate::config::AnyDraft;
use crate::spec::policy::RegionSpec;
use crate::testing;

fn put(kind: Kind, name: &str, spec: &Value) -> Edit {
    let draft = AnyDraft::from_value(kind, json!({ "name": name, "spec": spec })).unwrap();
    Edit::put(draft, format!("uid-{name}"))
}

fn pool(fields: Value) -> Edit {
    let mut spec = json!({ "members": [{ "address": "10.0.0.1", "port": 80 }] });
    let Value::Object(fields) = fields else { panic!("an object") };
    spec.as_object_mut().unwrap().extend(fields);
    put(Kind::Pool, "p", &spec)
}

fn server(fields: Value) -> Edit {
    let mut spec = json!({
        "mode": "nat", "protocol": "tcp", "addresses": ["192.0.2.1"], "ports": [80], "pool": "p",
    });
    let Value::Object(fields) = fields else { panic!("an object") };
    spec.as_object_mut().unwrap().extend(fields);
    put(Kind::VirtualServer, "v", &spec)
}

/// Returns the pointer and message of each error.
fn faults(config: &Config, edits: &[Edit]) -> Vec<(String, String)> {
    match config.edited(edits, 2, 0).and_then(|next| next.check_newer_rules(config, edits)) {
        Ok(()) => Vec::new(),
        Err(Rejection::Invalid { errors }) => {
            errors.into_iter().map(|error| (error.pointer, error.message)).collect()
        }
        Err(other) => panic!("{other:?}"),
    }
}

#[test]
fn incompatible_pool_is_rejected_when_editing_the_pool_or_the_virtual_server() {
    let empty = Config::default();
    let config = empty.edited(&[pool(json!({})), server(json!({}))], 1, 0).unwrap();
    for (fields, field) in [
        (json!({ "algorithm": "least_time" }), "algorithm"),
        (json!({ "algorithm": "p2c" }), "algorithm"),
        (
            json!({ "algorithm": "consistent_hash", "consistent_hash": { "key": { "type": "path" } } }),
            "consistent_hash",
        ),
        (
            json!({ "algorithm": "consistent_hash", "consistent_hash": { "load_excess_percent": 5 } }),
            "consistent_hash",
        ),
        (json!({ "tls": {} }), "tls"),
        (json!({ "send_proxy_protocol": "v2" }), "send_proxy_protocol"),
        (json!({ "protocol": "http2" }), "protocol"),
        (json!({ "queue": {} }), "queue"),
        (json!({ "lenient_responses": true }), "lenient_responses"),
        (json!({ "source_addresses": ["192.0.2.77"] }), "source_addresses"),
        (json!({ "members": [{ "address": "2001:db8::1", "port": 80 }] }), "members"),
    ] {
        let of_pool = faults(&config, &[pool(fields.clone())]);
        let [(pointer, message)] = of_pool.try_into().unwrap();
        assert_eq!(pointer, format!("/spec/{field}"), "{fields}");
        let why =
            message.strip_prefix("is incompatible with virtual server v in mode nat: ").unwrap();
        let of_server = faults(&empty, &[pool(fields), server(json!({}))]);
        let expected = format!("refers to pool p, which is incompatible with mode nat: {why}");
        assert_eq!(of_server, [("/spec/pool".to_owned(), expected)]);
    }
    for algorithm in
        ["round_robin", "least_connections", "random", "source_hash", "consistent_hash"]
    {
        let found = faults(&config, &[pool(json!({ "algorithm": algorithm }))]);
        assert!(found.is_empty(), "{found:?}");
    }
    let both = [pool(json!({ "tls": {} })), server(json!({ "mode": "proxy" }))];
    assert!(faults(&config, &both).is_empty());
}

#[test]
fn member_port_must_match_in_modes_without_port_translation() {
    let empty = Config::default();
    let other = || pool(json!({ "members": [{ "address": "10.0.0.1", "port": 8080 }] }));
    for (fields, is_fine) in [
        (json!({ "mode": "nat" }), true),
        (json!({ "mode": "dr" }), false),
        (json!({ "mode": "tunnel" }), false),
        (json!({ "mode": "dr", "ports": [8080] }), true),
        (json!({ "mode": "dr", "translate_port": false }), true),
    ] {
        let found = faults(&empty, &[other(), server(fields.clone())]);
        assert_eq!(found.is_empty(), is_fine, "{fields}: {found:?}");
    }
    let ipv6 = json!({ "mode": "tunnel", "addresses": ["2001:db8::9"] });
    assert!(faults(&empty, &[pool(json!({})), server(ipv6.clone())]).is_empty(), "IPv6 in IPv4");
    let mut routed = ipv6;
    routed["mode"] = json!("dr");
    assert_eq!(faults(&empty, &[pool(json!({})), server(routed)]).len(), 1);
}

#[test]
fn virtual_server_cannot_take_the_ports_of_a_node() {
    let spec = json!({
        "node_id": 1, "role": "traffic", "cluster_address": "10.0.0.1:7400",
        "api_addresses": ["10.0.0.1:7443", "lb1.example.com:7443"],
    });
    let config = testing::config([put(Kind::Node, "lb1", &spec), pool(json!({}))]);
    let at = |fields: Value| {
        let found = faults(&config, &[server(fields)]);
        found.into_iter().map(|(pointer, _)| pointer).collect::<Vec<_>>()
    };
    let own = |ports: &[u16]| json!({ "addresses": ["10.0.0.1"], "ports": ports });
    assert_eq!(at(own(&[80])), [""; 0]);
    assert_eq!(at(own(&[7400])), ["/spec/addresses"]);
    assert_eq!(at(own(&[7443])), ["/spec/addresses"]);
    let sources = |address: &str| json!({ "packets": { "source_addresses": [address] } });
    assert_eq!(at(sources("192.0.2.7")), [""; 0]);
    assert_eq!(at(sources("10.0.0.1")), ["/spec/packets/source_addresses/0"]);
}

#[test]
fn traffic_node_cannot_be_a_member_in_dr_or_tunnel_mode() {
    let node = |role: &str| {
        let spec = json!({
            "node_id": 1, "role": role, "cluster_address": "10.0.0.1:7400", "api_addresses": ["10.0.0.1:7443"],
        });
        put(Kind::Node, "lb1", &spec)
    };
    let elsewhere = || pool(json!({ "members": [{ "address": "10.0.0.2", "port": 80 }] }));
    for (role, mode, is_refused) in [
        ("traffic", "dr", true),
        ("traffic", "tunnel", true),
        ("traffic", "nat", false),
        ("witness", "dr", false),
    ] {
        let server = || server(json!({ "mode": mode }));
        let of_server = faults(&testing::config([node(role), pool(json!({}))]), &[server()]);
        let of_pool =
            faults(&testing::config([node(role), elsewhere(), server()]), &[pool(json!({}))]);
        let stored = testing::config([node(role), pool(json!({})), server()]);
        assert_eq!(faults(&stored, &[pool(json!({ "algorithm": "random" })), server()]), []);
        for found in [of_server, of_pool] {
            assert_eq!(found.len(), usize::from(is_refused), "{role} {mode}: {found:?}");
            assert!(
                found.iter().all(|(_, why)| why.contains("is an address of node lb1")),
                "{found:?}"
            );
        }
    }
}

#[test]
fn networks_of_all_lists_are_bounded_and_equal_lists_count_once() {
    let names: Vec<String> = (0..10).map(|i| format!("r{i}")).collect();
    let region = |name: &String| {
        let cidrs = vec!["192.0.2.0/24".parse().unwrap(); 100_000];
        Edit::put(AnyDraft::Region(Draft::new(name, RegionSpec::new(cidrs))), format!("uid-{name}"))
    };
    let mut edits = vec![pool(json!({}))];
    edits.extend(names.iter().map(region));
    let denying = |name: &str, port: u16, regions: &[String]| {
        let spec = json!({
            "mode": "nat", "protocol": "tcp", "addresses": ["192.0.2.1"], "ports": [port], "pool": "p",
            "packets": { "deny_regions": regions },
        });
        put(Kind::VirtualServer, name, &spec)
    };
    edits.extend([denying("a", 1, &names), denying("b", 2, &names)]);
    let config = Config::default().edited(&edits, 1, 0).unwrap();
    let more = config.edited(&[denying("c", 3, &names[..1])], 2, 0);
    assert!(matches!(more, Err(Rejection::TooMany { .. })), "{more:?}");
}

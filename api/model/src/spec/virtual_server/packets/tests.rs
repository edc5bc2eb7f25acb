use serde_json::{Value, json};

use super::*;
use crate::base::resource::Spec as _;

/// Returns the error pointers for a minimal virtual server with these additional fields.
fn faults(fields: Value) -> Vec<String> {
    let mut document = json!({
        "mode": "nat", "protocol": "tcp", "addresses": ["192.0.2.1"], "ports": [80], "pool": "p",
    });
    let Value::Object(fields) = fields else { panic!("an object") };
    document.as_object_mut().unwrap().extend(fields);
    let spec: VirtualServerSpec = serde_json::from_value(document).unwrap();
    let mut errors = FieldErrors::default();
    spec.validate(&mut errors);
    errors.into_vec().into_iter().map(|error| error.pointer).collect()
}

#[test]
fn kernel_modes_require_tcp_or_udp_and_specific_addresses() {
    for (protocol, expected) in
        [("tcp", ""), ("udp", ""), ("http", "/mode"), ("tls_passthrough", "/mode")]
    {
        for mode in ["nat", "dr", "tunnel"] {
            let found = faults(json!({ "mode": mode, "protocol": protocol })).join(" ");
            assert_eq!(found, expected, "{mode} {protocol}");
        }
    }
    assert_eq!(faults(json!({ "mode": "proxy", "packets": {} })), ["/packets"]);
    assert_eq!(faults(json!({ "addresses": ["192.0.2.1", "0.0.0.0", "::"] })).len(), 2);
}

#[test]
fn full_port_range_is_allowed_only_in_kernel_modes() {
    let all = json!({ "ports": [], "port_ranges": ["1-65535"] });
    assert_eq!(faults(all.clone()), [""; 0]);
    let mut by_proxy = all.clone();
    by_proxy["mode"] = json!("proxy");
    assert_eq!(faults(by_proxy), ["/port_ranges"]);
    let mut direct = all;
    direct["mode"] = json!("dr");
    assert_eq!(faults(direct.clone()), ["/translate_port"]);
    direct["translate_port"] = json!(false);
    assert_eq!(faults(direct), [""; 0]);
}

#[test]
fn settings_that_need_a_proxied_connection_are_rejected() {
    let accept = json!({ "accept_proxy_protocol": { "trusted_sources": ["10.0.0.0/8"] } });
    for (fields, at) in [
        (accept, "/accept_proxy_protocol"),
        (json!({ "queue_priority": 1 }), "/queue_priority"),
        (
            json!({ "source_limits": { "connection_max_count": 9 } }),
            "/source_limits/connection_max_count",
        ),
        (json!({ "tcp": { "lifetime_max_ms": 5_000 } }), "/tcp/lifetime_max_ms"),
        (json!({ "protocol": "udp", "udp": { "responses": 1 } }), "/udp/responses"),
    ] {
        assert_eq!(faults(fields.clone()), [at], "{fields}");
    }
    let fine = json!({
        "source_limits": { "connection_rate_per_s": 9 }, "connection_limit": 10_000,
        "persistence": { "type": "source" },
    });
    assert_eq!(faults(fine), [""; 0]);
    assert_eq!(faults(json!({ "protocol": "udp", "udp": { "responses": 0 } })), [""; 0]);
}

#[test]
fn settings_are_bounded() {
    let packets = |packets: Value| faults(json!({ "packets": packets }));
    assert_eq!(
        packets(json!({
            "source_addresses": ["192.0.2.7"], "syn_cookies": "always", "half_open_max_count": 16,
            "deny_regions": ["a"], "allow_regions": ["a"], "packet_rate_per_s": 1,
            "packet_burst_count": 2, "region_pools": [{ "region": "a", "pool": "p" }],
        })),
        [""; 0]
    );
    let twice = json!([{ "region": "a", "pool": "p" }, { "region": "a", "pool": "q" }]);
    for (bad, at) in [
        (json!({ "source_addresses": ["0.0.0.0"] }), "source_addresses/0"),
        (json!({ "source_addresses": ["192.0.2.7", "192.0.2.7"] }), "source_addresses/1"),
        (json!({ "source_addresses": ["2001:db8::7"] }), "source_addresses"),
        (json!({ "tunnel": "gue" }), "tunnel"),
        (json!({ "gue_port": 0 }), "gue_port"),
        (json!({ "half_open_max_count": 15 }), "half_open_max_count"),
        (json!({ "deny_regions": ["a", "a"] }), "deny_regions/1"),
        (json!({ "region_pools": twice }), "region_pools/1"),
        (json!({ "packet_rate_per_s": 0 }), "packet_rate_per_s"),
        (json!({ "packet_burst_count": 5 }), "packet_burst_count"),
    ] {
        assert_eq!(packets(bad.clone()), [format!("/packets/{at}")], "{bad}");
    }
    let sources = json!({ "mode": "dr", "packets": { "source_addresses": ["192.0.2.7"] } });
    assert_eq!(faults(sources), ["/packets/source_addresses"]);
    let cookies = json!({ "protocol": "udp", "packets": { "syn_cookies": "always" } });
    assert_eq!(faults(cookies), ["/packets/syn_cookies"]);
}

#[test]
fn regions_and_pools_are_listed_as_references() {
    let spec: VirtualServerSpec = serde_json::from_value(json!({
        "mode": "nat", "protocol": "tcp", "addresses": ["192.0.2.1"], "ports": [80], "pool": "p",
        "packets": {
            "deny_regions": ["bots"], "allow_regions": ["eu"],
            "region_pools": [{ "region": "asia", "pool": "far" }],
        },
    }))
    .unwrap();
    let found: Vec<_> = spec
        .references()
        .into_iter()
        .map(|reference| format!("{} {}", reference.pointer, reference.target))
        .collect();
    assert_eq!(
        found,
        [
            "/spec/pool pools/p",
            "/spec/packets/deny_regions/0 regions/bots",
            "/spec/packets/allow_regions/0 regions/eu",
            "/spec/packets/region_pools/0/region regions/asia",
            "/spec/packets/region_pools/0/pool pools/far",
        ]
    );
}

#[test]
fn omitted_fields_have_their_defaults() {
    let read: PacketSettings = serde_json::from_value(json!({})).unwrap();
    assert_eq!(read, PacketSettings::DEFAULT);
    let written = serde_json::to_value(&read).unwrap();
    let defaults = json!({
        "tunnel": "ip", "gue_port": 6080, "syn_cookies": "auto", "half_open_max_count": 4096,
    });
    assert_eq!(written, defaults);
    let server = VirtualServerSpec::new(Protocol::Tcp, "192.0.2.1:80".parse().unwrap(), "p");
    assert!(serde_json::to_value(server).unwrap().get("packets").is_none(), "older nodes read it");
}

use proptest::prelude::*;
use serde_json::json;

use super::*;

fn shortest(kind: Kind, spec: &Value) -> Value {
    let document = json!({ "name": "a", "spec": spec });
    let whole = normalize(kind, document).unwrap();
    let shorter = Defaults::default().leave_out(kind, &whole);
    assert_eq!(normalize(kind, shorter.clone()), Some(whole));
    shorter["spec"].clone()
}

#[test]
fn only_non_default_fields_remain() {
    for (kind, spec) in [
        (Kind::Monitor, json!({ "type": "tcp" })),
        (Kind::Region, json!({ "cidrs": ["10.0.0.0/8"] })),
        (Kind::Policy, json!({ "rules": [{ "name": "r", "action": { "pool": "p" } }] })),
        (
            Kind::VirtualServer,
            json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [80], "pool": "p",
                    "http": { "via": false, "response_timeout_ms": 5_000 } }),
        ),
    ] {
        assert_eq!(shortest(kind, &spec), spec);
    }
}

#[test]
fn explicit_member_states_are_kept() {
    let member = json!({ "address": "10.0.0.1", "port": 80, "admin_state": "enabled" });
    assert_eq!(
        shortest(Kind::Pool, &json!({ "members": [member] })),
        json!({ "members": [member] })
    );
}

/// Generates virtual server specs with a mix of default and non-default values.
fn server() -> impl Strategy<Value = Value> {
    let http = (any::<bool>(), any::<bool>(), 1_000..70_000_u64, 8..200_u16);
    let persistence = prop_oneof![
        Just(json!({ "type": "none" })),
        Just(json!({ "type": "source" })),
        Just(json!({ "type": "cookie" })),
    ];
    (http, persistence, any::<bool>(), -2..2_i8).prop_map(|(http, persistence, enabled, priority)| {
        json!({
            "protocol": "http", "addresses": ["10.0.0.1"], "ports": [80, 81], "pool": "p", "enabled": enabled,
            "queue_priority": priority, "persistence": persistence,
            "http": { "http2": http.0, "via": http.1, "response_timeout_ms": http.2, "header_max_count": http.3 },
        })
    })
}

proptest! {
    #[test]
    fn shortened_document_is_equivalent(specs in prop::collection::vec(server(), 1..6)) {
        let mut defaults = Defaults::default();
        for spec in specs {
            let document = json!({ "name": "a", "spec": spec });
            let whole = normalize(Kind::VirtualServer, document).unwrap();
            let shorter = defaults.leave_out(Kind::VirtualServer, &whole);
            prop_assert!(shorter.to_string().len() < whole.to_string().len() / 2);
            prop_assert_eq!(normalize(Kind::VirtualServer, shorter), Some(whole));
        }
    }
}

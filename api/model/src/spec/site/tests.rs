use serde_json::{Value, json};

use super::*;

fn site(mut spec: Value) -> SiteSpec {
    (spec["domains"], spec["virtual_servers"], spec["pool"]) =
        (json!(["shop.test"]), json!(["web"]), json!("shop"));
    crate::encoding::json::from_value(&spec).unwrap()
}

fn errors(spec: Value) -> Vec<String> {
    let mut errors = FieldErrors::default();
    site(spec).validate(&mut errors);
    errors.into_vec().into_iter().map(|it| it.pointer).collect()
}

#[test]
fn routes_can_neither_protect_nor_turn_protection_off() {
    let route = |filters: Value| json!({"routes": [{"name": "r", "filters": filters}]});
    assert_eq!(
        errors(route(json!({"basic_auth": {"credential_set": "staff"}}))),
        ["/routes/0/filters/basic_auth"]
    );
    assert_eq!(errors(route(json!({"disable": ["waf"]}))), ["/routes/0/filters/disable"]);
    assert_eq!(errors(route(json!({"disable": ["cache"]}))), [""; 0]);
}

#[test]
fn a_protection_must_protect_and_cannot_depend_on_routes_or_other_sites() {
    let one = |protection: Value| errors(json!({"protections": [protection]}));
    assert_eq!(one(json!({"name": "p", "when": {"path": {"prefix": "/a"}}})), ["/protections/0"]);
    assert_eq!(
        one(json!({"name": "p", "deny": true, "except": {"variable": {"name": "v"}}})),
        ["/protections/0/except"]
    );
    assert_eq!(
        one(json!({"name": "p", "deny": true, "except": {"path": {"prefix": "a"}}})),
        ["/protections/0/except/path/prefix"]
    );
}

#[test]
fn a_route_that_matches_again_only_rewrites() {
    let rewrite = json!({"path": {"set": "/index.php"}});
    let one = |route: Value| errors(json!({"routes": [route]}));
    assert_eq!(one(json!({"name": "r", "rematch": true, "rewrite": rewrite})), [""; 0]);
    for route in [
        json!({"name": "r", "rematch": true}),
        json!({"name": "r", "rematch": true, "rewrite": {"host": "other.test"}}),
        json!({"name": "r", "rematch": true, "rewrite": rewrite, "action": {"pool": "a"}}),
    ] {
        assert_eq!(one(route), ["/routes/0/rematch"]);
    }
    let with_claim = one(json!({"name": "r", "rewrite": {"path": {"set": "/${jwt.sub}"}}}));
    assert!(with_claim.iter().any(|pointer| pointer == "/routes/0/rewrite"));
}

#[test]
fn the_order_of_protections_does_not_change_the_rules() {
    let mut protections = vec![
        json!({"name": "a", "require_jwt": {"provider": "login"}}),
        json!({"name": "b", "rate_limits": [{"requests": 1, "key": [{"claim": "sub"}]}]}),
        json!({"name": "c", "rate_limits": [{"requests": 1}]}),
    ];
    for _ in 0..3 {
        protections.rotate_left(1);
        let routes = json!([{"name": "off", "enabled": false}, {"name": "on"}]);
        let rules =
            site(json!({"protections": protections, "routes": routes})).rules().policy.rules;
        assert_eq!(rules.iter().map(|it| &it.name).collect::<Vec<_>>(), ["c", "a", "b", "on"]);
    }
}

#[test]
fn references_point_at_their_fields() {
    let protection =
        json!({"name": "p", "except": {"region": ["home"]}, "waf": {"rule_set": "crs"}});
    let spec = site(
        json!({"protections": [protection], "routes": [{"name": "r", "action": {"pool": "api"}}]}),
    );
    let pointers: Vec<_> = spec.references().into_iter().map(|it| it.pointer).collect();
    let expected = [
        "/spec/virtual_servers/0",
        "/spec/pool",
        "/spec/protections/0/waf/rule_set",
        "/spec/protections/0/except/region/0",
        "/spec/routes/0/action/pool",
    ];
    assert_eq!(pointers, expected);
}

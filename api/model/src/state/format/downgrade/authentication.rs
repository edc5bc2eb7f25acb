//! Keeps an old process from serving requests whose authentication it does not know.
//!
//! Invariant: such requests get 503. A client that retries on a new connection reaches the new process.

use serde_json::{Value, json};

use super::{PLACEHOLDER, placeholder, resources};

/// Rewrites the state before its unknown fields are removed.
pub(super) fn fail_closed(state: &mut Value) {
    let mut needs_policy = false;
    for server in resources(state, "virtual_servers").into_iter().flatten() {
        if server.pointer("/spec/http/filters").is_some_and(authenticates) {
            server["spec"]["policies"] = json!([PLACEHOLDER]);
            needs_policy = true;
        }
        if let Some(tls) = server.pointer_mut("/spec/tls") {
            verify_client_certificates(tls);
        }
    }
    let Some(policies) = resources(state, "policies") else { return };
    let rules = policies.iter_mut().filter_map(|it| it.pointer_mut("/spec/rules")?.as_array_mut());
    for rule in rules.flatten() {
        if authenticates(&rule["filters"]) || rule.pointer("/require_jwt/token_from").is_some() {
            *rule = unavailable(&rule["name"], rule.get("when"));
        }
    }
    if needs_policy {
        let spec = json!({"rules": [unavailable(&json!("unavailable"), None)]});
        policies.push(placeholder(&spec));
    }
}

fn authenticates(filters: &Value) -> bool {
    // A script may be an access control too.
    ["basic_auth", "api_key", "forward_auth", "lua"].iter().any(|name| filters.get(name).is_some())
        || filters["waf"]["mode"] == "block"
}

fn unavailable(name: &Value, when: Option<&Value>) -> Value {
    let mut rule = json!({"name": name, "action": {"respond": {"status": 503}}});
    if let Some(when) = when {
        rule["when"] = when.clone();
    }
    rule
}

fn verify_client_certificates(tls: &mut Value) {
    if let Some(mode) = tls.pointer_mut("/client_auth/mode")
        && *mode == "optional_unverified"
    {
        *mode = "optional".into();
    }
    let by_name = tls.get_mut("by_name").and_then(Value::as_array_mut).into_iter().flatten();
    by_name.filter_map(|named| named.get_mut("tls")).for_each(verify_client_certificates);
}

#[cfg(test)]
mod tests {
    use crate::base::kind::Kind;
    use crate::base::log_format::PACKETS;
    use crate::config::AnyDraft;
    use crate::config::edits::Edit;
    use crate::state::State;
    use crate::testing;

    use super::*;

    #[test]
    fn an_old_process_responds_with_503_wherever_authentication_applies() {
        let put = |kind, name: &str, spec: Value| {
            Edit::put(
                AnyDraft::from_value(kind, json!({"name": name, "spec": spec})).unwrap(),
                name,
            )
        };
        let filters = json!({"basic_auth": {"credential_set": "staff"}});
        let when = json!({"path": {"prefix": "/admin"}});
        let rules = json!([
            {"name": "basic", "when": when, "filters": filters},
            {"name": "jwt", "require_jwt": {"provider": "idp", "token_from": {"cookie": "id"}}},
        ]);
        let server = json!({
            "protocol": "http", "addresses": ["192.0.2.1"], "ports": [80],
            "http": {"filters": filters},
        });
        let config = testing::config([
            put(Kind::CredentialSet, "staff", json!({})),
            put(Kind::JwtProvider, "idp", json!({"jwks_url": "https://idp.example.test/keys"})),
            put(Kind::Policy, "rules", json!({"rules": rules})),
            put(Kind::VirtualServer, "site", server),
        ]);
        let old = State { config, ..State::default() }.for_format(PACKETS).unwrap();
        let config = serde_json::from_value::<State>(old).unwrap().config;
        let server = &config.virtual_servers.get("site").unwrap().spec;
        assert!(config.pools.get(&server.pool).is_some());
        let first = &server.policies[0];
        let rules_of = |name: &str| json!(config.policies.get(name).unwrap().spec.rules);
        let (site, rules) = (rules_of(first), rules_of("rules"));
        for (rule, when) in [(&site[0], None), (&rules[0], Some(&when)), (&rules[1], None)] {
            assert_eq!(
                (rule.get("when"), &rule["action"]["respond"]["status"]),
                (when, &json!(503))
            );
        }
    }
}

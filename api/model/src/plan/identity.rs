//! Warns of settings that cannot work with a virtual server's authentication filters.

use std::collections::BTreeSet;

use super::Warning;
use crate::base::kind::Kind;
use crate::config::Config;
use crate::message;
use crate::spec::filters::auth::folded;
use crate::spec::policy::{Action, Condition, KeyPart, Piece, PolicyRule, StableBy};
use crate::spec::virtual_server::{Persistence, VirtualServerSpec};

/// Most rules that are named for one virtual server.
const NAMED_MAX_COUNT: usize = 20;

/// The warnings for virtual servers that are in `servers` or use one of `policies`.
pub(super) fn warnings(
    config: &Config,
    servers: &BTreeSet<&str>,
    policies: &BTreeSet<&str>,
) -> Vec<Warning> {
    let affected = config.virtual_servers.iter().filter(|server| {
        servers.contains(server.name.as_str())
            || server.spec.policies.iter().any(|name| policies.contains(name.as_str()))
    });
    affected.flat_map(|server| of_server(config, &server.name, &server.spec)).collect()
}

fn of_server(config: &Config, name: &str, server: &VirtualServerSpec) -> Vec<Warning> {
    let policies = server.policies.iter().filter_map(|it| config.policies.get(it));
    let rules = policies.flat_map(|it| it.spec.rules.iter().map(|rule| (it.name.as_str(), rule)));
    let rules: Vec<_> = rules.collect();
    let filters = || rules.iter().map(|(_, rule)| &rule.filters).chain([&server.http.filters]);
    let about = |code, message| Warning::about(code, Kind::VirtualServer, name, message);
    let mut warnings = Vec::new();
    let mut services = filters().filter_map(|it| it.forward_auth.as_ref());
    if !server.http.has_trusted_proxies() && services.any(|it| it.trust_forwarded_headers) {
        let message = message!(
            "plan.no_trusted_proxies",
            "forward_auth.trust_forwarded_headers has no effect, because http.trusted_proxies is empty"
        );
        warnings.push(about("no_trusted_proxies", message));
    }
    let headers = filters().flat_map(|it| it.identity_headers()).map(folded);
    // Rules do see the client's credentials.
    let hidden: BTreeSet<_> =
        headers.filter(|it| it != "authorization" && it != "cookie").collect();
    if hidden.is_empty() {
        return warnings;
    }
    let is_hidden = |header: &&str| hidden.contains(&folded(header));
    let readers = rules.iter().filter_map(|(policy, rule)| {
        Some((*policy, *rule, headers_read(rule).into_iter().find(is_hidden)?))
    });
    for (policy, rule, header) in readers.take(NAMED_MAX_COUNT) {
        let rule = format!("{policy}/{}", rule.name);
        let message = message!(
            "plan.identity_header_read",
            "rule {rule} reads header {header}, which is always missing there because authentication runs after \
             the rules; use the filter's allowed_users, allowed_keys, rate_limit or copy_headers_as instead",
            rule,
            header
        );
        warnings.push(
            about("identity_header_read", message).naming(Kind::Policy, policy).with("rule", rule),
        );
    }
    let of_rules = rules.iter().filter_map(|(_, rule)| rule.persistence.as_ref());
    let mut keys = of_rules.chain([&server.persistence]).filter_map(|it| match it {
        Persistence::Header { name, .. } => Some(name.as_str()),
        _ => None,
    });
    if let Some(header) = keys.find(is_hidden) {
        let message = message!(
            "plan.identity_header_persistence",
            "persistence reads header {header} before authentication sets it, so users do not stay on their \
             member; use cookie persistence",
            header
        );
        warnings.push(about("identity_header_read", message));
    }
    warnings
}

/// The names of the request headers that `rule` reads.
fn headers_read(rule: &PolicyRule) -> Vec<&str> {
    let mut names = Vec::new();
    if let Some(when) = &rule.when {
        when.visit("", &mut |_, condition| {
            if let Condition::Header(field) = condition {
                names.push(field.name.as_str());
            }
        });
    }
    for piece in rule.templates().into_iter().flat_map(|it| it.pieces().unwrap_or_default()) {
        if let Piece::Header(name) = piece {
            names.push(name);
        }
    }
    for part in rule.rate_limits.iter().flat_map(|limit| &limit.key) {
        if let KeyPart::Header(name) = part {
            names.push(name);
        }
    }
    if let Action::Split(split) = &rule.action
        && let Some(StableBy::Header(name)) = &split.stable_by
    {
        names.push(name);
    }
    names.extend(rule.request_headers.replace.iter().map(|it| it.name.as_str()));
    names
        .extend(rule.require_jwt.as_ref().and_then(|it| it.token_from.as_ref()?.header.as_deref()));
    names
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::config::AnyDraft;
    use crate::config::edits::Edit;
    use crate::plan::{Plan, unreachable_across_policies};

    /// The warning codes for a virtual server with `forward_auth` and one rule, when only the policy changes.
    fn codes(forward_auth: &Value, mut rule: Value) -> Vec<String> {
        rule["name"] = "r".into();
        let server = json!({
            "protocol": "http", "addresses": ["192.0.2.1"], "ports": [80], "pool": "web",
            "policies": ["p"], "http": {"filters": {"forward_auth": forward_auth}},
        });
        let edits = [
            (Kind::Pool, "web", json!({})),
            (Kind::Policy, "p", json!({"rules": [rule]})),
            (Kind::VirtualServer, "v", server),
        ];
        let edits = edits.map(|(kind, name, spec)| {
            Edit::put(
                AnyDraft::from_value(kind, json!({"name": name, "spec": spec})).unwrap(),
                name,
            )
        });
        let config = Config::default().edited(&edits, 1, 0).unwrap();
        let mut plan = Plan::default();
        plan.warn(unreachable_across_policies(&config, &BTreeSet::new(), &BTreeSet::from(["p"])));
        plan.diagnostics.into_iter().map(|it| it.code).collect()
    }

    #[test]
    fn every_way_to_read_an_identity_header_is_reported() {
        let auth = json!({
            "pool": "web", "copy_headers": ["X-User", "Authorization"],
            "copy_headers_as": {"X-Email": "X-Login"},
        });
        let cases = [
            ("x-user", 1),
            ("X_User", 1),
            ("X-Email", 1),
            ("X-Login", 1),
            ("Authorization", 0),
            ("X-Other", 0),
        ];
        for (name, count) in cases {
            let template = format!("${{header.{name}}}");
            let pools = json!([{"pool": "web", "percent": 100}]);
            for rule in [
                json!({"when": {"not": {"header": {"name": name, "equals": "ann"}}}}),
                json!({"request_headers": {"set": {"X-Copy": template}}}),
                json!({"variables": [{"name": "user", "value": template}]}),
                json!({"rate_limits": [{"requests": 1, "key": [{"header": name}]}]}),
                json!({"action": {"split": {"pools": pools, "stable_by": {"header": name}}}}),
                json!({"persistence": {"type": "header", "name": name}}),
            ] {
                assert_eq!(
                    codes(&auth, rule.clone()),
                    vec!["identity_header_read"; count],
                    "{rule}"
                );
            }
        }
    }

    #[test]
    fn trusting_forwarded_headers_needs_a_trusted_proxy() {
        let auth = json!({"pool": "web", "trust_forwarded_headers": true});
        assert_eq!(codes(&auth, json!({})), ["no_trusted_proxies"]);
    }
}

//! Rule settings that nodes before [`OPERATIONS`](super::OPERATIONS) cannot read, and what their processes get instead.

use serde_json::{Value, json};

use crate::spec::policy::{Piece, Template, Variable};

const CONDITIONS: [&str; 7] =
    ["scheme", "port", "sni", "client_certificate", "uri", "variable", "pool_down"];
/// Settings that an old process can ignore without admitting a request that it should reject.
const OPTIONAL: [&str; 2] = ["access_log", "keep_alive"];

/// Whether a rule uses one of the settings.
pub(super) fn uses_rewriting(rule: &Value) -> bool {
    OPTIONAL.iter().any(|field| rule.get(field).is_some()) || cannot_be_followed(rule)
}

/// Replaces each rule that an old process cannot follow with one that responds with 503 to every request that might
/// match. Removing only the unknown settings could admit requests that the rule rejects.
pub(super) fn fail_closed(state: &mut Value) {
    let policies = state.pointer_mut("/config/policies").and_then(Value::as_array_mut);
    let lists = policies.into_iter().flatten();
    let lists = lists.filter_map(|policy| policy.pointer_mut("/spec/rules")?.as_array_mut());
    for rule in lists.flatten().filter(|rule| cannot_be_followed(rule)) {
        let when = rule.get("when").map(|when| approximate(when, true));
        let action = json!({ "respond": { "status": 503 } });
        *rule = json!({ "name": rule["name"], "when": when, "action": action });
    }
}

fn cannot_be_followed(rule: &Value) -> bool {
    let has = |value: &Value, fields: &[&str]| fields.iter().any(|it| value.get(it).is_some());
    let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let has_new_limit = list(&rule["rate_limits"]).iter().any(|limit| {
        has(limit, &["across_policies", "status", "zone"])
            || list(&limit["key"]).iter().any(|it| has(it, &["variable"]))
    });
    let has_new_edit = [&rule["request_headers"], &rule["response_headers"]].iter().any(|edits| {
        has(edits, &["replace", "expires_s", "statuses", "status_ranges"])
            || has(edits, &["content_types", "except_content_types"])
            || has_new_template(&edits["set"], false)
            || has_new_template(&edits["add"], false)
    });
    let has_new_target = [&rule["rewrite"], &rule["action"]["redirect"]].iter().any(|target| {
        [&target["host"], &target["path"]["set"], &target["query"]["set"]]
            .iter()
            .any(|template| has_new_template(template, false))
            || has_new_template(&target["path"]["regex"]["to"], true)
    });
    has(rule, &["variables", "body_max_bytes"])
        || rule["action"] == "close"
        || rule["action"] == "stop"
        || rule["rewrite"]["host"].as_str().is_some_and(|host| host.contains(':'))
        || rule.get("when").is_some_and(|when| approximate(when, true) != *when)
        || has_new_limit
        || has_new_edit
        || has_new_target
}

/// `value` is a template, or a map of templates.
fn has_new_template(value: &Value, had_captures: bool) -> bool {
    use Variable::{Date, PeerAddress, Port, Sni, Url};
    if let Some(map) = value.as_object() {
        return map.values().any(|value| has_new_template(value, had_captures));
    }
    let template = Template::new(value.as_str().unwrap_or_default());
    template.pieces().unwrap_or_default().iter().any(|piece| match piece {
        Piece::Literal(_) | Piece::Claim(_) | Piece::Secret(_) => false,
        Piece::Capture(_) => !had_captures,
        Piece::Variable(variable) => matches!(variable, Date | PeerAddress | Port | Sni | Url),
        _ => true,
    })
}

/// Replaces unknown conditions so that the result matches more requests (`wider`) or fewer.
fn approximate(condition: &Value, wider: bool) -> Value {
    let Some((kind, inner)) = condition.as_object().and_then(|it| it.iter().next()) else {
        return condition.clone();
    };
    match (kind.as_str(), inner) {
        ("all" | "any", Value::Array(list)) => {
            json!({ kind: list.iter().map(|it| approximate(it, wider)).collect::<Vec<_>>() })
        }
        ("not", _) => json!({ "not": approximate(inner, !wider) }),
        _ if CONDITIONS.contains(&kind.as_str()) || inner.get("count").is_some() => {
            if wider {
                json!({ "all": [] })
            } else {
                json!({ "any": [] })
            }
        }
        _ => condition.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_process_rejects_the_requests_that_an_unknown_rule_might_match() {
        let admin = json!({ "path": { "prefix": "/admin" } });
        let old = json!({ "name": "old", "when": admin, "request_headers": { "set": { "A": "${host}" } } });
        let when = json!({ "all": [admin, { "not": { "client_certificate": {} } }] });
        let rules = json!([old, { "name": "new", "when": when, "action": "close" }]);
        let mut state = json!({ "config": { "policies": [{ "spec": { "rules": rules } }] } });
        fail_closed(&mut state);
        let when = json!({ "all": [admin, { "not": { "any": [] } }] });
        let new =
            json!({ "name": "new", "when": when, "action": { "respond": { "status": 503 } } });
        assert_eq!(state["config"]["policies"][0]["spec"]["rules"], json!([old, new]));
        assert!(!uses_rewriting(&new));
    }

    #[test]
    fn new_actions_conditions_and_edits_need_new_nodes() {
        for rule in [
            json!({ "action": "stop" }),
            json!({ "when": { "not": { "pool_down": { "pool": "web" } } } }),
            json!({ "response_headers": { "content_types": ["text/html"] } }),
            json!({ "response_headers": { "except_content_types": ["text/html"] } }),
            json!({ "rewrite": { "host": "a.test:8080" } }),
        ] {
            assert!(cannot_be_followed(&rule), "{rule}");
        }
        assert!(!uses_rewriting(&json!({ "rewrite": { "host": "a.test" } })));
    }

    #[test]
    fn new_template_variables_need_new_nodes() {
        for (template, expected) in
            [("${path}", false), ("${header.A}", true), ("$1", true), ("${sni}", true)]
        {
            let rule = json!({ "rewrite": { "query": { "set": template } } });
            assert_eq!(uses_rewriting(&rule), expected, "{template}");
        }
        assert!(!uses_rewriting(&json!({ "rewrite": { "path": { "regex": { "to": "/$1" } } } })));
    }
}

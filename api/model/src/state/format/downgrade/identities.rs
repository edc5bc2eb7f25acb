//! Translates the rule settings of [`IDENTITIES`](crate::format::IDENTITIES) for an old process.

use serde_json::{Value, json};

/// Removes the error pages that come from a pool, which would be left without content.
pub(super) fn reduce_filters(filters: &mut Value) {
    let Some(Value::Array(pages)) = filters.pointer_mut("/error_pages/pages") else { return };
    pages.retain(|page| page["pool"].is_null());
}

/// Replaces `allow_sources` with a rule that responds with 403, and removes `per_user`.
pub(super) fn translate(policy: &mut Value) {
    let Some(Value::Array(rules)) = policy.pointer_mut("/spec/rules") else { return };
    for mut rule in std::mem::take(rules) {
        if let Some(Value::Object(key)) = rule.pointer_mut("/filters/cache/key") {
            key.remove("per_user");
        }
        rule.get_mut("filters").into_iter().for_each(reduce_filters);
        let text = rule.to_string().replace("${country}", "XX");
        if let Ok(known) = text.replace("${forwarded_for}", "${client_address}").parse() {
            rule = known;
        }
        if let Some(sources) = rule.as_object_mut().and_then(|it| it.remove("allow_sources")) {
            let mut all = vec![json!({ "not": { "source": sources } })];
            all.extend(rule.get("when").cloned());
            let action = json!({ "respond": { "status": 403 } });
            rules.push(json!({ "name": rule["name"], "when": { "all": all }, "action": action }));
        }
        rules.push(rule);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_old_process_denies_the_same_clients_and_keeps_the_other_filters() {
        let when = json!({ "path": { "prefix": "/admin" } });
        let filters =
            |key| json!({ "cache": { "key": key }, "basic_auth": { "credential_set": "staff" } });
        let rule = json!({
            "name": "admin", "when": when, "allow_sources": ["10.0.0.0/8"],
            "filters": filters(json!({ "per_user": true })),
        });
        let mut policy = json!({ "spec": { "rules": [rule] } });
        translate(&mut policy);
        let outsiders = json!({ "all": [{ "not": { "source": ["10.0.0.0/8"] } }, when] });
        let expected = json!([
            { "name": "admin", "when": outsiders, "action": { "respond": { "status": 403 } } },
            { "name": "admin", "when": when, "filters": filters(json!({})) },
        ]);
        assert_eq!(policy["spec"]["rules"], expected);
    }
}

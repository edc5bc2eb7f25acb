//! The fields of new resources in a plan. The API names such resources only; what they consist of is in the files.

use ballast_model::diff::FieldDiff;
use ballast_model::pem::holds_private_key;
use serde_json::Value;

/// Longest list element that stays on one line, in bytes.
const ELEMENT_MAX_BYTES: usize = 120;

/// What `resource` declares, field by field, without secrets.
pub(super) fn fields(resource: &Value) -> Vec<FieldDiff> {
    let mut found = Vec::new();
    for name in ["description", "labels", "spec"] {
        let mut value = resource[name].clone();
        if name == "spec" {
            hide_secrets(&mut value);
        }
        add(format!("/{name}"), value, false, &mut found);
    }
    found
}

fn add(pointer: String, value: Value, is_element: bool, found: &mut Vec<FieldDiff>) {
    let is_short = is_element && value.to_string().len() <= ELEMENT_MAX_BYTES;
    match value {
        Value::Null => {}
        Value::Object(fields) if !is_short && !fields.is_empty() => {
            for (name, it) in fields {
                let name = name.replace('~', "~0").replace('/', "~1");
                add(format!("{pointer}/{name}"), it, false, found);
            }
        }
        Value::Array(list) if list.iter().any(Value::is_object) => {
            for (i, it) in list.into_iter().enumerate() {
                add(format!("{pointer}/{i}"), it, true, found);
            }
        }
        value => found.push(FieldDiff {
            pointer,
            elements: Vec::new(),
            before: None,
            after: Some(value),
        }),
    }
}

/// Goes by parts of names, so that secret fields of newer servers are hidden too.
fn hide_secrets(value: &mut Value) {
    let is_secret = |name: &str| {
        ["acl_token", "htpasswd", "passphrase", "password", "private_key", "secret"]
            .iter()
            .any(|part| name.contains(part))
            || (name.ends_with("_key") && name != "api_key")
    };
    match value {
        Value::Array(list) => list.iter_mut().for_each(hide_secrets),
        Value::Object(fields) => {
            for (name, it) in fields.iter_mut().filter(|(_, it)| !it.is_null()) {
                // The URL is the credential.
                if let Some(url) = it.get_mut("url").filter(|_| name == "webhook") {
                    *url = "(secret)".into();
                }
                if name == "url"
                    && let Some((start, _)) = it.as_str().and_then(|url| url.split_once('?'))
                {
                    *it = format!("{start}?(secret)").into();
                }
                if is_secret(name) { *it = "(secret)".into() } else { hide_secrets(it) }
            }
        }
        Value::String(text) if holds_private_key(text) => *value = "(secret)".into(),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_webhooks_url_is_a_secret() {
        let fields = super::fields(
            &serde_json::json!({"spec": {"webhook": {"url": "https://hooks.test/T0/B0"}}}),
        );
        assert_eq!(fields[0].after, Some("(secret)".into()));
    }

    #[test]
    fn a_passphrase_is_a_secret() {
        let fields = super::fields(&serde_json::json!({"spec": {"passphrase": "open sesame"}}));
        assert_eq!(fields[0].after, Some("(secret)".into()));
    }
}

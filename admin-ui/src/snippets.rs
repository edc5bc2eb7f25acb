//! Code snippets for a resource: a configuration file, and the commands that apply it.

use ballast_model::{Kind, yaml};
use serde_json::{Map, Value, json};

use crate::document::{SET_BY_SERVER, remove_member_states};

/// The format of a snippet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Yaml,
    Json,
    Curl,
    Ballastctl,
    Ansible,
}

impl Form {
    pub(crate) const ALL: [Self; 5] =
        [Self::Yaml, Self::Json, Self::Curl, Self::Ballastctl, Self::Ansible];

    /// Its name, the same in every language.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Yaml => "YAML",
            Self::Json => "JSON",
            Self::Curl => "curl",
            Self::Ballastctl => "ballastctl",
            Self::Ansible => "Ansible",
        }
    }
}

/// Renders `document` in the given format. `origin` is the base URL of the API.
pub(crate) fn text(form: Form, kind: Kind, document: &Value, origin: &str) -> String {
    let draft = draft(document);
    let name = draft.get("name").and_then(Value::as_str).unwrap_or_default().to_owned();
    let indented = |value: &Value| serde_json::to_string_pretty(value).unwrap_or_default();
    let declaration = || declaration(kind, &draft);
    match form {
        Form::Yaml => yaml::write(&declaration()),
        Form::Json => indented(&draft) + "\n",
        Form::Curl => {
            let (path, body) = (kind.plural(), quoted(&indented(&draft)));
            format!(
                "curl --cacert ca.pem -X PUT -H \"Authorization: Bearer $BALLAST_TOKEN\" \\\n  \
                 -H 'Content-Type: application/json' {origin}/api/v1/{path}/{name} \\\n  -d {body}\n"
            )
        }
        Form::Ballastctl if kind.is_declarable() => {
            format!("ballastctl apply --wait -f - <<'EOF'\n{}EOF\n", yaml::write(&declaration()))
        }
        Form::Ballastctl => format!("ballastctl get {} {name} -o yaml\n", kind.singular()),
        Form::Ansible => {
            let mut options = Map::new();
            options.insert("name".to_owned(), json!(name));
            options.extend(draft.get("spec").map(|spec| ("spec".to_owned(), spec.clone())));
            let module = format!("ballast.lb.{}", kind.singular().replace('-', "_"));
            let title = format!("{} {name}", kind.singular().replace('-', " "));
            // Write the task's `name` separately, so that it comes first although keys are sorted.
            let task = yaml::write(&json!([{ module: options }]));
            let rest = task.strip_prefix("- ").unwrap_or(&task);
            format!("- name: {}\n  {rest}", json!(title))
        }
    }
}

/// A configuration document with only this resource.
fn declaration(kind: Kind, draft: &Value) -> Value {
    let mut document = Map::new();
    document.insert("kind".to_owned(), json!(kind.singular()));
    document.extend(draft.as_object().cloned().unwrap_or_default());
    Value::Object(document)
}

/// The resource without the fields that the server sets, and without the administrative state of members.
fn draft(document: &Value) -> Value {
    let mut draft = document.clone();
    if let Some(fields) = draft.as_object_mut() {
        fields.retain(|name, _| !SET_BY_SERVER.contains(&name.as_str()));
    }
    remove_member_states(&mut draft);
    draft
}

/// Quotes a string as a single shell word.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests;

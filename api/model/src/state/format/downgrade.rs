//! The state as an old process of an earlier version can read it, so that changes reach its remaining connections.
//!
//! Invariant: it is only ever given to a data plane, never stored.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use serde_json::{Value, json};

use super::{ADDED, Added, declared};
use crate::base::kind::Kind;
use crate::base::log_format::{IDENTITIES, OPERATIONS};
use crate::config::IncidentActions;
use crate::state::State;

mod authentication;
mod identities;
mod monitors;
mod regions;
mod sites;

/// Not a valid resource name, so it cannot collide with one.
const PLACEHOLDER: &str = "(upgrade)";

impl State {
    /// The state as JSON, without the settings that were added after `format`.
    ///
    /// # Errors
    /// It can't be serialized.
    pub fn for_format(&self, format: u32) -> serde_json::Result<Value> {
        let mut state = Self { idempotency: Arc::default(), ..self.clone() };
        // They hold edits, which may use new settings too.
        Arc::make_mut(&mut state.cluster).provisional.clear();
        // Their effects are in the resources.
        state.config.actions = IncidentActions::default();
        let mut document = serde_json::to_value(state)?;
        if format < IDENTITIES {
            regions::inline(&self.config, &mut document);
            sites::fail_closed(&self.config, &mut document);
            resources(&mut document, "policies")
                .into_iter()
                .flatten()
                .for_each(identities::translate);
            let servers = resources(&mut document, "virtual_servers").into_iter().flatten();
            servers
                .filter_map(|it| it.pointer_mut("/spec/http/filters"))
                .for_each(identities::reduce_filters);
        }
        if format < OPERATIONS {
            authentication::fail_closed(&mut document);
            monitors::reduce(&self.config, &mut document);
            resources(&mut document, "pools")
                .into_iter()
                .flatten()
                .for_each(drop_unreachable_members);
        }
        if format < OPERATIONS {
            super::rules::fail_closed(&mut document);
        }
        for added in ADDED.iter().filter(|added| added.since > format) {
            let Some(resources) = resources(&mut document, added.kind.field()) else { continue };
            match added.pointer {
                "/spec" => resources.clear(),
                _ => resources.iter_mut().for_each(|resource| remove(resource, added)),
            }
        }
        for kind in Kind::ALL {
            for resource in resources(&mut document, kind.field()).into_iter().flatten() {
                declared::remove_newer(*kind, resource, format);
            }
        }
        if format < OPERATIONS {
            add_missing_pools(&mut document);
            // Those versions compile a pool only when its revision differs, which a member change without a quorum
            // leaves as it is.
            let documents = resources(&mut document, "pools").into_iter().flatten();
            for (document, pool) in documents.zip(self.config.pools.iter()) {
                let mut hasher = DefaultHasher::new();
                (pool.revision, serde_json::to_vec(&pool.spec.member_states())?).hash(&mut hasher);
                document["spec"]["monitors"].to_string().hash(&mut hasher);
                document["revision"] = hasher.finish().into();
            }
        }
        Ok(document)
    }
}

impl Added {
    /// The pointer of the setting that `value` uses. In a list, that is a field of one of its elements.
    pub(super) fn pointer_in(&self, value: &Value) -> String {
        let is_about_fields = !(self.is_used)(&json!([{}]));
        let elements = value.as_array().filter(|_| is_about_fields).into_iter().flatten();
        let field = elements.enumerate().find_map(|(index, element)| {
            let mut fields = element.as_object()?.iter();
            let (name, _) = fields.find(|&(name, it)| (self.is_used)(&json!([{ name: it }])))?;
            Some(format!("/{index}/{name}"))
        });
        format!("{}{}", self.pointer, field.unwrap_or_default())
    }
}

/// Removes the members that an old process cannot reach: those on Unix sockets, and those that do not speak HTTP.
fn drop_unreachable_members(pool: &mut Value) {
    let is_cgi = matches!(pool["spec"]["protocol"].as_str(), Some("fastcgi" | "uwsgi"));
    for list in ["/spec/members", "/spec/dns_members"] {
        if let Some(Value::Array(members)) = pool.pointer_mut(list) {
            members.retain(|member| !is_cgi && member.get("path").is_none());
        }
    }
}

/// Gives an empty pool to virtual servers that have none. An old process requires one, and would otherwise keep their
/// previous settings, which may lack access controls.
fn add_missing_pools(state: &mut Value) {
    let servers = resources(state, "virtual_servers").into_iter().flatten();
    let mut is_needed = false;
    for server in servers.filter(|server| server["spec"]["pool"].is_null()) {
        server["spec"]["pool"] = PLACEHOLDER.into();
        is_needed = true;
    }
    if is_needed && let Some(pools) = resources(state, "pools") {
        pools.push(placeholder(&json!({})));
    }
}

/// A resource that exists only for the old process.
fn placeholder(spec: &Value) -> Value {
    json!({
        "name": PLACEHOLDER, "uid": PLACEHOLDER, "spec": spec,
        "revision": 1, "created_at_ms": 0, "updated_at_ms": 0,
    })
}

fn resources<'a>(state: &'a mut Value, field: &str) -> Option<&'a mut Vec<Value>> {
    state.get_mut("config")?.get_mut(field)?.as_array_mut()
}

/// Removes the field that `added` points to or, in a list, the fields of its elements that use it.
fn remove(resource: &mut Value, added: &Added) {
    let is_used = added.is_used;
    let Some(value) = resource.pointer_mut(added.pointer).filter(|it| is_used(it)) else { return };
    let elements = value.as_array_mut().into_iter().flatten();
    for fields in elements.filter_map(Value::as_object_mut) {
        fields.retain(|name, value| !is_used(&json!([{ name: value }])));
    }
    if is_used(value)
        && let Some((parent, name)) = added.pointer.rsplit_once('/')
        && let Some(Value::Object(fields)) = resource.pointer_mut(parent)
    {
        fields.remove(name);
    }
}

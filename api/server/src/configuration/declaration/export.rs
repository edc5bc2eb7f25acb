//! Exports the configuration as a configuration file, optionally filtered by label or without default values.

use axum::http::StatusCode;
use ballast_model::defaults::Defaults;
use ballast_model::{Config, Declaration, Kind};
use serde_json::Value;

use crate::base::blocking::heavy;
use crate::base::controlled;
use crate::base::failure::{self, Answer, Failure};
use crate::context::call::Call;
use crate::scope;

/// Approximate JSON size of a resource, in bytes. Used to decide whether the export needs a blocking thread.
const RESOURCE_BYTES: usize = 1_000;

/// The options of an export request.
struct ExportOptions {
    /// Labels that resources must carry.
    labels: Vec<(String, String)>,
    /// Include the administrative states of members, and what incident actions have set.
    member_states: bool,
    /// Include fields that have their default value.
    defaults: bool,
}

pub(crate) async fn export(call: &Call) -> Answer {
    let wanted = ExportOptions {
        labels: call.labels()?,
        member_states: call.flag("member_states")?,
        defaults: call.parameter("defaults").is_none() || call.flag("defaults")?,
    };
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    let resource_count = config.virtual_servers.len()
        + config.pools.len()
        + config.policies.len()
        + config.sites.len();
    let scope = call.scope().clone();
    let document = heavy(resource_count * RESOURCE_BYTES, move || {
        let owned = scope::owned_config(&scope, &snapshot.state.config);
        match scope.is_unlimited() && wanted.labels.is_empty() {
            true => document(&controlled::exported(&owned), &wanted),
            false => document(&owned, &wanted),
        }
    });
    failure::json(StatusCode::OK, &document.await?.map_err(Failure::internal)?)
}

fn document(config: &Config, wanted: &ExportOptions) -> Result<Value, serde_json::Error> {
    let config = if wanted.member_states { config.clone() } else { config.without_actions() };
    let mut declaration = serde_json::to_value(Declaration::export(&config))?;
    if !wanted.member_states {
        strip_member_states(&mut declaration);
    }
    let mut defaults = Defaults::default();
    for (field, list) in declaration.as_object_mut().into_iter().flatten() {
        let (Some(kind), Some(list)) = (Kind::from_noun(field), list.as_array_mut()) else {
            continue;
        };
        list.retain(|resource| {
            let carries = |(key, value): &(String, String)| {
                resource.get("labels").and_then(|labels| labels.get(key)?.as_str())
                    == Some(value.as_str())
            };
            wanted.labels.iter().all(carries)
        });
        if !wanted.defaults {
            for resource in list {
                *resource = defaults.leave_out(kind, resource);
            }
        }
    }
    Ok(declaration)
}

/// Removes `frozen: false` from a declared pool. Exports contain it, and applying one must not end a freeze.
pub(super) fn without_default_freeze(mut resource: Value) -> Value {
    if let Some(Value::Object(adaptive)) = resource.pointer_mut("/spec/adaptive") {
        adaptive.retain(|name, value| name != "frozen" || *value != false);
    }
    resource
}

/// Removes the administrative states of members from an export. Otherwise, applying the file later could cancel a
/// drain or restart one.
fn strip_member_states(declaration: &mut Value) {
    let pools = declaration.get_mut("pools").and_then(Value::as_array_mut);
    for pool in pools.into_iter().flatten() {
        pool["spec"].as_object_mut().and_then(|it| it.remove("discovered_states"));
        for list in ["members", "dns_members"] {
            let members = pool.pointer_mut(&format!("/spec/{list}")).and_then(Value::as_array_mut);
            for member in members.into_iter().flatten().filter_map(Value::as_object_mut) {
                member.remove("admin_state");
                member.remove("drain_until_ms");
            }
        }
    }
}

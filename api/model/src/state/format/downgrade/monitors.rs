//! Monitors that an old process cannot run.
//!
//! They become TCP connect checks, which only the pools of HTTP virtual servers keep: there, the old process may still
//! select members for requests. Its other connections have their members, and database and mail servers log or count
//! each abandoned connection.

use std::collections::BTreeSet;

use serde_json::Value;

use super::resources;
use crate::base::kind::Kind;
use crate::base::resource::Spec;
use crate::config::Config;

/// Reduces the monitors in `state`, which is the document of `config`.
pub(super) fn reduce(config: &Config, state: &mut Value) {
    let mut reduced = Vec::new();
    for monitor in resources(state, "monitors").into_iter().flatten() {
        let Some(Value::Object(spec)) = monitor.get_mut("spec") else { continue };
        if spec.get("type").is_some_and(is_new_monitor_type)
            || spec.contains_key("encryption")
            || spec.contains_key("tcp")
        {
            spec.retain(|field, _| !["agent", "grpc", "http", "tls"].contains(&field.as_str()));
            spec.insert("type".to_owned(), "tcp".into());
            reduced.push(monitor["name"].clone());
        }
    }
    let http_pools = http_pools(config);
    for pool in resources(state, "pools").into_iter().flatten() {
        let is_for_http = pool["name"].as_str().is_some_and(|name| http_pools.contains(name));
        if !is_for_http && let Some(Value::Array(names)) = pool.pointer_mut("/spec/monitors") {
            names.retain(|name| !reduced.contains(name));
        }
    }
}

fn is_new_monitor_type(kind: &Value) -> bool {
    !matches!(kind.as_str(), Some("agent" | "grpc" | "http" | "tcp" | "tls" | "udp"))
}

fn http_pools(config: &Config) -> BTreeSet<String> {
    let servers = config.virtual_servers.iter().filter(|server| server.spec.protocol.is_http());
    let of_policies = config.policies.iter().flat_map(|policy| policy.spec.references());
    let references = servers.flat_map(|server| server.spec.references()).chain(of_policies);
    references.filter(|it| it.target.kind == Kind::Pool).map(|it| it.target.name).collect()
}

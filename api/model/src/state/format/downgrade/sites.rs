//! Keeps an old process from serving the requests of sites with the virtual server's own settings.
//!
//! Invariant: such requests get 421, after which browsers retry on a new connection and reach the new process.

use serde_json::{Value, json};

use super::{placeholder, resources};
use crate::config::Config;
use crate::spec::site::ANY_DOMAIN;

pub(super) fn fail_closed(config: &Config, state: &mut Value) {
    for (server, sites) in config.sites_by_server() {
        let name = format!("(sites of {server})");
        let domains: Vec<_> = sites.iter().flat_map(|site| &site.spec.domains).collect();
        let action = json!({"respond": {"status": 421}});
        let mut rule = json!({"name": "moved", "action": action, "keep_alive": false});
        if domains.iter().all(|it| *it != ANY_DOMAIN) {
            rule["when"] = json!({"host": domains});
        }
        let mut policy = placeholder(&json!({"rules": [rule]}));
        (policy["name"], policy["uid"]) = (json!(name), json!(name));
        // An old process compiles a policy again only when its revision differs.
        policy["revision"] =
            sites.iter().fold(0_u64, |sum, it| sum.wrapping_add(it.revision)).into();
        resources(state, "policies").into_iter().for_each(|list| list.push(policy.clone()));
        let servers = resources(state, "virtual_servers").into_iter().flatten();
        for server in servers.filter(|it| it["name"] == server) {
            let own = server["spec"]["policies"].as_array().cloned().unwrap_or_default();
            server["spec"]["policies"] = std::iter::once(json!(name)).chain(own).collect();
        }
    }
}

//! Gives an old process the networks of loaded lists and proxy regions in the fields that it knows.

use std::hash::{DefaultHasher, Hash, Hasher};

use serde_json::{Value, json};

use super::resources;
use crate::config::Config;

pub(super) fn inline(config: &Config, document: &mut Value) {
    let regions = resources(document, "regions").into_iter().flatten();
    for (document, region) in regions.zip(config.regions.iter()) {
        if let Some(loaded) = &region.spec.loaded {
            document["spec"]["cidrs"] = json!([&region.spec.cidrs[..], &loaded.cidrs[..]].concat());
        }
    }
    let servers = resources(document, "virtual_servers").into_iter().flatten();
    for (document, server) in servers.zip(config.virtual_servers.iter()) {
        let mut networks: Vec<_> = config.proxy_networks(&server.spec).collect();
        if !networks.is_empty() {
            networks.extend(&server.spec.http.trusted_proxies);
            document["spec"]["http"]["trusted_proxies"] = json!(networks);
            // The old process compiles a virtual server only when its revision differs.
            let mut hasher = DefaultHasher::new();
            (server.revision, networks).hash(&mut hasher);
            document["revision"] = hasher.finish().into();
        }
    }
}

//! The pools whose health decides whether a virtual server or a site can serve. One working pool is enough.

use std::collections::BTreeSet;

use ballast_model::spec::site::SiteSpec;
use ballast_model::{Action, Config, Kind, Spec, VirtualServerSpec};

/// The pools that respond to a virtual server's clients. Mirrors, authentication services and shares of 0 do not.
pub(crate) fn serving_pools(config: &Config, server: &VirtualServerSpec) -> BTreeSet<String> {
    let policies = || server.policies.iter().filter_map(|name| config.policies.get(name));
    let mut direct = BTreeSet::from([&server.pool]);
    direct.extend(policies().flat_map(|it| &it.spec.rules).flat_map(|it| pools_of(&it.action)));
    // What is left after this is the direct pools and those of scripts.
    let mut pools = config.pools_behind(server);
    let named = policies()
        .flat_map(|it| it.spec.references())
        .chain(server.references())
        .map(|it| it.target);
    for pool in named.filter(|it| it.kind == Kind::Pool && !direct.contains(&it.name)) {
        pools.remove(&pool.name);
    }
    pools
}

/// The pools that get a site's requests by default, or those of all its routes if it has no default pool. Pools that its
/// scripts can select count too.
pub(crate) fn site_pools(config: &Config, site: &SiteSpec) -> BTreeSet<String> {
    let routes = || site.routes.iter().filter(|it| it.enabled);
    let last = routes().find(|it| it.when.is_none() && !it.action.is_continue());
    let mut direct = match last.map(|it| &it.action) {
        None | Some(Action::Stop) => [&site.pool].into_iter().filter(|it| !it.is_empty()).collect(),
        Some(action) => pools_of(action),
    };
    if direct.is_empty() {
        direct.extend(routes().flat_map(|it| pools_of(&it.action)));
    }
    let scripts = site.references().into_iter().filter(|it| it.target.kind == Kind::Script);
    let scripted = scripts
        .filter_map(|it| config.scripts.get(&it.target.name))
        .flat_map(|it| it.spec.references())
        .filter(|it| it.target.kind == Kind::Pool);
    direct.into_iter().cloned().chain(scripted.map(|it| it.target.name)).collect()
}

fn pools_of(action: &Action) -> Vec<&String> {
    match action {
        Action::Pool(name) => vec![name],
        Action::Split(split) => {
            split.pools.iter().filter(|it| it.percent > 0).map(|it| &it.pool).collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use ballast_model::{AnyDraft, Edit};
    use serde_json::json;

    use super::*;

    #[test]
    fn mirrors_and_shares_of_zero_do_not_serve_clients() {
        let shares = json!([{ "pool": "web", "percent": 100 }, { "pool": "old", "percent": 0 }]);
        let rules = json!([{ "name": "copy", "mirror": { "pool": "shadow" }, "action": { "split": { "pools": shares } } }]);
        let server = json!({ "protocol": "http", "addresses": ["127.0.0.1"], "ports": [80], "pool": "web", "policies": ["p"] });
        let edits = [
            (Kind::Pool, "web", json!({})),
            (Kind::Pool, "shadow", json!({})),
            (Kind::Pool, "old", json!({})),
            (Kind::Policy, "p", json!({ "rules": rules })),
            (Kind::VirtualServer, "v", server),
        ]
        .map(|(kind, name, spec)| {
            Edit::put(
                AnyDraft::from_value(kind, json!({ "name": name, "spec": spec })).unwrap(),
                name,
            )
        });
        let config = Config::default().edited(&edits, 1, 1).unwrap();
        let pools = serving_pools(&config, &config.virtual_servers.get("v").unwrap().spec);
        assert_eq!(pools, BTreeSet::from(["web".to_owned()]));
    }

    #[test]
    fn the_default_pool_decides_for_a_site() {
        let api = json!({ "name": "api", "when": { "path": { "prefix": "/api" } }, "action": { "pool": "api" } });
        let all = json!({ "name": "all", "action": { "pool": "new" } });
        for (pool, routes, expected) in [
            ("web", json!([api]), "web"),
            ("web", json!([api, all]), "new"),
            ("", json!([api]), "api"),
        ] {
            let site = json!({ "domains": ["a.test"], "virtual_servers": ["v"], "pool": pool, "routes": routes });
            let pools = site_pools(&Config::default(), &serde_json::from_value(site).unwrap());
            assert_eq!(pools, BTreeSet::from([expected.to_owned()]));
        }
    }
}

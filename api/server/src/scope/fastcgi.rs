//! Keeps scoped accounts from choosing which files a FastCGI pool outside their scope runs.

use std::collections::BTreeSet;

use ballast_model::spec::filters::static_files::HOST;
use ballast_model::{Config, Edit, FieldErrors, Filters, Kind, ResourceRef, Scope, message};
use serde_json::{Value, json};

use super::teams;
use crate::base::failure::{Answer, Failure};

/// Refuses edits after which a site, or a team's virtual server, gives such a pool a new document root.
pub(super) fn check(scope: &Scope, before: &Config, edits: &[Edit], after: &Config) -> Answer<()> {
    let mut errors = FieldErrors::default();
    let has_team = teams::of_scope(scope, after).next().is_some();
    let can_matter = |it: &Edit| {
        matches!(it.kind, Kind::Policy | Kind::Script | Kind::Site | Kind::VirtualServer)
    };
    let is_affected = edits.iter().any(can_matter);
    let own = after.frontends().take_while(|_| is_affected).filter(|it| scope.owns(it.labels));
    for frontend in own.filter(|it| it.kind == Kind::Site || has_team) {
        let resource = ResourceRef { kind: frontend.kind, name: frontend.name.to_owned() };
        let new = roots(after, &resource);
        if new.is_empty() {
            continue;
        }
        let (old, pools) = (roots(before, &resource), foreign_pools(scope, after, &resource));
        let is_known = new.iter().all(|it| old.contains(it))
            && pools.is_subset(&foreign_pools(scope, before, &resource));
        if !pools.is_empty() && !is_known {
            errors.of(resource, |errors| {
                errors.at("/spec", "outside_scope", || {
                    message!(
                        "team.fastcgi_of_others",
                        "uses a FastCGI pool outside your scope, so it must not set the document root with a route's \
                         fastcgi, or with static_files that have resolve_root or a root by host"
                    )
                });
            });
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

/// The settings of a site or virtual server that replace the document root of a FastCGI pool.
fn roots(config: &Config, frontend: &ResourceRef) -> Vec<Value> {
    let of_files = |filters: &Filters| {
        let files = filters.static_files.as_ref()?;
        let by_host = files.root.iter().chain(&files.fallback_roots).any(|it| it.contains(HOST));
        (by_host || files.resolve_root).then(|| json!(files))
    };
    if frontend.kind == Kind::Site {
        let Some(site) = config.sites.get(&frontend.name) else { return Vec::new() };
        let of_routes = site.spec.routes.iter().filter_map(|it| Some(json!(it.fastcgi.as_ref()?)));
        return site.spec.route_filters().filter_map(of_files).chain(of_routes).collect();
    }
    let Some(server) = config.virtual_servers.get(&frontend.name) else { return Vec::new() };
    let policies = server.spec.all_policies().filter_map(|name| config.policies.get(name));
    let of_rules = policies.flat_map(|it| &it.spec.rules).map(|rule| &rule.filters);
    of_rules.chain([&server.spec.http.filters]).filter_map(of_files).collect()
}

/// The FastCGI pools outside the scope that a resource uses, also through its policies and scripts.
fn foreign_pools(scope: &Scope, config: &Config, resource: &ResourceRef) -> BTreeSet<String> {
    let references =
        config.resource(resource.kind, &resource.name).map(|it| it.to_draft().references());
    let mut pools = BTreeSet::new();
    for target in references.into_iter().flatten().map(|it| it.target) {
        match target.kind {
            Kind::Policy | Kind::Script => pools.extend(foreign_pools(scope, config, &target)),
            Kind::Pool => {
                let pool = config
                    .pools
                    .get(&target.name)
                    .filter(|it| it.spec.fastcgi.is_some() && !scope.owns(&it.labels));
                pools.extend(pool.map(|it| it.name.clone()));
            }
            _ => {}
        }
    }
    pools
}

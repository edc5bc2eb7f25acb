//! Finds `pool_down` conditions that are left on a pool that their site no longer uses. They match once its servers stop.

use ballast_model::plan::{Plan, Warning};
use ballast_model::spec::policy::Condition;
use ballast_model::{Config, Kind, SiteSpec, message};

use super::changed;

/// Whether a route of `site`, or a rule that its virtual servers apply to it, has `pool_down` for `old` but not for `new`.
pub fn tests_only(config: &Config, site: &SiteSpec, [old, new]: [&String; 2]) -> bool {
    let policies = config.servers_of(site).flat_map(|it| &it.spec.site_policies);
    let shared = policies.filter_map(|it| config.policies.get(it)).flat_map(|it| &it.spec.rules);
    let own = site.routes.iter().filter(|it| it.enabled).flat_map(|it| &it.when);
    let mut conditions = own.chain(shared.flat_map(|it| &it.when));
    conditions.any(|it| tests(it, old) && !tests(it, new))
}

fn tests(condition: &Condition, pool: &String) -> bool {
    match condition {
        Condition::PoolDown(it) => it.pool == *pool,
        Condition::All(all) | Condition::Any(all) => all.iter().any(|it| tests(it, pool)),
        Condition::Not(it) => tests(it, pool),
        _ => false,
    }
}

/// One warning for each site that gets another pool while a condition tests only the old one.
pub(crate) fn warnings(now: &Config, next: &Config, plan: &Plan) -> Vec<Warning> {
    let warnings = changed(plan, Kind::Site).into_iter().filter_map(|name| {
        let (old, site) = (&now.sites.get(name)?.spec.pool, &next.sites.get(name)?.spec);
        tests_only(next, site, [old, &site.pool]).then(|| {
            let message = message!(
                "warning.pool_down_outdated",
                "a pool_down condition still tests pool {old}, so its rule will apply to all clients once that pool's servers \
                 stop; test pool {new} instead",
                old,
                new = site.pool
            );
            Warning::about("pool_down_outdated", Kind::Site, name, message)
        })
    });
    warnings.collect()
}

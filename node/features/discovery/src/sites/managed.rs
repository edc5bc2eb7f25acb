//! Keeps users' writes from changing the fields that labels decide.
//!
//! A file has an old copy of them. The leader would correct it, but requests would fail until then.

use ballast_model::{AnyDraft, Config, PoolSpec};

use super::is_own;

/// Gives a site or pool from labels the present values of those fields.
pub(crate) fn keep(config: &Config, draft: &mut AnyDraft) {
    let Some(pool) = managed_pool(config, draft.name()).filter(|_| is_own(draft.labels())) else {
        return;
    };
    match draft {
        AnyDraft::Site(draft) => {
            if let Some(site) = config.sites.get(&draft.name).filter(|it| is_own(&it.labels)) {
                draft.spec.domains.clone_from(&site.spec.domains);
                draft.spec.virtual_servers.clone_from(&site.spec.virtual_servers);
                draft.spec.acme.clone_from(&site.spec.acme);
            }
        }
        AnyDraft::Pool(draft) => {
            let (name, services) = (&draft.name, &mut draft.spec.services);
            let own = || pool.services.iter().filter(|it| it.service == *name);
            services.retain(|it| it.service != *name || own().any(|own| own.source == it.source));
            // A source without `sites` can be taken out, so that it can be deleted.
            for own in own().filter(|it| has_sites(config, &it.source)) {
                if !services.iter().any(|it| it.service == *name && it.source == own.source) {
                    services.push(own.clone());
                }
            }
        }
        _ => {}
    }
}

/// The pool of a service, if labels have created it and one of its sources still has `sites`.
fn managed_pool<'a>(config: &'a Config, name: &str) -> Option<&'a PoolSpec> {
    let pool = &config.pools.get(name).filter(|it| is_own(&it.labels))?.spec;
    pool.services.iter().any(|it| has_sites(config, &it.source)).then_some(pool)
}

fn has_sites(config: &Config, source: &str) -> bool {
    config.discovery_sources.get(source).is_some_and(|it| it.spec.sites.is_some())
}

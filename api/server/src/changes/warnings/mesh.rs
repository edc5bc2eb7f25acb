//! Warns of a change that nodes and sidecars cannot apply at the same moment.

use ballast_model::plan::Warning;
use ballast_model::spec::mesh_service::SITE_CALLER;
use ballast_model::{Config, Kind, Spec, message};

/// One warning for each new site that takes a domain from another, together with that site's place in a mesh service's rules.
pub(crate) fn renamed_sites(now: &Config, next: &Config) -> Vec<Warning> {
    if now.mesh_services.is_same(&next.mesh_services) {
        return Vec::new();
    }
    let new_sites = next.sites.iter().filter(|it| now.sites.get(&it.name).is_none());
    let warnings = new_sites.filter_map(|site| {
        let old = now.sites.iter().find(|it| it.spec.domains.iter().any(|it| site.spec.domains.contains(it)))?;
        let [old, new] = [&old.name, &site.name].map(|it| format!("{SITE_CALLER}{it}"));
        let pools = site.spec.references().into_iter().filter(|it| it.target.kind == Kind::Pool);
        let mut services = pools.filter_map(|it| next.mesh_service_of(&it.target.name));
        let service = services.find(|service| {
            now.mesh_services.get(&service.name).is_some_and(|before| {
                before.spec.admits(&old)
                    && service.spec.admits(&new)
                    && !(before.spec.admits(&new) && service.spec.admits(&old))
            })
        })?;
        let message = message!(
            "warning.mesh_site_renamed",
            "mesh service {service} may deny some requests while {new} replaces {old}; allow both names in an earlier change, and \
             remove the old one in a later change",
            service = service.name,
            old,
            new
        );
        Some(Warning::about("mesh_site_renamed", Kind::Site, &site.name, message))
    });
    warnings.collect()
}

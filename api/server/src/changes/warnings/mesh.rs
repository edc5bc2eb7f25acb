//! Warns of changes that would fail calls in the service mesh, or cut its sidecars off from the cluster.

use std::collections::BTreeSet;

use ballast_model::mesh::WorkloadState;
use ballast_model::plan::Warning;
use ballast_model::spec::mesh_service::SITE_CALLER;
use ballast_model::{Action, Config, Kind, MeshServiceSpec, Spec, State, message};

/// The warnings that depend on the workloads that are running `now`.
pub(crate) fn of_workloads(now: &State, next: &Config) -> Vec<Warning> {
    if !now.mesh.workloads.values().any(|it| it.state().is_running()) {
        return Vec::new();
    }
    let mut warnings = empty_targets(now, next);
    warnings.extend(stranded(now, next));
    warnings.extend(renamed_ports(now, next));
    warnings.extend(moved_ports(now, next));
    if let Some((old, new)) = now.config.mesh().zip(next.mesh())
        && old.spec.port != new.spec.port
    {
        let message = message!(
            "warning.mesh_port_changed",
            "running sidecars get no more updates or certificates unless their --server lists port {new}; add it beside port {old} first",
            old = old.spec.port,
            new = new.spec.port
        );
        warnings.push(Warning::about("mesh_port_changed", Kind::Mesh, &new.name, message));
    }
    warnings
}

/// Whether a workload can take the calls to `pool`.
pub(crate) fn has_workload(state: &State, pool: &str) -> bool {
    let workloads = state.mesh.workloads.values();
    let mut healthy =
        workloads.filter(|it| it.state() == WorkloadState::Healthy && !it.is_out_of_service());
    healthy.any(|it| it.memberships(&state.config).any(|it| it.pool == pool))
}

/// One warning for each service whose first pool is removed while all its sidecars name that pool, and so would not move.
fn stranded(now: &State, next: &Config) -> Vec<Warning> {
    let services = next.mesh_services.iter().filter(|it| it.spec.port_of.is_none());
    let warnings = services.filter_map(|service| {
        let old = now.config.mesh_services.get(&service.name)?.spec.pools.first()?;
        let new = service.spec.pools.first().filter(|_| !service.spec.pools.contains(old))?;
        let can_move = now.mesh.workloads.values().any(|it| {
            it.service == service.name && it.state() == WorkloadState::Healthy && it.registration.follows_first_pool
        });
        (has_workload(now, old) && !has_workload(now, new) && !can_move).then(|| {
            let message = message!(
                "warning.mesh_pool_pinned",
                "sidecars that run with --pool {old} will not move to pool {new}, so all calls will fail; first restart them \
                 without --pool",
                old,
                new
            );
            Warning::about("mesh_pool_empty", Kind::MeshService, &service.name, message)
        })
    });
    warnings.collect()
}

/// One warning for each new port that replaces one that sidecars serve. They know a port only by its name.
fn renamed_ports(now: &State, next: &Config) -> Vec<Warning> {
    let removed = now
        .config
        .mesh_services
        .iter()
        .filter(|it| it.spec.port_of.is_some() && next.mesh_services.get(&it.name).is_none());
    let removed: Vec<_> =
        removed.filter(|it| it.spec.pools.iter().any(|it| has_workload(now, it))).collect();
    let added =
        next.mesh_services.iter().filter(|it| now.config.mesh_services.get(&it.name).is_none());
    let warnings = added.filter_map(|new| {
        let old = removed.iter().find(|it| it.spec.port_of == new.spec.port_of)?;
        let message = message!(
            "warning.mesh_port_renamed",
            "sidecars serve port {old}, so calls to this port will fail until they run with --port {new}=PORT; add it beside \
             {old} first",
            old = old.name,
            new = new.name
        );
        let warning = Warning::about("mesh_pool_empty", Kind::MeshService, &new.name, message);
        Some(warning.naming(Kind::MeshService, &old.name))
    });
    warnings.collect()
}

/// One warning for each port that sidecars serve, and that becomes a port of another service.
fn moved_ports(now: &State, next: &Config) -> Vec<Warning> {
    let warnings = next.mesh_services.iter().filter_map(|port| {
        let before = &now.config.mesh_services.get(&port.name)?.spec;
        let (old, new) = before.port_of.as_ref().zip(port.spec.port_of.as_ref())?;
        let is_served = || before.pools.iter().any(|it| has_workload(now, it));
        (old != new && is_served()).then(|| {
            let message = message!(
                "warning.mesh_port_moved",
                "the sidecars of service {old} serve this port, so its calls will fail until those of service {new} run with \
                 --port {port}=PORT",
                old,
                new,
                port = port.name
            );
            Warning::about("mesh_pool_empty", Kind::MeshService, &port.name, message)
        })
    });
    warnings.collect()
}

/// One warning for each pool without a workload that the policies of an existing service start to send calls to.
fn empty_targets(now: &State, next: &Config) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for service in next.mesh_services.iter().filter(|it| !it.spec.policies.is_empty()) {
        let Some(before) = now.config.mesh_services.get(&service.name) else { continue };
        let (old, new) = (targets(&now.config, &before.spec), targets(next, &service.spec));
        for pool in new.difference(&old).filter(|it| !has_workload(now, it)) {
            let message = message!(
                "warning.mesh_pool_empty",
                "its policies send calls to pool {pool}, which has no healthy workload, so those calls will fail; start a sidecar \
                 with --pool {pool} first",
                pool
            );
            let warning =
                Warning::about("mesh_pool_empty", Kind::MeshService, &service.name, message);
            warnings.push(warning.naming(Kind::Pool, pool));
        }
    }
    warnings
}

/// The pools that the policies of `service` send calls to.
fn targets<'a>(config: &'a Config, service: &MeshServiceSpec) -> BTreeSet<&'a str> {
    let policies = service.policies.iter().filter_map(|it| config.policies.get(it));
    let mut pools = BTreeSet::new();
    for rule in policies.flat_map(|it| &it.spec.rules) {
        match &rule.action {
            Action::Pool(pool) => pools.extend([pool.as_str()]),
            Action::Split(split) => {
                pools.extend(
                    split.pools.iter().filter(|it| it.percent > 0).map(|it| it.pool.as_str()),
                );
            }
            _ => {}
        }
    }
    pools
}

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

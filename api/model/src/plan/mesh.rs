//! Warnings about mesh services. They name each other without references, so that two can call each other.

use std::collections::{BTreeMap, BTreeSet};

use super::Warning;
use super::routing::merged;
use crate::base::kind::Kind;
use crate::base::resource::Spec;
use crate::config::{AnyDraft, Config};
use crate::message;
use crate::spec::mesh_service::{ANY_SERVICE, INGRESS, MeshServiceSpec, SITE_CALLER, is_ingress};

/// The warnings about mesh services for writing `drafts` to `config`.
pub fn warnings(config: &Config, drafts: &[AnyDraft]) -> Vec<Warning> {
    let services = merged(&config.mesh_services, drafts, |it| match it {
        AnyDraft::MeshService(draft) => Some(draft),
        _ => None,
    });
    let mut warnings = denied_ingress(config, drafts, &services);
    warnings.extend(ignored_failback(config, drafts, &services));
    for draft in drafts {
        let AnyDraft::MeshService(draft) = draft else { continue };
        let mut warn = |code, other: &str, message| {
            let warning = Warning::about(code, Kind::MeshService, &draft.name, message);
            warnings.push(match services.contains_key(other) {
                true => warning.naming(Kind::MeshService, other),
                false => warning,
            });
        };
        let callers = draft.spec.allow.iter().flat_map(|rule| &rule.from);
        let callers = callers.filter(|it| *it != ANY_SERVICE && !is_ingress(it));
        let callees = draft.spec.calls.iter().map(|call| &call.service);
        // A scoped account does not see other teams' services, so only new names are reported.
        let was = config.mesh_services.get(&draft.name);
        let is_new = |name: &str| !was.is_some_and(|it| it.spec.mentions(name));
        for name in callers
            .chain(callees.clone())
            .filter(|it| !services.contains_key(it.as_str()) && is_new(it))
        {
            let message = message!(
                "plan.mesh_service_unknown",
                "mesh service {name} does not exist, or your account cannot see it",
                name
            );
            warn("mesh_service_unknown", name, message);
        }
        if let Some((old, new)) =
            was.and_then(|it| it.spec.pools.first()).zip(draft.spec.pools.first())
            && old != new
            && draft.spec.pools.contains(old)
        {
            let message = message!(
                "plan.mesh_first_pool_changed",
                "its calls move to pool {new}, and so do running sidecars that have no --pool; pool {old} may become empty for \
                 the sites and splits that use it",
                old,
                new
            );
            warn("mesh_first_pool_changed", "", message);
        }
        for name in draft.spec.named_sites() {
            let exists = config.sites.get(name).is_some()
                || drafts.iter().any(|it| it.kind() == Kind::Site && it.name() == name);
            if !exists && is_new(&format!("{SITE_CALLER}{name}")) {
                let message = message!(
                    "plan.mesh_site_unknown",
                    "site {name} does not exist, or your account cannot see it",
                    name
                );
                warn("mesh_service_unknown", "", message);
            }
        }
        for name in
            callees.filter(|it| services.get(it.as_str()).is_some_and(|it| !it.admits(&draft.name)))
        {
            let message = message!(
                "plan.mesh_call_denied",
                "its calls to {name} will be denied, because no rule there allows them",
                name
            );
            warn("mesh_call_denied", name, message);
        }
        for (name, caller) in services.iter().filter(|(name, _)| !draft.spec.admits(name)) {
            if was.is_some_and(|it| it.spec.admits(name))
                && caller.calls.iter().any(|it| it.service == draft.name)
            {
                let message = message!(
                    "plan.mesh_caller_denied",
                    "{name} calls it, and will be denied after this change",
                    name
                );
                warn("mesh_call_denied", name, message);
            }
        }
    }
    warnings
}

/// Pools of a service whose `failback` is false. Each caller chooses a workload on its own, so nothing holds them on a standby.
fn ignored_failback(
    config: &Config,
    drafts: &[AnyDraft],
    services: &BTreeMap<&str, &MeshServiceSpec>,
) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for (service, spec) in services {
        let draft =
            |kind, name: &str| drafts.iter().find(|it| it.kind() == kind && it.name() == name);
        for name in &spec.pools {
            let is_ignored = match draft(Kind::Pool, name) {
                Some(AnyDraft::Pool(pool)) => !pool.spec.failback,
                _ => {
                    config.pools.get(name).is_some_and(|it| !it.spec.failback)
                        && draft(Kind::MeshService, service).is_some()
                }
            };
            if is_ignored {
                let message = message!(
                    "plan.mesh_failback_ignored",
                    "failback has no effect in a mesh service, so calls return to a primary that recovers; run `ballastctl mesh \
                     drain` for it before it starts again"
                );
                warnings.push(Warning::about("mesh_failback_ignored", Kind::Pool, name, message));
            }
        }
    }
    warnings
}

/// Virtual servers and sites that use a pool of a service that denies them, if the change touches either or a policy between them.
fn denied_ingress(
    config: &Config,
    drafts: &[AnyDraft],
    services: &BTreeMap<&str, &MeshServiceSpec>,
) -> Vec<Warning> {
    let closed = services.iter().filter(|(_, spec)| !spec.admits(INGRESS));
    let closed: BTreeMap<_, _> =
        closed.flat_map(|(name, spec)| spec.pools.iter().map(move |pool| (pool, *name))).collect();
    if closed.is_empty() {
        return Vec::new();
    }
    let servers = merged(&config.virtual_servers, drafts, |it| match it {
        AnyDraft::VirtualServer(draft) => Some(draft),
        _ => None,
    });
    let policies = merged(&config.policies, drafts, |it| match it {
        AnyDraft::Policy(draft) => Some(draft),
        _ => None,
    });
    let sites = merged(&config.sites, drafts, |it| match it {
        AnyDraft::Site(draft) => Some(draft),
        _ => None,
    });
    let changed: BTreeSet<_> = drafts.iter().map(|it| (it.kind(), it.name())).collect();
    let mut warnings = Vec::new();
    let servers = servers.into_iter().filter(|(_, spec)| spec.enabled);
    let servers = servers.map(|(name, it)| (Kind::VirtualServer, name, it.references()));
    let sites = sites.into_iter().map(|(name, it)| (Kind::Site, name, it.references()));
    for (kind, user, references) in servers.chain(sites) {
        let used_policies = references.iter().filter(|it| it.target.kind == Kind::Policy);
        let used_policies: Vec<_> = used_policies.map(|it| it.target.name.clone()).collect();
        let is_changed = changed.contains(&(kind, user))
            || used_policies.iter().any(|it| changed.contains(&(Kind::Policy, it.as_str())));
        let of_policies = used_policies
            .iter()
            .filter_map(|it| policies.get(it.as_str()))
            .flat_map(|it| it.references());
        let pools =
            references.into_iter().chain(of_policies).filter(|it| it.target.kind == Kind::Pool);
        // A site's mirrored requests arrive as ingress.
        let calls = pools.filter_map(|it| {
            let is_site = kind == Kind::Site && !it.pointer.ends_with("/mirror/pool");
            Some((*closed.get(&it.target.name)?, is_site))
        });
        let mut names: BTreeSet<_> = calls.collect();
        names.retain(|(name, is_site)| {
            (is_changed || changed.contains(&(Kind::MeshService, *name)))
                && (!is_site || !services[name].admits(&format!("{SITE_CALLER}{user}")))
        });
        for (name, is_site) in names {
            let message = match is_site {
                true => message!(
                    "plan.mesh_site_denied",
                    "mesh service {name} will deny its requests, because no rule there allows site/{site} or ingress",
                    name,
                    site = user
                ),
                false if kind == Kind::Site => message!(
                    "plan.mesh_mirror_denied",
                    "mesh service {name} will deny its mirrored requests, because they arrive as ingress, which no rule there allows",
                    name
                ),
                false => message!(
                    "plan.mesh_ingress_denied",
                    "mesh service {name} will deny its requests, because no rule there allows ingress",
                    name
                ),
            };
            let warning = Warning::about("mesh_call_denied", kind, user, message);
            warnings.push(warning.naming(Kind::MeshService, name));
        }
    }
    warnings
}

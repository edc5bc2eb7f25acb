//! Keeps a restore from replacing the members that callers have with the older ones of the backup.
//!
//! Invariant: a caller takes a workload's membership from a restored cluster only after that cluster has confirmed it.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::resolve::SidecarConfig;
use crate::base::resource::Resource;
use crate::log::mesh::{
    MeshChange, MeshRegistry, RestoreTime, Workload, WorkloadState, requested_name, suffixed,
};
use crate::spec::pool::{AdminState, MemberSpec, PoolSpec};
use crate::state::State;

/// The workloads whose state a restored cluster knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confirmed {
    /// See [`RestoreTime::until_s`].
    until_s: u64,
    /// For each pool of their service, by their IDs: the name, and whether it is a standby.
    pools: BTreeMap<String, BTreeMap<String, (String, bool)>>,
}

impl Confirmed {
    /// Whether both are from the same restore.
    pub fn is_of_same_restore(&self, other: &Self) -> bool {
        self.until_s == other.until_s
    }
}

impl MeshRegistry {
    /// The changes that add the workloads and tokens of a backup, without losing one of its revocations or drains. A workload
    /// that is already here keeps its name and gets the drain of that name, and the backup's entry gets a suffix.
    pub fn restoring(&self, mut saved: Self) -> Vec<MeshChange> {
        let mut changes = self.missing_revocations(&saved);
        changes.retain(|it| matches!(it, MeshChange::Revoke { .. }));
        for (id, it) in self.workloads.iter().filter(|it| it.1.state() != WorkloadState::Revoked) {
            let source = it.registration.address.map_or(Ipv4Addr::UNSPECIFIED.into(), |it| it.ip());
            let drained = match saved.workloads.get(id) {
                // A drain from another backup is outdated.
                Some(own) => own.drained || it.drained && !it.registration.is_restored,
                None => {
                    it.drained || saved.was_drained(&it.service, requested_name(id, it), source)
                }
            };
            if drained != it.drained {
                let (service, workload) = (it.service.clone(), it.name.clone());
                changes.push(MeshChange::SetDrained { service, workload, drained });
            }
        }
        for (id, workload) in &mut saved.workloads {
            if self.find(&workload.service, &workload.name).is_some_and(|it| it.0 != id) {
                Arc::make_mut(workload).name = suffixed(&workload.name, id);
            }
        }
        changes.push(MeshChange::Restore(saved));
        changes
    }

    /// Marks the registry of a backup as restored at `at_s`.
    pub fn mark_restored(&mut self, at_s: u64, certificate_lifetime_s: u64) {
        let until_s = at_s + certificate_lifetime_s;
        self.restored = Some(RestoreTime { at_s, until_s });
        self.tokens.values_mut().for_each(|it| it.is_restored = true);
        for workload in self.workloads.values_mut() {
            let registration = &mut Arc::make_mut(workload).registration;
            registration.is_restored = true;
            // It has probably renewed its certificate since the backup.
            if registration.state.is_running() {
                registration.certificate_expires_s = until_s;
            }
        }
    }
}

impl Workload {
    fn is_confirmed(&self) -> bool {
        let is_unheard = self.registration.is_restored || self.is_new();
        !is_unheard || self.drained || self.state() == WorkloadState::Revoked
    }
}

impl State {
    /// The confirmed workloads of the services that `caller` calls. None unless the cluster was restored recently.
    pub fn confirmed_for(&self, caller: &SidecarConfig, now_s: u64) -> Option<Confirmed> {
        let until_s = self.mesh.restored.map(|it| it.until_s).filter(|it| now_s < *it)?;
        let mut pools = BTreeMap::new();
        for callee in caller.resources.mesh_services.iter() {
            let service = callee.spec.port_of.as_ref().unwrap_or(&callee.name);
            let all = self.mesh.workloads.iter();
            let confirmed = all.filter(|(_, it)| it.service == *service && it.is_confirmed());
            let names: BTreeMap<_, _> = confirmed
                .map(|(id, it)| (id.clone(), (it.name.clone(), it.registration.standby)))
                .collect();
            pools.extend(callee.spec.pools.iter().map(|pool| (pool.clone(), names.clone())));
        }
        Some(Confirmed { until_s, pools })
    }
}

impl SidecarConfig {
    /// This configuration with the members of `earlier` in place of those that are not confirmed. None if all count.
    /// The workloads that were `revoked` before the restore are not among those members, but may have passed their names on.
    pub fn with_members_of(&self, earlier: &Self, revoked: &[String], now_s: u64) -> Option<Self> {
        let confirmed = self.confirmed.as_ref().filter(|it| now_s < it.until_s)?;
        let mut config = self.clone();
        for (name, confirmed) in &confirmed.pools {
            let pools = self.resources.pools.get(name).zip(earlier.resources.pools.get(name));
            let Some((pool, earlier)) = pools else { continue };
            let confirmed = confirmed.iter().filter(|it| !revoked.contains(it.0));
            let confirmed = confirmed.map(|(_, (name, is_standby))| (&**name, *is_standby));
            if let Some(spec) = merge(&pool.spec, &earlier.spec, &confirmed.collect()) {
                let pool = Arc::new(Resource { spec, ..Resource::clone(pool) });
                config.resources.pools = config.resources.pools.with(pool);
            }
        }
        Some(config)
    }
}

/// None if that leaves no member, because the backup's members are better than none.
fn merge(
    pool: &PoolSpec,
    earlier: &PoolSpec,
    confirmed: &BTreeMap<&str, bool>,
) -> Option<PoolSpec> {
    // A pool that has only standbys does not show that they are, so both are asked.
    let is_standby = |member: &MemberSpec| {
        [earlier, pool].into_iter().any(|pool| {
            pool.members.iter().any(|it| it.priority > 0)
                && pool.members.iter().any(|it| it.name == member.name && it.priority == 0)
        })
    };
    let members =
        pool.members.iter().filter_map(|it| Some((it.clone(), *confirmed.get(&*it.name())?)));
    let kept = earlier.members.iter().filter(|it| !confirmed.contains_key(&*it.name()));
    let mut members: Vec<_> = members.collect();
    let mut kept: Vec<_> = kept.map(|it| (it.clone(), is_standby(it))).collect();
    // An address belongs to the member that can take calls.
    let is_closed = |it: &MemberSpec| it.admin_state == AdminState::ForcedOffline;
    members.retain(|(new, _)| {
        !is_closed(new)
            || kept.iter().all(|(old, _)| (old.address, old.port) != (new.address, new.port))
    });
    kept.retain(|(old, _)| {
        members.iter().all(|(new, _)| (new.address, new.port) != (old.address, old.port))
    });
    members.extend(kept);
    members.sort_by(|a, b| a.0.name.cmp(&b.0.name));
    let has_standby = members.iter().any(|(_, is_standby)| *is_standby);
    let members = members.into_iter().map(|(member, is_standby)| MemberSpec {
        priority: u32::from(has_standby && !is_standby),
        ..member
    });
    let priority_min_members = pool.priority_min_members.or(has_standby.then_some(1));
    Some(PoolSpec { members: members.collect(), priority_min_members, ..pool.clone() })
        .filter(|it| !it.members.is_empty())
}

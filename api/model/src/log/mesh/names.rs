//! The workloads that share a name. A machine gets a new entry each time it enrolls, and all entries but one get a suffix.

use std::net::IpAddr;

use super::{MeshRegistry, Workload, WorkloadState};

impl MeshRegistry {
    /// The name that the workload `id` gets if it enrolls as `name`.
    pub fn granted_name(&self, service: &str, name: &str, id: &str) -> String {
        let is_taken = self.find(service, name).is_some_and(|(_, other)| {
            // One that has not connected yet may be enrolling at the same time. A revocation that is repeated after a restore
            // must reach the backup's workload, and not its replacement.
            other.state().is_running()
                || other.is_new()
                || other.registration.is_restored && other.state() != WorkloadState::Revoked
        });
        if is_taken { suffixed(name, id) } else { name.to_owned() }
    }

    /// The entry with which the sidecar of the stopped workload `id` has enrolled again, and which runs at the same address.
    pub fn successor<'a>(&'a self, id: &str, workload: &'a Workload) -> Option<&'a Workload> {
        let address = workload.registration.address.filter(|_| !workload.state().is_running())?;
        let mut entries = self.enrolled_as(&workload.service, requested_name(id, workload));
        entries.find(|it| it.state().is_running() && it.registration.address == Some(address))
    }

    /// The running workload that someone may have meant by the name of the workload `id`, which has stopped or is known only
    /// from a backup. It has enrolled with that name, or has its address. A name with a suffix means only one entry.
    pub fn namesake(&self, id: &str, workload: &Workload) -> Option<&Workload> {
        let runs = |it: &Workload| it.state().is_running() && !it.registration.is_restored;
        if runs(workload) || requested_name(id, workload) != workload.name {
            return None;
        }
        let address = workload.registration.address;
        let found = self.workloads.iter().filter(|it| it.0 != id).find(|(id, it)| {
            it.service == workload.service
                && it.state().is_running()
                && (requested_name(id, it) == workload.name
                    || address.is_some() && it.registration.address == address)
        });
        found.map(|it| &**it.1)
    }

    /// The stopped entries that the machine of the workload `id` had before. Their certificates may still be valid.
    pub fn predecessors<'a>(&'a self, id: &str, workload: &'a Workload) -> Vec<&'a Workload> {
        let entries = self.enrolled_as(&workload.service, requested_name(id, workload));
        let earlier = entries.filter(|it| {
            it.state() == WorkloadState::Offline
                && it.enrolled_at_ms < workload.enrolled_at_ms
                && ip(it).zip(ip(workload)).is_none_or(|(one, other)| one == other)
        });
        earlier.collect()
    }

    /// Whether a sidecar that enrolls with `name` from `source` was drained before. The entry that enrolled last from that
    /// machine decides. If there is none, the machine may have moved, so the entries elsewhere count, unless they run under another name.
    pub fn was_drained(&self, service: &str, name: &str, source: IpAddr) -> bool {
        let is_known = self.enrolled_as(service, name).any(|it| ip(it) == Some(source));
        let own = self.enrolled_as(service, name).filter(|it| {
            ip(it).is_none_or(|it| it == source)
                || !is_known && (it.name == name || !it.state().is_running())
        });
        own.max_by_key(|it| (it.enrolled_at_ms, it.name == name)).is_some_and(|it| it.drained)
    }

    /// Whether a workload of that name has been revoked since the last restore. The operator may have meant one that enrolled
    /// after the backup, and has not reached the cluster yet.
    pub fn is_revoked_since_restore(&self, service: &str, name: &str) -> bool {
        let restored_ms = self.restored.map_or(u64::MAX, |it| it.at_s.saturating_mul(1_000));
        self.enrolled_as(service, name)
            .any(|it| it.state() == WorkloadState::Revoked && it.since_ms >= restored_ms)
    }

    fn enrolled_as<'a>(
        &'a self,
        service: &'a str,
        name: &'a str,
    ) -> impl Iterator<Item = &'a Workload> {
        let all = self.workloads.iter();
        all.filter(move |(id, it)| it.service == service && requested_name(id, it) == name)
            .map(|it| &**it.1)
    }
}

/// None if the workload only makes calls, or has been cut off for a minute.
fn ip(workload: &Workload) -> Option<IpAddr> {
    workload.registration.address.map(|it| it.ip())
}

/// The name of the workload `id` without its suffix.
pub(crate) fn requested_name<'a>(id: &str, workload: &'a Workload) -> &'a str {
    let name = workload.name.strip_suffix(suffix(id)).and_then(|it| it.strip_suffix('-'));
    name.unwrap_or(&workload.name)
}

pub(crate) fn suffixed(name: &str, id: &str) -> String {
    format!("{name}-{}", suffix(id))
}

fn suffix(id: &str) -> &str {
    id.get(..6).unwrap_or(id)
}

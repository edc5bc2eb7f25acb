//! Applies changes to the registry of mesh workloads.

use std::sync::Arc;

use super::State;
use crate::base::limits::MESH_TOKEN_MAX_COUNT;
use crate::config::rejection::Rejection;
use crate::log::mesh::{
    EnrollmentToken, MeshChange, Registration, Workload, WorkloadState, not_found,
};
use crate::message;

pub(crate) mod resolve;
pub(crate) mod restored;

impl State {
    pub(crate) fn change_mesh(&mut self, change: &MeshChange, at_ms: u64) -> Result<(), Rejection> {
        let service = match change {
            MeshChange::Enroll { service, .. } => Some(service.as_str()),
            other => other.service(),
        };
        if let Some(service) = service.filter(|it| self.config.mesh_services.get(it).is_none()) {
            return Err(not_found(service.to_owned()));
        }
        let enrolled_at_ms = self.keeps_workload_details().then_some(at_ms);
        let registry = Arc::make_mut(&mut self.mesh);
        match change {
            MeshChange::CreateToken { id, token } => {
                registry.tokens.retain(|_, it| it.expires_at_ms > at_ms);
                if registry.tokens.values().filter(|it| it.service == token.service).count()
                    >= MESH_TOKEN_MAX_COUNT
                {
                    let what = message!(
                        "rejection.limit_mesh_tokens",
                        "enrollment tokens for one service"
                    );
                    return Err(Rejection::too_many(what, MESH_TOKEN_MAX_COUNT));
                }
                registry.tokens.insert(id.clone(), token.clone());
            }
            MeshChange::DeleteToken { service, id } => {
                let removed = registry.tokens.remove(id).filter(|it| it.service == *service);
                removed.ok_or_else(|| not_found(format!("{service}/tokens/{id}")))?;
            }
            MeshChange::Enroll { id, service, name, credential, drained } => {
                let (name, service, credential) =
                    (name.clone(), service.clone(), credential.clone());
                let registration = Registration::default();
                registry.enroll(
                    id,
                    Workload {
                        name,
                        service,
                        credential,
                        registration,
                        drained: *drained,
                        since_ms: at_ms,
                        enrolled_at_ms,
                    },
                )?;
            }
            MeshChange::Register(registrations) => {
                registrations.iter().for_each(|(id, it)| registry.register(id, it, at_ms));
            }
            MeshChange::SetDrained { service, workload, drained } => {
                let workload = registry.find_mut(service, workload)?;
                // Callers drop a drained workload, so they need the cluster's entry when it is enabled.
                workload.registration.is_restored &= !workload.drained && !drained;
                workload.drained = *drained;
            }
            MeshChange::Revoke { service, workload } => {
                registry.revoke(service, workload, at_ms)?;
            }
            MeshChange::CleanUp { unaddressed, expired } => {
                for id in unaddressed {
                    if let Some(workload) = registry.workloads.get_mut(id) {
                        Arc::make_mut(workload).registration.address = None;
                    }
                }
                for id in expired {
                    // It may have reconnected or been revoked since the leader checked.
                    if registry.workloads.get(id).is_some_and(|it| it.has_expired(at_ms)) {
                        registry.workloads.remove(id);
                    }
                }
            }
            MeshChange::Restore(saved) => registry.restore(saved),
        }
        Ok(())
    }

    /// Revokes the workloads and tokens of deleted services, so that they are not valid for a new service of that name.
    pub(crate) fn revoke_orphans(&mut self, at_ms: u64) {
        let services = &self.config.mesh_services;
        let is_orphan = |it: &Workload| {
            services.get(&it.service).is_none() && it.state() != WorkloadState::Revoked
        };
        let is_live = |it: &EnrollmentToken| services.get(&it.service).is_some();
        if self.mesh.workloads.values().any(|it| is_orphan(it))
            || !self.mesh.tokens.values().all(is_live)
        {
            let registry = Arc::make_mut(&mut self.mesh);
            registry.tokens.retain(|_, it| is_live(it));
            let orphans = registry.workloads.values_mut().filter(|it| is_orphan(it));
            orphans.for_each(|it| Arc::make_mut(it).revoke(at_ms));
        }
    }
}

#[cfg(test)]
mod tests;

//! The replicated registry of workloads and enrollment tokens.
//!
//! Invariant: a revoked workload stays revoked until its last certificate has expired.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::kind::Kind;
use crate::base::limits::MESH_WORKLOAD_MAX_COUNT;
use crate::base::log_format::{MESH_UPKEEP, OPERATIONS};
use crate::base::resource::ResourceRef;
use crate::config::rejection::Rejection;
use crate::message;
use crate::spec::mesh_service::{INGRESS, is_ingress};

mod names;

pub(crate) use names::{requested_name, suffixed};

/// Workloads and enrollment tokens, by ID.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct MeshRegistry {
    /// Enrolled workloads. Only these get certificates.
    pub workloads: BTreeMap<String, Arc<Workload>>,
    /// Enrollment tokens.
    pub tokens: BTreeMap<String, EnrollmentToken>,
    /// When it was restored from a backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored: Option<RestoreTime>,
}

/// The time of a restore, in seconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreTime {
    /// When it happened.
    pub at_s: u64,
    /// When the certificates from before it have expired.
    pub until_s: u64,
}

/// An enrolled sidecar.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Workload {
    /// Unique within the service.
    pub name: String,
    /// Its service.
    pub service: String,
    /// The credential that it enrolled with.
    pub credential: Credential,
    /// Its latest registration.
    pub registration: Registration,
    /// Whether an operator has drained it.
    pub drained: bool,
    /// When its state last changed, in ms since the Unix epoch.
    pub since_ms: u64,
    /// When it enrolled, in ms since the Unix epoch. None if that was before all nodes were upgraded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enrolled_at_ms: Option<u64>,
}

/// The credential that a workload enrolled with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Credential {
    /// The enrollment token with this ID.
    Token(String),
    /// The service account token of the pod with this UID.
    Pod(String),
    /// A valid certificate from before a restore. The workload had enrolled after the backup was taken.
    Certificate,
}

/// A workload's address and serving state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    /// Increases with each connection to the cluster, so that a stale connection cannot overwrite a newer registration.
    pub session: u64,
    /// Its state.
    pub state: WorkloadState,
    /// The pool that it joins; none if it only makes calls.
    pub pool: Option<String>,
    /// Its mTLS port.
    pub address: Option<SocketAddr>,
    /// When its certificate expires, in seconds since the Unix epoch.
    pub certificate_expires_s: u64,
    /// The fault that the leader detected after the sidecar disconnected.
    pub fault: Option<WorkloadFault>,
    /// Whether it gets calls only while no other workload of its pool can take them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub standby: bool,
    /// Its further ports, by the mesh service that each belongs to.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ports: BTreeMap<String, ServedPort>,
    /// The pools whose health checks it fails. Its own pool is listed only while it serves a further port.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub failing_pools: BTreeSet<String>,
    /// The mesh's `ca_generation` that its sidecar has caught up with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_generation: Option<u32>,
    /// Whether it comes from a backup, and neither its sidecar nor an operator has updated it since.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restored: bool,
    /// Whether its sidecar has not checked the application since a drain, during which that may have been replaced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unverified: bool,
    /// Whether its sidecar has no `--pool`, and so moves to any new first pool of its service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub follows_first_pool: bool,
}

/// A further port of a workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServedPort {
    /// The pool that the workload joins with it.
    pub pool: String,
    /// Its mTLS port, at the workload's IP address.
    pub port: u16,
}

/// Why a workload whose sidecar is not connected cannot serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WorkloadFault {
    /// Its port is closed, although it has not deregistered.
    Crashed,
    /// Its port does not respond.
    Unreachable,
    /// Its certificate has expired.
    Expired,
}

/// The state of a workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum WorkloadState {
    /// The application passes its health checks, or the workload only makes calls.
    Healthy,
    /// The application fails its health checks, or has not passed them yet.
    Unhealthy,
    /// The sidecar is not running, or is shutting down.
    #[default]
    Offline,
    /// The workload is cut off from the mesh.
    Revoked,
}

/// Lets sidecars enroll as one service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EnrollmentToken {
    /// The service.
    pub service: String,
    /// SHA-256 of its secret, in hexadecimal.
    pub secret_hash: String,
    /// When it expires, in ms since the Unix epoch.
    pub expires_at_ms: u64,
    /// Whether the token is consumed by its first enrollment.
    pub single_use: bool,
    /// The CA that the token names. None if the mesh's CA had never been rotated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_fingerprint: Option<String>,
    /// Whether it comes from a backup. A workload that was readmitted may have enrolled with it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_restored: bool,
}

/// A change to the registry.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum MeshChange {
    /// Adds an enrollment token.
    CreateToken { id: String, token: EnrollmentToken },
    /// Deletes an enrollment token. Workloads that have enrolled with it are not affected.
    DeleteToken { service: String, id: String },
    /// Adds a workload. If `name` is taken, it gets a suffix, unless the holder has stopped and is renamed instead.
    Enroll {
        id: String,
        service: String,
        name: String,
        credential: Credential,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        drained: bool,
    },
    /// Updates workloads, by ID. Unknown and revoked ones are skipped.
    Register(BTreeMap<String, Registration>),
    /// Takes a workload out of its pool, or puts it back.
    SetDrained { service: String, workload: String, drained: bool },
    /// Cuts off a workload, and deletes the token that it enrolled with.
    Revoke { service: String, workload: String },
    /// Forgets the addresses of workloads that are cut off, and removes the `expired` workloads, by ID.
    CleanUp { unaddressed: Vec<String>, expired: Vec<String> },
    /// Adds the workloads and tokens of a backup that the registry lacks.
    Restore(MeshRegistry),
}

impl WorkloadState {
    /// Every state.
    pub const ALL: [Self; 4] = [Self::Healthy, Self::Unhealthy, Self::Offline, Self::Revoked];

    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Healthy => "healthy",
            Self::Unhealthy => "unhealthy",
            Self::Offline => "offline",
            Self::Revoked => "revoked",
        }
    }

    /// Whether its sidecar is expected to be connected.
    pub fn is_running(self) -> bool {
        matches!(self, Self::Healthy | Self::Unhealthy)
    }
}

impl Workload {
    /// Its state.
    pub fn state(&self) -> WorkloadState {
        self.registration.state
    }

    /// Whether it is drained, or was enabled and waits for its health checks.
    pub fn is_out_of_service(&self) -> bool {
        self.drained || self.registration.is_unverified
    }

    /// Whether its callers close their connections to it. A dead machine sends no reset, so they would wait for minutes.
    pub fn is_cut_off(&self) -> bool {
        match self.state() {
            WorkloadState::Revoked => true,
            WorkloadState::Offline => self.registration.fault == Some(WorkloadFault::Unreachable),
            WorkloadState::Healthy | WorkloadState::Unhealthy => false,
        }
    }

    pub(crate) fn is_new(&self) -> bool {
        self.state() == WorkloadState::Offline && self.registration.session == 0
    }

    pub(crate) fn revoke(&mut self, at_ms: u64) {
        (self.registration.state, self.since_ms) = (WorkloadState::Revoked, at_ms);
    }
}

impl MeshChange {
    /// Adds a workload that the registry lacks, as revoked.
    pub fn add_revoked(id: String, service: String, name: String, at_ms: u64) -> Self {
        let (credential, registration) =
            (Credential::Token(String::new()), Registration::default());
        let mut workload = Workload {
            name,
            service,
            credential,
            registration,
            drained: false,
            since_ms: at_ms,
            enrolled_at_ms: None,
        };
        workload.revoke(at_ms);
        Self::Restore(MeshRegistry {
            workloads: [(id, Arc::new(workload))].into(),
            ..MeshRegistry::default()
        })
    }

    /// The service that an operator's change applies to.
    pub fn service(&self) -> Option<&str> {
        match self {
            Self::CreateToken { token, .. } => Some(&token.service),
            Self::DeleteToken { service, .. }
            | Self::SetDrained { service, .. }
            | Self::Revoke { service, .. } => Some(service),
            Self::Enroll { .. } | Self::Register(_) | Self::CleanUp { .. } | Self::Restore(_) => {
                None
            }
        }
    }

    /// The first log format that has it.
    pub(crate) fn since(&self) -> u32 {
        let is_new = |it: &Registration| {
            it.standby
                || !it.ports.is_empty()
                || !it.failing_pools.is_empty()
                || it.ca_generation.is_some()
                || it.is_restored
                || it.is_unverified
                || it.follows_first_pool
        };
        let is_new = match self {
            Self::CreateToken { token, .. } => token.ca_fingerprint.is_some(),
            Self::Enroll { drained, credential, .. } => {
                *drained || *credential == Credential::Certificate
            }
            Self::Register(registrations) => registrations.values().any(is_new),
            Self::Restore(saved) => {
                saved.restored.is_some()
                    || saved.tokens.values().any(|it| it.is_restored)
                    || saved.workloads.values().any(|it| {
                        is_new(&it.registration)
                            || it.credential == Credential::Certificate
                            || it.enrolled_at_ms.is_some()
                    })
            }
            _ => false,
        };
        if is_new { MESH_UPKEEP } else { OPERATIONS }
    }

    /// Its action and subject in the history. Changes by sidecars are omitted, because they would flood the history.
    pub(crate) fn named(&self) -> Option<(&'static str, String)> {
        Some(match self {
            Self::CreateToken { id, token } => {
                ("create_mesh_token", format!("{}/{id}", token.service))
            }
            Self::DeleteToken { service, id } => ("delete_mesh_token", format!("{service}/{id}")),
            Self::SetDrained { service, workload, drained } => (
                if *drained { "drain_workload" } else { "enable_workload" },
                format!("{service}/{workload}"),
            ),
            Self::Revoke { service, workload } => {
                ("revoke_workload", format!("{service}/{workload}"))
            }
            Self::Enroll { service, name, credential: Credential::Certificate, .. } => {
                ("readmit_workload", format!("{service}/{name}"))
            }
            Self::Enroll { .. } | Self::Register(_) | Self::CleanUp { .. } | Self::Restore(_) => {
                return None;
            }
        })
    }
}

impl MeshRegistry {
    /// Whether it has neither workloads nor tokens, and was never restored.
    pub fn is_empty(&self) -> bool {
        self.workloads.is_empty() && self.tokens.is_empty() && self.restored.is_none()
    }

    /// The workload of `service` with that name, and its ID.
    pub fn find(&self, service: &str, name: &str) -> Option<(&String, &Arc<Workload>)> {
        self.workloads.iter().find(|(_, it)| it.service == service && it.name == name)
    }

    /// The IDs of the revoked workloads.
    pub fn revoked(&self) -> impl Iterator<Item = &String> {
        self.workloads
            .iter()
            .filter(|(_, it)| it.state() == WorkloadState::Revoked)
            .map(|(id, _)| id)
    }

    /// One change for each workload that is revoked in the backup `saved`, but not here.
    pub fn missing_revocations(&self, saved: &Self) -> Vec<MeshChange> {
        let revoked = saved.workloads.iter().filter(|it| it.1.state() == WorkloadState::Revoked);
        let changes = revoked.filter_map(|(id, workload)| match self.workloads.get(id) {
            Some(it) if it.state() == WorkloadState::Revoked => None,
            Some(it) => {
                Some(MeshChange::Revoke { service: it.service.clone(), workload: it.name.clone() })
            }
            // Sidecars accept its certificate until they learn of it.
            None => {
                let mut workload = Workload::clone(workload);
                if self.find(&workload.service, &workload.name).is_some() {
                    workload.name = suffixed(&workload.name, id);
                }
                let workloads = [(id.clone(), Arc::new(workload))].into();
                Some(MeshChange::Restore(Self { workloads, ..Self::default() }))
            }
        });
        changes.collect()
    }

    pub(crate) fn find_mut(
        &mut self,
        service: &str,
        name: &str,
    ) -> Result<&mut Workload, Rejection> {
        let found = self.workloads.values_mut().find(|it| it.service == service && it.name == name);
        found.map(Arc::make_mut).ok_or_else(|| not_found(format!("{service}/workloads/{name}")))
    }

    pub(crate) fn enroll(&mut self, id: &str, mut workload: Workload) -> Result<(), Rejection> {
        let same_credential = |it: &Workload| it.credential == workload.credential;
        match &workload.credential {
            Credential::Token(token_id) => {
                let is_valid = |it: &&EnrollmentToken| {
                    it.service == workload.service && it.expires_at_ms > workload.since_ms
                };
                let token =
                    self.tokens.get(token_id).filter(is_valid).ok_or(Rejection::AlreadyUsed)?;
                if token.single_use {
                    self.tokens.remove(token_id);
                }
            }
            Credential::Pod(_) => {
                if self
                    .workloads
                    .values()
                    .any(|it| same_credential(it) && it.state() == WorkloadState::Revoked)
                {
                    return Err(Rejection::AlreadyUsed);
                }
            }
            // It may have been revoked since the node checked.
            Credential::Certificate if self.workloads.contains_key(id) => {
                return Err(Rejection::AlreadyUsed);
            }
            Credential::Certificate => {}
        }
        if self.workloads.len() >= MESH_WORKLOAD_MAX_COUNT {
            let what = message!("rejection.limit_workloads", "workloads");
            return Err(Rejection::too_many(what, MESH_WORKLOAD_MAX_COUNT));
        }
        workload.name = self.granted_name(&workload.service, &workload.name, id);
        // A machine that is reinstalled, or enrolled again after a revocation, keeps its name.
        let mut all = self.workloads.iter_mut();
        if let Some((other_id, other)) =
            all.find(|(_, it)| it.service == workload.service && it.name == workload.name)
        {
            Arc::make_mut(other).name = suffixed(&workload.name, other_id);
        }
        self.workloads.insert(id.to_owned(), Arc::new(workload));
        Ok(())
    }

    pub(crate) fn restore(&mut self, saved: &Self) {
        // A workload that was readmitted while the restore was in progress must not escape its revocation.
        self.workloads.retain(|id, it| {
            it.credential != Credential::Certificate
                || saved.workloads.get(id).is_none_or(|it| it.state() != WorkloadState::Revoked)
        });
        let present = self.clone();
        for (id, workload) in
            saved.workloads.iter().filter(|(_, it)| present.find(&it.service, &it.name).is_none())
        {
            self.workloads.entry(id.clone()).or_insert_with(|| Arc::clone(workload));
        }
        self.tokens.extend(saved.tokens.clone());
        self.restored = saved.restored.or(self.restored);
    }

    pub(crate) fn register(&mut self, id: &str, registration: &Registration, at_ms: u64) {
        let is_current = |it: &&mut Arc<Workload>| {
            it.state() != WorkloadState::Revoked && it.registration.session <= registration.session
        };
        let workload = self.workloads.get_mut(id).filter(is_current);
        let Some(workload) = workload.filter(|_| registration.state != WorkloadState::Revoked)
        else {
            return;
        };
        let workload = Arc::make_mut(workload);
        if workload.state() != registration.state {
            workload.since_ms = at_ms;
        }
        // A node may have reported this just before the drain ended. The workload is back in service by now.
        let is_unverified = registration.is_unverified && workload.is_out_of_service();
        workload.registration = Registration { is_unverified, ..registration.clone() };
    }

    pub(crate) fn revoke(
        &mut self,
        service: &str,
        name: &str,
        at_ms: u64,
    ) -> Result<(), Rejection> {
        let workload = self.find_mut(service, name)?;
        workload.revoke(at_ms);
        match workload.credential.clone() {
            // Otherwise it could enroll again.
            Credential::Token(id) => _ = self.tokens.remove(&id),
            Credential::Certificate => {
                self.tokens.retain(|_, it| !it.is_restored || it.service != service);
            }
            // A pod has enrolled once for each time that it lost its state directory.
            pod @ Credential::Pod(_) => {
                let same_pod = self.workloads.values_mut().filter(|it| it.credential == pod);
                same_pod.for_each(|it| Arc::make_mut(it).revoke(at_ms));
            }
        }
        Ok(())
    }
}

impl Workload {
    /// Whether it can be removed from the registry.
    pub fn has_expired(&self, now_ms: u64) -> bool {
        const HOUR_MS: u64 = 3_600_000;
        let kept_ms = match (self.state(), &self.credential) {
            (WorkloadState::Healthy | WorkloadState::Unhealthy, _) => return false,
            (WorkloadState::Revoked, _) => {
                u64::from(crate::base::limits::MESH_CERTIFICATE_MAX_S) * 1_000 + 24 * HOUR_MS
            }
            // Pods come and go by the thousand, and one that returns can enroll again.
            (WorkloadState::Offline, Credential::Pod(_)) => HOUR_MS,
            (WorkloadState::Offline, Credential::Token(_) | Credential::Certificate) => {
                crate::base::limits::MESH_OFFLINE_MAX_S * 1_000
            }
        };
        now_ms > self.since_ms.saturating_add(kept_ms)
    }
}

pub(crate) fn not_found(name: String) -> Rejection {
    Rejection::NotFound { resource: ResourceRef { kind: Kind::MeshService, name } }
}

/// The SPIFFE ID of a caller. The virtual servers and all their sites share one.
pub fn spiffe_id(trust_domain: &str, caller: &str) -> String {
    match is_ingress(caller) {
        true => format!("spiffe://{trust_domain}/{INGRESS}"),
        false => format!("spiffe://{trust_domain}/service/{caller}"),
    }
}

//! Starts, finishes and cancels a rotation of the mesh's CA, and finds what still depends on the old CA.
//!
//! Invariant: no step takes away a CA that a node or a running workload needs. Unless it is forced, that also holds for
//! stopped workloads and tokens.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::http::Method;
use ballast_api::base::constants::NOTE;
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::changes::write;
use ballast_api::context::app::App;
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_clock::now_ms;
use ballast_mesh::{Authorities, Authority};
use ballast_model::mesh::{
    Credential, MeshCaRequest, MeshCaRotation, MeshCaStep, MeshChange, Workload, WorkloadFault,
    WorkloadState,
};
use ballast_model::{
    AnyDraft, CommandBody, Edit, FieldErrors, MeshSpec, Message, Precondition, Resource, Role,
    Snapshot, State, message,
};

use super::status::{Reports, reports};

const BODY_MAX_BYTES: usize = 128 * 1024;
/// Maximum obstacles that an error names.
const NAMED_MAX_COUNT: usize = 5;

pub(super) fn routes() -> [Route; 3] {
    let admin = Access::AtLeast(Role::Admin);
    [
        Route::new(Method::POST, "/api/v1/mesh/ca/rotate", admin, async |call| rotate(&call).await)
            .described(
                "rotate_mesh_ca",
                "Starts to replace the mesh's CA with a generated one, or with your own",
            )
            .with_parameters(NOTE)
            .reads(BODY_MAX_BYTES)
            .may_take(schema("MeshCaRequest"))
            .answers_with("204", "The rotation has started; `GET /mesh` shows its progress", None),
        Route::new(Method::POST, "/api/v1/mesh/ca/finish", admin, async |call| finish(&call).await)
            .described("finish_mesh_ca_rotation", "Stops trusting the old CA, and deletes its key")
            .with_parameters(&["force", "note"])
            .with_own_parameters(|name| {
                let schema = serde_json::json!({ "type": "boolean", "default": false });
                (name == "force").then_some((
                    schema,
                    "Finish even if stopped workloads or tokens still need the old CA. Revokes those workloads",
                ))
            })
            .answers_with("204", "The mesh has only the new CA", None),
        Route::new(Method::POST, "/api/v1/mesh/ca/cancel", admin, async |call| cancel(&call).await)
            .described(
                "cancel_mesh_ca_rotation",
                "Deletes the new CA, if it has not issued workload certificates yet",
            )
            .with_parameters(NOTE)
            .answers_with("204", "The mesh has only the old CA", None),
    ]
}

/// The mesh and its CAs, as of one snapshot.
pub(crate) struct Current {
    pub(crate) snapshot: Arc<Snapshot>,
    mesh: Arc<Resource<MeshSpec>>,
    pub(crate) authorities: Authorities,
}

impl Current {
    pub(crate) fn of(app: &App, snapshot: Arc<Snapshot>) -> Answer<Self> {
        let config = &snapshot.state.config;
        let (Some(mesh), Some(authorities)) =
            (config.mesh().cloned(), super::authorities(app, config)?)
        else {
            return Err(Failure::not_found(message!("mesh.none", "the cluster has no mesh")));
        };
        Ok(Self { snapshot, mesh, authorities })
    }

    /// None if no rotation is in progress.
    pub(crate) async fn rotation(&self, app: &App) -> Option<MeshCaRotation> {
        let state = &self.snapshot.state;
        rotation(state, &reports(app, &state.config, |_| false).await, &self.authorities)
    }

    /// The command for the next step. It fails if the mesh has changed meanwhile.
    pub(crate) fn step(
        self,
        app: &App,
        step: impl FnOnce(Authorities) -> Authorities,
    ) -> CommandBody {
        let mut draft = self.mesh.to_draft();
        step(self.authorities).store(&mut draft.spec, |secret| app.store.keys().seal(secret));
        let edit = Edit::put(AnyDraft::Mesh(draft), &self.mesh.uid);
        CommandBody::Edit { edits: vec![edit.only_if(Precondition::Revision(self.mesh.revision))] }
    }
}

async fn rotate(call: &Call) -> Answer {
    let MeshCaRequest { certificate_pem, private_key_pem, generate } = call.json_or_default()?;
    let current = Current::of(&call.app, call.fresh_snapshot().await?)?;
    if current.authorities.is_rotating() {
        return Err(conflict(message!(
            "mesh.ca_rotating",
            "a rotation is in progress; `ballastctl mesh ca status` shows its next step"
        )));
    }
    let (trust_domain, now_s) = (&current.mesh.spec.trust_domain, now_ms() / 1_000);
    let mut errors = FieldErrors::default();
    let new = match (certificate_pem, private_key_pem) {
        (None, None) if !generate && !current.authorities.newest().is_generated() => {
            let detail = message!(
                "mesh.ca_is_yours",
                "the mesh uses your own CA ({subject}); provide its successor, or set generate to replace it with a generated CA",
                subject = current.authorities.newest().subject()
            );
            return Err(Failure::new(409, "own_mesh_ca", "The mesh uses your own CA", detail));
        }
        (None, None) => Some(Authority::generate(trust_domain, now_s).map_err(Failure::internal)?),
        (certificate, key) => {
            // One file may hold both.
            let certificate = certificate.unwrap_or_default();
            Authority::import(
                trust_domain,
                (&certificate, key.as_ref().unwrap_or(&certificate)),
                now_s,
                &mut errors,
            )
        }
    };
    let new = new.ok_or_else(|| Failure::invalid(errors))?;
    if new.fingerprint() == current.authorities.oldest().fingerprint() {
        return Ok(failure::no_content());
    }
    call.explain(format!("started a rotation to the CA {}", new.fingerprint()))?;
    let done = write::commit(call, current.step(&call.app, |it| it.begin(new)), Vec::new()).await?;
    Ok(done.note(failure::no_content()))
}

async fn finish(call: &Call) -> Answer {
    let current = Current::of(&call.app, call.fresh_snapshot().await?)?;
    let Some(rotation) = current.rotation(&call.app).await else {
        return Ok(failure::no_content());
    };
    // A node that does not respond may only be cut off from the cluster, and still serve clients.
    if let Some(node) = rotation.waiting_nodes.first() {
        return Err(conflict(message!(
            "mesh.ca_node_waiting",
            "node {node} may be serving and still needs the old CA; reconnect it, or power it off and remove it from the cluster",
            node
        )));
    }
    if let Some(workload) = rotation.waiting_workloads.first() {
        return Err(conflict(message!(
            "mesh.ca_workload_waiting",
            "workload {workload} may be running and still needs the old CA ({count} in all); reconnect or upgrade its sidecar, or revoke it",
            workload,
            count = rotation.waiting_workloads.len()
        )));
    }
    let count = rotation.obstacles().count();
    let is_forced = call.flag("force")?;
    if !current.authorities.has_switched() || count > 0 && !is_forced {
        let named: Vec<_> =
            rotation.obstacles().take(NAMED_MAX_COUNT).map(String::as_str).collect();
        return Err(conflict(match count == 0 || is_forced {
            true => message!(
                "mesh.ca_not_switched",
                "the new CA does not issue the certificates yet; try again in a few seconds"
            ),
            false => message!(
                "mesh.ca_still_needed",
                "the old CA is still needed by {named} ({count} in all); `ballastctl mesh ca status` shows what to do, or set force to cut them off",
                named = named.join(", "),
                count
            ),
        }));
    }
    call.explain(format!("retired the CA {}", rotation.old_ca_fingerprint))?;
    let kept = current.authorities.newest().fingerprint();
    let registry = &current.snapshot.state.mesh;
    let stopped = rotation.stopped_workloads.iter().filter_map(|it| it.split_once('/'));
    let stopped: Vec<_> = stopped
        .filter_map(|(service, name)| Some(registry.find(service, name)?.0.clone()))
        .collect();
    let response =
        end(call, current, Authorities::finish, |it| it.is_none_or(|it| *it != kept)).await?;
    // They can no longer connect. Otherwise they would look merely stopped, and hold up every later rotation.
    for id in &stopped {
        let Some(workload) = call.app.snapshot().state.mesh.workloads.get(id).cloned() else {
            continue;
        };
        let (service, workload) = (workload.service.clone(), workload.name.clone());
        crate::runtime::propose(&call.app.store, MeshChange::Revoke { service, workload }).await?;
    }
    Ok(response)
}

async fn cancel(call: &Call) -> Answer {
    let current = Current::of(&call.app, call.fresh_snapshot().await?)?;
    if !current.authorities.is_rotating() {
        return Ok(failure::no_content());
    }
    if current.authorities.has_switched() {
        return Err(conflict(message!(
            "mesh.ca_switched",
            "workloads already have certificates from the new CA; finish this rotation, and start another one"
        )));
    }
    let dropped = current.authorities.newest().fingerprint();
    call.explain(format!("canceled the rotation to the CA {dropped}"))?;
    end(call, current, Authorities::cancel, |it| it == Some(&dropped)).await
}

/// Drops one CA, and deletes the tokens that name it, because no sidecar could use them.
async fn end(
    call: &Call,
    current: Current,
    step: fn(Authorities) -> Authorities,
    is_dropped: impl Fn(Option<&String>) -> bool,
) -> Answer {
    let done = write::commit(call, current.step(&call.app, step), Vec::new()).await?;
    for (id, token) in
        done.state.mesh.tokens.iter().filter(|it| is_dropped(it.1.ca_fingerprint.as_ref()))
    {
        let change = MeshChange::DeleteToken { service: token.service.clone(), id: id.clone() };
        crate::runtime::propose(&call.app.store, change).await?;
    }
    Ok(done.note(failure::no_content()))
}

/// The progress of the rotation, if there is one.
pub(super) fn rotation(
    state: &State,
    reports: &Reports<'_>,
    authorities: &Authorities,
) -> Option<MeshCaRotation> {
    let generation =
        Some(authorities.published().filter(|_| authorities.is_rotating())?.generation);
    let new = authorities.newest().fingerprint();
    let workloads = |is_wanted: &dyn Fn(&String, &Workload) -> bool| -> Vec<String> {
        let wanted = state.mesh.workloads.iter().filter(|(id, it)| is_wanted(id, it));
        wanted.map(|(_, it)| format!("{}/{}", it.service, it.name)).collect()
    };
    let is_behind = |it: &Workload| it.registration.ca_generation != generation;
    let nodes = reports
        .iter()
        .filter(|(_, it)| it.as_ref().is_none_or(|it| it.ca_generation != generation));
    let waiting_nodes: Vec<_> = nodes.map(|(node, _)| node.name.clone()).collect();
    // A sidecar that has lost the cluster keeps making calls until its certificate expires. A drain says that it is gone.
    let all_reports = || reports.iter().flat_map(|(_, report)| report);
    // After `sidecar-drain`, a workload is offline although its application still makes calls.
    let seen =
        all_reports().flat_map(|it| it.sidecars.iter().map(|it| &it.0).chain(&it.offline_callers));
    let seen: BTreeSet<_> = seen.collect();
    let may_run = |id: &String, it: &Workload| {
        it.state().is_running()
            || it.state() == WorkloadState::Offline && seen.contains(id)
            || it.state() == WorkloadState::Offline
                && it.registration.fault == Some(WorkloadFault::Unreachable)
                && it.registration.certificate_expires_s > now_ms() / 1_000
                && !it.drained
    };
    let waiting_workloads = workloads(&|id, it| {
        may_run(id, it) && is_behind(it) && state.mesh.successor(id, it).is_none()
    });
    let sidecars = all_reports().flat_map(|it| &it.sidecars);
    let pinned: BTreeSet<_> = sidecars
        .filter(|it| it.1.pinned_ca.as_ref().is_some_and(|it| *it != new))
        .map(|it| &it.0)
        .collect();
    let tokens =
        state.mesh.tokens.iter().filter(|(_, it)| {
            it.expires_at_ms > now_ms() && it.ca_fingerprint.as_ref() != Some(&new)
        });
    Some(MeshCaRotation {
        step: match authorities.has_switched() {
            false => MeshCaStep::Distributing,
            true if waiting_nodes.is_empty() && waiting_workloads.is_empty() => {
                MeshCaStep::Switched
            }
            true => MeshCaStep::Reissuing,
        },
        old_ca_fingerprint: authorities.oldest().fingerprint(),
        waiting_nodes,
        waiting_workloads,
        // A pod that starts again enrolls again automatically.
        stopped_workloads: workloads(&|id, it| {
            it.state() == WorkloadState::Offline
                && state.mesh.successor(id, it).is_none()
                && !may_run(id, it)
                && !matches!(it.credential, Credential::Pod(_))
                && (is_behind(it) || !authorities.has_switched())
        }),
        pinned_workloads: workloads(&|id, _| pinned.contains(id)),
        old_tokens: tokens.map(|(id, it)| format!("{}/{id}", it.service)).collect(),
    })
}

fn conflict(detail: Message) -> Failure {
    Failure::new(409, "not_able", "Cannot change the mesh's CA", detail)
}

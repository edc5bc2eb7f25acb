//! What a restore does to the registry of mesh workloads.

use std::collections::BTreeSet;

use ballast_model::backup::Backup;
use ballast_model::mesh::{MeshChange, MeshRegistry, WorkloadState};
use ballast_model::{AnyDraft, Kind, Message, State, message};

use super::unusable;
use crate::base::failure::{Answer, Failure};

/// Whether the registry takes the backup's workloads. Otherwise its own are newer, and it only takes the revocations.
pub(super) fn starts_over(state: &State, drafts: &[AnyDraft], is_same_cluster: bool) -> bool {
    let replaces_ca = |draft: &AnyDraft| match (draft, state.config.mesh()) {
        (AnyDraft::Mesh(draft), Some(mesh)) => {
            draft.spec.ca_generation >= mesh.spec.ca_generation
                && draft.spec.ca_sealed.is_some()
                && draft.spec.ca_sealed != mesh.spec.ca_sealed
        }
        _ => false,
    };
    let is_unused = state.mesh.workloads.is_empty() && state.mesh.restored.is_none();
    state.mesh.is_empty() || !is_same_cluster && (is_unused || drafts.iter().any(replaces_ca))
}

/// The services that had running workloads when the backup was taken.
pub(super) fn running_services(backup: &Backup) -> BTreeSet<String> {
    let running = backup.mesh.workloads.values().filter(|it| it.state().is_running());
    running.map(|it| it.service.clone()).collect()
}

/// Refuses to give a new cluster only some of the `running` services. Their sidecars would lose the services that they call,
/// and a later restore would not bring the other workloads or their drains.
pub(super) fn check_complete(running: &BTreeSet<String>, drafts: &[AnyDraft]) -> Answer<()> {
    let services = drafts.iter().filter(|it| it.kind() == Kind::MeshService);
    let selected: BTreeSet<_> = services.map(AnyDraft::name).collect();
    let missing = running.iter().find(|it| !selected.contains(it.as_str()));
    let Some(service) = missing.filter(|_| !selected.is_empty()) else { return Ok(()) };
    let detail = message!(
        "restore.mesh_incomplete",
        "a new cluster needs all mesh services in one restore, or calls between sidecars would fail; select {service} and the others too",
        service
    );
    Err(Failure::new(409, "not_able", "Restore incomplete", detail))
}

/// The backup's workloads and tokens, without those of services that were not selected. Clients select resources before
/// they send a backup. None if nothing of the mesh is left.
pub(super) fn take(backup: &mut Backup) -> Answer<Option<MeshRegistry>> {
    let mut saved = std::mem::take(&mut backup.mesh);
    saved.restored = None;
    let names = backup.names().map_err(|error| unusable(&error))?.into_iter();
    let services: BTreeSet<_> =
        names.filter(|it| it.kind == Kind::MeshService).map(|it| it.name).collect();
    // A whole backup also has the workloads of deleted services, which must stay revoked.
    if saved
        .workloads
        .values()
        .any(|it| it.state() != WorkloadState::Revoked && !services.contains(&it.service))
    {
        saved.workloads.retain(|_, it| services.contains(&it.service));
    }
    saved.tokens.retain(|_, it| services.contains(&it.service));
    Ok(Some(saved).filter(|it| !it.is_empty() || !services.is_empty()))
}

/// The changes that restore the mesh's registry, and a note about their effect.
pub(super) fn changes(
    present: &MeshRegistry,
    saved: MeshRegistry,
    starts_over: bool,
) -> (Vec<MeshChange>, Option<Message>) {
    if !starts_over {
        let changes = present.missing_revocations(&saved);
        let count = changes.len();
        let note = message!(
            "restore.mesh_revocations",
            "mesh workloads that the backup has revoked are revoked here too ({count} in all)",
            count
        );
        return (changes, (count > 0).then_some(note));
    }
    let note = message!(
        "restore.mesh_workloads",
        "{workload_count} mesh workloads and {token_count} enrollment tokens are restored; workloads that enrolled after the \
         backup are readmitted, so repeat the revocations and drains that were made since; if the mesh's CA was rotated after \
         the backup, every sidecar needs a new token",
        workload_count = saved.workloads.len(),
        token_count = saved.tokens.len()
    );
    (present.restoring(saved), Some(note))
}

//! What scoped accounts may do in the service mesh.

use ballast_model::mesh::MeshChange;
use ballast_model::spec::mesh_service::SITE_CALLER;
use ballast_model::{
    AnyResource, Config, Edit, FieldErrors, Kind, Message, ResourceRef, Scope, message,
};
use ballast_raft_store::{History, Store};

use super::{cluster_wide, refused};
use crate::base::failure::{Answer, Failure};

/// Tokens and workloads belong to the owners of their service.
pub(super) fn check_change(scope: &Scope, config: &Config, change: &MeshChange) -> Answer<()> {
    let name = change.service().ok_or_else(cluster_wide)?;
    match config.mesh_services.get(name) {
        Some(service) if scope.owns(&service.labels) => Ok(()),
        Some(service) if scope.sees(&service.labels) => Err(refused(message!(
            "scope.shared",
            "{resource} is shared and is read-only for your account",
            resource = Message::resource(Kind::MeshService, name)
        ))),
        _ => Err(Failure::missing(Kind::MeshService, name)),
    }
}

/// A port decides who may call a part of its service's application.
pub(super) fn check_port(
    scope: &Scope,
    config: &Config,
    resource: &AnyResource,
    errors: &mut FieldErrors,
) {
    let mut foreign = config.mesh_services.iter().filter(|it| !scope.owns(&it.labels));
    if resource.kind() == Kind::MeshService
        && foreign.any(|it| config.is_port_of(resource.name(), &it.name))
    {
        errors.at("/spec/port_of", "outside_scope", || {
            message!("scope.mesh_foreign_port", "must name a service of your own")
        });
    }
}

/// The name of a service or a site is its identity, so taking a name that another team already trusts would grant access.
/// The team that last had the name may have it again.
pub(crate) async fn check_new_identities(
    scope: &Scope,
    store: &Store,
    [before, after]: [&Config; 2],
    edits: &[Edit],
) -> Answer<()> {
    let mut errors = FieldErrors::default();
    if scope.is_unlimited() {
        return Ok(());
    }
    for edit in edits {
        let exists = |config: &Config| config.resource(edit.kind, &edit.name).is_some();
        if exists(before) || !exists(after) {
            continue;
        }
        let (caller, message) = match edit.kind {
            Kind::MeshService => (
                edit.name.clone(),
                message!(
                    "scope.mesh_name_trusted",
                    "is already allowed or called by a service outside your scope; ask an unscoped account to create this service"
                ),
            ),
            Kind::Site => (
                format!("{SITE_CALLER}{}", edit.name),
                message!(
                    "scope.mesh_site_trusted",
                    "is already allowed by a mesh service outside your scope; ask an unscoped account to create this site"
                ),
            ),
            _ => continue,
        };
        let is_trusted = after
            .mesh_services
            .iter()
            .any(|it| !scope.owns(&it.labels) && it.spec.mentions(&caller));
        if is_trusted && !was_own(scope, &*store.history().await, edit.resource()) {
            errors.of(edit.resource(), |errors| errors.push("name", "outside_scope", message));
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

/// Whether the resource was in the scope when it was deleted.
fn was_own(scope: &Scope, history: &History, resource: ResourceRef) -> bool {
    let deletion =
        history.records().rev().find(|it| it.changed.iter().any(|it| it.resource == resource));
    let last = deletion.zip(history.versions_of(resource).next());
    last.is_some_and(|(deletion, (index, draft))| {
        index + 1 == deletion.index && scope.owns(draft.labels())
    })
}

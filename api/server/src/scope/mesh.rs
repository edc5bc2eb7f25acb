//! What scoped accounts may do in the service mesh.

use ballast_model::mesh::MeshChange;
use ballast_model::{Config, FieldErrors, Kind, Message, Scope, message};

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

/// A service's name is its identity, so taking a name that another team already trusts would grant access.
pub(super) fn check_new_name(scope: &Scope, config: &Config, name: &str, errors: &mut FieldErrors) {
    let is_trusted =
        config.mesh_services.iter().any(|it| !scope.owns(&it.labels) && it.spec.mentions(name));
    errors.require(!is_trusted, "name", "outside_scope", || {
        message!(
            "scope.mesh_name_trusted",
            "is already allowed or called by a service outside your scope; ask an unscoped account to create this service"
        )
    });
}

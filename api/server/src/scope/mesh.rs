//! What scoped accounts may do in the service mesh.

use ballast_model::mesh::MeshChange;
use ballast_model::spec::mesh_service::SITE_CALLER;
use ballast_model::{AnyResource, Config, FieldErrors, Kind, Message, Scope, message};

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

/// The name of a service or a site is its identity, so taking a name that another team already trusts would grant access.
pub(super) fn check_identity(
    scope: &Scope,
    config: &Config,
    is_new: bool,
    resource: &AnyResource,
    errors: &mut FieldErrors,
) {
    let mut foreign = config.mesh_services.iter().filter(|it| !scope.owns(&it.labels));
    let name = resource.name();
    match resource.kind() {
        Kind::MeshService => {
            // A port decides who may call a part of that service's application.
            if foreign.any(|it| config.is_port_of(name, &it.name)) {
                errors.at("/spec/port_of", "outside_scope", || {
                    message!("scope.mesh_foreign_port", "must name a service of your own")
                });
            }
            errors.require(!is_new || !is_trusted(scope, config, name), "name", "outside_scope", || {
                message!(
                    "scope.mesh_name_trusted",
                    "is already allowed or called by a service outside your scope; ask an unscoped account to create this service"
                )
            });
        }
        Kind::Site if is_new => {
            errors.require(!is_trusted(scope, config, &format!("{SITE_CALLER}{name}")), "name", "outside_scope", || {
                message!(
                    "scope.mesh_site_trusted",
                    "is already allowed by a mesh service outside your scope; ask an unscoped account to create this site"
                )
            });
        }
        _ => {}
    }
}

fn is_trusted(scope: &Scope, config: &Config, caller: &str) -> bool {
    config.mesh_services.iter().any(|it| !scope.owns(&it.labels) && it.spec.mentions(caller))
}

//! Changing the workloads and enrollment tokens of the service mesh.

use std::sync::Arc;

use ballast_client::ClientError;
use ballast_model::Problem;
use ballast_model::mesh::{MeshCaRequest, MeshToken, MeshTokenRequest};
use leptos::task::spawn_local;

use super::Writer;
use crate::i18n::say;
use crate::session::{explain_write, may_be_done};

/// A step in the rotation of the mesh's CA.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CaAction {
    Rotate,
    Finish,
    Cancel,
}

impl Writer {
    /// `request` applies to the start of a rotation, and `force` to its end.
    pub(crate) async fn change_mesh_ca(
        self,
        action: CaAction,
        request: &MeshCaRequest,
        force: bool,
    ) -> Result<(), Problem> {
        let client = self.session.client();
        self.checked(match action {
            CaAction::Rotate => client.rotate_mesh_ca(request).await,
            CaAction::Finish => client.finish_mesh_ca_rotation(force).await,
            CaAction::Cancel => client.cancel_mesh_ca_rotation().await,
        })
    }

    /// Drains or enables a workload, with an undo. `force` drains even the last healthy one of its pool.
    pub(crate) async fn set_drained(
        self,
        service: String,
        workload: String,
        drained: bool,
        force: bool,
    ) -> Result<(), Problem> {
        let client = self.session.client();
        self.checked(match drained {
            true => client.drain_workload(&service, &workload, force).await,
            false => client.enable_workload(&service, &workload).await,
        })?;
        let title = match drained {
            true => say!("Workload {workload} drained", workload),
            false => say!("Workload {workload} enabled", workload),
        };
        let undo = move || self.undo_drained(service.clone(), workload.clone(), drained);
        self.toasts.undoable(title, &[], Arc::new(undo));
        Ok(())
    }

    /// Reports that a workload could not be drained or enabled.
    pub(crate) fn workload_unchanged(self, workload: &str, problem: &Problem) {
        let title = match may_be_done(problem) {
            true => say!("{workload} may have been changed", workload),
            false => say!("Could not change workload {workload}", workload),
        };
        self.toasts.bad(title, problem);
    }

    /// Permanently cuts a workload off from the mesh.
    pub(crate) async fn revoke(self, service: &str, workload: &str) -> Result<(), Problem> {
        self.checked(self.session.client().revoke_workload(service, workload).await)?;
        self.toasts.good(say!("Workload {workload} revoked", workload));
        Ok(())
    }

    /// Creates an enrollment token. Its secret cannot be read again.
    pub(crate) async fn create_mesh_token(
        self,
        service: &str,
        request: &MeshTokenRequest,
    ) -> Result<MeshToken, Problem> {
        self.checked(self.session.client().create_mesh_token(service, request).await)
    }

    /// Deletes an enrollment token.
    pub(crate) async fn delete_mesh_token(self, service: &str, id: &str) -> Result<(), Problem> {
        self.checked(self.session.client().delete_mesh_token(service, id).await)?;
        self.toasts.good(say!("Enrollment token {id} deleted", id));
        Ok(())
    }

    fn undo_drained(self, service: String, workload: String, drained: bool) {
        spawn_local(async move {
            if let Err(problem) = self.set_drained(service, workload.clone(), !drained, false).await
            {
                self.workload_unchanged(&workload, &problem);
            }
        });
    }

    fn checked<T>(self, result: Result<T, ClientError>) -> Result<T, Problem> {
        self.live.refresh();
        if result.as_ref().is_err_and(|error| error.status() == Some(401)) {
            self.session.expired();
        }
        result.map_err(|error| explain_write(&error))
    }
}

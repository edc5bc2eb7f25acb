//! The service mesh: its status, enrollment tokens and workloads.

use ballast_model::Kind;
use ballast_model::api::Page;
use ballast_model::mesh::{
    MeshCaRequest, MeshExplainRequest, MeshExplanation, MeshStatus, MeshToken, MeshTokenRequest,
};
use http::Method;

use crate::error::ClientError;
use crate::transport::{Client, Request};

impl Client {
    /// The services of the mesh, their workloads, and the traffic between them.
    ///
    /// # Errors
    /// The call fails.
    pub async fn mesh_status(&self) -> Result<MeshStatus, ClientError> {
        self.send(&Request::api(Method::GET, ["mesh"])).await?.json()
    }

    /// Starts a rotation of the mesh's CA.
    ///
    /// # Errors
    /// A rotation is in progress (`not_able`), the CA is invalid, or the call fails.
    pub async fn rotate_mesh_ca(&self, request: &MeshCaRequest) -> Result<(), ClientError> {
        self.send(&of_ca("rotate").json(request)?).await.map(drop)
    }

    /// Stops trusting the old CA. `force` does so even if something still needs it.
    ///
    /// # Errors
    /// Something still needs it (`not_able`), or the call fails.
    pub async fn finish_mesh_ca_rotation(&self, force: bool) -> Result<(), ClientError> {
        self.send(&of_ca("finish").query("force", force.to_string())).await.map(drop)
    }

    /// Deletes the new CA.
    ///
    /// # Errors
    /// Workloads already use it (`not_able`), or the call fails.
    pub async fn cancel_mesh_ca_rotation(&self) -> Result<(), ClientError> {
        self.send(&of_ca("cancel")).await.map(drop)
    }

    /// Whether a call to `service` is allowed, and where it can go.
    ///
    /// # Errors
    /// There is no such service (`not_found`), or the call fails.
    pub async fn explain_mesh_call(
        &self,
        service: &str,
        request: &MeshExplainRequest,
    ) -> Result<MeshExplanation, ClientError> {
        self.send(
            &Request::api(Method::POST, [Kind::MeshService.plural(), service, "explain"])
                .json(request)?,
        )
        .await?
        .json()
    }

    /// Creates an enrollment token for the sidecars of `service`.
    ///
    /// # Errors
    /// There is no such service (`not_found`), or the call fails.
    pub async fn create_mesh_token(
        &self,
        service: &str,
        request: &MeshTokenRequest,
    ) -> Result<MeshToken, ClientError> {
        let request = Request::api(Method::POST, [Kind::MeshService.plural(), service, "tokens"])
            .json(request)?;
        self.send(&request.with_note()).await?.json()
    }

    /// The unexpired enrollment tokens of `service`, without their secrets.
    ///
    /// # Errors
    /// There is no such service (`not_found`), or the call fails.
    pub async fn mesh_tokens(&self, service: &str) -> Result<Vec<MeshToken>, ClientError> {
        let request = Request::api(Method::GET, [Kind::MeshService.plural(), service, "tokens"]);
        Ok(self.send(&request).await?.json::<Page<MeshToken>>()?.items)
    }

    /// Deletes an enrollment token.
    ///
    /// # Errors
    /// There is no such token (`not_found`), or the call fails.
    pub async fn delete_mesh_token(&self, service: &str, id: &str) -> Result<(), ClientError> {
        let request =
            Request::api(Method::DELETE, [Kind::MeshService.plural(), service, "tokens", id]);
        self.send(&request.with_note()).await.map(drop)
    }

    /// Stops sending new calls to a workload. `force` drains even the last healthy one of its pool.
    ///
    /// # Errors
    /// There is no such workload (`not_found`), it is the last (`not_able`), or the call fails.
    pub async fn drain_workload(
        &self,
        service: &str,
        workload: &str,
        force: bool,
    ) -> Result<(), ClientError> {
        let request = of_workload(service, workload, "drain")
            .query("force", if force { "true" } else { "false" });
        self.send(&request).await.map(drop)
    }

    /// Ends the drain of a workload.
    ///
    /// # Errors
    /// There is no such workload (`not_found`), or the call fails.
    pub async fn enable_workload(&self, service: &str, workload: &str) -> Result<(), ClientError> {
        self.send(&of_workload(service, workload, "enable")).await.map(drop)
    }

    /// Permanently cuts a workload off from the mesh.
    ///
    /// # Errors
    /// There is no such workload (`not_found`), or the call fails.
    pub async fn revoke_workload(&self, service: &str, workload: &str) -> Result<(), ClientError> {
        self.send(&of_workload(service, workload, "revoke")).await.map(drop)
    }
}

fn of_workload(service: &str, workload: &str, action: &str) -> Request {
    Request::api(Method::POST, [Kind::MeshService.plural(), service, "workloads", workload, action])
        .with_note()
}

fn of_ca(action: &str) -> Request {
    Request::api(Method::POST, ["mesh", "ca", action]).with_note()
}

//! The cluster and its nodes.

use ballast_model::api::{
    ClusterInfo, ContinueAloneReport, ContinueAloneRequest, JoinTokenInfo, JoinTokenRequest,
};
use ballast_model::status::{ClusterStatus, NodeStatus};
use ballast_model::{Kind, NodeRole, NodeSpec, Resource};
use http::Method;

use crate::error::ClientError;
use crate::options::{WriteOptions, Written};
use crate::transport::{Client, Request};

impl Client {
    /// What all nodes report, and everything that is not as it should be.
    ///
    /// # Errors
    /// Where the call fails.
    pub async fn status(&self) -> Result<ClusterStatus, ClientError> {
        self.send(&Request::api(Method::GET, ["status"])).await?.json()
    }

    /// What the node that answers reports of itself.
    ///
    /// # Errors
    /// Where the call fails.
    pub async fn node_status(&self) -> Result<NodeStatus, ClientError> {
        self.send(&Request::api(Method::GET, ["status", "local"])).await?.json()
    }

    /// What the cluster knows of itself.
    ///
    /// # Errors
    /// Where the call fails.
    pub async fn cluster(&self) -> Result<ClusterInfo, ClientError> {
        self.send(&Request::api(Method::GET, ["cluster"])).await?.json()
    }

    /// Leave for one more node to join, shown once.
    ///
    /// # Errors
    /// Where the call fails.
    pub async fn create_join_token(&self, role: NodeRole) -> Result<JoinTokenInfo, ClientError> {
        let request = Request::api(Method::POST, ["cluster", "join-tokens"]).with_note();
        self.send(&request.json(&JoinTokenRequest { role })?).await?.json()
    }

    /// Leave for one node to join in the place of a dead one, shown once.
    ///
    /// # Errors
    /// Where there is none of that name, it answers (`node_alive`), or the call fails.
    pub async fn create_replacement_token(&self, node: &str) -> Result<JoinTokenInfo, ClientError> {
        let segments = [Kind::Node.plural(), node, "replacement-tokens"];
        self.send(&Request::api(Method::POST, segments).with_note()).await?.json()
    }

    /// Says whether a node carries traffic or only votes; answers the node. Its process restarts for that.
    ///
    /// # Errors
    /// Where traffic groups name it (`referenced`), nobody can take what it owns (`not_moved`), or the call fails.
    pub async fn set_node_role(
        &self,
        node: &str,
        role: NodeRole,
    ) -> Result<Written<Resource<NodeSpec>>, ClientError> {
        let segments = [Kind::Node.plural(), node, "role", role.as_str()];
        self.send(&Request::api(Method::POST, segments).with_note()).await?.written()
    }

    /// Begins to replace the cluster's key and its authority; one that is under way goes on.
    ///
    /// # Errors
    /// Where the call fails.
    pub async fn change_cluster_keys(&self) -> Result<ClusterInfo, ClientError> {
        let request = Request::api(Method::POST, ["cluster", "key-changes"]).with_note();
        self.send(&request).await?.json()
    }

    /// Drops all nodes but the one that is called, so that it has a quorum on its own. `cluster_name` confirms that the
    /// others are down.
    ///
    /// # Errors
    /// Where the name is wrong (`wrong_cluster_name`), another node is up (`node_alive`), or the call fails.
    pub async fn continue_alone(
        &self,
        cluster_name: &str,
    ) -> Result<ContinueAloneReport, ClientError> {
        let request = Request::api(Method::POST, ["cluster", "continue-alone"]).with_note();
        self.send(&request.json(&ContinueAloneRequest::new(cluster_name))?).await?.json()
    }

    /// Takes a node out for good.
    ///
    /// # Errors
    /// Where there is none of that name, or the call fails.
    pub async fn remove_node(&self, name: &str) -> Result<Written<()>, ClientError> {
        self.delete(Kind::Node, name, &WriteOptions::new()).await
    }

    /// Prometheus metrics of the node that answers, as text.
    ///
    /// # Errors
    /// Where the call fails.
    pub async fn metrics(&self) -> Result<String, ClientError> {
        let answer = self.send(&Request::root(Method::GET, "metrics")).await?;
        String::from_utf8(answer.body).map_err(|error| ClientError::Decode {
            context: "cannot parse the metrics".to_owned(),
            why: error.to_string(),
        })
    }

    /// Whether the node that answers is up and carries the configuration out. Needs no session.
    ///
    /// # Errors
    /// Where it does not answer, or says why it is not ready (`not_ready`).
    pub async fn ready(&self) -> Result<(), ClientError> {
        self.send(&Request::root(Method::GET, "readyz")).await.map(drop)
    }
}

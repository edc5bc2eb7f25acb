//! Changes to cluster membership: join tokens, node roles and the cluster keys.

use ballast_model::api::JoinTokenInfo;
use ballast_model::{NodeRole, Problem};

use super::Writer;
use crate::i18n::{say, tr};
use crate::session::{explain, explain_write};

impl Writer {
    /// Creates a token for one machine to join, either as a new node or in place of the failed node `replaced`.
    pub(crate) async fn join_token(
        self,
        role: NodeRole,
        replaced: Option<&str>,
    ) -> Result<JoinTokenInfo, Problem> {
        let client = self.session.client();
        let made = match replaced {
            Some(node) => client.create_replacement_token(node).await,
            None => client.create_join_token(role).await,
        };
        made.map_err(|error| explain(&error))
    }

    /// Sets whether a node carries traffic, or only votes.
    pub(crate) async fn set_role(self, node: &str, role: NodeRole) -> Result<(), Problem> {
        let done = self.session.client().set_node_role(node, role).await;
        self.live.refresh();
        let done = done.map_err(|error| explain_write(&error))?;
        let title = match role {
            NodeRole::Traffic => say!("{node} is now a traffic node", node),
            NodeRole::Witness => say!("{node} is now a witness", node),
        };
        self.toasts.taken(title, &done.not_applied);
        Ok(())
    }

    /// Removes all other nodes from the cluster. `cluster_name` is what the user typed to confirm.
    pub(crate) async fn continue_alone(self, cluster_name: &str) -> Result<(), Problem> {
        let report = self.session.client().continue_alone(cluster_name).await;
        self.live.refresh();
        report.map_err(|error| explain_write(&error))?;
        self.toasts.good(tr!("This node is continuing alone"));
        Ok(())
    }

    /// Starts rotating the cluster keys.
    pub(crate) async fn change_keys(self) -> Result<(), Problem> {
        let begun = self.session.client().change_cluster_keys().await;
        self.live.refresh();
        begun.map_err(|error| explain_write(&error))?;
        self.toasts.good(tr!("Rotating cluster keys"));
        Ok(())
    }
}

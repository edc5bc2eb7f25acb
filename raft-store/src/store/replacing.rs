//! Join tokens for replacing a failed node.
//!
//! Invariant: a node that any other node can reach has not failed, and cannot be replaced.

use std::time::Duration;

use ballast_model::{Command, CommandBody, Origin, Outcome};
use futures_util::future::join_all;

use super::{JOIN_TOKEN_LIFETIME_MS, JoinToken, ProposeError, Store, TokenError};
use crate::PeerError;
use crate::identity::rejoining::RejoinAnswer;
use crate::identity::token::Token;
use crate::transport::REACHES;

/// Timeout for asking a peer whether it can reach a node. The peer may have to wait for a connection attempt.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);

impl Store {
    /// Creates a token that lets one node join within 15 minutes as the replacement for `node_name`. The old node's ID
    /// and certificate are revoked when the replacement joins. `note` gives the reason.
    ///
    /// # Errors
    /// See [`TokenError`]. Returns `Alive` if any node can still reach the old one.
    pub async fn create_replacement_token(
        &self,
        node_name: &str,
        origin: Origin,
        note: Option<String>,
    ) -> Result<JoinToken, TokenError> {
        let snapshot = self.snapshot();
        if let Some(node) = snapshot.state.config.nodes.get(node_name) {
            self.check_unreachable(node.spec.node_id).await?;
        }
        let token = Token::generate(self.identity().ca_fingerprint_sha256())
            .ok_or(TokenError::Propose(ProposeError::Stopped))?;
        let at_ms = self.cluster_time_ms().await;
        let expires_at_ms = at_ms + JOIN_TOKEN_LIFETIME_MS;
        let body = CommandBody::CreateReplacementTicket {
            id: token.id(),
            secret_hash: token.secret_hash(),
            node_name: node_name.to_owned(),
            expires_at_ms,
        };
        let command = Command { note, ..Command::new(origin, at_ms, body) };
        match self.propose(command).await? {
            Outcome::Rejected { rejection } => Err(TokenError::Rejected(rejection)),
            Outcome::Applied { .. } | Outcome::Replayed { .. } => {
                Ok(JoinToken { text: token.to_text(), id: token.id(), expires_at_ms })
            }
        }
    }

    /// Handles a rejoin request. This grants no new access: a caller with the node's certificate has the cluster's keys.
    pub(super) async fn handle_rejoin(&self, node_id: u64, is_store_intact: bool) -> RejoinAnswer {
        let snapshot = self.snapshot();
        let dropped = snapshot.state.dropped_node(node_id);
        let name = dropped.map_or_else(|| self.name_of(node_id), |node| node.name.clone());
        let origin = Origin { actor: format!("node/{name}"), ..Origin::default() };
        let voters = self.status().voters;
        let token = if let Some(dropped) = dropped {
            let note = Some("rejoining after the cluster continued alone".to_owned());
            self.create_join_token(dropped.spec.role, origin, note).await
        } else if is_store_intact {
            let why = format!("{name} was not dropped and does not need to rejoin; start ballastd");
            return RejoinAnswer::Refused { why };
        } else if voters.len() == 2 && voters.contains(&node_id) {
            let why = format!(
                "the two-node cluster has no quorum without {name}; run `ballastctl cluster \
                 continue-alone` on {}, then `ballastd rejoin` on this machine",
                self.node_name()
            );
            return RejoinAnswer::Refused { why };
        } else {
            let note = Some("rejoining after store corruption".to_owned());
            self.create_replacement_token(&name, origin, note).await
        };
        match token {
            Ok(token) => RejoinAnswer::Token { token: token.text },
            Err(TokenError::Propose(error)) => RejoinAnswer::NotNow { why: error.to_string() },
            Err(error) => RejoinAnswer::Refused { why: error.to_string() },
        }
    }

    /// Fails if any node can reach `node_id`. It may be partitioned only from this node and still be serving traffic.
    pub(super) async fn check_unreachable(&self, node_id: u64) -> Result<(), TokenError> {
        let mut others = self.0.peers.ids();
        others.retain(|other| *other != self.node_id() && *other != node_id);
        let asked = others.into_iter().map(|other| async move {
            let asked = self.0.peers.call_path(other, REACHES, &node_id, ANSWER_TIMEOUT);
            let reaches: Result<bool, PeerError> = asked.await;
            // Ignore peers that are down, and older versions without this endpoint.
            reaches.is_ok_and(|reaches| reaches).then_some(other)
        });
        let (is_alive, told) = tokio::join!(self.is_alive(node_id), join_all(asked));
        let by = match is_alive {
            true => Some(self.node_id()),
            false => told.into_iter().flatten().next(),
        };
        match by {
            Some(by) => {
                let (node, by) = (self.name_of(node_id), self.name_of(by));
                Err(TokenError::Alive { node, by })
            }
            None => Ok(()),
        }
    }

    async fn is_alive(&self, node_id: u64) -> bool {
        // An unknown node may have joined too recently for this node to know it, so assume that it is up.
        node_id == self.node_id()
            || matches!(self.0.peers.connect(node_id).await, Ok(_) | Err(PeerError::UnknownNode(_)))
    }

    /// Whether this node can connect to `node_id`, however long the attempt takes.
    pub(super) async fn can_reach(&self, node_id: u64) -> bool {
        self.0.peers.connect(node_id).await.is_ok()
    }

    fn name_of(&self, node_id: u64) -> String {
        let snapshot = self.snapshot();
        let mut nodes = snapshot.state.config.nodes.iter();
        let node = nodes.find(|node| node.spec.node_id == node_id);
        node.map_or_else(|| format!("node {node_id}"), |node| node.name.clone())
    }
}

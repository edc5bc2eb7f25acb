//! Admitting a node that shows a join token.
//!
//! Invariant: nothing enters the log for one who does not know a ticket's secret, and a certificate
//! is signed only for a node that the log has admitted.

use ballast_clock::now_ms;
use ballast_model::{Command, CommandBody, IdempotencyKey, Origin, Outcome, Rejection, State};

use super::Store;
use crate::identity::files::NodeFile;
use crate::identity::joining::{Admitted, JoinAnswer, JoinRequest, VERSION};
use crate::identity::known_peers::KnownPeer;
use crate::identity::{IdentityError, address_check};
use crate::keys::{random_id, sha256_hex};

impl Store {
    pub(super) async fn admit(&self, request: JoinRequest) -> JoinAnswer {
        let Ok(_permit) = self.0.joins.try_acquire() else {
            return JoinAnswer::NotNow { why: "other nodes are currently joining".to_owned() };
        };
        let refused = |why: String| JoinAnswer::Refused { why };
        if request.version != VERSION {
            return refused("the two nodes run incompatible versions".to_owned());
        }
        if let Some(why) = self.cannot_read(request.format) {
            return refused(why);
        }
        // Before the ticket is used up: can this be certified at all?
        if let Err(error) = self.certify(&request, 0) {
            return refused(error.to_string());
        }
        let secret_hash = sha256_hex(request.secret.as_bytes());
        // Whose clock is wrong is nothing to who joins.
        let at_ms = self.cluster_time_ms().await;
        if !knows_ticket(&self.snapshot().state, &request, &secret_hash, at_ms) {
            // The ticket may be newer than what was applied here.
            if let Err(error) = self.read_barrier().await {
                return JoinAnswer::NotNow { why: error.to_string() };
            }
            if !knows_ticket(&self.snapshot().state, &request, &secret_hash, at_ms) {
                return refused("the join token is unknown, already used, or expired".to_owned());
            }
        }
        // It may have come back since the token was made.
        if let Some(replaced) = to_replace(&self.snapshot().state, &request)
            && let Err(error) = self.check_unreachable(replaced).await
        {
            return refused(error.to_string());
        }
        if let Some(nonce) = &request.address_nonce
            && let Err(why) = address_check::check(&request.cluster_address, nonce).await
        {
            return refused(why);
        }
        let command = Command { at_ms, ..redemption(&request, secret_hash) };
        match self.propose(command).await {
            Ok(Outcome::Applied { index, .. } | Outcome::Replayed { index }) => {
                self.hand_out(&request, index)
            }
            // Released Ansible roles match "exists already".
            Ok(Outcome::Rejected { rejection: Rejection::AlreadyExists { .. } }) => {
                refused(format!(
                    "node {0} exists already; choose another name, or use a token from \
                     `ballastctl node replace {0}`",
                    request.node_name
                ))
            }
            Ok(Outcome::Rejected { rejection }) => refused(rejection.in_full()),
            Err(error) => JoinAnswer::NotNow { why: error.to_string() },
        }
    }

    /// Why a node that reads this format would stop at what the others have agreed on; none where it would not.
    fn cannot_read(&self, format: u32) -> Option<String> {
        let state = &self.snapshot().state;
        let nodes = state.config.nodes.iter();
        let least = nodes.map(|node| state.format_of(node.spec.node_id)).min()?;
        (format < least).then(|| {
            "the new node runs an older version than all existing nodes and cannot read their \
             data; install the version that they run"
                .to_owned()
        })
    }

    /// What the node `node_id` needs to start.
    fn hand_out(&self, request: &JoinRequest, node_id: u64) -> JoinAnswer {
        let snapshot = self.snapshot();
        if snapshot.index < node_id {
            return JoinAnswer::NotNow {
                why: "this node has not caught up with the cluster yet".to_owned(),
            };
        }
        let node = snapshot.state.config.nodes.get(&request.node_name);
        let Some(node) = node.filter(|node| node.spec.node_id == node_id) else {
            let why = "the node was removed from the cluster while it was joining".to_owned();
            return JoinAnswer::Refused { why };
        };
        let chain_pem = match self.certify(request, node_id) {
            Ok(chain_pem) => chain_pem,
            Err(error) => return JoinAnswer::Refused { why: error.to_string() },
        };
        let identity = self.identity();
        let file = NodeFile {
            node_id,
            node_name: node.name.clone(),
            role: node.spec.role,
            role_since: node_id,
            cluster_name: snapshot.state.cluster.name.clone(),
            cluster_address: node.spec.cluster_address.clone(),
            api_addresses: node.spec.api_addresses.clone(),
            ..identity.node_file().clone()
        };
        tracing::info!(node = node.name, node_id, "admitted a new node");
        let admitted =
            Admitted::new(file, chain_pem, identity, KnownPeer::all_but(&snapshot.state, node_id));
        JoinAnswer::Admitted(Box::new(admitted))
    }

    fn certify(&self, request: &JoinRequest, node_id: u64) -> Result<String, IdentityError> {
        let identity = self.identity();
        identity.authority()?.certify_node(
            &request.signing_request_pem,
            node_id,
            identity.cluster_uid(),
        )
    }
}

fn redemption(request: &JoinRequest, secret_hash: String) -> Command {
    Command {
        origin: Origin { actor: format!("node/{}", request.node_name), ..Origin::default() },
        at_ms: now_ms(),
        idempotency: Some(IdempotencyKey {
            key: idempotency_key(request),
            fingerprint: request.fingerprint(),
        }),
        note: None,
        body: CommandBody::RedeemJoinTicket {
            id: request.ticket.clone(),
            secret_hash,
            node_name: request.node_name.clone(),
            uid: random_id(),
            cluster_address: request.cluster_address.clone(),
            api_addresses: request.api_addresses.clone(),
            format: request.format,
        },
    }
}

/// Whether the ticket can be redeemed, or was by this very request.
fn knows_ticket(state: &State, request: &JoinRequest, secret_hash: &str, at_ms: u64) -> bool {
    let ticket = state.cluster.join_tickets.get(&request.ticket);
    let is_open = ticket
        .is_some_and(|ticket| ticket.secret_hash == secret_hash && ticket.expires_at_ms > at_ms);
    let done = state.idempotency.get(&idempotency_key(request));
    is_open || done.is_some_and(|done| done.fingerprint == request.fingerprint())
}

/// The node whose place is taken; none where it is no longer of the cluster, of which the entry tells.
fn to_replace(state: &State, request: &JoinRequest) -> Option<u64> {
    let replaced = state.cluster.join_tickets.get(&request.ticket)?.replaces?;
    let mut nodes = state.config.nodes.iter();
    nodes.any(|node| node.spec.node_id == replaced).then_some(replaced)
}

fn idempotency_key(request: &JoinRequest) -> String {
    format!("join/{}", request.ticket)
}

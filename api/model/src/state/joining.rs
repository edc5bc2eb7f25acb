//! Join tokens, and nodes that use them to join the cluster, either as new nodes or to replace a failed one.
//!
//! Invariant: the log entry that admits a replacement also bars the ID of the replaced node, so exactly one node has
//! that name at all times.

use std::sync::Arc;

use super::{JoinTicket, State, bounded};
use crate::base::kind::Kind;
use crate::base::limits::JOIN_TICKET_MAX_COUNT;
use crate::base::resource::{Draft, ResourceRef};
use crate::base::validate::FieldErrors;
use crate::config::edits::Edit;
use crate::config::rejection::Rejection;
use crate::config::{AnyDraft, Rules};
use crate::log::command::CommandBody;
use crate::message;
use crate::spec::node::NodeSpec;

impl State {
    pub(super) fn create_ticket(
        &mut self,
        body: &CommandBody,
        at_ms: u64,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        let (id, secret_hash, expires_at_ms, role, replaces) = match body {
            CommandBody::CreateJoinTicket { id, secret_hash, role, expires_at_ms } => {
                (id, secret_hash, *expires_at_ms, *role, None)
            }
            CommandBody::CreateReplacementTicket { id, secret_hash, node_name, expires_at_ms } => {
                let replaced = self.replaceable(node_name)?;
                (id, secret_hash, *expires_at_ms, replaced.role, Some(replaced.node_id))
            }
            _ => return Ok(Vec::new()),
        };
        let tickets = &mut Arc::make_mut(&mut self.cluster).join_tickets;
        tickets.retain(|_, ticket| ticket.expires_at_ms > at_ms);
        bounded(tickets.len(), JOIN_TICKET_MAX_COUNT, || {
            message!("rejection.limit_join_tokens", "unused join tokens")
        })?;
        let secret_hash = secret_hash.clone();
        tickets.insert(id.clone(), JoinTicket { secret_hash, role, expires_at_ms, replaces });
        Ok(Vec::new())
    }

    /// Returns the node named `name`, if it can be replaced.
    fn replaceable(&self, name: &str) -> Result<&NodeSpec, Rejection> {
        let resource = ResourceRef { kind: Kind::Node, name: name.to_owned() };
        match self.config.nodes.get(name) {
            None => Err(Rejection::NotFound { resource }),
            Some(_) if self.config.nodes.len() == 1 => Err(Rejection::LastNode { resource }),
            Some(node) => Ok(&node.spec),
        }
    }

    pub(super) fn redeem(
        &mut self,
        rules: Rules,
        body: &CommandBody,
        index: u64,
        at_ms: u64,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        let CommandBody::RedeemJoinTicket {
            id,
            secret_hash,
            node_name,
            uid,
            cluster_address,
            api_addresses,
            format,
        } = body
        else {
            return Err(Rejection::JoinTicketInvalid);
        };
        if self.cluster.key_change.is_some() {
            let mut errors = FieldErrors::default();
            let why = message!(
                "rejection.join_during_key_rotation",
                "the cluster's keys are being rotated; join again when the rotation is complete"
            );
            errors.here("keys_change", why);
            return Err(Rejection::Invalid { errors: errors.into_vec() });
        }
        if rules == Rules::Proposed {
            self.check_joining(*format)?;
        }
        let ticket = self.cluster.join_tickets.get(id).ok_or(Rejection::JoinTicketInvalid)?;
        if ticket.secret_hash != *secret_hash || ticket.expires_at_ms <= at_ms {
            return Err(Rejection::JoinTicketInvalid);
        }
        let replaces = ticket.replaces;
        let spec = NodeSpec::new(index, ticket.role, cluster_address, api_addresses.clone());
        // A node that joins under a dropped name in another role starts from scratch.
        let dropped = self.take_dropped(node_name).filter(|it| it.node.spec.role == spec.role);
        let (draft, uid) = match (replaces, &dropped) {
            (Some(node_id), _) => self.successor(node_id, node_name, spec)?,
            (None, Some(dropped)) => (dropped.successor(spec), dropped.node.uid.clone()),
            (None, None) => (self.newcomer(node_name, spec)?, uid.clone()),
        };
        if rules == Rules::Proposed {
            let mut errors = FieldErrors::default();
            draft.validate(&mut errors);
            self.config.check_own_addresses(&self.config, &draft, &mut errors);
            if !errors.is_empty() {
                return Err(Rejection::Invalid { errors: errors.into_vec() });
            }
        }
        let cluster = Arc::make_mut(&mut self.cluster);
        cluster.join_tickets.remove(id);
        cluster.formats.insert(index, *format);
        if let Some(replaced) = replaces {
            cluster.removed_node_ids.insert(replaced);
            cluster.formats.remove(&replaced);
        }
        let mut edits = vec![Edit::put(AnyDraft::Node(draft), uid)];
        edits.extend(dropped.iter().flat_map(|dropped| self.restore_places(dropped)));
        self.config = self.config.with_nodes(&edits, index, at_ms);
        Ok(edits.iter().map(Edit::resource).collect())
    }

    fn newcomer(&self, name: &str, spec: NodeSpec) -> Result<Draft<NodeSpec>, Rejection> {
        match self.config.nodes.get(name) {
            None => Ok(Draft::new(name, spec)),
            Some(existing) => {
                let resource = ResourceRef { kind: Kind::Node, name: name.to_owned() };
                Err(Rejection::AlreadyExists { resource, revision: existing.revision })
            }
        }
    }

    /// Returns the node resource of `replaced`, updated for its successor, and the resource's UID. Traffic groups refer
    /// to nodes by name, so the successor also inherits its positions in them.
    fn successor(
        &self,
        replaced: u64,
        name: &str,
        spec: NodeSpec,
    ) -> Result<(Draft<NodeSpec>, String), Rejection> {
        let mut nodes = self.config.nodes.iter();
        // A node that was removed or replaced in the meantime can no longer be replaced.
        let node = nodes.find(|node| node.spec.node_id == replaced);
        let node = node.ok_or(Rejection::JoinTicketInvalid)?;
        if node.name != name {
            let mut errors = FieldErrors::default();
            errors.here(
                "name_mismatch",
                message!(
                    "rejection.join_name_mismatch",
                    "the join token is for replacing node {expected}, but this \
                    node is named {name:?}; set name = \"{expected}\" in node.toml",
                    expected = node.name,
                    name
                ),
            );
            return Err(Rejection::Invalid { errors: errors.into_vec() });
        }
        let mut draft = node.to_draft();
        draft.spec.node_id = spec.node_id;
        draft.spec.cluster_address = spec.cluster_address;
        draft.spec.api_addresses = spec.api_addresses;
        Ok((draft, node.uid.clone()))
    }
}

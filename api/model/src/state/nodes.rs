//! Cluster membership: nodes that join, move, change roles or leave.

use std::sync::Arc;

use super::State;
use crate::base::kind::Kind;
use crate::base::resource::ResourceRef;
use crate::config::Rules;
use crate::config::edits::Edit;
use crate::config::rejection::Rejection;
use crate::log::command::CommandBody;

impl State {
    pub(super) fn change_nodes(
        &mut self,
        rules: Rules,
        body: &CommandBody,
        index: u64,
        at_ms: u64,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        match body {
            CommandBody::AnnounceFormat { node_id, format } => {
                self.note_format(*node_id, *format);
                Ok(Vec::new())
            }
            CommandBody::CreateJoinTicket { .. } | CommandBody::CreateReplacementTicket { .. } => {
                self.create_ticket(body, at_ms)
            }
            CommandBody::MoveNode { .. } => self.move_node(rules, body, index, at_ms),
            CommandBody::RedeemJoinTicket { .. } => self.redeem(rules, body, index, at_ms),
            CommandBody::RemoveNode { name } => self.remove_node(name, index, at_ms),
            CommandBody::SetNodeRole { name, role } => {
                self.set_node_role(name, *role, index, at_ms)
            }
            _ => Ok(Vec::new()),
        }
    }

    fn note_format(&mut self, node_id: u64, format: u32) {
        let mut nodes = self.config.nodes.iter();
        // Ignore a node that was removed in the meantime.
        if nodes.any(|node| node.spec.node_id == node_id) {
            Arc::make_mut(&mut self.cluster).formats.insert(node_id, format);
        }
    }

    fn remove_node(
        &mut self,
        name: &str,
        index: u64,
        at_ms: u64,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        if self.take_dropped(name).is_some() {
            return Ok(Vec::new());
        }
        let resource = ResourceRef { kind: Kind::Node, name: name.to_owned() };
        let Some(node) = self.config.nodes.get(name) else {
            return Err(Rejection::NotFound { resource });
        };
        if self.config.nodes.len() == 1 {
            return Err(Rejection::LastNode { resource });
        }
        let cluster = Arc::make_mut(&mut self.cluster);
        cluster.removed_node_ids.insert(node.spec.node_id);
        cluster.formats.remove(&node.spec.node_id);
        let edits = [Edit::delete(Kind::Node, name)];
        Ok(self.replace_config(self.config.edited(&edits, index, at_ms)?, &edits))
    }
}

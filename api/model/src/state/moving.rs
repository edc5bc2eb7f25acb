//! A node that comes back with other addresses.

use super::State;
use crate::base::kind::Kind;
use crate::base::resource::ResourceRef;
use crate::base::validate::FieldErrors;
use crate::config::edits::Edit;
use crate::config::rejection::Rejection;
use crate::config::{AnyDraft, Rules};
use crate::log::command::CommandBody;

impl State {
    pub(super) fn move_node(
        &mut self,
        rules: Rules,
        body: &CommandBody,
        index: u64,
        at_ms: u64,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        let CommandBody::MoveNode { node_id, cluster_address, api_addresses } = body else {
            return Ok(Vec::new());
        };
        // One that was removed meanwhile has nothing to say.
        let node = self.config.nodes.iter().find(|node| node.spec.node_id == *node_id);
        let Some(node) = node else { return Ok(Vec::new()) };
        let mut draft = node.to_draft();
        draft.spec.cluster_address.clone_from(cluster_address);
        draft.spec.api_addresses.clone_from(api_addresses);
        if draft.is_as(node) {
            return Ok(Vec::new());
        }
        if rules == Rules::Proposed {
            let mut errors = FieldErrors::default();
            draft.validate(&mut errors);
            self.config.check_own_addresses(&self.config, &draft, &mut errors);
            if !errors.is_empty() {
                return Err(Rejection::Invalid { errors: errors.into_vec() });
            }
        }
        let moved = ResourceRef { kind: Kind::Node, name: node.name.clone() };
        let edit = Edit::put(AnyDraft::Node(draft), &*node.uid);
        self.config = self.config.with_nodes(&[edit], index, at_ms);
        Ok(vec![moved])
    }
}

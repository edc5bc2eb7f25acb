//! Promotes witnesses to traffic nodes, and demotes traffic nodes to witnesses.

use super::State;
use crate::base::kind::Kind;
use crate::base::resource::ResourceRef;
use crate::base::validate::FieldErrors;
use crate::config::AnyDraft;
use crate::config::edits::Edit;
use crate::config::rejection::Rejection;
use crate::message;
use crate::spec::node::{Availability, NodeRole};

impl State {
    /// Sets a node's role. Refuses to demote a node that traffic groups refer to, or the last traffic node.
    pub(super) fn set_node_role(
        &mut self,
        name: &str,
        role: NodeRole,
        index: u64,
        at_ms: u64,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        let resource = ResourceRef { kind: Kind::Node, name: name.to_owned() };
        let Some(node) = self.config.nodes.get(name) else {
            return Err(Rejection::NotFound { resource });
        };
        if node.spec.role == role {
            return Ok(Vec::new());
        }
        let mut draft = node.to_draft();
        draft.spec.role = role;
        match role {
            NodeRole::Traffic => draft.spec.availability = Availability::Available,
            NodeRole::Witness => self.check_demotion(&resource)?,
        }
        let edit = Edit::put(AnyDraft::Node(draft), &*node.uid);
        self.config = self.config.with_nodes(&[edit], index, at_ms);
        Ok(vec![resource])
    }

    fn check_demotion(&self, resource: &ResourceRef) -> Result<(), Rejection> {
        let referrers = self.config.referrers(resource);
        if !referrers.is_empty() {
            return Err(Rejection::Referenced { resource: resource.clone(), referrers });
        }
        let mut nodes = self.config.nodes.iter();
        if nodes.any(|node| node.name != resource.name && node.spec.role == NodeRole::Traffic) {
            return Ok(());
        }
        let mut errors = FieldErrors::default();
        errors.of(resource.clone(), |errors| {
            errors.at("/spec/role", "not_allowed", || {
                message!(
                    "rejection.last_traffic_node",
                    "must remain \"traffic\", because this is the only traffic node"
                )
            });
        });
        Err(Rejection::Invalid { errors: errors.into_vec() })
    }
}

//! Step-by-step rotation of the cluster's keys (see [`key_change`](crate::key_change)), and of TLS session ticket keys.

use std::sync::Arc;

use super::State;
use crate::base::limits::TICKET_KEY_MAX_COUNT;
use crate::base::resource::{ResourceRef, Sealed};
use crate::base::validate::FieldErrors;
use crate::config::edits::{Edit, EditAction};
use crate::config::rejection::Rejection;
use crate::config::{AnyDraft, Config};
use crate::log::command::{CommandBody, TicketKey};
use crate::log::key_change::{KeyChange, KeyStep, NewKeys, Resealed};
use crate::message;

impl AnyDraft {
    /// Copies the encrypted secret from the stored resource of the same name, if both have the same certificate (and
    /// thus key) or are the same account. An old document may be encrypted with a key that was rotated since.
    pub fn refresh_seal(&mut self, config: &Config) {
        match self {
            Self::AcmeAccount(draft) => {
                let present = config.acme_accounts.get(&draft.name);
                if let Some(present) = present.filter(|it| it.spec.is_same_account(&draft.spec)) {
                    draft.spec.secrets_sealed.clone_from(&present.spec.secrets_sealed);
                }
            }
            Self::Mesh(draft) => {
                if let Some(present) = config.meshes.get(&draft.name) {
                    draft.spec.ca_sealed.clone_from(&present.spec.ca_sealed);
                    draft.spec.ca_generation = present.spec.ca_generation;
                }
            }
            Self::Certificate(draft) => {
                if let Some(present) = config.certificates.get(&draft.name)
                    && present.spec.private_key_sealed.is_some()
                    && present.spec.chain_pem == draft.spec.chain_pem
                {
                    draft.spec.private_key_sealed.clone_from(&present.spec.private_key_sealed);
                }
            }
            _ => {}
        }
    }
}

impl State {
    /// Whether no node can decrypt `sealed`, because it was encrypted before the cluster's keys were rotated.
    pub fn is_seal_lost(&self, sealed: &Sealed) -> bool {
        let Some(present) = &self.cluster.ca_key_sealed else { return false };
        let next = self.cluster.key_change.as_ref().and_then(|change| change.keys.as_ref());
        sealed.key_id != present.key_id && next.is_none_or(|keys| keys.key_id != sealed.key_id)
    }

    /// Rejects secrets that no node can decrypt, because they were encrypted before the cluster's keys were rotated.
    pub(super) fn check_seals(&self, edits: &[Edit]) -> Result<(), Rejection> {
        let mut errors = FieldErrors::default();
        for edit in edits {
            if let EditAction::Put { draft, .. } = &edit.action
                && draft.sealed().is_some_and(|sealed| self.is_seal_lost(sealed))
            {
                errors.of(edit.resource(), |errors| {
                    let why = message!(
                        "rejection.secret_gone",
                        "its secret was encrypted with a cluster key that \
                        has since been rotated; provide the secret again"
                    );
                    errors.here("secret_gone", why);
                });
            }
        }
        if errors.is_empty() {
            return Ok(());
        }
        Err(Rejection::Invalid { errors: errors.into_vec() })
    }

    pub(super) fn change_keys(
        &mut self,
        body: &CommandBody,
        index: u64,
        at_ms: u64,
    ) -> Result<Vec<ResourceRef>, Rejection> {
        match body {
            CommandBody::BeginKeyChange => {
                self.check_no_pending_secret_change()?;
                // If a rotation is already in progress, it continues.
                Arc::make_mut(&mut self.cluster).key_change.get_or_insert_default();
            }
            CommandBody::NoteKeyStep { node_id, step, public_key } => {
                self.note_key_step(*node_id, *step, public_key.as_ref());
            }
            CommandBody::Reseal { resources } => {
                return Ok(self.reseal(resources, index, at_ms));
            }
            CommandBody::RotateTicketKey { key, after } => {
                self.rotate_ticket_key(key, after.as_ref())?;
            }
            CommandBody::SetNewKeys { keys } => self.set_new_keys(keys),
            _ => {}
        }
        Ok(Vec::new())
    }

    fn rotate_ticket_key(
        &mut self,
        key: &TicketKey,
        after: Option<&String>,
    ) -> Result<(), Rejection> {
        let keys = &mut Arc::make_mut(&mut self.cluster).ticket_keys;
        if keys.first().map(|newest| &newest.id) != after {
            return Err(Rejection::TicketKeyChanged);
        }
        keys.insert(0, key.clone());
        keys.truncate(TICKET_KEY_MAX_COUNT);
        Ok(())
    }

    fn note_key_step(&mut self, node_id: u64, step: KeyStep, public_key: Option<&String>) {
        // Ignore a node that was removed in the meantime.
        if !self.config.nodes.iter().any(|node| node.spec.node_id == node_id) {
            return;
        }
        let Some(change) = &mut Arc::make_mut(&mut self.cluster).key_change else { return };
        if let (Some(public_key), None) = (public_key, &change.keys) {
            change.public_keys.insert(node_id, public_key.clone());
        }
        let reached = change.reached.entry(node_id).or_insert(step);
        *reached = step.max(*reached);
    }

    /// If several nodes generate new keys, the first set that covers all nodes wins.
    fn set_new_keys(&mut self, keys: &NewKeys) {
        let nodes = &self.config.nodes;
        let has_envelope = |node_id| keys.envelopes.iter().any(|it| it.node_id == node_id);
        let is_for_all = nodes.iter().all(|node| has_envelope(node.spec.node_id));
        if let Some(change) = &mut Arc::make_mut(&mut self.cluster).key_change
            && change.keys.is_none()
            && is_for_all
        {
            change.keys = Some(keys.clone());
        }
    }

    /// Stores re-encrypted secrets. Skips resources that changed in the meantime.
    fn reseal(&mut self, resources: &[Resealed], index: u64, at_ms: u64) -> Vec<ResourceRef> {
        let mut edits = Vec::new();
        for Resealed { kind, name, revision, sealed } in resources {
            let Some(present) = self.config.resource(*kind, name) else { continue };
            let mut draft = present.to_draft();
            if present.revision() == *revision
                && let Some(secret) = draft.sealed_mut()
            {
                secret.clone_from(sealed);
                edits.push(Edit::put(draft, present.uid()));
            }
        }
        self.config = self.config.with_nodes(&edits, index, at_ms);
        edits.iter().map(Edit::resource).collect()
    }

    /// Completes the rotation once every node has dropped the old keys, including when the last holdout is removed.
    pub(super) fn settle_key_change(&mut self) {
        let Some(change) = &self.cluster.key_change else { return };
        let has_forgotten = |node_id: &u64| change.reached.get(node_id) == Some(&KeyStep::Forget);
        if !self.config.nodes.iter().all(|node| has_forgotten(&node.spec.node_id)) {
            return;
        }
        let cluster = Arc::make_mut(&mut self.cluster);
        let Some(KeyChange { keys: Some(keys), .. }) = cluster.key_change.take() else { return };
        cluster.ca_certificate_pem = keys.ca_certificate_pem;
        cluster.ca_key_sealed = Some(keys.ca_key_sealed);
        // Join tokens refer to the old CA.
        cluster.join_tickets.clear();
        self.forget_lost_orders();
    }
}

impl State {
    fn node_ids(&self) -> impl Iterator<Item = u64> {
        self.config.nodes.iter().map(|node| node.spec.node_id)
    }

    /// The current step, or `None` if no rotation is in progress.
    pub fn key_step(&self) -> Option<KeyStep> {
        let change = self.cluster.key_change.as_ref()?;
        match self.node_ids().map(|node_id| change.reached.get(&node_id)).min()?.copied() {
            None => Some(KeyStep::Announce),
            Some(least) => least.next(),
        }
    }

    /// The names of the nodes that have not completed the current step.
    pub fn key_step_awaits(&self) -> Vec<String> {
        let (Some(change), Some(step)) = (&self.cluster.key_change, self.key_step()) else {
            return Vec::new();
        };
        let nodes = self.config.nodes.iter();
        let awaited = nodes.filter(|node| change.reached.get(&node.spec.node_id) < Some(&step));
        awaited.map(|node| node.name.clone()).collect()
    }

    /// The new keys and the step to perform, if it is this node's turn. Nodes go one at a time, so that the cluster
    /// keeps its quorum while they restart.
    pub fn key_step_of(&self, node_id: u64) -> Option<(&NewKeys, KeyStep)> {
        let change = self.cluster.key_change.as_ref()?;
        let (keys, step) = (change.keys.as_ref()?, self.key_step()?);
        if step == KeyStep::Forget && self.has_old_seals(keys.key_id) {
            return None;
        }
        let awaited = self.node_ids().filter(|node_id| change.reached.get(node_id) < Some(&step));
        (awaited.min()? == node_id).then_some((keys, step))
    }

    /// Whether any secret in use is encrypted with a key other than `key_id`.
    pub fn has_old_seals(&self, key_id: u32) -> bool {
        let is_old = |sealed: &Sealed| sealed.key_id != key_id;
        let mut has_old =
            self.cluster.ticket_keys.first().is_some_and(|key| is_old(&key.secret_sealed));
        self.config.visit_sealed(|_, _, _, sealed| has_old |= is_old(sealed));
        has_old
    }
}

//! A change of the cluster's keys and of its authority, as after the theft of a node.
//!
//! ```text
//! announce ──► know ──► use ──► forget        each begins when every node has ended the one before
//! ```
//!
//! Invariant: whatever a node shows or signs, every other node accepts: nobody uses what somebody does not know, and
//! nobody forgets what somebody uses.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::config::Kind;
use crate::spec::certificate::Sealed;
use crate::state::State;

/// A node's progress in a key rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum KeyStep {
    /// The node has published a public key to which the new keys can be encrypted.
    Announce,
    /// The node accepts both the new and the old keys.
    Know,
    /// The node uses the new keys and still accepts the old ones.
    Use,
    /// The node accepts only the new keys.
    Forget,
}

/// A change that is under way.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct KeyChange {
    /// The new keys, once every node has announced a public key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<NewKeys>,
    /// Public keys of nodes, by their numbers: base64 of X25519 (RFC 7748).
    pub public_keys: BTreeMap<u64, String>,
    /// The last step that each node has ended, by its number.
    pub reached: BTreeMap<u64, KeyStep>,
}

/// Keys that are to replace those of the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NewKeys {
    /// The number of the new cluster's key.
    pub key_id: u32,
    /// The new authority, in PEM.
    pub ca_certificate_pem: String,
    /// Its private key, sealed with the new cluster's key.
    pub ca_key_sealed: Sealed,
    /// The new cluster's key for each node.
    pub envelopes: Vec<Envelope>,
}

/// A secret that one node alone can read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Envelope {
    /// The node's number.
    pub node_id: u64,
    /// The sender's public key, made for this envelope: base64 of X25519.
    pub public_key: String,
    /// The secret, sealed with what both keys agree on.
    pub sealed: Sealed,
}

/// The secret of a resource, sealed anew.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Resealed {
    /// The resource's kind.
    pub kind: Kind,
    /// Its name.
    pub name: String,
    /// The revision whose secret it is.
    pub revision: u64,
    /// The same secret under the new cluster's key.
    pub sealed: Sealed,
}

impl KeyStep {
    fn next(self) -> Option<Self> {
        match self {
            Self::Announce => Some(Self::Know),
            Self::Know => Some(Self::Use),
            Self::Use => Some(Self::Forget),
            Self::Forget => None,
        }
    }
}

impl State {
    fn node_ids(&self) -> impl Iterator<Item = u64> {
        self.config.nodes.iter().map(|node| node.spec.node_id)
    }

    /// The step that nodes take now; none where no change is under way.
    pub fn key_step(&self) -> Option<KeyStep> {
        let change = self.cluster.key_change.as_ref()?;
        match self.node_ids().map(|node_id| change.reached.get(&node_id)).min()?.copied() {
            None => Some(KeyStep::Announce),
            Some(least) => least.next(),
        }
    }

    /// The nodes that have not ended the present step, by name.
    pub fn key_step_awaits(&self) -> Vec<String> {
        let (Some(change), Some(step)) = (&self.cluster.key_change, self.key_step()) else {
            return Vec::new();
        };
        let nodes = self.config.nodes.iter();
        let awaited = nodes.filter(|node| change.reached.get(&node.spec.node_id) < Some(&step));
        awaited.map(|node| node.name.clone()).collect()
    }

    /// The new keys, and the step that it is this node's turn to take with them: one node after the other, so that the
    /// quorum lasts while they start again.
    pub fn key_step_of(&self, node_id: u64) -> Option<(&NewKeys, KeyStep)> {
        let change = self.cluster.key_change.as_ref()?;
        let (keys, step) = (change.keys.as_ref()?, self.key_step()?);
        if step == KeyStep::Forget && self.has_old_seals(keys.key_id) {
            return None;
        }
        let awaited = self.node_ids().filter(|node_id| change.reached.get(node_id) < Some(&step));
        (awaited.min()? == node_id).then_some((keys, step))
    }

    /// Whether secrets are in use that were sealed with another key than this one.
    pub fn has_old_seals(&self, key_id: u32) -> bool {
        let is_old = |sealed: &Sealed| sealed.key_id != key_id;
        let mut has_old =
            self.cluster.ticket_keys.first().is_some_and(|key| is_old(&key.secret_sealed));
        self.config.visit_sealed(|_, _, _, sealed| has_old |= is_old(sealed));
        has_old
    }
}

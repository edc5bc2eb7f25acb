//! Rotation of the cluster's keys and CA, for example after a node is stolen.
//!
//! ```text
//! announce ──► know ──► use ──► forget        each step starts when every node has completed the previous one
//! ```
//!
//! Invariant: every node accepts whatever another node presents or signs. No node uses a key before all nodes know it,
//! and no node forgets a key that another still uses.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::kind::Kind;
use crate::base::resource::Sealed;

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

/// A key rotation in progress.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct KeyChange {
    /// The new keys, once every node has announced a public key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<NewKeys>,
    /// The nodes' X25519 public keys (RFC 7748) in base64, by node ID.
    pub public_keys: BTreeMap<u64, String>,
    /// The last step that each node has completed, by node ID.
    pub reached: BTreeMap<u64, KeyStep>,
}

/// The keys that will replace the cluster's current keys.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NewKeys {
    /// The ID of the new cluster key.
    pub key_id: u32,
    /// The new CA certificate, in PEM.
    pub ca_certificate_pem: String,
    /// The CA's private key, encrypted with the new cluster key.
    pub ca_key_sealed: Sealed,
    /// The new cluster key, encrypted separately for each node.
    pub envelopes: Vec<Envelope>,
}

/// A secret that only one node can decrypt.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Envelope {
    /// The node's ID.
    pub node_id: u64,
    /// The sender's ephemeral X25519 public key, in base64.
    pub public_key: String,
    /// The secret, encrypted with the shared secret of the two keys.
    pub sealed: Sealed,
}

/// A resource's secret, re-encrypted with the new key.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Resealed {
    /// The resource's kind.
    pub kind: Kind,
    /// Its name.
    pub name: String,
    /// The revision of the resource that the secret belongs to.
    pub revision: u64,
    /// The same secret, encrypted with the new cluster key.
    pub sealed: Sealed,
}

impl KeyStep {
    pub(crate) fn next(self) -> Option<Self> {
        match self {
            Self::Announce => Some(Self::Know),
            Self::Know => Some(Self::Use),
            Self::Use => Some(Self::Forget),
            Self::Forget => None,
        }
    }
}

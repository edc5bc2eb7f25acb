//! A node's keys and certificates during and after a rotation of the cluster's keys.
//!
//! ```text
//! <state>/identity/keys.json          overrides the keys in node.json, node.pem, node-key.pem, ca.pem and cluster.key
//! <state>/identity/envelope.key       decrypts the new keys; created in the first step of a rotation
//! ```
//!
//! Invariant: all keys are in one file, so a node that crashes while writing it has either the old keys or the new
//! ones, never a mix.

use ballast_model::Sealed;
use ballast_model::key_change::{KeyStep, NewKeys};
use serde::{Deserialize, Serialize};

use super::authority::{self, Authority};
use super::{Identity, IdentityError};
use crate::envelope::EnvelopeKey;
use crate::keys::ClusterKey;

/// A key derived for one purpose, with the ID of the cluster key that it was derived from.
type NumberedKey = (u32, [u8; 32]);

/// All keys of a node.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Keychain {
    /// Previous cluster keys, kept to decrypt data that was encrypted with them.
    #[serde(default)]
    pub(crate) former: Vec<FormerKey>,
    pub(crate) now: KeySet,
    /// The keys that will replace `now`, during a rotation.
    #[serde(default)]
    pub(super) next: Option<KeySet>,
    /// Whether `next` is already in use.
    #[serde(default)]
    pub(super) uses_next: bool,
}

/// A retired cluster key.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct FormerKey {
    pub(crate) key_id: u32,
    pub(crate) cluster_key: String,
    /// The fingerprint of the CA that was retired with it. Older versions did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ca_fingerprint: Option<String>,
}

/// A cluster key with its CA and this node's certificate.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct KeySet {
    pub(crate) key_id: u32,
    pub(crate) cluster_key: String,
    pub(crate) ca_pem: String,
    pub(crate) ca_key_sealed: Sealed,
    pub(crate) chain_pem: String,
    pub(crate) private_key_pem: String,
}

impl Keychain {
    /// The key set in use.
    pub(super) fn used(&self) -> &KeySet {
        self.next.as_ref().filter(|_| self.uses_next).unwrap_or(&self.now)
    }

    /// The trusted CA certificates.
    pub(super) fn authorities(&self) -> Vec<String> {
        let sets = [Some(&self.now), self.next.as_ref()];
        sets.into_iter().flatten().map(|set| set.ca_pem.clone()).collect()
    }

    /// The active cluster key, with all others attached for decryption. Returns `None` if any key is invalid.
    pub(super) fn cluster_key(&self) -> Option<ClusterKey> {
        let used = self.used();
        let mut key = ClusterKey::numbered(used.key_id, &used.cluster_key)?;
        for other in [Some(&self.now), self.next.as_ref()].into_iter().flatten() {
            if other.key_id != used.key_id {
                key = key.beside(&ClusterKey::numbered(other.key_id, &other.cluster_key)?);
            }
        }
        for former in &self.former {
            key = key.beside(&ClusterKey::numbered(former.key_id, &former.cluster_key)?);
        }
        Some(key)
    }

    /// The newest key's ID and the last rotation step that this node has completed.
    fn reached(&self) -> (u32, KeyStep) {
        match &self.next {
            Some(next) if self.uses_next => (next.key_id, KeyStep::Use),
            Some(next) => (next.key_id, KeyStep::Know),
            None => (self.now.key_id, KeyStep::Forget),
        }
    }

    /// Returns the keychain after taking `step`.
    fn after(
        &self,
        step: KeyStep,
        next: impl FnOnce() -> Result<KeySet, IdentityError>,
    ) -> Result<Self, IdentityError> {
        let mut after = self.clone();
        match (step, after.next.take()) {
            (KeyStep::Use, Some(next)) => {
                after.next = Some(next);
                after.uses_next = true;
            }
            (KeyStep::Forget, Some(next)) => {
                let KeySet { key_id, cluster_key, ca_pem, .. } =
                    std::mem::replace(&mut after.now, next);
                let ca_fingerprint = authority::fingerprint(&ca_pem).ok();
                after.former.push(FormerKey { key_id, cluster_key, ca_fingerprint });
                after.uses_next = false;
            }
            // This is the first step, or the node missed an earlier one.
            _ => {
                after.next = Some(next()?);
                after.uses_next = false;
            }
        }
        Ok(after)
    }
}

impl Identity {
    /// The newest key's ID and the last rotation step that is in effect in this process.
    pub(crate) fn key_step(&self) -> (u32, KeyStep) {
        self.0.keychain.reached()
    }

    pub(crate) fn keychain(&self) -> &Keychain {
        &self.0.keychain
    }

    /// The CA certificates that other nodes' certificates may chain to, in PEM.
    pub(crate) fn authorities(&self) -> Vec<String> {
        self.0.keychain.authorities()
    }

    /// The fingerprints of the cluster's CAs. There are two during a key rotation.
    pub fn active_ca_fingerprints(&self) -> Vec<String> {
        self.authorities().iter().filter_map(|it| authority::fingerprint(it).ok()).collect()
    }

    /// The fingerprints of the CAs that key rotations have retired.
    pub fn retired_ca_fingerprints(&self) -> Vec<String> {
        self.0.keychain.former.iter().filter_map(|it| it.ca_fingerprint.clone()).collect()
    }

    /// Returns the signing key for `context`, and the keys that other nodes may sign with during a rotation. Each comes
    /// with the ID of the cluster key that it was derived from.
    pub fn signing_keys(&self, context: &str) -> (NumberedKey, Vec<NumberedKey>) {
        let chain = &self.0.keychain;
        let used = chain.used().key_id;
        let sets = [Some(&chain.now), chain.next.as_ref()].into_iter().flatten();
        let others = sets.filter(|set| set.key_id != used);
        let others = others.filter_map(|set| ClusterKey::numbered(set.key_id, &set.cluster_key));
        let others = others.map(|key| (key.id(), key.derive(context))).collect();
        ((used, self.keys().derive(context)), others)
    }

    /// The public key that new cluster keys are encrypted to. The key pair is generated on first use and stored.
    pub(crate) fn envelope_public_key(&self) -> Result<String, IdentityError> {
        let broken =
            || IdentityError::Certificate("cannot generate a key for the key exchange".to_owned());
        if let Some(key) = self.0.files.read_envelope_key() {
            return key.public_key().ok_or_else(broken);
        }
        let key = EnvelopeKey::generate().ok_or_else(broken)?;
        self.0.files.write_envelope_key(&key.to_base64().ok_or_else(broken)?)?;
        key.public_key().ok_or_else(broken)
    }

    /// Writes the keychain for a rotation step. It takes effect when the node next starts.
    pub(crate) fn take_key_step(&self, keys: &NewKeys, step: KeyStep) -> Result<(), IdentityError> {
        let after = self.0.keychain.after(step, || self.next_set(keys))?;
        self.0.files.write_keychain(&after)?;
        match after.next {
            // Each rotation uses a new envelope key, because this one could be copied before the next.
            None => self.0.files.remove_envelope_key(),
            Some(_) => Ok(()),
        }
    }

    /// Decrypts the new keys from this node's envelope, and issues the node a certificate from the new CA.
    fn next_set(&self, keys: &NewKeys) -> Result<KeySet, IdentityError> {
        let broken = |why: &str| {
            IdentityError::Certificate(format!("cannot install the new cluster keys: {why}"))
        };
        let envelope = keys.envelopes.iter().find(|it| it.node_id == self.node_id());
        let envelope = envelope.ok_or_else(|| broken("they were not encrypted for this node"))?;
        let opener = self.0.files.read_envelope_key();
        let opened = opener.and_then(|opener| opener.open(envelope));
        let bytes = opened.and_then(|bytes| bytes.try_into().ok());
        let bytes = bytes.ok_or_else(|| broken("this node cannot decrypt them"))?;
        let cluster_key = ClusterKey::of(keys.key_id, bytes);
        let ca_key = cluster_key.open(&keys.ca_key_sealed).map_err(|e| broken(&e.to_string()))?;
        let authority = Authority::open(&keys.ca_certificate_pem, &ca_key)?;
        let node_key = authority::generate_key()?;
        let request = authority::signing_request(&node_key)?;
        Ok(KeySet {
            key_id: keys.key_id,
            cluster_key: cluster_key.to_base64(),
            ca_pem: keys.ca_certificate_pem.clone(),
            ca_key_sealed: keys.ca_key_sealed.clone(),
            chain_pem: authority.certify_node(&request, self.node_id(), self.cluster_uid())?,
            private_key_pem: node_key.serialize_pem(),
        })
    }
}

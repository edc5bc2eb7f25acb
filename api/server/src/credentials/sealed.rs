//! Short-lived values that a client holds for the cluster: any node can read them, and the client cannot.
//!
//! Invariant: each purpose has its own derived key, so a value is never accepted for another purpose, and a stored
//! secret is never accepted as one of them.

use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use ballast_raft_store::ClusterKey;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::base::failure::{Answer, Failure};

/// A value that clients carry between requests.
pub(crate) trait Carried: Serialize + DeserializeOwned {
    /// The context from which its key is derived; unique for each type.
    const PURPOSE: &'static str;

    /// Encrypts it with AES-256-GCM, as URL-safe text.
    fn seal(&self, keys: &ClusterKey) -> Answer<String> {
        let mut bytes = serde_json::to_vec(self).map_err(Failure::internal)?;
        let nonce = cipher(keys, Self::PURPOSE)
            .and_then(|key| key.seal_in_place_append_tag(Aad::empty(), &mut bytes).ok())
            .ok_or_else(|| Failure::internal("encryption failed"))?;
        bytes.extend_from_slice(nonce.as_ref());
        Ok(URL_SAFE_NO_PAD.encode(bytes))
    }

    /// None unless this cluster sealed `text` for this purpose.
    fn open(keys: &ClusterKey, text: &str) -> Option<Self> {
        let mut bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let (sealed, nonce) = bytes.split_last_chunk_mut::<NONCE_LEN>()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let plain = cipher(keys, Self::PURPOSE)?.open_in_place(nonce, Aad::empty(), sealed).ok()?;
        serde_json::from_slice(plain).ok()
    }
}

fn cipher(keys: &ClusterKey, purpose: &str) -> Option<RandomizedNonceKey> {
    RandomizedNonceKey::new(&AES_256_GCM, &keys.derive(purpose)).ok()
}

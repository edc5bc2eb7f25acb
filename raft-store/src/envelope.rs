//! Encrypts secrets that are sent through the Raft log but that only one node may read.
//!
//! Uses X25519 (RFC 7748) with an ephemeral key and the node's key, HKDF-SHA256 (RFC 5869) over both public keys, and
//! AES-256-GCM.

use aws_lc_rs::agreement::{PrivateKey, UnparsedPublicKey, X25519, agree};
use aws_lc_rs::encoding::{AsBigEndian, Curve25519SeedBin};
use aws_lc_rs::hkdf;
use ballast_model::key_change::Envelope;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::keys::{ClusterKey, KEY_BYTES};

/// Binds derived keys to this product and scheme (RFC 5869 §3.1).
const SALT: &[u8] = b"ballast envelope v1";
/// A placeholder, because envelope keys have no ID.
const KEY_ID: u32 = 0;

/// The private key that decrypts a node's envelopes.
pub(crate) struct EnvelopeKey(PrivateKey);

impl EnvelopeKey {
    pub(crate) fn generate() -> Option<Self> {
        PrivateKey::generate(&X25519).ok().map(Self)
    }

    /// Parses the output of [`EnvelopeKey::to_base64`].
    pub(crate) fn from_base64(text: &str) -> Option<Self> {
        let bytes = STANDARD.decode(text.trim()).ok()?;
        PrivateKey::from_private_key(&X25519, &bytes).ok().map(Self)
    }

    /// Encodes the private key. The result is secret.
    pub(crate) fn to_base64(&self) -> Option<String> {
        let bytes: Curve25519SeedBin<'static> = self.0.as_be_bytes().ok()?;
        Some(STANDARD.encode(bytes.as_ref()))
    }

    /// The public key that other nodes encrypt to, in Base64.
    pub(crate) fn public_key(&self) -> Option<String> {
        Some(STANDARD.encode(self.0.compute_public_key().ok()?.as_ref()))
    }

    pub(crate) fn open(&self, envelope: &Envelope) -> Option<Vec<u8>> {
        let sender = STANDARD.decode(&envelope.public_key).ok()?;
        let recipient = self.0.compute_public_key().ok()?;
        let key = shared_key(&self.0, &sender, [&sender, recipient.as_ref()])?;
        key.open(&envelope.sealed).ok()
    }
}

/// Encrypts `secret` to `public_key`. Returns `None` if that is not a valid key.
pub(crate) fn seal_for(node_id: u64, public_key: &str, secret: &[u8]) -> Option<Envelope> {
    let recipient = STANDARD.decode(public_key).ok()?;
    let once = PrivateKey::generate(&X25519).ok()?;
    let sender = once.compute_public_key().ok()?;
    let key = shared_key(&once, &recipient, [sender.as_ref(), &recipient])?;
    let public_key = STANDARD.encode(sender.as_ref());
    Some(Envelope { node_id, public_key, sealed: key.seal(secret) })
}

fn shared_key(own: &PrivateKey, other: &[u8], both: [&[u8]; 2]) -> Option<ClusterKey> {
    let other = UnparsedPublicKey::new(&X25519, other);
    let derived = agree(own, other, (), |agreed| {
        let mut derived = [0; KEY_BYTES];
        hkdf::Salt::new(hkdf::HKDF_SHA256, SALT)
            .extract(agreed)
            .expand(&both, hkdf::HKDF_SHA256)
            .and_then(|output| output.fill(&mut derived))
            .map_err(drop)?;
        Ok(derived)
    });
    Some(ClusterKey::of(KEY_ID, derived.ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_recipient_can_open_an_envelope_even_after_a_restart() {
        let (node, other) = (EnvelopeKey::generate().unwrap(), EnvelopeKey::generate().unwrap());
        let envelope = seal_for(1, &node.public_key().unwrap(), b"secret").unwrap();
        let restarted = EnvelopeKey::from_base64(&node.to_base64().unwrap()).unwrap();
        assert_eq!(restarted.open(&envelope).as_deref(), Some(&b"secret"[..]));
        assert_eq!(other.open(&envelope), None);
        assert!(seal_for(1, "no key", b"secret").is_none());
    }
}

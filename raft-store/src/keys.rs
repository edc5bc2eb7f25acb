//! The cluster's secret key: seals secrets at rest, and derives keys for other purposes.
//!
//! Invariant: the key never enters the log and never leaves a node but in the answer to a join; what
//! is sealed with it may go anywhere.

use std::fmt;

use aws_lc_rs::aead::{AES_256_GCM, Aad, Nonce, RandomizedNonceKey};
use aws_lc_rs::{digest, hkdf, rand};
use ballast_model::hex;
use ballast_model::{Message, Sealed, message};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// The number of a cluster's first key. What is sealed says which key it was sealed with.
pub(crate) const FIRST_KEY_ID: u32 = 1;
pub(crate) const KEY_BYTES: usize = 32;
const NONCE_BYTES: usize = 12;
/// Ties what is derived to this product and this scheme (RFC 5869 §3.1).
const DERIVE_SALT: &[u8] = b"ballast cluster key v1";

/// The cluster's key: 32 random bytes that every node holds. With it come those that it had before or will have, which
/// open what was sealed with them.
#[derive(Clone)]
pub struct ClusterKey {
    now: Key,
    others: Vec<Key>,
}

#[derive(Clone, Copy)]
struct Key {
    id: u32,
    bytes: [u8; KEY_BYTES],
}

/// Why something sealed can't be opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[error("{}", self.to_message())]
pub enum KeyError {
    /// It was sealed with another key, or it is damaged.
    NotOurs,
}

impl KeyError {
    /// The error as a message with a key.
    pub fn to_message(&self) -> Message {
        match self {
            Self::NotOurs => message!(
                "store.secret_undecryptable",
                "the secret was encrypted with another cluster's key, or is corrupted"
            ),
        }
    }
}

impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ClusterKey")
    }
}

impl ClusterKey {
    /// A new random key.
    pub(crate) fn generate() -> Self {
        Self::of(FIRST_KEY_ID, random_bytes())
    }

    pub(crate) fn of(id: u32, bytes: [u8; KEY_BYTES]) -> Self {
        Self { now: Key { id, bytes }, others: Vec::new() }
    }

    /// The same that also opens what was sealed with `other`.
    #[must_use]
    pub(crate) fn beside(mut self, other: &Self) -> Self {
        self.others.push(other.now);
        self
    }

    /// Its number.
    pub fn id(&self) -> u32 {
        self.now.id
    }

    /// The key written by [`ClusterKey::to_base64`].
    pub(crate) fn from_base64(text: &str) -> Option<Self> {
        Self::numbered(FIRST_KEY_ID, text)
    }

    /// The same where it is not the cluster's first.
    pub(crate) fn numbered(id: u32, text: &str) -> Option<Self> {
        let bytes = STANDARD.decode(text.trim()).ok()?;
        Some(Self::of(id, bytes.try_into().ok()?))
    }

    /// The key itself. Secret.
    pub(crate) fn to_base64(&self) -> String {
        STANDARD.encode(self.now.bytes)
    }

    /// Seals a secret with AES-256-GCM under a fresh random nonce.
    #[expect(clippy::expect_used, reason = "fails only where the input exceeds 64 GiB")]
    pub fn seal(&self, secret: &[u8]) -> Sealed {
        let mut sealed = secret.to_vec();
        let nonce = self
            .now
            .cipher()
            .seal_in_place_append_tag(Aad::from(self.now.id.to_be_bytes()), &mut sealed)
            .expect("AES-256-GCM takes inputs of up to 64 GiB");
        Sealed {
            key_id: self.now.id,
            nonce: STANDARD.encode(nonce.as_ref()),
            ciphertext: STANDARD.encode(sealed),
        }
    }

    /// Opens what [`ClusterKey::seal`] sealed.
    ///
    /// # Errors
    /// Where it was sealed with another key, or is damaged.
    pub fn open(&self, sealed: &Sealed) -> Result<Vec<u8>, KeyError> {
        let nonce = STANDARD.decode(&sealed.nonce).map_err(|_| KeyError::NotOurs)?;
        let nonce: [u8; NONCE_BYTES] = nonce.try_into().map_err(|_| KeyError::NotOurs)?;
        let mut secret = STANDARD.decode(&sealed.ciphertext).map_err(|_| KeyError::NotOurs)?;
        let mut keys = self.others.iter().chain([&self.now]);
        let key = keys.find(|key| key.id == sealed.key_id).ok_or(KeyError::NotOurs)?;
        let opened = key
            .cipher()
            .open_in_place(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(sealed.key_id.to_be_bytes()),
                &mut secret,
            )
            .map_err(|_| KeyError::NotOurs)?
            .len();
        secret.truncate(opened);
        Ok(secret)
    }

    /// A key for one purpose, the same on every node (HKDF-SHA256, RFC 5869; `context` names the
    /// purpose).
    pub fn derive(&self, context: &str) -> [u8; KEY_BYTES] {
        self.now.derive(context)
    }

    /// The same for what has to outlast a change of keys and is no secret worth stealing.
    pub fn derive_lasting(&self, context: &str) -> [u8; KEY_BYTES] {
        let first = self.others.iter().min_by_key(|key| key.id);
        first.filter(|first| first.id < self.now.id).unwrap_or(&self.now).derive(context)
    }
}

impl Key {
    #[expect(clippy::expect_used, reason = "fails only for outputs above 255 hashes")]
    fn derive(&self, context: &str) -> [u8; KEY_BYTES] {
        let mut derived = [0; KEY_BYTES];
        hkdf::Salt::new(hkdf::HKDF_SHA256, DERIVE_SALT)
            .extract(&self.bytes)
            .expand(&[context.as_bytes()], hkdf::HKDF_SHA256)
            .and_then(|output| output.fill(&mut derived))
            .expect("32 bytes are one hash");
        derived
    }

    #[expect(clippy::expect_used, reason = "the key has the length that the algorithm needs")]
    fn cipher(&self) -> RandomizedNonceKey {
        RandomizedNonceKey::new(&AES_256_GCM, &self.bytes).expect("an AES-256 key has 32 bytes")
    }
}

/// Random bytes from the operating system's generator.
#[expect(clippy::expect_used, reason = "no key may be made without randomness")]
pub(crate) fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    rand::fill(&mut bytes).expect("the operating system gives randomness");
    bytes
}

/// A random identifier of 128 bits, in lower-case hexadecimal.
pub(crate) fn random_id() -> String {
    hex::encode(random_bytes::<16>())
}

/// SHA-256 in lower-case hexadecimal.
pub(crate) fn sha256_hex(data: &[u8]) -> String {
    hex::encode(digest::digest(&digest::SHA256, data))
}

#[cfg(test)]
mod tests;

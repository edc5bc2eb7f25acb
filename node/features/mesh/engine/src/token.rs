//! The text of an enrollment token: `blsm_ID.SECRET.CA_FINGERPRINT`.
//!
//! The fingerprint lets a new sidecar authenticate the cluster before it sends the secret.

use ballast_model::hex;

const PREFIX: &str = "blsm_";

/// An enrollment token.
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    /// Its public ID.
    pub id: String,
    /// Its secret.
    pub secret: String,
    /// The SHA-256 fingerprint of the mesh's CA.
    pub ca_fingerprint: String,
}

impl Token {
    /// A new one.
    pub fn generate(ca_fingerprint: String) -> Self {
        Self {
            id: hex::encode(rand::random::<[u8; 6]>()),
            secret: hex::encode(rand::random::<[u8; 24]>()),
            ca_fingerprint,
        }
    }

    /// Reads what [`Self::text`] wrote.
    pub fn parse(text: &str) -> Option<Self> {
        let parts: Vec<_> = text.strip_prefix(PREFIX)?.split('.').collect();
        let [id, secret, ca_fingerprint] = parts.as_slice() else { return None };
        let is_whole = [id.len(), secret.len(), ca_fingerprint.len()] == [12, 48, 64];
        is_whole.then(|| Self {
            id: (*id).to_owned(),
            secret: (*secret).to_owned(),
            ca_fingerprint: (*ca_fingerprint).to_owned(),
        })
    }

    /// The token as users handle it.
    pub fn text(&self) -> String {
        format!("{PREFIX}{}.{}.{}", self.id, self.secret, self.ca_fingerprint)
    }

    /// What the registry stores of the secret.
    pub fn secret_hash(&self) -> String {
        hex::encode(aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, self.secret.as_bytes()))
    }
}

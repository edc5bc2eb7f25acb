//! PostgreSQL's password authentication methods: `md5`, and SCRAM-SHA-256 (RFC 5802, RFC 7677).

use std::num::NonZeroU32;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::{hmac, pbkdf2};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest, Md5};

/// Bounds the CPU time that a server can demand. PostgreSQL's default is 4,096.
const ITERATION_MAX_COUNT: u32 = 100_000;

pub(super) fn md5(user: &str, password: &str, salt: &[u8]) -> String {
    let hex = |parts: [&[u8]; 2]| -> String {
        Md5::digest(parts.concat()).iter().map(|byte| format!("{byte:02x}")).collect()
    };
    let stored = hex([password.as_bytes(), user.as_bytes()]);
    format!("md5{}", hex([stored.as_bytes(), salt]))
}

/// A SCRAM exchange without channel binding. The user name is empty, because the startup message has it.
pub(super) struct Scram {
    nonce: String,
}

pub(super) struct Proof {
    pub(super) client_final: String,
    /// What a server that knows the password responds.
    pub(super) server_final: String,
}

impl Scram {
    pub(super) fn new() -> Self {
        Self { nonce: STANDARD.encode(rand::random::<[u8; 18]>()) }
    }

    pub(super) fn client_first(&self) -> String {
        format!("n,,n=,r={}", self.nonce)
    }

    pub(super) fn prove(&self, password: &str, server_first: &[u8]) -> Result<Proof, String> {
        let challenge = String::from_utf8_lossy(server_first);
        let (nonce, salt, iterations) =
            self.parse(&challenge).ok_or("the SCRAM challenge is malformed")?;
        if iterations.get() > ITERATION_MAX_COUNT {
            return Err(format!(
                "SCRAM with {iterations} iterations exceeds the limit of {ITERATION_MAX_COUNT}"
            ));
        }
        let mut salted = [0; 32];
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            iterations,
            &salt,
            password.as_bytes(),
            &mut salted,
        );
        let sign = |key: &[u8], text: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes()).as_ref().to_vec()
        };
        // `biws` is `n,,` in Base64.
        let without_proof = format!("c=biws,r={nonce}");
        let transcript = format!("n=,r={},{challenge},{without_proof}", self.nonce);
        let client_key = sign(&salted, "Client Key");
        let signature = sign(digest(&SHA256, &client_key).as_ref(), &transcript);
        let proof: Vec<u8> = client_key.iter().zip(signature).map(|(a, b)| a ^ b).collect();
        let server_signature = sign(&sign(&salted, "Server Key"), &transcript);
        Ok(Proof {
            client_final: format!("{without_proof},p={}", STANDARD.encode(proof)),
            server_final: format!("v={}", STANDARD.encode(server_signature)),
        })
    }

    fn parse<'a>(&self, challenge: &'a str) -> Option<(&'a str, Vec<u8>, NonZeroU32)> {
        let mut fields = challenge.split(',');
        let nonce = fields.next()?.strip_prefix("r=").filter(|it| it.starts_with(&self.nonce))?;
        let salt = STANDARD.decode(fields.next()?.strip_prefix("s=")?).ok()?;
        Some((nonce, salt, fields.next()?.strip_prefix("i=")?.parse().ok()?))
    }
}

//! The authentication plugins `mysql_native_password` and `caching_sha2_password`.

use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use aws_lc_rs::rsa::{OAEP_SHA1_MGF1SHA1, OaepPublicEncryptingKey, PublicEncryptingKey};
use rustls_pki_types::SubjectPublicKeyInfoDer;
use rustls_pki_types::pem::PemObject;

const NATIVE: &[u8] = b"mysql_native_password";
const CACHING_SHA2: &[u8] = b"caching_sha2_password";

pub(super) const REQUEST_PUBLIC_KEY: u8 = 2;
pub(super) const FAST_AUTH_SUCCEEDED: u8 = 3;
pub(super) const FULL_AUTH_REQUIRED: u8 = 4;

/// The plugin to start with. The server switches to the account's own if that differs.
pub(super) fn initial_plugin(default: &[u8]) -> &'static [u8] {
    if default == CACHING_SHA2 { CACHING_SHA2 } else { NATIVE }
}

/// The response to a challenge, or `None` if the plugin is not supported.
pub(super) fn proof(plugin: &[u8], password: &str, nonce: &[u8]) -> Option<Vec<u8>> {
    let algorithm = match plugin {
        NATIVE => &SHA1_FOR_LEGACY_USE_ONLY,
        CACHING_SHA2 => &SHA256,
        _ => return None,
    };
    if password.is_empty() {
        return Some(Vec::new());
    }
    let hash = digest(algorithm, password.as_bytes());
    let stored = digest(algorithm, hash.as_ref());
    let parts = if plugin == NATIVE { [nonce, stored.as_ref()] } else { [stored.as_ref(), nonce] };
    Some(xor(hash.as_ref(), digest(algorithm, &parts.concat()).as_ref()))
}

/// The password for a full authentication without TLS, encrypted with the server's RSA key.
pub(super) fn encrypt(password: &str, nonce: &[u8], key_pem: &[u8]) -> Option<Vec<u8>> {
    let der = SubjectPublicKeyInfoDer::from_pem_slice(key_pem).ok()?;
    let key = OaepPublicEncryptingKey::new(PublicEncryptingKey::from_der(&der).ok()?).ok()?;
    let plaintext = xor(&[password.as_bytes(), &[0]].concat(), nonce);
    let mut ciphertext = vec![0; key.ciphertext_size()];
    Some(key.encrypt(&OAEP_SHA1_MGF1SHA1, &plaintext, &mut ciphertext, None).ok()?.to_vec())
}

fn xor(bytes: &[u8], mask: &[u8]) -> Vec<u8> {
    bytes.iter().zip(mask.iter().cycle()).map(|(a, b)| a ^ b).collect()
}

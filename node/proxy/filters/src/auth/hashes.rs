//! Checks a password against a stored hash. This is slow by design, so it never runs on a worker thread.

use argon2::Argon2;
use argon2::password_hash::PasswordVerifier as _;
use argon2::password_hash::phc::PasswordHash;
use aws_lc_rs::digest;
use ballast_model::spec::credential_set::HashScheme;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use md5::{Digest as _, Md5};
use sha_crypt::{PasswordHashRef, ShaCrypt};
use subtle::ConstantTimeEq as _;

const CRYPT_ALPHABET: &[u8; 64] =
    b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

/// Whether `hash` is a hash of `password`. Every comparison takes constant time.
pub(super) fn verify(password: &[u8], hash: &str) -> bool {
    let is_hash = |computed: String| bool::from(computed.as_bytes().ct_eq(hash.as_bytes()));
    match HashScheme::of(hash) {
        Ok(HashScheme::Argon2) => PasswordHash::new(hash)
            .is_ok_and(|hash| Argon2::default().verify_password(password, &hash).is_ok()),
        Ok(HashScheme::Bcrypt) => bcrypt::verify(password, hash).unwrap_or(false),
        Ok(HashScheme::Md5Crypt) => md5_crypt(password, hash).is_some_and(is_hash),
        Ok(HashScheme::Sha1) => {
            let sha1 = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, password);
            is_hash(format!("{{SHA}}{}", STANDARD.encode(sha1)))
        }
        Ok(HashScheme::ShaCrypt) => PasswordHashRef::new(hash)
            .is_ok_and(|hash| ShaCrypt::SHA512.verify_password(password, hash).is_ok()),
        _ => false,
    }
}

/// MD5-crypt of `password` with the prefix and salt of `hash`. Apache's `$apr1$` differs from `$1$` only in the prefix.
fn md5_crypt(password: &[u8], hash: &str) -> Option<String> {
    let (setting, _) = hash.rsplit_once('$')?;
    let (prefix, salt) = setting.split_at(setting.rfind('$')? + 1);
    let md5 = |parts: &[&[u8]]| -> [u8; 16] { Md5::digest(parts.concat()).into() };
    let alternate = md5(&[password, salt.as_bytes(), password]);
    let mut padding: Vec<u8> = alternate.into_iter().cycle().take(password.len()).collect();
    let mut bits = password.len();
    while bits > 0 {
        padding.push(if bits & 1 == 1 { 0 } else { password[0] });
        bits >>= 1;
    }
    let mut sum = md5(&[password, prefix.as_bytes(), salt.as_bytes(), &padding]);
    for round in 0..1_000 {
        let (first, last) =
            if round % 2 == 1 { (password, &sum[..]) } else { (&sum[..], password) };
        let salt = if round % 3 == 0 { "" } else { salt };
        let middle = if round % 7 == 0 { &[] } else { password };
        sum = md5(&[first, salt.as_bytes(), middle, last]);
    }
    let mut text = format!("{setting}$");
    let groups: [&[usize]; 6] =
        [&[0, 6, 12], &[1, 7, 13], &[2, 8, 14], &[3, 9, 15], &[4, 10, 5], &[11]];
    for group in groups {
        let value = group.iter().fold(0, |value, at| value << 8 | usize::from(sum[*at]));
        text.extend((0..=group.len()).map(|i| char::from(CRYPT_ALPHABET[value >> (6 * i) & 63])));
    }
    Some(text)
}

//! Recognizes password hashes, and bounds what checking one may cost. Any client can trigger a check.

use crate::base::message::Message;
use crate::message;

/// A password hash format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum HashScheme {
    /// `$argon2id$`, `$argon2i$` or `$argon2d$`.
    Argon2,
    /// `$2a$`, `$2b$` or `$2y$`.
    Bcrypt,
    /// `$apr1$` or `$1$`.
    Md5Crypt,
    /// `{SHA}`: unsalted SHA-1.
    Sha1,
    /// `$5$` or `$6$`.
    ShaCrypt,
}

impl HashScheme {
    /// The format of `hash`.
    ///
    /// # Errors
    /// It is malformed, unsupported or too expensive. The message does not quote it.
    pub fn of(hash: &str) -> Result<Self, Message> {
        let parts: Vec<&str> = hash.splitn(8, '$').collect();
        let is_sha_crypt = |id: &str, salt: &str, digest: &str| {
            is_salt(salt, 16) && is_crypt_base64(digest, if id == "5" { 43 } else { 86 })
        };
        match parts[..] {
            ["", "2a" | "2b" | "2y", cost, rest]
                if cost.len() == 2 && is_crypt_base64(rest, 53) =>
            {
                bounded("cost", cost, 4, 14).map(|()| Self::Bcrypt)
            }
            ["", "apr1" | "1", salt, digest] if is_salt(salt, 8) && is_crypt_base64(digest, 22) => {
                Ok(Self::Md5Crypt)
            }
            ["", id @ ("5" | "6"), salt, digest] if is_sha_crypt(id, salt, digest) => {
                Ok(Self::ShaCrypt)
            }
            ["", id @ ("5" | "6"), rounds, salt, digest] if is_sha_crypt(id, salt, digest) => {
                let rounds = rounds.strip_prefix("rounds=").ok_or_else(unsupported)?;
                bounded("rounds", rounds, 1_000, 1_000_000).map(|()| Self::ShaCrypt)
            }
            ["", "argon2id" | "argon2i" | "argon2d", "v=19", parameters, salt, digest]
                if is_base64(salt, 11, 64) && is_base64(digest, 14, 86) =>
            {
                argon2(parameters).map(|()| Self::Argon2)
            }
            _ => match hash.strip_prefix("{SHA}").and_then(|it| it.strip_suffix('=')) {
                Some(digest) if is_base64(digest, 27, 27) => Ok(Self::Sha1),
                _ => Err(unsupported()),
            },
        }
    }
}

fn argon2(parameters: &str) -> Result<(), Message> {
    let mut parameters = parameters.split(',').map(|it| it.split_once('='));
    for (name, min, max) in [("m", 128, 131_072), ("t", 1, 10), ("p", 1, 16)] {
        let found = parameters.next().flatten().filter(|(found, _)| *found == name);
        bounded(name, found.ok_or_else(unsupported)?.1, min, max)?;
    }
    parameters.next().map_or(Ok(()), |_| Err(unsupported()))
}

fn bounded(parameter: &str, digits: &str, min: u32, max: u32) -> Result<(), Message> {
    let value = digits.parse::<u32>().ok().filter(|_| !digits.starts_with('+'));
    match value.ok_or_else(unsupported)? {
        value if (min..=max).contains(&value) => Ok(()),
        value => Err(message!(
            "credentials.hash_cost",
            "must have a hash with {parameter} between {min} and {max} (got {value})",
            parameter,
            min,
            max,
            value
        )),
    }
}

fn unsupported() -> Message {
    message!(
        "credentials.unsupported_hash",
        "must have a complete bcrypt, Argon2, SHA-crypt, MD5-crypt or SHA-1 hash; create one with htpasswd -nB"
    )
}

fn is_salt(salt: &str, max_bytes: usize) -> bool {
    (1..=max_bytes).contains(&salt.len()) && salt.bytes().all(|byte| byte.is_ascii_graphic())
}

fn is_crypt_base64(text: &str, length: usize) -> bool {
    text.len() == length && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"./".contains(&b))
}

fn is_base64(text: &str, min_length: usize, max_length: usize) -> bool {
    (min_length..=max_length).contains(&text.len())
        && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"+/".contains(&b))
}

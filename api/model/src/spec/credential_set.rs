//! Credential sets: the users and API keys that the `basic_auth` and `api_key` filters accept.
//!
//! Invariant: a stored set holds only hashes, and reads return only names.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::base::kind::Kind;
use crate::base::resource::Spec;
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;

mod hash;

pub use hash::HashScheme;

/// Maximum number of users, and of API keys, in one set.
pub const ENTRY_MAX_COUNT: usize = 5_000;
/// Maximum number of plaintext passwords in one write. Each takes tens of milliseconds to hash.
pub const PLAIN_PASSWORD_MAX_COUNT: usize = 100;
/// Maximum length of a name, password or API key, in bytes.
pub const CREDENTIAL_MAX_BYTES: usize = 256;
/// Minimum length of an API key, in bytes. Keys get a fast hash, so they must be too long to guess.
const KEY_MIN_BYTES: usize = 16;

/// Users and API keys for the `basic_auth` and `api_key` filters. They give no access to Ballast itself. Passwords and
/// keys are stored as hashes and never returned.
#[settings(default)]
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CredentialSetSpec {
    /// Users for `basic_auth` (up to 5,000). Removing a user revokes access immediately.
    pub users: Vec<BasicUser>,
    /// Contents of an htpasswd file, with one `name:hash` per line. Write-only. Each line adds a user to `users`, or
    /// sets the hash of the user with that name. Locked accounts and repeated names are skipped with a warning.
    pub htpasswd: Option<String>,
    /// Keys for `api_key`. Removing a key revokes access immediately.
    #[field(count = 0..=ENTRY_MAX_COUNT)]
    pub api_keys: Vec<ApiKey>,
}

/// A user for HTTP basic authentication. A new user needs `password` or `password_hash`. If both are omitted in an
/// update, the current password is kept.
#[settings]
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct BasicUser {
    /// Username (up to 256 bytes, without colons). It is case-sensitive.
    pub name: String,
    /// Password (up to 256 bytes). Write-only, and stored as an Argon2id hash. One request can set up to 100 passwords.
    pub password: Option<String>,
    /// Hash of the password, as in an htpasswd file: bcrypt, Argon2, SHA-crypt, MD5-crypt (`$apr1$`, `$1$`) or `{SHA}`.
    /// Write-only.
    pub password_hash: Option<String>,
}

/// An API key. A new key needs `secret` or `secret_sha256`. If both are omitted in an update, the current key is kept.
#[settings]
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ApiKey {
    /// Name of the key's owner (up to 256 bytes, without colons). It is logged as the user.
    pub name: String,
    /// The key (16 to 256 visible ASCII characters), such as the output of `openssl rand -hex 32`. Write-only, and
    /// stored as a SHA-256 hash.
    pub secret: Option<String>,
    /// SHA-256 hash of the key in hexadecimal, to keep the key itself out of configuration files. Write-only.
    pub secret_sha256: Option<String>,
    /// Expiration time, in milliseconds since the Unix epoch. If omitted, the key never expires.
    pub expires_at_ms: Option<u64>,
}

/// The contents of an htpasswd file.
#[derive(Default)]
struct Imported<'a> {
    /// Names and hashes, in order.
    users: Vec<(&'a str, &'a str)>,
    locked: BTreeSet<&'a str>,
    skipped_lines: Vec<usize>,
}

impl CredentialSetSpec {
    /// Whether it holds a password or key that has not been hashed, or a file that has not been imported.
    pub fn has_plaintext(&self) -> bool {
        self.htpasswd.is_some()
            || self.users.iter().any(|user| user.password.is_some())
            || self.api_keys.iter().any(|key| key.secret.is_some())
    }

    /// The numbers of the lines in `htpasswd` that are skipped: locked accounts, and names that have a password already.
    pub fn skipped_lines(&self) -> Vec<usize> {
        self.imported(&mut FieldErrors::default()).skipped_lines
    }

    /// Reads `htpasswd`. Invalid lines are reported by number, never quoted.
    fn imported(&self, errors: &mut FieldErrors) -> Imported<'_> {
        let has_password =
            |user: &&BasicUser| user.password.is_some() || user.password_hash.is_some();
        let mut taken: BTreeSet<&str> =
            self.users.iter().filter(has_password).map(|user| user.name.as_str()).collect();
        let text = self.htpasswd.as_deref().unwrap_or_default();
        let mut found = Imported::default();
        for (line, text) in (1_usize..).zip(text.trim_start_matches('\u{feff}').lines()) {
            let text = text.trim();
            if text.is_empty() || text.starts_with('#') {
                continue;
            }
            // nginx allows a comment as the third field.
            let mut fields = text.split(':');
            let (name, hash) = (fields.next().unwrap_or_default(), fields.next());
            let problem = match hash.filter(|_| is_name(name)) {
                None => message!("credentials.invalid_line", "must have the form name:hash"),
                // The first line of a name counts, as in nginx and Apache.
                Some(_) if !taken.insert(name) => {
                    found.skipped_lines.push(line);
                    continue;
                }
                Some(hash) if hash.starts_with(['!', '*']) => {
                    found.locked.insert(name);
                    found.skipped_lines.push(line);
                    continue;
                }
                Some(hash) => match HashScheme::of(hash) {
                    Err(problem) => problem,
                    Ok(_) => {
                        found.users.push((name, hash));
                        continue;
                    }
                },
            };
            let message = message!("credentials.in_line", "line {line} {problem}", line, problem);
            errors.push("htpasswd", "invalid_value", message);
        }
        found
    }

    fn validate_users(&self, errors: &mut FieldErrors) {
        let imported: BTreeSet<_> =
            self.imported(errors).users.into_iter().map(|it| it.0).collect();
        let added = self.users.iter().filter(|user| !imported.contains(user.name.as_str()));
        errors.count("users", added.count() + imported.len(), 0, ENTRY_MAX_COUNT);
        let plain_count = self.users.iter().filter(|user| user.password.is_some()).count();
        errors.require(plain_count <= PLAIN_PASSWORD_MAX_COUNT, "users", "out_of_range", || {
            message!(
                "credentials.too_many_passwords",
                "must not set more than {max} passwords at once; use password_hash or htpasswd",
                max = PLAIN_PASSWORD_MAX_COUNT
            )
        });
        let mut names = BTreeSet::new();
        errors.within("users", |errors| {
            for (i, user) in self.users.iter().enumerate().take(ENTRY_MAX_COUNT) {
                errors.within(i, |errors| {
                    validate_name(errors, &user.name, &mut names);
                    user.validate(errors, imported.contains(user.name.as_str()));
                });
            }
        });
    }

    fn validate_keys(&self, errors: &mut FieldErrors) {
        let (mut names, mut hashes) = (BTreeSet::new(), BTreeSet::new());
        errors.within("api_keys", |errors| {
            for (i, key) in self.api_keys.iter().enumerate().take(ENTRY_MAX_COUNT) {
                errors.within(i, |errors| {
                    validate_name(errors, &key.name, &mut names);
                    key.validate(errors);
                    let is_unique = key.secret_sha256.as_ref().is_none_or(|it| hashes.insert(it));
                    errors.require(is_unique, "secret", "duplicate", || {
                        message!("field.duplicate", "is a duplicate of an earlier entry")
                    });
                });
            }
        });
    }
}

impl BasicUser {
    fn validate(&self, errors: &mut FieldErrors, is_imported: bool) {
        match (&self.password, &self.password_hash) {
            (Some(password), None) => {
                errors.length("password", password.len(), 1, CREDENTIAL_MAX_BYTES);
                // RFC 7617 §2.
                errors.require(
                    !password.contains(char::is_control),
                    "password",
                    "invalid_value",
                    || {
                        message!(
                            "credentials.control_character",
                            "must not contain control characters or line breaks"
                        )
                    },
                );
            }
            (None, Some(hash)) => {
                if let Err(problem) = HashScheme::of(hash) {
                    errors.push("password_hash", "invalid_value", problem);
                }
            }
            (None, None) if is_imported => {}
            (None, None) => require_one(errors, "password", "password_hash"),
            (Some(_), Some(_)) => reject_both(errors, "password", "password_hash"),
        }
    }
}

impl ApiKey {
    /// Whether `secret` is acceptable as a key.
    pub fn is_valid_secret(secret: &str) -> bool {
        (KEY_MIN_BYTES..=CREDENTIAL_MAX_BYTES).contains(&secret.len())
            && secret.bytes().all(|byte| byte.is_ascii_graphic())
    }

    fn validate(&self, errors: &mut FieldErrors) {
        match (&self.secret, &self.secret_sha256) {
            (Some(secret), None) => {
                errors.require(Self::is_valid_secret(secret), "secret", "invalid_value", || {
                    message!(
                        "credentials.invalid_key",
                        "must be {min} to {max} visible ASCII characters, without spaces",
                        min = KEY_MIN_BYTES,
                        max = CREDENTIAL_MAX_BYTES
                    )
                });
            }
            (None, Some(hash)) => {
                let is_hash = hash.len() == 64 && hash.bytes().all(|b| b.is_ascii_hexdigit());
                errors.require(is_hash, "secret_sha256", "invalid_value", || {
                    message!("credentials.invalid_sha256", "must be 64 hexadecimal digits")
                });
            }
            (None, None) => require_one(errors, "secret", "secret_sha256"),
            (Some(_), Some(_)) => reject_both(errors, "secret", "secret_sha256"),
        }
    }
}

impl Spec for CredentialSetSpec {
    const KIND: Kind = Kind::CredentialSet;

    /// Imports `htpasswd` if all of it is valid. Otherwise it stays, and validation reports its lines.
    fn tidy(&mut self) {
        for hash in self.api_keys.iter_mut().filter_map(|key| key.secret_sha256.as_mut()) {
            hash.make_ascii_lowercase();
        }
        let mut errors = FieldErrors::default();
        let Imported { users: imported, locked, .. } = self.imported(&mut errors);
        if !errors.is_empty() || imported.len() > ENTRY_MAX_COUNT {
            return;
        }
        let mut users = self.users.clone();
        let positions: BTreeMap<_, _> = self.users.iter().map(|it| &*it.name).zip(0..).collect();
        for (name, hash) in imported {
            let password_hash = Some(hash.to_owned());
            let user = BasicUser { name: name.to_owned(), password: None, password_hash };
            match positions.get(name).and_then(|at: &usize| users.get_mut(*at)) {
                Some(listed) => *listed = user,
                None => users.push(user),
            }
        }
        // Otherwise a locked user would keep the stored password.
        users.retain(|user| !locked.contains(user.name.as_str()));
        (self.users, self.htpasswd) = (users, None);
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        self.validate_users(errors);
        self.validate_keys(errors);
    }

    fn inherit(&mut self, previous: &Self) {
        let stored: BTreeMap<_, _> =
            previous.users.iter().map(|user| (&user.name, &user.password_hash)).collect();
        // A file is still here only if it is invalid. Its users must not also count as duplicates.
        let lines = self.htpasswd.iter().flat_map(|file| file.lines());
        let in_file: BTreeSet<_> = lines.filter_map(|line| line.trim().split(':').next()).collect();
        for user in &mut self.users {
            if let (None, None, Some(hash)) =
                (&user.password, &user.password_hash, stored.get(&user.name).copied())
                && !in_file.contains(user.name.as_str())
            {
                user.password_hash.clone_from(hash);
            }
        }
        let stored: BTreeMap<_, _> =
            previous.api_keys.iter().map(|key| (&key.name, &key.secret_sha256)).collect();
        for key in &mut self.api_keys {
            if let (None, None, Some(hash)) =
                (&key.secret, &key.secret_sha256, stored.get(&key.name).copied())
            {
                key.secret_sha256.clone_from(hash);
            }
        }
    }

    fn redact(&mut self) {
        self.htpasswd = None;
        for user in &mut self.users {
            (user.password, user.password_hash) = (None, None);
        }
        for key in &mut self.api_keys {
            (key.secret, key.secret_sha256) = (None, None);
        }
    }
}

impl fmt::Debug for CredentialSetSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CredentialSetSpec")
            .field("users", &self.users)
            .field("api_keys", &self.api_keys)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for BasicUser {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BasicUser").field("name", &self.name).finish_non_exhaustive()
    }
}

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApiKey").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Names reach members in a header, which must not turn two names into one.
fn is_name(name: &str) -> bool {
    (1..=CREDENTIAL_MAX_BYTES).contains(&name.len())
        && name.trim() == name
        && !name.contains(|c: char| c == ':' || c.is_control())
}

fn validate_name<'a>(errors: &mut FieldErrors, name: &'a str, seen: &mut BTreeSet<&'a str>) {
    errors.require(is_name(name), "name", "invalid_name", || {
        message!(
            "credentials.invalid_name",
            "must be 1 to {max} bytes long, without colons, control characters, or spaces at either end",
            max = CREDENTIAL_MAX_BYTES
        )
    });
    errors.require(seen.insert(name), "name", "duplicate", || {
        message!("field.duplicate", "is a duplicate of an earlier entry")
    });
}

fn require_one(errors: &mut FieldErrors, plain: &str, field: &str) {
    let message = message!("field.required_unless", "is required unless {field} is set", field);
    errors.push(plain, "required", message);
}

fn reject_both(errors: &mut FieldErrors, field: &str, hashed: &str) {
    let message =
        message!("field.mutually_exclusive", "must not be set together with {field}", field);
    errors.push(hashed, "not_allowed", message);
}

#[cfg(test)]
mod tests;

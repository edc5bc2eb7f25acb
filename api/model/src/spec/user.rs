//! Users: people who sign in.

use std::fmt;

use crate::base::kind::Kind;
use crate::base::resource::{Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::scope::Scope;

mod guessable;

/// Shortest password accepted, in characters (NIST SP 800-63B §5.1.1.2 asks for at least 8).
pub const PASSWORD_MIN_CHARS: usize = 10;
/// Longest password accepted, in bytes.
pub const PASSWORD_MAX_BYTES: usize = 1_024;

/// A local user account.
#[settings]
#[derive(Clone, Default, PartialEq)]
pub struct UserSpec {
    /// Role granted to the user.
    pub role: Role,
    /// Password (at least 10 characters, up to 1,024 bytes). Write-only. Easily guessed passwords are rejected.
    /// Required for a new user; if omitted in an update, the current password is kept.
    pub password: Option<String>,
    /// Argon2id hash of the password. Set by the server only, never returned.
    pub password_hash: Option<String>,
    /// Whether the account is disabled. Disabling it blocks sign-in and ends the user's sessions.
    #[field(default)]
    pub disabled: bool,
    /// Labels that limit the user's access, such as `team=web` (up to 64). Access is limited to resources that have at
    /// least one of them. If empty, there is no limit. Not allowed with the `admin` role.
    #[field(since = CONTROL_PLANE)]
    #[serde(skip_serializing_if = "Scope::is_unlimited")]
    #[schema(value_type = Vec<String>)]
    pub scope: Scope,
    /// Whether the user must set up two-factor authentication (2FA) before doing anything else.
    #[field(since = CONTROL_PLANE)]
    pub second_factor_required: bool,
    /// The user's 2FA enrollment, if any. Users enroll themselves; an administrator can reset 2FA by setting
    /// `enrolled_at_ms` to 0.
    #[field(since = CONTROL_PLANE)]
    pub second_factor: Option<SecondFactor>,
}

/// A 2FA enrollment: an authenticator app (TOTP, RFC 6238) and recovery codes in case it is lost.
#[settings]
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecondFactor {
    /// Time of enrollment, in milliseconds since the Unix epoch.
    pub enrolled_at_ms: u64,
    /// The encrypted TOTP secret. Set by the server only, never returned.
    pub secret_sealed: Option<Sealed>,
    /// SHA-256 hashes of the unused recovery codes. Set by the server only, never returned.
    #[field(omit_default)]
    pub recovery_hashes: Vec<String>,
}

impl fmt::Debug for SecondFactor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecondFactor")
            .field("enrolled_at_ms", &self.enrolled_at_ms)
            .finish_non_exhaustive()
    }
}

/// A role for role-based access control (RBAC). From lowest to highest, the roles are `viewer`, `operator`, `editor`
/// and `admin`; each includes the permissions of those below it.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Role {
    /// Can read everything except secrets.
    #[default]
    Viewer,
    /// Can also enable, disable and drain members, and fail over traffic groups.
    Operator,
    /// Can also change the configuration, except users, tokens and nodes.
    Editor,
    /// Has full access.
    Admin,
}

impl fmt::Debug for UserSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UserSpec")
            .field("role", &self.role)
            .field("disabled", &self.disabled)
            .field("scope", &self.scope)
            .finish_non_exhaustive()
    }
}

impl Spec for UserSpec {
    const KIND: Kind = Kind::User;

    fn check_rules(&self, errors: &mut FieldErrors) {
        self.scope.validate(self.role == Role::Admin, errors);
        if let Some(password) = &self.password {
            let fits = password.chars().count() >= PASSWORD_MIN_CHARS
                && password.len() <= PASSWORD_MAX_BYTES;
            errors.require(fits, "password", "weak_password", || {
                message!(
                    "user.password_length",
                    "must be at least {min} characters and at most {max} bytes long",
                    min = PASSWORD_MIN_CHARS,
                    max = PASSWORD_MAX_BYTES
                )
            });
            if let Some(fault) = guessable::fault(password).filter(|_| fits) {
                errors.push("password", "guessable_password", fault);
            }
        } else if self.password_hash.is_none() {
            errors.push(
                "password",
                "required",
                message!("user.password_required", "is required for a new user"),
            );
        }
    }

    fn inherit(&mut self, previous: &Self) {
        if self.password.is_none() && self.password_hash.is_none() {
            self.password_hash.clone_from(&previous.password_hash);
        }
        let is_whole = self.second_factor.as_ref().is_some_and(|it| it.secret_sealed.is_some());
        let is_taken_away = self.second_factor.as_ref().is_some_and(|it| it.enrolled_at_ms == 0);
        if is_taken_away {
            self.second_factor = None;
        } else if !is_whole {
            self.second_factor.clone_from(&previous.second_factor);
        }
    }

    fn inherit_nothing(&mut self) {
        // Read from another user: there is no secret in it.
        self.second_factor = self.second_factor.take().filter(|it| it.secret_sealed.is_some());
    }

    fn redact(&mut self) {
        self.password = None;
        self.password_hash = None;
        if let Some(factor) = &mut self.second_factor {
            factor.secret_sealed = None;
            factor.recovery_hashes.clear();
        }
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.second_factor.as_ref()?.secret_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.second_factor.as_mut()?.secret_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        let sets_factor = |factor: &SecondFactor| {
            factor.secret_sealed.is_some() || !factor.recovery_hashes.is_empty()
        };
        if self.second_factor.as_ref().is_some_and(sets_factor) {
            return Some("second_factor");
        }
        self.password_hash.as_ref().map(|_| "password_hash")
    }
}

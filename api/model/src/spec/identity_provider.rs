//! Identity providers: OpenID Connect (OIDC) providers and LDAP directories, whose users can sign in alongside local
//! users.
//!
//! Invariant: a secret is sent only to the destination that it was entered for. If the destination changes, the secret
//! must be entered again.

use std::fmt;

use crate::base::kind::Kind;
use crate::base::limits::{
    GROUP_ROLE_MAX_COUNT, IDENTITY_TEXT_MAX_BYTES, SIGN_IN_LIFETIME_MAX_S, SIGN_IN_LIFETIME_MIN_S,
};
use crate::base::resource::{Sealed, Spec};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::scope::Scope;
use crate::spec::user::Role;

mod dn;
pub mod filter;
pub mod ldap;
pub mod oidc;

use ldap::LdapSettings;
use oidc::OidcSettings;

/// An OpenID Connect (OIDC) provider or LDAP directory for single sign-on (SSO). Its users are named `name@provider`.
#[settings(default)]
#[derive(Clone, PartialEq)]
pub struct IdentityProviderSpec {
    /// Display name on the sign-in page. If empty, the provider's name is shown.
    #[field(omit_default, length = 0..=IDENTITY_TEXT_MAX_BYTES)]
    pub title: String,
    /// OpenID Connect (OIDC) settings. Set exactly one of `oidc` and `ldap`.
    pub oidc: Option<OidcSettings>,
    /// LDAP settings, for signing in with a directory username and password. Set exactly one of `oidc` and `ldap`.
    pub ldap: Option<LdapSettings>,
    /// The OIDC client secret, or the password of the LDAP `bind_dn`. Write-only. If omitted in an update, the stored
    /// secret is kept, unless the update changes where or how it is sent.
    #[field(length = 1..=IDENTITY_TEXT_MAX_BYTES)]
    pub secret: Option<String>,
    /// The secret, encrypted with the cluster key. Set by the server only, never returned.
    pub secret_sealed: Option<Sealed>,
    /// Mappings from the provider's groups to roles. A user in several groups gets the highest role, with the scopes of
    /// all groups that grant it.
    #[field(omit_default, count = 0..=GROUP_ROLE_MAX_COUNT)]
    pub group_roles: Vec<GroupRole>,
    /// Role for users who are in none of the listed groups. It is also the minimum role of all other users, and is
    /// never limited by a scope. If omitted, users without a listed group cannot sign in.
    pub default_role: Option<Role>,
    /// Session lifetime, in seconds. Changes in the directory take effect at the user's next sign-in.
    #[field(default = 8 * 60 * 60, range = SIGN_IN_LIFETIME_MIN_S..=SIGN_IN_LIFETIME_MAX_S)]
    pub session_lifetime_s: u32,
    /// Whether the provider is disabled. Disabling it blocks sign-in and ends its users' sessions.
    pub disabled: bool,
}

/// The role granted to the members of a group.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupRole {
    /// Name of the group at the provider. For LDAP, use the distinguished name (DN) or only the value of its first
    /// component (`cn`); both are case-insensitive.
    #[field(length = 1..=IDENTITY_TEXT_MAX_BYTES)]
    pub group: String,
    /// Role granted to the group's members.
    pub role: Role,
    /// Labels that limit the group's access, such as `team=web` (up to 64). Access is limited to resources that have at
    /// least one of them. If empty, there is no limit. Not allowed with the `admin` role.
    #[field(default)]
    #[serde(skip_serializing_if = "Scope::is_unlimited")]
    #[schema(value_type = Vec<String>)]
    pub scope: Scope,
}

impl GroupRole {
    /// Grants `role` to the members of `group`.
    pub fn new(group: impl Into<String>, role: Role) -> Self {
        Self { group: group.into(), role, scope: Scope::UNLIMITED }
    }
}

impl IdentityProviderSpec {
    /// The role and scope of a user who is in `groups`, or `None` if the user has no access.
    pub fn access_of<G: AsRef<str>>(&self, groups: &[G]) -> Option<(Role, Scope)> {
        let is_member = |wanted: &str| {
            groups.iter().any(|group| match &self.ldap {
                Some(ldap) => ldap.is_group(wanted, group.as_ref()),
                // Keycloak reports a group as its full path, such as /staff/admins.
                None => wanted.trim_start_matches('/') == group.as_ref().trim_start_matches('/'),
            })
        };
        let given: Vec<_> = self.group_roles.iter().filter(|it| is_member(&it.group)).collect();
        let role = given.iter().map(|it| it.role).chain(self.default_role).max()?;
        let is_unlimited = self.default_role == Some(role)
            || given.iter().any(|it| it.role == role && it.scope.is_unlimited());
        let scopes = given.iter().filter(|it| it.role == role && !is_unlimited);
        Some((role, scopes.flat_map(|it| it.scope.selectors()).cloned().collect()))
    }

    /// Whether the secret is sent to the same servers, with the same protection, as with `other`.
    fn sends_secret_as(&self, other: &Self) -> bool {
        match (&self.oidc, &other.oidc, &self.ldap, &other.ldap) {
            (Some(now), Some(before), None, None) => {
                (&now.issuer, &now.client_id, &now.ca_pem)
                    == (&before.issuer, &before.client_id, &before.ca_pem)
            }
            (None, None, Some(now), Some(before)) => {
                (&now.bind_dn, &now.ca_pem, now.plain)
                    == (&before.bind_dn, &before.ca_pem, before.plain)
                    && now.servers.iter().all(|server| before.servers.contains(server))
            }
            _ => false,
        }
    }
}

impl fmt::Debug for IdentityProviderSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IdentityProviderSpec")
            .field("oidc", &self.oidc)
            .field("ldap", &self.ldap)
            .field("group_roles", &self.group_roles)
            .field("default_role", &self.default_role)
            .field("disabled", &self.disabled)
            .finish_non_exhaustive()
    }
}

impl Spec for IdentityProviderSpec {
    const KIND: Kind = Kind::IdentityProvider;

    fn tidy(&mut self) {
        if let Some(oidc) = &mut self.oidc {
            oidc.tidy();
        }
        if let Some(ldap) = &mut self.ldap {
            ldap.tidy();
        }
    }

    fn check_rules(&self, errors: &mut FieldErrors) {
        match (&self.oidc, &self.ldap) {
            (Some(oidc), None) => errors.within("oidc", |errors| oidc.validate(errors)),
            (None, Some(ldap)) => errors.within("ldap", |errors| ldap.validate(errors)),
            (None, None) => errors.push(
                "oidc",
                "required",
                message!(
                    "field.required_unless",
                    "is required unless {field} is set",
                    field = "ldap"
                ),
            ),
            (Some(_), Some(_)) => {
                errors.push(
                    "ldap",
                    "not_allowed",
                    message!(
                        "field.mutually_exclusive",
                        "must not be set together with {field}",
                        field = "oidc"
                    ),
                );
            }
        }
        let has_secret = self.secret.is_some() || self.secret_sealed.is_some();
        let needs_secret = self.ldap.as_ref().is_some_and(|ldap| ldap.bind_dn.is_some());
        errors.require(has_secret || !needs_secret, "secret", "required", || {
            message!(
                "identity_provider.secret_required",
                "is required as the password of bind_dn; enter it again after adding \
                 servers or changing bind_dn or the TLS settings"
            )
        });
        errors.within("group_roles", |errors| {
            for (i, given) in self.group_roles.iter().enumerate().take(GROUP_ROLE_MAX_COUNT) {
                errors.within(i, |errors| {
                    given.scope.validate(given.role == Role::Admin, errors);
                });
            }
        });
    }

    fn inherit(&mut self, previous: &Self) {
        if self.secret.is_none() && self.secret_sealed.is_none() && self.sends_secret_as(previous) {
            self.secret_sealed.clone_from(&previous.secret_sealed);
        }
    }

    fn redact(&mut self) {
        self.secret = None;
        self.secret_sealed = None;
    }

    fn sealed(&self) -> Option<&Sealed> {
        self.secret_sealed.as_ref()
    }

    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        self.secret_sealed.as_mut()
    }

    fn server_only_field(&self) -> Option<&'static str> {
        self.secret_sealed.as_ref().map(|_| "secret_sealed")
    }
}

/// Validates an HTTP or HTTPS URL without credentials, query or fragment. `may_have_path` allows a path.
pub(super) fn validate_url(
    errors: &mut FieldErrors,
    segment: &str,
    url: &str,
    may_have_path: bool,
) {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    let (authority, path) =
        rest.map_or(("", ""), |rest| rest.split_once('/').unwrap_or((rest, "")));
    let is_plain = url.len() <= IDENTITY_TEXT_MAX_BYTES
        && url.bytes().all(|b| b.is_ascii_graphic())
        && !url.contains(['?', '#', '@', '\\', '"', '<', '>']);
    let fits = is_plain && has_host(authority) && (may_have_path || path.is_empty());
    errors.require(fits, segment, "invalid_url", || match may_have_path {
        true => message!(
            "identity_provider.invalid_url",
            "must be a URL of the form http[s]://host[:port][/path], without \
             credentials, query or fragment"
        ),
        false => message!(
            "identity_provider.invalid_origin",
            "must be a URL of the form http[s]://host[:port], without a path"
        ),
    });
}

/// Whether `authority` is `host` or `host:port`. An IPv6 address must be in brackets.
pub(super) fn has_host(authority: &str) -> bool {
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (authority, None),
    };
    let is_address = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    let is_host = match is_address {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => {
            !host.is_empty()
                && host.bytes().all(|b| b.is_ascii_alphanumeric() || b"-._".contains(&b))
        }
    };
    is_host && port.is_none_or(|port| port.parse::<u16>().is_ok_and(|port| port > 0))
}

#[cfg(test)]
mod tests;

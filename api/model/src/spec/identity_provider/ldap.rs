//! Settings for signing in with a username and password from an LDAP directory, including Active Directory.

use super::dn::Dn;
use super::filter::{Filter, SyntaxError};
use super::has_host;
use crate::base::limits::{
    IDENTITY_TEXT_MAX_BYTES, LDAP_SERVER_MAX_COUNT, LDAP_TIMEOUT_MAX_MS, LDAP_TIMEOUT_MIN_MS,
};
use crate::base::settings::settings;
use crate::base::validate::FieldErrors;
use crate::encoding::pem::Content;
use crate::message;
use crate::spec::tls::{tidy_pem, validate_ca_pem};

/// The placeholder for the username entered at sign-in.
pub const USERNAME: &str = "{username}";
/// The placeholder for the distinguished name of the user's entry.
pub const DN: &str = "{dn}";

/// An LDAP directory (RFC 4511) and how to look up users and groups in it.
#[settings]
#[derive(Clone, Debug, PartialEq)]
pub struct LdapSettings {
    /// LDAP server URLs, tried in order. Use `ldaps://host[:636]`, or `ldap://host[:389]`, which is upgraded with
    /// StartTLS before anything else is sent.
    #[field(count = 1..=LDAP_SERVER_MAX_COUNT)]
    pub servers: Vec<String>,
    /// Whether `ldap://` servers are used without TLS. Anyone on the network path can then read the passwords.
    #[field(omit_default)]
    pub plain: bool,
    /// CA certificates used to verify the LDAP servers, in PEM format (up to 64 certificates and 256 KiB). If omitted,
    /// the node's system trust store is used.
    pub ca_pem: Option<String>,
    /// Distinguished name (DN) of the account used for searches. Its password is the provider's `secret`. If omitted,
    /// searches are anonymous.
    pub bind_dn: Option<String>,
    /// Template for a user's DN, such as `uid={username},ou=people,dc=example,dc=com`. It replaces the user search and
    /// must contain `{username}`. Set exactly one of `user_dn` and `user_base`.
    pub user_dn: Option<String>,
    /// Base DN for the user search, such as `ou=people,dc=example,dc=com`. Set exactly one of `user_dn` and
    /// `user_base`.
    pub user_base: Option<String>,
    /// Search filter (RFC 4515) that finds the user's entry. Must contain `{username}`. For Active Directory, use
    /// `(sAMAccountName={username})`.
    #[field(default = format!("(uid={USERNAME})"))]
    pub user_filter: String,
    /// Base DN for the group search. If omitted, only the groups in the user's `memberOf` attribute are used.
    pub group_base: Option<String>,
    /// Search filter that finds the user's groups. Must contain `{dn}` or `{username}`.
    #[field(default = format!("(|(member={DN})(uniqueMember={DN})(memberUid={USERNAME}))"))]
    pub group_filter: String,
    /// Whether to resolve nested groups in Active Directory. Requires `group_base`, under which they are searched.
    #[field(omit_default)]
    pub nested_groups: bool,
    /// Total time allowed for each server, in milliseconds. When it expires, the next server is tried.
    #[field(default = 3_000, range = LDAP_TIMEOUT_MIN_MS..=LDAP_TIMEOUT_MAX_MS)]
    pub timeout_ms: u32,
}

impl LdapSettings {
    /// A directory whose users are below `user_base`, with default settings.
    pub fn new(server: impl Into<String>, user_base: impl Into<String>) -> Self {
        Self {
            servers: vec![server.into()],
            plain: false,
            ca_pem: None,
            bind_dn: None,
            user_dn: None,
            user_base: Some(user_base.into()),
            user_filter: Self::default_user_filter(),
            group_base: None,
            group_filter: Self::default_group_filter(),
            nested_groups: false,
            timeout_ms: Self::default_timeout_ms(),
        }
    }

    /// Whether passwords cross the network in the clear.
    pub fn is_exposed(&self) -> bool {
        self.plain && self.servers.iter().any(|server| server.starts_with("ldap://"))
    }

    /// Whether `wanted` names the group `dn`. A short name matches only below `group_base`, if that is set: elsewhere
    /// in the directory other people may be able to create a group of that name.
    pub(super) fn is_group(&self, wanted: &str, dn: &str) -> bool {
        let Some(dn) = Dn::parse(dn) else { return false };
        if !is_short_name(wanted) {
            return Dn::parse(wanted).is_some_and(|wanted| wanted == dn);
        }
        let is_below = |base: &str| Dn::parse(base).is_some_and(|base| dn.is_within(&base));
        dn.is_called(wanted) && self.group_base.as_deref().is_none_or(is_below)
    }

    pub(super) fn tidy(&mut self) {
        if let Some(pem) = &mut self.ca_pem {
            tidy_pem(pem, Content::Certificate);
        }
    }

    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.within("servers", |errors| {
            for (i, server) in self.servers.iter().enumerate().take(LDAP_SERVER_MAX_COUNT) {
                let rest =
                    server.strip_prefix("ldaps://").or_else(|| server.strip_prefix("ldap://"));
                let fits = server.len() <= IDENTITY_TEXT_MAX_BYTES && rest.is_some_and(has_host);
                errors.require(fits, i, "invalid_url", || {
                    message!(
                        "identity_provider.invalid_ldap_url",
                        "must be ldaps://host[:port] or ldap://host[:port], without a path"
                    )
                });
            }
        });
        if let Some(pem) = &self.ca_pem {
            validate_ca_pem(errors, "ca_pem", pem);
        }
        match (&self.user_dn, &self.user_base) {
            (Some(template), None) => {
                errors.require(template.contains(USERNAME), "user_dn", "invalid_value", || {
                    message!(
                        "identity_provider.placeholder_required",
                        "must contain the placeholder {placeholder}",
                        placeholder = USERNAME
                    )
                });
            }
            (None, Some(_)) => {}
            (None, None) => {
                errors.push(
                    "user_base",
                    "required",
                    message!(
                        "field.required_unless",
                        "is required unless {field} is set",
                        field = "user_dn"
                    ),
                );
            }
            (Some(_), Some(_)) => {
                errors.push(
                    "user_dn",
                    "not_allowed",
                    message!(
                        "field.mutually_exclusive",
                        "must not be set together with {field}",
                        field = "user_base"
                    ),
                );
            }
        }
        for (segment, text) in [
            ("bind_dn", &self.bind_dn),
            ("user_dn", &self.user_dn),
            ("user_base", &self.user_base),
            ("group_base", &self.group_base),
        ] {
            if let Some(text) = text {
                errors.length(segment, text.len(), 1, IDENTITY_TEXT_MAX_BYTES);
            }
        }
        errors.require(
            self.group_base.is_some() || !self.nested_groups,
            "nested_groups",
            "not_allowed",
            || {
                message!(
                    "field.requires_field",
                    "is only allowed when {field} is set",
                    field = "group_base"
                )
            },
        );
        validate_filter(errors, "user_filter", &self.user_filter, &[USERNAME]);
        validate_filter(errors, "group_filter", &self.group_filter, &[DN, USERNAME]);
    }
}

/// Whether a group is given by its `cn` alone.
pub(crate) fn is_short_name(group: &str) -> bool {
    !group.contains('=')
}

/// Validates a filter. It must refer to the user who signs in, or it would match regardless of the user.
fn validate_filter(errors: &mut FieldErrors, segment: &str, text: &str, needed: &[&str]) {
    errors.length(segment, text.len(), 1, IDENTITY_TEXT_MAX_BYTES);
    match Filter::read(text) {
        Err(SyntaxError { at, why }) => {
            errors.push(
                segment,
                "invalid_filter",
                message!(
                    "identity_provider.invalid_filter",
                    "is not a valid LDAP filter (RFC 4515): {cause} at byte {at}",
                    cause = why.message(),
                    at
                ),
            );
        }
        Ok(_) => errors.require(
            needed.iter().any(|name| text.contains(name)),
            segment,
            "invalid_filter",
            || match needed {
                [first, second] => message!(
                    "identity_provider.either_placeholder_required",
                    "must contain the placeholder {first} or {second}",
                    first,
                    second
                ),
                _ => message!(
                    "identity_provider.placeholder_required",
                    "must contain the placeholder {placeholder}",
                    placeholder = needed.join(", ")
                ),
            },
        ),
    }
}

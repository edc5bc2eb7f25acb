//! Prevents privilege escalation: a token cannot grant more permissions, more networks or a later expiry than it has.

use ballast_model::{
    CommandBody, Config, FieldErrors, IdentityProviderSpec, Kind, Role, TokenSpec, UserSpec,
    message,
};

use crate::base::failure::{Answer, Failure};
use crate::credentials::password;

/// Refuses accounts that would have more access than the token that creates or changes them. `after` is the resulting
/// configuration, or `None` if the edits cannot be applied.
///
/// # Errors
/// Returns a field error for each such account.
pub(crate) fn check_no_escalation(
    maker: &TokenSpec,
    before: &Config,
    body: &CommandBody,
    after: Option<&Config>,
) -> Answer<()> {
    let Some(after) = after else { return Ok(()) };
    let mut errors = FieldErrors::default();
    for edit in body.edits() {
        let widened = widened(before, after, edit.kind, &edit.name);
        if widened.is_some_and(|made| !maker.includes(&made)) {
            errors.of(edit.resource(), |errors| {
                errors.push(
                    "spec",
                    "not_allowed",
                    message!(
                        "auth.exceeds_token",
                        "would grant more than your token has: more permissions, more networks or \
                         a later expiry"
                    ),
                );
            });
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

/// Returns an account's new access, expressed as a token spec, or `None` if the edit does not widen it.
fn widened(before: &Config, after: &Config, kind: Kind, name: &str) -> Option<TokenSpec> {
    match kind {
        Kind::Token => {
            let (was, is) = (before.tokens.get(name), after.tokens.get(name)?);
            let is_wider = was.is_none_or(|was| !was.spec.includes(&is.spec));
            is_wider.then(|| is.spec.clone())
        }
        Kind::User => {
            let (was, is) = (before.users.get(name), after.users.get(name)?);
            let is_wider = was.is_none_or(|was| is_wider_user(&was.spec, &is.spec));
            // Users can sign in from any network, and their accounts do not expire.
            let (role, scope) = (is.spec.role, is.spec.scope.clone());
            is_wider.then(|| TokenSpec { role, scope, ..TokenSpec::default() })
        }
        Kind::IdentityProvider => {
            let (was, is) =
                (before.identity_providers.get(name), after.identity_providers.get(name)?);
            let is_wider = was.is_none_or(|was| admits_more(&was.spec, &is.spec));
            // The provider's operator controls group membership, so treat this as granting admin access.
            is_wider.then(|| TokenSpec { role: Role::Admin, ..TokenSpec::default() })
        }
        Kind::BackupSchedule => {
            let (was, is) = (before.backup_schedules.get(name), after.backup_schedules.get(name)?);
            // Its backups would keep delivering all secrets after the token has expired.
            let is_wider = is.spec.enabled && was.is_none_or(|was| was.spec != is.spec);
            is_wider.then(|| TokenSpec { role: Role::Admin, ..TokenSpec::default() })
        }
        // Only accounts can grant access to the API.
        _ => None,
    }
}

/// Whether the user gains access, or someone else could now sign in as the user.
fn is_wider_user(was: &UserSpec, is: &UserSpec) -> bool {
    let (known, set) = (was.password_hash.as_deref(), is.password_hash.as_deref());
    is.role > was.role
        || !was.scope.includes(&is.scope)
        || (was.disabled && !is.disabled)
        || !password::is_same(known, set)
        || (was.second_factor_required && !is.second_factor_required)
        || (was.second_factor.is_some() && was.second_factor != is.second_factor)
}

/// Whether the provider could now admit more users, or grant more permissions or longer sessions.
fn admits_more(was: &IdentityProviderSpec, is: &IdentityProviderSpec) -> bool {
    (was.disabled && !is.disabled)
        || (&was.oidc, &was.ldap) != (&is.oidc, &is.ldap)
        || (&was.group_roles, was.default_role) != (&is.group_roles, is.default_role)
        || is.session_lifetime_s > was.session_lifetime_s
}

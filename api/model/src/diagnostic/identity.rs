//! Identity providers that may let in more people than intended.

use super::Subject;
use super::phrase::some_of;
use crate::base::kind::Kind;

diagnoses! {
    /// A weakness in how people sign in with an identity provider.
    #[non_exhaustive]
    IdentityProblem {
        /// LDAP groups are specified by short name without a `group_base`, so they match anywhere in the directory.
        GroupsUnanchored(Warning, "ldap_groups_unanchored") { provider: String, groups: Vec<String> }
        about Subject::new(Kind::IdentityProvider, provider);
        says "identity provider {provider}: the short group names {groups} match a group in any OU; set \
            group_base, or use full DNs",
            groups = some_of(groups);
        /// An OpenID Connect issuer uses `http://`.
        IssuerExposed(Warning, "issuer_exposed") { provider: String }
        about Subject::new(Kind::IdentityProvider, provider);
        says "identity provider {provider}: the issuer uses http://, so anyone on the network path can read the \
            client secret and forge a sign-in; use https://";
        /// A public issuer has a `default_role`, so accounts outside your organization may be granted that role.
        OpenToAnyAccount(Warning, "sign_in_open_to_any_account") { provider: String }
        about Subject::new(Kind::IdentityProvider, provider);
        says "identity provider {provider}: default_role may let any Google account sign in; remove it, set \
            groups_claim to hd, and assign a role to your domain";
        /// 2FA is required for a role, but LDAP users with that role sign in with only a password.
        SecondFactorNotEnforced(Warning, "second_factor_not_enforced") { provider: String }
        about Subject::new(Kind::IdentityProvider, provider);
        says "identity provider {provider}: the 2FA requirement applies to local users only, and this \
            directory's users sign in with a password alone; give them a lower role, or use OpenID Connect \
            with MFA";
        /// 2FA is required, but for OpenID Connect users, enforcing it is up to their provider.
        SecondFactorDelegated(Info, "second_factor_delegated") { provider: String }
        about Subject::new(Kind::IdentityProvider, provider);
        says "identity provider {provider}: the 2FA requirement applies to local users only; require MFA at the \
            provider";
    }
}

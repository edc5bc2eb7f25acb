//! Warnings about identity providers.

use crate::diagnostic::IdentityProblem;
use crate::spec::identity_provider::{IdentityProviderSpec, ldap};

/// Google uses one issuer for all its accounts, whichever organization they belong to.
const GOOGLE_ISSUER: &str = "https://accounts.google.com";

impl IdentityProviderSpec {
    /// Settings that may grant access to more users than intended. `name` is the provider's name.
    pub fn problems(&self, name: &str) -> Vec<IdentityProblem> {
        let mut problems = Vec::new();
        if self.disabled {
            return problems;
        }
        let provider = || name.to_owned();
        if self.ldap.as_ref().is_some_and(|ldap| ldap.group_base.is_none()) {
            let short = self.group_roles.iter().filter(|it| ldap::is_short_name(&it.group));
            let groups: Vec<_> = short.map(|it| it.group.clone()).collect();
            if !groups.is_empty() {
                problems.push(IdentityProblem::GroupsUnanchored { provider: provider(), groups });
            }
        }
        if let Some(oidc) = &self.oidc {
            if oidc.issuer.starts_with("http://") {
                problems.push(IdentityProblem::IssuerExposed { provider: provider() });
            }
            if self.default_role.is_some() && oidc.issuer.trim_end_matches('/') == GOOGLE_ISSUER {
                problems.push(IdentityProblem::OpenToAnyAccount { provider: provider() });
            }
        }
        problems
    }
}

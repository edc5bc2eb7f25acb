//! Problems with identity providers.

use ballast_model::diagnostic::IdentityProblem;
use ballast_model::{Diagnostic, State};

/// Returns the identity provider problems for the cluster status.
pub(crate) fn problems(state: &State) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    for provider in state.config.identity_providers.iter().filter(|it| !it.spec.disabled) {
        let spec = &provider.spec;
        problems.extend(spec.problems(&provider.name));
        let mut roles = spec.group_roles.iter().map(|it| it.role).chain(spec.default_role);
        if state.cluster.second_factor_role.is_some_and(|from| roles.any(|role| role >= from)) {
            let provider = provider.name.clone();
            problems.push(match spec.ldap {
                Some(_) => IdentityProblem::SecondFactorNotEnforced { provider },
                None => IdentityProblem::SecondFactorDelegated { provider },
            });
        }
    }
    problems.into_iter().map(Diagnostic::from).collect()
}

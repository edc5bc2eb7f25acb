//! Keeps a scoped account from taking DNS names that another team's wildcard covers.

use ballast_model::{Config, Edit, FieldErrors, Kind, Scope, message};

use crate::base::failure::{Answer, Failure};

/// Refuses domains that `edits` add below a wildcard outside `scope`.
pub(super) fn check(scope: &Scope, before: &Config, edits: &[Edit], after: &Config) -> Answer<()> {
    let mut errors = FieldErrors::default();
    for edit in edits.iter().filter(|edit| edit.kind == Kind::GlobalName) {
        let Some(domain) = after.global_names.get(&edit.name).map(|it| &it.spec.domain) else {
            continue;
        };
        let is_new = before.global_names.get(&edit.name).is_none_or(|it| it.spec.domain != *domain);
        let others = after.global_names.iter().filter(|it| !scope.owns(&it.labels));
        let mut suffixes = others.filter_map(|it| it.spec.domain.strip_prefix('*'));
        if is_new && suffixes.any(|suffix| domain.ends_with(suffix)) {
            errors.of(edit.resource(), |errors| {
                errors.at("/spec/domain", "duplicate", || {
                    message!("scope.conflict", "conflicts with a resource outside your scope")
                });
            });
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

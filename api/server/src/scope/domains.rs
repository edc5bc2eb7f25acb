//! Keeps a scoped account from taking DNS names that belong to another team, or to all teams.

use ballast_model::{Config, Edit, FieldErrors, Kind, Scope, message};

use crate::base::failure::{Answer, Failure};

/// Refuses a new domain that is below another team's wildcard, that is a wildcard above another team's domain, or
/// that stands for a whole zone outside `scope`.
pub(super) fn check(scope: &Scope, before: &Config, edits: &[Edit], after: &Config) -> Answer<()> {
    let mut errors = FieldErrors::default();
    for edit in edits.iter().filter(|edit| edit.kind == Kind::GlobalName) {
        let Some(name) = after.global_names.get(&edit.name) else { continue };
        let domain = &name.spec.domain;
        let is_new = before.global_names.get(&edit.name).is_none_or(|it| it.spec.domain != *domain);
        let mut others = after.global_names.iter().filter(|it| !scope.owns(&it.labels));
        let overlaps = |other: &str| covers(other, domain) || covers(domain, other);
        let zone = after.dns_zones.get(&name.spec.zone).filter(|zone| !scope.owns(&zone.labels));
        let is_whole_zone =
            zone.is_some_and(|zone| zone.spec.domain == domain.trim_start_matches("*."));
        if is_new && (is_whole_zone || others.any(|it| overlaps(&it.spec.domain))) {
            errors.of(edit.resource(), |errors| {
                errors.at("/spec/domain", "duplicate", || {
                    message!("scope.conflict", "conflicts with a resource outside your scope")
                });
            });
        }
    }
    if errors.is_empty() { Ok(()) } else { Err(Failure::invalid(errors)) }
}

fn covers(wildcard: &str, domain: &str) -> bool {
    wildcard.strip_prefix('*').is_some_and(|suffix| domain.ends_with(suffix))
}

//! Keeps a scoped account from taking DNS names that belong to another team, or to all teams.

use ballast_model::spec::dns_zone::ZoneRecordType;
use ballast_model::{Config, Edit, FieldErrors, Kind, Scope, message};

use crate::base::failure::{Answer, Failure};

/// Refuses a new domain that is below another team's wildcard name or CNAME record, that is a wildcard above another
/// team's domain, that belongs to another team's site, or that stands for a whole zone outside `scope`.
/// Also refuses a target that would show the health of another team's site.
pub(super) fn check(scope: &Scope, before: &Config, edits: &[Edit], after: &Config) -> Answer<()> {
    let mut errors = FieldErrors::default();
    for edit in edits.iter().filter(|edit| edit.kind == Kind::GlobalName) {
        let Some(name) = after.global_names.get(&edit.name) else { continue };
        let earlier = before.global_names.get(&edit.name).map_or(&[][..], |it| &it.spec.targets);
        for (i, target) in name.spec.targets.iter().enumerate() {
            let site = target.hosted_site.as_ref().and_then(|it| after.sites.get(it));
            if site.is_some_and(|it| !scope.sees(&it.labels))
                && earlier.iter().all(|it| it.hosted_site != target.hosted_site)
            {
                errors.of(edit.resource(), |errors| {
                    errors.at(&format!("/spec/targets/{i}/hosted_site"), "not_allowed", || {
                        message!("scope.conflict", "conflicts with a resource outside your scope")
                    });
                });
            }
        }
        let domain = &name.spec.domain;
        let is_new = before.global_names.get(&edit.name).is_none_or(|it| it.spec.domain != *domain);
        let mut others = after.global_names.iter().filter(|it| !scope.owns(&it.labels));
        let overlaps = |other: &str| covers(other, domain) || covers(domain, other);
        let zone = after.dns_zones.get(&name.spec.zone).filter(|zone| !scope.owns(&zone.labels));
        let is_whole_zone =
            zone.is_some_and(|zone| zone.spec.domain == domain.trim_start_matches("*."));
        let records = zone.into_iter().flat_map(|it| &it.spec.records);
        let is_own = |domain: &str| {
            after.team_of_domain(domain).is_some_and(|it| it.spec.label.matches(&name.labels))
        };
        let mut aliases =
            records.filter(|it| it.kind == ZoneRecordType::Cname && !is_own(&it.domain));
        let mut sites = after.sites.iter().filter(|it| !scope.sees(&it.labels));
        if is_new
            && (is_whole_zone
                || aliases.any(|it| covers(&it.domain, domain))
                || sites.any(|it| it.spec.domains.contains(domain))
                || others.any(|it| overlaps(&it.spec.domain)))
        {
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

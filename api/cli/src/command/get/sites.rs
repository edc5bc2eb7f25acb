//! The rows of sites and teams.

use ballast_model::spec::site::SiteSpec;
use ballast_model::spec::team::TeamSpec;

use crate::output::Field;

/// How many names a cell lists.
const LISTED_MAX_COUNT: usize = 3;

pub(super) fn site(spec: &SiteSpec) -> Vec<Field> {
    let state = match spec.maintenance {
        _ if !spec.enabled => "disabled",
        Some(_) => "maintenance",
        None => "enabled",
    };
    let routes = spec.routes.len().to_string();
    vec![
        list(&spec.domains),
        list(&spec.virtual_servers),
        spec.pool.as_str().into(),
        routes.into(),
        state.into(),
    ]
}

pub(super) fn team(spec: &TeamSpec) -> Vec<Field> {
    vec![spec.label.to_string().into(), list(&spec.domains), list(&spec.virtual_servers)]
}

fn list(names: &[String]) -> Field {
    let (listed, rest) = names.split_at(names.len().min(LISTED_MAX_COUNT));
    let more = if rest.is_empty() { String::new() } else { format!(" (+{})", rest.len()) };
    (listed.join(",") + &more).into()
}

//! The rows of sites and teams.

use ballast_model::config::TeamUsage;
use ballast_model::spec::site::SiteSpec;
use ballast_model::spec::team::TeamSpec;

use crate::output::{Field, Table};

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

/// Where a team's members may be, and how much of each quota it uses.
pub(super) fn team_details(spec: &TeamSpec, usage: TeamUsage, colours: bool) -> String {
    let (quotas, mut table) = (&spec.quotas, Table::new(&["QUOTA", "USED", "LIMIT"]));
    let text = |number: Option<u64>, absent: &str| {
        number.map_or_else(|| absent.to_owned(), |it| it.to_string())
    };
    for (name, used, limit) in [
        ("site_max_count", Some(usage.site_count), quotas.site_max_count),
        ("listener_max_count", Some(usage.listener_count), quotas.listener_max_count),
        ("member_max_count", Some(usage.member_count), quotas.member_max_count),
        ("cache_max_bytes", None, quotas.cache_max_bytes),
        (
            "script_memory_max_bytes",
            Some(usage.script_memory_bytes),
            quotas.script_memory_max_bytes,
        ),
        (
            "script_time_max_us",
            Some(usage.script_time_us),
            quotas.script_time_max_us.map(u64::from),
        ),
    ] {
        table.row(vec![name.into(), text(used, "-").into(), text(limit, "none").into()]);
    }
    let networks: Vec<_> = spec.member_addresses.iter().map(ToString::to_string).collect();
    let networks = if networks.is_empty() { "any".to_owned() } else { networks.join(", ") };
    format!("\n\nmember addresses  {networks}\n\n{}", table.render(colours))
}

fn list(names: &[String]) -> Field {
    let (listed, rest) = names.split_at(names.len().min(LISTED_MAX_COUNT));
    let more = if rest.is_empty() { String::new() } else { format!(" (+{})", rest.len()) };
    (listed.join(",") + &more).into()
}

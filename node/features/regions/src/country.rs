//! Warns of rules that use `${country}` on a node without a country database.

use ballast_api::context::feature::Selector;
use ballast_model::plan::Warning;
use ballast_model::spec::policy::{Piece, PolicySpec, Variable};
use ballast_model::{Config, Kind, message};

pub(crate) fn warnings(config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
    let policies = config
        .policies
        .iter()
        .filter(|it| is_edited(Kind::Policy, &it.name) && uses_country(&it.spec));
    let sites = config
        .sites
        .iter()
        .filter(|it| is_edited(Kind::Site, &it.name) && uses_country(&it.spec.rules().policy));
    let users =
        policies.map(|it| (Kind::Policy, &it.name)).chain(sites.map(|it| (Kind::Site, &it.name)));
    let message = || {
        message!(
            "plan.country_unknown",
            "the country variable is always XX, because this node has no GeoIP database with countries; set geoip.databases in node.toml on every node, and reload"
        )
    };
    users.map(|(kind, name)| Warning::about("country_unknown", kind, name, message())).collect()
}

fn uses_country(policy: &PolicySpec) -> bool {
    let mut templates = policy.rules.iter().flat_map(|rule| rule.templates());
    templates.any(|it| it.pieces().is_ok_and(|it| it.contains(&Piece::Variable(Variable::Country))))
}

//! Plan warnings about teams.

use std::collections::BTreeSet;

use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::Resource;
use crate::config::Config;
use crate::message;
use crate::plan::Warning;
use crate::spec::policy::template::Piece;
use crate::spec::policy::{Action, PolicyRule};
use crate::spec::site;
use crate::spec::team::TeamSpec;
use crate::spec::virtual_server::{HttpSettings, Protocol};

pub(super) fn warnings(
    before: &Config,
    config: &Config,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for team in config.teams.iter().filter(|it| is_edited(Kind::Team, &it.name)) {
        warnings.extend(domains_held_by_others(config, team));
    }
    let known = shared_logins(before);
    for (server, policy) in shared_logins(config).into_iter().filter(|it| !known.contains(it)) {
        let message = message!(
            "plan.teams_see_credentials",
            "{policy} uses passwords, API keys or secrets on the domains of teams, and a team can read all that is sent to \
             its sites; use credentials that give no access elsewhere",
            policy = Message::resource(Kind::Policy, policy)
        );
        warnings.push(
            Warning::about("teams_see_credentials", Kind::VirtualServer, server, message)
                .naming(Kind::Policy, policy),
        );
    }
    for team in config.teams.iter() {
        let known = before.teams.get(&team.name).and_then(|it| way_around(before, &it.spec));
        if let Some([plain, secure]) =
            way_around(config, &team.spec).filter(|it| Some(*it) != known)
        {
            let message = message!(
                "plan.team_can_skip_protection",
                "its sites can be served on {plain}, without the site policies or client certificates that protect {secure}; \
                 give both the same site_policies, or set http.force_https on the first",
                plain = Message::resource(Kind::VirtualServer, plain),
                secure = Message::resource(Kind::VirtualServer, secure)
            );
            warnings.push(Warning::about(
                "team_can_skip_protection",
                Kind::Team,
                &team.name,
                message,
            ));
        }
    }
    for team in before
        .teams
        .iter()
        .filter(|old| config.teams.iter().all(|it| it.spec.label != old.spec.label))
    {
        let message = message!(
            "plan.team_limits_lifted",
            "accounts with the scope {label} keep their resources, and its quotas and member_addresses no longer limit \
             them; to end their access, delete those accounts",
            label = team.spec.label.to_string()
        );
        warnings.push(Warning::about("team_limits_lifted", Kind::Team, &team.name, message));
    }
    warnings
}

/// An `http` virtual server that a team may use, and an `https` one whose protection it lacks.
fn way_around<'a>(config: &'a Config, team: &'a TeamSpec) -> Option<[&'a str; 2]> {
    let servers =
        || team.virtual_servers.iter().filter_map(|name| config.virtual_servers.get(name));
    let is_open = |http: &HttpSettings| http.force_https.is_none() || http.has_trusted_proxies();
    servers().filter(|it| it.spec.protocol == Protocol::Http && is_open(&it.spec.http)).find_map(
        |plain| {
            let secure =
                servers().filter(|it| it.spec.protocol == Protocol::Https).find(|secure| {
                    let skipped = secure
                        .spec
                        .site_policies
                        .iter()
                        .filter(|it| !plain.spec.site_policies.contains(it));
                    let mut rules = skipped
                        .filter_map(|it| config.policies.get(it))
                        .flat_map(|it| &it.spec.rules);
                    rules.any(PolicyRule::protects)
                        || plain.spec.http.force_https.is_none()
                            && secure.spec.requires_client_certificate(&team.domains)
                })?;
            Some([plain.name.as_str(), secure.name.as_str()])
        },
    )
}

/// The virtual servers that teams may use, each with a site policy that checks passwords or API keys, or sends a secret.
fn shared_logins(config: &Config) -> BTreeSet<(&str, &str)> {
    let names: BTreeSet<_> = config.teams.iter().flat_map(|it| &it.spec.virtual_servers).collect();
    let servers = names.into_iter().filter_map(|name| config.virtual_servers.get(name));
    let pairs = servers.flat_map(|server| {
        server.spec.site_policies.iter().map(|it| (server.name.as_str(), it.as_str()))
    });
    let has_login = |policy: &str| {
        let mut rules = config.policies.get(policy).into_iter().flat_map(|it| &it.spec.rules);
        rules.any(|rule| {
            let mut pieces =
                rule.templates().into_iter().flat_map(|it| it.pieces().unwrap_or_default());
            // If the rule selects the pool, the site's routes and scripts do not see the request.
            let sends_secret = pieces.any(|it| matches!(it, Piece::Secret(_)))
                && !matches!(rule.action, Action::Pool(_) | Action::Split(_));
            sends_secret || rule.filters.basic_auth.is_some() || rule.filters.api_key.is_some()
        })
    };
    pairs.filter(|(_, policy)| has_login(policy)).collect()
}

/// Warns about each site of another team that serves a domain of `team`, because a grant takes nothing away that exists.
fn domains_held_by_others(config: &Config, team: &Resource<TeamSpec>) -> Vec<Warning> {
    let of_others = config.sites.iter().filter(|site| {
        !team.spec.label.matches(&site.labels)
            && config.teams.iter().any(|it| it.spec.label.matches(&site.labels))
    });
    let is_held = |domain: &&String| {
        team.spec.domains.iter().any(|own| site::covers(domain, own))
            || config.team_of_domain(domain).is_some_and(|it| it.name == team.name)
    };
    let warnings = of_others.filter_map(|site| {
        let message = message!(
            "plan.team_domain_in_use",
            "{site} of another team serves {domain}, and keeps getting requests for this team's domains; change that site",
            site = Message::resource(Kind::Site, &site.name),
            domain = site.spec.domains.iter().find(is_held)?
        );
        Some(Warning::about("team_domain_in_use", Kind::Team, &team.name, message).naming(Kind::Site, &site.name))
    });
    warnings.collect()
}

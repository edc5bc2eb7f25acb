//! Finds the domains that are served by rules with a condition on the host, and not by a site of their own.

use ballast_model::spec::site::{ANY_DOMAIN, covers};
use ballast_model::{Action, Condition, Config, Kind, Message, Resource, VirtualServerSpec};

use super::taken;

/// Why a label cannot have `domain`, if a rule on any virtual server names it.
pub(super) fn refusal(config: &Config, domain: &str) -> Option<Message> {
    config.virtual_servers.iter().find_map(|it| refusal_on(config, it, domain))
}

/// Why site `name` cannot be on the virtual servers that it gains in `next`.
pub(super) fn refusal_of_move(config: &Config, next: &Config, name: &str) -> Option<Message> {
    let (old, new) = (&config.sites.get(name)?.spec, &next.sites.get(name)?.spec);
    let mut added = config.servers_of(new).filter(|it| !old.virtual_servers.contains(&it.name));
    added.find_map(|server| new.domains.iter().find_map(|it| refusal_on(config, server, it)))
}

/// The requests that match no site go to the default site, or else to the virtual server's own policies.
fn refusal_on(
    config: &Config,
    server: &Resource<VirtualServerSpec>,
    domain: &str,
) -> Option<Message> {
    if let Some(site) = config.site_for(&server.name, ANY_DOMAIN) {
        let rules = site.spec.rules().policy.rules;
        let is_named = rules.iter().any(|it| names(it.when.as_ref(), &it.action, domain));
        return is_named.then(|| taken(domain, Kind::Site, &site.name));
    }
    let policies = server.spec.policies.iter().filter_map(|it| config.policies.get(it));
    let mut rules = policies.flat_map(|it| &it.spec.rules);
    let is_named = rules.any(|it| names(it.when.as_ref(), &it.action, domain));
    is_named.then(|| taken(domain, Kind::VirtualServer, &server.name))
}

fn names(when: Option<&Condition>, action: &Action, domain: &str) -> bool {
    let Some(when) = when else { return false };
    // Such a rule with a wildcard only says what becomes of the names that nothing serves.
    let is_fallback = matches!(when, Condition::Host(_))
        && matches!(action, Action::Respond(_) | Action::Redirect(_) | Action::Close);
    let mut is_named = false;
    when.visit("", &mut |_, condition| {
        if let Condition::Host(hosts) | Condition::Sni(hosts) = condition {
            let mut hosts = hosts.iter().map(|it| it.trim_end_matches('.').to_ascii_lowercase());
            is_named |= hosts
                .any(|it| it == domain || !is_fallback && it != ANY_DOMAIN && covers(&it, domain));
        }
    });
    is_named
}

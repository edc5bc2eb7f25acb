//! The pools and JWT providers that the clients of a virtual server or site depend on. Mirrors and shares of 0 are not among
//! them.

use std::collections::BTreeMap;

use crate::base::kind::Kind;
use crate::base::resource::Resource;
use crate::config::Config;
use crate::diagnostic::Clients;
use crate::spec::filters::static_files::StaticFallback;
use crate::spec::filters::{FilterName, Filters};
use crate::spec::policy::{Action, Condition, PolicyRule};
use crate::spec::site::{SiteSpec, covers};
use crate::spec::virtual_server::{UnmatchedName, VirtualServerSpec};

/// A pool or JWT provider that requests may depend on.
pub type Need<'a> = (Kind, &'a str);

/// Whether `static_files` responds to every request, so that none reaches a pool.
fn serves_only_files(filters: &Filters) -> bool {
    let files = filters.static_files.as_ref();
    files.is_some_and(|it| it.root.is_some() && it.fallback != StaticFallback::Pool)
}

/// What the requests of a virtual server depend on, each with the clients and hosts that do.
pub fn of_server<'a>(
    config: &'a Config,
    server: &'a Resource<VirtualServerSpec>,
) -> BTreeMap<Need<'a>, (Clients, Vec<String>)> {
    let spec = &server.spec;
    let mut needs = BTreeMap::new();
    let mut note = |need: Need<'a>, clients: Clients, hosts: &[String]| {
        let (known, known_hosts) =
            needs.entry(need).or_insert_with(|| (clients.clone(), hosts.to_vec()));
        if clients != *known || hosts.is_empty() {
            known_hosts.clear();
        } else if !known_hosts.is_empty() {
            known_hosts.extend_from_slice(hosts);
        }
        if clients < *known {
            *known = clients;
        }
    };
    if spec.http.force_https.is_some() {
        return needs;
    }
    let policies = spec.policies.iter().filter_map(|name| config.policies.get(name));
    let filters = policies.flat_map(|it| &it.spec.rules).map(|rule| &rule.filters);
    let lists = filters.chain([&spec.http.filters]).filter_map(|filters| filters.lua.as_ref());
    for script in lists.flat_map(|lua| &lua.scripts).filter_map(|name| config.scripts.get(name)) {
        for pool in &script.spec.pools {
            note((Kind::Pool, pool), Clients::Script(script.name.clone()), &[]);
        }
    }
    if let Some(auth) = &spec.http.filters.forward_auth {
        let policies = spec.policies.iter().filter_map(|name| config.policies.get(name));
        let has_exceptions = policies.flat_map(|it| &it.spec.rules).any(|rule| {
            rule.filters.forward_auth.is_some()
                || rule.filters.disable.contains(&FilterName::ForwardAuth)
        });
        note(
            (Kind::Pool, &auth.pool),
            if has_exceptions { Clients::Rest } else { Clients::All },
            &[],
        );
    }
    // Whether nothing has taken requests away yet.
    let mut is_whole = true;
    for route in spec.tls_passthrough.iter().flat_map(|it| &it.routes) {
        let name = route.server_names.first().map_or("", String::as_str);
        note((Kind::Pool, &route.pool), Clients::Route(name.to_owned()), &[]);
        is_whole = false;
    }
    let policies = spec.policies.iter().filter_map(|name| config.policies.get(name));
    for (policy, rule) in policies.flat_map(|it| it.spec.rules.iter().map(move |rule| (it, rule))) {
        let is_for_all = rule.when.is_none();
        let clients = if is_whole && is_for_all {
            Clients::All
        } else {
            Clients::Policy(policy.name.clone())
        };
        let hosts = match &rule.when {
            Some(Condition::Host(hosts)) => hosts.as_slice(),
            _ => &[],
        };
        if let Some(auth) = &rule.filters.forward_auth {
            note((Kind::Pool, &auth.pool), clients.clone(), hosts);
        }
        if let Some(required) = &rule.require_jwt {
            note((Kind::JwtProvider, &required.provider), clients.clone(), hosts);
        }
        match &rule.action {
            Action::Continue => continue,
            _ if serves_only_files(&rule.filters) => {}
            Action::Stop if spec.pool.is_empty() => {}
            Action::Stop => note((Kind::Pool, &spec.pool), clients, hosts),
            Action::Pool(pool) => note((Kind::Pool, pool), clients, hosts),
            Action::Split(split) => {
                for part in split.pools.iter().filter(|part| part.percent > 0) {
                    let is_all = part.percent == 100;
                    let clients =
                        if is_all { clients.clone() } else { Clients::Policy(policy.name.clone()) };
                    note((Kind::Pool, &part.pool), clients, if is_all { hosts } else { &[] });
                }
            }
            Action::Close | Action::Redirect(_) | Action::Respond(_) => {}
        }
        if is_for_all {
            return needs;
        }
        is_whole = false;
    }
    if let Some(passthrough) = &spec.tls_passthrough {
        for route in &passthrough.non_tls_routes {
            let prefix = route.prefix.as_deref().or(route.prefix_hex.as_deref());
            note(
                (Kind::Pool, &route.pool),
                Clients::Route(prefix.unwrap_or("non-TLS").to_owned()),
                &[],
            );
            is_whole = false;
        }
        if let Some(pool) = &passthrough.silent_pool {
            note((Kind::Pool, pool), Clients::Route("silent_pool".to_owned()), &[]);
            is_whole = false;
        }
        if passthrough.unmatched == UnmatchedName::Refuse {
            return needs;
        }
    }
    for region in &spec.packet_settings().region_pools {
        if region.pool != spec.pool {
            note((Kind::Pool, &region.pool), Clients::Region(region.region.clone()), &[]);
            is_whole = false;
        }
    }
    if !spec.pool.is_empty() {
        note((Kind::Pool, &spec.pool), if is_whole { Clients::All } else { Clients::Rest }, &[]);
    }
    needs
}

/// Whether `when` can match a request for one of `domains`, judging only by its hosts.
fn can_match(when: &Condition, domains: &[String]) -> bool {
    match when {
        Condition::Host(hosts) => {
            hosts.iter().map(|it| it.trim_end_matches('.').to_ascii_lowercase()).any(|host| {
                domains.iter().any(|domain| covers(&host, domain) || covers(domain, &host))
            })
        }
        Condition::All(parts) => parts.iter().all(|it| can_match(it, domains)),
        Condition::Any(parts) => parts.iter().any(|it| can_match(it, domains)),
        _ => true,
    }
}

/// Whether every request that a site serves goes to a pool. No route or shared policy can answer it instead.
pub fn only_proxies(config: &Config, site: &SiteSpec) -> bool {
    let proxies = |rule: &PolicyRule| match &rule.action {
        Action::Respond(respond) => respond.status >= 400,
        Action::Redirect(_) => false,
        _ => rule.filters.static_files.is_none() && rule.filters.lua.is_none(),
    };
    let names = config.servers_of(site).flat_map(|server| &server.spec.site_policies);
    let shared = names.filter_map(|name| config.policies.get(name)).flat_map(|it| &it.spec.rules);
    site.filters.static_files.is_none()
        && site.filters.lua.is_none()
        && shared.chain(&site.rules().policy.rules).all(proxies)
}

/// The pools and JWT providers that a site's requests need, and whether all of them do.
pub fn of_site(config: &Config, site: &SiteSpec) -> BTreeMap<(Kind, String), bool> {
    let mut needs = BTreeMap::new();
    let mut note = |kind, name: &str, is_total: bool| {
        *needs.entry((kind, name.to_owned())).or_default() |= is_total;
    };
    let names = config.servers_of(site).flat_map(|server| &server.spec.site_policies);
    let shared = names.filter_map(|name| config.policies.get(name)).flat_map(|it| &it.spec.rules);
    let shared =
        shared.filter(|rule| rule.when.as_ref().is_none_or(|when| can_match(when, &site.domains)));
    let own = site.rules().policy.rules;
    // Whether no rule has taken requests away yet, and whether any are left for the site's pool.
    let (mut is_whole, mut has_rest) = (true, !serves_only_files(&site.filters));
    // Whether every rule that has taken requests has sent them to the site's pool too.
    let mut has_one_pool = true;
    for (rule, is_own) in shared.map(|it| (it, false)).chain(own.iter().map(|it| (it, true))) {
        let PolicyRule { when, filters, require_jwt, action, .. } = rule;
        let is_total = is_whole && when.is_none();
        filters.forward_auth.iter().for_each(|it| note(Kind::Pool, &it.pool, is_total));
        require_jwt.iter().for_each(|it| note(Kind::JwtProvider, &it.provider, is_total));
        let scripts =
            filters.lua.iter().flat_map(|it| &it.scripts).filter_map(|it| config.scripts.get(it));
        scripts.flat_map(|it| &it.spec.pools).for_each(|pool| note(Kind::Pool, pool, false));
        match action {
            Action::Continue => continue,
            Action::Stop if !is_own => continue,
            // The requests that the virtual server refuses fail anyway.
            Action::Close if !is_own => continue,
            Action::Respond(respond) if !is_own && respond.status >= 400 => continue,
            _ if serves_only_files(filters) => {}
            Action::Stop => note(Kind::Pool, &site.pool, is_total),
            Action::Pool(pool) => note(Kind::Pool, pool, is_total),
            Action::Split(split) => {
                let parts = split.pools.iter().filter(|part| part.percent > 0);
                parts
                    .for_each(|part| note(Kind::Pool, &part.pool, is_total && part.percent == 100));
            }
            Action::Close | Action::Redirect(_) | Action::Respond(_) => {}
        }
        is_whole = false;
        has_one_pool &= !serves_only_files(filters)
            && (matches!(action, Action::Stop)
                || matches!(action, Action::Pool(it) if *it == site.pool));
        if when.is_none() && is_own {
            has_rest = false;
            break;
        }
    }
    if has_rest {
        note(Kind::Pool, &site.pool, has_one_pool);
    }
    needs
}

//! Plan warnings about sites.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use super::{Warning, auth, cache, combinations, rules, scripts, wildcards};
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::Resource;
use crate::config::{AnyDraft, Config, Table};
use crate::message;
use crate::spec::policy::{Action, Condition, PolicyRule, PolicySpec, Redirect, Scheme};
use crate::spec::site::{self, RuleRole, SiteSpec};
use crate::spec::virtual_server::{Protocol, VirtualServerSpec};

mod access;
mod diverted;
mod shared;
mod teams;

/// Warnings about the order of rules, which does not matter to protections.
const ABOUT_ORDER: [&str; 2] = ["guard_bypassed", "rule_unreachable"];
/// How many rules of a policy get a warning of their own. The others are counted.
const NAMED_MAX_COUNT: usize = 10;

/// Warnings about the sites, teams and virtual servers that are `is_edited`. `before` is the configuration without the edits.
pub fn site_warnings(
    before: &Config,
    config: &Config,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for site in config.sites.iter().filter(|it| is_edited(Kind::Site, &it.name)) {
        warnings.extend(of_rules(config, site));
        warnings.extend(cache::removed_parameters(Kind::Site, &site.name, &site.spec.filters));
        warnings.extend(unencrypted(config, site));
        warnings.extend(access::conflicting_logins(site));
        warnings.extend(access::conflicting_allow_lists(site));
        warnings.extend(redirect_loop(config, site));
        if let Some(old) = before.sites.get(&site.name) {
            warnings.extend(taken_offline(&old.spec, site));
            warnings.extend(unused_pool(&old.spec, site));
            warnings.extend(access::removed_protections(&old.spec, site));
            warnings.extend(access::weakened_protection(&old.spec, site));
            warnings.extend(diverted::warnings(&old.spec, site));
        }
        warnings.extend(taken_domains(before, config, site));
    }
    warnings.extend(
        config.sites.iter().filter_map(|site| access::skipped_scripts(config, site, is_edited)),
    );
    warnings.extend(super::guards::of_policies(before, config, is_edited));
    warnings.extend(access::forgeable_identities(config, is_edited));
    warnings.extend(access::bypassing_sites(config, is_edited));
    warnings.extend(access::passed_through(config, is_edited));
    warnings.extend(access::locked_out(config, is_edited));
    warnings.extend(shared::warnings(before, config, is_edited));
    warnings.extend(teams::warnings(before, config, is_edited));
    let had_sites = before.sites_by_server();
    for server in
        config.sites_by_server().into_keys().filter_map(|it| config.virtual_servers.get(it))
    {
        if is_edited(Kind::VirtualServer, &server.name)
            || server.spec.policies.iter().any(|it| is_edited(Kind::Policy, it))
            || !had_sites.contains_key(server.name.as_str())
        {
            warnings.extend(skipped_protection(config, server));
        }
        if is_edited(Kind::VirtualServer, &server.name) {
            warnings.extend(unreachable_sites(before, config, server));
        }
        warnings.extend(access::replaced_client_auth(before, config, server, is_edited));
        let is_new = |policy: &str| {
            let had = before.virtual_servers.get(&server.name);
            is_edited(Kind::Policy, policy)
                || had.is_none_or(|it| it.spec.policies.iter().all(|it| it != policy))
        };
        let policies = server.spec.policies.iter().filter(|it| is_new(it));
        for policy in policies.filter_map(|it| config.policies.get(it)) {
            warnings.extend(shadowed_rules([before, config], server, policy));
        }
    }
    warnings
}

/// Warns about a new pool that has no effect, as while a canary route splits all requests.
fn unused_pool(old: &SiteSpec, site: &Resource<SiteSpec>) -> Option<Warning> {
    let mut routes = site
        .spec
        .routes
        .iter()
        .filter(|it| it.enabled && old.pool != site.spec.pool && !site.spec.pool.is_empty());
    let route = routes
        .find(|it| it.action == Action::Stop || it.when.is_none() && !it.action.is_continue())?;
    let message = message!(
        "plan.site_pool_unused",
        "the new pool has no effect, because route {route} takes all requests; change or remove that route",
        route = &route.name
    );
    (route.action != Action::Stop)
        .then(|| Warning::about("site_pool_unused", Kind::Site, &site.name, message))
}

fn taken_offline(old: &SiteSpec, site: &Resource<SiteSpec>) -> Option<Warning> {
    let message = if old.enabled && !site.spec.enabled {
        message!("plan.site_disabled", "this disables the site, so all its requests get 404")
    } else if old.is_serving() && !site.spec.is_serving() {
        message!(
            "plan.site_maintenance",
            "this puts the site into maintenance without a deadline, so its requests get 503"
        )
    } else {
        let left = old.virtual_servers.iter().filter(|it| !site.spec.virtual_servers.contains(it));
        message!(
            "plan.site_leaves_servers",
            "this removes the site from these virtual servers, so it is no longer served there: {names}",
            names = left.cloned().reduce(|all, name| format!("{all}, {name}"))?
        )
    };
    Some(Warning::about("sites_unreachable", Kind::Site, &site.name, message))
}

/// The warnings for policies and virtual servers that also hold for a site.
fn of_rules(config: &Config, site: &Resource<SiteSpec>) -> Vec<Warning> {
    let site::SiteRules { policy, roles, .. } = site.spec.rules();
    let secure_first =
        config.servers_of(&site.spec).min_by_key(|it| it.spec.protocol != Protocol::Https);
    let Some(server) = secure_first.filter(|_| !roles.is_empty()) else { return Vec::new() };
    let is_route = |(_, role): &(&PolicyRule, &RuleRole)| matches!(role, RuleRole::Route { .. });
    let routes = policy.rules.iter().zip(&roles).filter(is_route).map(|(rule, _)| rule.clone());
    let mut found = rules::unreachable_in_policy(&site.name, &PolicySpec::new(routes.collect()));
    let of_routes: Vec<_> =
        site.spec.routes.iter().filter_map(|it| it.fastcgi.as_deref()).collect();
    for rule in policy.rules.iter().filter(|_| !of_routes.is_empty()) {
        let name = format!("{}/{}", site.name, rule.name);
        let mut paths = rule.protected_paths().into_iter();
        let message =
            paths.find_map(|path| combinations::unprotected_script(&of_routes, &name, path));
        found.extend(
            message.map(|it| Warning::about("script_path_unprotected", Kind::Site, &site.name, it)),
        );
    }

    // A configuration in which the site is the only virtual server, with one policy.
    let mut spec =
        VirtualServerSpec::new(Protocol::Https, ([0, 0, 0, 0], 443).into(), &site.spec.pool);
    let shared = server.spec.site_policies.iter().filter(|name| **name != site.name);
    let shared: Vec<_> = shared.filter_map(|name| config.policies.get(name)).cloned().collect();
    spec.policies = shared.iter().map(|it| it.name.clone()).chain([site.name.clone()]).collect();
    spec.persistence = site.spec.persistence.clone();
    spec.http.filters.cache.clone_from(&site.spec.filters.cache);
    spec.http.trusted_proxies.clone_from(&server.spec.http.trusted_proxies);
    spec.http.trusted_proxy_regions.clone_from(&server.spec.http.trusted_proxy_regions);
    spec.http.persistence_cookie.clone_from(&site.spec.persistence_cookie);
    let (policy, spec) = (like(site, policy), like(site, spec));
    let drafts = [AnyDraft::Policy(policy.to_draft()), AnyDraft::VirtualServer(spec.to_draft())];
    let alone = Config {
        policies: shared.into_iter().fold(Table::default().with(policy), Table::with),
        virtual_servers: Table::default().with(spec),
        ..config.clone()
    };
    let own = BTreeSet::from([site.name.as_str()]);
    let others = rules::unreachable_across_policies(&alone, &own, &BTreeSet::new());
    found.extend(others.into_iter().filter(|it| !ABOUT_ORDER.contains(&it.code())));
    found.extend(auth::warnings(&alone, &drafts));
    found.extend(scripts::warnings(&alone, &drafts));
    found.extend(cache::warnings(&drafts[0]));
    found.extend(wildcards::warnings(&drafts[0]));
    found.iter().filter_map(|warning| warning.moved_to(Kind::Site, &site.name)).collect()
}

fn like<S>(site: &Resource<SiteSpec>, spec: S) -> Arc<Resource<S>> {
    Arc::new(Resource {
        name: site.name.clone(),
        labels: site.labels.clone(),
        description: String::new(),
        spec,
        uid: site.uid.clone(),
        revision: site.revision,
        created_at_ms: site.created_at_ms,
        updated_at_ms: site.updated_at_ms,
    })
}

fn unencrypted(config: &Config, site: &Resource<SiteSpec>) -> Option<Warning> {
    let spec = &site.spec;
    let mut servers = config.servers_of(spec).map(|it| &it.spec);
    let about = |code, message| Some(Warning::about(code, Kind::Site, &site.name, message));
    let has_tls_settings = site.certificate_names().next().is_some() || spec.client_auth.is_some();
    if has_tls_settings && servers.clone().all(|it| it.protocol != Protocol::Https) {
        let message = message!(
            "plan.site_without_https",
            "it has TLS settings, but is not on an https virtual server; add one to virtual_servers"
        );
        return about("site_without_https", message);
    }
    if servers.clone().all(|it| {
        it.protocol != Protocol::Https
            && it.http.force_https.is_some()
            && !it.http.has_trusted_proxies()
    }) {
        let message = message!(
            "plan.site_redirected_away",
            "its virtual server redirects all requests to HTTPS, but it is not on an https virtual server; add one to \
             virtual_servers"
        );
        return about("site_without_https", message);
    }
    let protections = spec.protections.iter();
    let has_passwords = protections
        .map(site::Protection::filters)
        .chain([spec.filters.clone()])
        .any(|it| it.basic_auth.is_some() || it.api_key.is_some());
    let is_plain = servers.any(|it| {
        it.protocol == Protocol::Http
            && it.http.force_https.is_none()
            && !it.http.has_trusted_proxies()
    });
    if !has_passwords || !is_plain || config.https_port_of(spec).is_some() {
        return None;
    }
    let message = message!(
        "plan.credentials_without_tls",
        "clients would send passwords or API keys unencrypted; use protocol https"
    );
    about("credentials_without_tls", message)
}

/// Warns about a route that redirects HTTPS requests to HTTPS, and changes nothing else.
fn redirect_loop(config: &Config, site: &Resource<SiteSpec>) -> Option<Warning> {
    config.servers_of(&site.spec).find(|it| it.spec.protocol == Protocol::Https)?;
    let route = site.spec.routes.iter().find(|route| {
        let Action::Redirect(redirect) = &route.action else { return false };
        let to_https =
            Redirect { status: redirect.status, scheme: Some(Scheme::Https), ..Redirect::new() };
        let is_for_https =
            matches!(route.when, None | Some(Condition::Path(_) | Condition::Host(_)));
        route.enabled && is_for_https && *redirect == to_https
    })?;
    let message = message!(
        "plan.site_redirect_loop",
        "route {route} also redirects HTTPS requests to HTTPS, which creates a loop; remove it and use the site's \
         redirect_to_https, or add a condition on the scheme",
        route = &route.name
    );
    Some(Warning::about("redirect_loop", Kind::Site, &site.name, message))
}

/// Warns if a new domain takes requests from a virtual server's host rules.
fn taken_domains(before: &Config, config: &Config, site: &Resource<SiteSpec>) -> Option<Warning> {
    let had = before.sites.get(&site.name).map(|it| &it.spec);
    config.servers_of(&site.spec).find_map(|server| {
        let had = had.filter(|it| it.virtual_servers.contains(&server.name));
        let is_new = |domain: &&String| had.is_none_or(|it| !it.domains.contains(domain));
        let new: Vec<_> = site.spec.domains.iter().filter(is_new).collect();
        let policies = server.spec.policies.iter().filter_map(|name| config.policies.get(name));
        let mut rules = policies.flat_map(|it| it.spec.rules.iter().map(move |rule| (it, rule)));
        let (policy, rule, host) = rules.find_map(|(policy, rule)| {
            let hosts = super::conversion::hosts_in(rule);
            let is_taken = |host: &String| {
                new.iter().any(|it| site::covers(it, host)) && config.site_for(&server.name, host).is_some_and(|it| it.name == site.name)
            };
            let host = hosts.into_iter().find(is_taken)?;
            Some((policy, rule, host))
        })?;
        let message = message!(
            "plan.site_takes_host",
            "it takes the requests for {host} from {server}, so rule {rule} no longer applies to them",
            host,
            server = Message::resource(Kind::VirtualServer, &server.name),
            rule = format!("{}/{}", policy.name, rule.name)
        );
        let warning = Warning::about("site_takes_host", Kind::Site, &site.name, message);
        Some(warning.naming(Kind::VirtualServer, &server.name).naming(Kind::Policy, &policy.name))
    })
}

/// Warns about the rules of a virtual server that name a host whose requests go to a site. Changed rules come first.
fn shadowed_rules(
    [before, config]: [&Config; 2],
    server: &Resource<VirtualServerSpec>,
    policy: &Resource<PolicySpec>,
) -> Vec<Warning> {
    let sites = config.sites_on(&server.name);
    let sites: HashMap<_, _> = sites
        .flat_map(|site| site.spec.domains.iter().map(move |it| (it.as_str(), &site.name)))
        .collect();
    let site_of = |host: &str| {
        let mut wildcards = host.match_indices('.').map(|(at, _)| format!("*{}", &host[at..]));
        sites.get(host).or_else(|| wildcards.find_map(|it| sites.get(it.as_str())))
    };
    let shadowed = policy.spec.rules.iter().filter_map(|rule| {
        let mut hosts = super::conversion::hosts_in(rule).into_iter();
        hosts.find_map(|host| site_of(&host).map(|site| (rule, host, site)))
    });
    let mut shadowed: Vec<_> = shadowed.collect();
    let old = before.policies.get(&policy.name).into_iter().flat_map(|it| &it.spec.rules);
    let old: HashMap<_, _> = old.map(|rule| (&rule.name, rule)).collect();
    shadowed.sort_by_key(|(rule, ..)| old.get(&rule.name) == Some(rule));
    let about = |message: Message| {
        Warning::about("host_rule_shadowed", Kind::Policy, &policy.name, message)
            .naming(Kind::VirtualServer, &server.name)
    };
    let rest =
        shadowed.len().checked_sub(NAMED_MAX_COUNT).filter(|count| *count > 0).map(|count| {
            about(message!(
                "plan.more_rules_shadowed",
                "further rules that have no effect on a site's hosts: {count}",
                count
            ))
        });
    let named = shadowed.into_iter().take(NAMED_MAX_COUNT).map(|(rule, host, site)| {
        let message = message!(
            "plan.host_rule_shadowed",
            "rule {rule} has no effect on {host} on {server}, because {site} gets those requests; change the site instead",
            rule = &rule.name,
            host,
            server = Message::resource(Kind::VirtualServer, &server.name),
            site = Message::resource(Kind::Site, site)
        );
        about(message).naming(Kind::Site, site)
    });
    named.chain(rest).collect()
}

/// Warns if a change to a virtual server leaves some of its sites without a listener.
fn unreachable_sites(
    before: &Config,
    config: &Config,
    server: &Resource<VirtualServerSpec>,
) -> Option<Warning> {
    let mut lost = config.sites_on(&server.name).filter(|site| {
        let was_reachable =
            before.sites.get(&site.name).is_some_and(|it| before.is_reachable(&it.spec));
        was_reachable && site.spec.enabled && !config.is_reachable(&site.spec)
    });
    let site = &lost.next()?.name;
    let message = message!(
        "plan.sites_unreachable",
        "clients could no longer reach {site} (sites affected: {count})",
        site = Message::resource(Kind::Site, site),
        count = lost.count() + 1
    );
    Some(
        Warning::about("sites_unreachable", Kind::VirtualServer, &server.name, message)
            .naming(Kind::Site, site),
    )
}

/// Warns if a virtual server protects all of its own hosts, and its sites have nothing in common.
fn skipped_protection(config: &Config, server: &Resource<VirtualServerSpec>) -> Option<Warning> {
    let spec = &server.spec;
    let policies = spec.policies.iter().filter_map(|name| config.policies.get(name));
    let is_general = |rule: &PolicyRule| {
        let protects = rule.protects();
        // A final rule for all requests says what becomes of unknown hosts.
        let is_fallback = rule.when.is_none() && !rule.action.is_continue();
        protects && !is_fallback && super::conversion::hosts_in(rule).is_empty()
    };
    let protects = spec.http.filters.configured().any(|name| name.protects())
        || policies.flat_map(|it| &it.spec.rules).any(is_general);
    (protects && spec.site_policies.is_empty()).then(|| {
        let message = message!(
            "plan.sites_skip_protection",
            "the protection in its policies and filters does not apply to its sites; to protect all sites, \
             use site_policies"
        );
        Warning::about("sites_skip_protection", Kind::VirtualServer, &server.name, message)
    })
}

//! Plan warnings about the authentication of clients in sites.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::{Resource, Spec};
use crate::config::Config;
use crate::message;
use crate::plan::{Warning, guards, needs};
use crate::spec::policy::{Action, Condition, PathMatch};
use crate::spec::site::{Protection, SiteSpec};
use crate::spec::virtual_server::VirtualServerSpec;

/// Warns about sites whose own `client_auth` starts to replace the client certificates that `server` requires.
pub(super) fn replaced_client_auth(
    before: &Config,
    config: &Config,
    server: &Resource<VirtualServerSpec>,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let replaces = |config: &Config, site: &SiteSpec| {
        let server = config.servers_of(site).find(|it| it.name == server.name);
        site.client_auth.is_some()
            && server.is_some_and(|it| it.spec.requires_client_certificate(&site.domains))
    };
    let sites = config.sites.iter().filter(|site| {
        site.spec.client_auth.is_some()
            && (is_edited(Kind::VirtualServer, &server.name) || is_edited(Kind::Site, &site.name))
            && replaces(config, &site.spec)
            && !before.sites.get(&site.name).is_some_and(|it| replaces(before, &it.spec))
    });
    let warnings = sites.map(|site| {
        let message = message!(
            "plan.site_replaces_client_auth",
            "{site} has its own client_auth, so the client certificates that are required here do not apply to it",
            site = Message::resource(Kind::Site, &site.name)
        );
        Warning::about("site_replaces_client_auth", Kind::VirtualServer, &server.name, message).naming(Kind::Site, &site.name)
    });
    warnings.collect()
}

/// Warns about the protections of `old` that `site` no longer has, under any name.
pub(super) fn removed_protections(old: &SiteSpec, site: &Resource<SiteSpec>) -> Option<Warning> {
    let is_kept = |was: &&Protection| {
        let mut all = site.spec.protections.iter();
        all.any(|it| {
            it.name == was.name || Protection { name: was.name.clone(), ..it.clone() } == **was
        })
    };
    let removed: Vec<_> =
        old.protections.iter().filter(|it| !is_kept(it)).map(|it| it.name.as_str()).collect();
    let message = message!(
        "plan.protections_removed",
        "this removes these protections, so they no longer check the requests that they match: {names}",
        names = (!removed.is_empty()).then(|| removed.join(", "))?
    );
    Some(Warning::about("protection_removed", Kind::Site, &site.name, message))
}

/// Warns about a protection that loses its way of refusing requests, or that applies to fewer of them.
pub(super) fn weakened_protection(old: &SiteSpec, site: &Resource<SiteSpec>) -> Option<Warning> {
    let checks = |it: &Protection| {
        let authenticates = it.filters().authenticates() || it.require_jwt.is_some();
        [it.deny, authenticates, !it.allow_sources.is_empty()]
    };
    let is_weaker = |was: &Protection, now: &Protection| {
        let is_exempting = now.except.is_some()
            && (was.except.is_none()
                || !guards::includes(was.except.as_ref(), now.except.as_ref()));
        let is_narrower = is_exempting || !guards::includes(now.when.as_ref(), was.when.as_ref());
        checks(was)
            .into_iter()
            .zip(checks(now))
            .any(|(had, has)| had && (is_narrower || !has && !now.deny))
    };
    let weaker = site.spec.protections.iter().find(|now| {
        old.protections.iter().any(|was| was.name == now.name && is_weaker(was, now))
    })?;
    let message = message!(
        "plan.protection_weakened",
        "protection {name} now admits requests that it used to refuse",
        name = &weaker.name
    );
    Some(Warning::about("protection_removed", Kind::Site, &site.name, message))
}

/// Warns about protected sites whose TLS connections a virtual server passes through.
pub(super) fn passed_through(
    config: &Config,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let protected = config
        .sites
        .iter()
        .filter(|it| !it.spec.protections.is_empty() || it.spec.client_auth.is_some());
    let warnings = protected.filter_map(|site| {
        let mut servers = config.servers_of(&site.spec).filter(|it| is_edited(Kind::Site, &site.name) || is_edited(Kind::VirtualServer, &it.name));
        let domain = servers.find_map(|server| {
            let names = || server.spec.tls_passthrough.iter().flat_map(|it| &it.routes).flat_map(|it| &it.server_names);
            let covers = |name: &String, domain: &String| name == domain || name.strip_prefix('*').is_some_and(|it| domain.ends_with(it));
            site.spec.domains.iter().find(|domain| names().any(|it| covers(it, domain)))
        })?;
        let message = message!(
            "plan.site_passed_through",
            "TLS connections for {domain} are passed through, so the site's protections and client_auth do not apply to them",
            domain
        );
        Some(Warning::about("site_passed_through", Kind::Site, &site.name, message))
    });
    warnings.collect()
}

/// Warns about a site without protections that serves the domain and a pool of a protected site, on another port.
pub(super) fn bypassing_sites(
    config: &Config,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let edited = config.sites.iter().filter(|it| is_edited(Kind::Site, &it.name));
    let mut by_domain: BTreeMap<_, Vec<_>> =
        edited.flat_map(|it| it.spec.named_domains()).map(|it| (it, Vec::new())).collect();
    for site in config.sites.iter().filter(|it| it.spec.enabled) {
        for domain in &site.spec.domains {
            by_domain.get_mut(domain).into_iter().for_each(|list| list.push(site));
        }
    }
    let pools = |site: &SiteSpec| needs::of_site(config, site).into_keys().collect::<BTreeSet<_>>();
    let mut warnings = BTreeMap::new();
    for (domain, sites) in by_domain {
        let (open, protected): (Vec<_>, Vec<_>) =
            sites.into_iter().partition(|it| it.spec.protections.is_empty());
        for (site, other) in
            open.iter().flat_map(|site| protected.iter().map(move |other| (site, other)))
        {
            let is_new = is_edited(Kind::Site, &site.name) || is_edited(Kind::Site, &other.name);
            if is_new && !pools(&site.spec).is_disjoint(&pools(&other.spec)) {
                let message = message!(
                    "plan.site_bypasses_protection",
                    "it serves {domain} from the same pool as {other}, but without its protections; add the virtual \
                     server to {other} instead",
                    domain,
                    other = Message::resource(Kind::Site, &other.name)
                );
                let warning =
                    Warning::about("site_bypasses_protection", Kind::Site, &site.name, message);
                warnings.entry(&site.name).or_insert(warning.naming(Kind::Site, &other.name));
            }
        }
    }
    warnings.into_values().collect()
}

/// Warns about two password prompts on the same path. A request can carry only one password.
pub(super) fn conflicting_logins(site: &Resource<SiteSpec>) -> Option<Warning> {
    let logins = site
        .spec
        .protections
        .iter()
        .filter_map(|it| Some((it, &it.basic_auth.as_ref()?.credential_set)));
    let (outer, inner) = logins.clone().find_map(|(outer, set)| {
        let (inner, _) =
            logins.clone().find(|(inner, other)| *other != set && includes(outer, inner))?;
        Some((outer, inner))
    })?;
    let message = message!(
        "plan.logins_conflict",
        "protections {outer} and {inner} ask for passwords from different credential sets, but a request has only one; \
         add the paths of {inner} to the except of {outer}",
        outer = &outer.name,
        inner = &inner.name
    );
    Some(Warning::about("logins_conflict", Kind::Site, &site.name, message))
}

/// Warns about two allow lists for the same path that have no address in common. A request must pass both.
pub(super) fn conflicting_allow_lists(site: &Resource<SiteSpec>) -> Option<Warning> {
    let lists = site.spec.protections.iter().filter(|it| !it.allow_sources.is_empty());
    let overlap = |a: &Protection, b: &Protection| {
        a.allow_sources.iter().any(|a| b.allow_sources.iter().any(|b| a.covers(*b) || b.covers(*a)))
    };
    let (outer, inner) = lists.clone().find_map(|outer| {
        Some((outer, lists.clone().find(|inner| includes(outer, inner) && !overlap(outer, inner))?))
    })?;
    let message = message!(
        "plan.allow_lists_conflict",
        "a request must pass both protections {outer} and {inner}, but they allow no address in common; add the \
         addresses to {outer}, or add the paths of {inner} to its except",
        outer = &outer.name,
        inner = &inner.name
    );
    Some(Warning::about("allow_lists_conflict", Kind::Site, &site.name, message))
}

/// Whether `outer` certainly applies to all requests that `inner` applies to, in at least one of the routes that it names.
fn includes(outer: &Protection, inner: &Protection) -> bool {
    let has_route = match (&outer.routes[..], &inner.routes[..]) {
        ([], []) => true,
        ([], named) => named.iter().any(|it| !outer.except_routes.contains(it)),
        (own, named) => named.iter().any(|it| own.contains(it)),
    };
    has_route && outer.except.is_none() && covers(outer.when.as_ref(), inner.when.as_ref())
}

fn covers(outer: Option<&Condition>, inner: Option<&Condition>) -> bool {
    use PathMatch::{Exact, Prefix, PrefixIgnoreCase};
    let is_below = |prefix: &str, path: &str| {
        let rest = path.strip_prefix(prefix.trim_end_matches('/'));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    };
    match (outer, inner) {
        (None, _) => true,
        (
            Some(Condition::Path(outer)),
            Some(Condition::Path(inner @ (Exact(path) | Prefix(path) | PrefixIgnoreCase(path)))),
        ) => match outer {
            Prefix(prefix) => is_below(prefix, path),
            PrefixIgnoreCase(prefix) => is_below(&prefix.to_lowercase(), &path.to_lowercase()),
            _ => outer == inner,
        },
        (outer, inner) => outer == inner,
    }
}

/// Warns if a site policy sends requests to one of a site's pools, because the site's scripts may guard that pool.
pub(super) fn skipped_scripts(
    config: &Config,
    site: &Resource<SiteSpec>,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Option<Warning> {
    site.spec.route_filters().find(|it| it.lua.is_some())?;
    let names = config
        .servers_of(&site.spec)
        .flat_map(|server| server.spec.site_policies.iter().map(move |it| (server, it)));
    let mut changed = names.filter(|(server, policy)| {
        is_edited(Kind::Site, &site.name)
            || is_edited(Kind::VirtualServer, &server.name)
            || is_edited(Kind::Policy, policy)
    });
    let own = site.spec.references().into_iter().filter(|it| it.target.kind == Kind::Pool);
    let own: Vec<_> = own.map(|it| it.target.name).collect();
    let (_, policy) = changed.find(|(_, policy)| {
        config.policies.get(policy).into_iter().flat_map(|it| &it.spec.rules).any(
            |rule| match &rule.action {
                Action::Pool(pool) => own.contains(pool),
                Action::Split(split) => split.pools.iter().any(|it| own.contains(&it.pool)),
                _ => false,
            },
        )
    })?;
    let message = message!(
        "plan.site_scripts_skipped",
        "its scripts do not run for the requests that {policy} sends to its pool; select the pool in a route instead",
        policy = Message::resource(Kind::Policy, policy)
    );
    Some(
        Warning::about("site_scripts_skipped", Kind::Site, &site.name, message)
            .naming(Kind::Policy, policy),
    )
}

/// Warns about sites that send requests to a pool without removing the identity headers that another site sets for it.
pub(super) fn forgeable_identities(
    config: &Config,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let headers = |site: &SiteSpec| -> BTreeSet<String> {
        let all = site.protections.iter().map(Protection::filters);
        all.flat_map(|it| it.identity_headers().map(str::to_ascii_lowercase).collect::<Vec<_>>())
            .collect()
    };
    let pools = |site: &SiteSpec| {
        let used = needs::of_site(config, site).into_keys().filter(|it| it.0 == Kind::Pool);
        // An authentication service does not trust identity headers.
        let asked: Vec<_> =
            site.protections.iter().filter_map(|it| it.forward_auth.as_ref()).collect();
        used.map(|it| it.1)
            .filter(|pool| asked.iter().all(|it| it.pool != *pool))
            .collect::<BTreeSet<_>>()
    };
    let trusting = config.sites.iter().filter(|it| !it.spec.protections.is_empty());
    let trusting =
        trusting.map(|it| (it, headers(&it.spec))).filter(|(_, headers)| !headers.is_empty());
    let trusting: Vec<_> =
        trusting.map(|(site, headers)| (site, headers, pools(&site.spec))).collect();
    let is_any_edited = trusting.iter().any(|(site, ..)| is_edited(Kind::Site, &site.name));
    let candidates =
        config.sites.iter().filter(|it| is_any_edited || is_edited(Kind::Site, &it.name));
    let warnings = candidates.take_while(|_| !trusting.is_empty()).filter_map(|open| {
        let (removed, used) = (headers(&open.spec), pools(&open.spec));
        trusting.iter().find_map(|(site, headers, pools)| {
            let edited = [site, &open].into_iter().find(|it| is_edited(Kind::Site, &it.name))?;
            let message = message!(
                "plan.identity_header_forgeable",
                "{site} tells {pool} who the user is in the header {header}, but clients can send that header themselves \
                 through {other}; use separate members, or name that header in a protection of both sites",
                site = Message::resource(Kind::Site, &site.name),
                pool = Message::resource(Kind::Pool, pools.intersection(&used).next()?),
                header = headers.difference(&removed).next()?,
                other = Message::resource(Kind::Site, &open.name)
            );
            Some(Warning::about("identity_header_forgeable", Kind::Site, &edited.name, message))
        })
    });
    warnings.take(super::NAMED_MAX_COUNT).collect()
}

/// Warns about sites that ask for a password where a site policy asks for one from another credential set.
pub(super) fn locked_out(config: &Config, is_edited: &dyn Fn(Kind, &str) -> bool) -> Vec<Warning> {
    let conflict = |site: &Resource<SiteSpec>, own: &Protection| {
        let set = &own.basic_auth.as_ref()?.credential_set;
        let names = config
            .servers_of(&site.spec)
            .flat_map(|server| server.spec.site_policies.iter().map(move |it| (server, it)));
        let changed = names.filter(|(server, policy)| {
            is_edited(Kind::Site, &site.name)
                || is_edited(Kind::VirtualServer, &server.name)
                || is_edited(Kind::Policy, policy)
        });
        let mut rules =
            changed.filter_map(|(_, name)| config.policies.get(name)).flat_map(|it| &it.spec.rules);
        rules.find(|rule| {
            rule.filters.basic_auth.as_ref().is_some_and(|it| it.credential_set != *set)
                && (covers(rule.when.as_ref(), own.when.as_ref())
                    || own.except.is_none()
                        && !own.depends_on_routes()
                        && covers(own.when.as_ref(), rule.when.as_ref()))
        })?;
        let message = message!(
            "plan.shared_login_conflict",
            "protection {protection} asks for a password where a site policy of its virtual server asks for another, but a \
             request has only one, so nobody gets in; make an exception in one of them",
            protection = &own.name
        );
        Some(Warning::about("logins_conflict", Kind::Site, &site.name, message))
    };
    let all = config
        .sites
        .iter()
        .filter_map(|site| site.spec.protections.iter().find_map(|it| conflict(site, it)));
    all.take(super::NAMED_MAX_COUNT).collect()
}

//! Plan warnings about the authentication of clients in sites.

use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::{Resource, Spec};
use crate::config::Config;
use crate::message;
use crate::plan::Warning;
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

/// Whether `outer` certainly applies to all requests that `inner` applies to.
fn includes(outer: &Protection, inner: &Protection) -> bool {
    use PathMatch::{Exact, Prefix};
    outer.except.is_none()
        && match (&outer.when, &inner.when) {
            (None, _) => true,
            (
                Some(Condition::Path(Prefix(prefix))),
                Some(Condition::Path(Exact(path) | Prefix(path))),
            ) => path
                .strip_prefix(prefix.trim_end_matches('/'))
                .is_some_and(|rest| rest.is_empty() || rest.starts_with('/')),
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

/// Warns if browsers would share a connection between a site with `client_auth` and other sites.
pub(super) fn shared_certificate(config: &Config, site: &Resource<SiteSpec>) -> Option<Warning> {
    site.spec.client_auth.as_ref().filter(|_| site.certificate_names().next().is_none())?;
    config.servers_of(&site.spec).find(|it| {
        !it.spec.certificates.is_empty() && config.sites_on(&it.name).nth(1).is_some()
    })?;
    let message = message!(
        "plan.client_auth_shares_certificate",
        "it has client_auth and the same certificate as other sites, so browsers reuse its connections for them, and their \
         WebSockets fail with 421; give it its own certificate"
    );
    Some(Warning::about("client_auth_shares_certificate", Kind::Site, &site.name, message))
}

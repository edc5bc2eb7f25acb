//! Plan warnings about what the `site_policies` of virtual servers do to their sites.

use std::collections::BTreeSet;

use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::Resource;
use crate::config::Config;
use crate::message;
use crate::plan::Warning;
use crate::spec::policy::{PolicyRule, PolicySpec};
use crate::spec::site::SiteSpec;
use crate::spec::virtual_server::{Protocol, VirtualServerSpec};

pub(super) fn warnings(
    before: &Config,
    config: &Config,
    is_edited: &dyn Fn(Kind, &str) -> bool,
) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let mut changed = BTreeSet::new();
    for server in config.virtual_servers.iter().filter(|it| !it.spec.site_policies.is_empty()) {
        if is_edited(Kind::VirtualServer, &server.name)
            || server.spec.site_policies.iter().any(|it| is_edited(Kind::Policy, it))
        {
            changed.insert(&server.name);
            warnings.extend(stricter_paths(before, config, server));
        }
    }
    for site in config.sites.iter() {
        if is_edited(Kind::Site, &site.name)
            || site.spec.virtual_servers.iter().any(|it| changed.contains(it))
        {
            let known =
                before.sites.get(&site.name).and_then(|it| skipped_over_http(before, &it.spec));
            let Some((plain, _)) =
                skipped_over_http(config, &site.spec).filter(|it| Some(*it) != known)
            else {
                continue;
            };
            let message = message!(
                "plan.site_policy_skipped",
                "it is also served on {server}, where a site policy of its https virtual server does not protect it; redirect \
                 it to HTTPS, or have the policy added to the site_policies there",
                server = Message::resource(Kind::VirtualServer, plain)
            );
            warnings.push(Warning::about("site_policy_skipped", Kind::Site, &site.name, message));
        }
    }
    warnings
}

fn site_policies<'a>(
    config: &'a Config,
    server: &'a VirtualServerSpec,
) -> impl Iterator<Item = &'a Resource<PolicySpec>> {
    server.site_policies.iter().filter_map(|name| config.policies.get(name)).map(AsRef::as_ref)
}

/// An `http` virtual server of a site, and a policy that protects the site only on another virtual server.
fn skipped_over_http<'a>(config: &'a Config, site: &'a SiteSpec) -> Option<(&'a str, &'a str)> {
    let servers = config.servers_of(site).filter(|it| it.spec.enabled);
    // Requests that a trusted proxy has received over HTTPS are not redirected.
    let is_plain = |spec: &VirtualServerSpec| {
        let is_redirected = site.redirect_to_https || spec.http.force_https.is_some();
        spec.protocol == Protocol::Http && (!is_redirected || spec.http.has_trusted_proxies())
    };
    servers.clone().filter(|it| is_plain(&it.spec)).find_map(|plain| {
        let secure = servers.clone().filter(|it| it.spec.protocol == Protocol::Https);
        let mut skipped = secure
            .flat_map(|it| site_policies(config, &it.spec))
            .filter(|it| !plain.spec.site_policies.contains(&it.name));
        let policy = skipped.find(|it| it.spec.rules.iter().any(PolicyRule::protects))?;
        Some((plain.name.as_str(), policy.name.as_str()))
    })
}

/// Warns if the site policies start to match on paths, which makes the sites reject ambiguous paths.
fn stricter_paths(
    before: &Config,
    config: &Config,
    server: &Resource<VirtualServerSpec>,
) -> Option<Warning> {
    let is_strict = |config: &Config, spec: &VirtualServerSpec| {
        !spec.http.allow_ambiguous_paths
            && !spec.http.allow_encoded_slashes
            && site_policies(config, spec).any(|it| it.spec.looks_at_paths())
    };
    if !is_strict(config, &server.spec)
        || is_strict(before, &before.virtual_servers.get(&server.name)?.spec)
    {
        return None;
    }
    let accepted =
        |site: &SiteSpec| site.allow_ambiguous_paths || !site.rules().policy.looks_at_paths();
    let count = before
        .sites_on(&server.name)
        .filter(|it| !it.spec.allow_encoded_slashes && accepted(&it.spec))
        .count();
    let message = message!(
        "plan.site_paths_stricter",
        "its site policies now match on paths, so paths with %2F start to get 400 (sites affected: {count}); to accept them, \
         set http.allow_encoded_slashes",
        count
    );
    (count > 0).then(|| {
        Warning::about("ambiguous_paths_refused", Kind::VirtualServer, &server.name, message)
    })
}

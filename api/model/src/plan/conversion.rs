//! Converts the host rules of a virtual server into sites.
//!
//! ```text
//! rules ─► for each host pattern: the rules that can match it ─► equal lists ─► one site each
//!                                                                                 │
//!                          protections, with exceptions for earlier final rules ◄─┴─► routes
//! ```
//! Invariant: every request gets the same response as before, unless one of the differences names it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Declaration, Plan, Warning};
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::{Draft, Labels, Resource, Spec};
use crate::base::validate::FieldErrors;
use crate::config::Config;
use crate::diagnostic::Diagnostic;
use crate::message;
use crate::spec::policy::{Action, PolicyRule, PolicySpec};
use crate::spec::site::{self, Protection, Route, SiteSpec};
use crate::spec::virtual_server::{Persistence, VirtualServerSpec};

mod differences;
mod hosts;
mod protections;

pub(super) use hosts::hosts_in;
use hosts::rules_for;

/// The sites that replace a virtual server's host rules.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[non_exhaustive]
pub struct SiteConversion {
    /// The index of the configuration that was converted. Pass it as `if_index` when you apply the declaration.
    pub index: u64,
    /// The sites, and the policies without the rules that the sites replace. It is empty if there is nothing to convert.
    pub declaration: Declaration,
    /// The requests whose result would change, and the hosts that cannot be converted.
    pub differences: Vec<Diagnostic>,
}

/// Hosts that the same rules can match.
struct Group {
    domains: Vec<String>,
    /// Without their host conditions.
    rules: Vec<PolicyRule>,
}

/// Converts the host rules of `server` in `config`, which stands at `index`. Only resources whose labels `may_change`
/// are changed.
pub fn convert_to_sites(
    config: &Config,
    index: u64,
    server: &Resource<VirtualServerSpec>,
    may_change: &dyn Fn(&Labels) -> bool,
) -> SiteConversion {
    let rules = all_rules(config, &server.spec);
    let existing: Vec<_> = config.sites_on(&server.name).flat_map(|it| &it.spec.domains).collect();
    let mut patterns: BTreeSet<_> = rules.iter().flat_map(hosts_in).collect();
    patterns.retain(|pattern| !existing.iter().any(|it| site::covers(it, pattern)));
    let (mut converted, mut kept) = (Vec::new(), Vec::new());
    for group in groups(&rules, patterns) {
        match site_of(server, &group) {
            Ok(spec) => converted.push((group, spec)),
            Err(why) => kept.push((group.domains, why)),
        }
    }
    // A wildcard would take the hosts below it that stay with the virtual server.
    while let Some(at) = converted.iter().position(|(group, _)| {
        let mut staying = kept.iter().flat_map(|(domains, _)| domains);
        staying.any(|host| group.domains.iter().any(|it| site::covers(it, host)))
    }) {
        let why =
            message!("conversion.covers_kept", "a wildcard covers hosts that cannot be converted");
        kept.push((converted.remove(at).0.domains, why));
    }

    let (mut declaration, mut warnings) = (Declaration::default(), Vec::new());
    let mut names = BTreeSet::new();
    for (group, spec) in &converted {
        let draft = draft_of(config, server, spec, &mut names, may_change);
        let found = differences::of_site(&server.spec, &rules, &group.rules, spec);
        warnings.extend(
            found
                .into_iter()
                .map(|it| Warning::about("request_changes", Kind::Site, &draft.name, it)),
        );
        declaration.sites.push(draft);
    }
    if !converted.is_empty() {
        declaration.policies = pruned_policies(config, server, &declaration.sites, may_change);
        let sites: Vec<_> = converted.iter().map(|(group, _)| &group.rules[..]).collect();
        let found = differences::of_server(config, server, (&rules, &sites), &declaration.policies);
        let about = |it| Warning::about("request_changes", Kind::VirtualServer, &server.name, it);
        warnings.extend(found.into_iter().map(about));
    }
    warnings.extend(kept.into_iter().map(|(domains, why)| {
        let hosts = domains.join(", ");
        let message = message!(
            "conversion.host_kept",
            "the rules for {hosts} are not converted: {why}",
            hosts,
            why
        );
        Warning::about("host_not_converted", Kind::VirtualServer, &server.name, message)
    }));
    let mut plan = Plan::default();
    plan.warn(warnings);
    SiteConversion { index, declaration, differences: plan.diagnostics }
}

/// The rules as the data plane evaluates them, with names that are unique across the policies.
fn all_rules(config: &Config, server: &VirtualServerSpec) -> Vec<PolicyRule> {
    let (mut rules, mut names) = (Vec::new(), BTreeSet::new());
    for policy in server.policies.iter().filter_map(|name| config.policies.get(name)) {
        for mut rule in policy.spec.rules.iter().cloned() {
            rule.cover_path_info();
            rule.name = unused_name(&rule.name, &mut names, |_| false);
            let zones = rule.rate_limits.iter_mut().filter_map(|limit| limit.zone.as_mut());
            for zone in zones.filter(|_| server.policies.len() > 1) {
                *zone = format!("{}-{zone}", policy.name);
            }
            rules.push(rule);
        }
    }
    rules
}

/// `wanted`, or else `wanted-2` and so on. The name is added to `taken`.
fn unused_name(
    wanted: &str,
    taken: &mut BTreeSet<String>,
    exists: impl Fn(&str) -> bool,
) -> String {
    let mut names =
        std::iter::once(wanted.to_owned()).chain((2_u32..).map(|it| format!("{wanted}-{it}")));
    names.find(|name| !exists(name) && taken.insert(name.clone())).unwrap_or_default()
}

fn groups(rules: &[PolicyRule], patterns: BTreeSet<String>) -> Vec<Group> {
    // Lists are compared only if their rules have the same names.
    let mut by_names = BTreeMap::<Vec<String>, Vec<Group>>::new();
    for pattern in patterns {
        let rules = rules_for(rules, Some(&pattern));
        let similar = by_names.entry(rules.iter().map(|it| it.name.clone()).collect()).or_default();
        match similar.iter_mut().find(|group| group.rules == rules) {
            Some(group) => group.domains.push(pattern),
            None => similar.push(Group { domains: vec![pattern], rules }),
        }
    }
    by_names.into_values().flatten().collect()
}

fn site_of(server: &Resource<VirtualServerSpec>, group: &Group) -> Result<SiteSpec, Message> {
    if !PolicySpec::new(group.rules.clone()).secret_names().is_empty() {
        return Err(message!("conversion.secrets", "they use secrets, which cannot be read"));
    }
    let (own, http) = (&server.spec, &server.spec.http);
    let mut spec = SiteSpec::new(group.domains.clone(), vec![server.name.clone()]);
    spec.filters = http.filters.clone();
    let everywhere = Protection::take_from(&mut spec.filters, "all");
    spec.protections = protections::of(&group.rules, &everywhere);
    let routes = group.rules.iter().cloned().map(Route::of_rule);
    spec.routes =
        routes.filter(|it| it.to_rule() != PolicyRule::new(&it.name, it.when.clone())).collect();
    (spec.persistence, spec.allow_ambiguous_paths) =
        (own.persistence.clone(), http.allow_ambiguous_paths);
    choose_pool(&mut spec, &own.pool);
    if spec.pool.is_empty() && spec.routes.is_empty() && spec.filters.is_empty() {
        spec.routes.push(Route::of_rule(PolicyRule::new("no-route", None).then(Action::Stop)));
    }
    let mut errors = FieldErrors::default();
    spec.validate(&mut errors);
    match errors.into_vec().first() {
        None => Ok(spec),
        Some(error) => Err(message!(
            "conversion.invalid",
            "in a site, {field} {error}",
            field = error.pointer,
            error = error.to_message()
        )),
    }
}

/// Makes a last route that only names a pool the site's pool. Otherwise the site gets the virtual server's.
fn choose_pool(spec: &mut SiteSpec, default: &str) {
    // The name of a persistence cookie depends on whether its pool is the default one.
    let persists = spec.persistence != Persistence::None
        || spec.routes.iter().any(|it| it.persistence.is_some());
    let needs_default = persists || spec.routes.iter().any(|it| it.action == Action::Stop);
    let last = spec.routes.last().filter(|it| it.when.is_none() && !it.action.is_continue());
    match last.map(Route::to_rule).filter(|_| !needs_default) {
        None => default.clone_into(&mut spec.pool),
        Some(rule) => {
            if let Action::Pool(pool) = &rule.action
                && rule == PolicyRule::new(&rule.name, None).then(rule.action.clone())
            {
                spec.pool.clone_from(pool);
                spec.routes.pop();
            }
        }
    }
}

/// A new site, or an equal one from the conversion of another virtual server, which then serves both.
fn draft_of(
    config: &Config,
    server: &Resource<VirtualServerSpec>,
    spec: &SiteSpec,
    names: &mut BTreeSet<String>,
    may_change: &dyn Fn(&Labels) -> bool,
) -> Draft<SiteSpec> {
    let equal =
        config.sites.iter().filter(|it| it.spec.domains == spec.domains && may_change(&it.labels));
    for mut draft in equal.map(|it| it.to_draft()) {
        let (virtual_servers, redirect_to_https) =
            (spec.virtual_servers.clone(), spec.redirect_to_https);
        if (SiteSpec { virtual_servers, redirect_to_https, ..draft.spec.clone() }) == *spec {
            draft.spec.virtual_servers.push(server.name.clone());
            draft.spec.redirect_to_https = false;
            return draft;
        }
    }
    let domain = spec.domains.iter().min_by_key(|it| it.len()).map_or("", String::as_str);
    let stem: String =
        domain.replace('*', "any").replace([':', '[', ']'], "-").chars().take(100).collect();
    let stem = stem.trim_start_matches(['-', '_']);
    let name = unused_name(stem, names, |name| config.sites.get(name).is_some());
    let mut draft = Draft::new(name, spec.clone());
    draft.labels.clone_from(&server.labels);
    draft.labels.remove(crate::spec::scope::SHARED_LABEL);
    draft
}

/// The virtual server's policies without the rules that no request can reach any more, on any virtual server.
fn pruned_policies(
    config: &Config,
    server: &Resource<VirtualServerSpec>,
    sites: &[Draft<SiteSpec>],
    may_change: &dyn Fn(&Labels) -> bool,
) -> Vec<Draft<PolicySpec>> {
    let policies = server.spec.policies.iter().filter_map(|name| config.policies.get(name));
    let pruned = policies.filter(|it| may_change(&it.labels)).filter_map(|policy| {
        let servers = || config.virtual_servers.iter();
        let has_other_use =
            config.mesh_services.iter().any(|it| it.spec.policies.contains(&policy.name))
                || servers().any(|it| it.spec.site_policies.contains(&policy.name));
        let domains_on = |name: &str| {
            let new = sites.iter().filter(|_| name == server.name).flat_map(|it| &it.spec.domains);
            new.chain(config.sites_on(name).flat_map(|it| &it.spec.domains))
                .cloned()
                .collect::<Vec<_>>()
        };
        let users = servers().filter(|it| it.spec.policies.contains(&policy.name));
        let served: Vec<_> = users.map(|it| domains_on(&it.name)).collect();
        let mut draft = policy.redacted().to_draft();
        draft.spec.rules.retain(|rule| {
            has_other_use || served.iter().any(|it| hosts::can_match_others(rule, it))
        });
        (draft.spec.rules.len() < policy.spec.rules.len()).then_some(draft)
    });
    pruned.collect()
}

#[cfg(test)]
mod tests;

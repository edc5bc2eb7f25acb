//! The sites that the configuration serves: site resources, rules that send host names to a pool, and the default pools
//! of virtual servers, which get all other requests.

use std::collections::BTreeMap;

use ballast_model::spec::discovery_source::CONTROLLER;
use ballast_model::spec::site::rollout::Rollout;
use ballast_model::spec::site::{certificate_name, covers};
use ballast_model::{Kind, Protocol, Resource, ResourceRef};
use serde::Deserialize;
use serde_json::{Value, json};

use super::hosts::{self, Hosts, is_subdomain};
use crate::certificate::uncovered;
use crate::declared::{Declared, ServerView};
use crate::index::reference;

/// The end of the name of a rule that responds in place of a deleted site.
const TOMBSTONE_SUFFIX: &str = "-deleted";

/// A rule with a final action, whose condition tests nothing but the host name.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Route {
    pub(crate) rule: String,
    /// Empty if it matches every request.
    domains: Vec<String>,
    when: Value,
    /// Empty if it responds or redirects.
    pools: Vec<String>,
    pub(crate) is_tombstone: bool,
}

/// A site.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Listed {
    /// The name of its resource, rule or virtual server.
    pub(crate) name: String,
    pub(crate) is_resource: bool,
    pub(crate) is_disabled: bool,
    pub(crate) is_from_labels: bool,
    /// The policy that has its rule, if it is one.
    pub(crate) policy: Option<String>,
    pub(crate) servers: Vec<String>,
    pub(crate) domains: Vec<String>,
    pub(crate) pools: Vec<String>,
    /// The canary of its rollout, while that is in progress.
    pub(crate) canary: Option<String>,
    /// The certificates that its clients get.
    pub(crate) certificates: Vec<String>,
    /// The domains that no certificate of an HTTPS virtual server covers. For a resource, the status reports them.
    pub(crate) uncovered: Vec<String>,
}

impl Listed {
    pub(super) fn of_resource(document: &Value) -> Self {
        let (name, spec) = (document["name"].as_str().unwrap_or_default(), &document["spec"]);
        let list = |field: &str| {
            let items = spec[field].as_array().into_iter().flatten();
            items.filter_map(Value::as_str).map(str::to_owned)
        };
        let ordered = spec["acme"].is_object().then(|| certificate_name(name));
        let mut pools = Vec::from_iter(spec["pool"].as_str().map(str::to_owned));
        let routes =
            spec["routes"].as_array().into_iter().flatten().filter(|it| it["enabled"] != false);
        add(&mut pools, routes.flat_map(|route| references(route, Kind::Pool)));
        let rollout = Rollout::deserialize(&spec["rollout"]).ok();
        Self {
            name: name.to_owned(),
            is_resource: true,
            is_disabled: spec["enabled"] == false,
            is_from_labels: document["labels"]["ballast.lb/controller"] == CONTROLLER,
            servers: list("virtual_servers").collect(),
            domains: list("domains").collect(),
            pools,
            canary: rollout.filter(|it| it.state.is_active()).map(|it| it.settings.pool),
            certificates: list("certificates").chain(ordered).collect(),
            ..Self::default()
        }
    }

    /// Whether it is the default pool of a virtual server.
    pub(crate) fn is_default(&self) -> bool {
        !self.is_resource && self.policy.is_none()
    }

    /// The resource that defines it.
    pub(crate) fn home(&self) -> ResourceRef {
        match &self.policy {
            Some(policy) => reference(Kind::Policy, policy),
            None if self.is_resource => reference(Kind::Site, &self.name),
            None => reference(Kind::VirtualServer, &self.name),
        }
    }

    /// Whether both are the same site, perhaps at different times.
    pub(crate) fn is(&self, other: &Self) -> bool {
        self.name == other.name && self.home() == other.home()
    }
}

impl Route {
    pub(crate) fn is_catch_all(&self) -> bool {
        self.domains.is_empty()
    }

    pub(crate) fn matches(&self, host: &str) -> bool {
        matches(&self.when, host)
    }
}

/// All sites: the resources, and then the others in the order of their virtual servers and rules.
pub(crate) fn sites(declared: &Declared, hosts: &Hosts) -> Vec<Listed> {
    let (mut all, mut places) = (hosts.sites.clone(), BTreeMap::new());
    let servers: BTreeMap<_, _> =
        declared.virtual_servers.iter().map(|it| (&it.name, &it.spec)).collect();
    for site in &mut all {
        let own = site.certificates.clone();
        let is_covered = |domain: &&String| {
            own.iter().any(|it| covers_any(hosts, it, std::slice::from_ref(domain)))
        };
        for domain in site.domains.iter().filter(|it| !is_covered(it)) {
            let servers = site.servers.iter().filter_map(|name| servers.get(name));
            add(
                &mut site.certificates,
                servers.filter_map(|it| presented(it, hosts, domain)).cloned(),
            );
        }
    }
    for site in declared.virtual_servers.iter().flat_map(|server| of_server(server, hosts)) {
        let place = *places.entry((site.policy.clone(), site.name.clone())).or_insert(all.len());
        match all.get_mut(place) {
            Some(known) => {
                known.servers.extend(site.servers);
                add(&mut known.certificates, site.certificates);
                add(&mut known.uncovered, site.uncovered);
            }
            None => all.push(site),
        }
    }
    all
}

/// The sites of one virtual server that are not resources; the default site is last.
fn of_server(server: &Resource<ServerView>, hosts: &Hosts) -> Vec<Listed> {
    let spec = &server.spec;
    if spec.http.force_https.is_some()
        || !(spec.protocol.is_http() || spec.protocol == Protocol::Tcp)
    {
        return Vec::new();
    }
    let resources = hosts.sites.iter().filter(|it| it.servers.contains(&server.name));
    let taken: Vec<_> = resources.flat_map(|it| &it.domains).collect();
    let site = |name: &str, policy: Option<&String>, mut domains: Vec<String>, pools| {
        domains.retain(|domain| !taken.iter().any(|it| covers(it, domain)));
        let mut site = Listed {
            name: name.to_owned(),
            policy: policy.cloned(),
            servers: vec![server.name.clone()],
            pools,
            ..Listed::default()
        };
        for domain in domains.iter().filter(|_| spec.protocol.ends_tls()) {
            match presented(spec, hosts, domain) {
                Some(name) => add(&mut site.certificates, [name.clone()]),
                None => site.uncovered.push(domain.clone()),
            }
        }
        Listed { domains, ..site }
    };
    let (mut found, mut earlier) = (Vec::new(), Vec::<&Route>::new());
    let mut pools = Vec::from_iter(Some(spec.pool.clone()).filter(|pool| !pool.is_empty()));
    for (policy, route) in routes_of(spec, hosts) {
        if route.is_catch_all() {
            pools.clone_from(&route.pools);
            break;
        }
        if !route.pools.is_empty() {
            found.push(site(&route.rule, Some(policy), route.domains.clone(), route.pools.clone()));
        }
        earlier.push(route);
    }
    found.retain(|it| !it.domains.is_empty());
    if pools.is_empty() {
        return found;
    }
    let mut domains = Vec::new();
    add(&mut domains, hosts::described(&server.description));
    for (i, name) in spec.certificates.iter().enumerate() {
        let is_claimed = found.iter().any(|site| covers_any(hosts, name, &site.domains));
        let names = hosts.certificates.get(name).into_iter().flatten();
        add(
            &mut domains,
            names.filter(|it| !is_claimed || (i == 0 && !it.starts_with('*'))).cloned(),
        );
    }
    domains.retain(|domain| !earlier.iter().any(|route| route.matches(domain)));
    let mut default = site(&server.name, None, domains, pools);
    if default.certificates.is_empty() {
        default.certificates.extend(spec.certificates.first().cloned());
    }
    found.push(default);
    found
}

/// The routes of a virtual server with their policies, in evaluation order.
pub(crate) fn routes_of<'a>(
    spec: &'a ServerView,
    hosts: &'a Hosts,
) -> impl Iterator<Item = (&'a String, &'a Route)> {
    spec.policies.iter().flat_map(|policy| {
        hosts.routes.get(policy).into_iter().flatten().map(move |route| (policy, route))
    })
}

/// Whether a certificate covers at least one of the domains.
pub(super) fn covers_any(hosts: &Hosts, certificate: &str, domains: &[String]) -> bool {
    let names = hosts.certificates.get(certificate);
    names.is_some_and(|names| uncovered(names, domains).len() < domains.len())
}

/// The certificate that clients of `domain` get: an exact name wins over a wildcard.
pub(super) fn presented<'a>(
    spec: &'a ServerView,
    hosts: &Hosts,
    domain: &String,
) -> Option<&'a String> {
    let is_exact =
        |name: &&String| hosts.certificates.get(*name).is_some_and(|it| it.contains(domain));
    let covers = |name: &&String| covers_any(hosts, name, std::slice::from_ref(domain));
    spec.certificates.iter().find(is_exact).or_else(|| spec.certificates.iter().find(covers))
}

/// The routes among a policy's rules.
pub(super) fn routes(policy: &Value) -> Vec<Route> {
    let rules = policy["spec"]["rules"].as_array().into_iter().flatten();
    let route = |rule: &Value| {
        let (when, domains) = (&rule["when"], hosts::of_condition(&rule["when"]));
        let is_route = rule["action"].is_object() && tests_only_hosts(when);
        (is_route && (!domains.is_empty() || is_unconditional(when))).then(|| Route {
            rule: rule["name"].as_str().unwrap_or_default().to_owned(),
            domains,
            when: when.clone(),
            pools: references(&rule["action"], Kind::Pool),
            is_tombstone: is_tombstone(rule),
        })
    };
    rules.filter_map(route).collect()
}

/// The rule that responds with 404 in place of a deleted site. `is_used` tells which rule names are taken.
pub(super) fn tombstone(site: &str, when: &Value, is_used: impl Fn(&str) -> bool) -> Value {
    let stem: String = site.chars().take(48).collect();
    let stem = super::unused_name(&stem, |stem| is_used(&format!("{stem}{TOMBSTONE_SUFFIX}")));
    let action = json!({ "respond": { "status": 404, "body": "Not Found\n" } });
    let mut rule = json!({ "name": format!("{stem}{TOMBSTONE_SUFFIX}"), "action": action });
    if !when.is_null() {
        rule["when"] = when.clone();
    }
    rule
}

pub(super) fn is_tombstone(rule: &Value) -> bool {
    rule["name"].as_str().is_some_and(|name| name.ends_with(TOMBSTONE_SUFFIX))
        && rule["action"]["respond"]["status"] == 404
}

/// The pools, certificates or policies that a part of a document refers to.
pub(super) fn references(value: &Value, kind: Kind) -> Vec<String> {
    let (mut found, mut open) = (Vec::new(), vec![(false, value)]);
    while let Some((is_reference, value)) = open.pop() {
        match value {
            Value::String(name) if is_reference => add(&mut found, [name.clone()]),
            Value::Array(items) => open.extend(items.iter().rev().map(|it| (is_reference, it))),
            Value::Object(fields) => open.extend(fields.iter().map(|(key, it)| {
                (key.ends_with(kind.singular()) || key.ends_with(kind.field()), it)
            })),
            _ => {}
        }
    }
    found
}

fn is_unconditional(when: &Value) -> bool {
    when.as_object().is_none_or(serde_json::Map::is_empty)
}

fn tests_only_hosts(when: &Value) -> bool {
    when.as_object().into_iter().flatten().all(|(key, inner)| match key.as_str() {
        "host" => true,
        "all" | "any" => inner.as_array().into_iter().flatten().all(tests_only_hosts),
        "not" => tests_only_hosts(inner),
        _ => false,
    })
}

fn matches(when: &Value, host: &str) -> bool {
    when.as_object().into_iter().flatten().all(|(key, inner)| {
        let mut items = inner.as_array().into_iter().flatten();
        match key.as_str() {
            "host" => items
                .filter_map(Value::as_str)
                .any(|it| it.eq_ignore_ascii_case(host) || is_subdomain(it, host)),
            "all" => items.all(|it| matches(it, host)),
            "any" => items.any(|it| matches(it, host)),
            _ => !matches(inner, host),
        }
    })
}

/// Appends the items that the list does not have yet.
pub(super) fn add<T: PartialEq>(list: &mut Vec<T>, items: impl IntoIterator<Item = T>) {
    for item in items {
        if !list.contains(&item) {
            list.push(item);
        }
    }
}

#[cfg(test)]
mod tests;

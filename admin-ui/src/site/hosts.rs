//! The host names that sites serve, policies route and certificates cover, and the domains that users type.

mod unicode;
#[cfg(feature = "app")]
mod watch;

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::{Diagnostic, Kind, Resource};
use serde_json::Value;

use super::listing::{Listed, Route, is_tombstone, routes};
use crate::certificate::{self, state::Validity};
use crate::declared::ServerView;

pub(crate) use unicode::shown;
#[cfg(feature = "app")]
pub(crate) use watch::watch;

/// The host names in all sites, policies and certificates.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Hosts {
    /// The site resources, with only their own certificates.
    pub(crate) sites: Vec<Listed>,
    /// By policy name.
    pub(crate) policies: BTreeMap<String, Vec<RuleHost>>,
    /// By certificate name.
    pub(crate) certificates: BTreeMap<String, Vec<String>>,
    /// The rules that decide by host name alone, by policy name.
    pub(crate) routes: BTreeMap<String, Vec<Route>>,
    /// By certificate name.
    pub(crate) validities: BTreeMap<String, Validity>,
    pub(crate) is_loaded: bool,
}

/// A host name in the condition of a rule.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RuleHost {
    pub(crate) host: String,
    pub(crate) rule: String,
    /// Whether the rule has a final action.
    pub(crate) is_final: bool,
}

/// The domains of a certificate, limited by its `server_names`.
fn served_domains(document: &Value) -> Vec<String> {
    let mut own = certificate::domains(document);
    let limits = document["spec"]["server_names"].as_array().into_iter().flatten();
    let limits: Vec<_> = limits.filter_map(|it| Some(it.as_str()?.to_ascii_lowercase())).collect();
    if !limits.is_empty() {
        let missing = certificate::uncovered(&own, &limits);
        own.retain(|name| {
            !limits.contains(name)
                && limits.iter().any(|it| it.strip_prefix('*').is_some_and(|it| name.ends_with(it)))
        });
        own.extend(limits.into_iter().filter(|it| !missing.contains(it)));
    }
    own
}

impl Hosts {
    /// Indexes the documents of sites, policies and certificates.
    pub(crate) fn new(sites: &[Value], policies: &[Value], certificates: &[Value]) -> Self {
        let name = |document: &Value| document["name"].as_str().unwrap_or_default().to_owned();
        Self {
            sites: sites.iter().map(Listed::of_resource).collect(),
            policies: policies.iter().map(|it| (name(it), rule_hosts(it))).collect(),
            certificates: certificates.iter().map(|it| (name(it), served_domains(it))).collect(),
            routes: policies.iter().map(|it| (name(it), routes(it))).collect(),
            validities: certificates.iter().map(|it| (name(it), Validity::of(it))).collect(),
            is_loaded: true,
        }
    }

    /// Every host name that a virtual server is known to serve: those in its sites, rules, certificates and description.
    pub(crate) fn of_server(&self, server: &Resource<ServerView>) -> BTreeSet<String> {
        let routed = server.spec.policies.iter().filter_map(|it| self.policies.get(it)).flatten();
        let covered = server.spec.certificates.iter().filter_map(|it| self.certificates.get(it));
        routed
            .map(|it| it.host.clone())
            .chain(covered.flatten().cloned())
            .chain(
                self.sites
                    .iter()
                    .filter(|it| it.servers.contains(&server.name))
                    .flat_map(|it| it.domains.clone()),
            )
            .chain(described(&server.description))
            .collect()
    }
}

/// The domains that a description mentions.
pub(crate) fn described(description: &str) -> impl Iterator<Item = String> {
    let words = description.split(is_separator).map(str::to_lowercase);
    words.filter(|word| word.contains('.') && is_domain(word))
}

fn rule_hosts(policy: &Value) -> Vec<RuleHost> {
    let mut found = Vec::new();
    let rules = policy["spec"]["rules"].as_array().into_iter().flatten();
    for rule in rules.filter(|rule| !is_tombstone(rule)) {
        let name = rule["name"].as_str().unwrap_or_default();
        let is_final = crate::forms::rules::is_final(rule);
        let host = |host| RuleHost { host, rule: name.to_owned(), is_final };
        found.extend(of_condition(&rule["when"]).into_iter().map(host));
    }
    found
}

/// The host names that a condition matches. Those under `not` are the ones that it does not.
pub(super) fn of_condition(condition: &Value) -> Vec<String> {
    let (mut found, mut conditions) = (Vec::new(), vec![condition]);
    while let Some(condition) = conditions.pop() {
        let list = |key: &str| condition[key].as_array().into_iter().flatten();
        conditions.extend(list("all").chain(list("any")));
        found.extend(list("host").filter_map(Value::as_str).map(str::to_lowercase));
    }
    found
}

/// The names of the site resources that a problem concerns.
pub(crate) fn sites_of(problem: &Diagnostic) -> impl Iterator<Item = &str> {
    let own = problem.resource.as_ref().filter(|it| it.kind == Kind::Site.singular());
    let listed = problem
        .parameters
        .get("sites")
        .filter(|_| matches!(problem.code.as_str(), "site_unserved" | "group_clients_failing"));
    let listed = listed.and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    listed.chain(own.map(|it| it.name.as_str()))
}

/// Whether a problem affects only the sites or host names that it lists, and not the virtual server's other sites.
pub(crate) fn is_host_specific(problem: &Diagnostic) -> bool {
    problem.parameters.get("hosts").and_then(Value::as_array).is_some_and(|hosts| !hosts.is_empty())
        || sites_of(problem).next().is_some() && !problem.parameters.contains_key("virtual_servers")
}

/// Domains as a comma-separated list for people to read.
pub(crate) fn shown_all<'a>(domains: impl IntoIterator<Item = &'a String>) -> String {
    domains.into_iter().map(|domain| shown(domain)).collect::<Vec<_>>().join(", ")
}

/// A search word, reduced to its host if it is a URL.
pub(crate) fn searched(word: &str) -> &str {
    let Some((_, rest)) = word.split_once("://") else { return word };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let is_port = |(_, port): &(&str, &str)| port.parse::<u16>().is_ok();
    let host = authority.rsplit_once(':').filter(is_port).map_or(authority, |(host, _)| host);
    if host.is_empty() { word } else { host }
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || matches!(c, ',' | ';' | '，' | '；' | '、')
}

/// Splits typed text into unique lowercase domains. URLs are reduced to their host, and `to_ascii` converts
/// internationalized names. Invalid entries are kept, so that they can be reported.
pub(crate) fn parse(text: &str, to_ascii: impl Fn(&str) -> String) -> Vec<String> {
    let (mut domains, text) = (Vec::new(), crate::pasted::half_width(text));
    for word in text.split(is_separator).filter(|word| !word.is_empty()) {
        let host = word.split_once("://").map_or(word, |(_, rest)| rest);
        let host = host.split(['/', ':']).next().unwrap_or_default().trim_end_matches('.');
        let host = if host.is_empty() { word } else { host }.to_lowercase();
        let domain = to_ascii(&host);
        if !domains.contains(&domain) {
            domains.push(domain);
        }
    }
    domains
}

/// Whether it is a host name, optionally preceded by `*.`.
pub(crate) fn is_domain(domain: &str) -> bool {
    let is_label = |label: &str| {
        let is_allowed = |b: u8| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_');
        (1..=63).contains(&label.len()) && label.bytes().all(is_allowed)
    };
    domain.strip_prefix("*.").unwrap_or(domain).split('.').all(is_label)
}

/// Whether `pattern` is a wildcard that matches `host` in a rule, where it spans any number of labels.
pub(crate) fn is_subdomain(pattern: &str, host: &str) -> bool {
    let suffix = pattern.strip_prefix('*').filter(|suffix| suffix.starts_with('.'));
    pattern != host && suffix.is_some_and(|suffix| host.ends_with(suffix))
}

#[cfg(test)]
mod tests;

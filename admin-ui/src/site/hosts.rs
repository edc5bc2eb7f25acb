//! The host names that policies route and certificates cover, and the domains that users type.

#[cfg(feature = "app")]
mod watch;

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::Resource;
use serde_json::Value;

use crate::certificate;
use crate::declared::ServerView;

#[cfg(feature = "app")]
pub(crate) use watch::{load, watch};

/// The host names in all policies and certificates.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Hosts {
    /// By policy name.
    pub(crate) policies: BTreeMap<String, Vec<RuleHost>>,
    /// By certificate name.
    pub(crate) certificates: BTreeMap<String, Vec<String>>,
}

/// A host name in the condition of a rule.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct RuleHost {
    pub(crate) host: String,
    pub(crate) rule: String,
    /// Whether the rule has a final action.
    pub(crate) is_final: bool,
}

impl Hosts {
    /// Indexes the documents of policies and certificates.
    pub(crate) fn new(policies: &[Value], certificates: &[Value]) -> Self {
        let name = |document: &Value| document["name"].as_str().unwrap_or_default().to_owned();
        Self {
            policies: policies.iter().map(|it| (name(it), rule_hosts(it))).collect(),
            certificates: certificates
                .iter()
                .map(|it| (name(it), certificate::domains(it)))
                .collect(),
        }
    }

    /// Every host name that a virtual server is known to serve: those in its rules, certificates and description.
    pub(crate) fn of_server(&self, server: &Resource<ServerView>) -> BTreeSet<String> {
        let routed = server.spec.policies.iter().filter_map(|it| self.policies.get(it)).flatten();
        let covered = server.spec.certificates.iter().filter_map(|it| self.certificates.get(it));
        routed
            .map(|it| it.host.clone())
            .chain(covered.flatten().cloned())
            .chain(described(&server.description))
            .collect()
    }

    /// The rule of a virtual server that already routes `domain`, as `policy/rule`.
    pub(crate) fn routing_rule(&self, server: &ServerView, domain: &str) -> Option<String> {
        server.policies.iter().find_map(|policy| {
            let mut hosts = self.policies.get(policy)?.iter();
            let found = hosts.find(|it| it.is_final && it.host == domain)?;
            Some(format!("{policy}/{}", found.rule))
        })
    }
}

/// The domains that a description mentions.
pub(crate) fn described(description: &str) -> impl Iterator<Item = String> {
    let words = description.split(is_separator).map(str::to_lowercase);
    words.filter(|word| word.contains('.') && is_domain(word))
}

fn rule_hosts(policy: &Value) -> Vec<RuleHost> {
    let mut found = Vec::new();
    for rule in policy["spec"]["rules"].as_array().into_iter().flatten() {
        let name = rule["name"].as_str().unwrap_or_default();
        let is_final = rule["action"].is_object();
        // Hosts under `not` are the ones that the rule does not serve.
        let mut conditions = vec![&rule["when"]];
        while let Some(condition) = conditions.pop() {
            let list = |key: &str| condition[key].as_array().into_iter().flatten();
            conditions.extend(list("all").chain(list("any")));
            let host = |host: &str| RuleHost {
                host: host.to_lowercase(),
                rule: name.to_owned(),
                is_final,
            };
            found.extend(list("host").filter_map(Value::as_str).map(host));
        }
    }
    found
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || matches!(c, ',' | ';' | '，' | '；' | '、')
}

/// Splits typed text into unique lowercase domains. URLs are reduced to their host, and `to_ascii` converts
/// internationalized names. Invalid entries are kept, so that they can be reported.
pub(crate) fn parse(text: &str, to_ascii: impl Fn(&str) -> String) -> Vec<String> {
    let mut domains = Vec::new();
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

//! Adds a site to a virtual server that already listens on its port.
//!
//! Invariant: requests for other hosts are handled as before. The new rule matches only the site's domains, and the
//! default pool and default certificate stay.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ballast_model::{Kind, Protocol, Resource, ResourceRef};
use serde_json::{Value, json};

use super::hosts::{is_subdomain, of_condition};
use super::listing::is_tombstone;
use super::{Site, free_name, unused_name};
use crate::declared::{Declared, ServerView};
use crate::index::{Index, reference};

/// Filters whose settings are made for one application. Authentication is not among them, so a new site stays protected.
const APPLICATION_FILTERS: [&str; 4] = ["cache", "static_files", "substitution", "url_mapping"];

/// The current state of the virtual server that a site is added to.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Shared {
    /// The virtual server's document.
    pub(crate) server: Value,
    /// The document of its [`sites_policy`], if it has one.
    pub(crate) policy: Option<Value>,
    /// The host names that it already serves.
    pub(crate) hosts: BTreeSet<String>,
}

/// The enabled virtual servers that listen on TCP `port`.
fn on_port(declared: &Declared, port: u16) -> impl Iterator<Item = &Resource<ServerView>> {
    declared.virtual_servers.iter().filter(move |server| {
        let spec = &server.spec;
        let in_range = spec.port_ranges.iter().any(|range| range.ports().contains(&port));
        spec.enabled && spec.protocol != Protocol::Udp && (spec.ports.contains(&port) || in_range)
    })
}

/// The virtual server that a site can share, because it has the same address, port and protocol.
pub(crate) fn server_for<'a>(
    declared: &'a Declared,
    site: &Site,
) -> Option<&'a Resource<ServerView>> {
    let address = site.address.trim().parse::<IpAddr>().ok().filter(|_| site.protocol.is_http())?;
    on_port(declared, site.port.trim().parse().ok()?)
        .find(|it| it.spec.protocol == site.protocol && it.spec.addresses.contains(&address))
}

/// The virtual server that receives connections to `address` and `port`, possibly through a wildcard address.
pub(crate) fn receiver<'a>(declared: &'a Declared, address: &str, port: u16) -> Option<&'a str> {
    let address = address.trim().parse::<IpAddr>().ok()?;
    let is_wildcard = |it: &IpAddr| it.is_unspecified() && it.is_ipv4() == address.is_ipv4();
    let exact = on_port(declared, port).find(|it| it.spec.addresses.contains(&address));
    let found = exact
        .or_else(|| on_port(declared, port).find(|it| it.spec.addresses.iter().any(is_wildcard)));
    found.map(|server| server.name.as_str())
}

/// The policy that holds a virtual server's host rules. All sites share one, because a virtual server can have only
/// 16 policies. A policy that other virtual servers also use is never changed.
pub(crate) fn sites_policy<'a>(
    index: &Index,
    server: &'a Resource<ServerView>,
) -> Option<&'a String> {
    let prefix = format!("{}-sites", server.name);
    let is_own = |name: &&String| index.used_by(Kind::Policy, name).len() <= 1;
    server.spec.policies.iter().filter(|name| name.starts_with(&prefix)).find(is_own)
}

/// Splits the names in a virtual server's `filters` into those that a new site's rule disables and those that apply to it.
pub(crate) fn split_filters(filters: &Value) -> (Vec<&str>, Vec<&str>) {
    let configured = filters.as_object().into_iter().flatten().filter(|(_, it)| it.is_object());
    configured.map(|(name, _)| name.as_str()).partition(|name| APPLICATION_FILTERS.contains(name))
}

impl Shared {
    /// Whether the virtual server redirects every request to HTTPS, so that no rule would run.
    pub(crate) fn only_redirects(&self) -> bool {
        self.server["spec"]["http"]["force_https"].is_object()
    }

    /// The resources that are changed, with the revisions that the change is based on.
    pub(crate) fn revisions(&self) -> Vec<(ResourceRef, Option<u64>)> {
        let policy = self.policy.iter().map(|policy| (Kind::Policy, policy));
        let documents = policy.chain([(Kind::VirtualServer, &self.server)]);
        documents
            .map(|(kind, it)| (reference(kind, name_of(it)), it["revision"].as_u64()))
            .collect()
    }

    /// The labels for new resources, so that the team that owns the virtual server also owns the site.
    pub(super) fn labels(&self) -> Value {
        let mut labels = self.server["labels"].as_object().cloned().unwrap_or_default();
        labels.remove("shared");
        Value::Object(labels)
    }

    /// The documents of the virtual server and its policy with the site added.
    pub(super) fn with_site(
        &self,
        site: &Site,
        index: &Index,
        pool: &str,
        certificate: Option<&str>,
    ) -> (Value, Value) {
        let mut server = declared_part(&self.server);
        let mut policy = self.policy.as_ref().map(declared_part).unwrap_or_else(|| {
            let name = free_name(index, Kind::Policy, &format!("{}-sites", name_of(&server)));
            // It goes first, or another site's path rules would capture the new site's requests.
            edit_list(&mut server["spec"]["policies"], |names| names.insert(0, json!(name)));
            json!({ "name": name, "labels": self.labels(), "spec": {} })
        });
        edit_list(&mut policy["spec"]["rules"], |rules| {
            // The 404 rule of a deleted site is obsolete once its domains are served again.
            rules.retain(|rule| {
                let hosts = of_condition(&rule["when"]);
                let is_reused =
                    !hosts.is_empty() && hosts.iter().all(|it| site.domains.contains(it));
                !(is_tombstone(rule) && is_reused)
            });
            let name = unused_name(&site.name, |name| rules.iter().any(|it| it["name"] == name));
            let when = self.condition(&site.domains);
            let mut rule = json!({ "name": name, "when": when, "action": { "pool": pool } });
            let (disabled, _) = split_filters(&self.server["spec"]["http"]["filters"]);
            if !disabled.is_empty() {
                rule["filters"] = json!({ "disable": disabled });
            }
            rules.insert(0, rule);
        });
        if let Some(certificate) = certificate {
            // It goes last, because the first certificate is the default.
            edit_list(&mut server["spec"]["certificates"], |names| {
                if !names.iter().any(|name| name == certificate) {
                    names.push(json!(certificate));
                }
            });
        }
        (server, policy)
    }

    /// Matches the domains. A wildcard excludes the subdomains that the virtual server already serves.
    fn condition(&self, domains: &[String]) -> Value {
        let is_captured = |host: &&String| {
            !domains.contains(host) && domains.iter().any(|domain| is_subdomain(domain, host))
        };
        let excluded: Vec<_> = self.hosts.iter().filter(is_captured).collect();
        if excluded.is_empty() {
            return json!({ "host": domains });
        }
        let (wildcards, names): (Vec<_>, Vec<_>) =
            domains.iter().partition(|it| it.starts_with('*'));
        let rest = json!({ "all": [{ "host": wildcards }, { "not": { "host": excluded } }] });
        if names.is_empty() { rest } else { json!({ "any": [{ "host": names }, rest] }) }
    }
}

pub(super) fn name_of(document: &Value) -> &str {
    document["name"].as_str().unwrap_or_default()
}

/// A document without the fields that the server sets.
fn declared_part(document: &Value) -> Value {
    let mut fields = document.as_object().cloned().unwrap_or_default();
    fields.retain(|name, _| matches!(name.as_str(), "name" | "labels" | "description" | "spec"));
    Value::Object(fields)
}

pub(super) fn edit_list(list: &mut Value, edit: impl FnOnce(&mut Vec<Value>)) {
    let mut items = list.as_array().cloned().unwrap_or_default();
    edit(&mut items);
    *list = Value::Array(items);
}

//! Deletes a site: its resource, rule or virtual server, and the resources that nothing else uses.
//!
//! Invariant: every other site keeps its pools and certificates, and a domain that another site would then serve is
//! either answered with 404 or listed in [`Removal::heirs`].

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ballast_model::api::IndexedResource;
use ballast_model::config::is_derived;
use ballast_model::spec::site::{certificate_name, covers, specificity};
use ballast_model::{Kind, Resource, ResourceRef};
use serde_json::{Value, json};

use super::hosts::{self, Hosts};
use super::listing::{self, Listed, add, covers_any, presented, references, routes_of, tombstone};
use super::sharing::receiver;
use super::{free_name, redirect_port};
use crate::declared::{Declared, ServerView};
use crate::index::{Index, reference};

/// The kinds that are deleted along with a site. ACME accounts, regions and JWT providers outlive it.
const OWNED_KINDS: [Kind; 4] = [Kind::Policy, Kind::Pool, Kind::Monitor, Kind::Certificate];

/// The configuration that a removal is based on.
pub(crate) struct Current<'a> {
    pub(crate) declared: &'a Declared,
    pub(crate) index: &'a Index,
    pub(crate) export: &'a Value,
    /// Whether the user may delete a resource.
    pub(crate) may_delete: &'a dyn Fn(&ResourceRef) -> bool,
}

/// What deleting a site does.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Removal {
    pub(crate) deleted: BTreeSet<ResourceRef>,
    /// The new documents of the resources that are changed or created.
    pub(crate) written: BTreeMap<ResourceRef, Value>,
    /// What the site uses, but others use too.
    pub(crate) kept: BTreeSet<ResourceRef>,
    /// The sites that would serve its domains if no rule responded with 404.
    pub(crate) heirs: Vec<String>,
    /// The virtual servers that receive the connections of those that are deleted.
    pub(crate) receivers: Vec<String>,
    /// The virtual servers that remain for other sites.
    pub(crate) remaining: Vec<String>,
    /// Other domains that the deleted virtual servers and certificates serve.
    pub(crate) also_offline: Vec<String>,
    /// Other rules that name its domains and remain, as `policy/rule`.
    pub(crate) other_rules: Vec<String>,
    /// The declaration to apply with pruning: all resources of the affected kinds that remain.
    pub(crate) declaration: Value,
}

impl Removal {
    /// None if the site no longer exists. With `responds_404`, a rule keeps other sites from serving its domains.
    pub(crate) fn new(current: &Current<'_>, site: &Listed, responds_404: bool) -> Option<Self> {
        let [sites, policies, certificates] =
            [Kind::Site, Kind::Policy, Kind::Certificate].map(|kind| current.all(kind));
        let hosts = Hosts::new(sites, policies, certificates);
        let mut all = listing::sites(current.declared, &hosts);
        let site = all.remove(all.iter().position(|it| it.is(site))?);
        let mut removal = Self::default();
        if site.is_resource {
            removal.deleted.insert(site.home());
            let ordered = reference(Kind::Certificate, &certificate_name(&site.name));
            let is_derived = |it: &IndexedResource| is_derived(it.kind, &it.labels);
            if current.index.find(ordered.kind, &ordered.name).is_some_and(is_derived) {
                removal.deleted.insert(ordered);
            }
        }
        let servers = current.declared.virtual_servers.iter();
        for server in servers.filter(|it| site.servers.contains(&it.name)) {
            let others: Vec<_> =
                all.iter().filter(|it| it.servers.contains(&server.name)).cloned().collect();
            if site.is_resource {
                removal.detach(current, &hosts, server, &site, &others);
            } else if others.is_empty() {
                removal.delete_server(current, &hosts, server);
            } else {
                removal.leave_server(current, &hosts, server, &site, &others);
            }
        }
        removal.remove_rule(current, &site, responds_404);
        removal.delete_unused(current, &site);
        removal.also_offline.retain(|domain| !site.domains.contains(domain));
        removal.declaration = removal.declaration(current);
        Some(removal)
    }

    fn edit(&mut self, current: &Current<'_>, kind: Kind, name: &str) -> &mut Value {
        let stored = || current.all(kind).iter().find(|it| name_of(it) == name).cloned();
        self.written.entry(reference(kind, name)).or_insert_with(|| stored().unwrap_or_default())
    }

    /// Takes a site resource off a virtual server, which goes too if it exists only for that site.
    fn detach(
        &mut self,
        current: &Current<'_>,
        hosts: &Hosts,
        server: &Resource<ServerView>,
        site: &Listed,
        others: &[Listed],
    ) {
        let it = reference(Kind::VirtualServer, &server.name);
        let is_bare = current.index.find(it.kind, &it.name).is_some_and(|it| it.uses.is_empty());
        let is_private = current.index.used_by(it.kind, &it.name) == [site.home()]
            && !server.labels.contains_key("shared");
        if server.spec.sites_only && is_bare && is_private && (current.may_delete)(&it) {
            return self.delete_server(current, hosts, server);
        }
        for domain in &site.domains {
            let resources = others.iter().filter(|it| it.is_resource);
            let patterns =
                resources.flat_map(|it| it.domains.iter().map(move |pattern| (it, pattern)));
            let wildcard =
                patterns.filter(|it| covers(it.1, domain)).max_by_key(|it| specificity(it.1));
            let wildcard = wildcard.map(|(it, _)| it.name.clone());
            add(
                &mut self.heirs,
                wildcard.or_else(|| heir(hosts, &server.spec, site, others, domain)),
            );
        }
    }

    /// The last site takes its virtual server and the redirect to it along.
    fn delete_server(
        &mut self,
        current: &Current<'_>,
        hosts: &Hosts,
        server: &Resource<ServerView>,
    ) {
        let mut rest = current.declared.clone();
        self.deleted.insert(reference(Kind::VirtualServer, &server.name));
        // A redirect on a wildcard address also leads to the HTTPS virtual servers on other addresses.
        let leads_elsewhere = |redirect: &ServerView| {
            let is_wildcard = redirect.addresses.iter().any(IpAddr::is_unspecified);
            let has_port = |it: &ServerView| {
                redirect_port(redirect).is_some_and(|port| it.ports.contains(&port))
            };
            let mut all = current.declared.virtual_servers.iter();
            is_wildcard && all.any(|it| it.name != server.name && has_port(&it.spec))
        };
        for redirect in current.redirects_to(server).filter(|it| !leads_elsewhere(&it.spec)) {
            self.deleted.insert(reference(Kind::VirtualServer, &redirect.name));
        }
        let is_gone = |it: &Resource<ServerView>| {
            self.deleted.contains(&reference(Kind::VirtualServer, &it.name))
        };
        rest.virtual_servers.retain(|it| !is_gone(it));
        for address in &server.spec.addresses {
            let ports = server.spec.ports.iter();
            let found = ports.filter_map(|port| receiver(&rest, &address.to_string(), *port));
            add(&mut self.receivers, found.map(|it| it.name.clone()));
        }
        add(&mut self.also_offline, hosts.of_server(server));
    }

    /// Takes the site off a virtual server that `others` still need.
    fn leave_server(
        &mut self,
        current: &Current<'_>,
        hosts: &Hosts,
        server: &Resource<ServerView>,
        site: &Listed,
        others: &[Listed],
    ) {
        let (name, spec) = (&server.name, &server.spec);
        self.remaining.push(name.clone());
        let mut policies = spec.policies.clone();
        let described: Vec<_> = hosts::described(&server.description).collect();
        if site.is_default() && !described.is_empty() && described.join(", ") == server.description
        {
            self.edit(current, Kind::VirtualServer, &server.name)["description"] = json!("");
        }
        let is_last_of_its_kind = site.is_default() && others.iter().all(|it| it.is_resource);
        if site.policy.is_some() {
            add(
                &mut self.heirs,
                site.domains.iter().filter_map(|it| heir(hosts, spec, site, others, it)),
            );
        } else if is_last_of_its_kind {
            policies.clear();
            for server in current.redirects_to(server).chain([server]) {
                leave_to_sites(self.edit(current, Kind::VirtualServer, &server.name));
            }
        } else {
            self.close_default(current, hosts, server, site, &mut policies);
        }
        // A rule that also tests the path is no site, but its clients need their certificate.
        let mut needed: BTreeSet<_> = others.iter().flat_map(|it| &it.certificates).collect();
        for policy in &policies {
            for it in hosts.policies.get(policy).into_iter().flatten() {
                if !site.domains.contains(&it.host) {
                    needed.extend(presented(spec, hosts, &it.host));
                } else if it.is_final
                    && (site.policy.as_ref() != Some(policy) || it.rule != site.name)
                {
                    add(&mut self.other_rules, [format!("{policy}/{}", it.rule)]);
                }
            }
        }
        let (dropped, certificates): (Vec<_>, Vec<_>) = spec.certificates.iter().partition(|it| {
            !needed.contains(it)
                && (site.certificates.contains(it) || covers_any(hosts, it, &site.domains))
        });
        // An HTTPS virtual server needs at least one certificate, unless it serves only site resources.
        if !dropped.is_empty() && (is_last_of_its_kind || !certificates.is_empty()) {
            self.edit(current, Kind::VirtualServer, name)["spec"]["certificates"] =
                json!(certificates);
            let names = dropped.iter().filter_map(|it| hosts.certificates.get(*it)).flatten();
            let is_served = |domain: &&String| others.iter().any(|it| it.domains.contains(domain));
            add(&mut self.also_offline, names.filter(|it| !is_served(it)).cloned());
        }
        // The default pool is required, even if no request reaches it.
        let has_default = is_last_of_its_kind || others.iter().any(Listed::is_default);
        let pool = others.iter().flat_map(|it| &it.pools).next();
        if let Some(pool) = pool.filter(|_| !has_default && site.pools.contains(&spec.pool)) {
            for server in current.redirects_to(server).chain([server]) {
                self.edit(current, Kind::VirtualServer, &server.name)["spec"]["pool"] = json!(pool);
            }
        }
    }

    /// Replaces the default site with a policy that responds with 404. It follows the last policy that routes other
    /// hosts; those after it would never run again.
    fn close_default(
        &mut self,
        current: &Current<'_>,
        hosts: &Hosts,
        server: &Resource<ServerView>,
        site: &Listed,
        policies: &mut Vec<String>,
    ) {
        let routes_others = |policy: &String| {
            hosts
                .policies
                .get(policy)
                .into_iter()
                .flatten()
                .any(|it| !site.domains.contains(&it.host))
        };
        policies.truncate(policies.iter().rposition(routes_others).map_or(0, |last| last + 1));
        let catch_all = routes_of(&server.spec, hosts).find(|(_, route)| route.is_catch_all());
        if let Some((policy, route)) = catch_all.filter(|(policy, _)| policies.contains(policy)) {
            // This rule is the default site, unless other virtual servers need it too.
            if current.index.used_by(Kind::Policy, policy).len() == 1 {
                edit_list(
                    &mut self.edit(current, Kind::Policy, policy)["spec"]["rules"],
                    |rules| {
                        rules.retain(|rule| name_of(rule) != route.rule);
                    },
                );
            } else {
                add(&mut self.other_rules, [format!("{policy}/{}", route.rule)]);
            }
        }
        let rule = tombstone(&site.name, &Value::Null, |_| false);
        let name = free_name(current.index, Kind::Policy, &format!("{}-default", server.name));
        let mut labels = server.labels.clone();
        labels.remove("shared");
        let policy = json!({ "name": name, "labels": labels, "spec": { "rules": [rule] } });
        self.written.insert(reference(Kind::Policy, &name), policy);
        policies.push(name);
        self.edit(current, Kind::VirtualServer, &server.name)["spec"]["policies"] = json!(policies);
    }

    fn remove_rule(&mut self, current: &Current<'_>, site: &Listed, responds_404: bool) {
        let Some(policy) = &site.policy else { return };
        let is_replaced = responds_404 && !self.heirs.is_empty();
        let mut is_empty = false;
        edit_list(&mut self.edit(current, Kind::Policy, policy)["spec"]["rules"], |rules| {
            let Some(at) = rules.iter().position(|rule| name_of(rule) == site.name) else { return };
            let old = rules.remove(at);
            if is_replaced {
                let is_used = |name: &str| rules.iter().any(|rule| name_of(rule) == name);
                let new = tombstone(&site.name, &old["when"], is_used);
                rules.insert(at, new);
            }
            is_empty = rules.is_empty();
        });
        for server in self.remaining.clone().iter().filter(|_| is_empty) {
            let policies = &mut self.edit(current, Kind::VirtualServer, server)["spec"]["policies"];
            edit_list(policies, |names| names.retain(|name| name != policy));
        }
    }

    /// Deletes what the changed and deleted resources referred to, unless something still does.
    fn delete_unused(&mut self, current: &Current<'_>, site: &Listed) {
        let uses = |it: &ResourceRef| {
            current.index.find(it.kind, &it.name).map(|item| item.uses.clone()).unwrap_or_default()
        };
        let mut open: Vec<_> =
            self.deleted.iter().chain(self.written.keys()).flat_map(uses).collect();
        let mut owned: Vec<_> = self.deleted.iter().flat_map(uses).collect();
        while let Some(it) = open.pop() {
            let still_uses = |user: &ResourceRef| match self.written.get(user) {
                _ if self.deleted.contains(user) => false,
                Some(document) => references(&document["spec"], it.kind).contains(&it.name),
                None => true,
            };
            let item = current.index.find(it.kind, &it.name);
            let is_private = item.is_some_and(|item| !item.labels.contains_key("shared"));
            let is_unused = !current.index.used_by(it.kind, &it.name).iter().any(still_uses);
            let may_go = OWNED_KINDS.contains(&it.kind) && is_private && (current.may_delete)(&it);
            if is_unused && may_go && self.deleted.insert(it.clone()) {
                open.extend(uses(&it));
                owned.extend(uses(&it));
            }
        }
        self.written.retain(|it, _| !self.deleted.contains(it));
        owned.extend(site.pools.iter().map(|name| reference(Kind::Pool, name)));
        owned.extend(site.certificates.iter().map(|name| reference(Kind::Certificate, name)));
        owned.retain(|it| OWNED_KINDS.contains(&it.kind) && !self.deleted.contains(it));
        self.kept = owned.into_iter().collect();
    }

    fn declaration(&self, current: &Current<'_>) -> Value {
        let kinds: BTreeSet<_> =
            self.deleted.iter().chain(self.written.keys()).map(|it| it.kind).collect();
        let list = |kind: Kind| {
            let untouched = current.all(kind).iter().filter(|document| {
                let it = reference(kind, name_of(document));
                !self.deleted.contains(&it) && !self.written.contains_key(&it)
            });
            let written = self.written.iter().filter(|(it, _)| it.kind == kind).map(|(_, it)| it);
            (kind.field().to_owned(), untouched.chain(written).cloned().collect::<Value>())
        };
        Value::Object(kinds.into_iter().map(list).collect())
    }
}

impl Current<'_> {
    fn all(&self, kind: Kind) -> &[Value] {
        self.export[kind.field()].as_array().map(Vec::as_slice).unwrap_or_default()
    }

    /// The virtual servers that do nothing but redirect to `server`.
    fn redirects_to<'a>(
        &'a self,
        server: &'a Resource<ServerView>,
    ) -> impl Iterator<Item = &'a Resource<ServerView>> {
        let to = &server.spec;
        self.declared.virtual_servers.iter().filter(move |it| {
            redirect_port(&it.spec).is_some_and(|port| to.ports.contains(&port))
                && it.spec.pool == to.pool
                && it.spec.policies.is_empty()
                && it.spec.addresses.iter().all(|address| to.addresses.contains(address))
                && (self.may_delete)(&reference(Kind::VirtualServer, &it.name))
        })
    }
}

/// The site that gets the requests for `domain` once the rule of `site` is gone.
fn heir(
    hosts: &Hosts,
    spec: &ServerView,
    site: &Listed,
    others: &[Listed],
    domain: &str,
) -> Option<String> {
    let mut routes = routes_of(spec, hosts)
        .filter(|(policy, route)| site.policy.as_ref() != Some(*policy) || route.rule != site.name);
    let default = || others.iter().find(|it| it.is_default()).map(|it| it.name.clone());
    match routes.find(|(_, route)| route.matches(domain)) {
        Some((_, route)) if route.is_tombstone => None,
        Some((_, route)) => Some(route.rule.clone()),
        None => default(),
    }
}

/// Makes a virtual server serve nothing but site resources.
fn leave_to_sites(server: &mut Value) {
    let spec = &mut server["spec"];
    (spec["sites_only"], spec["pool"], spec["policies"]) = (json!(true), json!(""), json!([]));
    spec.get_mut("http").and_then(Value::as_object_mut).and_then(|http| http.remove("filters"));
}

fn name_of(document: &Value) -> &str {
    document["name"].as_str().unwrap_or_default()
}

fn edit_list(list: &mut Value, edit: impl FnOnce(&mut Vec<Value>)) {
    let mut items = list.as_array().cloned().unwrap_or_default();
    edit(&mut items);
    *list = Value::Array(items);
}

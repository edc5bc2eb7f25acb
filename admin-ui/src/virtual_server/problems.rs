//! The problems of a virtual server and of the resources that it depends on.

use std::collections::BTreeSet;

use ballast_model::diagnostic::Severity;
use ballast_model::{Diagnostic, Kind, ResourceRef};
use serde_json::Value;

use crate::index::{Index, reference};
use crate::site::hosts::sites_of;

/// The problems in `all` that affect the virtual server, with critical ones first.
pub(crate) fn about(index: &Index, server: &str, all: Vec<Diagnostic>) -> Vec<Diagnostic> {
    let needed = needed(index, server);
    let is_about = |diagnostic: &Diagnostic| {
        if diagnostic.severity == Severity::Critical
            && servers_of_sites(index, diagnostic).any(|it| it == server)
        {
            return true;
        }
        // A pool's problem lists the virtual servers that it takes down. Others that use the pool may have a fallback.
        let named = diagnostic.parameters.get("virtual_servers").and_then(Value::as_array);
        if let Some(named) = named {
            return named.iter().any(|name| name == server);
        }
        let subject = diagnostic.resource.as_ref();
        subject.is_some_and(|subject| {
            let is_it =
                |it: &ResourceRef| it.kind.singular() == subject.kind && it.name == subject.name;
            needed.iter().any(is_it)
        })
    };
    let mut found: Vec<_> = all.into_iter().filter(is_about).collect();
    found.sort_by_key(|diagnostic| diagnostic.severity != Severity::Critical);
    found
}

/// The virtual servers of the site resources that a problem concerns.
pub(crate) fn servers_of_sites<'a>(
    index: &'a Index,
    problem: &'a Diagnostic,
) -> impl Iterator<Item = &'a str> {
    let used = sites_of(problem)
        .filter_map(|name| index.find(Kind::Site, name))
        .flat_map(|site| &site.uses);
    used.filter(|it| it.kind == Kind::VirtualServer).map(|it| it.name.as_str())
}

/// The virtual server and all resources that it references, transitively.
pub(crate) fn needed(index: &Index, server: &str) -> BTreeSet<ResourceRef> {
    let mut open = vec![reference(Kind::VirtualServer, server)];
    let mut needed = BTreeSet::new();
    while let Some(resource) = open.pop() {
        let known = index.find(resource.kind, &resource.name);
        if needed.insert(resource) {
            open.extend(known.into_iter().flat_map(|item| item.uses.iter().cloned()));
        }
    }
    needed
}

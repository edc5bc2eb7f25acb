//! An index of all resources and the references between them, for links, selectors and search.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::api::{IndexedResource, ResourceIndex};
use ballast_model::{Kind, ResourceRef};

use crate::site::hosts;

/// All resources, without their specs.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Index {
    items: BTreeMap<ResourceRef, IndexedResource>,
    /// For each resource, the resources that reference it.
    users: BTreeMap<ResourceRef, BTreeSet<ResourceRef>>,
}

/// A virtual server that depends on a resource, directly or through another one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Served {
    pub(crate) virtual_server: String,
    /// `None` if the virtual server references the resource directly.
    pub(crate) through: Option<ResourceRef>,
}

/// Builds a reference to a resource.
pub(crate) fn reference(kind: Kind, name: &str) -> ResourceRef {
    ResourceRef { kind, name: name.to_owned() }
}

impl Index {
    /// Builds the index from the API's response.
    pub(crate) fn new(told: ResourceIndex) -> Self {
        let mut index = Self::default();
        for item in told.items {
            let resource = reference(item.kind, &item.name);
            for used in &item.uses {
                index.users.entry(used.clone()).or_default().insert(resource.clone());
            }
            index.items.insert(resource, item);
        }
        index
    }

    /// The sorted names of all resources of a kind.
    pub(crate) fn names(&self, kind: Kind) -> Vec<String> {
        let from = reference(kind, "");
        let of_kind = self.items.range(from..).take_while(|(resource, _)| resource.kind == kind);
        of_kind.map(|(resource, _)| resource.name.clone()).collect()
    }

    /// Whether there is a resource of this kind.
    pub(crate) fn has_any(&self, kind: Kind) -> bool {
        self.items.range(reference(kind, "")..).next().is_some_and(|(it, _)| it.kind == kind)
    }

    /// Looks up a resource.
    pub(crate) fn find(&self, kind: Kind, name: &str) -> Option<&IndexedResource> {
        self.items.get(&reference(kind, name))
    }

    /// The host names that a resource serves. A virtual server also has those of its sites, policies and
    /// certificates, and those in its description.
    pub(crate) fn host_names(&self, kind: Kind, name: &str) -> BTreeSet<String> {
        let Some(item) = self.find(kind, name) else { return BTreeSet::new() };
        let mut names: BTreeSet<_> = item.host_names.iter().cloned().collect();
        if kind == Kind::VirtualServer {
            let sites = self.users.get(&reference(kind, name)).into_iter().flatten();
            let used = item
                .uses
                .iter()
                .chain(sites.filter(|it| it.kind == Kind::Site))
                .filter_map(|used| self.items.get(used));
            names.extend(used.flat_map(|used| used.host_names.iter().cloned()));
            names.extend(hosts::described(&item.description));
        }
        names
    }

    /// The resources that reference this one.
    pub(crate) fn used_by(&self, kind: Kind, name: &str) -> Vec<ResourceRef> {
        self.users.get(&reference(kind, name)).into_iter().flatten().cloned().collect()
    }

    /// The virtual servers that depend on a resource, directly or through a policy, a pool or a site.
    pub(crate) fn serves(&self, kind: Kind, name: &str) -> Vec<Served> {
        let mut found = BTreeSet::new();
        let mut seen = BTreeSet::new();
        let mut open = vec![(reference(kind, name), None::<ResourceRef>)];
        while let Some((resource, through)) = open.pop() {
            for user in self.users.get(&resource).into_iter().flatten() {
                if user.kind == Kind::VirtualServer {
                    let (virtual_server, through) = (user.name.clone(), through.clone());
                    found.insert(Served { virtual_server, through });
                } else if user.kind == Kind::Site && resource.kind != Kind::VirtualServer {
                    let uses =
                        self.find(user.kind, &user.name).into_iter().flat_map(|site| &site.uses);
                    let through = through.clone().or_else(|| Some(user.clone()));
                    let hosts = uses.filter(|it| it.kind == Kind::VirtualServer);
                    found.extend(hosts.map(|it| Served {
                        virtual_server: it.name.clone(),
                        through: through.clone(),
                    }));
                } else if seen.insert(user.clone()) {
                    // Report the first resource on the path, because that is the one an operator looks for.
                    open.push((user.clone(), through.clone().or_else(|| Some(user.clone()))));
                }
            }
        }
        found.into_iter().collect()
    }
}

#[cfg(test)]
mod tests;

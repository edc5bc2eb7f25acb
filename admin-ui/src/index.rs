//! Every resource by kind and name, and who uses whom: what links, choices and searches go by.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::api::{IndexedResource, ResourceIndex};
use ballast_model::{Kind, ResourceRef};

use crate::site::hosts;

/// All resources without what they declare.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Index {
    items: BTreeMap<ResourceRef, IndexedResource>,
    /// Who names a resource.
    users: BTreeMap<ResourceRef, BTreeSet<ResourceRef>>,
}

/// A virtual server that a resource serves, and through whom.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Served {
    pub(crate) virtual_server: String,
    /// None where the virtual server names the resource itself.
    pub(crate) through: Option<ResourceRef>,
}

/// Names a resource.
pub(crate) fn reference(kind: Kind, name: &str) -> ResourceRef {
    ResourceRef { kind, name: name.to_owned() }
}

impl Index {
    /// What the cluster tells of all.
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

    /// The names of all of a kind, in order.
    pub(crate) fn names(&self, kind: Kind) -> Vec<String> {
        let from = reference(kind, "");
        let of_kind = self.items.range(from..).take_while(|(resource, _)| resource.kind == kind);
        of_kind.map(|(resource, _)| resource.name.clone()).collect()
    }

    /// What is known of a resource.
    pub(crate) fn find(&self, kind: Kind, name: &str) -> Option<&IndexedResource> {
        self.items.get(&reference(kind, name))
    }

    /// The host names that a resource serves. A virtual server also has those of its policies and certificates, and
    /// those in its description.
    pub(crate) fn host_names(&self, kind: Kind, name: &str) -> BTreeSet<String> {
        let Some(item) = self.find(kind, name) else { return BTreeSet::new() };
        let mut names: BTreeSet<_> = item.host_names.iter().cloned().collect();
        if kind == Kind::VirtualServer {
            let used = item.uses.iter().filter_map(|used| self.items.get(used));
            names.extend(used.flat_map(|used| used.host_names.iter().cloned()));
            names.extend(hosts::described(&item.description));
        }
        names
    }

    /// Who names a resource.
    pub(crate) fn used_by(&self, kind: Kind, name: &str) -> Vec<ResourceRef> {
        self.users.get(&reference(kind, name)).into_iter().flatten().cloned().collect()
    }

    /// The virtual servers that need a resource, be it through a policy or a pool.
    pub(crate) fn serves(&self, kind: Kind, name: &str) -> Vec<Served> {
        let mut found = BTreeSet::new();
        let mut seen = BTreeSet::new();
        let mut open = vec![(reference(kind, name), None::<ResourceRef>)];
        while let Some((resource, through)) = open.pop() {
            for user in self.users.get(&resource).into_iter().flatten() {
                if user.kind == Kind::VirtualServer {
                    let (virtual_server, through) = (user.name.clone(), through.clone());
                    found.insert(Served { virtual_server, through });
                } else if seen.insert(user.clone()) {
                    // The first on the way is the one that an operator looks for.
                    open.push((user.clone(), through.clone().or_else(|| Some(user.clone()))));
                }
            }
        }
        found.into_iter().collect()
    }
}

#[cfg(test)]
mod tests;

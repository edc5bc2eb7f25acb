//! An index of all resources, with enough detail to search them and to see which resource uses which.

use std::collections::{BTreeMap, BTreeSet};

use super::{AnyResource, Config, Kind};
use crate::api::IndexedResource;
use crate::resource::ResourceRef;

impl Config {
    /// Lists every resource with the resources that it refers to, ordered by kind and name.
    pub fn indexed(&self) -> Vec<IndexedResource> {
        let mut named = BTreeMap::<ResourceRef, BTreeSet<ResourceRef>>::new();
        self.visit_references(|kind, name, reference| {
            // A resource that an account cannot see is absent from its configuration, even if others refer to it.
            let ResourceRef { kind: of, name: target } = &reference.target;
            if self.resource(*of, target).is_some() {
                let referrer = ResourceRef { kind, name: name.to_owned() };
                named.entry(referrer).or_default().insert(reference.target);
            }
        });
        let entry = |resource: AnyResource| {
            let (kind, name) = (resource.kind(), resource.name().to_owned());
            let uses = named.get(&ResourceRef { kind, name: name.clone() });
            IndexedResource {
                kind,
                name,
                description: resource.description().to_owned(),
                labels: resource.labels().clone(),
                revision: resource.revision(),
                updated_at_ms: resource.updated_at_ms(),
                uses: uses.into_iter().flatten().cloned().collect(),
                host_names: Vec::new(),
            }
        };
        Kind::ALL.iter().flat_map(|kind| self.resources(*kind)).map(entry).collect()
    }
}

#[cfg(test)]
mod tests;

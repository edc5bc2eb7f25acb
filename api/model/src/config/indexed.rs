//! An index of all resources, with enough detail to search them and to see which resource uses which.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{AnyResource, Config};
use crate::base::kind::Kind;
use crate::base::resource::{Labels, ResourceRef};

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

/// A resource without its spec.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct IndexedResource {
    /// The resource kind.
    pub kind: Kind,
    /// The resource name.
    pub name: String,
    /// Free-form description.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Key/value pairs for selecting resources.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The Raft index of the last change.
    pub revision: u64,
    /// Time of the last change, in ms since the Unix epoch.
    pub updated_at_ms: u64,
    /// The resources that this one refers to, without duplicates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uses: Vec<ResourceRef>,
    /// The host names that a policy matches, a certificate covers, or a virtual server selects by SNI. Lowercase, sorted,
    /// and limited to the first 1,000.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub host_names: Vec<String>,
}

#[cfg(test)]
mod tests;

//! The resources of one kind, by name.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::base::resource::{Draft, Labels, Resource, Spec};

/// The resources of one kind, by name. Cloning is cheap; a change copies the index, never the
/// resources.
#[derive(Clone, Debug, PartialEq)]
pub struct Table<S>(Arc<BTreeMap<String, Arc<Resource<S>>>>);

impl<S> Default for Table<S> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<S> Table<S> {
    /// The resource of that name.
    pub fn get(&self, name: &str) -> Option<&Arc<Resource<S>>> {
        self.0.get(name)
    }

    /// Every resource, by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Arc<Resource<S>>> {
        self.0.values()
    }

    /// How many there are.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether both are the same table in memory: a quick "nothing changed".
    pub fn is_same(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// A copy in which `resource` replaces the one of its name. For a node's own use; it is never stored.
    #[must_use]
    pub fn with(mut self, resource: Arc<Resource<S>>) -> Self {
        Arc::make_mut(&mut self.0).insert(resource.name.clone(), resource);
        self
    }

    /// The same with only those resources whose labels are as wished.
    pub(super) fn filtered(&self, is_wished: impl Fn(&Labels) -> bool) -> Self {
        let wished = self.0.iter().filter(|(_, resource)| is_wished(&resource.labels));
        let wished = wished.map(|(name, resource)| (name.clone(), Arc::clone(resource)));
        Self(Arc::new(wished.collect()))
    }
}

impl<S: Spec> Table<S> {
    pub(super) fn put(&mut self, draft: Draft<S>, stamp: Stamp<'_>) {
        let table = Arc::make_mut(&mut self.0);
        match table.entry(draft.name.clone()) {
            Entry::Occupied(mut entry) => {
                let present = entry.get();
                if draft.is_as(present) {
                    return;
                }
                let (uid, created_at_ms) = (present.uid.clone(), present.created_at_ms);
                entry.insert(made(draft, uid, created_at_ms, stamp));
            }
            Entry::Vacant(entry) => {
                entry.insert(made(draft, stamp.uid.to_owned(), stamp.at_ms, stamp));
            }
        }
    }

    /// Gives a resource a new revision although its configuration is the same.
    pub(super) fn touch(&mut self, name: &str, stamp: Stamp<'_>) {
        if let Some(resource) = Arc::make_mut(&mut self.0).get_mut(name) {
            let resource = Arc::make_mut(resource);
            (resource.revision, resource.updated_at_ms) = (stamp.index, stamp.at_ms);
        }
    }

    pub(super) fn remove(&mut self, name: &str) {
        Arc::make_mut(&mut self.0).remove(name);
    }

    /// Changes how a resource is written down, which is no change of the resource: its revision stays.
    pub(super) fn rewrite(&mut self, name: &str, rewrite: impl FnOnce(&mut S)) {
        if let Some(resource) = Arc::make_mut(&mut self.0).get_mut(name) {
            rewrite(&mut Arc::make_mut(resource).spec);
        }
    }
}

fn made<S>(draft: Draft<S>, uid: String, created_at_ms: u64, stamp: Stamp<'_>) -> Arc<Resource<S>> {
    let Draft { name, labels, description, spec, .. } = draft;
    let (revision, updated_at_ms) = (stamp.index, stamp.at_ms);
    Arc::new(Resource {
        name,
        labels,
        description,
        spec,
        uid,
        revision,
        created_at_ms,
        updated_at_ms,
    })
}

impl<S: Serialize> Serialize for Table<S> {
    fn serialize<Z: serde::Serializer>(&self, serializer: Z) -> Result<Z::Ok, Z::Error> {
        serializer.collect_seq(self.0.values())
    }
}

impl<'de, S: Deserialize<'de>> Deserialize<'de> for Table<S> {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let list = Vec::<Arc<Resource<S>>>::deserialize(deserializer)?;
        Ok(Self(Arc::new(list.into_iter().map(|r| (r.name.clone(), r)).collect())))
    }
}

/// What the server sets on a resource that it stores.
#[derive(Clone, Copy)]
pub(super) struct Stamp<'a> {
    pub(super) index: u64,
    pub(super) at_ms: u64,
    pub(super) uid: &'a str,
}

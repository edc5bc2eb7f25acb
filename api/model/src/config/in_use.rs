//! Finds resources that cannot be deleted because others refer to them.

use std::collections::{BTreeMap, BTreeSet};

use super::Config;
use crate::base::resource::ResourceRef;
use crate::config::edits::{Edit, EditAction};
use crate::config::rejection::Rejection;
use crate::spec::pool::services::PoolService;

impl Config {
    /// Whether both name the same service of the same server, perhaps through different discovery sources.
    pub fn is_same_service(&self, one: &PoolService, other: &PoolService) -> bool {
        let url = |name: &str| self.discovery_sources.get(name).map(|it| &it.spec.url);
        one.service == other.service && url(&one.source) == url(&other.source)
    }

    /// Every resource that refers to `target`.
    pub fn referrers(&self, target: &ResourceRef) -> Vec<ResourceRef> {
        let mut found = Vec::new();
        self.visit_references(|kind, name, reference| {
            if reference.target == *target {
                found.push(ResourceRef { kind, name: name.to_owned() });
            }
        });
        found.dedup();
        found
    }

    /// Rejects the deletion of resources that are still referenced.
    pub(super) fn check_deleted(&self, deleted: &[ResourceRef]) -> Result<(), Rejection> {
        let gone: BTreeSet<_> =
            deleted.iter().filter(|r| self.revision(r.kind, &r.name).is_none()).collect();
        if gone.is_empty() {
            return Ok(());
        }
        let mut referrers = BTreeMap::<_, BTreeSet<_>>::new();
        self.visit_references(|kind, name, reference| {
            if gone.contains(&reference.target) {
                let referrer = ResourceRef { kind, name: name.to_owned() };
                referrers.entry(reference.target).or_default().insert(referrer);
            }
        });
        match referrers.pop_first() {
            None => Ok(()),
            Some((resource, referrers)) => {
                Err(Rejection::Referenced { resource, referrers: referrers.into_iter().collect() })
            }
        }
    }

    /// Returns the resources that `edits` delete, but that are still referenced by resources outside the edits, either
    /// directly or through other deleted resources.
    pub(crate) fn used_by_others(&self, edits: &[Edit]) -> BTreeSet<ResourceRef> {
        let mut used = BTreeSet::new();
        let deletions = edits.iter().filter(|edit| matches!(edit.action, EditAction::Delete));
        let deleted: BTreeSet<ResourceRef> = deletions.map(Edit::resource).collect();
        if deleted.is_empty() {
            return used;
        }
        let edited: BTreeSet<ResourceRef> = edits.iter().map(Edit::resource).collect();
        // References among the deleted resources, and references to them from unedited resources.
        let mut inner = BTreeMap::<ResourceRef, Vec<ResourceRef>>::new();
        let mut open = Vec::new();
        self.visit_references(|kind, name, reference| {
            if !deleted.contains(&reference.target) {
                return;
            }
            let referrer = ResourceRef { kind, name: name.to_owned() };
            if deleted.contains(&referrer) {
                inner.entry(referrer).or_default().push(reference.target);
            } else if !edited.contains(&referrer) {
                open.push(reference.target);
            }
        });
        while let Some(resource) = open.pop() {
            open.extend(inner.remove(&resource).unwrap_or_default());
            used.insert(resource);
        }
        used
    }
}

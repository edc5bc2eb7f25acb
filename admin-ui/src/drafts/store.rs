//! The signed-in user's drafts in this tab.

use ballast_model::{Kind, ResourceRef};
use leptos::prelude::*;

use super::{DraftSet, ResourceDraft};
use crate::live::Live;

/// The drafts; cheap to copy.
#[derive(Clone, Copy)]
pub(crate) struct Drafts(RwSignal<DraftSet>);

impl Drafts {
    /// Starts with no drafts. While there are any, the browser asks for confirmation before closing the tab.
    pub(crate) fn new() -> Self {
        let drafts = Self(RwSignal::new(DraftSet::default()));
        let closing = window_event_listener(leptos::ev::beforeunload, move |event| {
            if untrack(|| drafts.count()) > 0 {
                event.prevent_default();
            }
        });
        on_cleanup(move || closing.remove());
        drafts
    }

    /// The drafts from the page's context.
    pub(crate) fn here() -> Self {
        expect_context()
    }

    /// The number of drafts.
    pub(crate) fn count(self) -> usize {
        self.0.with(DraftSet::len)
    }

    /// A copy of all drafts.
    pub(crate) fn all(self) -> DraftSet {
        self.0.get()
    }

    /// The draft of a resource, if it has one.
    pub(crate) fn find(self, resource: &ResourceRef) -> Option<ResourceDraft> {
        self.0.with_untracked(|all| all.find(resource).cloned())
    }

    /// Whether there is a draft with this name, of any kind.
    pub(crate) fn has_name(self, name: &str) -> bool {
        self.0.with_untracked(|all| all.iter().any(|(resource, _)| resource.name == name))
    }

    /// Stores a draft instead of saving the resource. `before` identifies its previous draft, which is removed.
    pub(crate) fn put(
        self,
        resource: ResourceRef,
        before: Option<&ResourceRef>,
        drafted: ResourceDraft,
    ) {
        self.0.try_update(|all| {
            if let Some(before) = before {
                all.remove(before);
            }
            all.put(resource, drafted);
        });
    }

    /// Removes the draft of a resource.
    pub(crate) fn remove(self, resource: &ResourceRef) -> Option<ResourceDraft> {
        self.0.try_update(|all| all.remove(resource)).flatten()
    }

    /// Replaces all drafts.
    pub(crate) fn replace(self, all: DraftSet) {
        self.0.try_set(all);
    }

    /// The names that a reference field can hold: those of existing resources and those of drafts.
    pub(crate) fn names(self, live: Live, kind: Kind) -> Vec<String> {
        let mut names = live.index.with(|index| index.names(kind));
        self.0.with(|all| {
            let new = all.names(kind).filter(|name| names.binary_search(name).is_err());
            let new: Vec<String> = new.cloned().collect();
            names.extend(new);
        });
        names.sort();
        names
    }
}

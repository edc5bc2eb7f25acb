//! What was changed since an index, and by whom.
//!
//! A resource that is there says itself when it last changed. One that was deleted says nothing: for that the
//! latest changes are kept, since this node started.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use ballast_model::{AnyResource, Kind, Message, ResourceRef, Snapshot, message};
use ballast_raft_store::{Change, Store};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::TryRecvError;

/// Most changes that are kept.
const CHANGE_MAX_COUNT: usize = 1_000;

/// The latest changes of this node's configuration.
pub(crate) struct Recent(Mutex<Latest>);

struct Latest {
    /// Those that have not been looked at yet.
    coming: Receiver<Arc<Change>>,
    kept: VecDeque<Arc<Change>>,
    /// Every change after this index is among them; none while some were missed and none came since.
    complete_after: Option<u64>,
}

/// What was declared anew since an index.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Since {
    /// Each resource that can be declared, with what became of it, in a few words.
    pub(crate) changed: BTreeMap<ResourceRef, Message>,
    /// Whether all deletions are known.
    pub(crate) is_complete: bool,
}

impl Recent {
    pub(crate) fn new(store: &Store) -> Self {
        // In this order, so that no change is between the two.
        let coming = store.changes();
        let complete_after = Some(store.snapshot().index);
        Self(Mutex::new(Latest { coming, kept: VecDeque::new(), complete_after }))
    }

    /// What has changed between `index` and `now`; what operators did to members counts only `with_operations`.
    pub(crate) fn since(&self, index: u64, now: &Snapshot, with_operations: bool) -> Since {
        let mut latest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        latest.take_in();
        let mut changed = BTreeMap::new();
        let kinds = Kind::ALL.iter().filter(|kind| kind.is_declarable());
        for resource in kinds.flat_map(|kind| now.state.config.resources(*kind)) {
            if edit_revision(&resource) > index {
                let named = ResourceRef { kind: resource.kind(), name: resource.name().to_owned() };
                let change = message!(
                    "api.resource_changed",
                    "{resource} changed (index {index})",
                    resource = Message::from(&named),
                    index = edit_revision(&resource)
                );
                changed.insert(named, change);
            }
        }
        for change in latest.kept.iter().filter(|change| change.index > index) {
            let declarable = change.changed.iter().filter(|it| it.kind.is_declarable());
            for resource in declarable {
                let is_there = now.state.config.resource(resource.kind, &resource.name).is_some();
                let (named, actor, index) =
                    (Message::from(resource), &change.origin.actor, change.index);
                let text = match is_there {
                    true => message!(
                        "api.resource_changed_by",
                        "{named} changed by {actor} (index {index})",
                        named,
                        actor,
                        index
                    ),
                    false => message!(
                        "api.resource_deleted_by",
                        "{named} deleted by {actor} (index {index})",
                        named,
                        actor,
                        index
                    ),
                };
                changed.insert(resource.clone(), text);
            }
        }
        let is_complete = latest.complete_after.is_some_and(|after| index >= after);
        if is_complete && !with_operations {
            let kept = latest.kept.iter().filter(|change| change.index > index);
            let (operations, declarations): (Vec<_>, Vec<_>) =
                kept.partition(|change| change.is_operation);
            let operations: BTreeSet<u64> = operations.iter().map(|change| change.index).collect();
            let declared: BTreeSet<_> = declarations.iter().flat_map(|it| &it.changed).collect();
            changed.retain(|it, _| {
                let resource = now.state.config.resource(it.kind, &it.name);
                // Changes come in order: once the last one is known, all before it are.
                let is_operated =
                    resource.is_some_and(|it| operations.contains(&edit_revision(&it)));
                declared.contains(it) || !is_operated
            });
        }
        Since { changed, is_complete }
    }
}

/// The resource's revision, not counting refreshes of a region's sources.
fn edit_revision(resource: &AnyResource) -> u64 {
    match resource {
        AnyResource::Region(region) => region.edit_revision(),
        other => other.revision(),
    }
}

impl Latest {
    fn take_in(&mut self) {
        loop {
            match self.coming.try_recv() {
                Ok(change) => {
                    if self.kept.len() == CHANGE_MAX_COUNT {
                        self.complete_after = self.kept.pop_front().map(|oldest| oldest.index);
                    }
                    self.complete_after.get_or_insert(change.index);
                    self.kept.push_back(change);
                }
                Err(TryRecvError::Lagged(_)) => {
                    self.kept.clear();
                    self.complete_after = None;
                }
                Err(TryRecvError::Empty | TryRecvError::Closed) => return,
            }
        }
    }
}

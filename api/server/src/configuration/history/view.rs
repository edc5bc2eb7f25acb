//! The history as a scoped account may read it.
//!
//! Invariant: labels count as they were at the time. A team that takes over a resource, or reuses a name, does not get
//! the previous owner's history with it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use ballast_model::resource::Labels;
use ballast_model::{Kind, Message, ResourceRef, Scope, Snapshot, message};
use ballast_raft_store::{History, Record};

use crate::base::blocking::heavy;
use crate::base::failure::Answer;
use crate::context::call::Call;
use crate::scope::refused;

/// The labels in each record's documents, which are costly to decompress, by the record's hash. Holds only records
/// that the history still has.
#[derive(Default)]
pub(crate) struct LabelCache(Mutex<BTreeMap<String, Arc<[Option<Labels>]>>>);

/// What one account may read of the history up to a snapshot.
pub(crate) struct View {
    scope: Scope,
    now: Arc<Snapshot>,
    /// Oldest first. For a scoped account each holds only the resources that it could see.
    records: Vec<Arc<Record>>,
    /// For each resource: the index of each change, and the account's access before that change.
    before: BTreeMap<ResourceRef, BTreeMap<u64, Access>>,
}

/// An account's access to a resource at one time.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Absent,
    Hidden,
    Shared,
    Owned,
}

impl View {
    /// The caller's view. `now` must have been taken before `history`.
    pub(crate) async fn of(
        call: &Call,
        now: &Arc<Snapshot>,
        history: &Arc<History>,
    ) -> Answer<Self> {
        let (scope, now) = (call.scope().clone(), Arc::clone(now));
        let mut view = Self { scope, now, records: Vec::new(), before: BTreeMap::new() };
        if view.scope.is_unlimited() {
            view.records = history.records().cloned().collect();
            return Ok(view);
        }
        let (app, history) = (Arc::clone(&call.app), Arc::clone(history));
        heavy(usize::MAX, move || {
            view.read_labels(&history, &app.state::<LabelCache>());
            view.read_records(&history);
            view
        })
        .await
    }

    /// The changes, oldest first.
    pub(crate) fn records(&self) -> impl DoubleEndedIterator<Item = &Arc<Record>> {
        self.records.iter()
    }

    /// Whether the account may see how `resource` differs between the configurations after two entries.
    pub(crate) fn sees_between(&self, resource: &ResourceRef, from: u64, to: u64) -> bool {
        self.scope.is_unlimited()
            || [from, to].iter().all(|index| self.access(resource, *index) != Access::Hidden)
    }

    /// Since when the account has been able to see a pool or virtual server, in ms since the Unix epoch. What was measured earlier
    /// belongs to a previous owner, or to another resource of that name.
    pub(crate) fn sees_since_ms(&self, resource: &ResourceRef, history: &History) -> u64 {
        if self.scope.is_unlimited() {
            return 0;
        }
        let (config, name) = (&self.now.state.config, &resource.name);
        let created_at_ms = match resource.kind {
            Kind::Pool => config.pools.get(name).map(|it| it.created_at_ms),
            Kind::Site => config.sites.get(name).map(|it| it.created_at_ms),
            Kind::VirtualServer => config.virtual_servers.get(name).map(|it| it.created_at_ms),
            _ => None,
        };
        let mut changes = self.before.get(resource).into_iter().flatten();
        let revealed = changes.rfind(|(_, before)| **before == Access::Hidden);
        let revealed = revealed.and_then(|(index, _)| history.record(*index));
        created_at_ms.unwrap_or(u64::MAX).max(revealed.map_or(0, |record| record.at_ms))
    }

    /// The resources that a rollback to `index` covers: those `named`, or else all of the account's. None: all.
    ///
    /// # Errors
    /// Where one that is named is not the account's, or was not then.
    pub(crate) fn to_roll_back(
        &self,
        index: u64,
        named: BTreeSet<ResourceRef>,
    ) -> Answer<Option<BTreeSet<ResourceRef>>> {
        if self.scope.is_unlimited() {
            return Ok(Some(named).filter(|named| !named.is_empty()));
        }
        let is_own = |resource: &ResourceRef| {
            let sides = [index, self.now.index].map(|index| self.access(resource, index));
            resource.kind.is_for_teams()
                && sides.contains(&Access::Owned)
                && sides.iter().all(|side| matches!(side, Access::Absent | Access::Owned))
        };
        if named.is_empty() {
            return Ok(Some(self.before.keys().filter(|it| is_own(it)).cloned().collect()));
        }
        match named.iter().find(|it| !is_own(it)) {
            Some(other) => Err(refused(message!(
                "scope.rollback",
                "{resource} is outside your scope, or was at index {index}",
                resource = Message::from(other),
                index
            ))),
            None => Ok(Some(named)),
        }
    }

    /// The account's access after entry `index`.
    fn access(&self, resource: &ResourceRef, index: u64) -> Access {
        let changes = self.before.get(resource);
        let next = changes.and_then(|it| it.range(index.saturating_add(1)..).next());
        next.map(|(_, access)| *access).unwrap_or_else(|| {
            let present = self.now.state.config.resource(resource.kind, &resource.name);
            access_by(&self.scope, resource, present.as_ref().map(|it| it.labels()))
        })
    }

    fn read_labels(&mut self, history: &History, cache: &LabelCache) {
        let mut cache = cache.0.lock().unwrap_or_else(PoisonError::into_inner);
        let mut known = std::mem::take(&mut *cache);
        for record in history.records() {
            let key = record.sha256.to_string();
            let labels = known
                .remove(&key)
                .unwrap_or_else(|| record.labels_before().unwrap_or_default().into());
            for (i, changed) in record.changed.iter().enumerate().filter(|it| !it.1.is_operation())
            {
                // Without the document the owner is unknown.
                let access = labels.get(i).map_or(Access::Hidden, |labels| {
                    access_by(&self.scope, &changed.resource, labels.as_ref())
                });
                self.before
                    .entry(changed.resource.clone())
                    .or_default()
                    .insert(record.index, access);
            }
            cache.insert(key, labels);
        }
    }

    fn read_records(&mut self, history: &History) {
        let mut records = Vec::<Arc<Record>>::new();
        for record in history.records().filter(|record| record.index <= self.now.index) {
            let (from, to) = (record.index.saturating_sub(1), record.index);
            let seen = record.changed.iter().filter(|it| {
                self.sees_between(&it.resource, from, to)
                    && [from, to].iter().any(|at| self.access(&it.resource, *at) != Access::Absent)
            });
            let seen: Vec<_> = seen.cloned().collect();
            let confirms_seen = record.action == "confirm"
                && records.iter().any(|it| record.subject.parse() == Ok(it.index));
            if seen.len() == record.changed_count && !seen.is_empty() {
                records.push(Arc::clone(record));
            } else if confirms_seen || !seen.is_empty() {
                // The note is left out: it may be about the other teams' part of the change.
                let mut part = Record::default();
                (part.index, part.at_ms, part.sha256) = (record.index, record.at_ms, record.sha256);
                (part.origin, part.action) = (record.origin.clone(), record.action.clone());
                (part.changed_count, part.changed) = (seen.len(), seen);
                if confirms_seen {
                    part.subject.clone_from(&record.subject);
                }
                records.push(Arc::new(part));
            }
        }
        self.records = records;
    }
}

fn access_by(scope: &Scope, resource: &ResourceRef, labels: Option<&Labels>) -> Access {
    match labels {
        _ if !resource.kind.is_declarable() => Access::Hidden,
        None => Access::Absent,
        Some(labels) if scope.owns(labels) => Access::Owned,
        Some(labels) if scope.sees(labels) => Access::Shared,
        Some(_) => Access::Hidden,
    }
}

//! The change history: what changed, who changed it and the previous values. It is kept beside the state for rollback.
//!
//! ```text
//! entry ─► state changes ─► record: who, when, note, previous documents (compressed)
//!                             │ SHA-256 over the previous record's hash and its own content
//!                             ▼
//!               changes: r1 ◄─ r2 ◄─ r3 ◄─ head        refusals, accesses, controllers: own chains, own limits
//! ```
//!
//! Invariant: the history is derived from the log alone, so it is identical on every node, and no command's outcome
//! depends on it. It starts at the first entry after which every node supports it.

use std::collections::VecDeque;
use std::sync::Arc;

use ballast_model::history::{ACCESSED, Access, AuditFault, AuditHeads, Refusal};
use ballast_model::limits::{
    ACCESSES_KEPT_MAX_COUNT, HISTORY_MAX_BYTES, HISTORY_MAX_COUNT, REFUSALS_KEPT_MAX_COUNT,
};
use ballast_model::{Command, CommandBody, Config, State};
use serde::{Deserialize, Serialize};

pub use self::digest::Digest;
pub use self::record::{Changed, Record};
use self::record_writer::RecordWriter;
pub use self::rollback::NotKept;
use crate::store::Change;

mod digest;
pub(crate) mod keeper;
mod record;
pub(crate) mod record_writer;
mod rollback;

/// The action name that [`CommandBody::named`] gives to refused requests.
const REFUSED: &str = "refused";
/// The label of resources that a controller owns.
const CONTROLLER_LABEL: &str = "ballast.lb/controller";

/// Sites from container labels keep what users add to them, so those edits belong in the history.
fn keeps_no_edits(controller: &String) -> bool {
    controller != ballast_model::spec::discovery_source::CONTROLLER
}
/// The base weight of an [`Event`], regardless of the number of resources.
const EVENT_WEIGHT: usize = 200;

/// The most recent changes and audit records, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    /// The oldest index that can be rolled back to. `None` until the history starts.
    oldest: Option<u64>,
    changes: Chain,
    refusals: Chain,
    /// Sign-ins and downloads.
    accesses: Chain,
    /// Controllers' changes to their own resources. They are audited, but a rollback would not last.
    #[serde(skip_serializing_if = "Chain::is_empty")]
    controllers: Chain,
}

/// A hash chain: each record holds the hash of the previous one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Chain {
    /// The hash of the newest record, even if that record is no longer kept.
    head: Digest,
    records: VecDeque<Arc<Record>>,
    /// Approximate total size of the records, in bytes.
    bytes: usize,
    /// The index of the newest record that was removed; 0 if none was.
    dropped_index: u64,
}

/// An applied log entry, with the data that the history needs.
pub(crate) struct Event {
    change: Arc<Change>,
    note: Option<String>,
    /// The action and its subject. `None` for entries that are not recorded.
    named: Option<(&'static str, String)>,
    refused: Vec<Refusal>,
    accessed: Vec<Access>,
    /// Whether it changes the declared configuration, and can therefore be rolled back.
    is_declared: bool,
    is_by_controller: bool,
    /// Whether every node supports the history after this entry.
    is_kept: bool,
    before: Config,
    after: Config,
}

impl Event {
    /// Builds the event for a command that made `change` and led from `before` to `after`.
    pub(crate) fn of(
        change: Arc<Change>,
        command: &Command,
        before: Config,
        after: &State,
    ) -> Self {
        let body = &command.body;
        let is_edit =
            matches!(body, CommandBody::Edit { .. } | CommandBody::ProvisionalEdit { .. });
        let is_idle = is_edit && change.changed.is_empty();
        let refused = match body {
            CommandBody::RecordRefusals { refusals } => refusals.clone(),
            _ => Vec::new(),
        };
        let accessed = match body {
            CommandBody::RecordAccesses { accesses } => accesses.clone(),
            _ => Vec::new(),
        };
        // Re-encrypting a secret cannot be rolled back: the secret is unchanged, and the old key is no longer used.
        let is_declared = !matches!(body, CommandBody::Reseal { .. }) && !body.is_operation();
        // Older nodes would put it into another chain, and compute other hashes.
        let is_by_controller = matches!(body, CommandBody::Edit { .. })
            && after.keeps_accesses()
            && command.origin.actor.starts_with("token/")
            && change.changed.iter().all(|it| {
                let mut versions = [&before, &after.config]
                    .into_iter()
                    .filter_map(|config| config.resource(it.kind, &it.name));
                it.kind.is_declarable()
                    && versions
                        .all(|it| it.labels().get(CONTROLLER_LABEL).is_some_and(keeps_no_edits))
            });
        Self {
            is_by_controller,
            note: command.note.clone(),
            named: body.named().filter(|_| !is_idle),
            refused,
            accessed,
            is_declared,
            ..Self::outside_log(change, "", before, after)
        }
    }

    /// Builds the event for a change that was made without a command.
    pub(crate) fn outside_log(
        change: Arc<Change>,
        action: &'static str,
        before: Config,
        after: &State,
    ) -> Self {
        Self {
            change,
            note: None,
            named: Some((action, String::new())),
            refused: Vec::new(),
            accessed: Vec::new(),
            is_declared: true,
            is_by_controller: false,
            is_kept: after.keeps_history(),
            before,
            after: after.config.clone(),
        }
    }

    /// Attaches the operator's note.
    pub(crate) fn noted(self, note: Option<String>) -> Self {
        Self { note, ..self }
    }

    /// Approximate memory use, counted in references to resources, because each state has its own tables of them.
    fn weight(&self) -> usize {
        let Config { certificates, policies, pools, sites, virtual_servers, .. } = &self.after;
        EVENT_WEIGHT
            + certificates.len()
            + policies.len()
            + pools.len()
            + sites.len()
            + virtual_servers.len()
    }
}

impl History {
    /// The retained changes, oldest first.
    pub fn records(&self) -> impl DoubleEndedIterator<Item = &Arc<Record>> {
        self.changes.records.iter()
    }

    /// The retained refused requests, oldest first.
    pub fn refusals(&self) -> impl DoubleEndedIterator<Item = &Arc<Record>> {
        self.refusals.records.iter()
    }

    /// The retained sign-ins and downloads, oldest first.
    pub fn accesses(&self) -> impl DoubleEndedIterator<Item = &Arc<Record>> {
        self.accesses.records.iter()
    }

    /// The retained changes by controllers, oldest first.
    pub fn controller_changes(&self) -> impl DoubleEndedIterator<Item = &Arc<Record>> {
        self.controllers.records.iter()
    }

    /// All records of the audit trail, one chain after the other.
    pub fn trail(&self) -> impl Iterator<Item = &Arc<Record>> {
        self.records()
            .chain(self.refusals())
            .chain(self.accesses())
            .chain(self.controller_changes())
    }

    /// The index of the newest record that was removed from any chain; 0 if none was.
    pub fn dropped_index(&self) -> u64 {
        let chains = [&self.changes, &self.refusals, &self.accesses, &self.controllers];
        chains.iter().map(|chain| chain.dropped_index).fold(0, u64::max)
    }

    /// The change that entry `index` made.
    pub fn record(&self, index: u64) -> Option<&Arc<Record>> {
        let records = &self.changes.records;
        let place = records.binary_search_by_key(&index, |record| record.index).ok()?;
        records.get(place)
    }

    /// The oldest index that can be rolled back to, or `None` if there is no history yet.
    pub fn oldest(&self) -> Option<u64> {
        self.oldest
    }

    /// Whether the history has not started yet.
    pub(crate) fn is_empty(&self) -> bool {
        self.oldest.is_none()
    }

    /// The heads of the chains as of entry `until`.
    pub fn heads(&self, until: u64) -> AuditHeads {
        let end = |chain: &Chain| {
            let newest = chain.records.iter().rev().find(|record| record.index <= until);
            newest.map_or((0, Digest::default()), |record| (record.index, record.sha256))
        };
        let (change, refusal) = (end(&self.changes), end(&self.refusals));
        let access = Some(end(&self.accesses)).filter(|(index, _)| *index > 0);
        AuditHeads {
            index: change.0,
            sha256: change.1.to_string(),
            refusals_index: refusal.0,
            refusals_sha256: refusal.1.to_string(),
            accesses_sha256: access.map(|(_, sha256)| sha256.to_string()),
        }
    }

    /// Verifies each record's hash, its link to the previous record, and its documents. This is slow.
    ///
    /// # Errors
    /// Returns the first record that fails verification.
    pub fn verify(&self) -> Result<(), AuditFault> {
        self.changes.verify()?;
        self.refusals.verify()?;
        self.controllers.verify()?;
        self.accesses.verify()
    }

    /// Adds the next applied entry to the history.
    pub(crate) fn follow(this: &mut Arc<Self>, event: &Event, record_writer: &mut RecordWriter) {
        let Event { change, note, named, refused, is_declared, is_kept, before, after, .. } = event;
        if !is_kept {
            // Discard the history: an older node's changes would be missing, and no rollback could cross that gap.
            if !this.is_empty() {
                *this = Arc::default();
            }
            return;
        }
        if this.is_empty() {
            *this = Arc::new(Self { oldest: Some(change.index), ..Self::default() });
        }
        let Some((action, subject)) = named else { return };
        let history = Arc::make_mut(this);
        let record = Record {
            index: change.index,
            at_ms: change.at_ms,
            origin: change.origin.clone(),
            note: note.clone(),
            action: (*action).to_owned(),
            subject: subject.clone(),
            refused: refused.clone(),
            accessed: event.accessed.clone(),
            ..Record::default()
        };
        if *action == ACCESSED {
            history.accesses.push(record.with_changes(&[], None, record_writer));
            let mut count: usize = history.accesses().map(|it| it.accessed.len().max(1)).sum();
            while count > ACCESSES_KEPT_MAX_COUNT
                && let Some(oldest) = history.accesses.pop()
            {
                count -= oldest.accessed.len().max(1);
            }
            return;
        }
        if *action == REFUSED {
            history.refusals.push(record.with_changes(&[], None, record_writer));
            while history.refusals.records.len() > REFUSALS_KEPT_MAX_COUNT {
                history.refusals.pop();
            }
            return;
        }
        if event.is_by_controller {
            let chain = &mut history.controllers;
            chain.push(record.with_hashes(&change.changed, (before, after), record_writer));
            while chain.records.len() > HISTORY_MAX_COUNT
                || (chain.bytes > HISTORY_MAX_BYTES / 8 && chain.records.len() > 1)
            {
                chain.pop();
            }
            return;
        }
        let configs = is_declared.then_some((before, after));
        history.changes.push(record.with_changes(&change.changed, configs, record_writer));
        history.trim_to(HISTORY_MAX_COUNT, HISTORY_MAX_BYTES);
    }

    /// Drops the oldest records beyond `max_count`, then strips the oldest documents to fit in `max_bytes`.
    fn trim_to(&mut self, max_count: usize, max_bytes: usize) {
        while self.changes.records.len() > max_count {
            let gone = self.changes.pop();
            self.oldest = self.oldest.max(gone.map(|record| record.index));
        }
        let mut place = 0;
        while self.changes.bytes > max_bytes && place < self.changes.records.len() {
            if let Some(index) = self.changes.shorten(place) {
                self.oldest = self.oldest.max(Some(index));
            }
            place += 1;
        }
    }
}

impl Chain {
    fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    fn push(&mut self, record: Record) {
        let record = record.chained(self.head);
        self.head = record.sha256;
        self.bytes += record.bytes();
        self.records.push_back(Arc::new(record));
    }

    fn pop(&mut self) -> Option<Arc<Record>> {
        let oldest = self.records.pop_front()?;
        self.dropped_index = oldest.index;
        self.bytes = self.bytes.saturating_sub(oldest.bytes());
        Some(oldest)
    }

    /// Strips the documents from the record at `place`. Returns its index if anything was removed.
    fn shorten(&mut self, place: usize) -> Option<u64> {
        let record = self.records.get_mut(place)?;
        let shorter = record.without_documents()?;
        self.bytes = self.bytes.saturating_sub(record.bytes()) + shorter.bytes();
        *record = Arc::new(shorter);
        Some(record.index)
    }

    fn verify(&self) -> Result<(), AuditFault> {
        let mut before: Option<&Record> = None;
        for record in &self.records {
            let fault = |why: &str| AuditFault { index: record.index, why: why.to_owned() };
            if before.is_some_and(|before| before.sha256 != record.previous_sha256) {
                return Err(fault("its hash does not link to the previous entry"));
            }
            record.verify().map_err(fault)?;
            before = Some(record);
        }
        match before {
            Some(newest) if newest.sha256 != self.head => {
                Err(AuditFault { index: newest.index, why: "later entries are missing".to_owned() })
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;

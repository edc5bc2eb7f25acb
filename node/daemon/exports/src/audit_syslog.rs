//! Exports the audit trail to a syslog receiver (RFC 5424) over UDP, TCP or TLS.
//!
//! ```text
//! history:  ─────────┬──────────────┬───────────────┬─────────►
//!               checkpoint      delivered          sent
//!              (replicated)   (sent 10 s ago, and no error since)
//! ```
//!
//! The leader sends the entries. Syslog has no acknowledgments, so delivery is at least once: a new connection resumes
//! from `delivered`, and a new leader from the checkpoint. Receivers can recognize duplicates by the entry's index.
//!
//! Invariant: the receiver never blocks a write to the store. The backlog is the history, which is bounded.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ballast_api::AuditExport;
use ballast_clock::now_ms;
use ballast_model::history::AuditEntry;
use ballast_model::{Command, CommandBody, Origin};
use ballast_raft_store::{History, Store};
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::families::{self, FamilyDescription};
use ballastd_config::SyslogReceiver;
use chrono::{DateTime, SecondsFormat};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::connection::{ACK_TIMEOUT_MS, Connection};

mod connection;

/// Interval between checks for new entries and for leadership.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Interval between a follower's checks of the backlog.
const FOLLOWER_INTERVAL: Duration = Duration::from_secs(5);
/// Shortest interval between checkpoints. None is written while nothing new was delivered.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);
/// Timeout for connecting to the receiver, and for sending one message.
const SEND_LIMIT: Duration = Duration::from_secs(10);
/// The initial retry delay. It doubles after each failure, up to the maximum.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// An entry counts as delivered once the connection has stayed up for this long after it was sent.
const CONFIRMATION_DELAY: Duration = Duration::from_millis(ACK_TIMEOUT_MS as u64 + 2_000);
/// How far back an export without a checkpoint starts, in ms.
const REPEATED_MS: u64 = 60_000;
/// How long the status reports lost entries, in ms.
const LOSS_REPORTED_MS: u64 = 24 * 60 * 60 * 1_000;
/// The action of the message that tells the receiver about lost entries.
const ENTRIES_LOST: &str = "entries_lost";
/// The maximum message size, in bytes. Syslog daemons accept 8 KiB by default.
const MESSAGE_MAX_BYTES: usize = 8 * 1024;
/// Facility "log audit" (RFC 5424 §6.2.1) with the severities "notice" and "warning".
const DONE_PRIORITY: u8 = 13 * 8 + 5;
const REFUSED_PRIORITY: u8 = 13 * 8 + 4;

/// The state of the export on this node, for the status and the metrics. Clones share it.
#[derive(Clone, Default)]
pub struct ExportStatus(Arc<Mutex<Option<AuditExport>>>);

impl ExportStatus {
    /// Returns `None` if this node has no receiver.
    pub fn get(&self) -> Option<AuditExport> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Writes the export's metrics.
    pub fn write_metrics(&self, metrics: &mut Metrics) {
        let export = self.get();
        let mut write = |family: &'static FamilyDescription, value: fn(&AuditExport) -> u64| {
            let mut family = metrics.family(family);
            if let Some(export) = &export {
                family.sample(&[], value(export));
            }
        };
        write(families::AUDIT_EXPORT_FAILING, |export| export.error.is_some().into());
        write(families::AUDIT_EXPORT_PENDING, |export| export.pending_count);
        write(families::AUDIT_EXPORT_LOST, |export| export.lost.is_some().into());
        write(families::AUDIT_EXPORT_LAG, |export| export.lag_s);
    }
}

/// Sends the trail while this node leads, and tracks the backlog while it does not, until `stop`.
pub async fn follow(
    store: Store,
    receiver: SyslogReceiver,
    status: ExportStatus,
    stop: CancellationToken,
) {
    let exporter = Exporter { store, receiver, status, loss: Mutex::default() };
    // Cancel-safe: the next leader resumes from the checkpoint.
    stop.run_until_cancelled(async {
        loop {
            exporter.stand_by().await;
            exporter.lead().await;
        }
    })
    .await;
}

struct Exporter {
    store: Store,
    receiver: SyslogReceiver,
    status: ExportStatus,
    loss: Mutex<Option<Loss>>,
}

/// Entries that were removed from the history before they were sent.
#[derive(Clone, Copy)]
struct Loss {
    first_index: u64,
    last_index: u64,
    seen_at_ms: u64,
}

impl Exporter {
    /// Returns when this node leads.
    async fn stand_by(&self) {
        let mut next_check = Instant::now();
        while !self.leads() {
            if Instant::now() >= next_check {
                next_check = Instant::now() + FOLLOWER_INTERVAL;
                let history = self.store.history().await;
                let checkpoint = self.checkpoint();
                self.publish(&history, checkpoint.unwrap_or(u64::MAX), None);
                // The leader may lack the setting: entries from now on must still be exported eventually.
                if checkpoint.is_none() && self.store.status().has_quorum {
                    self.save(first_index(&history, now_ms())).await;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns when this node no longer leads.
    async fn lead(&self) {
        // The previous leader's last checkpoint may not be applied yet; without it, more is sent twice.
        let _applied = self.store.read_barrier().await;
        let history = self.store.history().await;
        let start = self.checkpoint().unwrap_or_else(|| first_index(&history, now_ms()));
        drop(history);
        let mut progress = Progress::new(start);
        let mut pause = PAUSE_MIN;
        while self.leads() {
            self.save_if_due(&mut progress).await;
            let started = Instant::now();
            let Err(error) = self.session(&mut progress).await else { return };
            progress.rewind();
            let error = error.to_string();
            if self.status.get().and_then(|status| status.error).as_ref() != Some(&error) {
                let (host, port) = (&self.receiver.host, self.receiver.port);
                tracing::warn!(
                    error,
                    host,
                    port,
                    "cannot send the audit trail to syslog; retrying"
                );
            }
            let history = self.store.history().await;
            self.check_loss(&history, progress.sent);
            self.publish(&history, progress.sent, Some(error));
            drop(history);
            if started.elapsed() > SEND_LIMIT + PAUSE_MAX {
                pause = PAUSE_MIN;
            }
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
    }

    /// Sends entries over one connection until this node no longer leads.
    async fn session(&self, progress: &mut Progress) -> io::Result<()> {
        let mut connection = timeout(SEND_LIMIT, Connection::open(&self.receiver)).await??;
        while self.leads() {
            let history = self.store.history().await;
            if let Some(loss) = self.check_loss(&history, progress.sent) {
                let message = message(loss.entry(self.store.node_name()), self.store.node_name());
                timeout(SEND_LIMIT, connection.send(&message)).await??;
            }
            for (index, entries) in entries_after(&history, progress.sent) {
                for entry in entries {
                    let message = message(entry, self.store.node_name());
                    timeout(SEND_LIMIT, connection.send(&message)).await??;
                }
                progress.sent(index, Instant::now());
            }
            let watched_from = Instant::now();
            // With TLS 1.3, a receiver rejects the client certificate only after the handshake.
            connection.watch(POLL_INTERVAL).await?;
            progress.connection_was_up(watched_from);
            self.publish(&history, progress.sent, None);
            self.save_if_due(progress).await;
        }
        Ok(())
    }

    /// The entries after `sent` that the history has removed, if any. The status reports them from now on.
    fn check_loss(&self, history: &History, sent: u64) -> Option<Loss> {
        let last_index = Some(history.dropped_index()).filter(|index| *index > sent)?;
        let loss = Loss { first_index: sent + 1, last_index, seen_at_ms: now_ms() };
        let known = self.loss.lock().unwrap_or_else(PoisonError::into_inner).replace(loss);
        if known.is_none_or(|known| known.first_index != loss.first_index) {
            tracing::error!(
                after_index = sent,
                "audit entries expired from the history before they were sent to syslog"
            );
        }
        Some(loss)
    }

    fn leads(&self) -> bool {
        let status = self.store.status();
        status.leader_id == Some(self.store.node_id()) && status.has_quorum
    }

    fn checkpoint(&self) -> Option<u64> {
        self.store.snapshot().state.cluster.audit_exported_index
    }

    async fn save_if_due(&self, progress: &mut Progress) {
        let is_due = progress.saved_at.is_none_or(|at| at.elapsed() >= CHECKPOINT_INTERVAL);
        if is_due
            && self.checkpoint() != Some(progress.delivered)
            && self.save(progress.delivered).await
        {
            progress.saved_at = Some(Instant::now());
        }
    }

    /// Proposes a checkpoint. Returns false without doing so while a node of an older version could not read it.
    async fn save(&self, index: u64) -> bool {
        if !self.store.snapshot().state.keeps_audit_export() {
            return false;
        }
        let actor = format!("node/{}", self.store.node_name());
        let origin = Origin { actor, ..Origin::default() };
        let command = Command::new(origin, now_ms(), CommandBody::NoteAuditExport { index });
        if let Err(error) = self.store.propose(command).await {
            tracing::debug!(%error, "cannot save the audit export checkpoint");
        }
        true
    }

    /// Reports the entries after `index` as pending.
    fn publish(&self, history: &History, index: u64, error: Option<String>) {
        let pending = || history.trail().filter(|it| it.index > index);
        let oldest_ms = pending().map(|record| record.at_ms).min();
        let SyslogReceiver { host, port, .. } = &self.receiver;
        let loss = *self.loss.lock().unwrap_or_else(PoisonError::into_inner);
        let loss = loss.filter(|loss| now_ms() < loss.seen_at_ms + LOSS_REPORTED_MS);
        let export = AuditExport {
            lost: loss.map(|loss| (loss.first_index, loss.last_index)),
            receiver: match host.contains(':') {
                true => format!("[{host}]:{port}"),
                false => format!("{host}:{port}"),
            },
            pending_count: pending()
                .map(|record| (record.refused.len() + record.accessed.len()).max(1) as u64)
                .sum(),
            lag_s: oldest_ms.map_or(0, |at_ms| now_ms().saturating_sub(at_ms) / 1_000),
            error,
        };
        *self.status.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(export);
    }
}

impl Loss {
    /// The notice for the receiver. It is not part of the trail, and has the index of the last lost entry.
    fn entry(self, node: &str) -> AuditEntry {
        AuditEntry {
            index: self.last_index,
            at_ms: self.seen_at_ms,
            origin: Origin { actor: format!("node/{node}"), ..Origin::default() },
            action: ENTRIES_LOST.to_owned(),
            subject: format!("{}-{}", self.first_index, self.last_index),
            ..AuditEntry::default()
        }
    }
}

/// The leader's position in the audit trail.
struct Progress {
    /// The receiver has the entries up to this one.
    delivered: u64,
    /// Entries up to this one were sent.
    sent: u64,
    /// The send time and index of each entry between `delivered` and `sent`.
    unconfirmed: VecDeque<(Instant, u64)>,
    /// When the last checkpoint was proposed.
    saved_at: Option<Instant>,
}

impl Progress {
    fn new(delivered: u64) -> Self {
        Self { delivered, sent: delivered, unconfirmed: VecDeque::new(), saved_at: None }
    }

    fn sent(&mut self, index: u64, at: Instant) {
        self.sent = index;
        self.unconfirmed.push_back((at, index));
    }

    fn connection_was_up(&mut self, at: Instant) {
        while let Some((sent_at, index)) = self.unconfirmed.front()
            && at.duration_since(*sent_at) >= CONFIRMATION_DELAY
        {
            self.delivered = *index;
            self.unconfirmed.pop_front();
        }
    }

    /// Rewinds to the last delivered entry after the connection broke.
    fn rewind(&mut self) {
        self.sent = self.delivered;
        self.unconfirmed.clear();
    }
}

/// The entry after which an export without a checkpoint starts: the last one that is older than a minute.
fn first_index(history: &History, now_ms: u64) -> u64 {
    let records = || history.trail();
    // Clocks can differ between nodes, so send everything from the first recent entry on, whatever its timestamp.
    let new = records().filter(|record| record.at_ms.saturating_add(REPEATED_MS) >= now_ms);
    match new.map(|record| record.index).min() {
        Some(first) => first.saturating_sub(1),
        None => records().map(|record| record.index).max().unwrap_or(0),
    }
}

/// The audit entries after `index`, in order.
fn entries_after(history: &History, index: u64) -> Vec<(u64, Vec<AuditEntry>)> {
    let records = history.trail();
    let newer = records.filter(|record| record.index > index);
    let mut found: Vec<_> = newer.map(|record| (record.index, record.audit_entries())).collect();
    found.sort_by_key(|(index, _)| *index);
    found
}

/// Formats an entry as an RFC 5424 message with a JSON body. A long list of changed resources is truncated to fit.
fn message(mut entry: AuditEntry, node: &str) -> String {
    let is_warning = entry.refusal.is_some() || entry.action == ENTRIES_LOST;
    let priority = if is_warning { REFUSED_PRIORITY } else { DONE_PRIORITY };
    let at = i64::try_from(entry.at_ms).ok().and_then(DateTime::from_timestamp_millis);
    let at = at.unwrap_or_default().to_rfc3339_opts(SecondsFormat::Millis, true);
    let head = format!("<{priority}>1 {at} {node} ballastd {} audit - ", std::process::id());
    loop {
        let text = serde_json::to_string(&entry).unwrap_or_default();
        if head.len() + text.len() <= MESSAGE_MAX_BYTES || entry.changed.is_empty() {
            return head + &text;
        }
        entry.changed.truncate(entry.changed.len() / 2);
    }
}

#[cfg(test)]
mod tests;

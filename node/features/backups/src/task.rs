//! Creates the backups that are due, and deletes old ones.
//!
//! Invariant: a backup is deleted only while `kept_count` newer ones exist, of which the latest is current and
//! has been read by this node.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ballast_api::base::blocking::off_runtime;
use ballast_api::context::app::App;
use ballast_clock::now_ms;
use ballast_model::Message;
use ballast_model::backup_schedule::{BackupScheduleStatus, ScheduledBackup};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep_until};

use crate::destination::{Destination, is_from_the_future};
use crate::turns::Turns;
use crate::{Schedule, secrets};

const MINUTE_MS: u64 = 60_000;
/// The destination is listed at least this often, which finds deleted files, revoked keys and a changed clock.
const HOUR_MS: u64 = 60 * MINUTE_MS;
const RETRY_MS: u64 = 5 * MINUTE_MS;
/// A node without a quorum goes last, because its configuration may be out of date.
const WITHOUT_QUORUM_MS: u64 = 15 * MINUTE_MS;

/// One backup is encrypted at a time, because deriving a key from a passphrase takes 64 MiB.
static ENCRYPTION: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

#[derive(Default)]
pub(crate) struct Scheduler {
    /// The enabled schedules, each with the time of its next check.
    entries: Mutex<BTreeMap<String, (BackupScheduleStatus, Instant)>>,
    /// Each schedule is checked on its own, so that a destination that hangs delays no other.
    turns: Turns<String>,
}

/// What starts a check.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trigger {
    Timer,
    /// Creates a backup even if none is due.
    Manual,
}

#[derive(Clone, Copy)]
struct Check {
    trigger: Trigger,
    /// How long this node leaves a backup to the others.
    delay_ms: u64,
    /// When the latest backup of the previous check was created. None if that check failed.
    verified_at_ms: Option<u64>,
}

impl Scheduler {
    pub(crate) fn statuses(&self) -> Vec<BackupScheduleStatus> {
        self.entries().values().map(|(status, _)| status.clone()).collect()
    }

    pub(crate) async fn run(&self, app: &App) {
        let (mut snapshots, mut checks) = (app.store.watch(), FuturesUnordered::new());
        loop {
            snapshots.mark_unchanged();
            let (now, next) = (Instant::now(), self.next(app));
            // A manual backup that fails brings the next check forward.
            let latest = now + Duration::from_millis(RETRY_MS);
            let wake_at = next.as_ref().map(|(at, _)| latest.min(*at));
            if let Some((_, schedule)) = next.filter(|(at, _)| *at <= now) {
                // The check sets the real time when it ends.
                if let Some((_, at)) = self.entries().get_mut(&schedule.name) {
                    *at = now + Duration::from_millis(HOUR_MS);
                }
                checks.push(async move { self.check(app, &schedule, Trigger::Timer).await });
                continue;
            }
            // Checks stay in `checks` when another branch wins. Their outcome is in the status.
            tokio::select! {
                changed = snapshots.changed() => if changed.is_err() { return },
                Some(_) = checks.next() => {}
                () = sleep_until(wake_at.unwrap_or(latest)), if wake_at.is_some() => {}
            }
        }
    }

    /// Brings the destination up to date, records the outcome, and returns the backups that are there.
    pub(crate) async fn check(
        &self,
        app: &App,
        schedule: &Schedule,
        trigger: Trigger,
    ) -> Result<Vec<ScheduledBackup>, Message> {
        let _turn = self.turns.take(schedule.name.clone()).await;
        // This also waits for the latest changes. After a start, they may replace the keys, destination or retention.
        let has_quorum = app.store.read_barrier().await.is_ok();
        let revision =
            app.snapshot().state.config.backup_schedules.get(&schedule.name).map(|it| it.revision);
        if revision != Some(schedule.revision) && trigger == Trigger::Timer {
            return Ok(Vec::new());
        }
        let delay_ms = if schedule.spec.s3.is_some() { turn_ms(app, has_quorum) } else { 0 };
        let mut found = None;
        let previous = self.entries().get(&schedule.name).map(|it| it.0.clone());
        let verified_at_ms =
            previous.filter(|it| it.error.is_none()).and_then(|it| it.newest_at_ms);
        let check = Check { trigger, delay_ms, verified_at_ms };
        let result = update(app, schedule, check, &mut found).await;
        if let Err(error) = &result {
            tracing::error!(
                schedule = schedule.name,
                error = error.text,
                "a scheduled backup has failed"
            );
        }
        if let Some((status, next)) = self.entries().get_mut(&schedule.name)
            && status.revision == schedule.revision
        {
            if let Some(backups) = &found {
                *status = status_of(schedule, backups);
            }
            // While the backup is left to the others, this finds it soon after one of them has stored it.
            let limit_ms = (status.due_at_ms.saturating_sub(now_ms()) + MINUTE_MS).min(HOUR_MS);
            let mut wait_ms =
                (status.due_at_ms + delay_ms).saturating_sub(now_ms()).clamp(1_000, limit_ms);
            if let Err(error) = result.clone() {
                (status.error, status.error_key, wait_ms) = (Some(error.text), error.key, RETRY_MS);
            }
            *next = Instant::now() + Duration::from_millis(wait_ms);
        }
        result.map(|()| found.unwrap_or_default())
    }

    /// Follows the configuration, and returns the schedule to check next, with the time.
    fn next(&self, app: &App) -> Option<(Instant, Schedule)> {
        let (snapshot, mut entries) = (app.snapshot(), self.entries());
        let schedules = &snapshot.state.config.backup_schedules;
        entries.retain(|name, (status, _)| {
            schedules.get(name).is_some_and(|it| it.revision == status.revision)
        });
        let times = schedules.iter().filter(|it| it.spec.enabled).map(|schedule| {
            // Nothing is known to be late before the first check.
            let unchecked =
                || BackupScheduleStatus { due_at_ms: now_ms(), ..status_of(schedule, &[]) };
            let entry = entries.entry(schedule.name.clone());
            (entry.or_insert_with(|| (unchecked(), Instant::now())).1, schedule)
        });
        times.min_by_key(|(at, _)| *at).map(|(at, schedule)| (at, Schedule::clone(schedule)))
    }

    fn entries(&self) -> MutexGuard<'_, BTreeMap<String, (BackupScheduleStatus, Instant)>> {
        self.entries.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// `found` gets the backups that exist afterward, even after an error, unless they could not be listed.
async fn update(
    app: &App,
    schedule: &Schedule,
    Check { trigger, delay_ms, verified_at_ms }: Check,
    found: &mut Option<Vec<ScheduledBackup>>,
) -> Result<(), Message> {
    let (spec, destination) = (&schedule.spec, Destination::of(app, schedule)?);
    let backups = found.insert(destination.list().await?);
    backups.retain(|it| !is_from_the_future(it));
    if trigger == Trigger::Manual || status_of(schedule, backups).due_at_ms + delay_ms <= now_ms() {
        let lock = secrets::lock(spec, &secrets::open(app.store.keys(), spec)?);
        let (turn, store, at_ms) = (ENCRYPTION.lock().await, app.store.clone(), now_ms());
        let bytes = off_runtime(move || ballast_api::back_up(&store, &lock)).await;
        drop(turn);
        let backup = destination.write(at_ms, bytes.map_err(|it| it.to_message())?).await?;
        tracing::info!(schedule = schedule.name, file = backup.file, "created a backup");
        backups.insert(0, backup);
    } else if let Some(latest) = backups.first()
        && verified_at_ms != Some(latest.created_at_ms)
    {
        // A file that is listed but cannot be read must not pass for a backup, whichever node has stored it.
        destination.read(latest).await?;
    }
    // A node that is cut off from the cluster may not know that a bucket's retention was raised.
    if delay_ms < WITHOUT_QUORUM_MS && now_ms() < status_of(schedule, backups).due_at_ms {
        while let Some(oldest) = backups.iter().skip(spec.kept_count as usize).next_back() {
            destination.delete(oldest).await?;
            backups.pop();
        }
    }
    Ok(())
}

/// How long this node leaves a backup to the others.
fn turn_ms(app: &App, has_quorum: bool) -> u64 {
    let id = app.store.node_id();
    let rank = app.snapshot().state.config.nodes.iter().filter(|it| it.spec.node_id <= id).count();
    let delay_ms = rank.min(20) as u64 * MINUTE_MS / 2;
    match has_quorum {
        true if app.store.status().leader_id == Some(id) => 0,
        true => delay_ms,
        false => WITHOUT_QUORUM_MS + delay_ms,
    }
}

/// A changed schedule is due at once, which tests its destination and puts its new keys to use.
fn status_of(schedule: &Schedule, backups: &[ScheduledBackup]) -> BackupScheduleStatus {
    let newest_at_ms = backups.first().map(|it| it.created_at_ms);
    let interval_ms = u64::from(schedule.spec.interval_h) * HOUR_MS;
    let due_at_ms = newest_at_ms.map_or_else(now_ms, |it| it + interval_ms);
    let is_changed = newest_at_ms.is_none_or(|it| it < schedule.updated_at_ms);
    BackupScheduleStatus {
        name: schedule.name.clone(),
        revision: schedule.revision,
        count: backups.len(),
        newest_at_ms,
        due_at_ms: if is_changed { due_at_ms.min(schedule.updated_at_ms) } else { due_at_ms },
        ..BackupScheduleStatus::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_is_due_after_a_change_and_then_at_the_interval() {
        let text = r#"{"name": "a", "uid": "u", "revision": 1, "created_at_ms": 1, "updated_at_ms": 500,
            "spec": {"interval_h": 2}}"#;
        let schedule: Schedule = serde_json::from_str(text).unwrap();
        let due = |newest: Option<u64>| {
            let newest =
                newest.map(|created_at_ms| ScheduledBackup { file: String::new(), created_at_ms });
            status_of(&schedule, newest.as_slice()).due_at_ms
        };
        assert_eq!([None, Some(499), Some(600)].map(due), [500, 500, 600 + 2 * HOUR_MS]);
    }
}

//! Sign-ins, downloads of secrets and cache purges, on their way into the audit trail.
//!
//! Invariant: none of them depends on a quorum, and a flood takes a bounded part of memory and of the log. Within a
//! budget each is committed before its response; beyond it, or without a quorum, they are committed in batches.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::history::Access;
use ballast_model::limits::ACCESS_MAX_COUNT;
use ballast_model::{Command, CommandBody, Origin, Outcome, Role};
use tokio::time::{Instant, timeout};

use crate::base::failure::Answer;
use crate::context::app::App;
use crate::context::call::Call;
use crate::context::refusals::{OTHERS, network_of};

const SIGN_IN: &str = "sign_in";
const PURGE: &str = "purge_cache";
const BAN: &str = "ban";
const UNBAN: &str = "unban";
const WRITE_SHARED: &str = "write_shared";
/// The action of a backup's download.
pub const BACKUP: &str = "download_backup";
pub(crate) const SUPPORT_BUNDLE: &str = "download_support_bundle";

/// The budget of log entries that are written at once: this many in a burst, then one for each interval.
const BURST_COUNT: u32 = 30;
const INTERVAL: Duration = Duration::from_secs(60);
/// How long a response waits for its entry.
const RESPONSE_WAIT: Duration = Duration::from_secs(1);
/// Most distinct entries up to which sign-ins and purges are listed one by one, which leaves room for downloads.
const SIGN_IN_MAX_COUNT: usize = ACCESS_MAX_COUNT - 100;
/// The same for downloads. The remaining places are for the counts of all others, one for each action and role.
const DOWNLOAD_MAX_COUNT: usize = ACCESS_MAX_COUNT - 16;

/// What this node has served and the log does not hold yet.
#[derive(Default)]
pub(crate) struct Accesses(Mutex<Pending>);

#[derive(Default)]
struct Pending {
    entries: BTreeMap<Key, Access>,
    /// When the budget is whole again.
    refilled_at: Option<Instant>,
}

/// What makes accesses the same: action, subject, role, actor and network.
type Key = (String, String, Role, String, String);

/// Records that `user` has signed in.
pub(crate) async fn signed_in(call: &Call, user: &str, role: Role) {
    record(call, SIGN_IN, "", Origin { actor: user.to_owned(), ..call.origin() }, role).await;
}

/// Records that the caller gets a [`BACKUP`] or a support bundle.
pub async fn downloaded(call: &Call, action: &str) {
    let role = call.caller.as_ref().map(|caller| caller.role).unwrap_or_default();
    record(call, action, "", call.origin(), role).await;
}

/// Appends the caller's note to the subject of an entry.
pub fn with_note(call: &Call, subject: String) -> Answer<String> {
    Ok(call.reason()?.map(|note| format!("{subject} ({note})")).unwrap_or(subject))
}

/// Records that the caller has purged `subject` from the cache.
pub async fn purged(call: &Call, subject: &str) {
    let role = call.caller.as_ref().map(|caller| caller.role).unwrap_or_default();
    record(call, PURGE, subject, call.origin(), role).await;
}

/// Records that the caller has written to the shared table of `script`.
pub async fn wrote_shared(call: &Call, script: &str) {
    let role = call.caller.as_ref().map(|caller| caller.role).unwrap_or_default();
    record(call, WRITE_SHARED, script, call.origin(), role).await;
}

/// Records that the caller has banned a network, or lifted its ban if `duration_s` is 0.
pub async fn banned(call: &Call, subject: &str, duration_s: u32) {
    let role = call.caller.as_ref().map(|caller| caller.role).unwrap_or_default();
    record(call, if duration_s == 0 { UNBAN } else { BAN }, subject, call.origin(), role).await;
}

/// Commits all that is pending. What can't be committed now is kept for the next time.
pub async fn commit(app: &App) {
    if !app.snapshot().state.keeps_accesses() {
        return;
    }
    let accesses = app.state::<Accesses>().take();
    if accesses.is_empty() {
        return;
    }
    let origin = Origin { actor: format!("node/{}", app.store.node_name()), ..Origin::default() };
    let body = CommandBody::RecordAccesses { accesses: accesses.clone() };
    match app.store.propose(Command::new(origin, now_ms(), body)).await {
        Ok(Outcome::Applied { .. } | Outcome::Replayed { .. }) => {}
        Ok(Outcome::Rejected { rejection }) => {
            tracing::warn!(%rejection, "sign-ins and downloads are missing from the audit trail");
        }
        Err(error) => {
            tracing::debug!(%error, "recording sign-ins and downloads failed; will retry");
            accesses.into_iter().for_each(|access| app.state::<Accesses>().add(access));
        }
    }
}

async fn record(call: &Call, action: &str, subject: &str, origin: Origin, role: Role) {
    let (app, now_ms) = (Arc::clone(&call.app), now_ms());
    let mut access = Access::default();
    (access.action, access.node) = (action.to_owned(), app.store.node_name().to_owned());
    (access.origin, access.role, access.count) = (origin, role, 1);
    (access.first_at_ms, access.last_at_ms) = (now_ms, now_ms);
    subject.clone_into(&mut access.subject);
    let Origin { actor, source, request_id } = &access.origin;
    let role = role.as_str();
    let subject = Some(subject).filter(|it| !it.is_empty());
    tracing::info!(target: "audit", action, actor, role, source, request_id, subject, "access granted");
    app.state::<Accesses>().add(access);
    if app.store.status().has_quorum && app.state::<Accesses>().spend(Instant::now()) {
        let committing = call.app.writes.spawn(async move {
            app.writes_cut.run_until_cancelled(commit(&app)).await;
        });
        // If it takes longer, the task continues by itself.
        let _committed = timeout(RESPONSE_WAIT, committing).await;
    }
}

impl Accesses {
    pub(crate) fn is_empty(&self) -> bool {
        self.pending().entries.is_empty()
    }

    fn pending(&self) -> MutexGuard<'_, Pending> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self, mut access: Access) {
        let entries = &mut self.pending().entries;
        let is_frequent =
            [SIGN_IN, PURGE, WRITE_SHARED, BAN, UNBAN].contains(&access.action.as_str());
        let max_count = if is_frequent { SIGN_IN_MAX_COUNT } else { DOWNLOAD_MAX_COUNT };
        if entries.len() >= max_count && !entries.contains_key(&key(&access)) {
            access.origin = Origin { actor: OTHERS.to_owned(), ..Origin::default() };
            access.subject.clear();
        }
        match entries.get_mut(&key(&access)) {
            Some(known) => {
                known.count = known.count.saturating_add(access.count);
                known.first_at_ms = known.first_at_ms.min(access.first_at_ms);
                known.last_at_ms = known.last_at_ms.max(access.last_at_ms);
            }
            None => drop(entries.insert(key(&access), access)),
        }
    }

    fn take(&self) -> Vec<Access> {
        let entries = std::mem::take(&mut self.pending().entries);
        let mut accesses: Vec<_> = entries.into_values().collect();
        accesses.sort_by_key(|access| access.first_at_ms);
        accesses
    }

    /// Takes one log entry from the budget, if there is one left.
    fn spend(&self, now: Instant) -> bool {
        let mut pending = self.pending();
        let refilled_at = pending.refilled_at.map_or(now, |at| at.max(now)) + INTERVAL;
        let is_within = refilled_at <= now + INTERVAL * BURST_COUNT;
        if is_within {
            pending.refilled_at = Some(refilled_at);
        }
        is_within
    }
}

fn key(access: &Access) -> Key {
    let Origin { actor, source, .. } = &access.origin;
    (access.action.clone(), access.subject.clone(), access.role, actor.clone(), network_of(source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_of_sign_ins_is_bounded_and_hides_no_download() {
        let accesses = Accesses::default();
        let add = |action: &str, actor: String| {
            let mut access = Access::default();
            (access.action, access.origin.actor, access.count) = (action.to_owned(), actor, 1);
            accesses.add(access);
        };
        (0..10_000).for_each(|number| add(SIGN_IN, format!("u{number}")));
        (0..3).for_each(|_| add(BACKUP, "ann".to_owned()));
        (0..10_000).for_each(|number| add(SUPPORT_BUNDLE, format!("u{number}")));
        let taken = accesses.take();
        assert!(taken.len() <= ACCESS_MAX_COUNT);
        assert_eq!(taken.iter().map(|access| access.count).sum::<u64>(), 20_003);
        let backup = taken.iter().find(|access| access.action == BACKUP).unwrap();
        assert_eq!((backup.origin.actor.as_str(), backup.count), ("ann", 3));

        let now = Instant::now();
        let spent = |at| (0..1_000).map(|_| u32::from(accesses.spend(at))).sum::<u32>();
        assert_eq!((spent(now), spent(now + INTERVAL)), (BURST_COUNT, 1));
    }
}

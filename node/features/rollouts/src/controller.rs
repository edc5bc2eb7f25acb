//! Advances rollouts and rolls them back, on the leader.
//!
//! Invariant: a decision is stored only if its site has not changed since the measurement began.

use std::time::Duration;

use ballast_api::context::app::App;
use ballast_clock::now_ms;
use ballast_model::spec::site::rollout::{Rollout, RolloutState};
use ballast_model::{
    AnyDraft, Command, CommandBody, Edit, Kind, Origin, Outcome, Precondition, Rejection, State,
};
use futures_util::future::join_all;
use tokio::time::{MissedTickBehavior, interval};

use crate::analysis::{
    HANGING_MAX_S, Sample, Verdict, decide, decide_step, failure_alone, failure_in_cache,
};
use crate::windows::{Report, gather};
use crate::{Rollouts, Site, rollouts};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Follows the steps on every node. It sleeps while no rollout is active.
pub(crate) async fn run(app: &App) {
    let (mut snapshots, mut checks) = (app.store.watch(), interval(CHECK_INTERVAL));
    checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        let snapshot = snapshots.borrow_and_update().clone();
        let config = &snapshot.state.config;
        app.features.get::<Rollouts>().windows.iter().for_each(|it| it.follow(config));
        let active: Vec<_> = rollouts(config).filter(|(_, it)| it.state.is_active()).collect();
        // Cancel-safe: both branches only wait. The timer comes first, so that frequent writes cannot starve it.
        tokio::select! {
            biased;
            _ = checks.tick(), if !active.is_empty() => {}
            changed = snapshots.changed() => if changed.is_ok() { continue } else { return },
        }
        if app.store.status().leader_id == Some(app.store.node_id()) {
            join_all(active.into_iter().map(|(site, rollout)| check(app, site, rollout))).await;
        }
    }
}

async fn check(app: &App, site: &Site, rollout: &Rollout) {
    let Some(mut report) = gather(app, site, rollout).await else { return };
    report.is_ready &= unconfirmed_change(&app.snapshot().state, &rollout.settings.pool).is_none();
    let Some((next, reason)) = next(rollout, &report) else { return };
    let (pool, state, percent) = (&rollout.settings.pool, next.state.as_str(), next.percent());
    let mut draft = site.to_draft();
    draft.spec.set_rollout(next, now_ms());
    let edit =
        Edit::put(AnyDraft::Site(draft), &site.uid).only_if(Precondition::Revision(site.revision));
    let origin = Origin { actor: format!("node/{}", app.store.node_name()), ..Origin::default() };
    let mut command = Command::new(origin, now_ms(), CommandBody::Edit { edits: vec![edit] });
    command.note = Some(format!("rollout to {pool} is at {percent}%: {reason}"));
    let site = &site.name;
    // The next check tries again.
    match app.store.propose(command).await {
        Ok(Outcome::Rejected { rejection: Rejection::RevisionMismatch { .. } }) => {}
        Ok(Outcome::Rejected { rejection }) => {
            tracing::warn!(site, %rejection, "cannot change a rollout");
        }
        Ok(_) => tracing::info!(site, pool, state, percent, reason, "changed a rollout"),
        Err(error) => tracing::warn!(site, %error, "cannot change a rollout"),
    }
}

/// An unconfirmed change to the canary's pool. Its rollback would replace the version that the rollout has checked.
pub(crate) fn unconfirmed_change(state: &State, pool: &str) -> Option<u64> {
    let mut changes = state.cluster.provisional.iter();
    let change = changes.find(|it| it.touched().any(|it| it.kind == Kind::Pool && it.name == pool));
    change.map(|it| it.index)
}

/// The next state of `rollout` and the reason for it, unless it stays as it is.
fn next(rollout: &Rollout, report: &Report) -> Option<(Rollout, &'static str)> {
    let mut next = rollout.clone();
    if rollout.state == RolloutState::Preparing {
        // By then, every node that responds has seen the rollout and reports on the canary.
        // Requests that still hang from an earlier attempt would count against this one.
        let wait_s = if report.waiting_counts[1] > 0 { HANGING_MAX_S + 1 } else { 1 };
        let is_ready = report.is_ready && report.sample.duration_s >= wait_s;
        return is_ready.then(|| (next.advanced(), "the canary has an available member"));
    }
    let failure = |it: Sample| {
        let alone = failure_alone(&rollout.settings, rollout.percent(), &it, &report.earlier);
        let in_cache = || Some((Verdict::TooManyErrors, failure_in_cache(&rollout.settings, &it)?));
        alone.map(|verdict| (verdict, it)).or_else(in_cache)
    };
    let (verdict, evidence) =
        failure(report.sample).or_else(|| failure(report.recent)).unwrap_or_else(|| {
            decide_step(&rollout.settings, [&report.sample, &report.recent, &report.incidents])
        });
    let comparison = next.comparison.insert(evidence.comparison());
    comparison.is_canary_down = report.is_down;
    comparison.is_canary_slow = verdict == Verdict::TooSlow;
    let rolled_back = next.clone().with_state(RolloutState::RolledBack);
    // A stalled response looks like a stream until it times out.
    let has_timeouts = report.sample.duration_s > 2 * HANGING_MAX_S;
    let unfinished = if has_timeouts {
        [report.waiting_counts; 2]
    } else {
        [report.waiting_counts, report.open_counts]
    };
    let moved_count = report.inherited_count.saturating_sub(report.waiting_counts[0]);
    let must_wait =
        unfinished.into_iter().any(|it| report.sample.awaits_responses(&rollout.settings, it))
            || decide(&rollout.settings, &evidence.with_errors_moved(moved_count)) != Verdict::Pass;
    match verdict {
        _ if report.is_stable_down => None,
        _ if report.is_down => Some((rolled_back, "the canary had no available member")),
        Verdict::TooManyErrors => Some((rolled_back, "the canary had too many errors")),
        Verdict::TooSlow => Some((rolled_back, "the canary was too slow")),
        Verdict::Pass if must_wait || report.has_broken_member => None,
        Verdict::Pass if rollout.state == RolloutState::Running && report.is_ready => {
            Some((next.advanced(), "the canary was within its limits"))
        }
        Verdict::Pass | Verdict::Wait => None,
    }
}

#[cfg(test)]
mod tests {
    use ballast_model::spec::site::rollout::RolloutSettings;

    use super::*;
    use crate::analysis::Counts;

    #[test]
    fn a_rollout_begins_after_the_requests_of_an_earlier_one_have_ended() {
        let rollout = Rollout::new(RolloutSettings::new("v2"), "v1");
        for (waiting_count, duration_s, begins) in [(0, 1, true), (3, 30, false), (3, 61, true)] {
            let sample = Sample { duration_s, ..Sample::default() };
            let report = Report {
                sample,
                recent: sample,
                is_ready: true,
                waiting_counts: [9, waiting_count],
                open_counts: [9, waiting_count],
                ..Report::default()
            };
            assert_eq!(next(&rollout, &report).is_some(), begins);
        }
    }

    #[test]
    fn a_step_waits_for_stalled_responses_and_for_a_broken_member() {
        let mut rollout = Rollout::new(RolloutSettings::new("v2"), "v1").advanced();
        rollout.settings.step_s = 20;
        let pool = Counts { request_count: 1_000, ..Counts::default() };
        for (open_count, duration_s, passes) in [(0, 20, true), (100, 20, false), (100, 121, true)]
        {
            let sample = Sample { duration_s, stable: pool, canary: pool };
            let report = Report {
                sample,
                recent: sample,
                is_ready: true,
                open_counts: [0, open_count],
                ..Report::default()
            };
            assert_eq!(next(&rollout, &report).is_some(), passes);
            assert!(next(&rollout, &Report { has_broken_member: true, ..report }).is_none());
        }
    }

    #[test]
    fn long_polls_from_before_a_step_do_not_excuse_the_canary() {
        let mut rollout = Rollout::new(RolloutSettings::new("v2"), "v1").advanced();
        rollout.settings.step_s = 20;
        let [stable, canary] = [(358, 90), (253, 36)].map(|(request_count, error_count)| Counts {
            request_count,
            error_count,
            ..Counts::default()
        });
        let sample = Sample { duration_s: 30, stable, canary };
        for (inherited_count, passes) in [(0, true), (30, false)] {
            let report = Report { sample, is_ready: true, inherited_count, ..Report::default() };
            assert_eq!(next(&rollout, &report).is_some(), passes);
        }
    }

    #[test]
    fn a_404_that_the_cache_repeats_fails_the_canary_but_a_cold_cache_does_not() {
        let mut rollout = Rollout::new(RolloutSettings::new("v2"), "v1").advanced();
        rollout.settings.step_s = 20;
        let pool =
            |cached_counts| Counts { request_count: 500, cached_counts, ..Counts::default() };
        for (cached_counts, fails) in
            [([400, 400, 0], true), ([400, 0, 400], true), ([9, 0, 0], false)]
        {
            let sample =
                Sample { duration_s: 30, stable: pool([400, 0, 0]), canary: pool(cached_counts) };
            let report = Report { sample, is_ready: true, ..Report::default() };
            let (next, _) = next(&rollout, &report).unwrap();
            assert_eq!(next.state == RolloutState::RolledBack, fails);
        }
    }
}

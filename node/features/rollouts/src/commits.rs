//! Confirms or rolls back the changes that were made with `auto_confirm`, on the leader.
//!
//! A change has no stable pool beside it, so its traffic is compared with the time before it, from the metrics history.
//!
//! Invariant: a change is confirmed only on evidence. In any other case, it is rolled back when its time is up. Too little
//! traffic without a failure is evidence enough only if the rollback may fail every request.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use ballast_api::context::app::App;
use ballast_api::peers::reports::reports;
use ballast_clock::now_ms;
use ballast_model::check::{CheckFailure, FailedCheck};
use ballast_model::spec::site::rollout::{RolloutSettings, RolloutState};
use ballast_model::{
    AnyDraft, Command, CommandBody, Config, Kind, Origin, Outcome, ProvisionalChange, ResourceRef,
};
use ballast_raft_store::History;
use tokio::time::sleep;

use crate::analysis::{HANGING_MAX_S, Sample, Verdict, decide};
use crate::narrowing::is_narrowed;
use crate::obstacles::{self, Obstacle};
use crate::periods::{self, Periods};

const CHECK_INTERVAL: Duration = Duration::from_secs(3);
/// How long before its deadline an undecided change is rolled back here, so that the rollback has the evidence.
const LAST_CHECK: Duration = Duration::from_secs(5);
/// Cache hits say nothing about the members, so this many other requests are needed.
const UNCACHED_MIN_COUNT: u64 = 30;

/// This many successes without a failure confirm a change whose rollback may find no server.
const FLAWLESS_MIN_COUNT: u64 = 10;

/// Runs until it is canceled. It sleeps while no such change is waiting.
pub(crate) async fn run(app: &App) {
    let mut snapshots = app.store.watch();
    while snapshots
        .wait_for(|it| it.state.cluster.provisional.iter().any(|it| it.auto_confirm))
        .await
        .is_ok()
    {
        sleep(CHECK_INTERVAL).await;
        if app.store.status().leader_id == Some(app.store.node_id()) {
            for change in
                app.snapshot().state.cluster.provisional.iter().filter(|it| it.auto_confirm)
            {
                check(app, change).await;
            }
        }
    }
}

async fn check(app: &App, change: &ProvisionalChange) {
    let snapshot = app.snapshot();
    let config = &snapshot.state.config;
    let affected = affected_by(config, change.touched().collect());
    let (mut has_all_reports, mut sum) = (true, Sample::default());
    let (history, at_s) = (app.store.history().await, change.at_ms / 1_000);
    let undone = snapshot.state.cluster.undone.iter().filter_map(|undone| {
        let made = history.records().rev().find(|it| it.index == undone.index)?;
        let resources = made.changed.iter().map(|it| it.resource.clone()).collect();
        Some((
            made.at_ms / 1_000..undone.undone_at_ms / 1_000 + HANGING_MAX_S,
            affected_by(config, resources),
        ))
    });
    let undone: Vec<_> = undone.collect();
    let rollouts = failed_rollouts(config, &history, at_s.saturating_sub(periods::SEARCH_S));
    let (earlier, mut measured) = (config.edited(change.rollback_edits(), 0, 0), Vec::new());
    for resource in affected.iter().filter(|it| matches!(it.kind, Kind::Site | Kind::VirtualServer))
    {
        let own = undone.iter().filter(|it| it.1.contains(resource)).map(|it| it.0.clone());
        let own = own.chain(rollouts.iter().filter(|it| it.0 == *resource).map(|it| it.1.clone()));
        let created_ms = created_at_ms(earlier.as_ref().unwrap_or(config), resource);
        let before = periods::baseline(created_ms / 1_000..at_s, &own.collect::<Vec<_>>());
        let pools = [earlier.as_ref().unwrap_or(config), config]
            .map(|it| obstacles::pools_of(it, resource));
        let (periods, has_all_nodes) =
            periods::read(app, config, (resource, pools), (before, at_s)).await;
        has_all_reports &= has_all_nodes;
        let is_narrowed =
            change.rollback_edits().iter().any(|it| is_narrowed(config, resource, it));
        sum.add(&periods.sample());
        measured.push((resource.clone(), Periods { is_narrowed, ..periods }));
    }
    let nodes = reports(app, config).await;
    let is_overwritten = snapshot.state.is_overwritten(change);
    let obstacle = (is_overwritten.then_some((CheckFailure::Overwritten, None)))
        .or_else(|| obstacles::find(app, (config, &nodes), change, (&affected, &sum)))
        .or((!has_all_reports).then_some((CheckFailure::SilentNode, None)));
    let dead_pool = obstacles::dead_rollback_target(config, change, &nodes);
    let is_last = app.store.confirmable_for(change.index).is_some_and(|it| it <= LAST_CHECK);
    // The requests of a node that does not report may have succeeded.
    let is_cut_off = has_all_reports && measured.iter().any(|it| it.1.is_cut_off());
    let index = change.index;
    let confirm = CommandBody::Confirm { change: index };
    let (body, note) = match (
        // The measurements of an overwritten change must not be given as the cause.
        judge(
            if is_overwritten { &[] } else { &measured },
            change.confirm_within_ms / 1_000,
            obstacle,
        ),
        dead_pool,
    ) {
        // A few more requests to a quiet site may show that it is broken.
        (Ok(()), _) if !is_last && measured.iter().any(|it| it.1.has_only_failed()) => return,
        (Ok(()), _) => (confirm, format!("the traffic stayed healthy after change {index}")),
        (Err(failed), Some(pool)) if is_last && is_harmless(&failed) => (
            confirm,
            format!(
                "change {index} had little traffic, but a rollback would return it to pool {pool}, which is down"
            ),
        ),
        (Err(failed), None)
            if is_last
                && is_flawless(&failed, &measured)
                && let Some(pool) = obstacles::unknown_rollback_target(config, change) =>
        {
            (
                confirm,
                format!(
                    "change {index} had little traffic and no failure, and the earlier members of pool {pool} may have stopped"
                ),
            )
        }
        // The status asks for a decision meanwhile.
        (Err(_), Some(_)) if !is_last && !is_overwritten => return,
        (Err(failed), _)
            if is_last
                || is_cut_off
                || is_overwritten
                || matches!(failed.cause, CheckFailure::Errors | CheckFailure::Latency) =>
        {
            (
                app.snapshot().state.undo_command(index, Some(&failed)),
                format!("change {index} did not pass its check"),
            )
        }
        (Err(_), _) => return,
    };
    let origin = Origin { actor: format!("node/{}", app.store.node_name()), ..Origin::default() };
    let command = Command { note: Some(note.clone()), ..Command::new(origin, now_ms(), body) };
    // The next check tries again.
    match app.store.propose(command).await {
        Ok(Outcome::Rejected { rejection }) => {
            tracing::warn!(change = index, %rejection, "cannot settle a change");
        }
        Ok(_) => tracing::info!(change = index, "{note}"),
        Err(error) => tracing::warn!(change = index, %error, "cannot settle a change"),
    }
}

/// 0 if `config` has no such site or virtual server.
fn created_at_ms(config: &Config, ResourceRef { kind, name }: &ResourceRef) -> u64 {
    match kind {
        Kind::Site => config.sites.get(name).map_or(0, |it| it.created_at_ms),
        _ => config.virtual_servers.get(name).map_or(0, |it| it.created_at_ms),
    }
}

/// Whether the check lacks only traffic, and most of the requests that it has seen succeeded.
fn is_harmless(failed: &FailedCheck) -> bool {
    let after = failed.comparison.canary;
    failed.cause == CheckFailure::Inconclusive
        && after.request_count > 2 * (after.error_count + after.client_error_count)
}

/// Whether the check lacks only traffic, and nothing in the requests that it has seen speaks against the change.
fn is_flawless(failed: &FailedCheck, measured: &[(ResourceRef, Periods)]) -> bool {
    let served =
        measured.iter().map(|(_, it)| it.after.success_count.saturating_sub(it.after.cached_count));
    failed.cause == CheckFailure::Inconclusive
        && served.sum::<u64>() >= FLAWLESS_MIN_COUNT
        && measured.iter().all(|(_, it)| it.looks_unchanged())
}

/// When the rollouts that were rolled back or aborted since `since_s` had an effect, by site, in seconds since the Unix epoch.
/// A later change removes a rollout from its site, so this reads the site's earlier versions too.
fn failed_rollouts(
    config: &Config,
    history: &History,
    since_s: u64,
) -> Vec<(ResourceRef, Range<u64>)> {
    let mut change_counts = BTreeMap::<_, usize>::new();
    let recent = history.records().rev().take_while(|it| it.at_ms / 1_000 >= since_s);
    for changed in recent.flat_map(|it| &it.changed).filter(|it| it.resource.kind == Kind::Site) {
        *change_counts.entry(&changed.resource).or_default() += 1;
    }
    let mut periods = Vec::new();
    for (site, count) in change_counts {
        let earlier = history.versions_of(site.clone()).take(count).filter_map(|it| match it.1 {
            AnyDraft::Site(draft) => draft.spec.rollout,
            _ => None,
        });
        let all =
            earlier.chain(config.sites.get(&site.name).and_then(|it| it.spec.rollout.clone()));
        let failed =
            all.filter(|it| matches!(it.state, RolloutState::RolledBack | RolloutState::Aborted));
        periods.extend(failed.filter_map(|it| {
            Some((
                site.clone(),
                it.started_at_ms? / 1_000..it.changed_at_ms / 1_000 + HANGING_MAX_S,
            ))
        }));
    }
    periods
}

/// The resources of a change, and all that use them. A change to the cluster's network affects every virtual server.
pub(crate) fn affected_by(config: &Config, mut open: Vec<ResourceRef>) -> BTreeSet<ResourceRef> {
    let mut users = BTreeMap::<_, Vec<_>>::new();
    config.visit_references(|kind, name, reference| {
        // A source only names the virtual servers for its sites. They have no effect on its pools.
        if (kind, reference.target.kind) == (Kind::DiscoverySource, Kind::VirtualServer) {
            return;
        }
        users
            .entry(reference.target)
            .or_default()
            .push(ResourceRef { kind, name: name.to_owned() });
    });
    let mut found = BTreeSet::new();
    let affects_all = |kind: Kind| {
        kind == Kind::TrafficGroup || !kind.is_for_teams() && kind != Kind::DiscoverySource
    };
    if open.iter().any(|it| affects_all(it.kind)) {
        let servers = config.virtual_servers.iter();
        open.extend(
            servers.map(|it| ResourceRef { kind: Kind::VirtualServer, name: it.name.clone() }),
        );
    }
    while let Some(resource) = open.pop() {
        open.extend(users.remove(&resource).unwrap_or_default());
        found.insert(resource);
    }
    found
}

/// Ok if the change can be confirmed. Each site and virtual server can fail it, but an idle one does not delay it.
fn judge(
    measured: &[(ResourceRef, Periods)],
    within_s: u64,
    obstacle: Option<Obstacle>,
) -> Result<(), Box<FailedCheck>> {
    let mut settings = RolloutSettings::new("");
    settings.step_s = u32::try_from(within_s / 2).unwrap_or(u32::MAX);
    let failed = |cause, resource: Option<&ResourceRef>, sample: &Sample| {
        Box::new(FailedCheck {
            cause,
            resource: resource.cloned(),
            comparison: sample.comparison(),
        })
    };
    let (mut sum, mut evidence) = (Sample::default(), Sample::default());
    for (resource, periods) in measured {
        let sample = periods.sample();
        evidence.add(&periods.evidence());
        match decide(&settings, &sample) {
            Verdict::TooManyErrors => {
                return Err(failed(CheckFailure::Errors, Some(resource), &periods.evidence()));
            }
            Verdict::TooSlow => {
                return Err(failed(CheckFailure::Latency, Some(resource), &periods.evidence()));
            }
            Verdict::Pass | Verdict::Wait => sum.add(&sample),
        }
    }
    if let Some((resource, periods)) = measured.iter().find(|it| it.1.has_collapsed()) {
        return Err(failed(CheckFailure::Traffic, Some(resource), &periods.evidence()));
    }
    let cached_count: u64 = measured.iter().map(|it| it.1.after.cached_count).sum();
    let is_undecided = decide(&settings, &sum) != Verdict::Pass
        || sum.canary.request_count.saturating_sub(cached_count) < UNCACHED_MIN_COUNT;
    if let Some((cause, pool)) = obstacle {
        return Err(failed(cause, pool.as_ref(), &evidence));
    }
    if !is_undecided {
        return Ok(());
    }
    // If the others would pass without one site, its own measurements are the evidence.
    let doubtful = measured.iter().find(|it| {
        decide(&settings, &sum) != Verdict::Pass
            && decide(&settings, &sum.without(&it.1.sample())) == Verdict::Pass
    });
    let doubtful = doubtful.or_else(|| measured.iter().find(|it| !it.1.looks_unchanged()));
    let (resource, evidence) =
        doubtful.map_or((None, evidence), |it| (Some(&it.0), it.1.evidence()));
    Err(failed(CheckFailure::Inconclusive, resource, &evidence))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::Counts;
    use crate::periods::Period;

    /// A minute with this many successes, refusals and errors.
    fn minute([success_count, refused_count, error_count]: [u64; 3]) -> Period {
        let request_count = success_count + refused_count + error_count;
        Period {
            counts: Counts { request_count, error_count, refused_count, ..Counts::default() },
            success_count,
            sampled_s: 60,
            ..Period::default()
        }
    }

    fn cause(
        sites: &[([u64; 3], [u64; 3])],
        obstacle: Option<CheckFailure>,
    ) -> Option<CheckFailure> {
        let site = ResourceRef { kind: Kind::Site, name: "shop".to_owned() };
        let periods = |it: &(_, _)| Periods {
            before: minute(it.0),
            after: minute(it.1),
            duration_s: 60,
            is_narrowed: false,
        };
        let measured: Vec<_> = sites.iter().map(|it| (site.clone(), periods(it))).collect();
        judge(&measured, 120, obstacle.map(|it| (it, None))).err().map(|it| it.cause)
    }

    #[test]
    fn a_site_that_has_lost_a_domain_must_keep_nearly_all_its_traffic() {
        for (is_narrowed, success_count, has_collapsed) in
            [(true, 630, true), (true, 900, false), (false, 630, false)]
        {
            let (before, after) = (minute([1_000, 0, 0]), minute([success_count, 0, 0]));
            assert_eq!(
                Periods { before, after, duration_s: 60, is_narrowed }.has_collapsed(),
                has_collapsed
            );
        }
    }

    #[test]
    fn connections_that_no_longer_get_any_data_fail_the_check() {
        for (bytes, has_collapsed) in [([9_000, 0], true), ([9_000, 4_000], false), ([0, 0], false)]
        {
            let [before, after] =
                bytes.map(|sent_bytes| Period { sent_bytes, ..minute([900, 0, 0]) });
            let periods = Periods { before, after, duration_s: 60, is_narrowed: false };
            assert_eq!(periods.has_collapsed(), has_collapsed);
        }
    }

    #[test]
    fn the_evidence_has_the_real_traffic_of_a_quiet_site() {
        let site = ResourceRef { kind: Kind::Site, name: "shop".to_owned() };
        let (before, after) = (minute([2, 0, 0]), minute([0, 7, 0]));
        let periods = Periods { before, after, duration_s: 60, is_narrowed: false };
        let stable = judge(&[(site, periods)], 120, None).unwrap_err().comparison.stable;
        assert_eq!((stable.request_count, stable.client_error_count), (2, 0));
    }

    #[test]
    fn one_failure_of_a_quiet_site_delays_the_confirmation() {
        for (before, after, delays) in [
            ([9, 0, 0], [0, 1, 0], true),
            ([9, 0, 0], [0; 3], false),
            ([0, 9, 0], [0, 1, 0], false),
        ] {
            let (before, after) = (minute(before), minute(after));
            assert_eq!(
                Periods { before, after, duration_s: 60, is_narrowed: false }.has_only_failed(),
                delays
            );
        }
    }

    #[test]
    fn a_quiet_site_that_has_lost_its_domain_fails_the_check() {
        for is_narrowed in [true, false] {
            let periods = Periods {
                before: minute([8, 0, 0]),
                after: minute([0; 3]),
                duration_s: 60,
                is_narrowed,
            };
            assert_eq!(
                (periods.has_collapsed(), periods.has_only_failed()),
                (is_narrowed, is_narrowed)
            );
        }
    }

    #[test]
    fn the_only_requests_to_a_reliable_site_fail_the_check_however_few() {
        for (before, failed_count, has_collapsed) in [
            ([67, 0, 0], 1, true),
            ([9, 0, 0], 2, true),
            ([9, 0, 0], 1, false),
            ([16, 8, 0], 2, false),
        ] {
            let (before, after) = (minute(before), minute([0, failed_count, 0]));
            let periods = Periods { before, after, duration_s: 60, is_narrowed: false };
            assert_eq!(periods.has_collapsed(), has_collapsed, "{periods:?}");
        }
    }

    #[test]
    fn a_busy_site_without_its_domain_is_cut_off_once_the_nodes_have_sampled_it() {
        for (duration_s, success_count, is_cut_off) in
            [(60, 0, true), (5, 0, false), (60, 1, false)]
        {
            let (before, after) = (minute([1_000, 0, 0]), minute([success_count, 0, 0]));
            assert_eq!(
                Periods { before, after, duration_s, is_narrowed: true }.is_cut_off(),
                is_cut_off
            );
        }
    }

    #[test]
    fn an_inconclusive_check_names_the_site_that_is_in_doubt() {
        let measured = [("busy", [780, 0, 0], [780, 0, 0]), ("quiet", [17, 0, 0], [13, 0, 4])];
        let measured = measured.map(|(name, before, after)| {
            let (before, after) = (minute(before), minute(after));
            let site = ResourceRef { kind: Kind::Site, name: name.to_owned() };
            (site, Periods { before, after, duration_s: 60, is_narrowed: false })
        });
        let failed = judge(&measured, 120, None).unwrap_err();
        assert_eq!(
            (failed.cause, failed.comparison.canary.request_count),
            (CheckFailure::Inconclusive, 17)
        );
        assert_eq!(failed.resource.unwrap().name, "quiet");
    }

    #[test]
    fn a_few_requests_look_unchanged_only_without_more_failures_or_delay() {
        let timed = |counts, average_ms: u64| {
            let mut period = minute(counts);
            period.counts.buckets[0] = period.counts.request_count;
            period.counts.sum_us = period.counts.request_count * average_ms * 1_000;
            period
        };
        for (after, average_ms, expected) in [
            ([19, 1, 0], 30, true),
            ([19, 0, 1], 20, false),
            ([12, 8, 0], 20, false),
            ([20, 0, 0], 900, false),
        ] {
            let (before, after) = (timed([100, 0, 0], 20), timed(after, average_ms));
            let periods = Periods { before, after, duration_s: 60, is_narrowed: false };
            assert_eq!(periods.looks_unchanged(), expected, "{periods:?}");
        }
    }

    #[test]
    fn cache_hits_alone_confirm_nothing() {
        for (cached_count, expected) in [(5_000, Some(CheckFailure::Inconclusive)), (4_900, None)] {
            let site = ResourceRef { kind: Kind::Site, name: "shop".to_owned() };
            let period = Period { cached_count, ..minute([5_000, 0, 0]) };
            let periods =
                Periods { before: period, after: period, duration_s: 60, is_narrowed: false };
            assert_eq!(judge(&[(site, periods)], 120, None).err().map(|it| it.cause), expected);
        }
    }

    #[test]
    fn a_change_is_confirmed_only_if_no_site_suffers() {
        let (busy, idle) = ([50_000, 0, 0], [0; 3]);
        assert_eq!(cause(&[(busy, busy), (idle, idle)], None), None);
        assert_eq!(cause(&[(idle, busy)], None), None);
        assert_eq!(cause(&[([0, 0, 600], [900, 0, 0])], None), None, "a fix of a total outage");
        assert_eq!(cause(&[(busy, busy)], Some(CheckFailure::Mesh)), Some(CheckFailure::Mesh));
        assert_eq!(cause(&[(idle, idle)], None), Some(CheckFailure::Inconclusive));
        assert_eq!(cause(&[], None), Some(CheckFailure::Inconclusive));
        assert_eq!(
            cause(&[(busy, busy), ([200, 0, 0], [150, 0, 50])], None),
            Some(CheckFailure::Errors)
        );
        assert_eq!(cause(&[(idle, [0, 0, 50])], None), Some(CheckFailure::Errors));
        assert_eq!(cause(&[(idle, [10, 500, 0])], None), Some(CheckFailure::Traffic));
        assert_eq!(
            cause(&[(busy, busy), ([200, 0, 0], [0, 200, 0])], None),
            Some(CheckFailure::Errors)
        );
        assert_eq!(cause(&[(busy, busy), ([200, 0, 0], idle)], None), Some(CheckFailure::Traffic));
        assert_eq!(
            cause(&[(busy, busy), ([5, 0, 0], [0, 4, 0])], None),
            Some(CheckFailure::Traffic)
        );
        assert_eq!(cause(&[(busy, busy), ([0, 5, 0], [0, 4, 0])], None), None);
    }
}

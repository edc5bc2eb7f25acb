//! Reads from the metrics history what a site or virtual server has served before a change and after it.

use std::ops::Range;

use ballast_api::context::app::App;
use ballast_api::measured_by;
use ballast_clock::now_ms;
use ballast_model::spec::site;
use ballast_model::{Config, Kind, NodeRole, ResourceRef};
use ballast_telemetry::histogram::{BUCKET_COUNT, upper_bound_us};
use ballast_telemetry::{FailureReason, Outcome};
use ballast_timeline::{Ask, Columns, Grid, SAMPLE_INTERVAL_S, Subject, names};
use futures_util::future::join_all;

use crate::analysis::{Counts, REDIRECT_LIMIT, REFUSAL_LIMIT, Sample};

/// The length of the period before the change.
const BEFORE_S: u64 = 5 * 60;
/// The latest period of at least this length is preferred to an earlier, longer one.
const RECENT_MIN_S: u64 = 60;
/// How far back that period is looked for.
pub(crate) const SEARCH_S: u64 = 30 * 60;
/// Of the time after the change, at most the latest hour is read.
const AFTER_MAX_S: u64 = 60 * 60;
/// By this time after a change, every node has sampled a whole step of the history that follows it.
const CUT_OFF_MIN_S: u64 = 3 * SAMPLE_INTERVAL_S as u64;
/// With fewer requests, the period before the change says nothing.
const BEFORE_MIN_COUNT: u64 = 100;
/// With fewer expected successes, a drop in the traffic may be chance.
const EXPECTED_MIN_COUNT: f64 = 30.0;
/// With this many expected successes, having none is chance in less than 1% of the checks.
const SILENT_MIN_COUNT: f64 = 5.0;
/// The share of the successes that must remain after a change has taken away a domain, an address or a port.
const NARROWED_MIN_SHARE: f64 = 0.9;
/// On a quiet site, this many requests show a change from mostly successes to none.
const QUIET_MIN_COUNT: u64 = 3;
/// Fewer requests show that too, if the earlier share of successes makes their failure this unlikely.
const QUIET_MAX_CHANCE: f64 = 0.02;
/// How much the average of a few response times may rise by chance, besides doubling.
const NOISE_US: u64 = 20_000;
/// With fewer requests, a step of the history does not show the usual error rate.
const STEP_MIN_COUNT: u64 = 20;
/// How far the share of errors in a step must exceed the usual one to be an incident.
const INCIDENT_MIN_SHARE: f64 = 0.05;

/// What all nodes have served in some time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Period {
    pub(crate) counts: Counts,
    /// Requests with a status below 400, or connections that did not fail.
    pub(crate) success_count: u64,
    /// Requests that the cache has served without asking a member.
    pub(crate) cached_count: u64,
    /// What TCP or UDP clients have received. 0 for HTTP.
    pub(crate) sent_bytes: u64,
    /// The time that the nodes have sampled, added up.
    pub(crate) sampled_s: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Periods {
    pub(crate) before: Period,
    pub(crate) after: Period,
    /// The time since the change.
    pub(crate) duration_s: u64,
    /// Whether the change took away a domain, an address or a port. The clients that used it are counted nowhere.
    pub(crate) is_narrowed: bool,
}

impl Periods {
    /// The comparison. What had hardly any traffic before, such as a new site, is only expected to have no errors.
    pub(crate) fn sample(&self) -> Sample {
        let (before, canary) = (self.before.counts, self.after.counts);
        let flawless = Counts { error_count: 0, ..canary };
        let stable = if before.request_count < BEFORE_MIN_COUNT { flawless } else { before };
        Sample { duration_s: self.duration_s, stable, canary }
    }

    /// What was measured, without the assumption that [`Self::sample`] makes.
    pub(crate) fn evidence(&self) -> Sample {
        Sample { stable: self.before.counts, ..self.sample() }
    }

    /// Whether most requests succeeded before the change, and all since have failed, however few they are. The requests for a
    /// domain or port that was taken away are not counted.
    pub(crate) fn has_only_failed(&self) -> bool {
        let Self { before, after, .. } = self;
        before.success_count > before.counts.request_count / 2
            && (after.counts.request_count > 0 || self.is_narrowed)
            && after.success_count == 0
    }

    /// Whether the requests since the change are like those before it, without regard to how few they are.
    pub(crate) fn looks_unchanged(&self) -> bool {
        let [before, after] = [self.before, self.after].map(|it| it.counts.measurement());
        let ([errors, refusals, redirects], later) = (before.percents(), after.percents());
        later[0] <= errors
            && later[1] <= refusals + 100.0 * REFUSAL_LIMIT
            && later[2] <= redirects + 100.0 * REDIRECT_LIMIT
            && (before.request_count == 0 || after.average_us <= 2 * before.average_us + NOISE_US)
    }

    /// Whether the change took away a domain, an address or a port, and with it all of a steady traffic.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.is_narrowed
            && self.duration_s >= CUT_OFF_MIN_S
            && self.expected_success_count() >= EXPECTED_MIN_COUNT
            && self.after.success_count == 0
    }

    fn expected_success_count(&self) -> f64 {
        let rate = self.before.success_count as f64 / self.before.sampled_s.max(1) as f64;
        // What was deleted is no longer sampled.
        rate * self.after.sampled_s.max(self.duration_s / 2) as f64
    }

    /// Whether clearly fewer requests succeed than before. Clients that are refused or cut off cause no errors.
    pub(crate) fn has_collapsed(&self) -> bool {
        let (Self { before, after, .. }, expected) = (self, self.expected_success_count());
        let has_stopped = |count: fn(&Period) -> u64| {
            let (earlier, later) = (before.counts.request_count, after.counts.request_count);
            // Laplace's rule of succession gives the chance that one request fails.
            let chance = 1.0 - (count(before) + 1) as f64 / (earlier + 2) as f64;
            count(before) > earlier / 2
                && (later >= QUIET_MIN_COUNT || chance.powf(later as f64) < QUIET_MAX_CHANCE)
                && count(after) == 0
        };
        let mut least = expected / 2.0;
        if self.is_narrowed {
            least = least.max(NARROWED_MIN_SHARE * expected - 2.0 * expected.sqrt());
        }
        // A new site may have taken its clients from a wildcard site, where they succeeded.
        let is_new_and_refusing = before.counts.request_count == 0
            && after.counts.request_count as f64 >= EXPECTED_MIN_COUNT
            && after.success_count < after.counts.request_count / 2;
        // A member that closes each connection without a response causes no error.
        let is_mute = after.counts.request_count >= QUIET_MIN_COUNT
            && before.sent_bytes >= before.counts.request_count.max(1)
            && after.sent_bytes < after.counts.request_count;
        expected >= EXPECTED_MIN_COUNT && (after.success_count as f64) < least
            || self.is_narrowed && expected >= SILENT_MIN_COUNT && after.success_count == 0
            || is_new_and_refusing
            || is_mute
            || has_stopped(|it| it.success_count)
            || has_stopped(|it| it.success_count.saturating_sub(it.counts.redirect_count))
    }
}

/// The period to compare with: the latest one in a resource's `life`, up to [`BEFORE_S`] long, in which no change was in effect that has
/// been rolled back. If all are shorter than [`RECENT_MIN_S`], the longest. `undone` has the times of those changes.
pub(crate) fn baseline(life: Range<u64>, undone: &[Range<u64>]) -> Range<u64> {
    let (at_s, step_s) = (life.end, u64::from(SAMPLE_INTERVAL_S));
    // The step in which a change was made or rolled back belongs to no period.
    let floor = |it: u64| it - it % step_s;
    let ends = undone
        .iter()
        .map(|it| it.start)
        .filter(|it| (at_s.saturating_sub(SEARCH_S)..at_s).contains(it));
    let periods = ends.chain([at_s]).map(floor).map(|end| {
        let earlier = undone.iter().filter(|it| floor(it.start) < end);
        let start =
            earlier.map(|it| floor(it.end) + step_s).fold(end.saturating_sub(BEFORE_S), u64::max);
        start.max(floor(life.start)).min(end)..end
    });
    periods.max_by_key(|it| ((it.end - it.start).min(RECENT_MIN_S), it.end)).unwrap_or_default()
}

/// What the nodes have recorded of a site or virtual server in some time.
struct Recorded {
    own: Columns,
    /// The sum of its pools. It is read only if the cache has served stale responses.
    pools: Columns,
    has_all_nodes: bool,
}

/// The periods `before` a change at `at_s` and after it, and whether every traffic node has reported. `pools` has those that
/// the resource used in each period.
pub(crate) async fn read(
    app: &App,
    config: &Config,
    (resource, pools): (&ResourceRef, [Vec<String>; 2]),
    (before, at_s): (Range<u64>, u64),
) -> (Periods, bool) {
    let (now_s, step_s) = (now_ms() / 1_000, u64::from(SAMPLE_INTERVAL_S));
    let is_site = resource.kind == Kind::Site;
    let key = if is_site { site::key(&resource.name) } else { resource.name.clone() };
    let is_http =
        is_site || config.virtual_servers.get(&key).is_none_or(|it| it.spec.protocol.is_http());
    // The step in which the change was made belongs to neither period.
    let edge_s = at_s - at_s % step_s;
    let is_adjacent = before.end == edge_s;
    let after = (edge_s + step_s).max(now_s.saturating_sub(AFTER_MAX_S))..now_s;
    let [earlier_pools, pools] = pools;
    let (before, after) = tokio::join!(
        recorded(app, config, (&key, earlier_pools), before),
        recorded(app, config, (&key, pools), after)
    );
    let has_all_nodes = before.has_all_nodes && after.has_all_nodes;
    let (before, after) =
        (without_incidents(&before, is_http, is_adjacent), add_up(&after, is_http, |_| true));
    let duration_s = now_s.saturating_sub(at_s);
    (Periods { before, after, duration_s, is_narrowed: false }, has_all_nodes)
}

async fn recorded(
    app: &App,
    config: &Config,
    (key, pools): (&str, Vec<String>),
    range: Range<u64>,
) -> Recorded {
    let grid = Grid::covering(range.start, range.end, SAMPLE_INTERVAL_S);
    let subject = Subject::VirtualServer { virtual_server: key.to_owned() };
    let (own, has_all_nodes) = columns(app, config, subject, grid).await;
    let mut recorded = Recorded { own, pools: Columns::new(grid), has_all_nodes };
    if recorded.own.get(&format!("{}stale", names::CACHE)).is_some() {
        for pool in pools {
            recorded.pools.add(&columns(app, config, Subject::Pool { pool }, grid).await.0);
        }
    }
    recorded
}

async fn columns(app: &App, config: &Config, of: Subject, grid: Grid) -> (Columns, bool) {
    let ask = Ask { of, health_of: Vec::new(), grid };
    let nodes = config.nodes.iter().filter(|it| it.spec.role == NodeRole::Traffic);
    let reports = join_all(nodes.map(|it| measured_by(app, it.spec.node_id, &ask))).await;
    let mut columns = Columns::new(grid);
    reports.iter().flatten().for_each(|it| columns.add(&it.columns));
    (columns, reports.iter().all(Result::is_ok))
}

/// Adds up a period without the incidents that have ended in it, whose errors would excuse those of the change.
/// `is_adjacent` says whether the change followed the period at once.
fn without_incidents(recorded: &Recorded, is_http: bool, is_adjacent: bool) -> Period {
    let whole = add_up(recorded, is_http, |_| true);
    if whole.counts.error_count == 0 {
        return whole;
    }
    let steps = 0..recorded.own.get(names::KNOWN_S).map_or(0, <[u64]>::len);
    let steps = steps.map(|step| add_up(recorded, is_http, |it| it == step).counts);
    let incidents = incidents(
        &steps.map(|it| (it.request_count, it.error_count)).collect::<Vec<_>>(),
        is_adjacent,
    );
    add_up(recorded, is_http, |it| !incidents.contains(&it))
}

/// The steps with clearly more errors than the best one, given the requests and errors of each. Empty if the incident
/// lasted until the change, because a change that only lessens it must not be rolled back.
fn incidents(steps: &[(u64, u64)], is_adjacent: bool) -> Vec<usize> {
    let busy = || steps.iter().enumerate().filter(|it| it.1.0 >= STEP_MIN_COUNT);
    let best = busy().map(|(_, it)| it.1 as f64 / it.0 as f64).fold(1.0, f64::min);
    let is_incident = |&(requests, errors): &(u64, u64)| {
        // Chance alone rarely adds more than three standard deviations.
        errors as f64
            > (best + INCIDENT_MIN_SHARE) * requests as f64 + 1.5 * (requests as f64).sqrt()
    };
    if is_adjacent && steps.iter().rfind(|it| it.0 > 0).is_some_and(is_incident) {
        return Vec::new();
    }
    (0..steps.len()).filter(|it| is_incident(&steps[*it])).collect()
}

fn add_up(recorded: &Recorded, is_http: bool, has_step: impl Fn(usize) -> bool) -> Period {
    let sum_in = |columns: &Columns, name: &str| {
        let steps = columns.get(name).unwrap_or_default().iter().enumerate();
        steps.filter(|it| has_step(it.0)).map(|it| it.1).sum::<u64>()
    };
    let sum = |name: &str| sum_in(&recorded.own, name);
    let of = |prefix: &str, suffix: &str| sum(&format!("{prefix}{suffix}"));
    let sampled_s = sum(names::KNOWN_S);
    if !is_http {
        let is_error = |it: &&FailureReason| {
            **it == FailureReason::NoMember
                || Outcome::of_connection(0, Some(**it)) == Outcome::Failed
        };
        let error_count =
            FailureReason::ALL.iter().filter(is_error).map(|it| of(names::FAILURES, it.code()));
        // A connection whose member hangs has no failure reason.
        let error_count = error_count.sum::<u64>().max(sum(names::FAILED));
        let request_count = sum(names::CONNECTIONS_OPENED).max(error_count);
        let counts = Counts { request_count, error_count, ..Counts::default() };
        return Period {
            counts,
            success_count: request_count - error_count,
            cached_count: 0,
            sent_bytes: sum(names::SENT_BYTES),
            sampled_s,
        };
    }
    let responses =
        |classes: &[&str]| classes.iter().map(|it| of(names::RESPONSES, it)).sum::<u64>();
    // Some failures have no 5xx status: gRPC errors, responses that were cut short, and requests that clients gave up on.
    let error_count = responses(&["5xx", "none"]).max(sum(names::FAILED));
    let success_count = responses(&["1xx", "2xx", "3xx"]);
    // A stale response hides a member's error only until the cached copy runs out.
    let of_pools = |class: &str| sum_in(&recorded.pools, &format!("{}{class}", names::RESPONSES));
    let unseen_count = (of_pools("5xx") + of_pools("none")).saturating_sub(error_count);
    let hidden_count = unseen_count.min(of(names::CACHE, "stale")).min(success_count);
    let (error_count, success_count) = (error_count + hidden_count, success_count - hidden_count);
    let longest_us = (0..BUCKET_COUNT).filter_map(upper_bound_us).max().unwrap_or_default();
    let counts = Counts {
        request_count: success_count + error_count + responses(&["4xx"]),
        error_count,
        retry_count: 0,
        cached_counts: [0; 3],
        refused_count: responses(&["4xx"]),
        redirect_count: responses(&["3xx"]),
        buckets: std::array::from_fn(|it| {
            sum(&names::bucket(names::LATENCY, upper_bound_us(it), longest_us))
        }),
        sum_us: of(names::LATENCY, names::SUM),
    };
    let cached_count = of(names::CACHE, "hit") + of(names::CACHE, "stale");
    Period { counts, success_count, cached_count, sent_bytes: 0, sampled_s }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_baseline_leaves_out_an_incident_only_if_it_has_ended() {
        let (good, bad) = ((200, 1), (200, 120));
        assert_eq!(incidents(&[good, bad, bad, good], true), [1, 2]);
        assert!(incidents(&[good, bad, bad, (0, 0)], true).is_empty());
        assert_eq!(incidents(&[good, bad, bad], false), [1, 2]);
        assert!(incidents(&[(200, 90), bad, (200, 100)], true).is_empty());
        assert!(incidents(&[(2, 0), (2, 2), (2, 0)], true).is_empty());
    }

    #[test]
    fn the_baseline_leaves_out_changes_that_were_rolled_back() {
        assert_eq!(baseline(0..9_000, &[]), 8_700..9_000);
        assert_eq!(baseline(0..9_000, &[8_000..8_100, 8_200..8_300]), 8_700..9_000);
        assert_eq!(baseline(0..9_000, &[8_700..8_800, 8_900..8_960]), 8_810..8_900);
        assert_eq!(baseline(0..9_000, &[8_700..8_880, 8_900..8_960]), 8_400..8_700);
    }

    #[test]
    fn the_time_before_a_site_existed_is_no_baseline() {
        let undone = [1_010..1_080, 1_100..1_200];
        assert_eq!(baseline(0..1_240, &undone), 710..1_010);
        assert_eq!(baseline(1_005..1_240, &undone), 1_210..1_240);
    }
}

//! Counts on each traffic node what the pools of a rollout have served in the current step, and adds up all nodes.
//!
//! Invariant: a node counts both pools over the same period. The leader keeps no counts, so a new leader loses none.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::routing::post;
use axum::{Json, Router};
use ballast_api::context::app::App;
use ballast_balance::PoolMap;
use ballast_clock::now_ms;
use ballast_model::discovery::DiscoveryStatus;
use ballast_model::spec::site::rollout::Rollout;
use ballast_model::status::MemberStatus;
use ballast_model::{AdminState, Config, NodeRole, PoolSpec};
use ballast_telemetry::{CounterRegistry, FailureReason};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::analysis::{Counts, RECENT_S, SLICE_S, Sample};
use crate::obstacles::{FAILURE_MIN_COUNT, is_broken};
use crate::{Rollouts, Site, Sources, Traffic, rollouts};

/// Path below `/peer/v1/`.
const PEER_REPORT: &str = "rollouts/report";
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// When a Consul agent restarts, all its checks are critical until they have run. They may recover this far apart.
const RECOVERY_TIME: Duration = Duration::from_secs(30);
/// Each pool has its own query, so a node may learn this much later that its source has lost the stable pool too.
const LOSS_DELAY: Duration = Duration::from_secs(10);

/// Identifies a step: the UID of its site, and when it began.
type Step = (String, u64);

pub(crate) struct Windows {
    counters: Arc<CounterRegistry>,
    pools: watch::Receiver<PoolMap>,
    discovery: Sources,
    open: Mutex<BTreeMap<Step, Window>>,
}

struct Window {
    /// The names of the stable pool and the canary.
    pools: [String; 2],
    opened: Mark,
    /// The requests that were waiting for the stable pool at that time.
    inherited_count: u64,
    /// The start of the recent period, and the mark that replaces it when that is [`RECENT_S`] old.
    recent: [Mark; 2],
    /// The start of the current slice.
    slice: Mark,
    /// The earlier slices in which the stable pool was clearly worse than the canary.
    incidents: Sample,
    /// The revision of the canary's pool, and its enabled members, when the window was opened.
    version: (u64, BTreeSet<String>),
    /// When the stable pool's discovery source last listed no healthy instance of it.
    stable_unlisted_at: Option<Instant>,
    /// Since when the canary's source has listed none.
    canary_unlisted_since: Option<Instant>,
}

/// The counts of the stable pool and the canary at one moment.
#[derive(Clone, Copy)]
struct Mark {
    at: Instant,
    counts: [Counts; 2],
}

impl Mark {
    fn since(&self, start: &Self) -> Sample {
        let [stable, canary] =
            [0, 1].map(|i| self.counts[i].combine(&start.counts[i], u64::saturating_sub));
        Sample { duration_s: (self.at - start.at).as_secs(), stable, canary }
    }
}

/// What one node, or all of them, have seen of a step.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Report {
    pub(crate) sample: Sample,
    /// The last one to two minutes of `sample`.
    #[serde(default)]
    pub(crate) recent: Sample,
    /// The parts of `sample` in which the stable pool was clearly worse than the canary.
    #[serde(default)]
    pub(crate) incidents: Sample,
    /// What the stable pool had served before the step.
    #[serde(default)]
    pub(crate) earlier: Counts,
    /// Whether the canary has an available member.
    pub(crate) is_ready: bool,
    /// Whether only the stable pool has one. It then gets the canary's requests, so they cause no errors.
    #[serde(default)]
    pub(crate) is_down: bool,
    /// Whether only the canary has one, so that a rollback would take the site down.
    #[serde(default)]
    pub(crate) is_stable_down: bool,
    /// Whether a member of the canary fails all its requests. Clients with persistent sessions each meet it only once.
    #[serde(default)]
    pub(crate) has_broken_member: bool,
    /// The requests that wait for a response from the stable pool, and from the canary.
    #[serde(default)]
    pub(crate) waiting_counts: [u64; 2],
    /// The same, with the responses that have begun but not ended.
    #[serde(default)]
    pub(crate) open_counts: [u64; 2],
    /// The requests that were waiting for the stable pool when the step began.
    #[serde(default)]
    pub(crate) inherited_count: u64,
}

impl Windows {
    pub(crate) fn new((counters, pools, discovery): Traffic) -> Self {
        Self { counters, pools, discovery, open: Mutex::default() }
    }

    /// Opens a window for each step that has begun, and closes the others. A canary that is edited, or whose members are all
    /// replaced, may run another version, so it gets a new window.
    pub(crate) fn follow(&self, config: &Config) {
        let mut open = self.lock();
        let mut previous = std::mem::take(&mut *open);
        for (site, rollout) in rollouts(config).filter(|(_, it)| it.state.is_active()) {
            let step = step(site, rollout);
            let pool = &rollout.settings.pool;
            let revision = config.pools.get(pool).map_or(0, |it| it.revision);
            let enabled =
                self.members(pool).into_iter().filter(|it| it.admin_state == AdminState::Enabled);
            let members: BTreeSet<_> = enabled.map(|it| it.member).collect();
            let is_same = |Window { version: (first_revision, first), .. }: &Window| {
                *first_revision == revision && (members.is_empty() || !members.is_disjoint(first))
            };
            let mut window = previous.remove(&step).filter(is_same).unwrap_or_else(|| {
                let pools = [rollout.stable_pool.clone(), pool.clone()];
                let opened = self.mark(&pools);
                let (incidents, version) = (Sample::default(), (revision, members));
                let inherited_count = self.members(&pools[0]).iter().map(waiting_count).sum();
                Window {
                    pools,
                    opened,
                    inherited_count,
                    recent: [opened; 2],
                    slice: opened,
                    incidents,
                    version,
                    stable_unlisted_at: None,
                    canary_unlisted_since: None,
                }
            });
            if self.is_unlisted(&rollout.stable_pool) {
                window.stable_unlisted_at = Some(Instant::now());
            }
            let since = window.canary_unlisted_since.unwrap_or_else(Instant::now);
            window.canary_unlisted_since = self.is_unlisted(pool).then_some(since);
            if window.slice.at.elapsed().as_secs() >= SLICE_S {
                let now = self.mark(&window.pools);
                window.incidents.add_if_incident(&now.since(&window.slice));
                window.slice = now;
            }
            if window.recent[1].at.elapsed().as_secs() >= RECENT_S {
                window.recent = [window.recent[1], self.mark(&window.pools)];
            }
            open.insert(step, window);
        }
    }

    /// None if this node has not seen the step begin.
    fn report(&self, step: &Step) -> Option<Report> {
        let open = self.lock();
        let window = open.get(step)?;
        let Window { pools, opened, inherited_count, recent, slice, incidents, .. } = window;
        let ([stable, canary], now, mut incidents) = (pools, self.mark(pools), *incidents);
        incidents.add_if_incident(&now.since(slice));
        let serves = |pool: &str| {
            self.pools.borrow().get(pool).is_some_and(|it| it.has_available(1, now_ms()))
        };
        let canary_pool = self.pools.borrow().get(canary).cloned();
        let is_ready = serves(canary) && !self.is_unlisted(canary);
        // If the source has lost both pools, that says nothing about the canary.
        let is_common_loss = canary_pool.as_ref().is_some_and(|it| !it.spec().services.is_empty())
            && (window.stable_unlisted_at.is_some_and(|it| it.elapsed() < RECOVERY_TIME)
                || self.is_unlisted(canary)
                    && window.canary_unlisted_since.is_none_or(|it| it.elapsed() < LOSS_DELAY));
        // Members that are kept while their source cannot be read may run another version than the one that will be promoted.
        let is_outdated = (self.discovery)().iter().any(|source| {
            let is_unread = !source.is_connected && source.relayed_by.is_none();
            let mut kept =
                source.services.iter().filter(|it| it.pool == *canary && it.member_count > 0);
            kept.any(|it| is_unread || it.is_from_earlier_entry)
        });
        let members = [stable, canary].map(|it| self.members(it));
        let overlaps = canary_pool.is_some_and(|it| it.spec().has_discovery())
            && shared_member(&members.iter().flatten(), [stable, canary]).is_some();
        Some(Report {
            sample: now.since(opened),
            recent: now.since(&recent[0]),
            incidents,
            earlier: opened.counts[0],
            inherited_count: *inherited_count,
            is_ready: is_ready && !overlaps && !is_outdated,
            is_down: !is_ready && !is_common_loss && serves(stable) && !self.is_failing(stable),
            is_stable_down: serves(canary) && !serves(stable),
            has_broken_member: members[1].iter().any(|it| is_broken(it, 0)),
            open_counts: members.each_ref().map(|it| it.iter().map(|it| it.in_flight).sum()),
            waiting_counts: members.map(|it| it.iter().map(waiting_count).sum()),
        })
    }

    /// See [`is_abandoned`].
    fn is_unlisted(&self, pool: &str) -> bool {
        let found = self.pools.borrow().get(pool).cloned();
        found.is_some_and(|it| {
            !it.spec().services.is_empty() && is_abandoned(pool, it.spec(), &(self.discovery)())
        })
    }

    /// Whether every enabled member has failed its last few requests.
    fn is_failing(&self, pool: &str) -> bool {
        let mut enabled =
            self.members(pool).into_iter().filter(|it| it.admin_state == AdminState::Enabled);
        enabled.all(|it| it.failures_in_row >= FAILURE_MIN_COUNT)
    }

    fn mark(&self, pools: &[String; 2]) -> Mark {
        Mark { at: Instant::now(), counts: pools.each_ref().map(|it| self.counts(it)) }
    }

    fn members(&self, pool: &str) -> Vec<MemberStatus> {
        self.pools.borrow().get(pool).map(|it| it.statuses(now_ms()).collect()).unwrap_or_default()
    }

    fn counts(&self, pool: &str) -> Counts {
        let counters = self.counters.pool(pool);
        let (outcomes, totals) = (counters.outcomes(), counters.totals());
        // Outcomes leave these out, because the status reports a pool without members in another way.
        let unserved = totals.failures[FailureReason::NoMember.index()];
        let cached = counters.cached();
        Counts {
            cached_counts: [cached.iter().sum(), cached[3], cached[2]],
            request_count: outcomes.count + unserved,
            error_count: outcomes.failed_count + unserved,
            // A member that drops a request on a reused connection looks like one that has closed it while idle, so both count.
            retry_count: totals.retries.iter().sum(),
            refused_count: totals.responses[3],
            redirect_count: totals.responses[2],
            buckets: totals.response.buckets,
            sum_us: totals.response.sum_us,
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Step, Window>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The member's requests in flight, without the streams whose response has begun.
pub(crate) fn waiting_count(member: &MemberStatus) -> u64 {
    let ended_count = member.responses.count.saturating_add(member.failures_total);
    member.in_flight.min(member.requests_total.saturating_sub(ended_count))
}

/// A member of the canary that the stable pool has besides its own. Pools with the same members may differ in their settings.
pub(crate) fn shared_member<'a>(
    members: &(impl Iterator<Item = &'a MemberStatus> + Clone),
    pools: [&str; 2],
) -> Option<&'a String> {
    let [stable, canary] = pools.map(|pool| {
        let serving =
            members.clone().filter(|it| it.pool == pool && it.admin_state == AdminState::Enabled);
        serving.map(|it| &it.address).collect::<BTreeSet<_>>()
    });
    stable.intersection(&canary).next().copied().filter(|_| !stable.is_subset(&canary))
}

/// Whether the pool has only members that were kept after their source stopped listing them as healthy.
pub(crate) fn is_abandoned(pool: &str, spec: &PoolSpec, sources: &[DiscoveryStatus]) -> bool {
    let services = sources.iter().flat_map(|it| &it.services);
    let empty_count = services.filter(|it| it.pool == pool && it.is_empty).count();
    spec.members.is_empty()
        && spec.dns_members.is_empty()
        && empty_count >= spec.services.len().max(1)
}

fn step(site: &Site, rollout: &Rollout) -> Step {
    (site.uid.clone(), rollout.changed_at_ms)
}

pub(crate) fn peer_router(windows: Option<Arc<Windows>>) -> Router {
    let report = async move |Json(step): Json<Step>| Json(windows.and_then(|it| it.report(&step)));
    Router::new().route(&format!("/{PEER_REPORT}"), post(report))
}

/// Adds up the reports of the traffic nodes that respond. None if no node has seen the step begin.
pub(crate) async fn gather(app: &App, site: &Site, rollout: &Rollout) -> Option<Report> {
    let (snapshot, step) = (app.snapshot(), step(site, rollout));
    let nodes = snapshot.state.config.nodes.iter().filter(|it| it.spec.role == NodeRole::Traffic);
    let reports = join_all(nodes.map(|node| fetch(app, node.spec.node_id, &step))).await;
    reports.into_iter().flatten().reduce(|mut all, other| {
        all.sample.add(&other.sample);
        all.recent.add(&other.recent);
        all.incidents.add(&other.incidents);
        all.earlier = all.earlier.combine(&other.earlier, u64::saturating_add);
        all.is_ready &= other.is_ready;
        all.waiting_counts =
            [0, 1].map(|i| all.waiting_counts[i].saturating_add(other.waiting_counts[i]));
        all.open_counts = [0, 1].map(|i| all.open_counts[i].saturating_add(other.open_counts[i]));
        all.inherited_count = all.inherited_count.saturating_add(other.inherited_count);
        all.is_down |= other.is_down;
        all.has_broken_member |= other.has_broken_member;
        all.is_stable_down |= other.is_stable_down;
        all
    })
}

async fn fetch(app: &App, node_id: u64, step: &Step) -> Option<Report> {
    if node_id == app.store.node_id() {
        return app.features.get::<Rollouts>().windows.as_ref()?.report(step);
    }
    app.store.peers().call(node_id, PEER_REPORT, step, PEER_TIMEOUT).await.ok()?
}

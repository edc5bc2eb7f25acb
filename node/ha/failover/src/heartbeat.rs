//! The second path between nodes: what each says of its groups over the cluster's own connections.
//!
//! A report may keep a node from taking over what another still serves, and tells which epoch of
//! signatures is the present one. A connection that the other kernel closes shortens the wait for a
//! dead process. Silence here means nothing: VRRP decides. ADR 9 says what it may and may not do.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::State as Extract;
use axum::http::StatusCode;
use ballast_clock::now_ms;
use ballast_model::NodeRole;
use ballast_model::ha::HeartbeatStatus;
use ballast_raft_store::{Following, PeerError, Store};
use ballast_vrrp::announce::MacAddress;
use ballast_vrrp::{Gateways, GroupView, PeerReport, State};
use futures_util::stream;
use serde::{Deserialize, Serialize};
use tokio::time::{MissedTickBehavior, interval};

use crate::clocks::News;
use crate::engine::{Command, LINGER_MAX_TIME, LINGER_MIN_TIME, Neighbour, PeerInterface};
use crate::{Attached, Inner};

/// Path below `/peer/v1/`.
pub(crate) const HEARTBEAT: &str = "ha/heartbeat";
/// Shortest time between two reports to a node: that between two advertisements, so that one is fresh until
/// the next.
const INTERVAL_MIN_MS: u32 = 20;
/// Time between two reports while there is no group.
const IDLE_INTERVAL_MS: u32 = 1_000;
/// How often it is looked which nodes there are.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// Reports that a node may miss before it counts as silent.
const MISSED_MAX_COUNT: u32 = 3;
/// Shortest silence that the status reports, in ms. Unlike advertisements, reports are not sent with real-time
/// priority, so a busy node can be late.
const SILENT_AFTER_MIN_MS: u32 = 600;
/// How long one answer goes on: then it is asked for again, and refused where the node was removed.
const ANSWER_LIFE: Duration = Duration::from_secs(60);
/// Longest wait for an answer to begin, and for a report after another. Longer than any interval.
const SILENCE_LIMIT: Duration = Duration::from_secs(3);
/// Pause before a node is asked again that did not answer, or whose answer broke off.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// Two owners that receive each other's advertisements have settled the election long before this.
const RIVALRY_LIMIT: Duration = Duration::from_secs(1);
/// Most groups in a report: as many as there are VRIDs.
const GROUP_MAX_COUNT: usize = 255;
/// Most floating addresses in a report, so that it fits the line limit of the cluster's connections.
const ADDRESS_MAX_COUNT: usize = 1_500;

/// What a node says of its groups.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Heartbeat {
    /// The epoch in which it signs advertisements.
    epoch: u32,
    /// When the next one is due, in ms.
    interval_ms: u32,
    /// What its clock says, in ms since the Unix epoch; none from nodes of older versions.
    #[serde(default)]
    clock_ms: Option<u64>,
    /// How long it keeps addresses at most that have moved, for the clients that it still answers, in ms.
    #[serde(default = "old_linger_ms")]
    linger_ms: u32,
    /// Whether it is stopping, and therefore no standby.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_leaving: bool,
    groups: Vec<GroupReport>,
}

#[derive(Debug, Serialize, Deserialize)]
struct GroupReport {
    group: String,
    state: State,
    priority: u8,
    link_up: bool,
    gateways: Gateways,
    /// Where the node is reached on the group's segment.
    mac: Option<MacAddress>,
    /// Its interfaces, if the group has several there.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    interfaces: Vec<PeerInterface>,
    /// Whether one of the further interfaces is down or missing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_impaired: bool,
    /// The senders of the advertisements that arrive although this node owns the group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    rivals: Vec<IpAddr>,
}

/// Of nodes of older versions, which do not say.
fn old_linger_ms() -> u32 {
    millis(LINGER_MIN_TIME)
}

fn rivals(view: &GroupView) -> Vec<IpAddr> {
    let instances = view.instances.iter().filter(|_| view.state == State::Active);
    let rivals = instances.filter_map(|it| {
        let (heard, ago_us) = it.heard.zip(it.heard_ago_us)?;
        let is_recent = ago_us < view.state_lasts_us.min(u64::from(heard.interval_cs) * 30_000);
        is_recent.then_some(heard.source)
    });
    rivals.collect()
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

/// The last report of each node.
#[derive(Debug, Default)]
pub(crate) struct Heard {
    reports: BTreeMap<u64, LastReport>,
    /// When a node last refused to report, and its ID.
    refusal: Option<(Instant, u64)>,
    /// Since when this node has received reports without sending one.
    unasked_since: Option<Instant>,
}

#[derive(Debug)]
struct LastReport {
    at: Instant,
    interval_ms: u32,
    /// The groups that the node could take over.
    standby_for: BTreeSet<String>,
    /// The groups that it owns.
    owned: BTreeSet<String>,
    /// Since when it has owned each group although it receives this node's advertisements.
    outranks_since: BTreeMap<String, Instant>,
}

impl LastReport {
    fn is_fresh(&self) -> bool {
        let limit_ms = MISSED_MAX_COUNT.saturating_mul(self.interval_ms).max(SILENT_AFTER_MIN_MS);
        self.at.elapsed() <= Duration::from_millis(limit_ms.into())
    }
}

/// Follows every other traffic node until this one stops; each on its own, so that a dead one does not
/// hold up the others.
pub(crate) async fn run(inner: Arc<Inner>, attached: Arc<Attached>) {
    let mut followers: BTreeMap<u64, tokio::task::JoinHandle<()>> = BTreeMap::new();
    let mut looks = interval(LOOK_INTERVAL);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    // A node that starts must hear the owner's report before it has waited three intervals for an advertisement.
    let mut applied = inner.applied.subscribe();
    loop {
        // Cancel-safe: all branches only wait.
        tokio::select! {
            () = attached.stop.cancelled() => break,
            _ = looks.tick() => {}
            Ok(()) = applied.changed() => {}
        }
        let peers = inner.peer_ids();
        followers.retain(|id, follower| {
            let is_kept = peers.contains(id) && !follower.is_finished();
            if !is_kept {
                follower.abort();
            }
            is_kept
        });
        for id in peers {
            let (inner, attached) = (&inner, &attached);
            followers.entry(id).or_insert_with(|| {
                let (inner, attached) = (Arc::clone(inner), Arc::clone(attached));
                inner.tasks.clone().spawn(async move {
                    attached.stop.run_until_cancelled(follow(&inner, &attached.store, id)).await;
                    // This node has stopped listening, as it does for an upgrade. That must not cause a takeover.
                    inner.command(Command::ListeningPaused { node_id: id });
                })
            });
        }
    }
}

async fn follow(inner: &Inner, store: &Store, id: u64) {
    loop {
        let ended = match store.peers().follow(id, HEARTBEAT, &(), SILENCE_LIMIT).await {
            Ok(reports) => take_reports(inner, id, reports).await,
            Err(error) => Err(error),
        };
        if let Err(error) = ended {
            if matches!(error, PeerError::Refused { status: 503, .. }) {
                inner.heard.lock().unwrap_or_else(PoisonError::into_inner).refusal =
                    Some((Instant::now(), id));
            }
            tracing::debug!(id, %error, "heartbeat request to a peer failed");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

async fn take_reports(inner: &Inner, id: u64, mut reports: Following) -> Result<(), PeerError> {
    loop {
        match reports.next::<Heartbeat>(SILENCE_LIMIT).await {
            Ok(Some(heartbeat)) => inner.take_heartbeat(id, heartbeat),
            Ok(None) => {
                inner.command(Command::HeartbeatPaused { node_id: id });
                return Ok(());
            }
            Err(error) => {
                if matches!(error, PeerError::Gone { .. }) {
                    inner.command(Command::HeartbeatClosed { node_id: id });
                }
                return Err(error);
            }
        }
    }
}

/// Answers another node with a report per interval, for as long as an answer goes on. Refused while the store is
/// closed or being closed: the listener ends in the midst of its answers then, which would look like a dead process.
pub(crate) async fn report(Extract(inner): Extract<Arc<Inner>>) -> Result<Body, StatusCode> {
    let stop = inner.attached.load_full().map(|attached| attached.stop.clone());
    let stop = stop.filter(|stop| !stop.is_cancelled()).ok_or(StatusCode::SERVICE_UNAVAILABLE)?;
    let first = tokio::time::Instant::now();
    let until = first + ANSWER_LIFE;
    let lines = stream::unfold((inner, stop, first), move |(inner, stop, due)| async move {
        if due > until {
            return None;
        }
        if !inner.is_live.is_cancelled() {
            // Who does not speak for the node yet says nothing.
            stop.run_until_cancelled(inner.is_live.cancelled()).await?;
        }
        let is_last = tokio::select! {
            () = stop.cancelled() => true,
            () = inner.report_is_due(due) => false,
        };
        inner.heard.lock().unwrap_or_else(PoisonError::into_inner).unasked_since = None;
        let heartbeat = inner.heartbeat();
        let interval = Duration::from_millis(heartbeat.interval_ms.into());
        // Nothing follows the last one, which tells what has become of the groups: the next would be due past the end.
        let pause = if is_last { 2 * ANSWER_LIFE } else { interval };
        let next = tokio::time::Instant::now() + pause;
        let mut line = match serde_json::to_vec(&heartbeat) {
            Ok(line) => line,
            Err(error) => return Some((Err(error), (inner, stop, next))),
        };
        line.push(b'\n');
        Some((Ok(line), (inner, stop, next)))
    });
    Ok(Body::from_stream(lines))
}

impl Inner {
    /// Numbers of the other traffic nodes.
    pub(crate) fn peer_ids(&self) -> Vec<u64> {
        let snapshot = self.snapshot.load();
        let nodes = snapshot.state.config.nodes.iter();
        let others =
            nodes.filter(|node| node.spec.role == NodeRole::Traffic && node.name != self.node_name);
        others.map(|node| node.spec.node_id).collect()
    }

    /// Time between two reports.
    fn heartbeat_interval_ms(&self) -> u32 {
        let snapshot = self.snapshot.load();
        let groups = snapshot.state.config.vrrp_groups().filter(|g| g.spec.enabled);
        let shortest = groups.map(|group| group.spec.advert_interval_ms.max(INTERVAL_MIN_MS)).min();
        shortest.unwrap_or(IDLE_INTERVAL_MS).min(IDLE_INTERVAL_MS)
    }

    /// Waits until the next report is due: at once where a change makes them more frequent, as the first group does.
    async fn report_is_due(&self, due: tokio::time::Instant) {
        let interval_ms = self.heartbeat_interval_ms();
        let mut applied = self.applied.subscribe();
        let is_sooner = async {
            let _ = applied.wait_for(|_| self.heartbeat_interval_ms() < interval_ms).await;
        };
        tokio::select! {
            () = tokio::time::sleep_until(due) => {}
            () = is_sooner => {}
        }
    }

    /// Whether the node that reports this will take the group from this one after the failback delay.
    fn will_fail_back(&self, other: &GroupReport) -> bool {
        let (snapshot, published) = (self.snapshot.load(), self.published.load());
        let group = snapshot.state.config.traffic_groups.get(&other.group);
        let is_outranked =
            |own: &GroupView| own.state == State::Active && own.priority < other.priority;
        other.state == State::Backup
            && group.is_some_and(|it| it.spec.failback.enabled)
            && published.groups.iter().any(|it| it.name == other.group && is_outranked(&it.view))
    }

    /// Whether this node owns the group too, and the node that reports this receives its advertisements.
    fn is_rival_of(&self, other: &GroupReport) -> bool {
        !other.rivals.is_empty() && {
            let published = self.published.load();
            let own = published
                .groups
                .iter()
                .filter(|it| it.name == other.group && it.view.state == State::Active);
            own.flat_map(|it| &it.view.instances)
                .filter_map(|it| it.source)
                .any(|it| other.rivals.contains(&it))
        }
    }

    /// The groups that this node owns only because the advertisements of the election's winner do not reach it.
    pub(crate) fn outranked_groups(&self) -> Vec<String> {
        let heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        let all =
            heard.reports.values().filter(|it| it.is_fresh()).flat_map(|it| &it.outranks_since);
        all.filter(|(_, since)| since.elapsed() >= RIVALRY_LIMIT).map(|it| it.0.clone()).collect()
    }

    /// Whether this node can connect to another one, but none connects to it. A firewall probably drops its clients too.
    pub(crate) fn is_unreachable(&self) -> bool {
        let heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        heard.unasked_since.is_some_and(|since| {
            let is_later = |it: &LastReport| it.at > since + SILENCE_LIMIT;
            heard.reports.values().any(|it| is_later(it) && it.at.elapsed() < SILENCE_LIMIT)
        })
    }

    /// What node `id` said; its certificate says that it was that one.
    fn take_heartbeat(&self, id: u64, heartbeat: Heartbeat) {
        {
            let groups = heartbeat.groups.iter().take(GROUP_MAX_COUNT);
            let ready = groups
                .filter(|it| it.state == State::Backup && !it.is_impaired && !heartbeat.is_leaving);
            let standby_for = ready.map(|it| it.group.clone()).collect();
            let groups = heartbeat.groups.iter().take(GROUP_MAX_COUNT);
            let owned =
                groups.filter(|it| it.state == State::Active).map(|it| it.group.clone()).collect();
            let (at, interval_ms) = (Instant::now(), heartbeat.interval_ms);
            let mut heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
            let is_continuous = heard.reports.values().any(|it| it.at.elapsed() < SILENCE_LIMIT);
            heard.unasked_since = heard.unasked_since.filter(|_| is_continuous).or(Some(at));
            let before = heard.reports.remove(&id).map(|it| it.outranks_since).unwrap_or_default();
            let outranked =
                heartbeat.groups.iter().take(GROUP_MAX_COUNT).filter(|it| self.is_rival_of(it));
            let outranks_since = outranked
                .map(|it| (it.group.clone(), before.get(&it.group).copied().unwrap_or(at)))
                .collect();
            heard
                .reports
                .insert(id, LastReport { at, interval_ms, standby_for, owned, outranks_since });
        }
        if heartbeat.groups.iter().take(GROUP_MAX_COUNT).any(|it| self.will_fail_back(it)) {
            self.view.sync_faster();
        }
        self.compare_clocks(id, heartbeat.clock_ms);
        self.command(Command::Epoch { node_id: id, epoch: heartbeat.epoch });
        for group in heartbeat.groups.into_iter().take(GROUP_MAX_COUNT) {
            let report = PeerReport {
                node_id: id,
                state: group.state,
                priority: group.priority,
                link_up: group.link_up,
                gateways: group.gateways,
                interval_ms: heartbeat.interval_ms,
            };
            let linger_time = Duration::from_millis(heartbeat.linger_ms.into());
            let interfaces = group.interfaces;
            let neighbour = group.mac.map(|mac| Neighbour { mac, interfaces, linger_time });
            self.command(Command::Heartbeat { group: group.group, report, neighbour });
        }
    }

    /// Writes down where another node's clock is not as this one's.
    fn compare_clocks(&self, id: u64, clock_ms: Option<u64>) {
        let Some(clock_ms) = clock_ms.and_then(|ms| i64::try_from(ms).ok()) else { return };
        let ahead_ms = clock_ms.saturating_sub(i64::try_from(now_ms()).unwrap_or(i64::MAX));
        let mut clocks = self.clocks.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(news) = clocks.note(id, ahead_ms, Instant::now()) else { return };
        let node = self.node_called(id).unwrap_or_else(|| format!("ID {id}"));
        match news {
            News::Apart { ahead_ms } => {
                tracing::warn!(node, ahead_ms, "clock skew detected between this node and a peer");
            }
            News::Together => tracing::info!(node, "clock skew with a peer resolved"),
        }
    }

    fn heartbeat(&self) -> Heartbeat {
        let published = self.published.load();
        let interval_ms = self.heartbeat_interval_ms();
        // Who is not served sends no advertisements, and must not keep others from taking over.
        let is_alive = self.pulse.is_alive(Duration::from_millis(interval_ms.into()));
        let mut address_count = 0;
        let groups = published.groups.iter().take(GROUP_MAX_COUNT).map(|group| GroupReport {
            group: group.name.clone(),
            state: if is_alive { group.view.state } else { State::Initialize },
            priority: group.view.priority,
            link_up: group.link_up,
            gateways: self.gateways_of(&group.name),
            mac: Some(group.mac),
            interfaces: {
                address_count += group.layout.on_link.len();
                let fits = address_count <= ADDRESS_MAX_COUNT;
                if fits { PeerInterface::list(&group.layout) } else { Vec::new() }
            },
            is_impaired: group.layout.is_impaired(),
            rivals: rivals(&group.view),
        });
        Heartbeat {
            epoch: self.epoch.load(Relaxed),
            interval_ms,
            clock_ms: Some(now_ms()),
            linger_ms: millis(LINGER_MAX_TIME),
            is_leaving: self.is_leaving.load(Relaxed),
            groups: groups.collect(),
        }
    }

    /// Whether the node with that ID reports.
    pub(crate) fn hears(&self, id: u64) -> bool {
        let heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        heard.reports.get(&id).is_some_and(LastReport::is_fresh)
    }

    /// The groups that the node with that ID has last reported as its own.
    pub(crate) fn groups_owned_by(&self, id: u64) -> BTreeSet<String> {
        let heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        heard.reports.get(&id).map(|it| it.owned.clone()).unwrap_or_default()
    }

    /// A node that is running but has not reported yet, as when a firewall delays its verification of this process. It may own
    /// the groups whose advertisements the same firewall drops.
    pub(crate) fn awaited_peer(&self) -> Option<String> {
        let heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        let (at, id) = heard.refusal.filter(|(_, id)| !heard.reports.contains_key(id))?;
        (at.elapsed() < 4 * RETRY_PAUSE).then(|| self.named(id))
    }

    /// Whether any other node reports.
    pub(crate) fn hears_any_node(&self) -> bool {
        let heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        heard.reports.values().any(LastReport::is_fresh)
    }

    /// Whether there are other or dropped traffic nodes, and none of them reports that it could take the group over.
    pub(crate) fn lacks_standby(&self, group: &str) -> bool {
        let snapshot = self.snapshot.load();
        let group_spec = snapshot.state.config.traffic_groups.get(group).map(|it| &it.spec);
        (!self.peer_ids().is_empty() || snapshot.state.sole_survivor().is_some())
            && group_spec.is_some_and(|spec| spec.foreign_routers.is_empty())
            && !self.has_standby(group)
    }

    /// Whether another node reports that it could take the group over.
    pub(crate) fn has_standby(&self, group: &str) -> bool {
        let peers = self.peer_ids();
        let heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        let mut reports = peers.iter().filter_map(|id| heard.reports.get(id));
        reports.any(|report| report.is_fresh() && report.standby_for.contains(group))
    }

    /// How the other nodes are heard.
    pub(crate) fn heartbeat_statuses(&self) -> Vec<HeartbeatStatus> {
        let heard = self.heard.lock().unwrap_or_else(PoisonError::into_inner);
        let status = |id: u64| {
            let node = self.node_called(id).unwrap_or_else(|| format!("ID {id}"));
            let Some(report) = heard.reports.get(&id) else {
                return HeartbeatStatus { node, ..HeartbeatStatus::default() };
            };
            let before = report.at.elapsed();
            HeartbeatStatus {
                node,
                alive: report.is_fresh(),
                heard_before_ms: Some(u64::try_from(before.as_millis()).unwrap_or(u64::MAX)),
            }
        };
        self.peer_ids().into_iter().map(status).collect()
    }
}

//! Asks the other traffic nodes whether they serve what fails on this one, and responds when they ask.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::State as Extract;
use ballast_model::Config;
use ballast_raft_store::PeerError;
use ballast_vrrp::{LEAVING_PRIORITY, State};
use serde::{Deserialize, Serialize};

use super::compare::Report;
use super::needs::Need;
use super::{Serving, is_in_maintenance};
use crate::Inner;

/// Path below `/peer/v1/`.
pub(crate) const SERVES: &str = "ha/serves";
const ASK_INTERVAL: Duration = Duration::from_millis(500);
const ASK_TIMEOUT: Duration = Duration::from_secs(1);
/// Most needs in a request or a response.
const NEED_MAX_COUNT: usize = 2_000;

/// What a node asks the others.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Question {
    /// What fails on it.
    failing: BTreeSet<Need>,
    /// The groups that it leaves to the node that it asks.
    yielded: BTreeSet<String>,
    /// The groups that it yields, and still owns.
    #[serde(default)]
    owned: BTreeSet<String>,
    /// The groups whose listeners are or were unreachable on it.
    #[serde(default)]
    unreachable: BTreeSet<String>,
    /// Those of them that it owns, and serves hardly anyone of.
    #[serde(default)]
    dead: BTreeSet<String>,
}

/// Asks the nodes whose turn it is. Returns whether one has gone silent: the same fault may have cut off the members.
pub(super) fn follow(inner: &Arc<Inner>, serving: &mut Serving, now: Instant) -> bool {
    let (ids, mut has_gone_silent) = (inner.peer_ids(), false);
    serving.peers.retain(|id, _| ids.contains(id));
    let suspected = serving.paths.losing(false);
    let asked: BTreeSet<_> =
        serving.failing.iter().cloned().chain(suspected).take(NEED_MAX_COUNT).collect();
    let unreachable: BTreeSet<_> = serving.inbound.hindrances(inner).into_keys().collect();
    for id in ids {
        let (peer, is_heard) = (serving.peers.entry(id).or_default(), inner.hears(id));
        has_gone_silent |= peer.is_heard && !is_heard;
        (peer.name, peer.is_heard) = (inner.named(id), is_heard);
        peer.unserved.retain(|it| asked.contains(it));
        if !is_heard || asked.is_empty() && unreachable.is_empty() {
            peer.report = Report::default();
        } else if !peer.is_being_asked && peer.asked_at.is_none_or(|at| now - at >= ASK_INTERVAL) {
            (peer.is_being_asked, peer.asked_at) = (true, Some(now));
            let question = Question {
                failing: asked.clone(),
                owned: serving
                    .yielded_to
                    .keys()
                    .filter(|it| inner.state_of(it) == Some(State::Active))
                    .cloned()
                    .collect(),
                unreachable: unreachable.clone(),
                dead: serving.inbound.dead_groups(inner),
                yielded: serving
                    .yielded_to
                    .iter()
                    .filter(|it| *it.1 == peer.name)
                    .map(|it| it.0.clone())
                    .collect(),
            };
            inner.tasks.spawn(ask(Arc::clone(inner), id, question));
        }
    }
    has_gone_silent
}

/// An owner that serves nobody and cannot ask the others advertises the lowest priority, which a node in maintenance has too.
/// That node takes the group, and keeps it until the cluster connection is back.
pub(super) fn note_abandoned(inner: &Inner, serving: &mut Serving, config: &Config, now: Instant) {
    let before = std::mem::take(&mut serving.rescued);
    let silent = || serving.peers.values().filter(|it| !it.is_heard);
    if !is_in_maintenance(config, &inner.node_name) || silent().next().is_none() {
        return;
    }
    let published = inner.published.load();
    let rescued = published.groups.iter().filter(|group| match &group.heard {
        _ if group.view.state == State::Active => before.contains(&group.name),
        Some((owner, LEAVING_PRIORITY)) => {
            silent().any(|it| it.name == *owner) && !is_in_maintenance(config, owner)
        }
        _ => false,
    });
    serving.rescued = rescued.map(|it| it.name.clone()).collect();
    serving.needed_at.extend(serving.rescued.iter().map(|it| (it.clone(), now)));
}

async fn ask(inner: Arc<Inner>, id: u64, question: Question) {
    let called = match inner.attached.load_full() {
        Some(attached) => {
            let peers = attached.store.peers();
            attached
                .stop
                .run_until_cancelled(peers.call::<_, Report>(id, SERVES, &question, ASK_TIMEOUT))
                .await
        }
        None => None,
    };
    let mut serving = inner.serving();
    let Serving { peers, probes, paths, .. } = &mut *serving;
    let Some(peer) = peers.get_mut(&id) else { return };
    peer.is_being_asked = false;
    let report = match called {
        Some(Ok(report)) => report,
        // An older version serves nothing that it cannot vouch for.
        Some(Err(PeerError::Refused { .. })) => Report::default(),
        _ => return,
    };
    // A pool that has recovered there may have recovered here too, and one that has failed there may fail here.
    let news = report
        .served
        .difference(&peer.report.served)
        .chain(report.failing.difference(&peer.report.failing));
    for need in news {
        if let Need::Pool(pool) = need {
            probes.doubt(pool);
        }
    }
    for need in &report.served {
        if let Need::LargePackets(path) = need {
            paths.confirm(path);
        }
    }
    (peer.unserved, peer.report) = (&question.failing - &report.served, report);
}

/// Tells another node which of the needs that fail there work here.
pub(crate) async fn respond(
    Extract(inner): Extract<Arc<Inner>>,
    Json(question): Json<Question>,
) -> Json<Report> {
    let (snapshot, mut serving, now) = (inner.snapshot.load(), inner.serving(), Instant::now());
    let (mut served, mut is_news) = (BTreeSet::new(), false);
    for need in question.failing.into_iter().take(NEED_MAX_COUNT) {
        let works = match &need {
            Need::Pool(pool) => {
                let (is_first, works) = serving.probes.ask(pool, now);
                is_news |= is_first;
                works
            }
            Need::Route { is_ipv6 } => inner.has_route(*is_ipv6),
            Need::LargePackets(path) => serving.paths.ask(path, now),
            Need::Listener(_) => !serving.failing.contains(&need),
        };
        served.extend(works.then_some(need));
    }
    let groups = &snapshot.state.config.traffic_groups;
    let mut yielded = question.yielded;
    yielded.retain(|it| !served.is_empty() && groups.get(it).is_some());
    serving.chosen_at.extend(yielded.intersection(&question.owned).map(|it| (it.clone(), now)));
    let unreachable = serving.inbound.hindrances(&inner);
    let is_better_here = |it: &String| {
        let is_worth_trying = || question.dead.contains(it) && serving.inbound.is_outdated(it);
        groups.get(it).is_some() && (!unreachable.contains_key(it) || is_worth_trying())
    };
    let better: Vec<_> = question.unreachable.into_iter().filter(is_better_here).collect();
    serving.needed_at.extend(yielded.into_iter().chain(better).map(|group| (group, now)));
    if is_news {
        let needs = serving.needs(snapshot.index, &snapshot.state.config);
        needs.sample().for_each(|pool| serving.probes.doubt(pool));
    }
    let (published, judgements) = (inner.published.load(), inner.judgements.load());
    let is_in_maintenance = is_in_maintenance(&snapshot.state.config, &inner.node_name);
    let able = published.groups.iter().filter(|group| {
        group.view.state != State::Initialize
            && !group.layout.is_impaired()
            && judgements.groups.get(&group.name).is_some_and(|it| it.is_otherwise_fit)
    });
    let (in_maintenance, mut groups): (_, BTreeSet<_>) = able
        .map(|it| it.name.clone())
        .partition(|it| is_in_maintenance || unreachable.contains_key(it));
    groups.extend(serving.announced.iter().cloned());
    Json(Report {
        uses_main_table: [false, true].map(|it| inner.uses_main_table(it)),
        in_maintenance,
        served,
        failing: serving.failing.iter().take(NEED_MAX_COUNT).cloned().collect(),
        groups,
    })
}

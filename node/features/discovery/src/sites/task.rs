//! Writes the sites from labels, on the leader.
//!
//! Invariant: nothing is removed unless every traffic node has read every source of the service, for the whole delay.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::routing::post;
use axum::{Json, Router};
use ballast_api::context::app::App;
use ballast_clock::now_ms;
use ballast_model::discovery::DiscoveryStatus;
use ballast_model::{
    Command, CommandBody, Config, Edit, EditAction, NodeRole, Origin, Outcome, State,
};
use futures_util::future::join_all;
use tokio::time::sleep;

use super::{Claims, Part, bypass, claims, contested, pending, plan};
use crate::{Discovery, Watcher};

/// Path below `/peer/v1/`.
const PEER_SOURCES: &str = "discovery/sources";
const PEER_TIMEOUT: Duration = Duration::from_millis(500);
const INTERVAL: Duration = Duration::from_millis(500);

/// What the leader remembers from one round to the next.
#[derive(Default)]
struct Round {
    /// Since when no container has asked for each part of a service.
    unclaimed: BTreeMap<(String, Part), Instant>,
    contested: BTreeSet<String>,
}

/// It sleeps while no source has `sites`, and no rollback has left any behind.
pub(crate) async fn run(app: &App) {
    let (mut snapshots, mut round) = (app.store.watch(), Round::default());
    let has_work = |state: &State| {
        with_sites(&state.config).next().is_some() || !pending::withdrawals(state).is_empty()
    };
    while snapshots.wait_for(|it| has_work(&it.state)).await.is_ok() {
        let is_leader = app.store.status().leader_id == Some(app.store.node_id());
        round = if is_leader { reconcile(app, &round).await } else { Round::default() };
        sleep(INTERVAL).await;
    }
}

fn with_sites(config: &Config) -> impl Iterator<Item = &String> {
    config.discovery_sources.iter().filter(|it| it.spec.sites.is_some()).map(|it| &it.name)
}

async fn reconcile(app: &App, before: &Round) -> Round {
    let snapshot = app.snapshot();
    let config = &snapshot.state.config;
    let nodes = config.nodes.iter().filter(|it| it.spec.role == NodeRole::Traffic);
    let reports = join_all(nodes.map(|it| fetch(app, it.spec.node_id))).await;
    let is_read = |name: &String| {
        reports.iter().all(|node| node.iter().any(|it| it.name == *name && it.is_connected))
    };
    // The rollback of a source's change could not bring back a site that was deleted because of it.
    let is_unconfirmed = |name: &String| {
        let mut touched = snapshot.state.cluster.provisional.iter().flat_map(|it| it.touched());
        touched.any(|it| it.kind == ballast_model::Kind::DiscoverySource && it.name == *name)
    };
    let has_members = |source: &String, pool: &str| {
        let reported = reports.iter().flatten().filter(|it| it.name == *source);
        reported.flat_map(|it| &it.services).any(|it| it.pool == pool && it.member_count > 0)
    };
    let (now, mut unclaimed) = (Instant::now(), BTreeMap::new());
    let claims = claims(reports.iter().flatten());
    let contested = contested(config, &claims, &before.contested);
    let mut plan = plan(config, (&claims, &contested), |(service, part), delay_s| {
        let sources = config.pools.get(service).into_iter().flat_map(|it| &it.spec.services);
        if !sources.map(|it| &it.source).all(|it| is_read(it) && !is_unconfirmed(it)) {
            return false;
        }
        if let Part::Source(source) = part
            && has_members(source, service)
            && may_stay(config, &claims, service, source)
        {
            return false;
        }
        let key = (service.to_owned(), part.clone());
        let since = before.unclaimed.get(&key).copied().unwrap_or(now);
        unclaimed.insert(key, since);
        (now - since).as_secs() >= u64::from(delay_s)
    });
    pending::hold(&snapshot.state, &claims, &mut plan);
    plan.changes.extend(pending::withdrawals(&snapshot.state));
    for (service, edits) in plan.changes {
        if !write(app, &service, edits).await {
            break;
        }
    }
    Round { unclaimed, contested }
}

/// Whether a source whose containers ask for no domain may serve a site that another source's containers ask for.
pub(super) fn may_stay(config: &Config, claims: &Claims, service: &str, source: &str) -> bool {
    let settings_of = |source: &str| config.discovery_sources.get(source)?.spec.sites.as_ref();
    let mut claiming = claims.iter().filter(|it| it.0.service == service).map(|it| &it.1);
    claiming.clone().all(|it| it != source)
        && claiming.any(|it| settings_of(it) == settings_of(source))
        && bypass((config, &config.guarded()), service, source).is_none()
}

/// Returns whether the log accepts entries. The next round repeats what has failed.
async fn write(app: &App, service: &str, edits: Vec<Edit>) -> bool {
    let origin = Origin { actor: format!("node/{}", app.store.node_name()), ..Origin::default() };
    let note = match edits.iter().all(|it| matches!(it.action, EditAction::Delete)) {
        true => format!(
            "deleted, because no container has labels for service {service} that are allowed"
        ),
        false => format!("from the labels of service {service}"),
    };
    let mut command = Command::new(origin, now_ms(), CommandBody::Edit { edits });
    command.note = Some(note);
    let outcome = app.store.propose(command).await;
    match &outcome {
        Ok(Outcome::Rejected { rejection }) => {
            tracing::debug!(service, %rejection, "cannot change a site from labels");
        }
        Ok(_) => tracing::info!(service, "changed a site from labels"),
        Err(error) => tracing::warn!(service, %error, "cannot change a site from labels"),
    }
    outcome.is_ok()
}

/// Empty if the node does not respond.
async fn fetch(app: &App, node_id: u64) -> Vec<DiscoveryStatus> {
    if node_id == app.store.node_id() {
        return statuses(app.features.get::<Discovery>().watcher.as_deref());
    }
    app.store.peers().call(node_id, PEER_SOURCES, &(), PEER_TIMEOUT).await.unwrap_or_default()
}

fn statuses(watcher: Option<&Watcher>) -> Vec<DiscoveryStatus> {
    let all = watcher.map(Watcher::statuses).unwrap_or_default().into_iter();
    all.map(|it| DiscoveryStatus { available: Vec::new(), ..it }).collect()
}

pub(crate) fn peer_router(watcher: Option<Arc<Watcher>>) -> Router {
    Router::new()
        .route(&format!("/{PEER_SOURCES}"), post(async move || Json(statuses(watcher.as_deref()))))
}

//! Refreshes regions on the leader. A new leader refreshes all of them at once.
//!
//! Invariant: only a list that differs is written, and only if the region still has the sources that it came from.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ballast_api::context::app::App;
use ballast_model::{Cidr, Command, CommandBody, Origin, Outcome, RegionSpec, Rejection, Resource};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep};

use crate::{Regions, fetch, secrets};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const DEFAULT_REFRESH_S: u32 = 3_600;
/// The delay after a first failure. It doubles with each further one, up to the refresh interval.
const RETRY_S: u32 = 15;
const CONCURRENT_MAX_COUNT: usize = 4;
const WRITE_ATTEMPT_MAX_COUNT: usize = 5;

type Region = Arc<Resource<RegionSpec>>;

/// The latest refresh of a region.
struct Attempt {
    region: Region,
    /// `None` while it runs.
    ended_at: Option<Instant>,
    failure_count: u32,
}

impl Attempt {
    fn is_due(&self, spec: &RegionSpec) -> bool {
        let mut delay_s = spec.refresh_s.unwrap_or(DEFAULT_REFRESH_S);
        if let Some(doublings) = self.failure_count.checked_sub(1) {
            delay_s = delay_s.min(RETRY_S << doublings.min(16));
        }
        self.ended_at.is_some_and(|at| {
            at.elapsed().as_secs() >= u64::from(delay_s) || !self.region.spec.has_same_sources(spec)
        })
    }
}

pub(crate) async fn run(app: &App, feature: &Regions) {
    let (mut attempts, mut running) = (HashMap::<String, Attempt>::new(), FuturesUnordered::new());
    loop {
        let regions = regions_to_refresh(app);
        attempts.retain(|uid, it| it.ended_at.is_none() || regions.contains_key(uid));
        feature.results().retain(|uid, _| regions.contains_key(uid));
        // The longest wait goes first, so that slow sources cannot starve the others.
        let mut regions = Vec::from_iter(regions);
        regions.sort_by_key(|(uid, _)| attempts.get(uid).map(|it| it.ended_at));
        for (uid, region) in regions {
            let last = attempts.get(&uid);
            if running.len() < CONCURRENT_MAX_COUNT && last.is_none_or(|it| it.is_due(&region.spec))
            {
                let failure_count = last.map_or(0, |it| it.failure_count);
                attempts.insert(
                    uid.clone(),
                    Attempt { region: Arc::clone(&region), ended_at: None, failure_count },
                );
                running.push(async move { (uid, refresh(app, feature, &region).await.err()) });
            }
        }
        // Cancel-safe: refreshes stay in `running`.
        let (uid, error) = tokio::select! {
            Some(ended) = running.next() => ended,
            () = sleep(CHECK_INTERVAL) => continue,
        };
        let Some(attempt) = attempts.get_mut(&uid) else { continue };
        attempt.ended_at = Some(Instant::now());
        attempt.failure_count =
            if error.is_some() { attempt.failure_count.saturating_add(1) } else { 0 };
        if attempt.failure_count == 1 {
            tracing::warn!(region = attempt.region.name, error, "cannot refresh a region");
        }
        feature.results().insert(uid, error);
    }
}

/// By UID. Empty unless this node is the leader.
fn regions_to_refresh(app: &App) -> HashMap<String, Region> {
    let snapshot = app.snapshot();
    let regions = snapshot.state.config.regions.iter().filter(|it| !it.spec.sources.is_empty());
    let mut regions: HashMap<_, _> = regions.map(|it| (it.uid.clone(), Arc::clone(it))).collect();
    if !regions.is_empty() && app.store.status().leader_id != Some(app.store.node_id()) {
        regions.clear();
    }
    regions
}

async fn refresh(app: &App, feature: &Regions, region: &Region) -> Result<(), String> {
    let sources = secrets::reveal(app, &region.spec).map_err(|it| it.text)?;
    let loaded = fetch::load(&sources, &feature.directories).await.map_err(|it| it.text)?;
    store(app, region, &loaded).await.map_err(|error| format!("cannot store the new list: {error}"))
}

async fn store(app: &App, region: &Region, loaded: &[Cidr]) -> Result<(), String> {
    for _ in 0..WRITE_ATTEMPT_MAX_COUNT {
        let present = app.snapshot().state.config.regions.get(&region.name).cloned();
        let is_outdated = |it: &Region| {
            it.spec.has_same_sources(&region.spec) && it.spec.loaded_cidrs() != loaded
        };
        let Some(present) = present.filter(is_outdated) else { return Ok(()) };
        let body = CommandBody::RefreshRegion {
            name: present.name.clone(),
            revision: present.revision,
            cidrs: loaded.to_vec(),
        };
        let origin =
            Origin { actor: format!("node/{}", app.store.node_name()), ..Origin::default() };
        let command = Command::new(origin, ballast_clock::now_ms(), body);
        match app.store.propose(command).await.map_err(|error| error.to_string())? {
            Outcome::Rejected { rejection: Rejection::RevisionMismatch { .. } } => {}
            Outcome::Rejected { rejection } => return Err(rejection.to_string()),
            Outcome::Applied { .. } | Outcome::Replayed { .. } => {
                tracing::info!(
                    region = region.name,
                    before = present.spec.loaded_cidrs().len(),
                    after = loaded.len(),
                    "refreshed the networks of a region"
                );
                return Ok(());
            }
        }
    }
    Err("the region is being changed concurrently".to_owned())
}

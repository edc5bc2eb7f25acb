//! Automatic canary releases (ADR 43).
//!
//! A rollout is stored in its site. Each traffic node counts what the two pools have served since the rollout last
//! changed. The leader adds up these counts, and advances the rollout or rolls it back. Confirmed commits with
//! `auto_confirm` get the same analysis.

#![forbid(unsafe_code)]

mod analysis;
mod api;
mod commits;
mod controller;
mod narrowing;
mod obstacles;
mod periods;
mod problems;
mod windows;

use std::sync::Arc;

use axum::Router;
use ballast_api::context::app::App;
use ballast_api::context::feature::Problems;
use ballast_api::context::route::Route;
use ballast_api::{Feature, TaskGroup};
use ballast_balance::PoolMap;
use ballast_clock::now_ms;
use ballast_model::diagnostic::RolloutProblem;
use ballast_model::discovery::DiscoveryStatus;
use ballast_model::spec::site::rollout::{Rollout, RolloutSettings, RolloutState};
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{Config, Kind, Resource, SiteSpec, State};
use ballast_telemetry::prometheus::families;
use ballast_telemetry::{CounterRegistry, Metrics};
use futures_util::future::{BoxFuture, join};
use tokio::sync::watch;
use utoipa::OpenApi;

use crate::windows::Windows;

type Site = Resource<SiteSpec>;
/// Returns what this node sees of its discovery sources.
pub type Sources = Box<dyn Fn() -> Vec<DiscoveryStatus> + Send + Sync>;
/// What a traffic node measures.
pub type Traffic = (Arc<CounterRegistry>, watch::Receiver<PoolMap>, Sources);

/// Automatic canary releases.
pub struct Rollouts {
    /// None on a witness.
    windows: Option<Arc<Windows>>,
}

impl Rollouts {
    /// A witness has no pools to measure, but as the leader it still controls the rollouts.
    pub fn new(traffic: Option<Traffic>) -> Self {
        Self { windows: traffic.map(|it| Arc::new(Windows::new(it))) }
    }
}

/// The sites that have a rollout, in any state.
fn rollouts(config: &Config) -> impl Iterator<Item = (&Site, &Rollout)> {
    config.sites.iter().filter_map(|site| Some((&**site, site.spec.rollout.as_deref()?)))
}

impl Feature for Rollouts {
    fn routes(&self) -> Vec<Route> {
        api::routes().map(|route| route.tagged(Kind::Site.plural())).collect()
    }

    fn schemas(&self) -> utoipa::openapi::OpenApi {
        #[derive(OpenApi)]
        #[openapi(components(schemas(Rollout, RolloutSettings)))]
        struct Schemas;
        Schemas::openapi()
    }

    fn peer_routes(&self) -> Router {
        windows::peer_router(self.windows.clone())
    }

    fn spawn(&self, app: &Arc<App>, tasks: &mut TaskGroup) {
        let app = Arc::clone(app);
        tasks.spawn("rollouts", |stop| async move {
            stop.run_until_cancelled(join(controller::run(&app), commits::run(&app))).await;
        });
    }

    fn problems<'a>(
        &'a self,
        app: &'a App,
        state: &'a State,
        nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        let has_quorum = app.store.status().has_quorum;
        let problem = |(site, rollout): (&Site, _)| {
            let cause = problems::stable_down(&site.name, rollout, nodes)
                .or_else(|| problems::overlap(&site.name, rollout, &state.config, nodes));
            // A rollback is always reported. A lack of progress is not, if its cause is.
            let outcome = problems::of(&site.name, rollout, now_ms(), has_quorum)
                .filter(|_| cause.is_none() || !rollout.state.is_active());
            outcome.into_iter().chain(cause)
        };
        let without_way_back = state.cluster.provisional.iter().filter_map(|it| {
            let pool = obstacles::dead_rollback_target(&state.config, it, nodes)?;
            Some(RolloutProblem::NoWayBack { change: it.index, pool }.into())
        });
        let faults = rollouts(&state.config).flat_map(problem).chain(without_way_back).collect();
        Box::pin(async { Problems { faults, ..Problems::default() } })
    }

    fn write_metrics(&self, metrics: &mut Metrics, state: &State, _status: &NodeStatus) {
        let mut family = metrics.family(families::ROLLOUT_PERCENT);
        for (site, rollout) in
            rollouts(&state.config).filter(|(_, it)| it.state != RolloutState::Finished)
        {
            let (pool, state) = (rollout.settings.pool.as_str(), rollout.state.as_str());
            family.sample(
                &[("site", &site.name), ("pool", pool), ("state", state)],
                rollout.percent(),
            );
        }
    }
}

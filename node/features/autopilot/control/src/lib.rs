//! Autopilot's control plane: it runs the learners of adaptive pools, and serves the digital twin's API.

#![forbid(unsafe_code)]

mod api;
mod learner;
mod problems;

use std::path::Path;
use std::sync::Arc;

use axum::Router;
use ballast_api::context::app::App;
use ballast_api::context::feature::{Problems, Selector};
use ballast_api::context::route::Route;
use ballast_api::{Feature, TaskGroup};
use ballast_balance::PoolMap;
use ballast_model::simulation::{
    Prediction, Recommendations, Scorecard, SimulationReport, SimulationRequest, TuneRequest,
};
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{Kind, State};
use ballast_telemetry::Metrics;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use utoipa::OpenApi;

use crate::api::Ledger;

/// Adaptive balancing and the digital twin.
pub struct Autopilot {
    /// None on a witness.
    pools: Option<watch::Receiver<PoolMap>>,
    /// This node's predictions.
    ledger: Option<Arc<Ledger>>,
}

impl Autopilot {
    /// Predictions are stored in `state_dir`. Without it, none are kept.
    pub fn new(pools: Option<watch::Receiver<PoolMap>>, state_dir: Option<&Path>) -> Self {
        Self { pools, ledger: state_dir.map(|it| Arc::new(Ledger::open(it))) }
    }

    fn of(app: &App) -> &Self {
        app.features.get()
    }
}

impl Feature for Autopilot {
    fn routes(&self) -> Vec<Route> {
        api::routes().into_iter().map(|route| route.tagged(Kind::Pool.plural())).collect()
    }

    fn schemas(&self) -> utoipa::openapi::OpenApi {
        #[derive(OpenApi)]
        #[openapi(components(schemas(
            Prediction,
            Recommendations,
            Scorecard,
            SimulationReport,
            SimulationRequest,
            TuneRequest
        )))]
        struct Schemas;
        Schemas::openapi()
    }

    fn peer_routes(&self) -> Router {
        api::peer_router(self)
    }

    fn spawn(&self, app: &Arc<App>, tasks: &mut TaskGroup) {
        if let Some(pools) = self.pools.clone() {
            tasks.spawn("adaptive balancing", |stop| learner::learn(pools, stop));
        }
        tasks.spawn_finite("prediction scoring", |_stop| api::follow(Arc::clone(app)));
    }

    fn report(&self, status: &mut NodeStatus) {
        if let Some(pools) = self.pools.as_ref().map(|it| Arc::clone(&it.borrow())) {
            status.adaptive_pools = pools.values().filter_map(|pool| pool.learned()).collect();
        }
    }

    fn limit_status(&self, status: &mut NodeStatus, sees: Selector<'_>) {
        status.adaptive_pools.retain(|it| sees(Kind::Pool, &it.pool));
    }

    fn problems<'a>(
        &'a self,
        _app: &'a App,
        _state: &'a State,
        nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(
            async move { Problems { faults: problems::problems(nodes), ..Problems::default() } },
        )
    }

    fn write_metrics(&self, metrics: &mut Metrics, _state: &State, status: &NodeStatus) {
        learner::write_metrics(metrics, &status.adaptive_pools);
    }
}

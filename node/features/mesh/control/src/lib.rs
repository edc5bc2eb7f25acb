//! The service mesh's control plane. `api` serves its routes, and `runtime` talks to the sidecars.

#![forbid(unsafe_code)]

mod api;
mod runtime;
mod warnings;

use std::sync::Arc;

use axum::routing::post;
use axum::{Json, Router};
use ballast_api::base::failure::{Answer, Failure};
use ballast_api::changes::prepare::is_acceptable;
use ballast_api::context::app::App;
use ballast_api::context::feature::{Problems, Selector};
use ballast_api::context::route::Route;
use ballast_api::{Feature, TaskGroup};
use ballast_clock::now_s;
use ballast_mesh::{Authorities, Authority, protocol};
use ballast_model::api::Page;
use ballast_model::explain::ExplainReport;
use ballast_model::mesh::{
    MeshCaRequest, MeshExplainRequest, MeshExplanation, MeshStatus, MeshToken, MeshTokenRequest,
};
use ballast_model::plan::Warning;
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{AnyDraft, Config, FieldErrors, Kind, State};
use ballast_telemetry::Metrics;
use futures_util::future::BoxFuture;
use utoipa::OpenApi;

use crate::runtime::{listener, reaper, registrar, rotation};

pub use runtime::{Mesh, TrafficNode};

/// The service mesh.
pub struct ServiceMesh {
    /// None on a witness.
    pub node: Option<Arc<TrafficNode>>,
}

impl ServiceMesh {
    fn local_report(node: Option<&TrafficNode>, with_traffic: bool) -> protocol::NodeReport {
        node.map(|node| node.mesh.report(with_traffic)).unwrap_or_default()
    }
}

impl Feature for ServiceMesh {
    fn routes(&self) -> Vec<Route> {
        api::routes().into_iter().map(|route| route.tagged(Kind::MeshService.plural())).collect()
    }

    fn schemas(&self) -> utoipa::openapi::OpenApi {
        #[derive(OpenApi)]
        #[openapi(components(schemas(MeshCaRequest, MeshExplainRequest, MeshExplanation, MeshStatus, MeshToken, MeshTokenRequest, Page<MeshToken>)))]
        struct Schemas;
        Schemas::openapi()
    }

    fn warnings(&self, config: &Config, is_edited: Selector<'_>) -> Vec<Warning> {
        warnings::ports_as_callers(config, is_edited)
    }

    fn peer_routes(&self) -> Router {
        let node = self.node.clone();
        let report =
            async move |Json(with_traffic)| Json(Self::local_report(node.as_deref(), with_traffic));
        Router::new().route(&format!("/{}", protocol::PEER_PATH), post(report))
    }

    fn spawn(&self, app: &Arc<App>, tasks: &mut TaskGroup) {
        let store = || app.store.clone();
        if let Some(node) = &self.node {
            tasks.spawn("mesh control plane", |stop| {
                listener::serve(store(), Arc::clone(node), stop)
            });
            tasks.spawn("workload registration", |stop| {
                registrar::run(store(), Arc::clone(node), stop)
            });
        }
        tasks.spawn("workload cleanup", |stop| reaper::run(store(), self.node.clone(), stop));
        let app = Arc::clone(app);
        tasks.spawn("mesh CA rotation", |stop| async move {
            stop.run_until_cancelled(rotation::run(&app)).await;
        });
    }

    /// Generates the CA of a new mesh.
    fn prepare<'a>(
        &'a self,
        app: &'a App,
        config: &'a Config,
        draft: &'a mut AnyDraft,
        _errors: &'a mut FieldErrors,
    ) -> BoxFuture<'a, Answer<()>> {
        Box::pin(async move {
            if let AnyDraft::Mesh(draft) = draft
                && config.meshes.get(&draft.name).is_none()
                && is_acceptable(&draft.spec)
            {
                let authority =
                    Authority::generate(&draft.spec.trust_domain, now_s().unsigned_abs());
                Authorities::new(authority.map_err(Failure::internal)?)
                    .store(&mut draft.spec, |secret| app.store.keys().seal(secret));
            }
            Ok(())
        })
    }

    fn check_change(&self, before: &State, after: &Config) -> Answer<()> {
        api::check_deletions(before, after)
    }

    fn explain(&self, config: &Config, request: (&str, &str), report: &mut ExplainReport) {
        api::explain::apply(config, request, report);
    }

    fn problems<'a>(
        &'a self,
        app: &'a App,
        state: &'a State,
        nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(api::problems(app, state, nodes))
    }

    fn write_metrics(&self, metrics: &mut Metrics, state: &State, _status: &NodeStatus) {
        if let Some(node) = &self.node {
            runtime::metrics::write(metrics, &node.mesh, state);
        }
    }
}

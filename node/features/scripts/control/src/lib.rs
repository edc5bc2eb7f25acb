//! The control plane of Lua scripts: checks before they are stored, test runs, and their shared tables.

#![forbid(unsafe_code)]

mod api;
mod metrics;

use std::sync::Arc;

use axum::Router;
use ballast_api::base::failure::Answer;
use ballast_api::context::app::App;
use ballast_api::context::feature::{ObservedField, Problems, Selector};
use ballast_api::context::route::Route;
use ballast_api::{Feature, TaskGroup};
use ballast_model::script::{
    ScriptTest, ScriptTestReport, SharedEntries, SharedWrite, SharedWriteReport,
};
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{AnyDraft, Config, FieldErrors, Kind, State};
use ballast_script::ScriptStore;
use ballast_telemetry::Metrics;
use futures_util::future::BoxFuture;
use serde_json::json;
use utoipa::OpenApi;

use crate::api::sync;

/// Lua scripts.
pub struct Scripts {
    /// None on a witness.
    pub store: Option<Arc<ScriptStore>>,
}

impl Feature for Scripts {
    fn routes(&self) -> Vec<Route> {
        api::routes().into_iter().map(|route| route.tagged(Kind::Script.plural())).collect()
    }

    fn schemas(&self) -> utoipa::openapi::OpenApi {
        #[derive(OpenApi)]
        #[openapi(components(schemas(
            ScriptTest,
            ScriptTestReport,
            SharedEntries,
            SharedWrite,
            SharedWriteReport
        )))]
        struct Schemas;
        Schemas::openapi()
    }

    fn peer_routes(&self) -> Router {
        sync::peer_router().with_state(self.store.clone())
    }

    fn spawn(&self, app: &Arc<App>, tasks: &mut TaskGroup) {
        let (Some(scripts), store) = (self.store.clone(), app.store.clone()) else { return };
        tasks.spawn("shared table sync", |stop| async move {
            stop.run_until_cancelled(sync::sync_shared_tables(&scripts, &store)).await;
        });
    }

    fn prepare<'a>(
        &'a self,
        app: &'a App,
        config: &'a Config,
        draft: &'a mut AnyDraft,
        errors: &'a mut FieldErrors,
    ) -> BoxFuture<'a, Answer<()>> {
        Box::pin(async move {
            if let AnyDraft::Script(draft) = draft {
                api::prepare(app, config, draft, errors).await;
            }
            Ok(())
        })
    }

    fn report(&self, status: &mut NodeStatus) {
        status.scripts = self.store.as_deref().map(ScriptStore::statuses).unwrap_or_default();
    }

    fn limit_status(&self, status: &mut NodeStatus, sees: Selector<'_>) {
        status.scripts.retain(|it| sees(Kind::Script, &it.name));
    }

    fn observed(&self) -> &'static [ObservedField] {
        &[ObservedField {
            kind: Kind::Script,
            name: "script",
            schema: "ScriptStatus",
            find: |status, name| json!(status.scripts.iter().find(|it| it.name == name)),
        }]
    }

    fn problems<'a>(
        &'a self,
        _app: &'a App,
        state: &'a State,
        nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(async move {
            Problems { outages: api::problems(&state.config, nodes), ..Problems::default() }
        })
    }

    fn write_metrics(&self, metrics: &mut Metrics, _state: &State, _status: &NodeStatus) {
        if let Some(store) = &self.store {
            metrics::write(metrics, &store.statuses());
        }
    }
}

//! Automatic certificates (ACME, RFC 8555). `issuer` orders them on the leader, and `settings` is the `[acme]` section of
//! node.toml.

#![forbid(unsafe_code)]

mod account_key;
mod api;
mod issuer;
mod metrics;
pub mod settings;

use std::sync::Arc;

use axum::routing::post;
use axum::{Json, Router};
use ballast_api::base::failure::Answer;
use ballast_api::changes::prepare::in_spec;
use ballast_api::context::app::App;
use ballast_api::context::feature::Problems;
use ballast_api::context::route::Route;
use ballast_api::{Feature, TaskGroup};
use ballast_clock::now_ms;
use ballast_model::issuance::IssuanceReport;
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{AnyDraft, Config, FieldErrors, Kind, State};
use ballast_telemetry::Metrics;
use ballast_workers::Applied;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use utoipa::OpenApi;

pub use crate::issuer::locations::Deliveries;
use crate::issuer::locations::PEER_PATH;
use crate::settings::AcmeConfig;

/// The most certificates whose problems the status lists.
const PROBLEM_MAX_COUNT: usize = 100;

/// Automatic certificates.
pub struct Acme {
    /// The node's own settings.
    pub config: AcmeConfig,
    /// What the data plane has applied. None on a witness.
    pub applied: Option<watch::Receiver<Applied>>,
    /// Which locations respond to the challenges of an order. None on a witness.
    pub deliveries: Option<Deliveries>,
}

impl Feature for Acme {
    fn routes(&self) -> Vec<Route> {
        api::routes().into_iter().map(|route| route.tagged(Kind::Certificate.plural())).collect()
    }

    fn schemas(&self) -> utoipa::openapi::OpenApi {
        #[derive(OpenApi)]
        #[openapi(components(schemas(IssuanceReport)))]
        struct Schemas;
        Schemas::openapi()
    }

    fn peer_routes(&self) -> Router {
        let Some(deliveries) = self.deliveries.clone() else { return Router::new() };
        let report = move |Json(url): Json<String>| std::future::ready(Json(deliveries(&url)));
        Router::new().route(&format!("/{PEER_PATH}"), post(report))
    }

    fn spawn(&self, app: &Arc<App>, tasks: &mut TaskGroup) {
        let (node, config) = (Arc::clone(&app.node), self.config.clone());
        tasks.spawn("ACME orders", |stop| {
            issuer::follow(app.store.clone(), node, config, self.deliveries.clone(), stop)
        });
        tasks.spawn("ACME renewal information", |stop| {
            issuer::renewal::follow(app.store.clone(), stop)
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
            if let AnyDraft::AcmeAccount(draft) = draft {
                let previous = config.acme_accounts.get(&draft.name).map(|it| &it.spec);
                in_spec(draft, errors, |spec, errors| {
                    account_key::account(app.store.keys(), previous, spec, errors)
                })?;
            }
            Ok(())
        })
    }

    fn problems<'a>(
        &'a self,
        _app: &'a App,
        state: &'a State,
        _nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(async move {
            let problems = state.issuance_problems(now_ms()).into_iter().take(PROBLEM_MAX_COUNT);
            let faults = problems.map(|problem| state.issuance_diagnostic(problem)).collect();
            Problems { faults, ..Problems::default() }
        })
    }

    fn write_metrics(&self, metrics: &mut Metrics, state: &State, _status: &NodeStatus) {
        if let Some(refused) = self.applied.as_ref().map(|it| it.borrow().refused.clone()) {
            metrics::write(metrics, state, &refused);
        }
    }
}

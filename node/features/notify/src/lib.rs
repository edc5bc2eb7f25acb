//! Notifications by email and webhook (ADR 39).
//!
//! ```text
//! status ─► observation ─► tracker ─► format ─► deliver ─► receiver
//!           (scoped)          │
//!                           ledger ◄─► other nodes, and a file
//! ```
//!
//! `observation`, `tracker`, `ledger` and `format` are pure. `task` drives them on the one node that sends.

#![forbid(unsafe_code)]

mod api;
mod deliver;
mod event;
mod format;
mod ledger;
mod observation;
mod peers;
mod shared;
mod task;
mod tracker;

use std::path::Path;
use std::sync::Arc;

use axum::Router;
use ballast_api::base::failure::Answer;
use ballast_api::context::app::App;
use ballast_api::context::feature::{ObservedField, Problems, Selector};
use ballast_api::context::route::Route;
use ballast_api::{Feature, TaskGroup};
use ballast_model::notifier::{NotifierStatus, NotifierTestReport};
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{AnyDraft, Config, FieldErrors, Kind, State};
use ballast_telemetry::Metrics;
use ballast_telemetry::prometheus::families;
use futures_util::future::BoxFuture;
use serde_json::json;
use utoipa::OpenApi;

use crate::shared::Shared;

/// Notifications.
pub struct Notify {
    shared: Arc<Shared>,
}

impl Notify {
    /// What has been sent is recorded in `state_dir`, so that a restart repeats nothing.
    pub fn new(state_dir: Option<&Path>) -> Self {
        Self { shared: Arc::new(Shared::new(state_dir.map(|it| it.join("notifications.json")))) }
    }
}

impl Feature for Notify {
    fn routes(&self) -> Vec<Route> {
        vec![api::test_route().tagged(Kind::Notifier.plural())]
    }

    fn schemas(&self) -> utoipa::openapi::OpenApi {
        #[derive(OpenApi)]
        #[openapi(components(schemas(NotifierStatus, NotifierTestReport)))]
        struct Schemas;
        Schemas::openapi()
    }

    fn peer_routes(&self) -> Router {
        peers::router().with_state(Arc::clone(&self.shared))
    }

    fn spawn(&self, app: &Arc<App>, tasks: &mut TaskGroup) {
        let (app, shared) = (Arc::clone(app), Arc::clone(&self.shared));
        tasks.spawn("notifications", |stop| async move {
            stop.run_until_cancelled(task::run(&app, &shared)).await;
            shared.lock().withdraw();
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
            match draft {
                AnyDraft::Notifier(draft) => api::prepare(app.store.keys(), config, draft, errors),
                _ => Ok(()),
            }
        })
    }

    fn report(&self, status: &mut NodeStatus) {
        status.notifiers.clone_from(&self.shared.lock().statuses);
    }

    fn limit_status(&self, status: &mut NodeStatus, sees: Selector<'_>) {
        status.notifiers.retain(|it| sees(Kind::Notifier, &it.name));
        // A receiver may echo a notification about other teams.
        for error in status.notifiers.iter_mut().filter_map(|it| it.last_error.as_mut()) {
            (error.message, error.message_key) =
                ("an administrator can see the error".to_owned(), None);
        }
    }

    fn observed(&self) -> &'static [ObservedField] {
        &[ObservedField {
            kind: Kind::Notifier,
            name: "delivery",
            schema: "NotifierStatus",
            find: |status, name| json!(status.notifiers.iter().find(|it| it.name == name)),
        }]
    }

    fn problems<'a>(
        &'a self,
        _app: &'a App,
        state: &'a State,
        nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(async move {
            Problems { faults: api::problems(&state.config, nodes), ..Problems::default() }
        })
    }

    fn write_metrics(&self, metrics: &mut Metrics, state: &State, _status: &NodeStatus) {
        let attempts = self.shared.lock().attempts.clone();
        let mut family = metrics.family(families::NOTIFICATIONS);
        for name in state.config.notifiers.iter().map(|it| it.name.as_str()) {
            let counts = attempts.get(name).copied().unwrap_or_default();
            family.sample(&[("notifier", name), ("result", "sent")], counts.sent_total);
            family.sample(&[("notifier", name), ("result", "failed")], counts.failed_total);
        }
    }
}

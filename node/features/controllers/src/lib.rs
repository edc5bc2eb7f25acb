//! Reports Kubernetes controllers that are stalled or have stopped. Their pools keep the addresses of pods that are gone.
//!
//! Invariant: a controller that has never reported is no problem, because older versions do not report.

#![forbid(unsafe_code)]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use axum::http::{Method, StatusCode};
use axum::response::IntoResponse;
use axum::routing::post;
use axum::{Json, Router};
use ballast_api::Feature;
use ballast_api::base::controlled::LABEL;
use ballast_api::base::failure::Answer;
use ballast_api::base::schema::schema;
use ballast_api::context::app::App;
use ballast_api::context::call::Call;
use ballast_api::context::feature::Problems;
use ballast_api::context::route::{Access, Route};
use ballast_model::api::ControllerReport;
use ballast_model::diagnostic::{ClusterProblem, short};
use ballast_model::status::NodeReport;
use ballast_model::{Config, Role, State};
use futures_util::future::{BoxFuture, join_all};
use serde::{Deserialize, Serialize};
use utoipa::OpenApi;

/// The path, below `/peer/v1`, at which a node lists the reports that it has received.
const PEER_PATH: &str = "controllers";
const PEER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// A controller reports at least every 30 s.
const SILENCE: Duration = Duration::from_secs(90);
const BODY_MAX_BYTES: usize = 16 * 1024;

/// The last report of each controller on this node. Clones share them.
#[derive(Clone, Default)]
pub struct Controllers(Arc<Mutex<BTreeMap<String, Received>>>);

/// When a report arrived, and its error.
type Received = (Instant, Option<String>);

/// A report as nodes exchange it. It has an age instead of a time, so their clocks do not matter.
#[derive(Serialize, Deserialize)]
struct Heard {
    controller: String,
    age: Duration,
    error: Option<String>,
}

impl Controllers {
    fn reports(&self) -> MutexGuard<'_, BTreeMap<String, (Instant, Option<String>)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn heard(&self) -> Vec<Heard> {
        let reports = self.reports();
        let heard = reports.iter().map(|(controller, (at, error))| Heard {
            controller: controller.clone(),
            age: at.elapsed(),
            error: error.clone(),
        });
        heard.collect()
    }
}

impl Feature for Controllers {
    fn routes(&self) -> Vec<Route> {
        let (path, editor) = ("/api/v1/controllers/{name}/report", Access::AtLeast(Role::Editor));
        let route = Route::new(Method::POST, path, editor, async |call| report(&call))
            .described(
                "report_controller",
                "Tells the status whether a Kubernetes controller works",
            )
            .for_limited()
            .without_effect()
            .reads(BODY_MAX_BYTES)
            .takes(schema("ControllerReport"))
            .answers_with("204", "Success", None);
        vec![route.tagged("observation")]
    }

    fn schemas(&self) -> utoipa::openapi::OpenApi {
        #[derive(OpenApi)]
        #[openapi(components(schemas(ControllerReport)))]
        struct Schemas;
        Schemas::openapi()
    }

    fn peer_routes(&self) -> Router {
        let own = self.clone();
        let list = move || std::future::ready(Json(own.heard()));
        Router::new().route(&format!("/{PEER_PATH}"), post(list))
    }

    fn problems<'a>(
        &'a self,
        app: &'a App,
        state: &'a State,
        nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(async move {
            let controllers = controllers(&state.config);
            let peers = nodes.iter().filter_map(|it| Some(it.status.as_ref()?.node_id));
            let peers = peers.filter(|id| !controllers.is_empty() && *id != app.store.node_id());
            let asked = peers.map(|id| async move {
                let heard = app.store.peers().call(id, PEER_PATH, &(), PEER_TIMEOUT).await;
                heard.unwrap_or_else(|_older_node| Vec::<Heard>::new())
            });
            let mut heard: Vec<_> = join_all(asked).await.into_iter().flatten().collect();
            heard.extend(self.heard());
            let problems = controllers.into_iter().filter_map(|name| problem(name, &heard));
            Problems { faults: problems.map(Into::into).collect(), ..Problems::default() }
        })
    }
}

/// The controllers that own a pool.
fn controllers(config: &Config) -> BTreeSet<&str> {
    config.pools.iter().filter_map(|pool| Some(pool.labels.get(LABEL)?.as_str())).collect()
}

/// Keeps a report, if the caller may change that controller's pools. So there are never more reports than pools.
fn report(call: &Call) -> Answer {
    let ControllerReport { error, .. } = call.json()?;
    let snapshot = call.app.snapshot();
    let (config, name) = (&snapshot.state.config, call.name());
    let mut own =
        config.pools.iter().filter(|it| it.labels.get(LABEL).is_some_and(|it| it == name));
    if own.any(|pool| call.scope().owns(&pool.labels)) {
        let (known, mut reports) =
            (controllers(config), call.app.features.get::<Controllers>().reports());
        reports.retain(|name, _| known.contains(name.as_str()));
        reports.insert(name.to_owned(), (Instant::now(), error.as_deref().map(short)));
    }
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Judges a controller by its newest report on any node.
fn problem(name: &str, heard: &[Heard]) -> Option<ClusterProblem> {
    let newest = heard.iter().filter(|it| it.controller == name).min_by_key(|it| it.age)?;
    let controller = name.to_owned();
    match newest.age >= SILENCE {
        true => Some(ClusterProblem::ControllerSilent { controller }),
        false => {
            Some(ClusterProblem::ControllerFailing { controller, error: newest.error.clone()? })
        }
    }
}

#[cfg(test)]
mod tests {
    use ballast_model::diagnostic::Coded;

    use super::*;

    #[test]
    fn the_newest_report_on_any_node_decides() {
        let code = |reports: &[(u64, Option<&str>)]| {
            let heard = reports.iter().map(|(age_s, error)| Heard {
                controller: "k".to_owned(),
                age: Duration::from_secs(*age_s),
                error: error.map(str::to_owned),
            });
            problem("k", &heard.collect::<Vec<_>>()).map(|it| it.code())
        };
        assert_eq!(code(&[]), None);
        assert_eq!(code(&[(500, Some("refused")), (3, None)]), None);
        assert_eq!(code(&[(20, None), (3, Some("refused"))]), Some("controller_failing"));
        assert_eq!(code(&[(500, None), (90, None)]), Some("controller_silent"));
    }
}

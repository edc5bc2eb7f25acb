//! `POST /pools/{name}/test-monitor`: runs a monitor once on every traffic node, without saving it.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{Method, StatusCode};
use axum::routing::post;
use axum::{Json, Router};
use ballast_model::monitor_test::{MonitorTestReport, TIMEOUT_MAX_MS};
use ballast_model::{AnyDraft, Draft, FieldErrors, Kind, MonitorKind, MonitorSpec, Role, message};
use tokio::sync::Semaphore;

use crate::base::failure::{Answer, Failure, json};
use crate::base::node::{MonitorTest, NodeView};
use crate::base::schema::{schema, schema_of};
use crate::context::call::Call;
use crate::context::route::{Access, Route};
use crate::peers::gather::gather;

const PEER_PATH: &str = "test-monitor";
const PEER_TIMEOUT: Duration = Duration::from_millis(TIMEOUT_MAX_MS + 2_000);
const BODY_MAX_BYTES: usize = 64 * 1024;
/// How many tests run at once through one node. Further ones wait.
const CONCURRENT_MAX_COUNT: usize = 4;

struct Permits(Semaphore);

impl Default for Permits {
    fn default() -> Self {
        Self(Semaphore::new(CONCURRENT_MAX_COUNT))
    }
}

/// The API route.
pub(crate) fn route() -> Route {
    let (path, access) = ("/api/v1/pools/{name}/test-monitor", Access::AtLeast(Role::Editor));
    Route::new(Method::POST, path, access, async |call| test(&call).await)
        .described(
            "test_monitor",
            "Runs a monitor once against up to 20 members of a pool, without saving it",
        )
        .for_limited()
        .without_effect()
        .reads(BODY_MAX_BYTES)
        .takes(schema_of("Draft", Kind::Monitor))
        .answers("200", "The results", schema("MonitorTestReport"))
}

/// The route that other nodes call.
pub(crate) fn peer_router() -> Router<Arc<dyn NodeView>> {
    let test = async |State(node): State<Arc<dyn NodeView>>, Json(test): Json<MonitorTest>| {
        Json(node.test_monitor(test).await)
    };
    Router::new().route(&format!("/{PEER_PATH}"), post(test))
}

async fn test(call: &Call) -> Answer {
    let (app, snapshot) = (&call.app, call.snapshot());
    let pool = snapshot.state.config.pools.get(call.name());
    if !pool.is_some_and(|pool| call.scope().owns(&pool.labels)) {
        return Err(Failure::missing(Kind::Pool, call.name()));
    }
    let test = MonitorTest { pool: call.name().to_owned(), monitor: monitor(call)? };
    let permits = app.state::<Permits>();
    let _permit = permits.0.acquire().await.map_err(Failure::internal)?;
    let local = Ok(app.node.test_monitor(test.clone()).await);
    let mut report = MonitorTestReport::default();
    for (node, response) in gather(&app.store, (PEER_PATH, &test), PEER_TIMEOUT, local).await {
        match response {
            Ok(Some(checks)) => drop(report.nodes.insert(node, checks)),
            Ok(None) => drop(report.unreachable.insert(node, "does not have the pool yet".into())),
            Err(why) => drop(report.unreachable.insert(node, why.text)),
        }
    }
    json(StatusCode::OK, &report)
}

/// The monitor in the request. A test is not audited, so it cannot run a program or use a password.
fn monitor(call: &Call) -> Answer<MonitorSpec> {
    let draft: Draft<MonitorSpec> = call.json()?;
    let (spec, mut errors) = (draft.spec.clone(), FieldErrors::default());
    AnyDraft::Monitor(draft).validate(&mut errors);
    let has_password =
        spec.password.is_some() || spec.use_password || spec.password_sealed.is_some();
    let is_supported = spec.kind != MonitorKind::External && !has_password;
    errors.require(is_supported, "spec", "not_allowed", || {
        message!(
            "api.monitor_not_testable",
            "cannot be tested if it has a password or runs a program; save it, and add it to the pool"
        )
    });
    if errors.is_empty() { Ok(spec) } else { Err(Failure::invalid(errors)) }
}

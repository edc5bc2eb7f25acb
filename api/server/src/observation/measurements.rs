//! `GET /measurements`: the metrics history of a virtual server, a pool or a member.
//!
//! ```text
//! this node's files ────────┐
//! other nodes' files ─ mTLS ┴─► sum ──────► points          history, events ─► marks
//! ```
//! Invariant: missing data never looks like zero traffic. Unmeasured steps are gaps, and nodes that fail are listed.

use std::time::Duration;

use axum::http::{Method, StatusCode};
use ballast_clock::now_ms;
use ballast_model::diagnostic::short;
use ballast_model::measurements::{
    KEPT_MS, LONG_STEP_MS, Measurements, MissingPart, POINT_DEFAULT_COUNT, POINT_MAX_COUNT,
    SHORT_STEPS_KEPT_MS, STEP_MIN_MS, plain_step_ms,
};
use ballast_model::spec::site;
use ballast_model::{Config, Kind, NodeRole, ResourceRef, Role, message};
use ballast_raft_store::PeerError;
use ballast_timeline::{Ask, Grid, Measured, Subject};
use futures_util::future::join_all;
use serde_json::json;
use tokio::time::timeout;

use crate::base::failure::{self, Answer, Failure, chain};
use crate::base::schema::schema;
use crate::configuration::history::view::View;
use crate::context::app::App;
use crate::context::call::Call;
use crate::context::route::{Access, ParameterText, Route};
use crate::peers::protocol::MEASURED;
use crate::scope;

mod marks;
mod points;

use marks::Related;
use points::Sum;

/// Timeout for a node to read its metrics files.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// Allowance for transit time, so that a request for the last 24 hours still gets full resolution, in ms.
const TRANSIT_ALLOWANCE_MS: u64 = 60 * 1_000;
/// Default length of the time range, in ms.
const LENGTH_DEFAULT_MS: u64 = 60 * 60 * 1_000;

/// Returns the route for the metrics history.
pub(crate) fn route() -> Route {
    let viewer = Access::AtLeast(Role::Viewer);
    Route::new(Method::GET, "/api/v1/measurements", viewer, async |call| show(&call).await)
        .with_own_parameters(parameter)
        .described(
            "read_measurements",
            "Returns the metrics history of a virtual server, a site, a pool, a member, or all virtual \
             servers combined",
        )
        .for_limited()
        .with_parameters(&[
            "member",
            "node",
            "pool",
            "since_ms",
            "site",
            "step_ms",
            "until_ms",
            "virtual_server",
        ])
        .answers("200", "The data points and chart annotations", schema("Measurements"))
}

fn parameter(name: &str) -> Option<ParameterText> {
    let string = || json!({ "type": "string" });
    let time = || json!({ "type": "integer", "minimum": 0 });
    let step = json!({ "type": "integer", "minimum": STEP_MIN_MS, "multipleOf": STEP_MIN_MS });
    Some(match name {
        "member" => (string(), "The member to query, within the given pool"),
        "node" => {
            (string(), "Return the metrics of this node only. Default: all traffic nodes combined")
        }
        "pool" => (string(), "The pool to query"),
        "since_ms" => (
            time(),
            "Start time, in ms since the Unix epoch. Default: one hour before the end time",
        ),
        "site" => (string(), "The site to query"),
        "step_ms" => (
            step,
            "Interval between data points, in ms: a multiple of 10,000, or of 300,000 if any of \
             the data is older than a day. The default gives up to 300 points; the maximum is \
             2,000 points",
        ),
        "until_ms" => (time(), "End time, in ms since the Unix epoch. Default: now"),
        "virtual_server" => (string(), "The virtual server to query"),
        _ => return None,
    })
}

async fn show(call: &Call) -> Answer {
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    let of = subject(call)?;
    let resource = resource_of(&of);
    if let Some(ResourceRef { kind, name }) = &resource
        && !scope::sees(call.scope(), config, *kind, name)
    {
        return Err(subject_not_found(&of));
    }
    let grid = grid(call, now_ms())?;
    let related = Related::to(config, resource.as_ref(), &of);
    let health_of = match &of {
        Subject::VirtualServer { .. } => related.pools(),
        _ => Vec::new(),
    };
    let history = call.app.store.history().await;
    let view = View::of(call, &snapshot, &history).await?;
    let since_ms = resource.as_ref().map_or(0, |it| view.sees_since_ms(it, &history));
    let ask = &Ask { of, health_of, grid };
    let asked = nodes(call, config)?.into_iter().map(|(name, id)| async move {
        let measured = measured_by(&call.app, id, ask).await;
        (name, measured)
    });
    let (mut sum, mut marks, mut missing) =
        (Sum::new(steps_since(grid, since_ms)), Vec::new(), Vec::new());
    for (node, measured) in join_all(asked).await {
        match measured {
            Ok(Measured { columns, marks: seen, lost_bytes }) => {
                sum.add(&columns);
                marks.extend(seen);
                if lost_bytes > 0 {
                    let why = format!("{lost_bytes} bytes of its metrics history are corrupt");
                    missing.push(MissingPart { node, why });
                }
            }
            Err(why) => missing.push(MissingPart { node, why }),
        }
    }
    if sum.is_empty() && missing.is_empty() && !is_configured(config, &ask.of) {
        return Err(subject_not_found(&ask.of));
    }
    let is_member = matches!(ask.of, Subject::Member { .. });
    let answer = Measurements {
        since_ms: grid.start_s * 1_000,
        until_ms: grid.end_s() * 1_000,
        step_ms: u64::from(grid.step_s) * 1_000,
        points: sum.points(is_member),
        total: sum.total(is_member),
        marks: related.marks(call.scope(), config, (&view, &history), &grid, marks),
        missing,
    };
    failure::json(StatusCode::OK, &answer)
}

/// The steps of `grid` that begin at `since_ms` or later.
fn steps_since(grid: Grid, since_ms: u64) -> Grid {
    let earlier = grid.starts().take_while(|start_s| start_s * 1_000 < since_ms).count();
    let earlier = u32::try_from(earlier).unwrap_or(grid.count);
    let start_s = grid.start_s + u64::from(earlier) * u64::from(grid.step_s);
    Grid { start_s, count: grid.count - earlier, ..grid }
}

/// Reads the subject of the query from the parameters.
fn subject(call: &Call) -> Answer<Subject> {
    let given = |name: &str| call.parameter(name).filter(|it| !it.is_empty()).map(str::to_owned);
    let frontend = given("site").map(|name| site::key(&name)).or_else(|| given("virtual_server"));
    match (frontend, given("pool"), given("member")) {
        (Some(virtual_server), None, None) => Ok(Subject::VirtualServer { virtual_server }),
        (None, Some(pool), None) => Ok(Subject::Pool { pool }),
        (None, Some(pool), Some(member)) => Ok(Subject::Member { pool, member }),
        (None, None, None) if call.scope().is_unlimited() => Ok(Subject::All),
        (None, None, None) => {
            let why = message!(
                "scope.virtual_server_required",
                "must name a virtual server in your scope"
            );
            Err(Failure::parameter("virtual_server", why))
        }
        (Some(_), _, _) => Err(Failure::parameter(
            "virtual_server",
            message!("api.conflicting_subjects", "cannot be combined with pool or member"),
        )),
        (None, None, Some(_)) => Err(Failure::parameter(
            "member",
            message!("api.member_requires_pool", "requires the pool parameter"),
        )),
    }
}

/// Returns the subject's resource. For a member, that is its pool.
fn resource_of(subject: &Subject) -> Option<ResourceRef> {
    let (kind, name) = match subject {
        Subject::All => return None,
        Subject::Member { pool, .. } | Subject::Pool { pool } => (Kind::Pool, pool.as_str()),
        Subject::VirtualServer { virtual_server } => site::resolve(virtual_server),
    };
    Some(ResourceRef { kind, name: name.to_owned() })
}

/// Whether the subject exists in the configuration. A deleted one may still have metrics.
fn is_configured(config: &Config, subject: &Subject) -> bool {
    match subject {
        Subject::All => true,
        Subject::Member { pool, member } => config.pools.get(pool).is_some_and(|pool| {
            let mut members = pool.spec.members.iter();
            members.any(|declared| declared.name() == member.as_str())
        }),
        Subject::Pool { pool } => config.pools.get(pool).is_some(),
        Subject::VirtualServer { virtual_server } => config.frontend(virtual_server).is_some(),
    }
}

fn subject_not_found(subject: &Subject) -> Failure {
    match subject {
        Subject::All => {
            Failure::not_found(message!("api.no_metrics", "there is no metrics history"))
        }
        Subject::Member { pool, member } => Failure::missing_member(pool, member),
        Subject::Pool { pool } => Failure::missing(Kind::Pool, pool),
        Subject::VirtualServer { virtual_server } => {
            let (kind, name) = site::resolve(virtual_server);
            Failure::missing(kind, name)
        }
    }
}

/// Builds the time grid from the requested range. Picks a suitable step if none is given.
fn grid(call: &Call, now_ms: u64) -> Answer<Grid> {
    let until_ms = call.number("until_ms", now_ms, 0, u64::MAX)?.min(now_ms);
    let since_ms =
        call.number("since_ms", until_ms.saturating_sub(LENGTH_DEFAULT_MS), 0, u64::MAX)?;
    if since_ms >= until_ms {
        return Err(Failure::parameter(
            "since_ms",
            message!("api.since_after_until", "must be in the past and before until_ms"),
        ));
    }
    // Clamp to the retention period.
    let since_ms = since_ms.max(now_ms.saturating_sub(KEPT_MS + LONG_STEP_MS));
    let length_ms = until_ms.saturating_sub(since_ms);
    let is_old = now_ms - since_ms > SHORT_STEPS_KEPT_MS + TRANSIT_ALLOWANCE_MS;
    let step_ms = match call.parameter("step_ms") {
        None => plain_step_ms(length_ms, POINT_DEFAULT_COUNT, is_old),
        Some(_) => call.number("step_ms", STEP_MIN_MS, STEP_MIN_MS, KEPT_MS)?,
    };
    let unit_ms = if is_old { LONG_STEP_MS } else { STEP_MIN_MS };
    if !step_ms.is_multiple_of(unit_ms) {
        let why = match is_old {
            true => message!(
                "api.step_for_old_data",
                "must be a multiple of {unit_ms} for data older than a day",
                unit_ms
            ),
            false => message!("api.step_not_multiple", "must be a multiple of {unit_ms}", unit_ms),
        };
        return Err(Failure::parameter("step_ms", why));
    }
    // Cannot fail: the range was checked above.
    let step_s = u32::try_from(step_ms / 1_000).map_err(Failure::internal)?;
    let grid = Grid::covering(since_ms / 1_000, until_ms.div_ceil(1_000), step_s);
    if u64::from(grid.count) > POINT_MAX_COUNT {
        // Aligning to the step can add one point at each end.
        let least_ms = plain_step_ms(length_ms, POINT_MAX_COUNT - 2, is_old);
        let why = message!(
            "api.too_many_points",
            "would produce more than {max} points; use {least_ms} or a shorter time range",
            max = POINT_MAX_COUNT,
            least_ms
        );
        return Err(Failure::parameter("step_ms", why));
    }
    Ok(grid)
}

/// Returns the name and ID of each traffic node to query.
fn nodes(call: &Call, config: &Config) -> Answer<Vec<(String, u64)>> {
    let wanted = call.parameter("node").filter(|wanted| !wanted.is_empty());
    let nodes = config.nodes.iter().filter(|node| {
        node.spec.role == NodeRole::Traffic && wanted.is_none_or(|wanted| node.name == wanted)
    });
    let nodes: Vec<_> = nodes.map(|node| (node.name.clone(), node.spec.node_id)).collect();
    match wanted {
        Some(wanted) if nodes.is_empty() => Err(Failure::parameter(
            "node",
            message!("api.not_a_traffic_node", "must name a traffic node (got {wanted:?})", wanted),
        )),
        _ => Ok(nodes),
    }
}

/// Fetches one node's metrics, or the reason why they are unavailable.
///
/// # Errors
/// The node does not respond, or keeps no metrics history.
pub async fn measured_by(app: &App, id: u64, ask: &Ask) -> Result<Measured, String> {
    if id == app.store.node_id() {
        let reading = timeout(READ_TIMEOUT, app.node.measured(ask.clone())).await;
        return reading.unwrap_or_else(|_| Err("reading the metrics history timed out".to_owned()));
    }
    let answer: Result<Result<Measured, String>, PeerError> =
        app.store.peers().call(id, MEASURED, ask, READ_TIMEOUT).await;
    match answer {
        Ok(measured) => measured,
        Err(PeerError::Refused { status: 404, .. }) => {
            Err("its version does not support metrics history".to_owned())
        }
        Err(error) => Err(short(&chain(&error))),
    }
}

//! High availability: who owns which traffic group, what became of it, what would, and moving it.
//!
//! Nothing here needs a quorum: nodes are asked what they are, and the owner
//! is asked to hand over.

mod moves;
mod recording;
mod serving;

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::StatusCode;
use ballast_model::diagnostic::short;
use ballast_model::ha::{
    FailoverReport, FailoverRequest, GroupOverview, GroupPart, GroupState, HaNode, HaOverview,
    HaTimeline, HaTransition, MoveReport, Preview, Situation,
};
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{Config, Diagnostic, Kind, Message, NodeRole, State, message};
use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};

use crate::base::failure::{self, Answer, Failure};
use crate::context::app::App;
use crate::context::call::Call;
use crate::peers::protocol::{HA_MOVE, HA_TIMELINE, MoveGroup};
use crate::peers::reports::{reports, reports_with_clocks};
use crate::scope;
use crate::scope::observed::sentences;
use crate::status;
use crate::status::groups::{owners, part};

pub(crate) use crate::status::ha::problems;

use moves::Planned;

/// How long another node may take to tell its timeline.
const TIMELINE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// How long the owner may take to hand a group over: to let connections end (1 s), to tell the new
/// owner, and to hear it.
const MOVE_TIMEOUT: Duration = Duration::from_secs(10);
/// Most groups that are moved at once.
const MOVE_AT_ONCE_MAX_COUNT: usize = 4;
/// Most changes in an answer.
const TIMELINE_MAX_COUNT: u64 = 1_000;
/// How many unless told otherwise.
const TIMELINE_DEFAULT_COUNT: u64 = 100;

/// `GET /ha`.
pub(crate) async fn overview(call: &Call) -> Answer {
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    let (reports, clocks) = reports_with_clocks(&call.app, config).await;
    let mut overview = overview_of(config, &reports);
    overview.diagnostics.extend(clocks.problem().map(Diagnostic::from));
    overview.diagnostics.extend(status::store::dropped(&snapshot.state));
    if !overview.groups.is_empty() {
        let outages = serving::partial_outages(&call.app, &snapshot.state, &reports).await;
        overview.diagnostics.extend(outages);
    }
    overview.groups.retain(|it| sees(call, config, &it.group));
    scope::limit_diagnostics(call.scope(), config, &mut overview.diagnostics);
    overview.problems = sentences(&overview.diagnostics);
    failure::json(StatusCode::OK, &overview)
}

/// `GET /ha/events`.
pub(crate) async fn events(call: &Call) -> Answer {
    let limit = call.number("limit", TIMELINE_DEFAULT_COUNT, 1, TIMELINE_MAX_COUNT)?;
    let (group, node) = (call.parameter("group"), call.parameter("node"));
    let snapshot = call.app.snapshot();
    let nodes = snapshot.state.config.nodes.iter();
    let asked = nodes
        .filter(|n| n.spec.role == NodeRole::Traffic && node.is_none_or(|wanted| n.name == wanted));
    let told = asked
        .map(|node| async { (node.name.clone(), timeline_of(&call.app, node.spec.node_id).await) });
    let mut timeline = HaTimeline::default();
    for (name, transitions) in join_all(told).await {
        match transitions {
            None => timeline.missing.push(name),
            // Newest first, also for those within the same millisecond: the sort below is stable.
            Some(transitions) => timeline.items.extend(transitions.into_iter().rev()),
        }
    }
    let config = &snapshot.state.config;
    timeline.items.retain(|item| {
        group.is_none_or(|wanted| item.group == wanted) && sees(call, config, &item.group)
    });
    timeline.items.sort_by(|a, b| {
        b.at_ms.cmp(&a.at_ms).then(a.group.cmp(&b.group)).then(a.node.cmp(&b.node))
    });
    timeline.items.truncate(usize::try_from(limit).unwrap_or(usize::MAX));
    failure::json(StatusCode::OK, &timeline)
}

/// The outages of single nodes that the caller may know of.
async fn visible_outages(call: &Call, state: &State, reports: &[NodeReport]) -> Vec<Diagnostic> {
    let mut outages = serving::partial_outages(&call.app, state, reports).await;
    scope::limit_diagnostics(call.scope(), &state.config, &mut outages);
    outages
}

fn sees(call: &Call, config: &Config, group: &str) -> bool {
    scope::sees(call.scope(), config, Kind::TrafficGroup, group)
}

async fn timeline_of(app: &App, id: u64) -> Option<Vec<HaTransition>> {
    if id == app.store.node_id() {
        return Some(app.node.ha_timeline());
    }
    app.store.peers().call(id, HA_TIMELINE, &(), TIMELINE_TIMEOUT).await.ok()
}

/// `GET /ha/preview`.
pub(crate) async fn preview(call: &Call) -> Answer {
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    let down = call.parameter("down").unwrap_or("").split(',').map(str::trim);
    let down: Vec<_> = down.filter(|name| !name.is_empty()).map(str::to_owned).collect();
    if let Some(unknown) = down.iter().find(|name| config.nodes.get(name).is_none()) {
        return Err(Failure::parameter(
            "down",
            ballast_model::validate::unknown_reference(Kind::Node, unknown),
        ));
    }
    let reports = reports(&call.app, config).await;
    let mut preview = imagine(config, &reports, &down);
    for report in reports.iter().filter(|report| report.status.is_none()) {
        if report.role == NodeRole::Traffic && !down.contains(&report.name) {
            preview.warn(message!(
                "preview.node_silent",
                "node {node} is not responding, so the preview ignores the traffic groups that it \
                 owns or could take over",
                node = report.name
            ));
        }
    }
    failure::json(StatusCode::OK, &preview)
}

/// `POST /traffic-groups/{name}/failover`.
pub(crate) async fn failover(call: &Call) -> Answer {
    let request: FailoverRequest = call.json_or_default()?;
    // Nothing is moved for a note that can't be kept.
    let note = call.reason()?;
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    let group = config.traffic_groups.get(call.name());
    if group.is_some_and(|group| !call.scope().owns(&group.labels)) {
        return Err(Failure::missing(Kind::TrafficGroup, call.name()));
    }
    let reports = reports(&call.app, config).await;
    let mut planned = moves::plan(config, &reports, call.name(), request.to.as_deref())?;
    if request.to.is_none() {
        planned = serving::check_listeners(&reports, planned)?;
    }
    let outages = visible_outages(call, &snapshot.state, &reports).await;
    let planned = serving::check(config, &reports, &outages, planned)?;
    let report = carry_out(&call.app, config, planned).await;
    audit(call, &report);
    recording::record(call, std::slice::from_ref(&report), note).await;
    if let Some(error) = &report.error {
        let detail = message!(
            "api.failover_failed",
            "traffic group {group} was not moved: {error}",
            group = report.group,
            error = Message::from_parts(error, report.error_key.clone())
        );
        return Err(Failure::new(409, "not_moved", "Failover failed", detail));
    }
    failure::json(StatusCode::OK, &FailoverReport { moves: vec![report] })
}

/// `POST /nodes/{name}/standby`.
pub(crate) async fn standby(call: &Call) -> Answer {
    failure::json(StatusCode::OK, &FailoverReport { moves: move_all(call).await? })
}

/// Moves every traffic group of the node that the path names to others.
pub(crate) async fn move_all(call: &Call) -> Answer<Vec<MoveReport>> {
    let note = call.reason()?;
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    let name = call.name();
    if config.nodes.get(name).is_none() {
        return Err(Failure::missing(Kind::Node, name));
    }
    let reports = reports(&call.app, config).await;
    let report = reports.iter().find(|report| report.name == name);
    if report.is_none_or(|report| report.status.is_none()) {
        return Err(moves::not_able(message!(
            "api.node_not_responding",
            "node {name} is not responding",
            name
        )));
    }
    let outages = visible_outages(call, &snapshot.state, &reports).await;
    let moves = owned_by(&reports, name).into_iter().map(|group| async {
        let planned = moves::plan(config, &reports, &group, None)
            .and_then(|planned| serving::check_listeners(&reports, planned));
        match planned.and_then(|planned| serving::check(config, &reports, &outages, planned)) {
            Ok(planned) => carry_out(&call.app, config, planned).await,
            Err(failure) => MoveReport {
                group,
                from: Some(name.to_owned()),
                to: String::new(),
                error: Some(failure.problem.detail.clone()),
                error_key: failure.problem.message_key.clone(),
                ..MoveReport::default()
            },
        }
    });
    let moves: Vec<_> = stream::iter(moves).buffered(MOVE_AT_ONCE_MAX_COUNT).collect().await;
    for report in &moves {
        audit(call, report);
    }
    recording::record(call, &moves, note).await;
    Ok(moves)
}

/// Writes down what was moved whither, which the path of the request does not say.
fn audit(call: &Call, report: &MoveReport) {
    let MoveReport { group, from, to, moved_ms, error, .. } = report;
    tracing::info!(
        target: "audit",
        actor = call.actor(),
        request_id = call.request_id,
        group,
        from = from.as_deref().unwrap_or(""),
        to,
        moved_ms,
        error = error.as_deref().unwrap_or(""),
        "planned failover"
    );
}

async fn carry_out(app: &App, config: &Config, planned: Planned) -> MoveReport {
    let Planned { group, from, to, ask } = planned;
    let Some(ask) = ask else {
        // It has it already.
        return MoveReport { group, from, to, ..MoveReport::default() };
    };
    let id = config.nodes.get(&ask).map(|node| node.spec.node_id);
    let asked = match id {
        Some(id) if id == app.store.node_id() => {
            let moving = app.node.move_group(group.clone(), to.clone());
            tokio::time::timeout(MOVE_TIMEOUT, moving)
                .await
                .map_err(|_| message!("api.timed_out", "timed out"))
        }
        Some(id) => {
            let ask = MoveGroup { group: group.clone(), to: to.clone() };
            let called = app.store.peers().call(id, HA_MOVE, &ask, MOVE_TIMEOUT).await;
            called.map_err(|error| {
                let message = error.to_message();
                let shortened = short(&message.text);
                if shortened == message.text { message } else { Message::verbatim(shortened) }
            })
        }
        None => Err(message!("api.node_removed", "the node was removed")),
    };
    asked.unwrap_or_else(|why| {
        let Message { text, key, .. } = message!(
            "api.failover_unconfirmed",
            "node {node} did not confirm the failover: {why}; check GET /ha",
            node = ask,
            why
        );
        MoveReport { group, from, to, error: Some(text), error_key: key, ..MoveReport::default() }
    })
}

fn overview_of(config: &Config, reports: &[NodeReport]) -> HaOverview {
    // Groups of the same owner have the same "what if".
    let mut imagined = BTreeMap::<Vec<String>, Preview>::new();
    let groups = config.vrrp_groups().map(|group| {
        let name = &group.name;
        let owners = owners(reports, name);
        let preview =
            imagined.entry(owners.clone()).or_insert_with(|| imagine(config, reports, &owners));
        let next = preview.moves.iter().find(|m| m.group == *name).and_then(|m| m.to.clone());
        let parts = reports.iter().filter_map(|report| {
            let status = part(report, name)?.clone();
            Some(GroupPart { node: report.name.clone(), status })
        });
        GroupOverview {
            group: name.clone(),
            addresses: group.spec.addresses.iter().map(|a| a.address.to_string()).collect(),
            parts: parts.collect(),
            owners,
            next,
        }
    });
    let groups = groups.collect();
    let traffic = reports.iter().filter(|report| report.role == NodeRole::Traffic);
    let nodes = traffic.map(|report| {
        let node = config.nodes.get(&report.name);
        let ha = report.status.as_ref().and_then(|status| status.ha.as_ref());
        HaNode {
            node: report.name.clone(),
            availability: node.map(|node| node.spec.availability).unwrap_or_default(),
            answers: report.status.is_some(),
            held_down: ha.and_then(|ha| ha.held_down.clone()),
            heartbeats: ha.map(|ha| ha.heartbeats.clone()).unwrap_or_default(),
        }
    });
    let silent = reports.iter().filter(|r| r.role == NodeRole::Traffic && r.status.is_none());
    let mut diagnostics: Vec<_> = silent.map(status::node_silent).collect();
    diagnostics.extend(problems(config, reports));
    let problems = sentences(&diagnostics);
    HaOverview { groups, nodes: nodes.collect(), problems, diagnostics }
}

/// What would happen if those nodes died.
fn imagine(config: &Config, reports: &[NodeReport], down: &[String]) -> Preview {
    let statuses: Vec<NodeStatus> = reports.iter().filter_map(|r| r.status.clone()).collect();
    ballast_model::ha::preview(&Situation { config, statuses: &statuses, down })
}

/// The groups that a node says it owns.
fn owned_by(reports: &[NodeReport], node: &str) -> Vec<String> {
    let report = reports.iter().find(|report| report.name == node);
    let ha = report.and_then(|report| report.status.as_ref()?.ha.as_ref());
    let groups = ha.into_iter().flat_map(|ha| &ha.groups);
    let active = groups.filter(|part| part.state == GroupState::Active);
    active.map(|part| part.group.clone()).collect()
}

#[cfg(test)]
mod tests;

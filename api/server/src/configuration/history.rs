//! The configuration history: who changed what, diffs and rollback.

mod audit;
mod routes;
pub(crate) mod view;

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::http::StatusCode;
use ballast_model::api::{ApplyReport, Page};
use ballast_model::history::{ConfigDiff, HistoryDetail, HistoryEntry, RollbackRequest};
use ballast_model::limits::FAULT_MAX_COUNT;
use ballast_model::plan::{self, PlanAction, PlanItem};
use ballast_model::{
    AnyDraft, CommandBody, Config, Edit, EditAction, Kind, Message, Plan, PlanOptions, Problem,
    ResourceRef, Snapshot, message,
};
use ballast_raft_store::{ClusterKey, History, NotKept, Record};

use crate::base::blocking::heavy;
use crate::base::controlled;
use crate::base::failure::{self, Answer, Failure};
use crate::changes::prepare::seal_if_changed;
use crate::changes::warnings::warnings;
use crate::changes::{outlook, write};
use crate::configuration::backup::revived_for_clients;
use crate::configuration::history::view::View;
use crate::context::call::Call;
use crate::scope;

pub(crate) use audit::{audit, verify};
pub(crate) use routes::routes;

/// Maximum page size.
const LIMIT_MAX_COUNT: u64 = 500;
/// Default page size.
const LIMIT_DEFAULT_COUNT: u64 = 100;
/// Maximum number of resources listed for one change.
const NAMED_MAX_COUNT: usize = 100;
/// Old documents must be decompressed, so the work is heavy regardless of the request size.
const ALWAYS_HEAVY: usize = usize::MAX;

/// The filter and pagination parameters of a list request.
struct Filter {
    limit: usize,
    /// Only entries with a lower index are returned.
    before: u64,
    since_ms: u64,
    until_ms: u64,
    actor: Option<String>,
    resource: Option<ResourceRef>,
}

impl Filter {
    fn of(call: &Call) -> Answer<Self> {
        let limit = call.number("limit", LIMIT_DEFAULT_COUNT, 1, LIMIT_MAX_COUNT)?;
        let resource = call.parameter("resource").map(|text| {
            read_resource(text).ok_or_else(|| {
                Failure::parameter(
                    "resource",
                    message!(
                        "api.not_a_resource",
                        "must have the form kind/name, such as pool/web (got {text:?})",
                        text
                    ),
                )
            })
        });
        Ok(Self {
            limit: usize::try_from(limit).unwrap_or(usize::MAX),
            before: call.number("cursor", u64::MAX, 0, u64::MAX)?,
            since_ms: call.number("since_ms", 0, 0, u64::MAX)?,
            until_ms: call.number("until_ms", u64::MAX, 0, u64::MAX)?,
            actor: call.parameter("actor").map(str::to_owned),
            resource: resource.transpose()?,
        })
    }

    fn is_in_time(&self, record: &Record) -> bool {
        (self.since_ms..=self.until_ms).contains(&record.at_ms)
    }

    fn is_of_resource(&self, record: &Record) -> bool {
        let wanted = self.resource.as_ref();
        wanted.is_none_or(|wanted| record.changed.iter().any(|it| it.resource == *wanted))
    }

    fn is_of_actor(&self, actor: &str) -> bool {
        self.actor.as_ref().is_none_or(|wanted| wanted == actor)
    }

    /// Returns one page of `matching`, which is sorted newest first. `index` returns the log index of an entry.
    fn page<T>(&self, matching: Vec<T>, index: impl Fn(&T) -> u64) -> Page<T> {
        let total = matching.len();
        let mut items: Vec<T> =
            matching.into_iter().filter(|entry| index(entry) < self.before).collect();
        // Refusals that were recorded in one batch share an index, so a page must end between two indexes.
        let last = items.get(self.limit.saturating_sub(1)).map(&index);
        let end = last.and_then(|last| items.iter().position(|entry| index(entry) < last));
        let next_cursor = end.and(last).map(|last| last.to_string());
        items.truncate(end.unwrap_or(items.len()));
        Page { items, total, next_cursor }
    }
}

/// Parses a resource reference such as `pools/web` or `pool/web`.
fn read_resource(text: &str) -> Option<ResourceRef> {
    let (kind, name) = text.split_once('/')?;
    Some(ResourceRef { kind: Kind::from_noun(kind)?, name: name.to_owned() })
}

/// `GET /history`.
pub(crate) async fn list(call: &Call) -> Answer {
    let filter = Filter::of(call)?;
    let snapshot = call.app.snapshot();
    let history = call.app.store.history().await;
    let view = View::of(call, &snapshot, &history).await?;
    let matching = view.records().rev().filter(|record| {
        filter.is_in_time(record)
            && filter.is_of_resource(record)
            && filter.is_of_actor(&record.origin.actor)
    });
    let entries: Vec<_> = matching.map(|record| entry(&history, record)).collect();
    failure::page(&filter.page(entries, |entry| entry.index))
}

/// Converts a record to its API representation.
pub(crate) fn entry(history: &History, record: &Record) -> HistoryEntry {
    let changed = record.changed.iter().take(NAMED_MAX_COUNT).map(|it| it.resource.clone());
    HistoryEntry {
        index: record.index,
        at_ms: record.at_ms,
        origin: record.origin.clone(),
        note: record.note.clone(),
        action: record.action.clone(),
        subject: record.subject.clone(),
        changed: changed.collect(),
        changed_count: record.changed_count,
        is_restorable: history.oldest().is_some_and(|oldest| oldest <= record.index),
    }
}

/// `GET /history/{index}`.
pub(crate) async fn show(call: &Call) -> Answer {
    let text = call.path_part("index");
    let index: u64 = text.parse().map_err(|_| {
        Failure::parameter("index", message!("api.not_a_number", "must be a number"))
    })?;
    // Take the snapshot first, so that the history contains every change that led to it.
    let snapshot = call.app.snapshot();
    let history = call.app.store.history().await;
    if let Some(record) = controller_changes(call, &history).find(|it| it.index == index) {
        return failure::json(StatusCode::OK, &controller_detail(&history, record));
    }
    let view = View::of(call, &snapshot, &history).await?;
    let Some(record) = view.records().find(|record| record.index == index).cloned() else {
        return Err(match history.oldest() {
            Some(oldest) if index < oldest => gone(NotKept { index, oldest }),
            _ => Failure::not_found(message!(
                "api.change_not_found",
                "there is no change with index {index}",
                index
            )),
        });
    };
    let detail = heavy(ALWAYS_HEAVY, move || {
        let from = index.saturating_sub(1);
        let mut items = history.difference(&snapshot, from, Some(index))?;
        items.retain(|item| view.sees_between(&item.resource, from, index));
        Ok::<_, NotKept>(HistoryDetail { entry: entry(&history, &record), items })
    });
    failure::json(StatusCode::OK, &detail.await?.map_err(gone)?)
}

/// The changes by controllers that the caller may see. A scoped account sees only its own.
fn controller_changes<'a>(
    call: &'a Call,
    history: &'a History,
) -> impl Iterator<Item = &'a Arc<Record>> {
    let all = history.controller_changes();
    all.filter(|record| call.scope().is_unlimited() || record.origin.actor == call.actor())
}

/// Has no fields, because the history keeps no documents of a controller's resources.
fn controller_detail(history: &History, record: &Record) -> HistoryDetail {
    let items = record.changed.iter().map(|it| {
        let action = match (it.before, it.after) {
            (None, _) => PlanAction::Create,
            (_, None) => PlanAction::Delete,
            _ => PlanAction::Update,
        };
        PlanItem { action, resource: it.resource.clone(), fields: Vec::new() }
    });
    let entry = HistoryEntry { is_restorable: false, ..entry(history, record) };
    HistoryDetail { entry, items: items.collect() }
}

/// `GET /diff`.
pub(crate) async fn diff(call: &Call) -> Answer {
    // Take the snapshot first, so that the history contains every change that led to it.
    let snapshot = call.app.snapshot();
    let history = call.app.store.history().await;
    if call.parameter("from").is_none() {
        return Err(Failure::parameter(
            "from",
            message!("api.from_required", "is required: the index to compare with"),
        ));
    }
    let from = call.number("from", 0, 0, u64::MAX)?;
    let to = call.number("to", snapshot.index, 0, u64::MAX)?;
    check_past(&snapshot, from.max(to))?;
    if from > to {
        return Err(Failure::parameter(
            "from",
            message!("api.from_after_to", "must not be greater than the to parameter"),
        ));
    }
    let until = (to != snapshot.index).then_some(to);
    let view = View::of(call, &snapshot, &history).await?;
    let items = heavy(ALWAYS_HEAVY, move || history.difference(&snapshot, from, until));
    let mut items = items.await?.map_err(gone)?;
    items.retain(|item| view.sees_between(&item.resource, from, to));
    failure::json(StatusCode::OK, &ConfigDiff { from, to, items })
}

/// `POST /rollback`.
pub(crate) async fn roll_back(call: &Call) -> Answer {
    let request: RollbackRequest = call.json()?;
    let to = request.to;
    call.explain(request.note.unwrap_or_else(|| format!("rolled back to index {to}")))?;
    let only: BTreeSet<_> = request.resources.into_iter().collect();
    if let Some(other) = only.iter().find(|resource| !resource.kind.is_declarable()) {
        let detail = message!(
            "api.not_restorable",
            "{resource} cannot be rolled back, because it is not part of the declarative \
             configuration",
            resource = Message::from(other)
        );
        return Err(Failure::new(422, "not_restorable", "Cannot roll back the resource", detail));
    }
    // Take the snapshot first, so that the history contains every change that led to it.
    let snapshot = call.app.fresh_snapshot().await?;
    let history = call.app.store.history().await;
    let (state, before) = (snapshot.state.clone(), snapshot.state.config.clone());
    check_past(&snapshot, to)?;
    let view = View::of(call, &snapshot, &history).await?;
    check_unchanged(call, &snapshot, &history, &view)?;
    let only = view.to_roll_back(to, only)?;
    let (keys, seen) = (call.app.store.keys().clone(), call.scope().clone());
    let planned = heavy(ALWAYS_HEAVY, move || {
        let mut edits = history.edits_back_to(&snapshot, to, only.as_ref())?;
        if only.is_none() {
            controlled::spare_label_sites(&snapshot.state.config, &mut edits);
        }
        seal_with_current_key(&keys, &snapshot.state.config, &mut edits);
        Ok::<_, NotKept>((plan_of(&scope::seen(&seen, snapshot), &edits), edits))
    });
    let (mut plan, edits) = planned.await?.map_err(gone)?;
    let done = write::commit(call, CommandBody::Edit { edits }, Vec::new()).await?;
    let (app, config) = (Arc::clone(&call.app), done.state.config.clone());
    let reports = outlook::observed(call, &before, call.flag("dry_run")?).await;
    let scope = call.scope().clone();
    let warned = heavy(ALWAYS_HEAVY, move || {
        outlook::add_warnings(&mut plan, &before, &config, &reports);
        plan.warn(crate::changes::warnings::mesh::of_workloads(&state, &config));
        plan.warn(warnings(&app, &config, &plan));
        scope::limit_plan(&scope, &before, &config, &mut plan);
        plan
    });
    let plan = warned.await?;
    let report = ApplyReport { applied: done.written, index: done.index, plan };
    Ok(done.note(failure::json(StatusCode::OK, &report)?))
}

/// Re-encrypts secrets from the history with the current key. Their old key may have been compromised and rotated.
fn seal_with_current_key(keys: &ClusterKey, config: &Config, edits: &mut [Edit]) {
    for edit in edits {
        let EditAction::Put { draft, .. } = &mut edit.action else { continue };
        let Some(sealed) = draft.sealed_mut().filter(|sealed| sealed.key_id != keys.id()) else {
            continue;
        };
        let present = config.resource(edit.kind, &edit.name);
        let present = present.and_then(|present| present.to_draft().sealed_mut().cloned());
        if let Ok(secret) = keys.open(sealed) {
            *sealed = seal_if_changed(keys, &secret, present);
        }
    }
}

/// Computes the plan for `edits`.
fn plan_of(snapshot: &Snapshot, edits: &[Edit]) -> Plan {
    let put = |edit: &Edit| match &edit.action {
        EditAction::Put { draft, .. } => Some(AnyDraft::clone(draft)),
        _ => None,
    };
    let drafts: Vec<_> = edits.iter().filter_map(put).collect();
    let (config, options) = (&snapshot.state.config, PlanOptions::default());
    let mut plan = plan::plan(config, snapshot.index, &drafts, &options);
    plan.warn(drafts.iter().flat_map(|draft| revived_for_clients(draft, config)));
    let deleted = edits.iter().filter(|edit| matches!(edit.action, EditAction::Delete));
    plan.items.extend(deleted.map(|edit| PlanItem {
        action: PlanAction::Delete,
        resource: edit.resource(),
        fields: Vec::new(),
    }));
    plan
}

/// Fails if a declarable resource has changed since the index that the caller gave in `if_index`.
fn check_unchanged(call: &Call, snapshot: &Snapshot, history: &History, view: &View) -> Answer<()> {
    if call.parameter("if_index").is_none() || write::is_repetition(call, snapshot)? {
        return Ok(());
    }
    let index = call.number("if_index", 0, 0, u64::MAX)?;
    if history.oldest().is_none_or(|oldest| index < oldest) {
        return Err(gone(NotKept { index, oldest: history.oldest().unwrap_or(u64::MAX) }));
    }
    let later = view.records().rev().take_while(|record| record.index > index);
    let changed = later.flat_map(|record| &record.changed);
    let changed = changed.filter(|it| it.resource.kind.is_declarable() && !it.is_operation());
    let changed: BTreeSet<_> = changed.map(|it| it.resource.clone()).collect();
    if changed.is_empty() {
        return Ok(());
    }
    let detail = message!(
        "api.resources_changed_since",
        "these resources have changed since index {index}: {resources}",
        index,
        resources = crate::configuration::declaration::some(changed.iter().map(Message::from))
    );
    let title = "The configuration has changed";
    let mut problem = Problem::new(412, "configuration_changed", title, detail);
    problem.referrers = changed.into_iter().take(FAULT_MAX_COUNT).collect();
    Err(problem.into())
}

fn check_past(snapshot: &Snapshot, index: u64) -> Answer<()> {
    if index <= snapshot.index {
        return Ok(());
    }
    Err(Failure::not_found(Failure::future_index(index, snapshot.index)))
}

/// The error for an index that the history does not cover.
fn gone(error: NotKept) -> Failure {
    let detail = match error.oldest {
        u64::MAX => {
            message!(
                "api.no_history",
                "there is no history yet; recording starts once every node runs a version that \
                 supports it"
            )
        }
        _ => error.to_message(),
    };
    Failure::new(410, "history_gone", "History not available", detail)
}

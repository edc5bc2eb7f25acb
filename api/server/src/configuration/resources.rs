//! Reading and writing resources of every kind: one set of operations for all of them.

mod host_names;

use std::sync::Arc;

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use ballast_model::api::{Page, ResourceIndex};
use ballast_model::{
    Algorithm, AnyDraft, AnyResource, CommandBody, Edit, FieldErrors, Kind, Precondition, Problem,
    ResourceRef, Scope, Snapshot, State, incident, message,
};
use serde_json::Value;

use crate::base::blocking::heavy;
use crate::base::crypto::random_id;
use crate::base::failure::{self, Answer, Failure};
use crate::changes::contention::{self, Retries};
use crate::changes::prepare::prepare;
use crate::changes::warnings;
use crate::changes::write::{self, Done};
use crate::configuration::list;
use crate::context::call::{Call, read_draft};
use crate::status::Observed;
use crate::status::rule_hits::RuleHits;

/// Returns the `status` of a resource, if its kind has one.
type StatusOf = Box<dyn Fn(&AnyResource) -> Option<Value> + Send + Sync>;

pub(crate) async fn list(call: &Call, kind: Kind) -> Answer {
    let query = list::Query::of(call)?;
    let observed = observed(call, kind).await?;
    let snapshot = read_snapshot(call).await?;
    let page = list::page(snapshot.state.config.resources(kind), &query)?;
    let items = page.items.iter().map(|resource| shown(resource, observed.as_ref()));
    failure::page(&Page {
        items: items.collect::<Answer<Vec<Value>>>()?,
        total: page.total,
        next_cursor: page.next_cursor,
    })
}

/// `GET /resources`. However many there are: it is made where it keeps nobody waiting.
pub(crate) async fn index(call: &Call) -> Answer {
    let (snapshot, is_limited) = (call.snapshot(), !call.scope().is_unlimited());
    let listed = heavy(usize::MAX, move || {
        let mut items = snapshot.state.config.indexed();
        // Nodes are part of every configuration, and no business of those who are limited.
        items.retain(|item| !is_limited || item.kind.is_declarable());
        for item in &mut items {
            let resource = snapshot.state.config.resource(item.kind, &item.name);
            item.host_names = resource.as_ref().map(host_names::of).unwrap_or_default();
        }
        failure::json(StatusCode::OK, &ResourceIndex { index: snapshot.index, items })
    });
    listed.await?
}

pub(crate) async fn get(call: &Call, kind: Kind) -> Answer {
    let observed = observed(call, kind).await?;
    let snapshot = read_snapshot(call).await?;
    let resource = find(&snapshot, kind, call.name())?;
    // What is observed changes without the revision.
    let named = ResourceRef { kind, name: call.name().to_owned() };
    let is_pending = call.app.store.has_pending_change(&named);
    if observed.is_none() && !is_pending && call.knows(resource.revision()) {
        let etag = etag(resource.revision())?;
        return Ok((StatusCode::NOT_MODIFIED, [(header::ETAG, etag)]).into_response());
    }
    answer(StatusCode::OK, &resource, &shown(&resource, observed.as_ref())?)
}

/// What a read shows: what this node has, or with `fresh` also what any other had acknowledged before.
async fn read_snapshot(call: &Call) -> Answer<Arc<Snapshot>> {
    Ok(if call.flag("fresh")? { call.fresh_snapshot().await? } else { call.snapshot() })
}

pub(crate) async fn create(call: &Call, kind: Kind) -> Answer {
    let draft = read_whole(kind, call.json_value()?)?;
    let written = put_draft(call, draft, Precondition::Absent, false).await;
    written.map_err(|mut failure| {
        if failure.code() == "already_exists" {
            // No precondition was sent that could fail: it is the request itself that conflicts.
            failure.problem.status = 409;
        }
        failure
    })
}

pub(crate) async fn put(call: &Call, kind: Kind) -> Answer {
    let mut draft = read_whole(kind, call.json_value()?)?;
    name_from_path(&mut draft, call.name())?;
    put_draft(call, draft, call.precondition()?, true).await
}

/// A change of part of a resource (RFC 7396).
pub(crate) async fn patch(call: &Call, kind: Kind) -> Answer {
    let patch = call.json_value()?;
    change(call, kind, |resource| {
        let mut document = document(&resource.redacted().to_draft())?;
        merge(&mut document, &patch);
        let mut draft = read_whole(kind, document)?;
        name_from_path(&mut draft, resource.name())?;
        Ok(draft)
    })
    .await
}

pub(crate) async fn delete(call: &Call, kind: Kind) -> Answer {
    if kind == Kind::Node {
        return remove_node(call).await;
    }
    let edit = Edit::delete(kind, call.name()).only_if(call.precondition()?);
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    if config.resource(kind, call.name()).is_some_and(|it| call.scope().owns(it.labels())) {
        call.app.features.iter().try_for_each(|it| it.check_deletion(config, &edit))?;
    }
    let done = write::edit(call, vec![edit], Vec::new()).await?;
    Ok(done.note(failure::no_content()))
}

/// Replaces a resource by what `change` makes of it; again from the start if somebody else was
/// quicker, unless the caller said which revision it must be.
pub async fn change(
    call: &Call,
    kind: Kind,
    change: impl Fn(&AnyResource) -> Answer<AnyDraft>,
) -> Answer {
    let precondition = call.precondition()?;
    contention::lock(call, kind).await?;
    let mut snapshot = call.snapshot();
    let is_there = revision(&snapshot, kind, call.name()).is_some();
    if !is_there || !is_as_wished(&snapshot, kind, call.name(), precondition) {
        snapshot = call.fresh_snapshot().await?;
    }
    let mut retries = Retries::new();
    loop {
        let resource = find(&snapshot, kind, call.name())?;
        let draft = change(&resource)?;
        let precondition = match precondition {
            Precondition::Revision(_)
            | Precondition::Absent
            | Precondition::KindUnchanged { .. } => precondition,
            Precondition::Any | Precondition::Exists => Precondition::Revision(resource.revision()),
        };
        match put_draft(call, draft, precondition, false).await {
            Err(failure)
                if failure.code() == "revision_mismatch"
                    && call.header(header::IF_MATCH).is_none_or(|tag| tag == "*") =>
            {
                retries.back_off().await?;
                snapshot = call.fresh_snapshot().await?;
            }
            answer => return answer,
        }
    }
}

/// `keeps_actions`: the draft is a whole document from the caller, which may omit what incident actions have set.
async fn put_draft(
    call: &Call,
    draft: AnyDraft,
    precondition: Precondition,
    keeps_actions: bool,
) -> Answer {
    let mut snapshot = call.snapshot();
    let is_as_wished = is_as_wished(&snapshot, draft.kind(), draft.name(), precondition);
    if !is_as_wished && pins(call.scope(), &snapshot.state, &draft) {
        snapshot = call.fresh_snapshot().await?;
    }
    let mut retries = Retries::new();
    loop {
        let pinned = pinned(call.scope(), &snapshot, &draft, &precondition);
        let is_pinned = pinned != precondition;
        let mut draft = draft.clone();
        snapshot.state.complete_for_older_nodes(&mut draft);
        if keeps_actions {
            draft.keep_actions(&snapshot.state.config);
        }
        match put_once(call, &snapshot, draft, pinned).await {
            Err(failure)
                if is_pinned
                    && matches!(failure.code(), "already_exists" | "revision_mismatch") =>
            {
                retries.back_off().await?;
                snapshot = call.fresh_snapshot().await?;
            }
            answer => return answer,
        }
    }
}

/// Whether what is prepared depends on what is there: a token has a secret only when it is new, a
/// chain without a key is checked against the key that is stored, an ACME account that is the same keeps its
/// key, and whether a user's sessions end depends on whether the user is disabled. Older nodes have to be
/// told the state of each member, and incident actions are carried over.
fn pins(scope: &Scope, state: &State, draft: &AnyDraft) -> bool {
    if !scope.is_unlimited() {
        // Whose it is, is looked at before it is proposed.
        return true;
    }
    match draft {
        AnyDraft::AcmeAccount(_) | AnyDraft::Mesh(_) | AnyDraft::Token(_) | AnyDraft::User(_) => {
            true
        }
        AnyDraft::Certificate(draft) => {
            draft.spec.acme.is_none() && draft.spec.private_key_pem.is_none()
        }
        // Secrets that are left out keep their stored values.
        AnyDraft::BackupSchedule(_) | AnyDraft::DiscoverySource(_) | AnyDraft::Notifier(_) => true,
        AnyDraft::Policy(draft) => !draft.spec.secret_names().is_empty(),
        AnyDraft::Pool(draft) => {
            draft.spec.algorithm == Algorithm::Adaptive
                || draft.spec.given_states.is_some() && !state.keeps_member_states_apart()
        }
        _ => incident::field(draft.kind()).is_some(),
    }
}

/// The precondition under which what is prepared from `snapshot` is right.
fn pinned(
    scope: &Scope,
    snapshot: &Snapshot,
    draft: &AnyDraft,
    wished: &Precondition,
) -> Precondition {
    if !pins(scope, &snapshot.state, draft) {
        return *wished;
    }
    match (wished, revision(snapshot, draft.kind(), draft.name())) {
        (Precondition::Any | Precondition::Exists, Some(seen)) => Precondition::Revision(seen),
        (Precondition::Any, None) => Precondition::Absent,
        _ => *wished,
    }
}

/// Whether a snapshot has what the caller has seen; otherwise this node may be behind.
fn is_as_wished(snapshot: &Snapshot, kind: Kind, name: &str, wished: Precondition) -> bool {
    let seen = revision(snapshot, kind, name);
    match wished {
        Precondition::Any | Precondition::Exists | Precondition::KindUnchanged { .. } => true,
        Precondition::Absent => seen.is_none(),
        Precondition::Revision(wanted) => seen == Some(wanted),
    }
}

fn revision(snapshot: &Snapshot, kind: Kind, name: &str) -> Option<u64> {
    snapshot.state.config.resource(kind, name).map(|resource| resource.revision())
}

async fn put_once(
    call: &Call,
    before: &Snapshot,
    mut draft: AnyDraft,
    precondition: Precondition,
) -> Answer {
    let (kind, name) = (draft.kind(), draft.name().to_owned());
    let mut errors = FieldErrors::default();
    before.state.omit_dropped_nodes(&mut draft);
    let mut own = ballast_model::Plan::default();
    own.warn(crate::changes::prepare::skipped(&draft));
    own.warn(ballast_model::plan::rollout_warning(&before.state.config, &draft));
    let secret = prepare(call, &before.state.config, &mut draft, &mut errors).await?;
    let uid = random_id();
    let edit = Edit::put(draft, &uid).only_if(precondition);
    let done = write::edit(call, vec![edit], errors.into_vec()).await?;
    let (app, scope, named) = (Arc::clone(&call.app), call.scope().clone(), name.clone());
    let (before, after) = (before.state.config.clone(), done.state.config.clone());
    // A small write may lead to the analysis of large policies, or to probes of new floating addresses.
    let has_rules = kind == Kind::Site
        || !after.policies.is_empty() && matches!(kind, Kind::Policy | Kind::VirtualServer);
    let is_slow = has_rules || kind == Kind::TrafficGroup;
    let warnings = heavy(if is_slow { usize::MAX } else { 0 }, move || {
        warnings::of_write(&app, &scope, [&before, &after], kind, &named)
    });
    own.warnings.extend(warnings.await?);
    answer_write(&done, kind, &name, &uid, secret, own.warnings)
}

/// Makes an edit of a resource that is there, and answers the resource.
pub(crate) async fn edit(call: &Call, edit: Edit) -> Answer {
    edit_all(call, &edit.resource(), vec![edit]).await
}

/// The same for several edits of one resource.
pub(crate) async fn edit_all(call: &Call, resource: &ResourceRef, edits: Vec<Edit>) -> Answer {
    let done = write::edit(call, edits, Vec::new()).await?;
    answer_write(&done, resource.kind, &resource.name, "", None, Vec::new())
}

/// Answers a resource as a write left it. It was created if it has this `uid`; a new token's `secret` is shown then.
fn answer_write(
    done: &Done,
    kind: Kind,
    name: &str,
    uid: &str,
    secret: Option<String>,
    warnings: Vec<String>,
) -> Answer {
    let Some(resource) = done.state.config.resource(kind, name) else {
        // Somebody deleted it between the write and the answer.
        return Ok(done.note(failure::no_content()));
    };
    let mut value = shown(&resource, None)?;
    let was_created = value.get("uid").and_then(Value::as_str) == Some(uid);
    if was_created
        && let (Some(secret), Value::Object(fields)) = (secret.filter(|_| done.written), &mut value)
    {
        fields.insert("secret".to_owned(), secret.into());
    }
    if let (Some(before), Value::Object(fields)) = (&done.compared_with, &mut value) {
        let revision = revision(before, kind, name).unwrap_or_default();
        fields.insert("revision".to_owned(), revision.into());
    }
    if !warnings.is_empty() {
        value["warnings"] = warnings.into();
    }
    let status = match was_created && done.written {
        true => StatusCode::CREATED,
        false => StatusCode::OK,
    };
    let mut response = answer(status, &resource, &value)?;
    if done.is_stored() && resource.revision() > done.index {
        // Somebody else has changed it since: who goes on from what was written here is to hear of that.
        response.headers_mut().insert(header::ETAG, etag(done.index)?);
    }
    if let Some(before) = &done.compared_with {
        // The revision that the write would get is not there yet, and may become somebody else's.
        match revision(before, kind, name) {
            Some(revision) => response.headers_mut().insert(header::ETAG, etag(revision)?),
            None => response.headers_mut().remove(header::ETAG),
        };
    }
    if status == StatusCode::CREATED
        && let Ok(location) = format!("/api/v1/{}/{name}", kind.plural()).parse::<HeaderValue>()
    {
        response.headers_mut().insert(header::LOCATION, location);
    }
    Ok(done.note(response))
}

async fn remove_node(call: &Call) -> Answer {
    let name = call.name().to_owned();
    if let Precondition::Revision(wanted) = call.precondition()?
        && let snapshot = call.fresh_snapshot().await?
        && let Some(node) = snapshot.state.config.nodes.get(&name)
        && wanted != node.revision
    {
        let found = Some(node.revision);
        let resource = ResourceRef { kind: Kind::Node, name };
        return Err(ballast_model::Rejection::RevisionMismatch { resource, wanted, found }.into());
    }
    let done = write::commit(call, CommandBody::RemoveNode { name }, Vec::new()).await?;
    Ok(done.note(failure::no_content()))
}

/// The resource, without secrets, with what is observed of it if that was asked for.
fn shown(resource: &AnyResource, observed: Option<&StatusOf>) -> Answer<Value> {
    let mut value = serde_json::to_value(resource.redacted()).map_err(Failure::internal)?;
    if let (Some(status), Value::Object(fields)) =
        (observed.and_then(|status_of| status_of(resource)), &mut value)
    {
        fields.insert("status".to_owned(), status);
    }
    Ok(value)
}

async fn observed(call: &Call, kind: Kind) -> Answer<Option<StatusOf>> {
    if !call.flag("status")? {
        return Ok(None);
    }
    if kind == Kind::Policy {
        let hits = RuleHits::gather(call).await;
        return Ok(Some(Box::new(move |resource| hits.of(resource))));
    }
    let observed = Observed::gather(&call.app, kind).await.limited(call);
    Ok(Some(Box::new(move |resource| observed.of(resource))))
}

fn find(snapshot: &Snapshot, kind: Kind, name: &str) -> Answer<AnyResource> {
    let found = snapshot.state.config.resource(kind, name);
    found.ok_or_else(|| Failure::missing(kind, name))
}

fn answer(status: StatusCode, resource: &AnyResource, value: &Value) -> Answer<Response> {
    let mut response = failure::json(status, value)?;
    response.headers_mut().insert(header::ETAG, etag(resource.revision())?);
    Ok(response)
}

fn etag(revision: u64) -> Answer<HeaderValue> {
    format!("\"{revision}\"").parse().map_err(Failure::internal)
}

/// Reads a body that is one declaration.
fn read_whole(kind: Kind, document: Value) -> Answer<AnyDraft> {
    Ok(read_draft(kind, document, "").map_err(|fault| Problem::invalid(vec![fault]))?)
}

/// The name in the path is the resource's; one in the body must be the same.
fn name_from_path(draft: &mut AnyDraft, name: &str) -> Answer<()> {
    if !draft.name().is_empty() && draft.name() != name {
        let mut errors = FieldErrors::default();
        let message = message!(
            "api.name_mismatch",
            "must match the name in the URL, {name:?} (got {given:?})",
            name,
            given = draft.name()
        );
        errors.push("name", "name_mismatch", message);
        return Err(Failure::invalid(errors));
    }
    draft.rename(name);
    Ok(())
}

/// A declaration as its author would write it.
fn document(draft: &AnyDraft) -> Answer<Value> {
    let mut value = serde_json::to_value(draft).map_err(Failure::internal)?;
    Ok(value.get_mut("draft").map(Value::take).unwrap_or_default())
}

/// RFC 7396 §2.
pub fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(patch) = patch else {
        target.clone_from(patch);
        return;
    };
    if !target.is_object() {
        *target = Value::Object(serde_json::Map::new());
    }
    let Value::Object(fields) = target else { return };
    for (key, value) in patch {
        if value.is_null() {
            fields.remove(key);
        } else {
            merge(fields.entry(key.clone()).or_insert(Value::Null), value);
        }
    }
}

#[cfg(test)]
mod tests;

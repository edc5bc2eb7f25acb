//! Whole configurations: plan, apply, export. Pointers of faults lead into the declaration.

mod export;
mod label;
mod pruning;
mod quick;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::http::StatusCode;
use ballast_model::api::ApplyReport;
use ballast_model::json::read_draft_fully;
use ballast_model::limits::{EDIT_MAX_COUNT, FAULT_MAX_COUNT};
use ballast_model::plan::{self, Plan, PlanAction};
use ballast_model::{
    AnyDraft, CommandBody, Config, Edit, FieldError, FieldErrors, Kind, Message, PlanOptions,
    Precondition, Problem, ResourceRef, Scope, Snapshot, State, message,
};
use serde_json::Value;

use crate::base::blocking::heavy;
use crate::base::controlled;
use crate::base::crypto::random_id;
use crate::base::failure::{self, Answer, Failure};
use crate::changes::prepare::prepare;
use crate::changes::warnings::{reverts, warnings};
use crate::changes::{outlook, write};
use crate::configuration::unconfirmed;
use crate::context::call::Call;
use crate::scope;

pub(crate) use export::export;
use pruning::Pruning;
pub(crate) use pruning::some;

/// How often an apply is planned anew because somebody else changed something meanwhile.
const APPLY_ATTEMPT_COUNT: usize = 10;

pub(crate) async fn plan(call: &Call) -> Answer {
    let pruning = Pruning::of(call, options(call)?)?;
    let mut declared = Declared::of(call, &pruning).await?;
    let snapshot = match call.app.fresh_snapshot().await {
        Ok(snapshot) => snapshot,
        // A plan against what this node knows is better than none; its index says how old it is.
        Err(_) => call.app.snapshot(),
    };
    let (drafts, found) = declared.take_prepared(call, &snapshot.state).await?;
    let outside = std::mem::take(&mut declared.warnings);
    check_unchanged(call, &snapshot, &declared)?;
    let (kinds, scope, before) =
        (declared.kinds.clone(), call.scope().clone(), Arc::clone(&snapshot));
    let planned = heavy(call.body.len(), move || {
        let mut plan = plan_for(&scope, &before, &drafts, &pruning, &kinds);
        plan.warn(outside);
        let owned = scope::owned_config(&scope, &before.state.config);
        plan.warn(pruning.excess(&owned, &plan, &kinds).map(pruning::warning));
        let edits = plan::edits(&plan, drafts, random_id);
        (plan, CommandBody::Edit { edits })
    });
    let (plan, body) = planned.await?;
    let next = write::checks::planned(call, &snapshot, body, &found).await;
    let next = next.map_err(|failure| declared.locate(failure))?;
    let plan = with_warnings(call, plan, snapshot.state.clone(), next, true).await?;
    failure::json(StatusCode::OK, &plan)
}

pub(crate) async fn apply(call: &Call) -> Answer {
    let pruning = Pruning::of(call, options(call)?)?;
    let mut attempt = 1;
    loop {
        // Read anew for each attempt, which is rare: to keep a copy would cost every one.
        let mut declared = Declared::of(call, &pruning).await?;
        match apply_once(call, &mut declared, &pruning).await {
            Err(failure) if is_conflict(&failure) && attempt < APPLY_ATTEMPT_COUNT => {
                attempt += 1;
            }
            answer => return answer.map_err(|failure| declared.locate(failure)),
        }
    }
}

async fn apply_once(call: &Call, declared: &mut Declared, pruning: &Pruning) -> Answer {
    let snapshot = call.app.fresh_snapshot().await?;
    check_unchanged(call, &snapshot, declared)?;
    let (drafts, faults) = declared.take_prepared(call, &snapshot.state).await?;
    let outside = std::mem::take(&mut declared.warnings);
    let (pruning, kinds) = (pruning.clone(), declared.kinds.clone());
    let is_dry_run = call.flag("dry_run")?;
    let before = snapshot.state.clone();
    let scope = call.scope().clone();
    let planned = heavy(call.body.len(), move || {
        let mut plan = plan_for(&scope, &snapshot, &drafts, &pruning, &kinds);
        plan.warn(outside);
        let config = scope::seen_config(&scope, &snapshot.state.config);
        let owned = scope::owned_config(&scope, &snapshot.state.config);
        match pruning.excess(&owned, &plan, &kinds) {
            Some(excess) if !is_dry_run => return Err(pruning::too_many(excess)),
            excess => plan.warn(excess.map(pruning::warning)),
        }
        let edits = planned_edits(&config, &plan, drafts);
        Ok((plan, edits))
    });
    let (plan, edits) = planned.await??;
    let declared = plan.items.iter().map(|item| item.resource.clone()).collect();
    let body = CommandBody::Edit { edits };
    let done = write::commit_declared(call, body, faults, &declared).await?;
    let plan = with_warnings(call, plan, before, done.state.config.clone(), is_dry_run).await?;
    let report = ApplyReport { applied: done.written, index: done.index, plan };
    Ok(done.note(failure::json(StatusCode::OK, &report)?))
}

/// Adds the warnings about the change from `before` to `next`, and removes what the caller may not see.
async fn with_warnings(
    call: &Call,
    mut plan: Plan,
    before: State,
    next: Config,
    is_dry_run: bool,
) -> Answer<Plan> {
    let reports = outlook::observed(call, &before.config, is_dry_run).await;
    let (app, scope) = (Arc::clone(&call.app), call.scope().clone());
    let actor = call.actor().to_owned();
    // Even a small declaration needs a pass over every virtual server.
    heavy(usize::MAX, move || {
        outlook::add_warnings(&mut plan, &before.config, &next, &reports);
        plan.warn(warnings(&app, &next, &plan));
        plan.warn(reverts::warnings(&app, [&before.config, &next], &plan));
        plan.warn(unconfirmed::warnings(&before, &actor, &plan));
        plan.warn(crate::changes::warnings::mesh::of_workloads(&before, &next));
        plan.remove_accepted(|kind, name| Some(next.resource(kind, name)?.labels().clone()));
        scope::limit_plan(&scope, &before.config, &next, &mut plan);
        plan
    })
    .await
}

/// The edits that carry out `plan`, which was made for `config`. What is made is what was planned, or nothing: the plan
/// is what is answered.
pub(crate) fn planned_edits(config: &Config, plan: &Plan, drafts: Vec<AnyDraft>) -> Vec<Edit> {
    let edits = plan::edits(plan, drafts, random_id).into_iter().map(|edit| {
        let precondition = match config.resource(edit.kind, &edit.name) {
            Some(resource) => Precondition::Revision(resource.revision()),
            None => Precondition::Absent,
        };
        edit.only_if(precondition)
    });
    edits.collect()
}

/// What the declaration would change of what the account sees; it deletes only what is the account's.
fn plan_for(
    scope: &Scope,
    snapshot: &Snapshot,
    drafts: &[AnyDraft],
    pruning: &Pruning,
    kinds: &BTreeSet<Kind>,
) -> Plan {
    let config = scope::seen_config(scope, &snapshot.state.config);
    let mut plan = plan::plan(&config, snapshot.index, drafts, pruning.options());
    plan.items.retain(|item| {
        let ResourceRef { kind, name } = &item.resource;
        item.action != PlanAction::Delete
            || config.resource(*kind, name).is_some_and(|it| scope.owns(it.labels()))
    });
    if scope.is_unlimited() && pruning.options().label.is_none() {
        controlled::spare(&config, &mut plan);
    }
    pruning.keep_unnamed(&mut plan, kinds);
    plan
}

/// Refuses where what can be declared has changed since the index that the caller goes by (`if_index`): the plan
/// that was looked at is not what would be done. A drain is no such change where the declaration leaves states alone.
fn check_unchanged(call: &Call, snapshot: &Snapshot, declared: &Declared) -> Answer<()> {
    if call.parameter("if_index").is_none() {
        return Ok(());
    }
    let index = call.number("if_index", 0, 0, u64::MAX)?;
    let mut since = call.app.recent.since(index, snapshot, declared.gives_states);
    let scope = call.scope();
    // Of what is gone nobody knows whose it was: it counts where the caller names it.
    since.changed.retain(|it, _| {
        scope::sees(scope, &snapshot.state.config, it.kind, &it.name)
            || (snapshot.state.config.resource(it.kind, &it.name).is_none()
                && declared.pointers.contains_key(it))
    });
    let is_known = index <= snapshot.index && since.is_complete;
    if (since.changed.is_empty() && is_known) || write::is_repetition(call, snapshot)? {
        return Ok(());
    }
    let detail = if index > snapshot.index {
        Failure::future_index(index, snapshot.index)
    } else if since.changed.is_empty() {
        message!(
            "api.index_too_old",
            "index {index} is too old to determine what has been deleted since; create a new plan",
            index
        )
    } else {
        message!(
            "api.changed_since",
            "these changes were made after index {index}: {changes}",
            index,
            changes = some(since.changed.values().cloned())
        )
    };
    let title = "The configuration has changed";
    let mut problem = Problem::new(412, "configuration_changed", title, detail);
    problem.referrers = since.changed.into_keys().take(FAULT_MAX_COUNT).collect();
    Err(problem.into())
}

/// Whether somebody else changed what the plan was made from.
fn is_conflict(failure: &Failure) -> bool {
    matches!(failure.code(), "already_exists" | "not_found" | "revision_mismatch")
}

fn options(call: &Call) -> Answer<PlanOptions> {
    let mut labels = call.labels()?;
    if labels.len() > 1 {
        return Err(Failure::parameter(
            "label",
            message!("api.repeated", "must be given only once"),
        ));
    }
    let options = PlanOptions { prune: call.flag("prune")?, label: labels.pop() };
    if options.label.is_some() && !options.prune {
        return Err(Failure::parameter(
            "label",
            message!("api.requires_prune", "only affects pruning; add prune=true"),
        ));
    }
    Ok(options)
}

/// A declaration whose shape is right.
#[derive(Default)]
struct Declared {
    drafts: Vec<AnyDraft>,
    /// The kinds that it names, be it with an empty list.
    kinds: BTreeSet<Kind>,
    /// Where each resource stands in the declaration.
    pointers: BTreeMap<ResourceRef, String>,
    /// Whether it sets a member state, or a field that incident actions set.
    gives_states: bool,
    /// About resources that are outside the `label`; known once the drafts are prepared.
    warnings: Vec<plan::Warning>,
}

impl Declared {
    /// What the caller has sent.
    async fn of(call: &Call, pruning: &Pruning) -> Answer<Self> {
        let declared = call.large_text(Self::read_quickly, Self::read).await?;
        pruning.check_declared(declared.pointers.len())?;
        let gives = |draft: &AnyDraft| {
            draft.gives_action_field()
                || matches!(draft, AnyDraft::Pool(it) if it.spec.gives_states())
        };
        Ok(Self { gives_states: declared.drafts.iter().any(gives), ..declared })
    }

    /// The same as [`Declared::read`]; none where that is to say what is wrong.
    fn read_quickly(text: &str) -> Option<Self> {
        let mut declared = Self::default();
        for (kind, drafts) in quick::read(text)? {
            declared.kinds.insert(kind);
            declared.drafts.reserve(drafts.len());
            for (i, draft) in drafts.into_iter().enumerate() {
                let resource = ResourceRef { kind, name: draft.name().to_owned() };
                let pointer = format!("/{}/{i}", kind.field());
                if declared.pointers.insert(resource, pointer).is_some() {
                    return None;
                }
                declared.drafts.push(draft);
            }
        }
        Some(declared)
    }

    /// Reads every resource on its own, so that all faults of shape are found at once.
    fn read(document: Value) -> Answer<Self> {
        let mut errors = FieldErrors::default();
        let Value::Object(mut lists) = document else {
            errors.here(
                "invalid_type",
                message!(
                    "api.configuration_not_an_object",
                    "the configuration must be an object that contains lists of resources"
                ),
            );
            return Err(Failure::invalid(errors));
        };
        let count: usize = lists.values().filter_map(Value::as_array).map(Vec::len).sum();
        if count > EDIT_MAX_COUNT {
            let message = message!(
                "api.too_many_resources",
                "the configuration contains {count} resources; the limit is {max}",
                count,
                max = EDIT_MAX_COUNT
            );
            errors.here("out_of_range", message);
            return Err(Failure::invalid(errors));
        }
        let mut declared = Self::default();
        for &kind in Kind::DECLARED {
            match lists.remove(kind.field()) {
                None | Some(Value::Null) => {}
                Some(Value::Array(list)) => {
                    declared.kinds.insert(kind);
                    declared.read_list(kind, list, &mut errors);
                }
                Some(_) => errors.push(
                    kind.field(),
                    "invalid_type",
                    message!("api.not_a_list", "must be a list"),
                ),
            }
        }
        for key in lists.keys() {
            let message = match Kind::from_noun(key).filter(|kind| kind.field() == key) {
                Some(Kind::BackupSchedule) => message!(
                    "api.schedule_not_declarable",
                    "is not allowed in a configuration file; save each schedule with `ballastctl \
                     backup schedule`"
                ),
                Some(_) => message!(
                    "api.not_declarable",
                    "is not allowed in a configuration file; accounts and nodes are managed \
                     separately"
                ),
                None => message!("api.unknown_kind", "is not a known resource kind"),
            };
            errors.push(key, "unknown_field", message);
        }
        if errors.is_empty() { Ok(declared) } else { Err(Failure::invalid(errors)) }
    }

    fn read_list(&mut self, kind: Kind, list: Vec<Value>, errors: &mut FieldErrors) {
        for (i, value) in list.into_iter().enumerate() {
            let pointer = format!("/{}/{i}", kind.field());
            if let Value::String(name) = &value {
                errors.at(&pointer, "invalid_type", || {
                    message!(
                        "api.name_instead_of_resource",
                        "must be a complete {kind} with a name and a spec, not just the name \
                         {name:?}; to use an existing one, refer to it where it is needed",
                        kind = Message::kind(kind),
                        name
                    )
                });
                continue;
            }
            let draft =
                match read_draft_fully(kind, export::without_default_freeze(value), &pointer) {
                    Ok(draft) => draft,
                    Err(faults) => {
                        for fault in faults {
                            errors.at(&fault.pointer, &fault.code, || fault.to_message());
                        }
                        continue;
                    }
                };
            let resource = ResourceRef { kind, name: draft.name().to_owned() };
            if let Some(first) = self.pointers.insert(resource.clone(), pointer.clone()) {
                errors.of(resource.clone(), |errors| {
                    errors.at(&format!("{pointer}/name"), "duplicate", || {
                        message!(
                            "api.duplicate_resource",
                            "{resource} is already defined at {first}",
                            resource = Message::from(&resource),
                            first
                        )
                    });
                });
            }
            // Of what will not be made, only the faults are of use.
            if errors.is_empty() {
                self.drafts.push(draft);
            }
        }
    }

    /// Takes the drafts out as they may be stored, and says what is wrong with them besides.
    async fn take_prepared(
        &mut self,
        call: &Call,
        state: &State,
    ) -> Answer<(Vec<AnyDraft>, Vec<FieldError>)> {
        let mut errors = FieldErrors::default();
        let mut drafts = std::mem::take(&mut self.drafts);
        if let Some(label) = call.labels()?.first() {
            let seen = scope::seen_config(call.scope(), &state.config);
            self.warnings = label::confine(label, &seen, &mut drafts, &mut errors);
        }
        for draft in &mut drafts {
            scope::check_secrets(call.scope(), &state.config, draft)?;
            state.complete_for_older_nodes(draft);
            // Another team's resource is refused later, and its actions must not show in the plan.
            if scope::sees(call.scope(), &state.config, draft.kind(), draft.name()) {
                draft.keep_actions(&state.config);
            }
            for node in state.omit_dropped_nodes(draft) {
                let (kind, name) = (draft.kind(), draft.name());
                let message = message!(
                    "warning.dropped_node_omitted",
                    "traffic group {name} is applied without node {node}, which was dropped; the node gets \
                     its former place back when it rejoins",
                    name,
                    node
                );
                self.warnings.push(plan::Warning::new("dropped_node_omitted", kind, name, message));
            }
            self.warnings.extend(crate::changes::prepare::skipped(draft));
            prepare(call, &state.config, draft, &mut errors).await?;
        }
        Ok((drafts, errors.into_vec()))
    }

    /// Makes the pointers of a failure lead into the declaration.
    fn locate(&self, mut failure: Failure) -> Failure {
        for error in &mut failure.problem.errors {
            let prefix = error.resource.as_ref().and_then(|resource| self.pointers.get(resource));
            if let Some(prefix) = prefix {
                error.pointer.insert_str(0, prefix);
            }
        }
        if !failure.problem.errors.is_empty() {
            failure.problem.summarize_errors();
        }
        failure
    }
}

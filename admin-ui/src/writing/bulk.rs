//! Changes to many resources at once: previewing, applying and undoing them.
//!
//! Invariant: either exactly the previewed change is applied, or nothing is.

use std::sync::Arc;

use ballast_client::{
    Client, ClientError, HistoryQuery, Method, Request, RestoreOptions, WriteOptions, Written,
};
use ballast_model::api::{ApplyReport, UnconfirmedChange};
use ballast_model::backup::BackupFile;
use ballast_model::history::{HistoryEntry, RollbackRequest};
use ballast_model::plan::PlanAction;
use ballast_model::{Plan, PlanOptions, Problem, ResourceRef};
use leptos::task::spawn_local;
use serde_json::Value;

use super::Writer;
use crate::components::Undo;
use crate::drafts::Drafts;
use crate::editor::forms;
use crate::i18n::{say, tr};
use crate::kind;
use crate::past::{self, Line};
use crate::session::{explain, explain_write, may_be_done};

/// How many history entries are searched for later changes to the same resources. This is the API's maximum page size.
const LATER_MAX_COUNT: u32 = 500;

/// A requested change to many resources.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BulkChange {
    /// Roll `resources` back to their state after the change `to`. An empty list rolls back everything.
    Back { to: u64, resources: Vec<ResourceRef> },
    /// Restore a backup.
    Backup { file: Arc<BackupFile>, options: RestoreOptions },
    /// Apply a configuration file.
    Declaration(Arc<Value>),
    /// Apply the drafts.
    Drafts,
    /// Undo one change.
    Undo { change: u64 },
}

/// The preview of a change.
#[derive(Clone, Debug, Default)]
pub(crate) struct Preview {
    pub(crate) plan: Plan,
    /// The later changes that it would overwrite.
    pub(crate) later: Vec<Line>,
    /// Messages about concurrent changes by other users.
    pub(crate) news: Vec<String>,
    sent: PreparedRequest,
}

/// The request that applies a previewed change.
#[derive(Clone, Debug, Default)]
enum PreparedRequest {
    Backup(Arc<BackupFile>, RestoreOptions),
    Declaration(Arc<Value>),
    #[default]
    Nothing,
    Rollback(RollbackRequest),
}

impl BulkChange {
    /// Whether the change can be narrowed down to one of its resources.
    pub(crate) fn has_parts(&self) -> bool {
        matches!(self, Self::Backup { options, .. } if options.only.is_empty())
    }

    /// Narrows the change down to one resource, if that is possible.
    #[must_use]
    pub(crate) fn only(mut self, resource: ResourceRef) -> Self {
        if let Self::Backup { options, .. } = &mut self {
            (options.only, options.prune) = (vec![resource], false);
        }
        self
    }
}

impl Preview {
    /// Whether it can be applied as a confirmed commit, which rolls back automatically unless it is confirmed.
    pub(crate) fn supports_confirmation(&self) -> bool {
        !matches!(self.sent, PreparedRequest::Backup(..))
    }
}

impl Writer {
    /// Previews `wanted`. Nothing is written.
    pub(crate) async fn preview(
        self,
        wanted: &BulkChange,
        drafts: Drafts,
    ) -> Result<Preview, Problem> {
        let client = self.session.client();
        let found = match wanted {
            BulkChange::Back { to, resources } => {
                rollback(&client, back_to(*to, resources.clone()), Vec::new()).await
            }
            BulkChange::Backup { file, options } => backup(&client, file, options).await,
            BulkChange::Declaration(declaration) => {
                let sent = PreparedRequest::Declaration(Arc::clone(declaration));
                let plan = client.plan(&**declaration, &PlanOptions::default()).await;
                plan.map(|plan| Preview { plan, sent, ..Preview::default() })
            }
            BulkChange::Drafts => return of_drafts(&client, drafts).await,
            BulkChange::Undo { change } => match touched(&client, *change).await {
                Ok((resources, _)) if resources.is_empty() => Ok(Preview::default()),
                Ok((resources, later)) => {
                    rollback(&client, undoing(*change, resources), later).await
                }
                Err(error) => Err(error),
            },
        };
        found.map_err(|error| explain(&error))
    }

    /// Applies a previewed change. With `confirm_within_ms`, it is rolled back unless it is confirmed in that time.
    pub(crate) async fn make(
        self,
        preview: &Preview,
        note: &str,
        (confirm_within_ms, auto_confirm): (Option<u64>, bool),
    ) -> Result<(), Problem> {
        let made =
            send(&self.session.client(), preview, note, (confirm_within_ms, auto_confirm)).await;
        self.live.refresh();
        let made = made.map_err(|error| explain_write(&error))?;
        let (index, changed) = (made.value.index, changed(&preview.plan));
        let count = changed.len();
        // The history can restore the declarative configuration, but not accounts.
        let declared: Vec<_> = changed.into_iter().filter(|it| it.kind.is_declarable()).collect();
        let title = match count {
            1 => tr!("1 resource changed").to_owned(),
            _ => say!("{count} resources changed", count),
        };
        // A rollback with an empty resource list would roll back everything.
        if confirm_within_ms.is_none() && made.value.applied && !declared.is_empty() {
            let undo = self.undo_change(index, declared);
            self.toasts.undoable(title, &made.not_applied, undo);
        } else {
            self.toasts.taken(title, &made.not_applied);
        }
        Ok(())
    }

    /// The changes that are awaiting confirmation.
    pub(crate) async fn unconfirmed(self) -> Result<Vec<UnconfirmedChange>, ClientError> {
        self.session.client().unconfirmed().await
    }

    /// Confirms a change that is awaiting confirmation, or rolls it back immediately.
    pub(crate) async fn decide(self, change: u64, stays: bool) {
        let client = self.session.client();
        let decided = match stays {
            true => client.confirm(change).await.map(|done| done.not_applied),
            false => client.undo(change).await.map(|done| done.not_applied),
        };
        self.live.refresh();
        match decided {
            Ok(not_applied) => {
                let title = match stays {
                    true => say!("Change {change} confirmed", change),
                    false => say!("Change {change} rolled back", change),
                };
                self.toasts.taken(title, &not_applied);
            }
            Err(error) if error.status() == Some(401) => self.session.expired(),
            Err(error) => {
                let title = match stays {
                    true => say!("Could not confirm change {change}", change),
                    false => say!("Could not roll back change {change}", change),
                };
                self.toasts.bad(title, &explain_write(&error));
            }
        }
    }

    /// The undo action for a change to these resources. It fails if they have been changed since.
    pub(super) fn undo_change(self, change: u64, resources: Vec<ResourceRef>) -> Undo {
        Arc::new(move || {
            let resources = resources.clone();
            spawn_local(async move {
                match self.revert_all(change, resources).await {
                    Ok(not_applied) => {
                        let title = say!("Change {change} undone", change);
                        self.toasts.taken(title, &not_applied);
                    }
                    Err(problem) if may_be_done(&problem) => {
                        let title = say!("Change {change} may have been undone", change);
                        self.toasts.bad(title, &problem);
                    }
                    Err(problem) => {
                        let title = say!("Could not undo change {change}", change);
                        self.toasts.bad(title, &problem);
                    }
                }
                self.live.refresh();
            });
        })
    }

    async fn revert_all(
        self,
        change: u64,
        resources: Vec<ResourceRef>,
    ) -> Result<Vec<String>, Problem> {
        let client = self.session.client();
        let recent = recent(&client, change).await.map_err(|error| explain(&error))?;
        if !past::later(&recent, change, &resources).is_empty() {
            let title = tr!("The configuration has changed since then");
            let detail = tr!("Roll it back from the change history.");
            return Err(Problem::new(0, "changed_since", title, detail));
        }
        let newest = recent.first().map_or(change, |entry| entry.index);
        let wanted = undoing(change, resources);
        let options = WriteOptions::new().wait_applied();
        let done = client.roll_back(&wanted, Some(newest), &options).await;
        done.map(|done| done.not_applied).map_err(|error| explain_write(&error))
    }
}

/// The resources that a plan would change.
pub(super) fn changed(plan: &Plan) -> Vec<ResourceRef> {
    let items = plan.items.iter().filter(|item| item.action != PlanAction::Unchanged);
    items.map(|item| item.resource.clone()).collect()
}

/// A rollback, with a default comment in the user's language.
fn back_to(to: u64, resources: Vec<ResourceRef>) -> RollbackRequest {
    let note = Some(say!("Rolled back to change #{to}", to));
    RollbackRequest { to, resources, note }
}

/// The rollback that undoes a change, with a default comment that names it.
fn undoing(change: u64, resources: Vec<ResourceRef>) -> RollbackRequest {
    let note = Some(say!("Reverts change #{change}", change));
    RollbackRequest { to: change.saturating_sub(1), resources, note }
}

/// The latest changes. Those after `change` list all of their resources, although the API truncates long lists.
async fn recent(client: &Client, change: u64) -> Result<Vec<HistoryEntry>, ClientError> {
    let mut query = HistoryQuery::default();
    query.limit = Some(LATER_MAX_COUNT);
    let mut entries = client.history(&query).await?.items;
    let is_truncated = |entry: &&mut HistoryEntry| entry.changed.len() < entry.changed_count;
    for entry in entries.iter_mut().filter(|entry| entry.index > change).filter(is_truncated) {
        // An entry that stays truncated is assumed to conflict.
        if let Ok(detail) = client.change(entry.index).await {
            entry.changed = detail.items.into_iter().map(|item| item.resource).collect();
            entry.changed_count = entry.changed.len();
        }
    }
    Ok(entries)
}

/// The declarative resources that a change touched, and the later changes to the same resources.
async fn touched(
    client: &Client,
    change: u64,
) -> Result<(Vec<ResourceRef>, Vec<Line>), ClientError> {
    let detail = client.change(change).await?;
    let items = detail.items.into_iter().map(|item| item.resource);
    let resources: Vec<_> = items.filter(|it| it.kind.is_declarable()).collect();
    let recent = recent(client, change).await?;
    let later = past::later(&recent, change, &resources).into_iter().map(Line::of_change);
    Ok((resources, later.collect()))
}

async fn rollback(
    client: &Client,
    wanted: RollbackRequest,
    later: Vec<Line>,
) -> Result<Preview, ClientError> {
    let tried = client.roll_back(&wanted, None, &WriteOptions::new().dry_run()).await?;
    let (plan, sent) = (tried.value.plan, PreparedRequest::Rollback(wanted));
    Ok(Preview { plan, later, news: Vec::new(), sent })
}

async fn backup(
    client: &Client,
    file: &Arc<BackupFile>,
    options: &RestoreOptions,
) -> Result<Preview, ClientError> {
    let mut tried = options.clone();
    tried.write.dry_run = true;
    let plan = client.restore_file(file, &tried).await?.value.plan;
    let sent = PreparedRequest::Backup(Arc::clone(file), options.clone());
    Ok(Preview { plan, sent, ..Preview::default() })
}

/// Rebases the drafts on the current configuration, and previews applying them.
async fn of_drafts(client: &Client, drafts: Drafts) -> Result<Preview, Problem> {
    let forms = forms(client).await.map_err(|error| explain(&error))?;
    let (mut all, mut news) = (drafts.all(), Vec::new());
    let begun: Vec<_> =
        all.iter().filter_map(|(it, drafted)| Some((it.clone(), drafted.revision?))).collect();
    for (resource, revision) in begun {
        let newest = match client.get_value(resource.kind, &resource.name).await {
            Ok(newest) if newest.get("revision").and_then(Value::as_u64) == Some(revision) => {
                continue;
            }
            Ok(newest) => Some(newest),
            Err(error) if error.status() == Some(404) => None,
            Err(error) => return Err(explain(&error)),
        };
        let title = kind::title(resource.kind, &resource.name);
        if newest.as_ref().is_some_and(|newest| all.has_conflict(&resource, newest)) {
            let detail = say!(
                "Your draft of {title} conflicts with someone else's changes. Edit the draft and click Save to choose which to keep.",
                title
            );
            return Err(Problem::new(0, "draft_conflict", "", detail.as_str()));
        }
        let is_gone = newest.is_none();
        let both = all.follow(&resource, newest);
        let names = both.iter().filter_map(|it| forms.name_of(resource.kind, it));
        let names = names.collect::<Vec<_>>().join("; ");
        news.push(match (is_gone, names.is_empty()) {
            (true, _) => say!("{title} was deleted by someone else and will be created again", title),
            (false, true) => say!("{title} was changed by someone else; your changes will be merged into the latest version", title),
            (false, false) => say!("{title} was changed by someone else in the same fields; your values are kept: {names}", title, names),
        });
    }
    drafts.replace(all.clone());
    let declaration = all.declaration(forms);
    match client.plan(&declaration, &PlanOptions::default()).await {
        Ok(plan) => {
            news.extend(all.taken(&plan));
            Ok(Preview {
                plan,
                later: Vec::new(),
                news,
                sent: PreparedRequest::Declaration(Arc::new(declaration)),
            })
        }
        Err(error) => {
            let mut problem = explain(&error);
            for fault in &mut problem.errors {
                if let Some((resource, pointer)) = all.locate(&fault.pointer) {
                    (fault.resource, fault.pointer) = (Some(resource.clone()), pointer.to_owned());
                }
            }
            Err(problem)
        }
    }
}

async fn send(
    client: &Client,
    preview: &Preview,
    note: &str,
    (confirm_within_ms, auto_confirm): (Option<u64>, bool),
) -> Result<Written<ApplyReport>, ClientError> {
    let mut options = WriteOptions::new().wait_applied();
    options.auto_confirm = auto_confirm && confirm_within_ms.is_some();
    let note = Some(note.trim()).filter(|note| !note.is_empty());
    let index = preview.plan.index;
    match &preview.sent {
        PreparedRequest::Backup(file, options) => {
            let mut wanted = options.clone();
            wanted.write = WriteOptions::new().wait_applied();
            (wanted.if_index, wanted.note) = (Some(index), note.map(str::to_owned));
            client.restore_file(file, &wanted).await
        }
        PreparedRequest::Declaration(declaration) => {
            let mut pairs = vec![("if_index", index.to_string())];
            pairs.extend(note.map(|note| ("note", note.to_owned())));
            pairs.extend(confirm_within_ms.map(|ms| ("confirm_within_ms", ms.to_string())));
            let request = Request::api(Method::POST, ["apply"]).json(&**declaration)?;
            client.send(&request.options(&options).queries(pairs)).await?.written()
        }
        PreparedRequest::Nothing => {
            let report = ApplyReport { applied: false, index, plan: preview.plan.clone() };
            Ok(Written { value: report, created: false, index, not_applied: Vec::new() })
        }
        PreparedRequest::Rollback(wanted) => {
            let note = note.map(str::to_owned).or_else(|| wanted.note.clone());
            let wanted = RollbackRequest { note, ..wanted.clone() };
            match confirm_within_ms {
                None => client.roll_back(&wanted, Some(index), &options).await,
                Some(ms) => {
                    client.roll_back_provisionally(&wanted, Some(index), &options, ms).await
                }
            }
        }
    }
}

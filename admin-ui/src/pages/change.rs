//! A dialog for a single edit of a resource, such as new weights. It previews the effects before saving.
//!
//! Invariant: the edit is applied to the latest revision, so concurrent changes by other users are preserved.

mod quick;

use std::sync::Arc;

use ballast_model::{FieldError, Kind, Problem};
use gloo_timers::callback::Timeout;
use gloo_timers::future::TimeoutFuture;
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use crate::certificate::upload::explained;
use crate::components::{Button, Concerns, Dialog, Failure, Look};
use crate::document::merging::{ListChoices, Rebased};
use crate::document::remove_member_states;
use crate::i18n::{self, tr};
use crate::impact::Impact;
use crate::pasted::server_at;
use crate::session::{Session, explain, may_be_done};
use crate::writing::Writer;

pub(crate) use quick::QuickChange;

/// Debounce delay between the last keystroke and the dry run, in ms.
const DEBOUNCE_MS: u32 = 300;
/// How long a new warning blocks saving, in ms, so that a double click can't skip it.
const WARNING_DELAY_MS: u32 = 1_000;
/// Maximum number of save attempts when other users change the same resource concurrently.
const TRY_MAX_COUNT: usize = 5;

/// Edits a document, and returns false if there is nothing to change. Runs again when a signal that it reads changes.
pub(crate) type Edit = Arc<dyn Fn(&mut Value) -> bool + Send + Sync>;

/// The state of the dialog.
#[derive(Clone, Copy)]
struct EditState {
    kind: Kind,
    name: StoredValue<String>,
    edit: StoredValue<Edit>,
    open: RwSignal<bool>,
    /// The resource as it was when the dialog opened.
    base: RwSignal<Option<Value>>,
    /// The validation errors, as display text.
    faults: RwSignal<Vec<String>>,
    impact: RwSignal<Impact>,
    /// The document that `impact` was computed for.
    planned: RwSignal<Option<Value>>,
    problem: RwSignal<Option<Problem>>,
    busy: RwSignal<bool>,
    /// Whether the user submitted the form before the resource had loaded.
    is_save_queued: StoredValue<bool>,
    saved: Option<Callback<()>>,
    session: Session,
    writer: Writer,
}

impl EditState {
    /// Loads the resource each time the dialog opens, and dry-runs the edit whenever typing pauses.
    fn follow(self) {
        Effect::new(move |_| {
            self.base.set(None);
            self.problem.set(None);
            self.is_save_queued.set_value(false);
            if self.open.get() {
                spawn_local(async move {
                    match self.load_latest().await {
                        Ok(document) => {
                            self.base.try_set(Some(document));
                            if self.is_save_queued.try_get_value() == Some(true) {
                                self.is_save_queued.set_value(false);
                                self.save();
                            }
                        }
                        Err(problem) => {
                            self.problem.try_set(Some(problem));
                        }
                    }
                });
            }
        });
        let pause = StoredValue::new_local(None::<Timeout>);
        Effect::new(move |_| {
            pause.set_value(None);
            self.impact.set(Impact::default());
            self.faults.set(Vec::new());
            let Some(mut document) = self.base.get() else { return };
            if self.edit.get_value()(&mut document) {
                let ask = move || spawn_local(self.plan(document));
                pause.set_value(Some(Timeout::new(DEBOUNCE_MS, ask)));
            }
        });
    }

    async fn load_latest(self) -> Result<Value, Problem> {
        let Some(name) = self.name.try_get_value() else { return Ok(Value::Null) };
        let read = self.session.client().get_value(self.kind, &name).await;
        let mut document = read.map_err(|error| explain(&error))?;
        // The members' admin states are not part of the edit.
        remove_member_states(&mut document);
        Ok(document)
    }

    /// The document with the current edit applied, or `None` if the edit changes nothing.
    fn changed(self) -> Option<Value> {
        let mut document = self.base.try_get_untracked().flatten()?;
        let is_change = self.edit.try_with_value(|edit| untrack(|| edit(&mut document)))?;
        is_change.then_some(document)
    }

    async fn plan(self, document: Value) {
        let planned = self.writer.plan(self.kind, &document).await;
        // The input may have changed during the request.
        if self.changed().as_ref() != Some(&document) {
            return;
        }
        match planned {
            Ok(impact) => {
                self.impact.set(impact);
                self.planned.set(Some(document));
            }
            Err(problem) => self.refused(&document, problem),
        }
    }

    fn refused(self, document: &Value, problem: Problem) {
        let text = |fault: &FieldError| {
            let message = explained(fault).unwrap_or_else(|| i18n::fault(fault));
            match server_at(document, &fault.pointer) {
                Some(server) => format!("{server}: {message}"),
                None => message,
            }
        };
        let faults: Vec<_> = problem.errors.iter().map(text).collect();
        if faults.is_empty() {
            self.problem.try_set(Some(problem));
        } else {
            self.faults.try_set(faults);
        }
    }

    fn save(self) {
        if self.busy.get_untracked() {
            return;
        }
        // Save once the resource has loaded. If loading fails, the dialog shows the error.
        if self.base.with_untracked(Option::is_none) {
            return self.is_save_queued.set_value(true);
        }
        self.problem.set(None);
        let Some(document) = self.changed() else {
            let text = tr!("No changes to save.");
            return self.faults.set(vec![text.to_owned()]);
        };
        self.busy.set(true);
        spawn_local(async move {
            if self.may_save(document).await {
                self.apply().await;
            }
            self.busy.try_set(false);
        });
    }

    /// Whether saving may proceed: the user has seen the dry run, or it finds no errors and no risk to traffic.
    async fn may_save(self, document: Value) -> bool {
        let is_known = |planned: &Option<Value>| planned.as_ref() == Some(&document);
        if self.planned.try_with_untracked(is_known) == Some(true) {
            return true;
        }
        self.plan(document).await;
        let is_grave = self.impact.try_with_untracked(Impact::is_grave);
        if is_grave == Some(true) {
            TimeoutFuture::new(WARNING_DELAY_MS).await;
        }
        is_grave == Some(false) && self.faults.try_with_untracked(Vec::is_empty) == Some(true)
    }

    /// Whether the edit would overwrite a change that someone else made after the dialog opened.
    fn overwrites(self, latest: &Value) -> bool {
        self.base.try_get_untracked().flatten().zip(self.changed()).is_some_and(|(base, mine)| {
            let rebased = Rebased::new(self.kind, [&base, &mine, latest], &ListChoices::new());
            !rebased.is_resolved || !rebased.both.is_empty()
        })
    }

    async fn apply(self) {
        for left in (0..TRY_MAX_COUNT).rev() {
            let mut document = match self.load_latest().await {
                Ok(document) => document,
                Err(problem) => return self.refused(&Value::Null, problem),
            };
            if self.overwrites(&document) {
                let text = tr!(
                    "Someone else has just changed the same setting. Check the dialog again, and then save."
                );
                self.problem.try_set(Some(Problem::new(0, "changed_since", "", text)));
                self.base.try_set(Some(document));
                return;
            }
            let revision = document.get("revision").and_then(Value::as_u64);
            let is_change = self.edit.try_with_value(|edit| untrack(|| edit(&mut document)));
            if is_change != Some(true) {
                return;
            }
            match self.writer.put(self.kind, &document, revision).await {
                Ok(_) => {
                    self.open.try_set(false);
                    if let Some(saved) = self.saved {
                        saved.try_run(());
                    }
                    return;
                }
                Err(problem) if problem.status == 401 => return self.session.expired(),
                Err(problem) if problem.code == "revision_mismatch" && left > 0 => {}
                Err(problem) => return self.refused(&document, problem),
            }
        }
    }
}

/// The edit dialog. Shown while `open` is true.
#[component]
pub(crate) fn ChangeDialog(
    kind: Kind,
    #[prop(into)] name: String,
    #[prop(into)] title: Signal<String>,
    open: RwSignal<bool>,
    edit: Edit,
    /// The label of the submit button. Defaults to "Save".
    #[prop(optional)]
    text: Option<&'static str>,
    /// Called after a successful save.
    #[prop(optional)]
    saved: Option<Callback<()>>,
    /// Disables saving, for example until the user confirms a warning.
    #[prop(optional, into)]
    is_blocked: Signal<bool>,
    children: ChildrenFn,
) -> impl IntoView {
    let change = EditState {
        kind,
        name: StoredValue::new(name),
        edit: StoredValue::new(edit),
        open,
        base: RwSignal::new(None),
        faults: RwSignal::new(Vec::new()),
        impact: RwSignal::new(Impact::default()),
        planned: RwSignal::new(None),
        problem: RwSignal::new(None),
        busy: RwSignal::new(false),
        is_save_queued: StoredValue::new(false),
        saved,
        session: Session::here(),
        writer: Writer::here(),
    };
    change.follow();
    let dismiss = Callback::new(move |()| open.set(false));
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        change.save();
    };
    let is_grave = Memo::new(move |_| change.impact.with(Impact::is_grave));
    let button = move || {
        let look = if is_grave.get() { Look::Danger } else { Look::Primary };
        let text = text.unwrap_or(tr!("Save"));
        view! { <Button look text submit=true busy=change.busy disabled=is_blocked /> }
    };
    let children = StoredValue::new(children);
    view! {
        <Dialog title open dismiss>
            <form class="stack" novalidate=true on:submit=submit>
                {children.read_value()()}
                {move || faults(&change.faults.read())}
                <Concerns impact=change.impact />
                {move || refusal(change)}
                <div class="dialog-foot">
                    <Button text=tr!("Cancel") press=dismiss />
                    {button}
                </div>
            </form>
        </Dialog>
    }
}

fn faults(faults: &[String]) -> Option<AnyView> {
    let lines: Vec<_> = faults.iter().map(|fault| view! { <li>{fault.clone()}</li> }).collect();
    (!lines.is_empty())
        .then(|| view! { <div role="alert"><ul class="unplaced">{lines}</ul></div> }.into_any())
}

fn refusal(change: EditState) -> Option<AnyView> {
    let problem = change.problem.get()?;
    let title = match may_be_done(&problem) {
        true => tr!("Your changes may have been saved"),
        false => tr!("Could not save"),
    };
    Some(view! { <Failure title problem /> }.into_any())
}

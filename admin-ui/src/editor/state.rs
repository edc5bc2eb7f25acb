//! The state of a resource in the editor: the input, its validation errors, and the impact of saving it.
//!
//! Invariant: input is kept until the user saves or discards it.

mod merging;
mod rule_edits;

use std::collections::BTreeSet;
use std::sync::Arc;

use ballast_model::{FieldError, Kind, Problem, ResourceRef};
use gloo_timers::callback::Timeout;
use gloo_timers::future::TimeoutFuture;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::{Value, json};
use web_sys::{ScrollIntoViewOptions, ScrollLogicalPosition};

use super::{Editor, Subject};
use crate::components::{Toasts, focus_first_fault};
use crate::document::{self, messages_at};
use crate::drafts::ResourceDraft;
use crate::format::sentence;
use crate::forms::rules::history::History;
use crate::forms::{Forms, rules};
use crate::i18n::{self, say, tr};
use crate::impact::Impact;
use crate::index::reference;
use crate::kind;
use crate::session::Session;
use crate::writing::Writer;

pub(super) use merging::{Merged, Newest};

/// How long typing must pause before the document is sent for a dry run, in ms.
const PAUSE_MS: u32 = 500;
/// How long a warning is shown before it can be overridden, in ms. This keeps a double click from overriding it.
const WARNED_MIN_MS: u32 = 1_000;

/// The editor's state; cheap to copy.
#[derive(Clone, Copy)]
pub(super) struct FormState {
    pub(super) forms: &'static Forms,
    pub(super) kind: Kind,
    pub(super) editor: Editor,
    toasts: Toasts,
    writer: Writer,
    session: Session,
    pub(super) document: RwSignal<Value>,
    /// The document as it was when the editor opened.
    initial: RwSignal<Value>,
    /// The version that the document is based on.
    pub(super) base: RwSignal<Value>,
    /// The revision of `base`, or `None` if the resource does not exist.
    pub(super) revision: RwSignal<Option<u64>>,
    /// The draft that the document was loaded from.
    draft: StoredValue<Option<ResourceRef>>,
    /// Errors from client-side validation.
    faults: Memo<Vec<FieldError>>,
    /// Additional errors that the API reported.
    pub(super) api_errors: RwSignal<Vec<FieldError>>,
    /// The fields that the user has edited. Other fields show no errors until the first attempt to save.
    touched: RwSignal<BTreeSet<String>>,
    /// Whether the user has tried to save. From then on, all errors are shown.
    pub(super) is_tried: RwSignal<bool>,
    pub(super) impact: RwSignal<Impact>,
    /// The document that `impact` was computed for.
    planned: RwSignal<Option<Value>>,
    pub(super) problem: RwSignal<Option<Problem>>,
    pub(super) merged: RwSignal<Option<Merged>>,
    pub(super) busy: RwSignal<bool>,
    /// The pointer to the only list entry that the form shows. A merge can move it.
    pub(super) entry: RwSignal<Option<String>>,
    /// The position of the policy rule that is being edited.
    pub(super) open_rule: RwSignal<Option<usize>>,
    /// What is typed as that rule's new position, until it is applied.
    pub(super) typed_position: RwSignal<Option<String>>,
    /// Incremented whenever rules change position, so that a rule's form is rebuilt.
    pub(super) arrangement: RwSignal<usize>,
    /// The position of the rule that is being dragged, and the position that it is over.
    pub(super) drag: RwSignal<Option<(usize, usize)>>,
    history: RwSignal<History>,
    /// A newer version, while the user resolves its conflicts. Until then `revision` stays, so nothing can overwrite it.
    pub(super) conflicting: RwSignal<Option<Newest>>,
}

impl FormState {
    /// Creates the form state for a loaded document.
    pub(super) fn new(editor: Editor, kind: Kind, subject: Subject) -> Self {
        let Subject { forms, document, base, revision, draft } = subject;
        let initial = RwSignal::new(document.clone());
        let document = RwSignal::new(document);
        let state = Self {
            forms,
            kind,
            editor,
            toasts: Toasts::here(),
            writer: Writer::here(),
            session: Session::here(),
            document,
            initial,
            base: RwSignal::new(base),
            revision: RwSignal::new(revision),
            draft: StoredValue::new(draft),
            faults: Memo::new(move |_| document.with(|it| document::faults(forms, kind, it))),
            api_errors: RwSignal::new(Vec::new()),
            touched: RwSignal::new(BTreeSet::new()),
            is_tried: RwSignal::new(false),
            impact: RwSignal::new(Impact::default()),
            planned: RwSignal::new(None),
            problem: RwSignal::new(None),
            merged: RwSignal::new(None),
            busy: RwSignal::new(false),
            entry: RwSignal::new(None),
            open_rule: RwSignal::new(None),
            typed_position: RwSignal::new(None),
            arrangement: RwSignal::new(0),
            drag: RwSignal::new(None),
            history: RwSignal::new(History::default()),
            conflicting: RwSignal::new(None),
        };
        state.plan_when_idle();
        let closing = window_event_listener(leptos::ev::beforeunload, move |event| {
            if untrack(|| state.is_changed()) {
                event.prevent_default();
            }
        });
        on_cleanup(move || closing.remove());
        state
    }

    /// Starts over with another version of the resource.
    pub(super) fn reset(self, subject: Subject) {
        let Subject { document, base, revision, draft, .. } = subject;
        self.forget_positions();
        self.initial.set(document.clone());
        self.document.set(document);
        self.base.set(base);
        self.revision.set(revision);
        self.draft.set_value(draft);
        self.api_errors.set(Vec::new());
        self.touched.set(BTreeSet::new());
        self.is_tried.set(false);
        self.impact.set(Impact::default());
        self.planned.set(None);
        self.problem.set(None);
        self.merged.set(None);
    }

    /// Starts over with a version that is stored in the cluster.
    fn reset_to(self, mut stored: Value) {
        document::write(&mut stored, "/warnings", None);
        let revision = stored.get("revision").and_then(Value::as_u64);
        let (forms, document) = (self.forms, stored.clone());
        self.reset(Subject { forms, document, base: stored, revision, draft: None });
    }

    /// Whether the form already shows exactly this version.
    pub(super) fn shows(self, subject: &Subject) -> bool {
        self.document.with_untracked(|it| *it == subject.document)
            && self.base.with_untracked(|it| *it == subject.base)
            && self.draft.with_value(|it| *it == subject.draft)
    }

    /// Discards all changes, including the draft, and offers to bring them back as the draft of `resource`.
    pub(super) fn discard(self, resource: ResourceRef) {
        let (drafts, drafted) = (self.editor.drafts, self.drafted());
        if let Some(draft) = self.draft.get_value() {
            drafts.remove(&draft);
        }
        self.reset_to(self.base.get_untracked());
        let undo = move || drafts.put(resource.clone(), None, drafted.clone());
        self.toasts.undoable(tr!("Changes discarded"), &[], Arc::new(undo));
    }

    /// Whether the document differs from the stored version, by edits or as a draft.
    pub(super) fn is_unsaved(self) -> bool {
        self.document.with(|document| self.base.with(|base| document != base))
            || self.has_typed_position()
    }

    /// The positions of the policy rules that have errors.
    pub(super) fn faulty_rules(self) -> BTreeSet<usize> {
        let positions = |faults: &Vec<FieldError>| -> BTreeSet<usize> {
            faults.iter().filter_map(|fault| rules::position(&fault.pointer)).collect()
        };
        &self.faults.with(positions) | &self.api_errors.with(positions)
    }

    /// Moves the focus to the first error, after opening the policy rule that has it.
    fn show_faults(self) {
        // The form may have been closed during a request.
        let Some(open) = self.open_rule.try_get_untracked() else { return };
        let faulty = untrack(|| self.faulty_rules());
        let stays = untrack(|| self.has_typed_position());
        if !faulty.is_empty() && !stays && !open.is_some_and(|open| faulty.contains(&open)) {
            self.open_rule.set(faulty.first().copied());
        }
        focus_first_fault();
        // Focusing does not scroll to an input that the footer covers.
        request_animation_frame(|| {
            // The faulty line of a script precedes its input, so it is found first.
            let selector =
                ".lua-frame:focus-within .faulty, :is([aria-invalid=true], .fault):focus";
            if let Some(focused) = document().query_selector(selector).ok().flatten() {
                let options = ScrollIntoViewOptions::new();
                options.set_block(ScrollLogicalPosition::Center);
                focused.scroll_into_view_with_scroll_into_view_options(&options);
            }
        });
    }

    /// Whether closing the form would lose edits.
    pub(super) fn is_changed(self) -> bool {
        self.document.with(|document| self.initial.with(|initial| document != initial))
            || self.has_typed_position()
    }

    /// Reads the value at a pointer.
    pub(super) fn read<T>(self, at: Signal<String>, read: impl FnOnce(Option<&Value>) -> T) -> T {
        let at = at.get();
        self.document.with(|document| read(document.pointer(&at)))
    }

    /// Writes the value at a pointer. `None` removes it.
    pub(super) fn write(self, at: Signal<String>, value: Option<Value>) {
        let at = at.get_untracked();
        self.forget_faults(&at);
        self.change(&at, true, |document| document::write(document, &at, value));
        self.touched.update(|touched| {
            touched.insert(at);
        });
    }

    /// Edits the list at a pointer. Its API errors are cleared, because they refer to positions that may change.
    pub(super) fn edit_list(self, at: Signal<String>, edit: impl FnOnce(&mut Vec<Value>)) {
        let at = at.get_untracked();
        self.forget_faults(&at);
        self.change(&at, false, |document| document::edit_list(document, &at, edit));
    }

    fn forget_faults(self, at: &str) {
        self.api_errors.maybe_update(|api_errors| {
            let count = api_errors.len();
            api_errors.retain(|fault| !is_within(&fault.pointer, at));
            api_errors.len() != count
        });
    }

    /// The error message for a pointer. With `below`, it includes the errors of nested fields.
    pub(super) fn error(self, at: Signal<String>, below: bool) -> Signal<Option<String>> {
        Signal::derive(move || {
            let at = at.get();
            if !self.is_tried.get() && !self.touched.with(|touched| touched.contains(&at)) {
                return None;
            }
            let say = |faults: &Vec<FieldError>| match below {
                true => all_within(faults, &at),
                false => messages_at(faults, &at),
            };
            self.faults.with(say).or_else(|| self.api_errors.with(say))
        })
    }

    /// Whether there is an error at or below a pointer, so that a collapsed section must open.
    pub(super) fn has_fault_within(self, at: &str) -> bool {
        let is_there =
            |faults: &Vec<FieldError>| faults.iter().any(|it| is_within(&it.pointer, at));
        self.is_tried.get() && (self.faults.with(is_there) || self.api_errors.with(is_there))
    }

    /// Requests a dry run whenever typing pauses. Users are only validated on save, because hashing a password is
    /// expensive.
    fn plan_when_idle(self) {
        let pause = StoredValue::new_local(None::<Timeout>);
        Effect::new(move |_| {
            self.document.track();
            pause.set_value(None);
            if self.kind != Kind::User && untrack(|| self.is_changed()) {
                let ask = move || spawn_local(async move { drop(self.plan().await) });
                pause.set_value(Some(Timeout::new(PAUSE_MS, ask)));
            }
        });
    }

    /// The impact of saving. `None` if it cannot be determined, for example because some fields have errors.
    async fn plan(self) -> Option<Impact> {
        let document = self.document.try_get_untracked()?;
        if self.faults.try_with_untracked(|faults| !faults.is_empty())? {
            return None;
        }
        let is_planned = || self.planned.with_untracked(|it| it.as_ref() == Some(&document));
        if is_planned() {
            return Some(self.impact.get_untracked());
        }
        let sent = document::outgoing(self.forms, self.kind, &document);
        let planned = self.writer.plan(self.kind, &sent).await;
        // The form may have been closed or edited during the request.
        if self.document.try_with_untracked(|now| *now != document)? {
            return None;
        }
        // Another dry run may have finished first, and its impact may have gained a health check's warning since.
        if is_planned() {
            return Some(self.impact.get_untracked());
        }
        match planned {
            Ok(impact) => {
                self.api_errors.set(Vec::new());
                self.impact.set(impact.clone());
                self.planned.set(Some(document));
                Some(impact)
            }
            Err(mut problem) => {
                problem.errors.retain(|fault| !self.is_drafted(fault, &document));
                self.impact.set(Impact::default());
                self.api_errors.set(problem.errors);
                None
            }
        }
    }

    /// Whether all members of a pool fail a health check that the planned document brings. If so, that joins the impact.
    async fn fails_members(self) -> Option<bool> {
        let (document, stored) =
            (self.planned.try_get_untracked()??, self.base.try_get_untracked()?);
        let [stored, sent] =
            [stored, document].map(|it| document::outgoing(self.forms, self.kind, &it));
        let warning = self.writer.try_checks(self.kind, &stored, &sent).await?;
        self.impact.try_update(|impact| impact.concerns.insert(0, warning))?;
        Some(true)
    }

    /// Whether the error is only a reference to a resource that is still a draft.
    fn is_drafted(self, fault: &FieldError, document: &Value) -> bool {
        let name = document.pointer(&fault.pointer).and_then(Value::as_str);
        fault.code == "unknown_reference"
            && name.is_some_and(|name| self.editor.drafts.has_name(name))
    }

    /// Keeps the document as a draft instead of saving it, to be applied together with other drafts.
    pub(super) fn keep_as_draft(self) {
        if self.busy.get_untracked() {
            return;
        }
        self.is_tried.set(true);
        let is_faulty = |faults: &Vec<FieldError>| !faults.is_empty();
        if !self.apply_position()
            || self.faults.with_untracked(is_faulty)
            || self.api_errors.with_untracked(is_faulty)
        {
            return self.show_faults();
        }
        let document = self.document.get_untracked();
        let name = document.get("name").and_then(Value::as_str).unwrap_or_default();
        let (resource, before) = (reference(self.kind, name), self.draft.get_value());
        let is_renamed = before.as_ref() != Some(&resource);
        if is_renamed && self.editor.drafts.find(&resource).is_some() {
            self.api_errors.set(vec![name_taken(&document)]);
            return self.show_faults();
        }
        self.store_draft(resource);
        self.editor.opened.set(None);
    }

    /// Stores the document as the draft of `resource`, valid or not, and says so.
    pub(super) fn store_draft(self, resource: ResourceRef) {
        let title = sentence(&kind::title(self.kind, &resource.name));
        self.toasts.good(say!("{title} kept as a draft until you reload or close this tab", title));
        self.hand_over(resource);
    }

    /// Stores the draft without a notification, for another form to continue with.
    pub(super) fn hand_over(self, resource: ResourceRef) {
        self.apply_position();
        self.close_rule();
        let (drafted, before) = (self.drafted(), self.draft.get_value());
        self.initial.set(drafted.document.clone());
        self.draft.set_value(Some(resource.clone()));
        self.editor.drafts.put(resource, before.as_ref(), drafted);
    }

    fn drafted(self) -> ResourceDraft {
        let (document, revision) = (self.document.get_untracked(), self.revision.get_untracked());
        // A new resource has no base version that others could change.
        let base = revision.map(|_| self.base.get_untracked()).unwrap_or_default();
        ResourceDraft { document, base, revision }
    }

    /// Whether a critical warning is shown for the current document.
    pub(super) fn is_warned(self) -> bool {
        let is_planned = self
            .planned
            .with(|planned| self.document.with(|document| planned.as_ref() == Some(document)));
        is_planned && self.impact.with(Impact::is_grave)
    }

    /// Saves the document, unless that would cause an outage and the user has not been warned yet.
    pub(super) fn save(self) {
        if self.busy.get_untracked() || self.conflicting.with_untracked(Option::is_some) {
            return;
        }
        self.is_tried.set(true);
        self.problem.set(None);
        self.merged.set(None);
        if !self.apply_position() || self.faults.with_untracked(|faults| !faults.is_empty()) {
            return self.show_faults();
        }
        let is_warned = untrack(|| self.is_warned());
        self.busy.set(true);
        spawn_local(async move {
            if !is_warned && self.kind.is_declarable() {
                let is_grave = self.plan().await.is_some_and(|impact| impact.is_grave())
                    || self.fails_members().await == Some(true);
                let is_faulty =
                    self.api_errors.try_with_untracked(|api_errors| !api_errors.is_empty());
                if is_grave {
                    TimeoutFuture::new(WARNED_MIN_MS).await;
                }
                if is_grave || is_faulty == Some(true) {
                    self.busy.try_set(false);
                    return self.show_faults();
                }
            }
            self.put().await;
            self.busy.try_set(false);
        });
    }

    async fn put(self) {
        let Some(document) = self.document.try_get_untracked() else { return };
        let draft = self.draft.get_value();
        let sent = document::outgoing(self.forms, self.kind, &document);
        let is_planned = self.planned.with_untracked(|it| it.as_ref() == Some(&document));
        let impact = is_planned.then(|| self.impact.get_untracked());
        match self.writer.put(self.kind, &sent, self.revision.get_untracked()).await {
            // The dialog may be showing another form by now.
            Ok(written) => {
                self.repeat_warnings(impact.as_ref(), &written);
                if let Some(draft) = draft {
                    self.editor.drafts.remove(&draft);
                }
                let is_open = self.document.try_with_untracked(|_| ()).is_some();
                self.editor.saved(&written, is_open);
                let is_current = self.document.try_with_untracked(|now| *now == document);
                match is_current.filter(|_| self.editor.is_inline) {
                    Some(true) => self.reset_to(written),
                    // Edits made during the request continue from the saved version.
                    Some(false) => {
                        self.revision.set(written.get("revision").and_then(Value::as_u64));
                        self.initial.set(document.clone());
                        self.base.set(document);
                        self.draft.set_value(None);
                    }
                    None => {}
                }
            }
            Err(problem) if problem.status == 401 => self.session.expired(),
            Err(problem) if problem.code == "revision_mismatch" => self.take_newest().await,
            Err(problem) if problem.code == "already_exists" => {
                self.api_errors.try_set(vec![name_taken(&document)]);
                self.show_faults();
            }
            Err(problem) if problem.errors.is_empty() => {
                self.problem.try_set(Some(problem));
            }
            Err(problem) => {
                self.api_errors.try_set(problem.errors);
                self.show_faults();
            }
        }
    }

    /// Shows the warnings about rules: those of the plan, or else those of the response.
    fn repeat_warnings(self, impact: Option<&Impact>, written: &Value) {
        let warnings: Vec<String> = match impact {
            Some(impact) => impact.about_rules().map(i18n::sentence).collect(),
            None if !matches!(self.kind, Kind::Policy | Kind::VirtualServer) => return,
            None => {
                let texts = written["warnings"].as_array().into_iter().flatten();
                texts.filter_map(Value::as_str).map(str::to_owned).collect()
            }
        };
        self.toasts.warn(warnings);
    }
}

fn name_taken(document: &Value) -> FieldError {
    let name = document.get("name").unwrap_or(&json!("")).as_str().unwrap_or_default().to_owned();
    FieldError {
        pointer: "/name".to_owned(),
        code: "already_exists".to_owned(),
        message: say!("{name} already exists", name),
        message_key: None,
        resource: None,
    }
}

fn is_within(pointer: &str, place: &str) -> bool {
    pointer.strip_prefix(place).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Joins the messages of all errors at or below a pointer. List entries are numbered from 1.
fn all_within(faults: &[FieldError], at: &str) -> Option<String> {
    let within = faults.iter().filter(|fault| is_within(&fault.pointer, at));
    let messages: Vec<String> = within
        .map(|fault| {
            let message = i18n::fault(fault);
            let entry = fault.pointer[at.len()..].split('/').nth(1);
            match entry.and_then(|entry| entry.parse::<usize>().ok()) {
                Some(index) => {
                    let number = index + 1;
                    say!("Entry {number}: {message}", number, message)
                }
                None => message,
            }
        })
        .collect();
    (!messages.is_empty()).then(|| messages.join("; "))
}

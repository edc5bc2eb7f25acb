//! The editor's dialogs: the form, the confirmation before discarding changes, and a new token's secret.

use ballast_model::{FieldError, Kind};
use leptos::ev::{KeyboardEvent, SubmitEvent};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::conflicts::{changed_by, conflict_dialog};
use super::delete_dialog::DeleteDialog;
use super::fields::fields;
use super::policy::InlineRules;
use super::script_test;
use super::settings::InlineSettings;
use super::state::{FormState, Merged};
use super::{Content, Editor, Entry, FormRequest, Subject};
use crate::components::{Button, Concerns, Copyable, Dialog, Failure, Icon, Loading, Look, Symbol};
use crate::document::merging::rule_lists;
use crate::forms::ENVELOPE;
use crate::i18n::{self, say, tr};
use crate::parts::{Deferred, LazyView, Tool};
use crate::session::may_be_done;

/// Renders all of the editor's dialogs. Every page has exactly one instance.
#[component]
pub(crate) fn EditorDialogs() -> impl IntoView {
    let editor = Editor::here();
    // The upper dialog comes first: the search for an invalid input stops at the first match.
    view! {
        {editor.related.get_value().map(|editor| view! { <FormDialog editor /> })}
        <FormDialog editor />
        <DeleteDialog editor />
        <SecretDialog editor />
    }
}

#[component]
fn FormDialog(editor: Editor) -> impl IntoView {
    let open = Memo::new(move |_| editor.opened.with(Option::is_some));
    let title = Signal::derive(move || {
        editor.opened.with(|it| it.as_ref().map(|it| it.title.clone())).unwrap_or_default()
    });
    let dismiss = Callback::new(move |()| editor.leave());
    let content = move || {
        let opened = editor.opened.get()?;
        Some(view! { <Deferred piece=LazyView::Tool(Tool::Form(opened)) /> })
    };
    view! {
        <Dialog title open dismiss wide=true>
            {content}
        </Dialog>
        <DiscardDialog editor />
    }
}

/// Loads the document, then shows its form.
#[component]
pub(crate) fn Form(opened: FormRequest) -> impl IntoView {
    let FormRequest { kind, origin, editor, entry, .. } = opened;
    let content = RwSignal::new(Content::Loading);
    spawn_local(async move {
        let read = editor.content(kind, origin).await;
        // The form may have been closed during the request.
        content.try_set(read);
    });
    move || match content.get() {
        Content::Loading => view! { <Loading /> }.into_any(),
        Content::Failed(problem) => {
            view! { <Failure title=tr!("Could not open the editor") problem /> }.into_any()
        }
        Content::Ready(subject) if editor.is_inline && kind == Kind::Policy => {
            view! { <InlineRules editor subject /> }.into_any()
        }
        Content::Ready(subject) if editor.is_inline => {
            view! { <InlineSettings editor kind subject /> }.into_any()
        }
        Content::Ready(subject) => {
            view! { <Fields editor kind subject entry=entry.clone() /> }.into_any()
        }
    }
}

#[component]
fn Fields(editor: Editor, kind: Kind, subject: Subject, entry: Option<Entry>) -> impl IntoView {
    let (forms, mut subject) = (subject.forms, subject);
    let entry = entry.and_then(|entry| entry.locate(forms, &mut subject.document));
    let state = FormState::new(editor, kind, subject);
    editor.form.set_value(Some(state));
    on_cleanup(move || {
        editor.form.try_set_value(None);
    });
    let save = move |event: SubmitEvent| {
        event.prevent_default();
        state.save();
    };
    let on_key = move |event: KeyboardEvent| save_by_key(state, &event);
    let (whole, spec) = (Signal::derive(String::new), Signal::derive(|| "/spec".to_owned()));
    let fields = match entry {
        Some((own, pointer)) => {
            super::entry::follow_name(state.document, &pointer);
            state.entry.set(Some(pointer));
            fields(state, &[(own, Signal::derive(move || state.entry.get().unwrap_or_default()))])
        }
        None => fields(state, &[(forms.fields(ENVELOPE), whole), (forms.spec(kind), spec)]),
    };
    view! {
        <form class="editor" novalidate=true on:submit=save on:keydown=on_key>
            {if kind == Kind::Script { script_test::beside(state, fields) } else { fields }}
            {foot(state, view! { <Button text=tr!("Cancel") press=move || editor.leave() /> }.into_any())}
        </form>
        {(!rule_lists(kind).is_empty()).then(|| conflict_dialog(state))}
    }
}

/// Saves on Ctrl-S or Ctrl-Enter.
pub(super) fn save_by_key(state: FormState, event: &KeyboardEvent) {
    if is_shortcut(event, "s") || is_shortcut(event, "Enter") {
        event.prevent_default();
        // A key that is held down must not confirm a warning or a merge.
        if !event.repeat() && (!state.editor.is_inline || untrack(|| state.is_unsaved())) {
            state.save();
        }
    }
}

/// Whether this is `key` with Ctrl or Command alone.
pub(super) fn is_shortcut(event: &KeyboardEvent, key: &str) -> bool {
    (event.ctrl_key() || event.meta_key())
        && !event.alt_key()
        && !event.shift_key()
        && event.key().eq_ignore_ascii_case(key)
}

/// The impact of the change, any errors, and the buttons that save it, after `cancel`.
pub(super) fn foot(state: FormState, cancel: AnyView) -> AnyView {
    let is_warned = Memo::new(move |_| state.is_warned());
    let button = move || {
        let (look, text) = match is_warned.get() {
            true => (Look::Danger, tr!("Save anyway")),
            false => (Look::Primary, tr!("Save")),
        };
        // On a page there is no form to submit, so Enter in an input applies nothing.
        if state.editor.is_inline {
            view! { <Button look text busy=state.busy press=move || state.save() /> }.into_any()
        } else {
            view! { <Button look text submit=true busy=state.busy /> }.into_any()
        }
    };
    // The form below a related resource can't be saved until that resource exists.
    let is_related = state.editor.related.with_value(Option::is_none);
    let draft = (state.kind.is_declarable() && !is_related).then(|| {
        view! { <Button text=tr!("Keep as draft") press=move || state.keep_as_draft() /> }
    });
    view! {
        <div class="editor-foot">
            {move || merged(state)}
            {move || elsewhere(state)}
            <Concerns impact=state.impact />
            {move || refusal(state)}
            <div class="dialog-foot">{cancel} {draft} {button}</div>
        </div>
    }
    .into_any()
}

/// The notice about the result of merging with someone else's changes.
fn merged(state: FormState) -> Option<AnyView> {
    let Merged::Over { author, both, rule_changes, renamed } = state.merged.get()? else {
        return Some(notice("notice warning", view! { <p>{tr!("Someone else deleted this resource while you were editing. Saving will create it again.")}</p> }.into_any()));
    };
    let mut lines = Vec::new();
    if !rule_changes.is_empty() {
        let changes = rule_changes.join(" · ");
        lines.push(say!("Their changes to rules: {changes}", changes));
    }
    lines.extend(renamed.iter().map(|(old, new)| {
        say!("The name {old} is now taken, so your rule was renamed to {new}.", old, new)
    }));
    let names: Vec<_> =
        both.iter().filter_map(|pointer| state.forms.name_of(state.kind, pointer)).collect();
    if !names.is_empty() {
        let names = names.join("; ");
        lines.push(say!(
            "You both changed these fields. Saving overwrites their values with yours: {names}",
            names
        ));
    }
    let lines = lines.into_iter().map(|line| view! { <p>{line}</p> }).collect_view();
    let text = view! {
        <p class="merged" tabindex="-1">{changed_by(author.as_deref())} " " {tr!("Your changes are merged with theirs, but not saved yet. Review the result, then click Save.")}</p>
        {lines}
    };
    Some(notice("notice warning", text.into_any()))
}

/// The errors that do not belong to any field of the form.
fn elsewhere(state: FormState) -> Option<AnyView> {
    let faults = state.api_errors.get();
    let unplaced =
        faults.iter().filter(|it| state.forms.name_of(state.kind, &it.pointer).is_none());
    let line = |fault: &FieldError| {
        let text = i18n::fault(fault);
        view! { <li><code>{fault.pointer.clone()}</code> " " {text}</li> }
    };
    let lines: Vec<_> = unplaced.map(line).collect();
    (state.is_tried.get() && !lines.is_empty())
        .then(|| notice("notice bad", view! { <ul>{lines}</ul> }.into_any()))
}

/// The reason that saving failed, unless it was a field error.
fn refusal(state: FormState) -> Option<AnyView> {
    let problem = state.problem.get()?;
    let is_open = may_be_done(&problem);
    let title =
        if is_open { tr!("Your changes may have been saved") } else { tr!("Could not save") };
    Some(view! { <Failure title problem /> }.into_any())
}

fn notice(class: &'static str, text: AnyView) -> AnyView {
    view! {
        <div class=class role="status">
            <Icon symbol=Symbol::Warning />
            <div>{text}</div>
        </div>
    }
    .into_any()
}

/// Asks for confirmation before discarding unsaved changes.
#[component]
fn DiscardDialog(editor: Editor) -> impl IntoView {
    let keep = Callback::new(move |()| editor.is_leaving.set(false));
    let discard = move || {
        editor.is_leaving.set(false);
        editor.opened.set(None);
    };
    let title = Signal::derive(move || tr!("Discard your changes?").to_owned());
    view! {
        <Dialog title open=editor.is_leaving dismiss=keep>
            <div class="stack">
                <p>{tr!("You have unsaved changes.")}</p>
                <div class="dialog-foot">
                    <Button look=Look::Danger text=tr!("Discard") press=discard />
                    <Button look=Look::Primary text=tr!("Keep editing") press=keep />
                </div>
            </div>
        </Dialog>
    }
}

/// Shows a new token's secret, which cannot be retrieved later.
#[component]
fn SecretDialog(editor: Editor) -> impl IntoView {
    let open = Memo::new(move |_| editor.secret.with(Option::is_some));
    let part = move |part: fn((String, String)) -> String| {
        Signal::derive(move || editor.secret.get().map(part).unwrap_or_default())
    };
    let (name, secret) = (part(|it| it.0), part(|it| it.1));
    let title = Signal::derive(move || {
        let name = name.get();
        say!("Secret for token {name}", name)
    });
    // Escape does not dismiss this dialog, because the secret would be lost.
    view! {
        <Dialog title open>
            <div class="stack">
                <p>{tr!("Copy the secret now. It will not be shown again.")}</p>
                <Copyable text=secret />
                <div class="dialog-foot">
                    <Button
                        look=Look::Primary
                        text=tr!("Close")
                        press=move || editor.secret.set(None)
                    />
                </div>
            </div>
        </Dialog>
    }
}

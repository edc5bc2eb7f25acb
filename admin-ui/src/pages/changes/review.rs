//! The review dialog, which previews the diff and effects of a multi-resource change before it is applied.

use ballast_model::{FieldError, Problem};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::items::Items;
use super::lines::links;
use crate::components::{
    Button, Concerns, Dialog, Failure, Icon, Loading, Look, SelectField, Symbol, TextField,
};
use crate::drafts::Drafts;
use crate::i18n::{self, say, tr};
use crate::impact::Impact;
use crate::past::{Line, who};
use crate::session::{Session, may_be_done};
use crate::writing::{BulkChange, Preview, Writer};

/// The choices for the confirmation timeout, in minutes.
const WITHIN_MIN: [u64; 4] = [1, 5, 15, 60];
/// The problem code for a configuration that has changed since the preview.
const CHANGED: &str = "configuration_changed";

/// The change under review and the state of the dialog. Cheap to copy.
#[derive(Clone, Copy)]
struct Review {
    wanted: RwSignal<Option<BulkChange>>,
    writer: Writer,
    drafts: Drafts,
    session: Session,
    preview: RwSignal<Option<Result<Preview, Problem>>>,
    /// The error from the last attempt to apply the change.
    problem: RwSignal<Option<Problem>>,
    /// Whether the preview was refreshed because the configuration had changed.
    is_renewed: RwSignal<bool>,
    busy: RwSignal<bool>,
    note: RwSignal<String>,
    within_ms: RwSignal<Option<u64>>,
    auto_confirm: RwSignal<bool>,
}

/// The review dialog. Shown while `wanted` is set.
#[component]
pub(crate) fn ReviewDialog(wanted: RwSignal<Option<BulkChange>>) -> impl IntoView {
    let review = Review {
        wanted,
        writer: Writer::here(),
        drafts: Drafts::here(),
        session: Session::here(),
        preview: RwSignal::new(None),
        problem: RwSignal::new(None),
        is_renewed: RwSignal::new(false),
        busy: RwSignal::new(false),
        note: RwSignal::new(String::new()),
        within_ms: RwSignal::new(None),
        auto_confirm: RwSignal::new(false),
    };
    Effect::new(move |_| {
        if wanted.with(Option::is_some) {
            review.note.set(String::new());
            review.within_ms.set(None);
            review.problem.set(None);
            review.look(false);
        }
    });
    let open = Memo::new(move |_| wanted.with(Option::is_some));
    let title = Signal::derive(move || {
        wanted.with(|wanted| wanted.as_ref().map_or_else(String::new, title))
    });
    let dismiss = Callback::new(move |()| review.leave());
    let content = move || {
        review.preview.with(|preview| match preview {
            None => view! { <Loading /> }.into_any(),
            Some(Ok(preview)) => view! { <Outcome review preview=preview.clone() /> }.into_any(),
            Some(Err(problem)) => refused(problem),
        })
    };
    view! {
        <Dialog title open dismiss wide=true>
            <div class="stack review">{content}</div>
        </Dialog>
    }
}

impl Review {
    /// Closes the dialog, unless the change is still being applied.
    fn leave(self) {
        if !self.busy.get_untracked() {
            self.wanted.set(None);
        }
    }

    /// Requests a preview of the change.
    fn look(self, is_renewed: bool) {
        self.preview.set(None);
        self.is_renewed.set(is_renewed);
        let Some(wanted) = self.wanted.get_untracked() else { return };
        spawn_local(async move {
            let found = self.writer.preview(&wanted, self.drafts).await;
            // The user may have selected another change during the request.
            if self.wanted.try_with_untracked(|now| now.as_ref() == Some(&wanted)) != Some(true) {
                return;
            }
            if found.as_ref().is_err_and(|problem| problem.status == 401) {
                self.session.expired();
            }
            self.preview.set(Some(found));
        });
    }

    /// Applies the previewed change.
    fn make(self, preview: Preview) {
        if self.busy.get_untracked() {
            return;
        }
        self.busy.set(true);
        self.problem.set(None);
        let note = self.note.get_untracked();
        let confirmation = (self.within_ms.get_untracked(), self.auto_confirm.get_untracked());
        let is_of_drafts = self.wanted.with_untracked(|it| *it == Some(BulkChange::Drafts));
        spawn_local(async move {
            let made = self.writer.make(&preview, &note, confirmation).await;
            if made.is_ok() && is_of_drafts {
                self.drafts.replace(Default::default());
            }
            if self.busy.try_set(false).is_some() {
                // The page has been closed.
                return;
            }
            match made {
                Ok(()) => self.wanted.set(None),
                Err(problem) if problem.status == 401 => self.session.expired(),
                Err(problem) if problem.code == CHANGED => self.look(true),
                Err(problem) => self.problem.set(Some(problem)),
            }
        });
    }
}

fn title(wanted: &BulkChange) -> String {
    match wanted {
        BulkChange::Back { to, resources } if resources.is_empty() => {
            say!("Roll back to change {to}", to)
        }
        BulkChange::Back { to, resources } => {
            let names: Vec<_> = resources.iter().map(|it| it.name.as_str()).collect();
            let names = names.join(", ");
            say!("Roll back {names} to change {to}", names, to)
        }
        BulkChange::Backup { options, .. } => match options.only.as_slice() {
            [resource] => {
                let name = &resource.name;
                say!("Restore {name} from the backup", name)
            }
            _ => tr!("Restore backup").to_owned(),
        },
        BulkChange::Declaration(_) => tr!("Import configuration").to_owned(),
        BulkChange::Drafts => tr!("Review and apply").to_owned(),
        BulkChange::Undo { change } => say!("Undo change {change}", change),
    }
}

/// The preview: the diff, its effects, and the Apply button.
#[component]
fn Outcome(review: Review, preview: Preview) -> impl IntoView {
    if preview.plan.is_empty() {
        return view! {
            <p>{tr!("The configuration already matches. There is nothing to apply.")}</p>
            <div class="dialog-foot">
                <Button text=tr!("Close") press=move || review.leave() />
            </div>
        }
        .into_any();
    }
    let impact = Impact::new(&preview.plan);
    let (look, text) = match impact.is_grave() {
        true => (Look::Danger, tr!("Apply anyway")),
        false => (Look::Primary, tr!("Apply")),
    };
    let renewed = review.is_renewed.get_untracked().then(|| {
        notice(
            "notice warning",
            None,
            vec![
                tr!("The configuration changed during your review. This preview has been updated.")
                    .into_any(),
            ],
        )
    });
    let news: Vec<_> = preview.news.iter().map(|news| news.clone().into_any()).collect();
    let later: Vec<_> = preview.later.iter().map(lost).collect();
    let problem = move || {
        let problem = review.problem.get()?;
        let title = if may_be_done(&problem) {
            tr!("The changes may have been applied")
        } else {
            tr!("Could not apply the changes")
        };
        Some(view! { <Failure title problem /> })
    };
    let within = WITHIN_MIN.map(|minutes| {
        let text = say!("within {minutes} min", minutes);
        (Some(minutes * 60_000), text)
    });
    let within = std::iter::once((None, tr!("Never" @ "rollback").to_owned()))
        .chain(within)
        .collect::<Vec<_>>();
    let items = preview.plan.items.clone();
    let supports_confirmation = preview.supports_confirmation();
    let wanted = review.wanted;
    // Users restore a single lost resource from a backup more often than the whole backup.
    let has_parts = wanted.with_untracked(|it| it.as_ref().is_some_and(BulkChange::has_parts));
    let back = has_parts.then(|| {
        let narrow = move |resource| {
            wanted.update(|it| *it = it.take().map(|wanted| wanted.only(resource)));
        };
        Callback::new(narrow)
    });
    let preview = StoredValue::new(preview);
    view! {
        {renewed}
        <Concerns impact />
        {(!later.is_empty()).then(|| notice("notice warning", Some(tr!("These later changes will also be lost")), later))}
        {(!news.is_empty()).then(|| notice("notice warning", Some(tr!("Concurrent changes")), news))}
        <Items items back />
        <div class="grid">
            <TextField label=tr!("Comment") value=review.note hint=tr!("The comment appears in the change history.") />
            {supports_confirmation
                .then(|| {
                    view! {
                        <SelectField label=tr!("Roll back automatically unless confirmed") value=review.within_ms choices=within />
                        <Show when=move || review.within_ms.get().is_some()>
                            <SelectField
                                label=tr!("Confirm the change")
                                value=review.auto_confirm
                                choices=vec![(false, tr!("Manually")), (true, tr!("Automatically, if its traffic stays healthy"))]
                            />
                        </Show>
                    }
                })}
        </div>
        {problem}
        <div class="dialog-foot">
            <Button text=tr!("Cancel") press=move || review.leave() />
            <Button look text busy=review.busy press=move || review.make(preview.get_value()) />
        </div>
    }
    .into_any()
}

/// A later change that would be lost.
fn lost(line: &Line) -> AnyView {
    let (index, who, what) = (line.index, who(&line.actor), line.title());
    let text = match line.note.as_str() {
        "" => format!("{index} · {who} · {what}"),
        note => format!("{index} · {who} · {what} · {note}"),
    };
    text.into_any()
}

/// Explains why the change can't be applied.
fn refused(problem: &Problem) -> AnyView {
    let mut whole = problem.clone();
    if !whole.errors.is_empty() {
        // The validation errors are listed separately below.
        whole.errors.clear();
        whole.detail.clear();
    }
    view! {
        <Failure title=tr!("These changes cannot be applied") problem=whole />
        {faults(problem)}
        {links(&problem.referrers, problem.referrers.len())}
    }
    .into_any()
}

/// The validation errors, each with its resource and field.
fn faults(problem: &Problem) -> Option<AnyView> {
    let line = |fault: &FieldError| {
        let text = i18n::fault(fault);
        let place = match &fault.resource {
            Some(resource) => format!("{resource} {}", fault.pointer),
            None => fault.pointer.clone(),
        };
        view! { <code>{place}</code> " " {text} }.into_any()
    };
    let lines: Vec<_> = problem.errors.iter().map(line).collect();
    (!lines.is_empty()).then(|| notice("notice bad", None, lines))
}

fn notice(class: &'static str, title: Option<&'static str>, lines: Vec<AnyView>) -> AnyView {
    let lines: Vec<_> = lines.into_iter().map(|line| view! { <li>{line}</li> }).collect();
    view! {
        <div class=class role="status">
            <Icon symbol=Symbol::Warning />
            <div>
                {title.map(|title| view! { <strong>{title}</strong> })}
                <ul class="outlook">{lines}</ul>
            </div>
        </div>
    }
    .into_any()
}

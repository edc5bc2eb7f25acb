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
use crate::i18n::{either, say, texts, words};
use crate::impact::Impact;
use crate::past::{Line, who};
use crate::session::{Session, may_be_done};
use crate::writing::{BulkChange, Preview, Writer};

/// The choices for the confirmation timeout, in minutes.
const WITHIN_MIN: [u64; 4] = [1, 5, 15, 60];
/// The problem code for a configuration that has changed since the preview.
const CHANGED: &str = "configuration_changed";

words! {
    /// UI strings of the dialog.
    Words {
        also_lost: "These later changes will also be lost", "以下后续更改也将丢失";
        always: "Never", "不自动回滚";
        anyway: "Apply anyway", "仍然应用";
        changed_again: "The configuration changed during your review. This preview has been updated.", "在您查看期间配置发生了变化，预览已更新。";
        do_it: "Apply", "应用";
        may_be_done: "The changes may have been applied", "无法确认更改是否已应用";
        meanwhile: "Concurrent changes", "并发更改";
        not_done: "Could not apply the changes", "未能应用更改";
        not_possible: "These changes cannot be applied", "无法应用这些更改";
        note: "Comment", "备注";
        note_hint: "The comment appears in the change history.", "备注将显示在更改记录中。";
        nothing: "The configuration already matches. There is nothing to apply.", "当前配置已经一致，无需应用。";
        within: "Roll back automatically unless confirmed", "若无人确认则自动回滚";
    }
}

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
        let (note, within_ms) = (self.note.get_untracked(), self.within_ms.get_untracked());
        let is_of_drafts = self.wanted.with_untracked(|it| *it == Some(BulkChange::Drafts));
        spawn_local(async move {
            let made = self.writer.make(&preview, &note, within_ms).await;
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
            say!("Roll back to change {to}", "回滚到更改 {to} 之后的配置")
        }
        BulkChange::Back { to, resources } => {
            let names: Vec<_> = resources.iter().map(|it| it.name.as_str()).collect();
            let names = names.join(", ");
            say!("Roll back {names} to change {to}", "将 {names} 回滚到更改 {to} 之后的状态")
        }
        BulkChange::Backup { options, .. } => match options.only.as_slice() {
            [resource] => {
                let name = &resource.name;
                say!("Restore {name} from the backup", "从备份恢复 {name}")
            }
            _ => either("Restore backup", "恢复备份").to_owned(),
        },
        BulkChange::Declaration(_) => either("Import configuration", "导入配置").to_owned(),
        BulkChange::Drafts => either("Review and apply", "应用草稿").to_owned(),
        BulkChange::Undo { change } => say!("Undo change {change}", "撤销更改 {change}"),
    }
}

/// The preview: the diff, its effects, and the Apply button.
#[component]
fn Outcome(review: Review, preview: Preview) -> impl IntoView {
    let words = Words::chosen();
    if preview.plan.is_empty() {
        return view! {
            <p>{words.nothing}</p>
            <div class="dialog-foot">
                <Button text=texts().close press=move || review.leave() />
            </div>
        }
        .into_any();
    }
    let impact = Impact::new(&preview.plan);
    let (look, text) = match impact.is_grave() {
        true => (Look::Danger, words.anyway),
        false => (Look::Primary, words.do_it),
    };
    let renewed = review
        .is_renewed
        .get_untracked()
        .then(|| notice("notice warning", None, vec![words.changed_again.into_any()]));
    let news: Vec<_> = preview.news.iter().map(|news| news.clone().into_any()).collect();
    let later: Vec<_> = preview.later.iter().map(lost).collect();
    let problem = move || {
        let problem = review.problem.get()?;
        let title = if may_be_done(&problem) { words.may_be_done } else { words.not_done };
        Some(view! { <Failure title problem /> })
    };
    let within = WITHIN_MIN.map(|minutes| {
        let text = say!("within {minutes} min", "{minutes} 分钟内");
        (Some(minutes * 60_000), text)
    });
    let within = std::iter::once((None, words.always.to_owned())).chain(within).collect::<Vec<_>>();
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
        {(!later.is_empty()).then(|| notice("notice warning", Some(words.also_lost), later))}
        {(!news.is_empty()).then(|| notice("notice warning", Some(words.meanwhile), news))}
        <Items items back />
        <div class="grid">
            <TextField label=words.note value=review.note hint=words.note_hint />
            {supports_confirmation
                .then(|| {
                    view! {
                        <SelectField label=words.within value=review.within_ms choices=within />
                    }
                })}
        </div>
        {problem}
        <div class="dialog-foot">
            <Button text=texts().cancel press=move || review.leave() />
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
        <Failure title=Words::chosen().not_possible problem=whole />
        {faults(problem)}
        {links(&problem.referrers, problem.referrers.len())}
    }
    .into_any()
}

/// The validation errors, each with its resource and field.
fn faults(problem: &Problem) -> Option<AnyView> {
    let line = |fault: &FieldError| {
        let text = (texts().fault)(fault);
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

//! Messages that come and go: good news leaves by itself, bad news stays until it is dismissed.

use std::sync::Arc;

use ballast_model::Problem;
use gloo_timers::future::TimeoutFuture;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::{Button, Icon, Look, Symbol, Why};
use crate::i18n::{self, Told, say, tr};

/// How long good news stays, in ms.
const GOOD_NEWS_MS: u32 = 6_000;
/// The same where there is a way back.
const UNDOABLE_MS: u32 = 30_000;
/// Most messages at once; the oldest goes first.
const TOAST_MAX_COUNT: usize = 5;

/// Takes a change back.
pub(crate) type Undo = Arc<dyn Fn() + Send + Sync>;

/// The messages that are shown.
#[derive(Clone, Copy)]
pub(crate) struct Toasts {
    list: RwSignal<Vec<Toast>>,
    next: StoredValue<usize>,
}

#[derive(Clone)]
struct Toast {
    key: usize,
    good: bool,
    title: String,
    detail: Told,
    undo: Option<Undo>,
}

impl Toasts {
    /// None yet.
    pub(crate) fn new() -> Self {
        Self { list: RwSignal::new(Vec::new()), next: StoredValue::new(0) }
    }

    /// The page's messages.
    pub(crate) fn here() -> Self {
        expect_context()
    }

    /// Something went well.
    pub(crate) fn good(self, title: impl Into<String>) {
        let key = self.push(true, title.into(), Told::default(), None);
        self.dismiss_after(key, GOOD_NEWS_MS);
    }

    /// A change was taken, and `undo` takes it back; these nodes don't carry it out yet.
    pub(crate) fn undoable(self, title: impl Into<String>, not_applied: &[String], undo: Undo) {
        let is_good = !not_applied.iter().any(|entry| has_failed(entry));
        let key = self.push(is_good, title.into(), not_yet_on(not_applied), Some(undo));
        self.dismiss_after(key, UNDOABLE_MS);
    }

    /// A change was taken; these nodes don't carry it out yet.
    pub(crate) fn taken(self, title: impl Into<String>, not_applied: &[String]) {
        match not_applied {
            [] => self.good(title),
            nodes => {
                let is_good = !nodes.iter().any(|entry| has_failed(entry));
                self.push(is_good, title.into(), not_yet_on(nodes), None);
            }
        }
    }

    /// Something went wrong.
    pub(crate) fn bad(self, title: impl Into<String>, problem: &Problem) {
        self.push(false, title.into(), i18n::told(problem), None);
    }

    fn push(self, good: bool, title: String, detail: Told, undo: Option<Undo>) -> usize {
        let key = self.next.get_value();
        self.next.set_value(key + 1);
        self.list.update(|list| {
            if list.len() >= TOAST_MAX_COUNT {
                list.remove(0);
            }
            list.push(Toast { key, good, title, detail, undo });
        });
        key
    }

    fn dismiss_after(self, key: usize, ms: u32) {
        spawn_local(async move {
            TimeoutFuture::new(ms).await;
            self.dismiss(key);
        });
    }

    fn dismiss(self, key: usize) {
        // The page may be gone by the time that a message runs out.
        self.list.try_update(|list| list.retain(|toast| toast.key != key));
    }
}

/// Whether an entry of `not_applied` names a node that tried to apply the change and failed, so that waiting is no use.
fn has_failed(entry: &str) -> bool {
    matches!(entry.split_once('='), Some((_, "disk_full" | "error")))
}

/// Says which nodes don't carry a change out yet.
fn not_yet_on(nodes: &[String]) -> Told {
    let named = |entry: &String| match entry.split_once('=') {
        Some((node, "unreachable")) => say!("{node} (unreachable)", node),
        Some((node, "disk_full")) => say!("{node} (disk full)", node),
        Some((node, "error")) => {
            say!("{node} (failed; see Overview)", node)
        }
        Some((node, _)) => node.to_owned(),
        None => entry.clone(),
    };
    let names: Vec<_> = nodes.iter().map(named).collect();
    let text = if names.is_empty() {
        String::new()
    } else {
        say!("not yet applied on {nodes}", nodes = names.join(", "))
    };
    Told { text, foreign: String::new() }
}

/// Where messages appear.
#[component]
pub(crate) fn Toaster() -> impl IntoView {
    let toasts = Toasts::here();
    let show = move |toast: Toast| {
        let (class, symbol) =
            if toast.good { ("toast good", Symbol::Up) } else { ("toast bad", Symbol::Warning) };
        let told = toast.detail;
        let detail = (told != Told::default()).then(|| view! { <Why told /> });
        let undo = toast.undo.map(|undo| {
            let press = move || {
                toasts.dismiss(toast.key);
                undo();
            };
            view! { <Button symbol=Symbol::Undo text=tr!("Undo") press /> }
        });
        view! {
            <div class=class>
                <Icon symbol />
                <div class="toast-text">
                    <strong>{toast.title}</strong>
                    {detail}
                </div>
                {undo}
                <Button
                    look=Look::Quiet
                    symbol=Symbol::Close
                    icon_only=true
                    text=tr!("Dismiss")
                    press=move || toasts.dismiss(toast.key)
                />
            </div>
        }
    };
    view! {
        <div class="toaster" role="status" aria-live="polite">
            <For each=move || toasts.list.get() key=|toast| toast.key children=show />
        </div>
    }
}

//! Toast messages. Successes disappear after a delay, warnings when the page changes, and errors when they are dismissed.

use std::collections::BTreeSet;
use std::sync::Arc;

use ballast_model::Problem;
use gloo_timers::future::TimeoutFuture;
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::hooks::use_location;

use super::{Button, Icon, Look, Symbol, Tone, Why};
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
    /// The warnings that have been shown, so that later saves do not repeat them.
    warned: StoredValue<BTreeSet<String>>,
}

#[derive(Clone)]
struct Toast {
    key: usize,
    tone: Tone,
    title: String,
    detail: Told,
    undo: Option<Undo>,
}

impl Toasts {
    /// None yet.
    pub(crate) fn new() -> Self {
        Self {
            list: RwSignal::default(),
            next: StoredValue::new(0),
            warned: StoredValue::default(),
        }
    }

    /// The page's messages.
    pub(crate) fn here() -> Self {
        expect_context()
    }

    /// Something went well.
    pub(crate) fn good(self, title: impl Into<String>) {
        let key = self.push(Tone::Good, title.into(), Told::default(), None);
        self.dismiss_after(key, GOOD_NEWS_MS);
    }

    /// A change was taken, and `undo` takes it back; these nodes don't carry it out yet.
    pub(crate) fn undoable(self, title: impl Into<String>, not_applied: &[String], undo: Undo) {
        let key =
            self.push(tone_of(not_applied), title.into(), not_yet_on(not_applied), Some(undo));
        self.dismiss_after(key, UNDOABLE_MS);
    }

    /// A change was taken; these nodes don't carry it out yet.
    pub(crate) fn taken(self, title: impl Into<String>, not_applied: &[String]) {
        match not_applied {
            [] => self.good(title),
            nodes => {
                self.push(tone_of(nodes), title.into(), not_yet_on(nodes), None);
            }
        }
    }

    /// Something went wrong.
    pub(crate) fn bad(self, title: impl Into<String>, problem: &Problem) {
        self.push(Tone::Bad, title.into(), i18n::told(problem), None);
    }

    /// A change was saved despite `warnings`. Those that were shown before are left out.
    pub(crate) fn warn(self, mut warnings: Vec<String>) {
        self.warned.update_value(|warned| warnings.retain(|it| warned.insert(it.clone())));
        let title = match warnings.len() {
            0 => return,
            1 => say!("Saved with a warning"),
            count => say!("Saved with {count} warnings. The first:", count),
        };
        let problem = Problem::new(0, "warning", "", warnings.swap_remove(0));
        let key = self.push(Tone::Warning, title, i18n::told(&problem), None);
        self.dismiss_after(key, UNDOABLE_MS);
    }

    fn push(self, tone: Tone, title: String, detail: Told, undo: Option<Undo>) -> usize {
        let key = self.next.get_value();
        self.next.set_value(key + 1);
        self.list.update(|list| {
            if list.len() >= TOAST_MAX_COUNT {
                list.remove(0);
            }
            list.push(Toast { key, tone, title, detail, undo });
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

/// Bad if `not_applied` names a node that tried to apply the change and failed, so that waiting is no use.
fn tone_of(not_applied: &[String]) -> Tone {
    let has_failed = |it: &String| matches!(it.split_once('='), Some((_, "disk_full" | "error")));
    if not_applied.iter().any(has_failed) { Tone::Bad } else { Tone::Good }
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
    let path = use_location().pathname;
    let leave = move |_: &String, _: Option<&String>, _: Option<()>| {
        toasts.list.update(|list| list.retain(|toast| toast.tone != Tone::Warning));
    };
    Effect::watch(move || path.get(), leave, false);
    let show = move |toast: Toast| {
        let class = format!("toast {}", toast.tone.class());
        let symbol = if toast.tone == Tone::Good { Symbol::Up } else { Symbol::Warning };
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

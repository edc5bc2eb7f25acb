//! The notices above every page: unconfirmed changes that will be rolled back automatically, and unapplied drafts.

use ballast_model::api::UnconfirmedChange;
use ballast_model::{Diagnostic, Role};
use gloo_timers::callback::Timeout;
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::A;
use leptos_router::hooks::use_location;

use super::lines::links;
use crate::components::{Button, Icon, Look, Said, Symbol};
use crate::drafts::Drafts;
use crate::format;
use crate::i18n::{say, tr};
use crate::live::Live;
use crate::past::{ChangeSelector, who};
use crate::session::Session;
use crate::writing::Writer;

/// The diagnostic codes for an unconfirmed change, and for one that can't be rolled back.
const UNCONFIRMED: &str = "change_unconfirmed";
const ROLLBACK_FAILED: &str = "change_not_undone";
/// Interval between countdown updates, in ms. The server's time is updated half as often.
const SECOND_MS: u32 = 1_000;

/// A change that awaits confirmation.
#[derive(Clone, Debug, PartialEq)]
struct PendingChange {
    change: UnconfirmedChange,
    /// The confirmation deadline, in ms since the Unix epoch.
    until_ms: u64,
}

/// The notices. Empty if there are no unconfirmed changes or drafts.
#[component]
pub(crate) fn PendingNotices() -> impl IntoView {
    let waiting = waiting();
    let now_ms = seconds();
    let notice = move |waiting: PendingChange| view! { <Countdown waiting now_ms /> };
    view! {
        <div class="unsettled" role="status">
            <For
                each=move || waiting.get()
                key=|it| (it.change.change, it.change.changed_since.len())
                children=notice
            />
            <DraftNotice />
        </div>
    }
}

/// The unconfirmed changes. Reloaded after every write, as long as the status reports any.
fn waiting() -> RwSignal<Vec<PendingChange>> {
    let (session, live, writer) = (Session::here(), Live::here(), Writer::here());
    let waiting = RwSignal::new(Vec::new());
    let index = Memo::new(move |_| {
        live.status.with(|status| {
            let status = status.as_ref()?;
            let is_one =
                |it: &Diagnostic| matches!(it.code.as_str(), UNCONFIRMED | ROLLBACK_FAILED);
            status.diagnostics.iter().any(is_one).then_some(status.index)
        })
    });
    Effect::new(move |_| {
        if index.get().is_none() {
            waiting.set(Vec::new());
            return;
        }
        spawn_local(async move {
            match writer.unconfirmed().await {
                Ok(changes) => {
                    let Some(now_ms) = live.now_ms.try_get_untracked() else { return };
                    let changes = changes.into_iter();
                    let until = |change: UnconfirmedChange| PendingChange {
                        until_ms: now_ms.saturating_add(change.left_ms),
                        change,
                    };
                    waiting.try_set(changes.map(until).collect());
                }
                Err(error) if error.status() == Some(401) => session.expired(),
                // Ignored: the overview still reports these changes.
                Err(_) => {}
            }
        });
    });
    waiting
}

/// The server's time, updated every second.
fn seconds() -> Signal<u64> {
    let (live, since_ms) = (Live::here(), RwSignal::new(0));
    let timer = StoredValue::new_local(None::<Timeout>);
    Effect::new(move |_| {
        live.now_ms.track();
        since_ms.set(0);
        let tick = move || {
            // The page may have been closed by then.
            let _ = since_ms.try_set(u64::from(SECOND_MS));
        };
        timer.set_value(Some(Timeout::new(SECOND_MS, tick)));
    });
    Signal::derive(move || live.now_ms.get() + since_ms.get())
}

#[component]
fn Countdown(waiting: PendingChange, now_ms: Signal<u64>) -> impl IntoView {
    let live = Live::here();
    let (session, writer) = (Session::here(), Writer::here());
    let PendingChange { change, until_ms } = waiting;
    let (index, actor) = (change.change, who(&change.actor));
    let title = move || match until_ms.saturating_sub(now_ms.get()) {
        0 => say!("Rolling back change {index} by {actor}", index, actor),
        left_ms => {
            let left = format::span(left_ms);
            say!(
                "Change {index} by {actor} will be rolled back in {left} unless confirmed",
                index,
                actor,
                left
            )
        }
    };
    let also = (!change.changed_since.is_empty()).then(
        || view! { <p>{tr!("These later changes by other users would also be rolled back:")}</p> {links(&change.changed_since, change.changed_since.len())} },
    );
    let check = change.auto_confirm.then(|| {
        view! { <p>{tr!("Ballast is checking its traffic, and confirms it if that stays healthy. Confirming it now skips the check.")}</p> }
    });
    let look = if change.auto_confirm { Look::Plain } else { Look::Primary };
    let busy = RwSignal::new(false);
    let decide = move |stays: bool| {
        busy.set(true);
        spawn_local(async move {
            writer.decide(index, stays).await;
            busy.try_set(false);
        });
    };
    view! {
        <div class="notice warning">
            <Icon symbol=Symbol::Waiting />
            <div class="stack">
                // Screen readers announce the countdown once, not every second.
                <strong role="timer" aria-live="off">
                    {title}
                </strong>
                {check}
                {move || rollback_error(live, index)}
                {links(&change.resources, change.resource_count)}
                {also}
                <div class="button-row start">
                    <Show when=move || session.may(Role::Editor)>
                        <Button
                            look
                            symbol=Symbol::Up
                            text=tr!("Confirm change")
                            busy
                            press=move || decide(true)
                        />
                        <Button
                            symbol=Symbol::Undo
                            text=tr!("Roll back now")
                            busy
                            press=move || decide(false)
                        />
                    </Show>
                    <A href=ChangeSelector::Change(index).path()>{tr!("What changed")}</A>
                </div>
            </div>
        </div>
    }
}

/// The reason that a change can't be rolled back, if there is one.
fn rollback_error(live: Live, index: u64) -> Option<AnyView> {
    let is_it = |it: &&Diagnostic| {
        it.code == ROLLBACK_FAILED
            && it.parameters.get("change").is_some_and(|change| *change == index)
    };
    let found = live.status.with(|status| {
        status.as_ref().and_then(|status| status.diagnostics.iter().find(is_it).cloned())
    });
    found.map(|diagnostic| view! { <p class="reason"><Said diagnostic /></p> }.into_any())
}

/// A reminder of unapplied drafts, on every page except the one that lists them.
#[component]
fn DraftNotice() -> impl IntoView {
    let (drafts, here) = (Drafts::here(), use_location().pathname);
    let count = Memo::new(move |_| drafts.count());
    let is_shown = move || count.get() > 0 && here.with(|here| here != "/changes");
    let title = move || match count.get() {
        1 => tr!("1 draft has not been applied").to_owned(),
        count => {
            say!("{count} drafts have not been applied", count)
        }
    };
    view! {
        <Show when=is_shown>
            <div class="notice">
                <Icon symbol=Symbol::Edit />
                <div class="line-head">
                    <span>{title}</span>
                    <A href="/changes">{tr!("Review")}</A>
                </div>
            </div>
        </Show>
    }
}

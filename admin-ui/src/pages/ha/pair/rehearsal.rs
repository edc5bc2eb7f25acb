//! The failover test: moves each traffic group to its standby, and back.

use ballast_client::{Client, ClientError};
use ballast_model::ha::FailoverReport;
use ballast_model::{Diagnostic, Kind, Problem, Role};
use gloo_timers::future::TimeoutFuture;
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::A;

use crate::components::{Button, Failure, Icon, Look, Symbol};
use crate::ha::Ownership;
use crate::i18n::{self, tr};
use crate::kind;
use crate::pages::ha::actions::Moves;
use crate::pages::ha::{Desk, is_outage, reported};
use crate::session::explain;

/// How long the standby keeps the groups. Without clients, the nodes need up to 10 s to find an unreachable listener.
const HOLD_S: u32 = 15;
/// How long after the last move an outage still counts against the test. The nodes need a few seconds to report one.
const WATCH_MS: u32 = 10_000;

pub(super) fn draw(desk: Desk, is_ready: Signal<bool>, has_passed: RwSignal<bool>) -> AnyView {
    let (busy, problem) = (RwSignal::new(false), RwSignal::new(None::<Problem>));
    let report = RwSignal::new(FailoverReport { moves: Vec::new() });
    // An outage leaves the status when its group moves back, so the test keeps what it has seen.
    let (watcher_count, seen) = (RwSignal::new(0_u32), RwSignal::new(Vec::<Diagnostic>::new()));
    let current = reported(|it| is_outage(it) || it.code == "node_degraded");
    Effect::new(move |_| {
        if watcher_count.get() > 0 && !current.with(Vec::is_empty) {
            seen.set(current.get());
            has_passed.set(false);
        }
    });
    let saw_nothing = move || seen.try_with_untracked(Vec::is_empty) == Some(true);
    let press = move || {
        seen.set(Vec::new());
        watcher_count.update(|it| *it += 1);
        busy.set(true);
        has_passed.set(false);
        problem.set(None);
        report.update(|it| it.moves.clear());
        let (client, plan) = (desk.session.client(), plan(desk));
        spawn_local(async move {
            let result = run(&client, &plan, report, saw_nothing).await;
            busy.try_set(false);
            has_passed.try_set(saw_nothing() && matches!(result, Ok(true)));
            problem.try_set(result.as_ref().err().map(explain));
            desk.live.refresh();
            TimeoutFuture::new(WATCH_MS).await;
            watcher_count.try_update(|it| *it -= 1);
        });
    };
    let disabled = Signal::derive(move || !is_ready.get() || !desk.session.may(Role::Operator));
    let is_blocked = move || !busy.get() && !is_ready.get() && !desk.groups.with(Vec::is_empty);
    let moves = move || {
        Some(report.get())
            .filter(|it| !it.moves.is_empty())
            .map(|report| view! { <Moves report /> })
    };
    let failure = move || {
        problem.get().map(|problem| view! { <Failure title=tr!("Could not fail over") problem /> })
    };
    let outages = move || {
        let notice = |outage: &Diagnostic| {
            let text = i18n::sentence(outage);
            view! {
                <div class="notice bad" role="alert">
                    <Icon symbol=Symbol::Warning />
                    <p><strong>{tr!("The test has failed.")}</strong>" "{text}</p>
                </div>
            }
        };
        seen.with(|it| it.iter().map(notice).collect_view())
    };
    view! {
        <p class="quiet">{tr!("The test moves each address to the other node for 15 seconds and then back, which closes long-lived connections. The nodes check each other's virtual servers, so repeat it after you add one. A firewall can treat clients differently, so also open your sites at both addresses meanwhile.")}</p>
        <div><Button look=Look::Primary symbol=Symbol::Move busy disabled press text=tr!("Run the failover test") /></div>
        <Show when=move || busy.get()><p role="status">{tr!("Keep this page open until the addresses have moved back.")}</p></Show>
        <Show when=is_blocked><p class="quiet">{tr!("Fix the problems in step 2 first.")}</p></Show>
        {outages}
        {moves}
        {failure}
        <Show when=move || has_passed.get()>
            <p>{tr!("Both nodes can take over. Put both addresses in your site's DNS record. To change the configuration while one node is down, also add a witness.")}</p>
            <div class="button-row start">
                <A href="/new-site" attr:class="button primary">{kind::new_text(Kind::Site)}</A>
                <A href=kind::list_path(Kind::BackupSchedule) attr:class="button">{tr!("Manage backup schedules")}</A>
            </div>
        </Show>
    }
    .into_any()
}

/// One move of the test.
struct Move {
    group: String,
    /// Without a target, the cluster chooses the standby.
    to: Option<String>,
    is_only_after_fault: bool,
}

fn plan(desk: Desk) -> Vec<Move> {
    let (mut away, mut back) = (Vec::new(), Vec::new());
    for group in desk.groups.get_untracked() {
        let Ownership::One(owner) = group.ownership else { continue };
        away.push(Move { group: group.name.clone(), to: None, is_only_after_fault: false });
        // A manual failover suspends failback, so a group that was on its standby is left on its preferred node.
        let is_only_after_fault =
            group.spec.failback.enabled && group.spec.nodes.first().is_some_and(|it| *it != owner);
        back.push(Move { group: group.name, to: Some(owner), is_only_after_fault });
    }
    away.extend(back);
    away
}

/// Stops at the first move that fails. Returns whether all succeeded.
async fn run(
    client: &Client,
    plan: &[Move],
    report: RwSignal<FailoverReport>,
    saw_nothing: impl Fn() -> bool,
) -> Result<bool, ClientError> {
    let first_return = plan.iter().position(|it| it.to.is_some());
    for (at, Move { group, to, is_only_after_fault }) in plan.iter().enumerate() {
        // The groups return early if clients fail.
        for _ in (0..HOLD_S).take_while(|_| Some(at) == first_return && saw_nothing()) {
            TimeoutFuture::new(1_000).await;
        }
        if *is_only_after_fault && saw_nothing() {
            continue;
        }
        let moves = match client.fail_over(group, to.as_deref()).await {
            // The fault may have moved this group back already. The others must still return.
            Err(_) if to.is_some() && !saw_nothing() => continue,
            result => result?.moves,
        };
        let has_moved = moves.first().is_some_and(|it| it.error.is_none());
        report.try_update(|it| it.moves.extend(moves));
        if !has_moved {
            return Ok(false);
        }
    }
    Ok(!plan.is_empty())
}

//! A member: what an operator can do to it, and how each node sees it.
//!
//! Nothing is shown before it is so: an action shows as pending until the cluster says that every
//! node carries it out.

mod actions;

use ballast_client::MemberAction;
use ballast_model::status::{Health, MemberStatus};
use ballast_model::{AdminState, Diagnostic};
use leptos::prelude::*;

use crate::components::{
    Button, ConditionBadge, Dialog, EnglishDetail, Foreign, HealthBadge, Said,
};
use crate::format;
use crate::i18n::{self, say, tr};
use crate::live::Live;
use crate::summary::{Condition, MemberRow, Seen};

pub(crate) use actions::{Actions, DrainDialog, LastMemberDialog, TakeOutDialog, deadline_field};

/// The buttons of one member.
#[component]
pub(crate) fn ActionButtons(
    name: String,
    row: Memo<Option<MemberRow>>,
    actions: Actions,
) -> impl IntoView {
    let state = Memo::new(move |_| row.with(|row| row.as_ref().map(|row| row.spec.admin_state)));
    let member = StoredValue::new(name);
    let busy = Signal::derive(move || {
        actions.pending.with(|pending| pending.contains_key(&member.get_value()))
    });
    let button = move |text: &'static str, action: MemberAction| {
        let label = format!("{text} {}", member.get_value());
        let press = move || {
            if let Some(state) = state.get_untracked() {
                actions.press(vec![(member.get_value(), state)], action);
            }
        };
        view! { <Button text label press disabled=busy /> }
    };
    let enable = move || button(tr!("Enable"), MemberAction::Enable);
    let disable = move || button(tr!("Disable"), MemberAction::Disable);
    let drain = move || button(tr!("Drain…"), MemberAction::Drain { deadline_s: None });
    let offline = move || button(tr!("Force offline"), MemberAction::ForceOffline);
    let is = move |wanted: &'static [AdminState]| {
        move || state.get().is_some_and(|state| wanted.contains(&state))
    };
    use AdminState::{Disabled, Draining, Enabled, ForcedOffline};
    view! {
        <div class="button-row">
            <Show when=is(&[Disabled, Draining, ForcedOffline])>{enable()}</Show>
            <Show when=is(&[Enabled, Draining, ForcedOffline])>{disable()}</Show>
            <Show when=is(&[Enabled, Disabled])>{drain()}</Show>
            <Show when=is(&[Enabled, Disabled, Draining])>{offline()}</Show>
        </div>
    }
}

/// Why a member is as it is, in few words: what is under way, and what nodes say.
pub(crate) fn note(row: &MemberRow, pending: Option<MemberAction>, now_ms: u64) -> String {
    if let Some(action) = pending {
        return doing_text(action).to_owned();
    }
    let mut notes = Vec::new();
    if !row.lagging.is_empty() {
        notes.push(say!("not yet applied on {nodes}", nodes = row.lagging.join(", ")));
    } else if let Some(until_ms) = row.spec.drain_until_ms {
        notes.push(match until_ms.saturating_sub(now_ms) {
            0 => tr!("deadline reached, sessions closed").to_owned(),
            left_ms => say!("sessions close in {left}", left = format::span(left_ms)),
        });
    }
    // A member that is checking has a diagnostic only if it was re-enabled.
    let is_out = |it: &&Seen| match it.status.health {
        Health::Checking => it.status.diagnostic.is_some(),
        health => health == Health::Down,
    };
    let down: Vec<_> = row.seen.iter().filter(is_out).collect();
    let mut whys: Vec<_> = down.iter().map(|seen| why(seen)).collect();
    whys.dedup();
    match whys.as_slice() {
        // All nodes that reach it say the same.
        [one] if down.len() == row.seen.len() => notes.push(one.clone()),
        _ => notes.extend(down.iter().map(|seen| format!("{}: {}", seen.node, why(seen)))),
    }
    notes.join("; ")
}

/// Why a member is down, according to the first node that reports it down.
pub(crate) fn down_reason(row: &MemberRow) -> Option<Diagnostic> {
    if !matches!(row.condition, Condition::Down | Condition::Partial) {
        return None;
    }
    row.seen
        .iter()
        .find(|seen| seen.status.health == Health::Down && !seen.status.is_standby())
        .map(reason_of)
}

/// Nodes of older versions send only the text.
fn reason_of(seen: &Seen) -> Diagnostic {
    let known = seen.status.diagnostic.as_deref().cloned();
    known.unwrap_or_else(|| Diagnostic::text_only(&seen.status.reason))
}

fn why(seen: &Seen) -> String {
    i18n::sentence(&reason_of(seen))
}

/// How each node sees a member; there while `member` names one.
#[component]
pub(crate) fn MemberDialog(
    rows: Memo<Vec<MemberRow>>,
    member: RwSignal<Option<String>>,
    may_edit: Signal<bool>,
    /// Opens the form of the member with this name.
    edit: Callback<String>,
) -> impl IntoView {
    let live = Live::here();
    let open = Memo::new(move |_| member.with(Option::is_some));
    let title = Signal::derive(move || member.get().unwrap_or_default());
    let dismiss = Callback::new(move |()| member.set(None));
    let row = Memo::new(move |_| {
        member.with(|name| {
            let name = name.as_ref()?;
            rows.with(|rows| rows.iter().find(|row| row.name == *name).cloned())
        })
    });
    let content = move || {
        let now_ms = live.now_ms.get();
        let row = row.get()?;
        let (address, name) = (row.spec.endpoint(), row.name.clone());
        let button = (may_edit.get() && !row.is_resolved).then(|| {
            let press = move || edit.run(name.clone());
            view! { <div class="dialog-foot"><Button text=tr!("Edit member…") press /></div> }
        });
        Some(view! {
            <div class="stack">
                <code>{address}</code>
                <h3>{tr!("Health by node")}</h3>
                <ul class="seen">
                    {row.seen.iter().map(|seen| seen_by(seen, now_ms)).collect_view()}
                </ul>
                {button}
            </div>
        })
    };
    view! {
        <Dialog title open dismiss>
            {content}
        </Dialog>
    }
}

/// What one node says of a member.
fn seen_by(seen: &Seen, now_ms: u64) -> AnyView {
    let status = &seen.status;
    let ago = |at_ms: u64| format::span(now_ms.saturating_sub(at_ms));
    let since = say!("for {span}", span = ago(status.since_ms));
    let probe = status.last_probe_us.map(|us| say!("probe {time}", time = format::duration(us)));
    let facts: Vec<_> = std::iter::once(since).chain(probe).collect();
    let reason = (!status.reason.is_empty()).then(|| {
        let has_failed = status.health == Health::Down && !status.is_standby();
        let class = if has_failed { "reason" } else { "quiet small" };
        if let Some(summary) = translated_health(status) {
            return view! {
                <p class=class>{summary}</p>
                <EnglishDetail text=status.reason.clone() />
            }
            .into_any();
        }
        let diagnostic = reason_of(seen);
        view! {
            <p class=class>
                <Said diagnostic />
            </p>
        }
        .into_any()
    });
    let badge = match status.is_standby() {
        true => view! { <ConditionBadge condition=Condition::Standby /> }.into_any(),
        false => view! { <HealthBadge health=status.health /> }.into_any(),
    };
    let agent = status.agent.clone().map(|text| view! { <p class="small"><Foreign text /></p> });
    let traffic = status.last_error.as_ref().map(|error| {
        let (text, ago) = (error.text.clone(), ago(error.at_ms));
        let when = say!("Last request or connection failure, {ago} ago:", ago);
        view! { <p class="small">{when} " " <Foreign text /></p> }
    });
    view! {
        <li>
            <div class="line-head">
                {badge}
                <span class="seen-node">{seen.node.clone()}</span>
                <span class="quiet small">{facts.join(" · ")}</span>
            </div>
            {reason}
            {agent}
            {traffic}
        </li>
    }
    .into_any()
}

/// A member with no failure has no diagnostic, so other languages get a summary of its health state.
fn translated_health(status: &MemberStatus) -> Option<&'static str> {
    if i18n::is_english() || status.diagnostic.is_some() {
        return None;
    }
    match status.health {
        Health::Up if status.last_probe_us.is_some() => {
            Some(tr!("The member passes its health checks"))
        }
        Health::Up => Some(tr!("The member is available")),
        Health::Checking => Some(tr!("Waiting for health check results")),
        Health::Unmonitored => Some(tr!("The nodes run no health checks for this member")),
        Health::Down => None,
    }
}

fn doing_text(action: MemberAction) -> &'static str {
    match action {
        MemberAction::Disable => tr!("Disabling…"),
        MemberAction::Drain { .. } => tr!("Starting to drain…"),
        MemberAction::Enable => tr!("Enabling…"),
        MemberAction::ForceOffline => tr!("Forcing offline…"),
    }
}

//! What an operator does to a node: shown what would happen first, then done, then told what
//! happened.

use ballast_client::WriteOptions;
use ballast_model::ha::{FailoverReport, MoveReport, Preview};
use ballast_model::{Availability, Problem};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::Desk;
use super::nodes::availability_text;
use super::preview::{Answer, PreviewPane};
use crate::components::{Button, Dialog, Failure, Foreign, Icon, Look, Symbol, Toasts};
use crate::format;
use crate::ha;
use crate::i18n::{self, say, tr};
use crate::session::explain;

/// What is done to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NodeAction {
    /// Its groups are moved away, once.
    Standby,
    /// It may own groups, or may not, until somebody changes that.
    Set(Availability),
}

impl NodeAction {
    /// What its button says.
    pub(super) fn text(self) -> &'static str {
        match self {
            Self::Standby => tr!("Force standby…"),
            Self::Set(Availability::Available) => tr!("Return to service"),
            Self::Set(Availability::Maintenance) => tr!("Maintenance…"),
            Self::Set(Availability::Offline) => tr!("Take offline…"),
        }
    }

    fn hint(self) -> &'static str {
        match self {
            Self::Standby => tr!(
                "The node's traffic groups fail over now, one at a time, without interrupting requests. The node stays in service and can take over again."
            ),
            Self::Set(Availability::Available) => tr!(
                "The node can own traffic groups again. Groups with failback enabled return automatically; fail over the others manually."
            ),
            Self::Set(Availability::Maintenance) => tr!(
                "The node hands its traffic groups to other nodes. Until you return it to service, it owns a group only if no other node can."
            ),
            Self::Set(Availability::Offline) => tr!(
                "Until you return it to service, the node owns no traffic group, even if no other node can take over."
            ),
        }
    }

    fn look(self) -> Look {
        match self {
            Self::Set(Availability::Offline) => Look::Danger,
            _ => Look::Primary,
        }
    }

    /// Whether groups leave the node.
    fn empties(self) -> bool {
        self != Self::Set(Availability::Available)
    }
}

/// Asks whether it is to be done; there while something is about to be.
#[component]
pub(super) fn ActionDialog(desk: Desk) -> impl IntoView {
    let dismiss = Callback::new(move |()| desk.asking.set(None));
    let title = Signal::derive(move || {
        let asking = desk.asking.get();
        asking.map(|(node, action)| i18n::action_title(&node, action.text())).unwrap_or_default()
    });
    let open = Memo::new(move |_| desk.asking.with(Option::is_some));
    let content =
        move || desk.asking.get().map(|(node, action)| view! { <Asking desk node action /> });
    view! {
        <Dialog title open dismiss wide=true>
            {content}
        </Dialog>
    }
}

#[component]
fn Asking(desk: Desk, node: String, action: NodeAction) -> impl IntoView {
    let node = StoredValue::new(node);
    let busy = RwSignal::new(false);
    let problem = RwSignal::new(None::<Problem>);
    let report = RwSignal::new(None::<FailoverReport>);
    let toasts = Toasts::here();
    let confirm = Callback::new(move |()| {
        busy.set(true);
        problem.set(None);
        // The dialog may be closed before the answer comes, and what it keeps goes with it.
        let node = node.get_value();
        spawn_local(async move {
            let done = carry_out(desk, &node, action).await;
            let is_left = busy.try_set(false).is_some();
            match done {
                Ok(Done::Moved(moved)) => {
                    report.try_set(Some(moved));
                }
                Ok(Done::Set { availability, not_applied }) => {
                    let title = i18n::state_changed(&node, availability_text(availability));
                    toasts.taken(title, &not_applied);
                    if !is_left {
                        desk.asking.try_set(None);
                    }
                }
                Err(found) if is_left => toasts.bad(say!("{node} was not changed", node), &found),
                Err(found) => {
                    problem.try_set(Some(found));
                }
            }
            desk.live.refresh();
        });
    });
    let dismiss = Callback::new(move |()| desk.asking.set(None));
    let title = move || say!("{node} was not changed", node = node.read_value());
    move || {
        if let Some(report) = report.get() {
            return view! {
                <div class="stack">
                    <Moves report />
                    <div class="dialog-foot">
                        <Button look=Look::Primary text=tr!("Close") press=dismiss />
                    </div>
                </div>
            }
            .into_any();
        }
        view! {
            <div class="stack">
                <p>{action.hint()}</p>
                {action
                    .empties()
                    .then(|| view! { <Emptied desk node=node.get_value() action /> })}
                {move || problem.get().map(|problem| view! { <Failure title=title() problem /> })}
                <div class="dialog-foot">
                    <Button text=tr!("Cancel") press=dismiss />
                    <Button
                        look=action.look()
                        text=action.text().trim_end_matches('…').to_owned()
                        busy
                        press=confirm
                    />
                </div>
            </div>
        }
        .into_any()
    }
}

/// What came of it.
enum Done {
    /// The call itself moved groups.
    Moved(FailoverReport),
    /// It is declared, and all nodes but these carry it out.
    Set { availability: Availability, not_applied: Vec<String> },
}

async fn carry_out(desk: Desk, node: &str, action: NodeAction) -> Result<Done, Problem> {
    let client = desk.session.client();
    match action {
        NodeAction::Standby => client.standby(node).await.map(Done::Moved),
        NodeAction::Set(availability) => {
            let options = WriteOptions::new().wait_applied();
            let written = client.set_availability(node, availability, &options).await;
            written.map(|written| Done::Set { availability, not_applied: written.not_applied })
        }
    }
    .map_err(|error| explain(&error))
}

/// Who takes the groups of a node that is emptied.
#[component]
fn Emptied(desk: Desk, node: String, action: NodeAction) -> impl IntoView {
    let answer = Answer::new(desk.session);
    answer.ask(vec![node.clone()]);
    let adapt = move |preview: Preview| {
        if action == NodeAction::Set(Availability::Offline) {
            return ha::with_quorum(preview);
        }
        desk.groups.with(|groups| ha::left(&preview, &node, groups, |spec| desk.connections(spec)))
    };
    view! { <PreviewPane answer adapt /> }
}

/// What was moved, and what was not.
#[component]
pub(super) fn Moves(report: FailoverReport) -> impl IntoView {
    if report.moves.is_empty() {
        return view! { <p>{tr!("No traffic group would fail over")}</p> }.into_any();
    }
    let lines = report.moves.iter().map(line);
    view! {
        <div role="status">
            <ul class="moves done">{lines.collect_view()}</ul>
        </div>
    }
    .into_any()
}

fn line(moved: &MoveReport) -> AnyView {
    let group = &moved.group;
    if let Some(error) = &moved.error {
        let error = ballast_model::Message::from_parts(error, moved.error_key.clone());
        let from = moved.from.as_deref().unwrap_or(tr!("no owner"));
        return view! {
            <li class="bad">
                <Icon symbol=Symbol::Warning />
                <strong>{group.clone()}</strong>
                <span>{say!("stays on {node}", node = from)}</span>
                <p class="reason">
                    <Foreign text=error />
                </p>
            </li>
        }
        .into_any();
    }
    let to = &moved.to;
    let ms = |ms: u64| format::duration(ms * 1_000);
    let (title, note) = match &moved.from {
        Some(from) if from == to => (say!("{node} already owns {group}", group, node = to), None),
        Some(from) => {
            let path = say!("{from} → {to}", from, to);
            let note = (moved.quiesced_ms > 0).then(|| {
                say!("idle connections were given {time} to close", time = ms(moved.quiesced_ms))
            });
            (say!("{group}: {path} in {time}", group, path, time = ms(moved.moved_ms)), note)
        }
        None => {
            (say!("{group}: {path} in {time}", group, path = to, time = ms(moved.moved_ms)), None)
        }
    };
    view! {
        <li class="good">
            <Icon symbol=Symbol::Up />
            <strong>{title}</strong>
            <span class="quiet small">{note}</span>
        </li>
    }
    .into_any()
}

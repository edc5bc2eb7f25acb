//! Adding a machine to the cluster: the commands to run on it, and the progress of the join.

use ballast_model::api::{ClusterStep, JoinTokenInfo};
use ballast_model::{Kind, NodeRole, Problem};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::Desk;
use crate::components::{
    Badge, Button, Copyable, Dialog, Failure, Look, SelectField, Symbol, TextField, Tone,
    focus_first_fault,
};
use crate::format;
use crate::i18n::{say, tr};
use crate::joining::{Machine, next_name};
use crate::pages::role_text;
use crate::writing::Writer;

/// Whether the joining node is new or a replacement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum JoinKind {
    /// Replaces the named dead node.
    Replace(String),
    New,
}

/// The dialog for adding or replacing a node. Shown while `desk.joining` is set.
#[component]
pub(super) fn JoinDialog(desk: Desk) -> impl IntoView {
    let open = Memo::new(move |_| desk.joining.with(Option::is_some));
    let title = Signal::derive(move || match desk.joining.get() {
        Some(JoinKind::Replace(node)) => say!("Replace node {node}", node),
        _ => tr!("Add node").to_owned(),
    });
    let dismiss = Callback::new(move |()| desk.joining.set(None));
    let content = move || desk.joining.get().map(|joiner| view! { <Form desk joiner /> });
    view! {
        <Dialog title open dismiss wide=true>
            {content}
        </Dialog>
    }
}

/// The node's name, its machine, and its join token.
type Ready = (String, Machine, JoinTokenInfo);

#[component]
fn Form(desk: Desk, joiner: JoinKind) -> impl IntoView {
    let writer = Writer::here();
    let replaced = match &joiner {
        JoinKind::Replace(node) => Some(node.clone()),
        JoinKind::New => None,
    };
    let names = desk.live.index.with_untracked(|index| index.names(Kind::Node));
    let name = RwSignal::new(replaced.clone().unwrap_or_else(|| next_name(&names)));
    let address =
        RwSignal::new(replaced.as_ref().map(|node| host_of(desk, node)).unwrap_or_default());
    let role = RwSignal::new(NodeRole::Traffic);
    let is_tried = RwSignal::new(false);
    let busy = RwSignal::new(false);
    let problem = RwSignal::new(None::<Problem>);
    let ready = RwSignal::new(None::<Ready>);
    let (is_new, names) = (replaced.is_none(), StoredValue::new(names));
    let name_error = Signal::derive(move || {
        let name = name.get();
        let fault = match Machine::is_name(name.trim()) {
            false => Some(tr!("is not a valid name")),
            true if is_new && names.read_value().iter().any(|it| it == name.trim()) => {
                Some(tr!("already exists"))
            }
            true => None,
        };
        fault.filter(|_| is_tried.get()).map(str::to_owned)
    });
    let address_error = Signal::derive(move || {
        let is_right = address.with(|address| Machine::new("a", address).is_some());
        (is_tried.get() && !is_right).then(|| tr!("is not a valid address or host name").to_owned())
    });
    let replaced = StoredValue::new(replaced);
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        is_tried.set(true);
        let name = name.get_untracked().trim().to_owned();
        let machine = address.with_untracked(|address| Machine::new(&name, address));
        let is_faulty = name_error.with_untracked(Option::is_some);
        let Some(machine) = machine.filter(|_| !is_faulty) else { return focus_first_fault() };
        if busy.get_untracked() {
            return;
        }
        busy.set(true);
        problem.set(None);
        let (role, replaced) = (role.get_untracked(), replaced.get_value());
        spawn_local(async move {
            let made = writer.join_token(role, replaced.as_deref()).await;
            busy.try_set(false);
            match made {
                Ok(token) => {
                    ready.try_set(Some((name, machine, token)));
                }
                Err(found) if found.status == 401 => desk.session.expired(),
                Err(found) => {
                    problem.try_set(Some(found));
                }
            }
        });
    };
    let roles = [NodeRole::Traffic, NodeRole::Witness].map(|role| (role, role_text(role)));
    move || {
        if let Some((name, machine, token)) = ready.get() {
            return view! { <Commands desk name machine token /> }.into_any();
        }
        view! {
            <form class="stack" novalidate=true on:submit=submit>
                <div class="grid">
                    <TextField
                        label=tr!("Name")
                        value=name
                        focus=is_new
                        readonly=!is_new
                        required=true
                        hint=tr!("Use letters, digits, dots and hyphens.")
                        error=name_error
                    />
                    <TextField
                        label=tr!("Address")
                        value=address
                        focus=!is_new
                        required=true
                        placeholder="192.0.2.13"
                        hint=tr!("Other nodes connect to this address.")
                        error=address_error
                    />
                    {is_new
                        .then(|| {
                            view! { <SelectField label=tr!("Role") value=role choices=roles.to_vec() /> }
                        })}
                </div>
                {move || {
                    problem.get().map(|problem| view! { <Failure title=tr!("Could not create a join token") problem /> })
                }}
                <div class="dialog-foot">
                    <Button text=tr!("Cancel") press=move || desk.joining.set(None) />
                    <Button look=Look::Primary submit=true busy text=tr!("Generate commands") />
                </div>
            </form>
        }
        .into_any()
    }
}

/// The host of a node's cluster address, without the port.
fn host_of(desk: Desk, node: &str) -> String {
    desk.live.declared.with_untracked(|declared| {
        let mut nodes = declared.iter().flat_map(|declared| &declared.nodes);
        let address = nodes.find(|it| it.name == node).map(|it| it.spec.cluster_address.as_str());
        let host = address.and_then(|it| it.rsplit_once(':')).map(|(host, _)| host.to_owned());
        host.unwrap_or_default()
    })
}

/// The join commands, the time until their token expires, and the progress of the join.
#[component]
fn Commands(desk: Desk, name: String, machine: Machine, token: JoinTokenInfo) -> impl IntoView {
    let peer = token.peers.first().map_or("HOST:7400", String::as_str);
    let text = machine.commands(token.role, &token.token, peer);
    let text = Signal::derive(move || text.clone());
    let expires_at_ms = token.expires_at_ms;
    let left = move || {
        let left_ms = expires_at_ms.saturating_sub(desk.live.now_ms.get());
        let left = format::span(left_ms);
        match left_ms {
            0 => tr!("The join token has expired. Generate the commands again").to_owned(),
            _ => say!("Single use, expires in {left}", left),
        }
    };
    // A node that is being replaced is already listed, so check that a node with this name responds.
    let stage = Memo::new(move |_| {
        let is_joining = desk.cluster.with(|cluster| {
            let mut steps = cluster.iter().flat_map(|cluster| &cluster.steps);
            steps.any(|step| matches!(step, ClusterStep::Joining { node } if *node == name))
        });
        let answers = desk.live.status.with(|status| {
            let mut nodes = status.iter().flat_map(|status| &status.nodes);
            nodes.any(|node| node.name == name && node.status.is_some())
        });
        match (is_joining, answers) {
            (true, _) => Stage::Joining,
            (false, true) => Stage::Joined,
            (false, false) => Stage::Awaited,
        }
    });
    let progress = move || {
        let (tone, symbol, text) = match stage.get() {
            Stage::Awaited => (Tone::Neutral, Symbol::Waiting, tr!("Waiting for the node to join")),
            Stage::Joining => {
                let text = tr!("Joined, syncing the configuration");
                (Tone::Accent, Symbol::Checking, text)
            }
            Stage::Joined => (Tone::Good, Symbol::Up, tr!("Ready")),
        };
        view! { <Badge tone symbol text /> }
    };
    view! {
        <div class="stack">
            <p>{tr!("Install Ballast on the machine, then run these commands on it as root:")}</p>
            <Copyable text />
            <p class="hint">{tr!("This overwrites /etc/ballast/node.toml.")}</p>
            <div class="line-head" role="status">
                {progress}
            </div>
            <p class="quiet small">{left}</p>
            <div class="dialog-foot">
                <Button
                    look=Look::Primary
                    text=tr!("Close")
                    press=move || desk.joining.set(None)
                />
            </div>
        </div>
    }
}

/// The progress of a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Awaited,
    Joining,
    Joined,
}

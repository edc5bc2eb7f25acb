//! Nodes: their part in the replication, what each has applied, and what is under way with them.

mod alone;
mod change;
mod join;

use ballast_model::api::{ClusterInfo, ClusterStep};
use ballast_model::key_change::KeyStep;
use ballast_model::status::{NodeReport, NodeStatus, OldProcess, PlaneStatus};
use ballast_model::{NodeRole, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::{name_page, role_text};
use crate::components::{Badge, Button, Foreign, Icon, Loading, Look, Symbol, Table, Tone};
use crate::format;
use crate::i18n::{self, plane_name, say, tr};
use crate::live::Live;
use crate::session::Session;
use alone::{ContinueAlone, Dropped};
use change::{Change, ChangeDialog};
use join::{JoinDialog, JoinKind};

/// What the page shows, and what is about to be done; cheap to copy.
#[derive(Clone, Copy)]
struct Desk {
    session: Session,
    live: Live,
    /// What the cluster knows of itself; none before it is read, and for users who may not read it.
    cluster: RwSignal<Option<ClusterInfo>>,
    /// Who is about to join.
    joining: RwSignal<Option<JoinKind>>,
    /// What is about to be changed.
    changing: RwSignal<Option<Change>>,
}

impl Desk {
    fn new() -> Self {
        let desk = Self {
            session: Session::here(),
            live: Live::here(),
            cluster: RwSignal::new(None),
            joining: RwSignal::new(None),
            changing: RwSignal::new(None),
        };
        Effect::new(move |_| {
            desk.live.heard_ms.track();
            // Scoped accounts see no nodes, and each refusal would be a line in the audit trail.
            let declared = desk.live.declared;
            if declared.with(|it| it.as_ref().is_none_or(|it| it.nodes.is_empty())) {
                return;
            }
            let client = desk.session.client();
            spawn_local(async move {
                // The status says already where nobody answers.
                if let Ok(cluster) = client.cluster().await {
                    desk.cluster.try_set(Some(cluster));
                }
            });
        });
        desk
    }
}

/// The page.
#[component]
pub(crate) fn Nodes() -> impl IntoView {
    name_page(tr!("Nodes"));
    let desk = Desk::new();
    let live = desk.live;
    let is_admin = Memo::new(move |_| desk.session.may(Role::Admin));
    let heads = vec![
        (tr!("Name"), ""),
        (tr!("State"), ""),
        (tr!("Replication"), ""),
        (tr!("Applied"), "number"),
        (tr!("Planes"), ""),
        (tr!("Addresses"), ""),
        (tr!("Version"), ""),
        (tr!("Uptime"), "number"),
        ("", "actions"),
    ];
    let names = Memo::new(move |_| {
        live.status.with(|status| {
            let nodes = status.iter().flat_map(|status| &status.nodes);
            nodes.map(|node| node.name.clone()).collect::<Vec<_>>()
        })
    });
    let loaded = Memo::new(move |_| live.status.with(Option::is_some));
    let row = move |name: String| view! { <Row desk name is_admin /> };
    view! {
        <header class="page-head">
            <h1>{tr!("Nodes")}</h1>
            <Show when=move || is_admin.get()>
                <div class="button-row">
                    <Button
                        text=tr!("Rotate cluster keys…")
                        press=move || desk.changing.set(Some(Change::Keys))
                    />
                    <Button
                        look=Look::Primary
                        symbol=Symbol::Add
                        text=tr!("Add node")
                        press=move || desk.joining.set(Some(JoinKind::New))
                    />
                </div>
            </Show>
        </header>
        <ContinueAlone desk is_admin />
        <Dropped desk is_admin />
        <Steps desk />
        <section class="card node-table">
            <Show when=move || loaded.get() fallback=|| view! { <Loading /> }>
                <Table caption=tr!("Nodes") heads=heads.clone()>
                    <For each=move || names.get() key=String::clone children=row />
                </Table>
            </Show>
        </section>
        <JoinDialog desk />
        <ChangeDialog desk />
    }
}

/// The dialog for adding a node on another page, with a button for it while `is_offered`.
pub(super) fn add_node(is_offered: Signal<bool>) -> AnyView {
    let desk = Desk::new();
    let press = move || desk.joining.set(Some(JoinKind::New));
    view! {
        <Show when=move || is_offered.get()>
            <div><Button look=Look::Primary symbol=Symbol::Add text=tr!("Add node") press /></div>
        </Show>
        <JoinDialog desk />
    }
    .into_any()
}

/// What has begun and not ended.
#[component]
fn Steps(desk: Desk) -> impl IntoView {
    let steps = Memo::new(move |_| {
        desk.cluster.with(|cluster| cluster.as_ref().map(|it| it.steps.clone()).unwrap_or_default())
    });
    move || {
        let steps = steps.get();
        (!steps.is_empty()).then(|| {
            let line = |step: &ClusterStep| view! { <li>{step_text(step)}</li> };
            view! {
                <div class="notice warning" role="status">
                    <Icon symbol=Symbol::Waiting />
                    <div>
                        <strong>{tr!("In progress")}</strong>
                        <ul>{steps.iter().map(line).collect_view()}</ul>
                    </div>
                </div>
            }
        })
    }
}

fn step_text(step: &ClusterStep) -> String {
    match step {
        ClusterStep::ReplacementAwaited { node, .. } => {
            say!("Replacing {node}: waiting for the new machine to join", node)
        }
        ClusterStep::Joining { node } => {
            say!("{node} has joined and will vote once it is running and has caught up", node)
        }
        ClusterStep::ChangingKeys { key_step, awaits, .. } => {
            let waited = awaits.join(", ");
            let step = match key_step {
                KeyStep::Announce => tr!("preparing nodes"),
                KeyStep::Know => tr!("distributing the new keys"),
                KeyStep::Use => tr!("switching to the new keys"),
                KeyStep::Forget => tr!("removing the old keys"),
            };
            say!("Rotating cluster keys: {step}. Waiting for {waited}", step, waited)
        }
        ClusterStep::Leaving { node_id } => say!(
            "Node ID {node_id} was removed but remains a voter until the other nodes can form a quorum without it",
            node_id
        ),
    }
}

/// A node. What changes by itself is drawn inside of what does not, so that nobody loses the button under the finger.
#[component]
fn Row(desk: Desk, name: String, is_admin: Memo<bool>) -> impl IntoView {
    let (live, name) = (desk.live, StoredValue::new(name));
    let cells = move || {
        live.status.with(|status| {
            let status = status.as_ref()?;
            let report = status.nodes.iter().find(|node| node.name == *name.read_value())?;
            Some(draw(live, report, status.leader.as_deref(), status.index))
        })
    };
    let known = Memo::new(move |_| {
        live.status.with(|status| {
            let mut nodes = status.iter().flat_map(|status| &status.nodes);
            let node = nodes.find(|node| node.name == *name.read_value())?;
            Some((node.role, node.status.is_none()))
        })
    });
    view! {
        <tr>
            {cells}
            <td class="actions">
                <Show when=move || is_admin.get()>
                    <Actions desk name known />
                </Show>
            </td>
        </tr>
    }
}

#[component]
fn Actions(
    desk: Desk,
    name: StoredValue<String>,
    /// Its role, and whether it does not answer.
    known: Memo<Option<(NodeRole, bool)>>,
) -> impl IntoView {
    let is_silent = move || known.get().is_some_and(|(_, is_silent)| is_silent);
    let label = move |text: &str| format!("{} {}", text.trim_end_matches('…'), *name.read_value());
    let replace = move || desk.joining.set(Some(JoinKind::Replace(name.get_value())));
    let remove = move || desk.changing.set(Some(Change::Remove(name.get_value())));
    let other_role = move || {
        let (role, text) = match known.get()?.0 {
            NodeRole::Traffic => (NodeRole::Witness, tr!("Convert to witness…")),
            NodeRole::Witness => (NodeRole::Traffic, tr!("Convert to traffic node…")),
        };
        let press = move || desk.changing.set(Some(Change::Role(name.get_value(), role)));
        Some(view! { <Button text label=label(text) press /> })
    };
    view! {
        <div class="button-row">
            <Show when=is_silent>
                <Button text=tr!("Replace…") label=label(tr!("Replace…")) press=replace />
            </Show>
            <Show when=move || !is_silent()>{other_role}</Show>
            <Button text=tr!("Remove…") label=label(tr!("Remove…")) press=remove />
        </div>
    }
}

fn draw(live: Live, report: &NodeReport, leader: Option<&str>, index: u64) -> AnyView {
    let is_leader = leader == Some(report.name.as_str());
    let name = report.name.clone();
    let status = report.status.as_ref();
    let (tone, symbol, text) = match status {
        Some(_) => (Tone::Good, Symbol::Up, tr!("Online")),
        None => (Tone::Bad, Symbol::Down, tr!("Not responding")),
    };
    let error = report.error_message().filter(|_| status.is_none());
    let uptime =
        status.map(|status| format::span(live.now_ms.get().saturating_sub(status.started_at_ms)));
    let unknown = || "–".to_owned();
    view! {
        <th scope="row">
            <div class="row-name">{name.clone()}</div>
            <div class="row-notes">
                <Badge tone=Tone::Neutral text=role_text(report.role) />
                {is_leader
                    .then(|| {
                        view! { <Badge tone=Tone::Accent symbol=Symbol::Leader text=tr!("Leader") /> }
                    })}
            </div>
        </th>
        <td>
            <Badge tone symbol text />
            {error.map(|text| view! { <p class="reason"><Foreign text /></p> })}
        </td>
        <td class="nowrap" data-label=tr!("Replication")>{status.map(replication)}</td>
        <td class="number" data-label=tr!("Applied")>{status.map(|status| applied(status, index))}</td>
        <td class="broad" data-label=tr!("Planes")>{status.map(|s| s.planes.iter().map(|it| plane(s, it)).collect_view())}</td>
        <td class="broad" data-label=tr!("Addresses")>{addresses(live, &name)}</td>
        <td data-label=tr!("Version")>
            {status.map_or_else(unknown, |status| status.version.clone())}
            {status.map(|status| status.old_processes.iter().map(old_process).collect_view())}
        </td>
        <td class="number nowrap" data-label=tr!("Uptime")>{uptime.unwrap_or_else(unknown)}</td>
    }
    .into_any()
}

/// A process that an upgrade or reload replaced, and that is still draining its connections.
fn old_process(process: &OldProcess) -> AnyView {
    let (pid, version) = (process.pid, &process.version);
    let is_counted = process.error.is_none() && process.counted_index > 0;
    let connections = match (is_counted, process.connections) {
        (false, _) => tr!("connections unknown").to_owned(),
        (true, 1) => tr!("1 connection").to_owned(),
        (true, count) => {
            let count = format::count(count);
            say!("{count} connections", count)
        }
    };
    let name = match version.is_empty() {
        true => tr!("Old process").to_owned(),
        false => say!("Old process {version}", version),
    };
    let text = say!("{name}: {connections}", name, connections);
    let error = process.error.clone();
    view! {
        <p class="quiet small" title=format!("PID {pid}")>{text}</p>
        {error.map(|text| view! { <p class="reason"><Foreign text /></p> })}
    }
    .into_any()
}

fn replication(status: &NodeStatus) -> AnyView {
    let state = match status.raft.state.as_str() {
        "leader" => tr!("Leader"),
        "follower" => tr!("Follower"),
        "candidate" => tr!("Candidate"),
        "learner" => tr!("Learner"),
        _ => tr!("Unknown"),
    };
    let quorum =
        (!status.raft.has_quorum).then(|| view! { <p class="reason">{tr!("no quorum")}</p> });
    view! {
        <div>{state}</div>
        <div class="quiet small">{format!("{} {}", tr!("term"), status.raft.term)}</div>
        {quorum}
    }
    .into_any()
}

fn applied(status: &NodeStatus, index: u64) -> AnyView {
    let behind = index.saturating_sub(status.raft.applied_index);
    let late = (behind > 0).then(|| view! { <p class="reason">{i18n::behind(behind)}</p> });
    view! {
        <div>{format::count(status.raft.applied_index)}</div>
        {late}
    }
    .into_any()
}

fn plane(status: &NodeStatus, plane: &PlaneStatus) -> AnyView {
    let error = plane.error_message(&status.listeners);
    view! {
        <div class="nowrap">
            {plane_name(&plane.plane).to_owned()} " "
            <span class="quiet">{format::count(plane.applied_index)}</span>
        </div>
        {error.map(|text| view! { <p class="reason"><Foreign text /></p> })}
    }
    .into_any()
}

fn addresses(live: Live, node: &str) -> Option<AnyView> {
    live.declared.with(|declared| {
        let node = declared.iter().flat_map(|d| &d.nodes).find(|n| n.name == node)?;
        let cluster = (tr!("cluster"), node.spec.cluster_address.clone());
        let api = node.spec.api_addresses.iter().map(|address| (tr!("API"), address.clone()));
        let lines = std::iter::once(cluster).chain(api).map(|(what, address)| {
            view! {
                <div class="nowrap">
                    <code>{address}</code>
                    " "
                    <span class="quiet small">{what}</span>
                </div>
            }
        });
        Some(lines.collect_view().into_any())
    })
}

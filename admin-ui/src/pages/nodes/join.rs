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
use crate::i18n::{either, say, texts, words};
use crate::joining::{Machine, next_name};
use crate::pages::role_text;
use crate::writing::Writer;

words! {
    /// UI strings of the dialog.
    Words {
        address: "Address", "地址";
        address_hint: "Other nodes connect to this address.", "其他节点通过此地址连接该节点。";
        commands: "Generate commands", "生成命令";
        name_hint: "Use letters, digits, dots and hyphens.", "可使用字母、数字、点和连字符。";
        no_address: "is not a valid address or host name", "不是有效的地址或主机名";
        no_name: "is not a valid name", "不是有效的名称";
        not_made: "Could not create a join token", "未能创建加入令牌";
        part: "Role", "角色";
        paste: "Install Ballast on the machine, then run these commands on it as root:", "在该机器上安装 Ballast，然后以 root 身份执行以下命令：";
        replaces_file: "This overwrites /etc/ballast/node.toml.", "此操作会覆盖 /etc/ballast/node.toml。";
        taken: "already exists", "已存在";
        waits: "Waiting for the node to join", "等待节点加入";
    }
}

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
        Some(JoinKind::Replace(node)) => say!("Replace node {node}", "替换节点 {node}"),
        _ => either("Add node", "添加节点").to_owned(),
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
    let (words, writer) = (Words::chosen(), Writer::here());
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
            false => Some(words.no_name),
            true if is_new && names.read_value().iter().any(|it| it == name.trim()) => {
                Some(words.taken)
            }
            true => None,
        };
        fault.filter(|_| is_tried.get()).map(str::to_owned)
    });
    let address_error = Signal::derive(move || {
        let is_right = address.with(|address| Machine::new("a", address).is_some());
        (is_tried.get() && !is_right).then(|| words.no_address.to_owned())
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
                        label=texts().name
                        value=name
                        focus=is_new
                        readonly=!is_new
                        required=true
                        hint=words.name_hint
                        error=name_error
                    />
                    <TextField
                        label=words.address
                        value=address
                        focus=!is_new
                        required=true
                        placeholder="192.0.2.13"
                        hint=words.address_hint
                        error=address_error
                    />
                    {is_new
                        .then(|| {
                            view! { <SelectField label=words.part value=role choices=roles.to_vec() /> }
                        })}
                </div>
                {move || {
                    problem.get().map(|problem| view! { <Failure title=words.not_made problem /> })
                }}
                <div class="dialog-foot">
                    <Button text=texts().cancel press=move || desk.joining.set(None) />
                    <Button look=Look::Primary submit=true busy text=words.commands />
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
    let words = Words::chosen();
    let peer = token.peers.first().map_or("HOST:7400", String::as_str);
    let text = machine.commands(token.role, &token.token, peer);
    let text = Signal::derive(move || text.clone());
    let expires_at_ms = token.expires_at_ms;
    let left = move || {
        let left_ms = expires_at_ms.saturating_sub(desk.live.now_ms.get());
        let left = format::span(texts(), left_ms);
        match left_ms {
            0 => either(
                "The join token has expired. Generate the commands again",
                "加入令牌已过期，请重新生成命令",
            )
            .to_owned(),
            _ => say!("Single use, expires in {left}", "仅可使用一次，剩余 {left}"),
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
            Stage::Awaited => (Tone::Neutral, Symbol::Waiting, words.waits),
            Stage::Joining => {
                let text = either("Joined, syncing the configuration", "已加入，正在同步配置");
                (Tone::Accent, Symbol::Checking, text)
            }
            Stage::Joined => (Tone::Good, Symbol::Up, either("Ready", "已就绪")),
        };
        view! { <Badge tone symbol text /> }
    };
    view! {
        <div class="stack">
            <p>{words.paste}</p>
            <Copyable text />
            <p class="hint">{words.replaces_file}</p>
            <div class="line-head" role="status">
                {progress}
            </div>
            <p class="quiet small">{left}</p>
            <div class="dialog-foot">
                <Button
                    look=Look::Primary
                    text=texts().close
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

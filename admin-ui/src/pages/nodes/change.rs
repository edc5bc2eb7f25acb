//! The confirmation dialog for removing a node, changing its role or rotating keys, with a preview of the effects.

use ballast_model::ha::Preview;
use ballast_model::{Kind, NodeRole, Problem};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::Desk;
use crate::components::{Button, Copyable, Dialog, Failure, Look};
use crate::ha::with_quorum;
use crate::i18n::{either, say, texts, words};
use crate::pages::ha::{Answer, PreviewPane};
use crate::session::may_be_done;
use crate::writing::Writer;

words! {
    /// UI strings of the dialog.
    Words {
        change_keys: "Rotate keys", "轮换密钥";
        demote_hint: "Its floating addresses fail over to other nodes first. It then restarts as a witness, which only votes.", "其浮动地址会先切换到其他节点，随后该节点重启为见证节点，仅参与投票。";
        keys_hint: "Use this if a node was stolen or compromised, and remove that node first. The cluster gets new keys and a new certificate authority (CA). Nodes restart one at a time, three times each, and all users must sign in again. Replace your certificates, passwords and tokens yourself: anyone who has the machine can read them.", "适用于节点被盗或被入侵的情况，请先移除该节点。集群将生成新的密钥和证书颁发机构（CA）。各节点会依次重启，每个节点重启三次，所有用户都需要重新登录。请自行更换证书、密码和令牌，因为持有该机器的人可以读取它们。";
        leave_hint: "This node is still running. To let its connections finish, run this command on it instead:", "该节点仍在运行。如需让现有连接正常结束，请改为在该节点上执行：";
        may_be_done: "The operation may have succeeded", "无法确认操作结果";
        not_done: "The operation failed", "操作失败";
        promote_hint: "The node restarts and begins to carry traffic.", "该节点将重启并开始承载流量。";
        remove_hint: "The node is permanently removed from the cluster. To join again, it needs an empty state directory.", "该节点将从集群中永久移除。如需重新加入，必须先清空其状态目录。";
        remove_now: "Remove now", "立即移除";
    }
}

/// The operation that awaits confirmation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// Removes a node that has already been dropped from the cluster.
    Forget(String),
    Keys,
    Remove(String),
    Role(String, NodeRole),
}

impl Change {
    fn title(&self) -> String {
        match self {
            Self::Keys => either("Rotate the cluster keys?", "轮换集群密钥？").to_owned(),
            Self::Forget(node) | Self::Remove(node) => {
                say!("Remove node {node}?", "移除节点 {node}？")
            }
            Self::Role(node, NodeRole::Traffic) => {
                say!("Convert {node} to a traffic node?", "将 {node} 转为流量节点？")
            }
            Self::Role(node, NodeRole::Witness) => {
                say!("Convert {node} to a witness?", "将 {node} 转为见证节点？")
            }
        }
    }

    fn hint(&self) -> &'static str {
        let words = Words::chosen();
        match self {
            Self::Keys => words.keys_hint,
            Self::Forget(_) | Self::Remove(_) => words.remove_hint,
            Self::Role(_, NodeRole::Traffic) => words.promote_hint,
            Self::Role(_, NodeRole::Witness) => words.demote_hint,
        }
    }

    fn button(&self) -> (Look, &'static str) {
        let words = Words::chosen();
        match self {
            Self::Keys => (Look::Danger, words.change_keys),
            Self::Forget(_) | Self::Remove(_) => (Look::Danger, words.remove_now),
            Self::Role(..) => (Look::Primary, either("Convert node", "转换节点")),
        }
    }

    /// The node whose addresses would fail over to other nodes.
    fn emptied(&self) -> Option<&String> {
        match self {
            Self::Remove(node) | Self::Role(node, NodeRole::Witness) => Some(node),
            Self::Forget(_) | Self::Keys | Self::Role(_, NodeRole::Traffic) => None,
        }
    }

    async fn make(self, writer: Writer) -> Result<(), Problem> {
        match self {
            Self::Keys => writer.change_keys().await,
            Self::Forget(node) | Self::Remove(node) => writer.delete(Kind::Node, &[node]).await,
            Self::Role(node, role) => writer.set_role(&node, role).await,
        }
    }
}

/// The confirmation dialog. Shown while an operation awaits confirmation.
#[component]
pub(super) fn ChangeDialog(desk: Desk) -> impl IntoView {
    let open = Memo::new(move |_| desk.changing.with(Option::is_some));
    let title = Signal::derive(move || {
        desk.changing.with(|change| change.as_ref().map(Change::title)).unwrap_or_default()
    });
    let dismiss = Callback::new(move |()| desk.changing.set(None));
    let content = move || desk.changing.get().map(|change| view! { <Confirmation desk change /> });
    view! {
        <Dialog title open dismiss wide=true>
            {content}
        </Dialog>
    }
}

#[component]
fn Confirmation(desk: Desk, change: Change) -> impl IntoView {
    let (words, writer) = (Words::chosen(), Writer::here());
    let busy = RwSignal::new(false);
    let problem = RwSignal::new(None::<Problem>);
    let (look, text) = change.button();
    let hint = change.hint();
    let emptied = change.emptied().map(|node| {
        let answer = Answer::new(desk.session);
        answer.ask(vec![node.clone()]);
        view! { <PreviewPane answer adapt=|preview: Preview| with_quorum(preview) /> }
    });
    let is_alive = match &change {
        Change::Remove(node) => desk.live.status.with_untracked(|status| {
            let mut nodes = status.iter().flat_map(|status| &status.nodes);
            nodes.any(|report| report.name == *node && report.status.is_some())
        }),
        _ => false,
    };
    let leave = is_alive.then(|| {
        let text = Signal::derive(|| "ballastd leave\n".to_owned());
        view! {
            <p>{words.leave_hint}</p>
            <Copyable text />
        }
    });
    let change = StoredValue::new(change);
    let confirm = move || {
        busy.set(true);
        problem.set(None);
        let change = change.get_value();
        spawn_local(async move {
            let made = change.make(writer).await;
            if busy.try_set(false).is_some() {
                // The dialog has been closed.
                return;
            }
            match made {
                Ok(()) => desk.changing.set(None),
                Err(found) if found.status == 401 => desk.session.expired(),
                Err(found) => problem.set(Some(found)),
            }
        });
    };
    let failure = move || {
        let problem = problem.get()?;
        let title = if may_be_done(&problem) { words.may_be_done } else { words.not_done };
        Some(view! { <Failure title problem /> })
    };
    view! {
        <div class="stack">
            <p>{hint}</p>
            {emptied}
            {leave}
            {failure}
            <div class="dialog-foot">
                <Button text=texts().cancel press=move || desk.changing.set(None) />
                <Button look text busy press=confirm />
            </div>
        </div>
    }
}

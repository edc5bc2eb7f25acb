//! Continuing alone: offered while no other node responds, and confirmed by typing the cluster's name.

use ballast_model::Problem;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::Desk;
use super::change::Change;
use crate::components::{Button, Copyable, Dialog, Failure, Icon, Look, Symbol, TextField};
use crate::ha::dropped_nodes;
use crate::i18n::{say, texts, words};
use crate::session::may_be_done;
use crate::writing::Writer;

words! {
    /// What the notice and the dialog say.
    Words {
        afterwards: "Traffic is not interrupted. When a dropped node comes back, run this command on it to restore its place in the traffic groups:", "流量不会中断。被剔除的节点恢复后，在其上执行以下命令即可恢复其在流量组中的位置：";
        confirm: "Continue alone", "以单节点运行";
        may_be_done: "The operation may have succeeded", "无法确认操作结果";
        no_quorum: "No other node is responding, so the configuration is read-only. Members can still be drained, disabled and enabled.", "其他节点均无响应，配置当前只读。仍可排空、停用和启用成员。";
        not_done: "Nothing was changed", "未做任何更改";
        offer: "Continue alone…", "以单节点运行…";
        rejoin: "To bring a node back, run these commands on it:", "如需恢复某个节点，请在该节点上执行以下命令：";
        title: "Continue with this node alone?", "仅用本节点继续运行？";
        warning: "Make sure that they are down, not just unreachable: a node that is still running keeps serving its old configuration and may hold the same addresses.", "请确认这些节点确已停机，而不只是无法访问：仍在运行的节点会继续使用旧配置，并可能持有相同的地址。";
    }
}

/// The notice with its button, and the dialog.
#[component]
pub(super) fn ContinueAlone(desk: Desk, is_admin: Memo<bool>) -> impl IntoView {
    let words = Words::chosen();
    let is_alone = Memo::new(move |_| {
        desk.live.status.with(|status| {
            status.as_ref().is_some_and(|status| {
                let up_count = status.nodes.iter().filter(|node| node.status.is_some()).count();
                !status.writable && up_count == 1 && status.nodes.len() > 1
            })
        })
    });
    let asking = RwSignal::new(false);
    let open = Memo::new(move |_| asking.get());
    let title = Signal::derive(move || words.title.to_owned());
    let dismiss = Callback::new(move |()| asking.set(false));
    let content = move || open.get().then(|| view! { <Confirming desk asking /> });
    view! {
        <Show when=move || is_alone.get()>
            <div class="notice warning" role="status">
                <Icon symbol=Symbol::Waiting />
                <div class="stack">
                    <p>{words.no_quorum}</p>
                    <Show when=move || is_admin.get()>
                        <div class="button-row start">
                            <Button text=words.offer press=move || asking.set(true) />
                        </div>
                    </Show>
                </div>
            </div>
        </Show>
        <Dialog title open dismiss wide=true>
            {content}
        </Dialog>
    }
}

/// Lists the nodes that were dropped and have not rejoined.
#[component]
pub(super) fn Dropped(desk: Desk, is_admin: Memo<bool>) -> impl IntoView {
    let names = Memo::new(move |_| {
        desk.live.status.with(|status| status.as_ref().map(dropped_nodes).unwrap_or_default())
    });
    let line = move |node: String| {
        let text = say!(
            "{node} was dropped when the cluster continued alone",
            "集群以单节点运行时已剔除 {node}"
        );
        let label = say!("Remove {node}", "移除 {node}");
        let remove = move || desk.changing.set(Some(Change::Forget(node.clone())));
        let button = is_admin.get().then(|| {
            let text = super::Words::chosen().remove;
            view! { <Button text label press=remove /> }
        });
        view! { <li><strong>{text}</strong> {button}</li> }
    };
    move || {
        let lines: Vec<_> = names.get().into_iter().map(line).collect();
        let command = Signal::derive(|| "ballastd rejoin\nsystemctl restart ballast\n".to_owned());
        (!lines.is_empty()).then(|| {
            view! {
                <div class="notice warning dropped" role="status">
                    <Icon symbol=Symbol::Warning />
                    <div>
                        <ul>{lines}</ul>
                        <p>{Words::chosen().rejoin}</p>
                        <Copyable text=command />
                    </div>
                </div>
            }
        })
    }
}

#[component]
fn Confirming(desk: Desk, asking: RwSignal<bool>) -> impl IntoView {
    let (words, writer) = (Words::chosen(), Writer::here());
    let (busy, typed) = (RwSignal::new(false), RwSignal::new(String::new()));
    let problem = RwSignal::new(None::<Problem>);
    let (cluster, others) = desk.live.status.with_untracked(|status| {
        let nodes = status.iter().flat_map(|status| &status.nodes);
        let others: Vec<_> = nodes.filter(|it| it.status.is_none()).map(|it| &*it.name).collect();
        (status.as_ref().map(|it| it.cluster_name.clone()).unwrap_or_default(), others.join(", "))
    });
    let dropped = say!("These nodes will be dropped: {others}.", "将剔除以下节点：{others}。");
    let label =
        say!("Type the cluster name ({cluster}) to confirm", "输入集群名称（{cluster}）以确认");
    let command = Signal::derive(|| "ballastd rejoin\n".to_owned());
    let confirm = move || {
        busy.set(true);
        problem.set(None);
        let name = typed.get_untracked();
        spawn_local(async move {
            let result = writer.continue_alone(name.trim()).await;
            if busy.try_set(false).is_some() {
                // The dialog is gone.
                return;
            }
            match result {
                Ok(()) => asking.set(false),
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
            <p><strong>{dropped}</strong> " " {words.warning}</p>
            <p>{words.afterwards}</p>
            <Copyable text=command />
            <TextField label value=typed required=true focus=true />
            {failure}
            <div class="dialog-foot">
                <Button text=texts().cancel press=move || asking.set(false) />
                <Button look=Look::Danger text=words.confirm busy press=confirm />
            </div>
        </div>
    }
}

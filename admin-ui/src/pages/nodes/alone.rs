//! Continuing alone: offered while no other node responds, and confirmed by typing the cluster's name.

use ballast_model::Problem;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::Desk;
use super::change::Change;
use crate::components::{Button, Copyable, Dialog, Failure, Icon, Look, Symbol, TextField};
use crate::ha::dropped_nodes;
use crate::i18n::{say, tr};
use crate::session::may_be_done;
use crate::writing::Writer;

/// The notice with its button, and the dialog.
#[component]
pub(super) fn ContinueAlone(desk: Desk, is_admin: Memo<bool>) -> impl IntoView {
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
    let title = Signal::derive(move || tr!("Continue with this node alone?").to_owned());
    let dismiss = Callback::new(move |()| asking.set(false));
    let content = move || open.get().then(|| view! { <Confirming desk asking /> });
    view! {
        <Show when=move || is_alone.get()>
            <div class="notice warning" role="status">
                <Icon symbol=Symbol::Waiting />
                <div class="stack">
                    <p>{tr!("No other node is responding, so the configuration is read-only. Members can still be drained, disabled and enabled.")}</p>
                    <Show when=move || is_admin.get()>
                        <div class="button-row start">
                            <Button text=tr!("Continue alone…") press=move || asking.set(true) />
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
        let text = say!("{node} was dropped when the cluster continued alone", node);
        let label = say!("Remove {node}", node);
        let remove = move || desk.changing.set(Some(Change::Forget(node.clone())));
        let button = is_admin.get().then(|| {
            let text = tr!("Remove…");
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
                        <p>{tr!("To bring a node back, run these commands on it:")}</p>
                        <Copyable text=command />
                    </div>
                </div>
            }
        })
    }
}

#[component]
fn Confirming(desk: Desk, asking: RwSignal<bool>) -> impl IntoView {
    let writer = Writer::here();
    let (busy, typed) = (RwSignal::new(false), RwSignal::new(String::new()));
    let problem = RwSignal::new(None::<Problem>);
    let (cluster, others) = desk.live.status.with_untracked(|status| {
        let nodes = status.iter().flat_map(|status| &status.nodes);
        let others: Vec<_> = nodes.filter(|it| it.status.is_none()).map(|it| &*it.name).collect();
        (status.as_ref().map(|it| it.cluster_name.clone()).unwrap_or_default(), others.join(", "))
    });
    let dropped = say!("These nodes will be dropped: {others}.", others);
    let label = say!("Type the cluster name ({cluster}) to confirm", cluster);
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
        let title = if may_be_done(&problem) {
            tr!("The operation may have succeeded")
        } else {
            tr!("Nothing was changed")
        };
        Some(view! { <Failure title problem /> })
    };
    view! {
        <div class="stack">
            <p><strong>{dropped}</strong> " " {tr!("Make sure that they are down, not just unreachable: a node that is still running keeps serving its old configuration and may hold the same addresses.")}</p>
            <p>{tr!("Traffic is not interrupted. When a dropped node comes back, run this command on it to restore its place in the traffic groups:")}</p>
            <Copyable text=command />
            <TextField label value=typed required=true focus=true />
            {failure}
            <div class="dialog-foot">
                <Button text=tr!("Cancel") press=move || asking.set(false) />
                <Button look=Look::Danger text=tr!("Continue alone") busy press=confirm />
            </div>
        </div>
    }
}

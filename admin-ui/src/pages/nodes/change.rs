//! The confirmation dialog for removing a node, changing its role or rotating keys, with a preview of the effects.

use ballast_model::ha::Preview;
use ballast_model::{Kind, NodeRole, Problem};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::Desk;
use crate::components::{Button, Copyable, Dialog, Failure, Look};
use crate::ha::with_quorum;
use crate::i18n::{say, tr};
use crate::pages::ha::{Answer, PreviewPane};
use crate::session::may_be_done;
use crate::writing::Writer;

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
            Self::Keys => tr!("Rotate the cluster keys?").to_owned(),
            Self::Forget(node) | Self::Remove(node) => {
                say!("Remove node {node}?", node)
            }
            Self::Role(node, NodeRole::Traffic) => {
                say!("Convert {node} to a traffic node?", node)
            }
            Self::Role(node, NodeRole::Witness) => {
                say!("Convert {node} to a witness?", node)
            }
        }
    }

    fn hint(&self) -> &'static str {
        match self {
            Self::Keys => tr!(
                "Use this if a node was stolen or compromised, and remove that node first. The cluster gets new keys and a new certificate authority (CA). Nodes restart one at a time, three times each, and all users must sign in again. Replace your certificates, passwords and tokens yourself: anyone who has the machine can read them."
            ),
            Self::Forget(_) | Self::Remove(_) => tr!(
                "The node is permanently removed from the cluster. To join again, it needs an empty state directory."
            ),
            Self::Role(_, NodeRole::Traffic) => {
                tr!("The node restarts and begins to carry traffic.")
            }
            Self::Role(_, NodeRole::Witness) => tr!(
                "Its floating addresses fail over to other nodes first. It then restarts as a witness, which only votes."
            ),
        }
    }

    fn button(&self) -> (Look, &'static str) {
        match self {
            Self::Keys => (Look::Danger, tr!("Rotate keys")),
            Self::Forget(_) | Self::Remove(_) => (Look::Danger, tr!("Remove now")),
            Self::Role(..) => (Look::Primary, tr!("Convert node")),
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
    let writer = Writer::here();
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
            <p>{tr!("This node is still running. To let its connections finish, run this command on it instead:")}</p>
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
        let title = if may_be_done(&problem) {
            tr!("The operation may have succeeded")
        } else {
            tr!("The operation failed")
        };
        Some(view! { <Failure title problem /> })
    };
    view! {
        <div class="stack">
            <p>{hint}</p>
            {emptied}
            {leave}
            {failure}
            <div class="dialog-foot">
                <Button text=tr!("Cancel") press=move || desk.changing.set(None) />
                <Button look text busy press=confirm />
            </div>
        </div>
    }
}

//! The confirmation dialog for deleting resources. It shows what references them and what would break.

use ballast_model::{Kind, Problem, ResourceRef};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::hooks::{use_location, use_navigate};

use super::Editor;
use crate::components::{Button, Dialog, Failure, Icon, Look, ObjectLink, Symbol};
use crate::i18n::{say, tr};
use crate::index::reference;
use crate::kind;
use crate::parts::{Deferred, LazyView, Tool};
use crate::session::may_be_done;
use crate::writing::Writer;

/// Maximum number of names to list.
const NAMED_MAX_COUNT: usize = 20;

/// The dialog, which is open while a deletion awaits confirmation.
#[component]
pub(super) fn DeleteDialog(editor: Editor) -> impl IntoView {
    let writer = Writer::here();
    let (navigate, here) = (StoredValue::new_local(use_navigate()), use_location().pathname);
    let busy = RwSignal::new(false);
    let problem = RwSignal::new(None::<Problem>);
    let dismiss = Callback::new(move |()| {
        editor.deleting.set(None);
        problem.set(None);
    });
    let confirm = Callback::new(move |()| {
        let Some((kind, names)) = editor.deleting.get_untracked() else { return };
        busy.set(true);
        problem.set(None);
        spawn_local(async move {
            let deleted = writer.delete(kind, &names).await;
            busy.try_set(false);
            match deleted {
                Ok(()) => {
                    editor.deleting.try_set(None);
                    let here = here.try_get_untracked();
                    let is_here = |name: &String| here.as_ref() == Some(&kind::path(kind, name));
                    // Leave the page of a resource that was just deleted.
                    if names.iter().any(is_here) {
                        let list = kind::list_path(kind);
                        navigate.try_with_value(|navigate| navigate(&list, Default::default()));
                    }
                }
                Err(found) if found.status == 401 => editor.session.expired(),
                Err(found) => {
                    problem.try_set(Some(found));
                }
            }
        });
    });
    let title = Signal::derive(move || question(editor));
    let open = Memo::new(move |_| editor.deleting.with(Option::is_some));
    let content = move || editor.deleting.get().map(|(kind, names)| about(editor, kind, &names));
    let failure = move || {
        let problem = problem.get()?;
        let is_open = may_be_done(&problem);
        let title = if is_open {
            tr!("The resource may have been deleted")
        } else {
            tr!("Could not delete")
        };
        Some(view! { <Failure title problem /> })
    };
    view! {
        <Dialog title open dismiss>
            <div class="stack">
                {content}
                {failure}
                <div class="dialog-foot">
                    <Button text=tr!("Cancel") press=dismiss />
                    <Button
                        look=Look::Danger
                        symbol=Symbol::Remove
                        text=tr!("Delete")
                        busy
                        press=confirm
                    />
                </div>
            </div>
        </Dialog>
    }
}

fn question(editor: Editor) -> String {
    match editor.deleting.get() {
        Some((kind, names)) if names.len() == 1 => {
            let title = kind::title(kind, &names[0]);
            crate::format::spaced(&say!("Delete {title}?", title))
        }
        Some((_, names)) => {
            let count = names.len();
            say!("Delete {count} resources?", count)
        }
        None => String::new(),
    }
}

/// The consequences of the deletion, and the resources whose references block it.
fn about(editor: Editor, kind: Kind, names: &[String]) -> AnyView {
    let doomed: Vec<ResourceRef> = names.iter().map(|name| reference(kind, name)).collect();
    let users = editor.live.index.with(|index| {
        let mut users: Vec<_> = names.iter().flat_map(|name| index.used_by(kind, name)).collect();
        users.sort();
        users.dedup();
        users.retain(|user| !doomed.contains(user));
        users
    });
    let listed = (names.len() > 1).then(|| {
        let shown = names.iter().take(NAMED_MAX_COUNT).cloned().collect::<Vec<_>>().join(", ");
        let more = names.len().saturating_sub(NAMED_MAX_COUNT);
        let more = (more > 0).then(|| say!(" and {more} more", more));
        view! { <p>{shown} {more}</p> }
    });
    let in_use = (!users.is_empty()).then(|| {
        let link = |resource: ResourceRef| view! { <li><ObjectLink resource /></li> };
        let links = users.into_iter().take(NAMED_MAX_COUNT).map(link).collect_view();
        // The dialog would hide the page that the link leads to.
        let followed = move |_| editor.deleting.set(None);
        view! {
            <div class="notice warning">
                <Icon symbol=Symbol::Warning />
                <div>
                    <strong>{tr!("In use. Remove these references first")}</strong>
                    <ul class="objects" on:click=followed>
                        {links}
                    </ul>
                </div>
            </div>
        }
    });
    let offline = (kind == Kind::VirtualServer).then(|| {
        let piece = LazyView::Tool(Tool::OfflineDomains(names.to_vec()));
        view! { <Deferred piece /> }
    });
    let is_told = in_use.is_none()
        || matches!(kind, Kind::IdentityProvider | Kind::TrafficGroup | Kind::User);
    let loss = is_told.then(|| view! { <p>{loss(kind)}</p> });
    view! {
        {loss}
        {listed}
        {offline}
        {in_use}
    }
    .into_any()
}

/// What deleting it breaks.
fn loss(kind: Kind) -> &'static str {
    match kind {
        Kind::IdentityProvider => {
            tr!("Its users will no longer be able to sign in.")
        }
        Kind::Mesh => {
            tr!("Its CA is deleted, so every sidecar needs a new token. Delete its services first.")
        }
        Kind::MeshService => tr!(
            "Calls to it will fail, and its stopped workloads are revoked. Stop its running workloads first."
        ),
        Kind::Node => tr!("The node will leave the cluster."),
        Kind::Site => tr!(
            "Its domains will go offline, unless a wildcard site or the virtual server's own pool serves them."
        ),
        Kind::Team => tr!(
            "Its accounts lose their shared virtual servers and quotas, and other teams can take its domains."
        ),
        Kind::Token => tr!("API clients that use this token will lose access."),
        Kind::TrafficGroup => tr!(
            "Its floating addresses will be removed from the network, and clients that use them will be disconnected."
        ),
        Kind::User => {
            tr!("This user will no longer be able to sign in.")
        }
        Kind::VirtualServer => {
            tr!("Clients will no longer be able to connect.")
        }
        _ => tr!("Not in use, so traffic is not affected."),
    }
}

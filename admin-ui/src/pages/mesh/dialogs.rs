//! The dialogs that allow a denied call, and that confirm what cannot be undone or causes an outage.

use std::sync::Arc;

use ballast_model::mesh::DeniedCall;
use ballast_model::spec::mesh_service::is_ingress;
use ballast_model::{INGRESS, Kind, Problem};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::{Page, ca, tokens};
use crate::components::{Button, Dialog, Failure, Look, SelectField, TextField};
use crate::i18n::{say, tr};
use crate::mesh;
use crate::pages::change::{ChangeDialog, Edit};
use crate::session::may_be_done;
use crate::writing::CaAction;

/// What a dialog is for.
#[derive(Clone)]
pub(super) enum Task {
    Allow(DeniedCall),
    Ca(CaAction),
    /// With the service, and the name of its workload or the ID of its token.
    Confirm(Confirmed, String, String),
    /// With the service.
    CreateToken(String),
}

#[derive(Clone, Copy)]
pub(super) enum Confirmed {
    DeleteToken,
    DrainLast,
    Revoke,
}

impl Task {
    pub(super) fn dialog(self, page: Page) -> AnyView {
        match self {
            Self::Allow(call) => allow(call),
            Self::Ca(action) => ca::dialog(page, action),
            Self::Confirm(action, service, name) => confirm(page, action, service, name),
            Self::CreateToken(service) => tokens::dialog(page, service),
        }
    }
}

fn allow(DeniedCall { from, to, method, path, .. }: DeniedCall) -> AnyView {
    let title = say!("Allow calls from {from} to {to}", from, to);
    let effect = match from.as_str() {
        INGRESS => say!(
            "This adds an allow rule to {to}. It applies to every virtual server of the cluster.",
            to
        ),
        _ if is_ingress(&from) => {
            say!("This adds an allow rule to {to}. It applies only to that site.", to)
        }
        _ => say!(
            "This adds an allow rule to {to}. It applies to every workload of {from}.",
            to,
            from
        ),
    };
    let is_http = method.is_some();
    let (open, is_narrow) = (RwSignal::new(true), RwSignal::new(is_http));
    let methods = RwSignal::new(method.unwrap_or_default());
    let prefix = RwSignal::new(mesh::path_prefix(&path.unwrap_or_default()));
    let edit: Edit = Arc::new(move |service| {
        let rule = match is_narrow.get() {
            true => mesh::rule(&from, &methods.get(), &prefix.get()),
            false => mesh::rule(&from, "", ""),
        };
        mesh::add_rule(service, &rule)
    });
    let extent = move || {
        let choices = vec![(true, tr!("By method and path prefix")), (false, tr!("All calls"))];
        view! { <SelectField label=tr!("Calls to allow") value=is_narrow choices /> }
    };
    let methods_hint = tr!("Separated by commas. Leave empty for all methods.");
    let prefix_hint = tr!(
        "Also matches every path below it. It cannot contain * ? # ; or \\. Leave empty for all paths."
    );
    view! {
        <ChangeDialog kind=Kind::MeshService name=to title open edit text=tr!("Allow")>
            <p>{effect.clone()}</p>
            {is_http.then(extent)}
            <Show when=move || is_narrow.get()>
                <TextField label=tr!("Methods") value=methods hint=methods_hint />
                <TextField label=tr!("Path prefix") value=prefix hint=prefix_hint />
            </Show>
        </ChangeDialog>
    }
    .into_any()
}

fn confirm(page: Page, action: Confirmed, service: String, name: String) -> AnyView {
    let (title, effect, text) = match action {
        Confirmed::DeleteToken => (
            say!("Delete enrollment token {name}?", name),
            tr!(
                "No more sidecars can enroll with it. Workloads that have already enrolled are not affected."
            ),
            tr!("Delete"),
        ),
        Confirmed::DrainLast => (
            say!("Drain {service}/{name}?", service, name),
            tr!("It is the last healthy workload in its pool, so calls to the pool will fail."),
            tr!("Drain anyway"),
        ),
        Confirmed::Revoke => (
            say!("Revoke {service}/{name}?", service, name),
            tr!(
                "This cannot be undone. The workload's connections are closed, its certificate is refused, and its sidecar exits. If it used an enrollment token, that token is deleted. If it is the last healthy workload, calls to its pool will fail."
            ),
            tr!("Revoke permanently"),
        ),
    };
    let (open, busy) = (RwSignal::new(true), RwSignal::new(false));
    let (problem, subject) = (RwSignal::new(None::<Problem>), StoredValue::new((service, name)));
    let dismiss = Callback::new(move |()| open.set(false));
    let press = move || {
        let (service, name) = subject.get_value();
        busy.set(true);
        spawn_local(async move {
            let result = match action {
                Confirmed::DeleteToken => page.writer.delete_mesh_token(&service, &name).await,
                Confirmed::DrainLast => page.writer.set_drained(service, name, true, true).await,
                Confirmed::Revoke => page.writer.revoke(&service, &name).await,
            };
            busy.try_set(false);
            if result.is_ok() {
                open.try_set(false);
            }
            problem.try_set(result.err());
        });
    };
    view! {
        <Dialog title open dismiss>
            <div class="stack">
                <p>{effect}</p>
                {move || problem.get().map(failure)}
                <div class="dialog-foot">
                    <Button text=tr!("Cancel") press=dismiss />
                    <Button look=Look::Danger text busy press />
                </div>
            </div>
        </Dialog>
    }
    .into_any()
}

pub(super) fn failure(problem: Problem) -> AnyView {
    let title = match may_be_done(&problem) {
        true => tr!("The operation may have succeeded" @ "mesh"),
        false => tr!("The operation failed"),
    };
    view! { <Failure title problem /> }.into_any()
}

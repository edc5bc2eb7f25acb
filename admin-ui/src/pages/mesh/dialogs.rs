//! The dialogs that allow a denied call, and that confirm what cannot be undone or causes an outage.

use std::sync::Arc;

use ballast_model::mesh::DeniedCall;
use ballast_model::{INGRESS, Kind, Problem};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::{Page, tokens};
use crate::components::{Button, Dialog, Failure, Look, SelectField, TextField};
use crate::i18n::{either, say, texts};
use crate::mesh;
use crate::pages::change::{ChangeDialog, Edit};
use crate::session::may_be_done;

/// What a dialog is for.
#[derive(Clone)]
pub(super) enum Task {
    Allow(DeniedCall),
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
            Self::Confirm(action, service, name) => confirm(page, action, service, name),
            Self::CreateToken(service) => tokens::dialog(page, service),
        }
    }
}

fn allow(DeniedCall { from, to, method, path, .. }: DeniedCall) -> AnyView {
    let title = say!("Allow calls from {from} to {to}", "允许 {from} 调用 {to}");
    let effect = match from.as_str() {
        INGRESS => say!(
            "This adds an allow rule to {to}. It applies to every virtual server of the cluster.",
            "这将为 {to} 添加一条允许规则，适用于集群的所有虚拟服务器。"
        ),
        _ => say!(
            "This adds an allow rule to {to}. It applies to every workload of {from}.",
            "这将为 {to} 添加一条允许规则，适用于 {from} 的所有工作负载。"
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
        let choices = vec![
            (true, either("By method and path prefix", "按方法和路径前缀")),
            (false, either("All calls", "所有调用")),
        ];
        view! { <SelectField label=either("Calls to allow", "允许的调用") value=is_narrow choices /> }
    };
    let methods_hint = either(
        "Separated by commas. Leave empty for all methods.",
        "以逗号分隔。留空表示所有方法。",
    );
    let prefix_hint = either(
        "Also matches every path below it. It cannot contain * ? # ; or \\. Leave empty for all paths.",
        "同时匹配其下的所有路径。不能包含 * ? # ; 或 \\。留空表示所有路径。",
    );
    view! {
        <ChangeDialog kind=Kind::MeshService name=to title open edit text=either("Allow", "允许")>
            <p>{effect.clone()}</p>
            {is_http.then(extent)}
            <Show when=move || is_narrow.get()>
                <TextField label=either("Methods", "方法") value=methods hint=methods_hint />
                <TextField label=either("Path prefix", "路径前缀") value=prefix hint=prefix_hint />
            </Show>
        </ChangeDialog>
    }
    .into_any()
}

fn confirm(page: Page, action: Confirmed, service: String, name: String) -> AnyView {
    let (title, effect, text) = match action {
        Confirmed::DeleteToken => (
            say!("Delete enrollment token {name}?", "删除注册令牌 {name}？"),
            either(
                "No more sidecars can enroll with it. Workloads that have already enrolled are not affected.",
                "Sidecar 将无法再使用它注册。已注册的工作负载不受影响。",
            ),
            texts().delete,
        ),
        Confirmed::DrainLast => (
            say!("Drain {service}/{name}?", "排空 {service}/{name}？"),
            either(
                "It is the last healthy workload in its pool, so calls to the pool will fail.",
                "它是服务器池中最后一个健康的工作负载，排空后对该服务器池的调用将会失败。",
            ),
            either("Drain anyway", "仍然排空"),
        ),
        Confirmed::Revoke => (
            say!("Revoke {service}/{name}?", "吊销 {service}/{name}？"),
            either(
                "This cannot be undone. The workload's connections are closed, its certificate is refused, and its sidecar exits. If it used an enrollment token, that token is deleted. If it is the last healthy workload, calls to its pool will fail.",
                "此操作无法撤销。该工作负载的连接将被关闭，证书将被拒绝，其 Sidecar 将退出。如果它使用了注册令牌，该令牌也会被删除。如果它是最后一个健康的工作负载，发往其服务器池的调用将会失败。",
            ),
            either("Revoke permanently", "永久吊销"),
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
                    <Button text=texts().cancel press=dismiss />
                    <Button look=Look::Danger text busy press />
                </div>
            </div>
        </Dialog>
    }
    .into_any()
}

pub(super) fn failure(problem: Problem) -> AnyView {
    let title = match may_be_done(&problem) {
        true => either("The operation may have succeeded", "无法确认操作是否成功"),
        false => either("The operation failed", "操作失败"),
    };
    view! { <Failure title problem /> }.into_any()
}

//! The tables of services and of their workloads.

use ballast_model::mesh::{MeshServiceStatus, WorkloadState, WorkloadStatus};
use ballast_model::{Kind, MeshAuthorization, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::dialogs::{Confirmed, Task};
use super::{Listing, Page, cell, expiry};
use crate::components::{Badge, Button, Symbol, Tone};
use crate::i18n::{say, tr};
use crate::kind;

pub(super) fn services(page: Page) -> AnyView {
    let services = Memo::new(move |_| {
        let status = page.status.read();
        status.services.iter().filter(|it| page.shows(&it.name)).cloned().collect::<Vec<_>>()
    });
    let row = move |service: Memo<MeshServiceStatus>| {
        let MeshServiceStatus { name, spiffe_id, port_of, .. } = service.get_untracked();
        let (href, label) = (kind::path(Kind::MeshService, &name), say!("Edit {name}", name));
        let edit = move || page.editor.edit(Kind::MeshService, &service.get_untracked().name);
        let authorization = |it: &MeshServiceStatus| {
            Some(match it.authorization {
                MeshAuthorization::Enforce => say!("Enforce"),
                MeshAuthorization::LogOnly => say!("Log only"),
            })
        };
        view! {
            <tr>
                <th scope="row"><a class="row-name" href=href>{name}</a>{port_of.map(|parent| view! { <p class="quiet">{say!("Port of {parent}", parent)}</p> })}</th>
                <td><code>{spiffe_id}</code></td>
                {cell(service, "", |it| Some(it.protocol.as_str().to_uppercase()))}
                {cell(service, "", authorization)}
                {cell(service, "number", |it| Some(format!("{} / {}", it.healthy_count, it.running_count)))}
                <td class="actions">
                    <Show when=move || page.may(Role::Editor, &service.get().name)>
                        <Button text=tr!("Edit") label=label.clone() press=edit />
                    </Show>
                </td>
            </tr>
        }
        .into_any()
    };
    let listing = Listing {
        caption: kind::many(Kind::MeshService),
        heads: vec![
            (tr!("Service"), ""),
            (tr!("Identity"), ""),
            (tr!("Protocol"), ""),
            (tr!("Authorization"), ""),
            (tr!("Healthy / running"), "number"),
            ("", ""),
        ],
        empty: tr!("No services match the selection"),
    };
    listing.draw(services, |it| it.name.clone(), row)
}

pub(super) fn section(page: Page) -> AnyView {
    let workloads = Memo::new(move |_| {
        let status = page.status.read();
        let mut workloads: Vec<_> =
            status.workloads.iter().filter(|it| page.shows(&it.service)).cloned().collect();
        // A long list is cut off, and must still show its problems.
        workloads.sort_by_key(|it| (!it.state.is_running(), reason(it).is_empty() && !it.drained));
        workloads
    });
    let listing = Listing {
        caption: tr!("Workloads and their sidecars"),
        heads: vec![
            (tr!("Workload"), ""),
            (tr!("State"), ""),
            (tr!("Pool"), ""),
            (tr!("Address"), ""),
            (tr!("Node"), ""),
            (tr!("Certificate expires"), ""),
            ("", ""),
        ],
        empty: tr!("No workloads. Create an enrollment token, and start a sidecar with it."),
    };
    listing.draw(workloads, |it| format!("{} {}", it.service, it.name), move |it| row(page, it))
}

fn row(page: Page, workload: Memo<WorkloadStatus>) -> AnyView {
    let WorkloadStatus { service, name, .. } = workload.get_untracked();
    let state = move || {
        let WorkloadStatus { state, drained, standby, has_other_role, .. } = workload.get();
        let (symbol, tone, text) = match state {
            WorkloadState::Unhealthy if has_other_role => {
                (Symbol::HighAvailability, Tone::Neutral, tr!("Other role"))
            }
            WorkloadState::Healthy => (Symbol::Up, Tone::Good, tr!("Healthy")),
            WorkloadState::Unhealthy => (Symbol::Down, Tone::Bad, tr!("Unhealthy")),
            WorkloadState::Offline => (Symbol::Offline, Tone::Neutral, tr!("Offline")),
            WorkloadState::Revoked => (Symbol::Disabled, Tone::Neutral, tr!("Revoked")),
        };
        let drained = (drained && state != WorkloadState::Revoked).then(|| {
            view! { <Badge tone=Tone::Accent symbol=Symbol::Draining text=tr!("Drained") /> }
        });
        let standby = standby.then(|| view! { <Badge tone=Tone::Neutral symbol=Symbol::HighAvailability text=tr!("Standby") /> });
        view! { <Badge tone symbol text /> {standby} {drained} }
    };
    let version = move || workload.get().version.map(|version| say!("Sidecar {version}", version));
    view! {
        <tr>
            <th scope="row"><span class="quiet">{service} " / "</span><span class="row-name">{name}</span><p class="quiet">{version}</p></th>
            <td><div class="badges">{state}</div><p class=move || workload.with(reason_class)>{move || workload.with(reason)}</p></td>
            {cell(workload, "", pools)}
            {cell(workload, "nowrap", |it| it.address.map(|it| it.to_string()))}
            {cell(workload, "", |it| it.node.clone())}
            {cell(workload, "nowrap", move |it| Some(expiry(page, it.certificate_expires_at_ms?)))}
            <td class="actions">{buttons(page, workload)}</td>
        </tr>
    }
    .into_any()
}

/// Its pool, and the further ports that it serves.
fn pools(workload: &WorkloadStatus) -> Option<String> {
    let ports = workload.ports.iter().map(|port| say!("port {port}", port));
    let all: Vec<_> = workload.pool.iter().cloned().chain(ports).collect();
    (!all.is_empty()).then(|| all.join(", "))
}

/// Old processes and a replica's role are not faults.
fn reason_class(it: &WorkloadStatus) -> &'static str {
    let is_fine = it.node.is_some()
        && (it.health_reason.is_none() || it.has_other_role)
        && it.error.is_none()
        && it.upgrade_error.is_none();
    if is_fine { "reason harmless" } else { "reason" }
}

fn reason(workload: &WorkloadStatus) -> String {
    let disconnected = (workload.state.is_running() && workload.node.is_none())
        .then(|| say!("Not connected to the cluster"));
    let not_upgraded =
        workload.upgrade_error.as_ref().map(|error| say!("Upgrade failed: {error}", error));
    let count = workload.old_process_count;
    let old =
        (count > 0).then(|| say!("Old processes that still have connections: {count}", count));
    // Each server of a pair has the wrong role for one of its two pools.
    let is_expected = workload.has_other_role && workload.state == WorkloadState::Healthy;
    let health = workload.health_reason.clone().filter(|_| !is_expected);
    let reasons = [disconnected, health, workload.error.clone(), not_upgraded, old];
    reasons.into_iter().flatten().collect::<Vec<_>>().join("; ")
}

fn buttons(page: Page, workload: Memo<WorkloadStatus>) -> AnyView {
    let may = move |role| {
        workload.with(|it| it.state != WorkloadState::Revoked && page.may(role, &it.service))
    };
    let label = move |text: &str| {
        workload.with_untracked(|it| format!("{text} {}/{}", it.service, it.name))
    };
    let busy = RwSignal::new(false);
    let set_drained = move |drained: bool| {
        let WorkloadStatus { service, name, .. } = workload.get_untracked();
        busy.set(true);
        spawn_local(async move {
            match page.writer.set_drained(service.clone(), name.clone(), drained, false).await {
                Err(problem) if drained && problem.code == "not_able" => {
                    page.open(Task::Confirm(Confirmed::DrainLast, service, name));
                }
                Err(problem) if problem.status != 401 => {
                    page.writer.workload_unchanged(&name, &problem);
                }
                _ => {}
            }
            busy.try_set(false);
        });
    };
    // A workload without a pool receives no calls, so there is nothing to drain.
    let is_drained = Memo::new(move |_| {
        let (drained, has_pool) = workload.with(|it| (it.drained, pools(it).is_some()));
        (may(Role::Operator) && (drained || has_pool)).then_some(drained)
    });
    let drain = move || {
        let drained = is_drained.get()?;
        let text = if drained { tr!("Enable") } else { tr!("Drain") };
        Some(view! { <Button text label=label(text) busy press=move || set_drained(!drained) /> })
    };
    let revoke = move || {
        let WorkloadStatus { service, name, .. } = workload.get_untracked();
        page.open(Task::Confirm(Confirmed::Revoke, service, name));
    };
    let text = tr!("Revoke");
    view! {
        <div class="button-row tight">
            {drain}
            <Show when=move || may(Role::Editor)><Button text label=label(text) press=revoke /></Show>
        </div>
    }
    .into_any()
}

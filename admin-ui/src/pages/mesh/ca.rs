//! The mesh's CA, and its rotation.

use ballast_model::mesh::{MeshCaRequest, MeshCaRotation, MeshCaStep};
use ballast_model::{Problem, Role, Scope};
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::dialogs::{Task, failure};
use super::{Page, expiry};
use crate::certificate::joined;
use crate::components::{Badge, Button, Dialog, Look, Symbol, TextOrFiles, Tone};
use crate::i18n::tr;
use crate::pages::object::pair;
use crate::writing::CaAction;

/// Most names that a list shows.
const NAME_MAX_COUNT: usize = 20;

pub(super) fn section(page: Page) -> AnyView {
    let rotation = Memo::new(move |_| page.status.with(|it| it.ca_rotation.clone()));
    let subject = move || page.status.with(|it| it.ca_subject.clone());
    let fingerprint = move || page.status.with(|it| it.ca_fingerprint.clone());
    let expires = move || expiry(page, page.status.with(|it| it.ca_expires_at_ms));
    let step = Memo::new(move |_| rotation.with(|it| it.as_ref().map(|it| it.step)));
    let button = move |text: &'static str, action| view! { <Button text press=move || page.open(Task::Ca(action)) /> };
    let buttons = move || {
        (page.session.may(Role::Admin) && page.live.scope.with(Scope::is_unlimited)).then(|| {
            match step.get() {
                None => button(tr!("Rotate CA…"), CaAction::Rotate),
                Some(MeshCaStep::Distributing) => button(tr!("Cancel rotation…"), CaAction::Cancel),
                Some(_) => button(tr!("Finish rotation…"), CaAction::Finish),
            }
        })
    };
    view! {
        <dl class="facts-list">
            {pair(tr!("CA subject"), subject.into_any())}
            {pair(tr!("CA fingerprint"), view! { <code class="fingerprint">{fingerprint}</code> }.into_any())}
            {pair(tr!("Expires"), expires.into_any())}
        </dl>
        {move || rotation.get().map(|it| view! { {steps(it.step)} {obstacles(it)} })}
        <div>{buttons}</div>
    }
    .into_any()
}

fn steps(current: MeshCaStep) -> AnyView {
    let all = [
        (MeshCaStep::Distributing, tr!("1. Distribute the new CA")),
        (MeshCaStep::Reissuing, tr!("2. Issue new certificates")),
        (MeshCaStep::Switched, tr!("3. Retire the old CA")),
    ];
    let badges = all.map(|(step, text)| {
        let (tone, symbol) = match step.cmp(&current) {
            std::cmp::Ordering::Less => (Tone::Good, Symbol::Up),
            std::cmp::Ordering::Equal => (Tone::Accent, Symbol::Move),
            std::cmp::Ordering::Greater => (Tone::Neutral, Symbol::Offline),
        };
        view! { <Badge tone symbol text /> }
    });
    view! { <div class="badges" role="status">{badges.collect_view()}</div> }.into_any()
}

fn obstacles(rotation: MeshCaRotation) -> AnyView {
    let lists = [
        (
            rotation.waiting_nodes,
            tr!("Waiting for these nodes. Start them, or remove those that are gone:"),
        ),
        (
            rotation.waiting_workloads,
            tr!("Waiting for these workloads. Their sidecars must be connected and up to date:"),
        ),
        (
            rotation.stopped_workloads,
            tr!(
                "These workloads are stopped. Start or revoke them, or they will need a new token:"
            ),
        ),
        (
            rotation.pinned_workloads,
            tr!("Change --ca-fingerprint of these workloads to the new fingerprint:"),
        ),
        (
            rotation.old_tokens,
            tr!("These tokens name the old CA. Replace them where they are used, and delete them:"),
        ),
    ];
    let paragraphs = lists.into_iter().filter(|it| !it.0.is_empty()).map(|(mut names, advice)| {
        if names.len() > NAME_MAX_COUNT {
            names.truncate(NAME_MAX_COUNT);
            names.push("…".to_owned());
        }
        view! { <p>{advice}" "<strong>{names.join(", ")}</strong></p> }
    });
    paragraphs.collect_view().into_any()
}

pub(super) fn dialog(page: Page, action: CaAction) -> AnyView {
    // Only what the user has seen here is cut off.
    let rotation = page
        .status
        .with_untracked(|it| it.ca_rotation.clone())
        .filter(|_| action == CaAction::Finish);
    let force = rotation.as_ref().is_some_and(|it| it.obstacles().next().is_some());
    let revokes = rotation.as_ref().is_some_and(|it| !it.stopped_workloads.is_empty());
    let (title, effect, text) = match action {
        CaAction::Rotate => (
            tr!("Rotate the mesh's CA"),
            tr!(
                "Nodes and sidecars first learn to trust the new CA, and then get certificates from it. No call fails. The old CA is trusted until you finish the rotation."
            ),
            tr!("Start rotation"),
        ),
        CaAction::Cancel => (
            tr!("Cancel the rotation?"),
            tr!("The new CA and the tokens that name it are deleted."),
            tr!("Delete the new CA"),
        ),
        CaAction::Finish => (
            tr!("Finish the rotation?"),
            tr!(
                "The old CA's key is deleted, and its certificates and tokens stop working. This cannot be undone."
            ),
            if force { tr!("Finish anyway") } else { tr!("Finish rotation") },
        ),
    };
    let (open, busy, pem) =
        (RwSignal::new(true), RwSignal::new(false), RwSignal::new(String::new()));
    let (problem, dismiss) =
        (RwSignal::new(None::<Problem>), Callback::new(move |()| open.set(false)));
    let generates = Memo::new(move |_| {
        problem.read().as_ref().is_some_and(|it| it.code == "own_mesh_ca")
            && pem.read().trim().is_empty()
    });
    let press = move || {
        let generate = generates.get_untracked();
        let certificate_pem = Some(pem.get_untracked()).filter(|it| !it.trim().is_empty());
        busy.set(true);
        spawn_local(async move {
            let request = MeshCaRequest { certificate_pem, private_key_pem: None, generate };
            let result = page.writer.change_mesh_ca(action, &request, force).await;
            busy.try_set(false);
            open.try_set(result.is_err());
            problem.try_set(result.err());
        });
    };
    let own = move || {
        let hint = tr!(
            "Paste or choose the certificate and private key of an intermediate CA. Leave empty to generate a CA."
        );
        view! { <TextOrFiles label=tr!("Your own CA") value=pem joined hint placeholder="-----BEGIN CERTIFICATE-----" /> }
    };
    let (look, rotation) =
        (if force { Look::Danger } else { Look::Primary }, StoredValue::new(rotation));
    view! {
        <Dialog title open dismiss>
            <div class="stack">
                <p>{effect}</p>
                {rotation.get_value().map(obstacles)}
                {revokes.then(|| view! { <p>{tr!("If you finish now, the stopped workloads are revoked.")}</p> })}
                {(action == CaAction::Rotate).then(own)}
                {move || problem.get().map(failure)}
                <div class="dialog-foot">
                    <Button text=tr!("Close") press=dismiss />
                    {move || view! { <Button look text=if generates.get() { tr!("Generate a CA anyway") } else { text } busy press /> }}
                </div>
            </div>
        </Dialog>
    }
    .into_any()
}

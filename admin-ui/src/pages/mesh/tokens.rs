//! Lists, creates and deletes the enrollment tokens of a service.

use ballast_model::mesh::{MeshToken, MeshTokenRequest};
use ballast_model::{Problem, Role};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::dialogs::{Confirmed, Task, failure};
use super::{Listing, Page, cell, choices, expiry, service_choice};
use crate::components::{
    Button, Copyable, Dialog, Failure, Look, SelectField, Symbol, TextField, focus_first,
    focus_first_fault,
};
use crate::i18n::{say, tr};
use crate::mesh;
use crate::session::explain;
use crate::subscribe::subscribe;

pub(super) fn section(page: Page, services: Memo<Vec<String>>) -> AnyView {
    let service = service_choice(page, services);
    let (read, problem) = (RwSignal::new(Vec::<MeshToken>::new()), RwSignal::new(None::<Problem>));
    // Every change of a token advances the log.
    let index = Memo::new(move |_| page.live.status.with(|it| it.as_ref().map(|it| it.index)));
    let turn = StoredValue::new(0_u64);
    Effect::new(move |_| {
        subscribe(index);
        turn.update_value(|turn| *turn += 1);
        let (name, own_turn, client) = (service.get(), turn.get_value(), page.session.client());
        if name.is_empty() {
            return;
        }
        spawn_local(async move {
            match client.mesh_tokens(&name).await {
                _ if turn.try_get_value() != Some(own_turn) => {}
                Ok(tokens) => {
                    read.set(tokens);
                    problem.set(None);
                }
                Err(error) if error.status() == Some(401) => page.session.expired(),
                Err(error) => problem.set(Some(explain(&error))),
            }
        });
    });
    let tokens = Memo::new(move |_| {
        let (service, now_ms) = (service.get(), page.live.now_ms.get());
        let is_shown = |it: &MeshToken| it.service == service && it.expires_at_ms > now_ms;
        read.get().into_iter().filter(is_shown).collect::<Vec<_>>()
    });
    let listing = Listing {
        caption: tr!("Unexpired enrollment tokens"),
        heads: vec![("ID", ""), (tr!("Use"), ""), (tr!("Expires" @ "mesh token"), ""), ("", "")],
        empty: tr!("This service has no unexpired tokens"),
    };
    let select = move |(_, names): (String, Vec<String>)| {
        view! { <SelectField label=tr!("Service") value=service choices=choices(names) /> }
    };
    let title = tr!("Could not load the tokens");
    let create = move || page.open(Task::CreateToken(service.get_untracked()));
    view! {
        <div class="mesh-form">
            <For each=move || [(page.selected.get(), services.get())] key=Clone::clone children=select />
            <Show when=move || page.may(Role::Editor, &service.get())>
                <Button symbol=Symbol::Add text=tr!("New enrollment token") press=create />
            </Show>
        </div>
        {move || problem.get().map(|problem| view! { <Failure title problem /> })}
        {listing.draw(tokens, |it| it.id.clone(), move |token| row(page, token))}
    }
    .into_any()
}

fn row(page: Page, token: Memo<MeshToken>) -> AnyView {
    let MeshToken { id, service, single_use, .. } = token.get_untracked();
    let label = say!("Delete token {id}", id);
    let press = move || {
        let MeshToken { id, service, .. } = token.get_untracked();
        page.open(Task::Confirm(Confirmed::DeleteToken, service, id));
    };
    view! {
        <tr>
            <th scope="row"><code>{id}</code></th>
            <td>{uses(single_use)}</td>
            {cell(token, "", move |it| Some(expiry(page, it.expires_at_ms)))}
            <td class="actions">
                <Show when=move || page.may(Role::Editor, &service)>
                    <Button text=tr!("Delete") label=label.clone() press />
                </Show>
            </td>
        </tr>
    }
    .into_any()
}

fn uses(single_use: bool) -> &'static str {
    match single_use {
        true => tr!("One sidecar"),
        false => tr!("Any number of sidecars"),
    }
}

pub(super) fn dialog(page: Page, service: String) -> AnyView {
    let title = say!("New enrollment token for {service}", service);
    let (open, service) = (RwSignal::new(true), StoredValue::new(service));
    // The token, and the command that uses it.
    let created = RwSignal::new(None::<(String, String)>);
    let busy = RwSignal::new(false);
    // Closing the dialog while the request is under way would lose the token.
    let dismiss = Callback::new(move |()| open.set(busy.get_untracked()));
    let content = move || match created.get() {
        None => untrack(|| form(page, service, created, busy, dismiss)),
        Some((token, command)) => instructions(&service.get_value(), token, command, dismiss),
    };
    view! { <Dialog title open dismiss wide=true>{content}</Dialog> }.into_any()
}

fn form(
    page: Page,
    service: StoredValue<String>,
    created: RwSignal<Option<(String, String)>>,
    busy: RwSignal<bool>,
    dismiss: Callback<()>,
) -> AnyView {
    let (valid_s, single_use) = (RwSignal::new(3_600_u64), RwSignal::new(false));
    let (port, error) = (RwSignal::new(String::new()), RwSignal::new(None::<String>));
    let problem = RwSignal::new(None::<Problem>);
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        let typed = port.get_untracked();
        let port = typed.trim().parse::<u16>().ok().filter(|port| *port != 0);
        if port.is_none() && !typed.trim().is_empty() {
            error.set(Some(say!("Enter a port from 1 to 65535.")));
            return focus_first_fault();
        }
        if busy.get_untracked() {
            return;
        }
        error.set(None);
        busy.set(true);
        let service = service.get_value();
        let command = mesh::sidecar_command(&page.status.read_untracked(), &service, port);
        let request = MeshTokenRequest {
            valid_s: valid_s.get_untracked(),
            single_use: single_use.get_untracked(),
        };
        spawn_local(async move {
            let result = page.writer.create_mesh_token(&service, &request).await;
            busy.try_set(false);
            match result {
                Ok(token) => {
                    created.try_set(Some((token.token.unwrap_or_default(), command)));
                    request_animation_frame(|| focus_first("dialog[open] .copyable button"));
                }
                Err(found) => {
                    problem.try_set(Some(found));
                }
            }
        });
    };
    let durations = vec![
        (3_600, tr!("1 hour")),
        (86_400, tr!("1 day")),
        (30 * 86_400, tr!("30 days")),
        (365 * 86_400, tr!("1 year")),
    ];
    let valid_hint = tr!("A sidecar needs the token only to enroll.");
    let port_hint = tr!(
        "The application's port on 127.0.0.1, for the sidecar command. Leave empty if it only makes calls."
    );
    view! {
        <form class="stack" novalidate=true on:submit=submit>
            <TextField label=tr!("Application port") value=port numeric=true hint=port_hint error />
            <SelectField label=tr!("Valid for") value=valid_s choices=durations hint=valid_hint />
            <SelectField label=tr!("Use") value=single_use choices={[false, true].map(|it| (it, uses(it))).to_vec()} />
            {move || problem.get().map(failure)}
            <div class="dialog-foot">
                <Button text=tr!("Cancel") press=dismiss />
                <Button look=Look::Primary submit=true busy text=tr!("Create token") />
            </div>
        </form>
    }
    .into_any()
}

fn instructions(service: &str, token: String, command: String, dismiss: Callback<()>) -> AnyView {
    let save = say!(
        "1. Save the token as {service}.token on the application's machine, readable only by the sidecar's user.",
        service
    );
    let start = tr!("2. Make the application listen on 127.0.0.1 only, and start the sidecar:");
    view! {
        <div class="stack mesh-token">
            <strong>{tr!("Copy the token now. It is shown only once.")}</strong>
            <p>{save}</p>
            <Copyable text=token />
            <p>{start}</p>
            <Copyable text=command />
            <div class="dialog-foot"><Button look=Look::Primary text=tr!("Done") press=dismiss /></div>
        </div>
    }
    .into_any()
}

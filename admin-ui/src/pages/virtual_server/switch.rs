//! Enabling a virtual server, and disabling it after a confirmation that explains the effects.

use ballast_model::{Kind, Problem};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use super::Site;
use crate::components::{Button, Dialog, Icon, Look, Symbol, Toasts};
use crate::document;
use crate::editor::Editor;
use crate::format;
use crate::i18n::{say, tr};
use crate::rates::Subject;
use crate::session::{explain, may_be_done};
use crate::writing::Writer;

/// Renders the Enable/Disable button, if the user may edit virtual servers, and its confirmation dialog.
pub(super) fn draw(site: Site) -> AnyView {
    let (editor, writer, toasts) = (Editor::here(), Writer::here(), Toasts::here());
    let (is_asked, busy) = (RwSignal::new(false), RwSignal::new(false));
    let is_enabled =
        Memo::new(move |_| site.server.with(|it| it.as_ref().is_some_and(|it| it.spec.enabled)));
    let switch = move |is_enabled: bool| {
        busy.set(true);
        let name = site.name.get_value();
        spawn_local(async move {
            if let Err(problem) = set_enabled(site, writer, &name, is_enabled).await {
                let title = match may_be_done(&problem) {
                    true => say!("{name} may have been changed", name),
                    false => say!("{name} was not changed", name),
                };
                toasts.bad(title, &problem);
            }
            is_asked.try_set(false);
            busy.try_set(false);
        });
    };
    let press = move |_| match is_enabled.get_untracked() {
        _ if busy.get_untracked() => {}
        true => is_asked.set(true),
        false => switch(true),
    };
    let text = move || if is_enabled.get() { tr!("Disable…") } else { tr!("Enable") };
    let symbol = move || if is_enabled.get() { Symbol::Disabled } else { Symbol::Up };
    let title = Signal::derive(move || {
        let name = site.name.get_value();
        say!("Disable {name}?", name)
    });
    let dismiss = Callback::new(move |()| is_asked.set(false));
    view! {
        <Show when=move || site.name.with_value(|name| editor.may_change(Kind::VirtualServer, name))>
            // Enable and Disable share one button, so that it keeps the keyboard focus.
            <button
                type="button"
                class="button"
                class:primary=move || !is_enabled.get()
                aria-busy=move || busy.get().then_some("true")
                on:click=press
            >
                {move || view! { <Icon symbol=symbol() /> }}
                {text}
            </button>
        </Show>
        <Dialog title open=is_asked dismiss>
            <div class="stack">
                <p>{move || consequences(site)}</p>
                <div class="dialog-foot">
                    <Button text=tr!("Cancel") press=dismiss />
                    <Button look=Look::Danger text=tr!("Disable") busy press=move || switch(false) />
                </div>
            </div>
        </Dialog>
    }
    .into_any()
}

/// Describes how disabling would affect current clients.
fn consequences(site: Site) -> String {
    let subject = Subject::VirtualServer(site.name.get_value());
    let rates = site.live.meter.with(|meter| meter.rates(&subject)).unwrap_or_default();
    let rate = format::rate(rates.requests);
    say!(
        "Clients will no longer be able to connect, and open connections will close after their current request. Current traffic is {rate} requests per second.",
        rate
    )
}

async fn set_enabled(
    site: Site,
    writer: Writer,
    name: &str,
    is_enabled: bool,
) -> Result<(), Problem> {
    let read = site.session.client().get_value(Kind::VirtualServer, name).await;
    let mut server = read.map_err(|error| explain(&error))?;
    let revision = server.get("revision").and_then(Value::as_u64);
    document::write(&mut server, "/spec/enabled", Some(Value::from(is_enabled)));
    writer.put(Kind::VirtualServer, &server, revision).await.map(drop)
}

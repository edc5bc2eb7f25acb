//! A notifier's page: its delivery state, and the button that sends a test notification.

use ballast_model::Role;
use ballast_model::notifier::{DeliveryError, NotifierStatus, NotifierTestReport};
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::components::{Button, Icon, Symbol, Toasts};
use crate::i18n::{self, say, tr};
use crate::live::{Live, clock};
use crate::session::{Session, explain};

pub(super) fn card(name: &str) -> AnyView {
    let (session, live, toasts) = (Session::here(), Live::here(), Toasts::here());
    let (title, name) = (tr!("Delivery"), StoredValue::new(name.to_owned()));
    let delivery = Memo::new(move |_| {
        let name = name.get_value();
        live.status.with(|status| {
            let mut nodes = status.as_ref()?.nodes.iter().flat_map(|node| &node.status);
            nodes.find_map(|node| {
                let found = node.notifiers.iter().find(|it| it.name == name)?;
                Some((node.name.clone(), found.clone()))
            })
        })
    });
    let (busy, report) = (RwSignal::new(false), RwSignal::new(None::<NotifierTestReport>));
    let test = move || {
        busy.set(true);
        report.set(None);
        let (client, name) = (session.client(), name.get_value());
        spawn_local(async move {
            let tested = client.test_notifier(&name).await;
            busy.try_set(false);
            match tested {
                Ok(tested) => {
                    report.try_set(Some(tested));
                }
                Err(error) if error.status() == Some(401) => session.expired(),
                Err(error) => toasts.bad(tr!("Could not run the test"), &explain(&error)),
            }
        });
    };
    let may_test = move || session.may(Role::Editor) && live.scope.with(|it| it.is_unlimited());
    view! {
        <section class="card stack" aria-label=title>
            <h2>{title}</h2>
            {move || delivery.get().map(state)}
            <Show when=may_test>
                <div><Button text=tr!("Send a test notification") busy press=test /></div>
            </Show>
            <div role="status">{move || report.get().map(result)}</div>
        </section>
    }
    .into_any()
}

fn state((node, status): (String, NotifierStatus)) -> AnyView {
    let (open, pending) = (status.open_count, status.pending_count);
    let mut lines = vec![say!(
        "Node {node} sends the notifications. Open problems: {open}. Pending events: {pending}.",
        node,
        open,
        pending
    )];
    lines.extend(status.silenced.then(|| tr!("This notifier is silenced.").to_owned()));
    lines.push(match status.last_success_at_ms.map(clock) {
        Some(time) => say!("Last delivery: {time}", time),
        None => tr!("Nothing has been delivered yet.").to_owned(),
    });
    lines.extend(status.last_error.map(|error| {
        let (time, node, error) = (clock(error.at_ms), error.node.clone(), text_of(error));
        say!("Last error, at {time} on node {node}: {error}", time, node, error)
    }));
    lines.into_iter().map(|line| view! { <p>{line}</p> }).collect_view().into_any()
}

fn result(report: NotifierTestReport) -> AnyView {
    let node = report.node;
    let Some(error) = report.error.map(text_of) else {
        let text = say!("The receiver accepted the test notification from node {node}.", node);
        return view! { <p>{text}</p> }.into_any();
    };
    let text = say!("Node {node} could not send the test notification: {error}", node, error);
    view! { <div class="notice bad"><Icon symbol=Symbol::Warning /><p>{text}</p></div> }.into_any()
}

fn text_of(error: DeliveryError) -> String {
    i18n::translated(error.message_key.as_deref()).unwrap_or(error.message)
}

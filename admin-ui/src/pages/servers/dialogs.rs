//! The dialogs of the Servers page: a server's members, and the confirmation of an action on all of them.

use ballast_client::MemberAction;
use ballast_model::servers::{Server, ServerMember};
use ballast_model::{AdminState, Kind, Problem};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::Page;
use crate::components::{
    Button, ConditionBadge, Dialog, Failure, HealthBadge, Look, ObjectLink, Table,
};
use crate::format;
use crate::i18n::{say, tr};
use crate::index::reference;
use crate::pages::member::deadline_field;
use crate::summary::Condition;
use crate::writing::Writer;

/// The members of the opened server, in all pools.
pub(super) fn members(page: Page) -> AnyView {
    let server = Memo::new(move |_| page.find(&page.opened.get()?));
    let open = Memo::new(move |_| server.read().is_some());
    let title = Signal::derive(move || page.opened.get().unwrap_or_default());
    let dismiss = Callback::new(move |()| page.opened.set(None));
    let buttons = move || {
        let address = page.opened.get().filter(|it| !page.changeable(it).is_empty())?;
        Some(view! {
            <div class="dialog-foot">
                {page.button(&address, tr!("Disable…"), MemberAction::Disable)}
                {page.button(&address, tr!("Force offline…"), MemberAction::ForceOffline)}
                {page.button(&address, tr!("Drain…"), MemberAction::Drain { deadline_s: None })}
            </div>
        })
    };
    view! {
        <Dialog title open dismiss wide=true>
            <div class="stack">{move || server.read().as_ref().map(|it| table(page, it))} {buttons}</div>
        </Dialog>
    }
    .into_any()
}

/// Asks for confirmation of an action, and shows the members that it concerns.
pub(super) fn confirmation(page: Page) -> AnyView {
    let open = Memo::new(move |_| page.asked.read().is_some());
    let title = Signal::derive(move || match page.asked.get() {
        Some((address, MemberAction::Enable)) => say!("Enable {address} in all pools?", address),
        Some((address, MemberAction::Disable)) => say!("Disable {address} in all pools?", address),
        Some((address, MemberAction::Drain { .. })) => {
            say!("Drain {address} in all pools?", address)
        }
        Some((address, MemberAction::ForceOffline)) => {
            say!("Force {address} offline in all pools?", address)
        }
        None => String::new(),
    });
    let dismiss = Callback::new(move |()| page.asked.set(None));
    let content = move || {
        let (address, action) = page.asked.get()?;
        untrack(|| Some(form(page, &page.find(&address)?, action)))
    };
    view! { <Dialog title open dismiss wide=true>{content}</Dialog> }.into_any()
}

fn form(page: Page, server: &Server, action: MemberAction) -> AnyView {
    let (writer, address) = (Writer::here(), server.address);
    let (deadline, busy) = (RwSignal::new(Some(300)), RwSignal::new(false));
    let problem = RwSignal::new(None::<Problem>);
    let is_refused = Memo::new(move |_| {
        problem.read().as_ref().is_some_and(|it| it.code == "too_few_healthy_members")
    });
    let is_drain = matches!(action, MemberAction::Drain { .. });
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        let action = if is_drain {
            MemberAction::Drain { deadline_s: deadline.get_untracked() }
        } else {
            action
        };
        let force = is_refused.get_untracked();
        busy.set(true);
        spawn_local(async move {
            let done = writer.set_server(address, action, None, force).await;
            busy.try_set(false);
            match done {
                Ok(()) => drop(page.asked.try_set(None)),
                Err(it) if it.status == 401 => page.session.expired(),
                Err(it) => drop(problem.try_set(Some(it))),
            }
        });
    };
    let (intro, look, text) = match action {
        MemberAction::Enable => (
            tr!(
                "All of these members are enabled, including any that were taken out for another reason. Each gets traffic once it passes its health checks."
            ),
            Look::Primary,
            tr!("Enable"),
        ),
        MemberAction::Disable => (
            tr!("These members get no new clients. Persistent sessions stay."),
            Look::Danger,
            tr!("Disable"),
        ),
        MemberAction::Drain { .. } => (
            tr!(
                "New clients go to other members immediately. The server shows as idle once nothing is in flight."
            ),
            Look::Primary,
            tr!("Drain"),
        ),
        MemberAction::ForceOffline => (
            tr!("These members get no requests. Tunnels and TCP connections are closed."),
            Look::Danger,
            tr!("Force offline"),
        ),
    };
    let anyway = if is_drain { tr!("Drain anyway") } else { tr!("Take it out anyway") };
    let button = move || match is_refused.get() {
        true => view! { <Button look=Look::Danger text=anyway submit=true busy /> },
        false => view! { <Button look text submit=true busy /> },
    };
    let failure = |problem: Problem| {
        let title = match problem.code.as_str() {
            "owner_not_updated" => tr!("The change did not reach every node"),
            _ => tr!("Could not change the server"),
        };
        view! { <Failure title problem /> }
    };
    view! {
        <form class="stack" on:submit=submit>
            <p>{intro}</p>
            {table(page, server)}
            {is_drain.then(|| deadline_field(deadline))}
            {move || problem.get().map(failure)}
            <div class="dialog-foot">
                <Button text=tr!("Cancel") press=move || page.asked.set(None) />
                {button}
            </div>
        </form>
    }
    .into_any()
}

fn table(page: Page, server: &Server) -> AnyView {
    let heads = vec![
        (tr!("Pool"), ""),
        (tr!("Member"), ""),
        (tr!("Port"), "number"),
        (tr!("State"), ""),
        (tr!("In flight"), "number"),
    ];
    let rows =
        server.members.iter().map(|member| row(member, page.is_shared(member))).collect_view();
    view! { <div class="server-members"><Table caption=tr!("Members") heads>{rows}</Table></div> }
        .into_any()
}

fn row(member: &ServerMember, is_shared: bool) -> AnyView {
    let condition = match member.admin_state {
        AdminState::Enabled => None,
        AdminState::Disabled => Some(Condition::Disabled),
        AdminState::Draining => Some(Condition::Draining),
        AdminState::ForcedOffline => Some(Condition::Offline),
    };
    let badge = match condition {
        Some(condition) => view! { <ConditionBadge condition /> }.into_any(),
        None => view! { <HealthBadge health=member.health /> }.into_any(),
    };
    let note = match (member.is_workload(), is_shared) {
        (true, _) => {
            Some(tr!("It is a workload of the service mesh, so it cannot be changed here."))
        }
        (false, true) => {
            Some(tr!("This pool is shared with your team, so you cannot change its members."))
        }
        (false, false) => None,
    };
    let note = note.map(|text| view! { <p class="reason">{text}</p> });
    view! {
        <tr>
            <th scope="row"><ObjectLink resource=reference(Kind::Pool, &member.pool) /></th>
            <td>{member.member.clone()} {note}</td>
            <td class="number">{member.port}</td>
            <td>{badge}</td>
            <td class="number">{format::count(member.in_flight)}</td>
        </tr>
    }
    .into_any()
}

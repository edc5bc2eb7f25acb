//! The connections that the kernels of all nodes forward for a virtual server.

use ballast_client::ConnectionQuery;
use ballast_model::packets::connections::{Connection, ConnectionList, ConnectionState};
use ballast_model::{Cidr, Problem, Role};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::Site;
use crate::components::{
    Button, Empty, Failure, Foreign, Look, Symbol, Table, TextField, focus_first_fault,
};
use crate::format;
use crate::i18n::{say, tr};
use crate::session::explain;

/// The most connections on the page.
const ROW_MAX_COUNT: u64 = 200;

/// The part of the page.
pub(super) fn draw(site: Site) -> AnyView {
    let content = move || match site.session.may(Role::Operator) {
        true => form(site),
        false => {
            view! { <p class="hint">{tr!("Listing connections requires the operator role.")}</p> }
                .into_any()
        }
    };
    view! {
        <section class="card stack" aria-labelledby="connections-head">
            <h2 id="connections-head">{tr!("Connections" @ "list")}</h2>
            {content}
        </section>
    }
    .into_any()
}

fn form(site: Site) -> AnyView {
    let (client, member) = (RwSignal::new(String::new()), RwSignal::new(String::new()));
    let (fault, busy) = (RwSignal::new(None::<String>), RwSignal::new(false));
    let response = RwSignal::new(None::<Result<ConnectionList, Problem>>);
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        let typed = |field: RwSignal<String>| {
            Some(field.get_untracked().trim().to_owned()).filter(|text| !text.is_empty())
        };
        let network = typed(client).map(|text| text.parse::<Cidr>()).transpose();
        fault.set(
            network.is_err().then(|| {
                tr!("Enter an IP address or a network, such as 203.0.113.0/24").to_owned()
            }),
        );
        let Ok(network) = network else { return focus_first_fault() };
        let mut query = ConnectionQuery::default();
        query.virtual_server = Some(site.name.get_value());
        (query.client, query.member, query.limit) = (network, typed(member), Some(ROW_MAX_COUNT));
        busy.set(true);
        let api = site.session.client();
        spawn_local(async move {
            let listed = api.connections(&query).await;
            // The page may be gone.
            busy.try_set(false);
            match listed {
                Err(error) if error.status() == Some(401) => site.session.expired(),
                listed => {
                    response.try_set(Some(listed.map_err(|error| explain(&error))));
                }
            }
        });
    };
    let result = move || {
        match response.get() {
        None => view! { <p class="hint">{tr!("Lists the connections on all nodes. Leave the filters empty to see all.")}</p> }.into_any(),
        Some(Err(problem)) => view! { <Failure title=tr!("Could not list connections") problem /> }.into_any(),
        Some(Ok(list)) => table(list),
    }
    };
    view! {
        <form class="stack" novalidate=true on:submit=submit>
            <TextField
                label=tr!("Client network")
                value=client
                placeholder="203.0.113.0/24"
                error=Signal::derive(move || fault.get())
            />
            <TextField label=tr!("Member name or address") value=member />
            <div class="button-row start">
                <Button look=Look::Primary text=tr!("List connections") submit=true busy />
            </div>
        </form>
        {result}
    }
    .into_any()
}

fn table(list: ConnectionList) -> AnyView {
    let errors = list.errors.into_iter();
    let errors = errors.map(
        |text| view! { <p class="reason">{tr!("The list is incomplete: ")}<Foreign text /></p> },
    );
    let errors = errors.collect_view();
    if list.connections.is_empty() {
        return view! { {errors} <Empty symbol=Symbol::Waiting title=tr!("No matching connections") /> }.into_any();
    }
    let shown = format::count(list.connections.len() as u64);
    let all = format::count(list.matched_count);
    let summary = say!("Showing {shown} of {all}", shown, all);
    let heads = vec![
        (tr!("Client"), ""),
        (tr!("Virtual address"), ""),
        (tr!("Member"), ""),
        (tr!("State"), ""),
        (tr!("Idle (s)"), "number"),
        (tr!("Node"), ""),
    ];
    let rows = list.connections.into_iter().map(row).collect_view();
    view! {
        {errors}
        <p class="hint" role="status">{summary}</p>
        <Table caption=tr!("Connections" @ "list") heads>{rows}</Table>
    }
    .into_any()
}

fn row(connection: Connection) -> AnyView {
    let state = match connection.state {
        ConnectionState::Opening => tr!("Opening"),
        ConnectionState::Established => tr!("Established"),
        ConnectionState::Closing => tr!("Closing"),
        ConnectionState::Closed => tr!("Closed"),
        other => other.as_str(),
    };
    let member = connection.member.or(connection.member_address.map(|it| it.to_string()));
    view! {
        <tr>
            <th scope="row">{connection.client.to_string()}</th>
            <td>{connection.virtual_address.to_string()}</td>
            <td>{member}</td>
            <td>{state}</td>
            <td class="number">{format::count(u64::from(connection.idle_s))}</td>
            <td>{connection.node}</td>
        </tr>
    }
    .into_any()
}

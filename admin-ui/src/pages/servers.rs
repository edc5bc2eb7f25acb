//! Servers: each backend machine across all its pools, and whether it is safe to restart.

mod dialogs;

use std::collections::BTreeSet;
use std::sync::Arc;

use ballast_client::MemberAction;
use ballast_model::servers::{self, PoolMembers, Server, ServerMember, ServerState};
use ballast_model::status::Health;
use ballast_model::{AdminState, Kind, Role};
use leptos::prelude::*;

use super::name_page;
use crate::components::{Button, Column, Empty, List, Loading, RowActions, Symbol, clock_to_s};
use crate::i18n::{say, tr};
use crate::list::{Cell, Row, State};
use crate::live::{Live, now_ms};
use crate::session::Session;
use crate::{facts, format};

/// The page's state. Cheap to copy.
#[derive(Clone, Copy)]
struct Page {
    /// `None` until the status has loaded.
    servers: Memo<Option<Arc<Vec<Server>>>>,
    /// The address of the server whose members are shown.
    opened: RwSignal<Option<String>>,
    /// The address and the action that await confirmation.
    asked: RwSignal<Option<(String, MemberAction)>>,
    session: Session,
    live: Live,
}

impl Page {
    /// Whether the member is in a pool that is only shared with the user's team.
    fn is_shared(self, member: &ServerMember) -> bool {
        let index = self.live.index.read();
        index
            .find(Kind::Pool, &member.pool)
            .is_some_and(|it| !self.live.scope.read().owns(&it.labels))
    }

    /// The members at `address` whose state the user may change.
    fn changeable(self, address: &str) -> Vec<ServerMember> {
        let server = self.find(address).filter(|_| self.session.may(Role::Operator));
        let members = server.into_iter().flat_map(|it| it.members);
        members.filter(|it| !it.is_workload() && !self.is_shared(it)).collect()
    }

    fn find(self, address: &str) -> Option<Server> {
        let (servers, address) = (self.servers.get()?, address.parse().ok()?);
        let position = servers.binary_search_by_key(&address, |it| it.address).ok()?;
        Some(servers[position].clone())
    }

    /// A button that asks to confirm `action`.
    fn button(self, address: &str, text: &'static str, action: MemberAction) -> AnyView {
        let (label, address) = (format!("{text} {address}"), address.to_owned());
        let press = move || {
            self.opened.set(None);
            self.asked.set(Some((address.clone(), action)));
        };
        view! { <Button text label press /> }.into_any()
    }
}

/// The page.
#[component]
pub(crate) fn Servers() -> impl IntoView {
    name_page(tr!("Servers"));
    let live = Live::here();
    let servers = Memo::new(move |_| {
        let (declared, status) = (live.declared.read(), live.status.read());
        let pools = declared.as_ref()?.pools.iter().map(|pool| PoolMembers {
            name: &pool.name,
            revision: pool.revision,
            members: &pool.spec.members,
        });
        Some(Arc::new(servers::collect(pools, &status.as_ref()?.nodes)))
    });
    let (opened, asked) = (RwSignal::new(None), RwSignal::new(None));
    let page = Page { servers, opened, asked, session: Session::here(), live };
    let is_empty = Memo::new(move |_| servers.read().as_ref().map(|it| it.is_empty()));
    let content = move || match is_empty.get() {
        None => view! { <Loading /> }.into_any(),
        Some(true) => {
            let hint = tr!("A machine appears here when you add it to a pool.");
            view! { <Empty symbol=Symbol::Nodes title=tr!("No servers yet") hint /> }.into_any()
        }
        Some(false) => untrack(|| list(page)),
    };
    let hint = move || match live.scope.read().is_unlimited() {
        true => tr!(
            "Each backend machine, across all its pools. Drain one, wait until it is idle, and then restart it."
        ),
        false => tr!(
            "Each backend machine, across the pools that you can see. Other teams may use the same machine."
        ),
    };
    view! {
        <header class="page-head">
            <div>
                <h1>{tr!("Servers")}</h1>
                <p class="quiet">{hint}</p>
            </div>
        </header>
        <section class="card servers">{content}</section>
        {dialogs::members(page)}
        {dialogs::confirmation(page)}
    }
}

fn list(page: Page) -> AnyView {
    let columns = vec![
        Column { title: tr!("State"), class: "state" },
        Column { title: tr!("Pools"), class: "spare" },
        Column { title: tr!("Members"), class: "number spare" },
        Column { title: tr!("In flight"), class: "number" },
    ];
    let rows = Memo::new(move |_| {
        let mut rows: Vec<_> = page
            .servers
            .get()
            .iter()
            .flat_map(|all| all.iter().map(|it| row(it, page.live)))
            .collect();
        // The list finds a row faster if the rows are sorted by name.
        rows.sort_by(|a, b| a.name.cmp(&b.name));
        Arc::new(rows)
    });
    let buttons = move |address: &str| {
        let address = StoredValue::new(address.to_owned());
        // Whether it has members to enable, and members to drain.
        let can = Memo::new(move |_| {
            let members = page.changeable(&address.read_value()).into_iter();
            members.fold((false, false), |can, it| {
                (can.0 || !it.is_enabled(), can.1 || it.is_enabled())
            })
        });
        let button = move |text, action| page.button(&address.read_value(), text, action);
        view! {
            <div class="button-row tight">
                {move || can.get().0.then(|| button(tr!("Enable…"), MemberAction::Enable))}
                {move || can.get().1.then(|| button(tr!("Drain…"), MemberAction::Drain { deadline_s: None }))}
            </div>
        }
        .into_any()
    };
    let open = Callback::new(move |address| page.opened.set(Some(address)));
    let row_actions = RowActions { open, buttons: Arc::new(buttons) };
    view! { <List caption=tr!("Servers") columns rows row_actions /> }.into_any()
}

fn row(server: &Server, live: Live) -> Row {
    let pools: BTreeSet<_> = server.members.iter().map(|it| it.pool.as_str()).collect();
    let count = |count: u64| Cell::Number(format::f64_of(count), format::count(count));
    let cells = vec![
        state(server, live),
        Cell::Text(facts::listed(pools.iter().map(|it| (*it).to_owned()))),
        count(server.members.len() as u64),
        count(server.in_flight),
    ];
    let names = server.names();
    let note = facts::listed(names.iter().map(|it| (*it).to_owned()));
    let searched = names.into_iter().chain(pools).collect::<Vec<_>>().join("\n");
    Row::new(&server.address.to_string(), String::new(), &note, cells).also_found_by(&searched)
}

/// Until when an idle server can still get the clients that are stuck to it.
fn returning_clients(server: &Server) -> String {
    let open = server.members.iter().filter(|it| it.admin_state != AdminState::ForcedOffline);
    match open.map(|it| it.drain_until_ms.unwrap_or(u64::MAX)).max().filter(|it| *it > now_ms()) {
        None => String::new(),
        Some(u64::MAX) => {
            say!(
                "If its pools are used with persistence, clients can return until you force it offline."
            )
        }
        Some(until_ms) => say!(
            "If its pools are used with persistence, clients can return until {time}.",
            time = clock_to_s(until_ms)
        ),
    }
}

/// Whether any node finds one of its members up. The server's own `health` is the worst of all nodes.
fn is_up_anywhere(server: &Server, live: Live) -> bool {
    let status = live.status.read();
    let nodes = status.iter().flat_map(|it| &it.nodes).filter_map(|it| it.status.as_ref());
    let mut up = nodes.flat_map(|it| &it.members).filter(|it| it.health == Health::Up);
    up.any(|seen| server.members.iter().any(|it| it.pool == seen.pool && it.member == seen.member))
}

fn state(server: &Server, live: Live) -> Cell {
    let enabled = || server.members.iter().filter(|it| it.is_enabled());
    let (count, all) = (enabled().count(), server.members.len());
    let down = enabled().filter(|it| it.health == Health::Down).count();
    let failing = say!("Down in {down} of {all} members", down, all);
    let (rank, state, text, reason) = match server.state {
        ServerState::InService if down == all && is_up_anywhere(server, live) => (
            1,
            State::Warning,
            tr!("Partially up"),
            tr!("Only some nodes can reach it.").to_owned(),
        ),
        ServerState::InService if down == all => (0, State::Bad, tr!("Down"), String::new()),
        ServerState::InService if down > 0 => (1, State::Warning, tr!("Partially up"), failing),
        ServerState::InService => (5, State::Good, tr!("In service"), String::new()),
        ServerState::PartlyInService => (
            2,
            State::Warning,
            tr!("Partly in service"),
            say!("{count} of {all} members still get new clients", count, all),
        ),
        ServerState::Draining if !server.unreachable_nodes.is_empty() => (
            3,
            State::Warning,
            tr!("Draining"),
            say!(
                "Node {node} does not respond, and may still send requests to it.",
                node = server.unreachable_nodes.join(", ")
            ),
        ),
        ServerState::Draining => (3, State::Waiting, tr!("Draining"), String::new()),
        ServerState::Idle => (4, State::Off, tr!("Idle"), returning_clients(server)),
    };
    Cell::State { rank, state, text: text.to_owned(), reason }
}

//! Lists, adds and lifts bans.

use std::sync::Arc;

use ballast_model::Cidr;
use ballast_model::security::{Ban, BanList, BanRequest};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::{Page, Query, REFRESH_MS, quiet};
use crate::components::{Button, SelectField, Table, TextField, focus_first_fault};
use crate::i18n::{say, tr};
use crate::live::clock;
use crate::session::explain_write;

const ROW_MAX_COUNT: usize = 20;

pub(super) fn section(page: Page, servers: Memo<Vec<String>>) -> AnyView {
    // An empty list has no buttons that could move, so it refreshes automatically.
    let is_empty = RwSignal::new(true);
    let tick = Memo::new(move |_| is_empty.get().then(|| page.live.now_ms.get() / REFRESH_MS));
    let read = move |client: ballast_client::Client, [server, search]: Query| {
        page.search.track();
        tick.get();
        async move {
            let list = client.bans(server.as_deref(), search.as_deref()).await;
            list.inspect(|it| _ = is_empty.try_set(it.bans.is_empty()))
        }
    };
    view! { {page.load(read, table)} {form(page, servers)} }.into_any()
}

/// Bans a network, or lifts its ban if `duration_s` is 0. `undo_s` is the duration that undoes this.
pub(super) fn write(
    page: Page,
    server: String,
    network: Cidr,
    duration_s: u32,
    undo_s: Option<u32>,
) {
    let client = page.session.client();
    spawn_local(async move {
        let title = match duration_s {
            0 => say!("Ban of {network} lifted", network),
            _ => say!("{network} banned from {server}", network, server),
        };
        match (client.ban(&server, &BanRequest::new(network, duration_s)).await, undo_s) {
            (Err(error), _) if error.status() == Some(401) => page.session.expired(),
            (Err(error), _) => {
                let mut problem = explain_write(&error);
                problem.errors.iter_mut().for_each(|it| it.pointer = network.to_string());
                page.toasts.bad(tr!("Could not change the ban"), &problem);
            }
            (Ok(report), Some(undo_s)) if report.was_banned == (duration_s == 0) => {
                let undo = move || write(page, server.clone(), network, undo_s, None);
                page.toasts.undoable(title, &report.pending_nodes, Arc::new(undo));
            }
            (Ok(report), _) => page.toasts.taken(title, &report.pending_nodes),
        }
        page.refresh();
    });
}

/// Bans a network for an hour, unless that would shorten its ban.
pub(super) fn ban_briefly(page: Page, server: String, network: Cidr) {
    let (client, end_ms) = (page.session.client(), page.live.now_ms.get_untracked() + 3_600_000);
    spawn_local(async move {
        let known =
            client.bans(Some(&server), Some(&network.to_string())).await.unwrap_or_default();
        match known.bans.iter().find(|it| it.until_ms > end_ms && it.network.parse() == Ok(network))
        {
            Some(_) => page.toasts.taken(say!("{network} already has a longer ban", network), &[]),
            None => write(page, server, network, 3_600, Some(0)),
        }
    });
}

fn table(page: Page, BanList { bans, total_count }: BanList) -> AnyView {
    if bans.is_empty() {
        return quiet(tr!("No bans"));
    }
    let row = |Ban { virtual_server, network, cause, until_ms, .. }: Ban| {
        let cause = match cause.as_str() {
            "waf_blocks" => tr!("Too many WAF blocks"),
            "rate_limit_hits" => tr!("Too many rate limit hits"),
            "login_failures" => tr!("Too many failed logins"),
            _ => tr!("Manual"),
        };
        let (label, server, parsed) =
            (say!("Unban {network}", network), virtual_server.clone(), network.parse().ok());
        let press = move || {
            let left_s = until_ms.saturating_sub(page.live.now_ms.get_untracked()) / 1_000;
            if let Some(network) = parsed {
                write(page, server.clone(), network, 0, left_s.max(1).try_into().ok());
            }
        };
        view! {
            <tr>
                <th scope="row" class="script-text">{network}</th>
                <td>{virtual_server}</td>
                <td>{cause}</td>
                <td>{clock(until_ms)}</td>
                <td class="number"><Button text=tr!("Unban") label press /></td>
            </tr>
        }
    };
    let more = say!(
        "These are the newest of {total_count} bans. Search for an address to find others.",
        total_count
    );
    let more = (bans.len() > ROW_MAX_COUNT).then(|| quiet(more));
    let heads = [tr!("Client"), tr!("Virtual server"), tr!("Cause"), tr!("Until"), ""];
    let (heads, rows) = (
        heads.map(|it| (it, "")).to_vec(),
        bans.into_iter().take(ROW_MAX_COUNT).map(row).collect_view(),
    );
    view! { <Table caption=tr!("Banned clients") heads>{rows}</Table> {more} }.into_any()
}

fn form(page: Page, servers: Memo<Vec<String>>) -> AnyView {
    let (address, duration_s, error) =
        (RwSignal::new(String::new()), RwSignal::new(3_600_u32), RwSignal::new(None));
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        let only = servers.with_untracked(|all| all.first().filter(|_| all.len() == 1).cloned());
        let server = Some(page.server.get_untracked()).filter(|it| !it.is_empty()).or(only);
        error.set(match (address.get_untracked().trim().parse(), server) {
            (Err(_), _) => Some(say!(
                "Enter an address, or a network by its first address, such as 203.0.113.0/24"
            )),
            (_, None) => Some(say!("Select a virtual server at the top of the page")),
            (Ok(network), Some(server)) => {
                write(page, server, network, duration_s.get_untracked(), Some(0));
                None
            }
        });
        focus_first_fault();
    };
    let choices = vec![
        (600, tr!("10 minutes")),
        (3_600, tr!("1 hour")),
        (86_400, tr!("1 day")),
        (604_800, tr!("7 days")),
    ];
    view! {
        <form class="security-form" novalidate=true on:submit=submit>
            <TextField label=tr!("Address or network") value=address error=Signal::derive(move || error.get()) />
            <SelectField label=tr!("Duration") value=duration_s choices />
            <Button text=tr!("Ban") submit=true />
        </form>
        {crate::pages::object::this_location_only()}
    }
    .into_any()
}

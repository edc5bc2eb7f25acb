//! Virtual servers: those that turn clients away come first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ballast_model::diagnostic::Severity;
use ballast_model::status::ClusterStatus;
use ballast_model::{Diagnostic, Kind, Resource};
use leptos::prelude::*;

use super::{ImportLink, NewButton, NewSiteLink, deletions, name_page};
use crate::components::{Column, Empty, List, Loading, Symbol};
use crate::declared::ServerView;
use crate::format;
use crate::i18n::{self, tr};
use crate::index::Index;
use crate::kind;
use crate::list::{Cell, Row, State};
use crate::live::Live;
use crate::problem_groups::problem_groups;
use crate::rates::{Meter, Subject};
use crate::site::hosts::{is_host_specific, shown_all};
use crate::summary::{Listener, Reports, ServerState, server_state, unserved};
use crate::virtual_server::problems::servers_of_sites;

/// The page.
#[component]
pub(crate) fn VirtualServers() -> impl IntoView {
    name_page(tr!("Virtual servers"));
    let live = Live::here();
    let domains = Memo::new(move |_| {
        let index = live.index.read();
        let searchable = |name: String| {
            let hosts = index.host_names(Kind::VirtualServer, &name);
            (name, shown_all(&hosts))
        };
        index.names(Kind::VirtualServer).into_iter().map(searchable).collect()
    });
    view! {
        <header class="page-head">
            <h1>{tr!("Virtual servers")}</h1>
            <div class="button-row">
                <ImportLink />
                <NewSiteLink />
                <NewButton kind=Kind::VirtualServer is_second=true />
            </div>
        </header>
        <section class="card">
            <Servers brief=false domains />
        </section>
    }
}

/// The host names of each virtual server.
type Domains = Option<Memo<BTreeMap<String, String>>>;

/// The list; in `brief` nothing can be selected.
#[component]
pub(crate) fn Servers(
    brief: bool,
    #[prop(optional)] domains: Option<Memo<BTreeMap<String, String>>>,
) -> impl IntoView {
    let live = Live::here();
    // The list forgets its search when it is drawn anew: that must not depend on how many there are.
    let is_empty = Memo::new(move |_| {
        live.declared.with(|d| d.as_ref().map(|declared| declared.virtual_servers.is_empty()))
    });
    move || match is_empty.get() {
        None => view! { <Loading /> }.into_any(),
        Some(true) => view! {
            <Empty
                symbol=Symbol::VirtualServers
                title=tr!("No virtual servers yet")
                hint=tr!("A virtual server is the address and port that clients connect to.")
            />
        }
        .into_any(),
        Some(false) => view! { <ServerList brief domains /> }.into_any(),
    }
}

#[component]
fn ServerList(brief: bool, domains: Domains) -> impl IntoView {
    let live = Live::here();
    let columns = vec![
        Column { title: tr!("State"), class: "state" },
        Column { title: tr!("Listeners"), class: "address" },
        Column { title: tr!("Requests/s"), class: "number spare" },
        Column { title: tr!("Failures"), class: "number spare" },
        Column { title: tr!("Connections"), class: "number extra" },
        Column { title: tr!("Throughput"), class: "number extra" },
        Column { title: tr!("Pool"), class: "spare" },
    ];
    let rows = Memo::new(move |_| {
        let rows = live.declared.with(|declared| {
            live.status.with(|status| {
                live.meter.with(|meter| {
                    let told = Told {
                        reports: Reports::new(status.as_ref()),
                        unserved: status
                            .as_ref()
                            .map(|it| with_failing_sites(it, &live.index.read()))
                            .unwrap_or_default(),
                        down: status.iter().flat_map(wholly_unserved).collect(),
                        meter,
                    };
                    let servers = declared.iter().flat_map(|declared| &declared.virtual_servers);
                    let domains = domains.map(|domains| domains.read());
                    let row = |server: &Resource<ServerView>| {
                        let names = domains.as_ref().and_then(|all| all.get(&server.name));
                        told.row(server).also_found_by(names.map_or("", String::as_str))
                    };
                    servers.map(row).collect::<Vec<_>>()
                })
            })
        });
        Arc::new(rows)
    });
    let actions = if brief { Vec::new() } else { deletions(Kind::VirtualServer) };
    view! { <List caption=tr!("Virtual servers") columns rows actions first=0 /> }
}

/// What is known of all virtual servers.
struct Told<'a> {
    reports: Reports<'a>,
    unserved: BTreeMap<String, Diagnostic>,
    /// Those of `unserved` with an outage that is not limited to certain sites.
    down: BTreeSet<String>,
    meter: &'a Meter,
}

/// The virtual servers that fail for all clients or for those of a site, each with the reason.
fn with_failing_sites(status: &ClusterStatus, index: &Index) -> BTreeMap<String, Diagnostic> {
    let mut all = unserved(status);
    for problem in status.diagnostics.iter().filter(|it| it.severity == Severity::Critical) {
        for server in servers_of_sites(index, problem) {
            all.entry(server.to_owned()).or_insert_with(|| problem.clone());
        }
    }
    all
}

fn wholly_unserved(status: &ClusterStatus) -> impl Iterator<Item = String> {
    let general = status.diagnostics.iter().filter(|it| !is_host_specific(it)).cloned();
    problem_groups(&general.collect::<Vec<_>>()).into_iter().flat_map(|trouble| trouble.unserved)
}

impl Told<'_> {
    fn row(&self, server: &Resource<ServerView>) -> Row {
        let (name, spec) = (server.name.as_str(), &server.spec);
        let listeners = self.reports.listeners(server);
        let traffic = self.reports.traffic(name);
        let subject = Subject::VirtualServer(name.to_owned());
        let rates = self.meter.rates(&subject);
        let rate = rates.map_or_else(|| "–".to_owned(), |rates| format::rate(rates.requests));
        let throughput = rates.map(|rates| rates.received_bytes + rates.sent_bytes);
        let addresses: Vec<_> = listeners.iter().map(|it| it.address.as_str()).collect();
        let addresses = addresses.join(", ");
        let cells = vec![
            self.state(server, &listeners),
            Cell::Text(addresses),
            Cell::Rate(self.meter.history(&subject), rate),
            Cell::Number(
                format::f64_of(traffic.failures_total),
                format::count(traffic.failures_total),
            ),
            Cell::Number(format::f64_of(traffic.connections), format::count(traffic.connections)),
            Cell::Number(
                throughput.unwrap_or_default(),
                throughput.map_or_else(|| "–".to_owned(), format::bit_rate),
            ),
            match spec.pool.as_str() {
                "" => Cell::Text("–".to_owned()),
                pool => Cell::Link(pool.to_owned(), kind::path(Kind::Pool, pool)),
            },
        ];
        let mut protocol = spec.protocol.as_str().replace('_', " ");
        protocol.push_str(if spec.http.http3 { " http/3 http3 quic" } else { "" });
        let labels = server.labels.iter().map(|(key, value)| format!("{key}={value}"));
        let others =
            [protocol, spec.certificates.join("\n"), labels.collect::<Vec<_>>().join("\n")];
        Row::new(name, kind::path(Kind::VirtualServer, name), &server.description, cells)
            .also_found_by(&others.join("\n"))
    }

    /// Whether it serves clients; if not, why.
    fn state(&self, server: &Resource<ServerView>, listeners: &[Listener]) -> Cell {
        let cell = |rank, state, text: &str, reason| Cell::State {
            rank,
            state,
            text: text.to_owned(),
            reason,
        };
        let state = server_state(&server.spec, listeners);
        if let Some(diagnostic) = self.unserved.get(&server.name).filter(|_| server.spec.enabled) {
            let reason = i18n::sentence(diagnostic);
            if !self.down.contains(&server.name) {
                return cell(1, State::Warning, tr!("Degraded" @ "site"), reason);
            }
            return cell(0, State::Bad, tr!("Unavailable"), reason);
        }
        match state {
            ServerState::Disabled => cell(4, State::Off, tr!("Disabled"), String::new()),
            ServerState::Listening => cell(3, State::Good, tr!("Listening"), String::new()),
            ServerState::NotListening => {
                let faults = listeners.iter().flat_map(|listener| &listener.faults);
                let faults: Vec<_> = faults.map(|(node, why)| format!("{node}: {why}")).collect();
                cell(1, State::Bad, tr!("Not listening"), faults.join("; "))
            }
            ServerState::Starting => cell(2, State::Waiting, tr!("Starting"), String::new()),
        }
    }
}

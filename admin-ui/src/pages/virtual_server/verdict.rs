//! The health summary of a virtual server: its status, the problems of its dependencies, and its current traffic.

use ballast_model::Diagnostic;
use ballast_model::diagnostic::Severity;
use leptos::prelude::*;

use super::{Site, switch};
use crate::components::{Icon, Said, Symbol};
use crate::format;
use crate::i18n::{say, tr};
use crate::measured::panels::{RecentErrors, recent_errors};
use crate::rates::Subject;
use crate::site::hosts::is_host_specific;
use crate::summary::{self, ServerState, server_state};
use crate::virtual_server::problems::about;

/// The overall status of a virtual server.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Refuses,
    /// Only certain host names are not served.
    Degraded,
    /// Many responses are errors, whether from members or from the node itself.
    Fails,
    NeedsAttention,
    Starting,
    Disabled,
    Serves,
}

impl Verdict {
    fn of(site: Site, problems: &[Diagnostic], errors: Option<&RecentErrors>) -> Self {
        let state = site.server.with(|server| {
            site.seen.with(|seen| server.as_ref().map(|it| server_state(&it.spec, &seen.listeners)))
        });
        let has = |severity| problems.iter().any(|it| it.severity == severity);
        let is_general_outage =
            |it: &Diagnostic| it.severity == Severity::Critical && !is_host_specific(it);
        match state {
            Some(ServerState::Disabled) => Self::Disabled,
            Some(ServerState::NotListening) => Self::Refuses,
            _ if problems.iter().any(is_general_outage) => Self::Refuses,
            _ if has(Severity::Critical) => Self::Degraded,
            Some(ServerState::Starting) | None => Self::Starting,
            Some(ServerState::Listening) => match errors {
                Some(errors) if errors.is_grave => Self::Fails,
                None if !has(Severity::Warning) => Self::Serves,
                _ => Self::NeedsAttention,
            },
        }
    }

    fn look(self) -> (&'static str, Symbol, &'static str) {
        match self {
            Self::Degraded => {
                ("verdict bad", Symbol::Partial, tr!("Degraded: some sites are unavailable"))
            }
            Self::Disabled => {
                ("verdict", Symbol::Disabled, tr!("Disabled: clients cannot connect"))
            }
            Self::Fails => ("verdict bad", Symbol::Down, tr!("High error rate")),
            Self::Refuses => ("verdict bad", Symbol::Down, tr!("Service unavailable")),
            Self::Serves => ("verdict good", Symbol::Up, tr!("Serving traffic")),
            Self::NeedsAttention => {
                ("verdict warning", Symbol::Partial, tr!("Serving traffic, but needs attention"))
            }
            Self::Starting => ("verdict", Symbol::Checking, tr!("Starting")),
        }
    }
}

/// Renders the health summary at the top of the page.
pub(super) fn draw(site: Site) -> AnyView {
    let problems = Memo::new(move |_| {
        let all = site.live.status.with(|status| status.as_ref().map(summary::problems));
        site.live.index.with(|index| about(index, &site.name.read_value(), all.unwrap_or_default()))
    });
    let errors = Memo::new(move |_| {
        site.past.with(recent_errors).flatten().filter(|_| !site.is_of_other_teams())
    });
    let verdict = Memo::new(move |_| {
        problems.with(|problems| errors.with(|it| Verdict::of(site, problems, it.as_ref())))
    });
    let icon = move || view! { <Icon symbol=verdict.get().look().1 /> };
    let list = move || {
        let line = |diagnostic: Diagnostic| {
            let is_minor = diagnostic.severity != Severity::Critical;
            view! { <li class:minor=is_minor><Said diagnostic /></li> }
        };
        let errors = errors.get().map(|RecentErrors { share, .. }| {
            let text = say!("{share} of recent requests returned an error", share);
            view! { <li>{text}</li> }
        });
        view! { {problems.get().into_iter().map(line).collect_view()} {errors} }
    };
    view! {
        <section class=move || verdict.get().look().0 aria-label=tr!("State")>
            {icon}
            <div class="server-verdict">
                <p class="verdict-title" role="status">
                    {move || verdict.get().look().2}
                </p>
                <ul class="problems">{list}</ul>
                <ul class="facts">{move || traffic(site)}</ul>
            </div>
            {switch::draw(site)}
        </section>
    }
    .into_any()
}

/// The current rates per second, and the number of open connections.
fn traffic(site: Site) -> AnyView {
    let subject = Subject::VirtualServer(site.name.get_value());
    let rates = site.live.meter.with(|meter| meter.rates(&subject));
    let connections = site.live.status.with(|status| {
        let nodes = status.iter().flat_map(|status| &status.nodes);
        let servers = nodes.filter_map(|node| node.status.as_ref());
        let servers = servers.flat_map(|node| &node.virtual_servers);
        let own = servers.filter(|server| site.name.with_value(|name| server.name == *name));
        own.map(|server| server.connections).sum::<u64>()
    });
    // A rate is unknown until there are two samples.
    let rate = |read: fn(f64) -> String, value: Option<f64>| value.map_or("–".to_owned(), read);
    let failures = rates.map(|rates| rates.failures);
    let facts = [
        (tr!("Requests per second"), rate(format::rate, rates.map(|it| it.requests)), false),
        (tr!("Failures per second"), rate(format::rate, failures), failures >= Some(0.05)),
        (tr!("Connections"), format::count(connections), false),
        (tr!("From clients"), rate(format::bit_rate, rates.map(|it| it.received_bytes)), false),
        (tr!("To clients"), rate(format::bit_rate, rates.map(|it| it.sent_bytes)), false),
    ];
    let fact = |(name, value, is_bad): (&'static str, String, bool)| {
        view! { <li class:bad=is_bad>{name} " " <strong>{value}</strong></li> }
    };
    facts.into_iter().map(fact).collect_view().into_any()
}

//! The health summary of a virtual server: its status, the problems of its dependencies, and its current traffic.

use ballast_model::Diagnostic;
use ballast_model::diagnostic::Severity;
use leptos::prelude::*;

use super::{Site, switch};
use crate::components::{Icon, Said, Symbol};
use crate::format;
use crate::i18n::{either, say, texts, words};
use crate::measured::panels::{RecentErrors, recent_errors};
use crate::rates::Subject;
use crate::site::hosts::is_host_specific;
use crate::summary::{self, ServerState, server_state};
use crate::virtual_server::problems::about;

words! {
    /// The headline for each status.
    Words {
        degraded: "Degraded: some sites are unavailable", "部分故障：部分站点不可用";
        disabled: "Disabled: clients cannot connect", "已停用：客户端无法连接";
        fails: "High error rate", "错误率高";
        refuses: "Service unavailable", "服务不可用";
        serves: "Serving traffic", "正常为客户端提供服务";
        serves_somehow: "Serving traffic, but needs attention", "正在为客户端提供服务，但有问题需要处理";
        starting: "Starting", "正在启动";
    }
}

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
        let words = Words::chosen();
        match self {
            Self::Degraded => ("verdict bad", Symbol::Partial, words.degraded),
            Self::Disabled => ("verdict", Symbol::Disabled, words.disabled),
            Self::Fails => ("verdict bad", Symbol::Down, words.fails),
            Self::Refuses => ("verdict bad", Symbol::Down, words.refuses),
            Self::Serves => ("verdict good", Symbol::Up, words.serves),
            Self::NeedsAttention => ("verdict warning", Symbol::Partial, words.serves_somehow),
            Self::Starting => ("verdict", Symbol::Checking, words.starting),
        }
    }
}

/// Renders the health summary at the top of the page.
pub(super) fn draw(site: Site) -> AnyView {
    let problems = Memo::new(move |_| {
        let all = site.live.status.with(|status| status.as_ref().map(summary::problems));
        site.live.index.with(|index| about(index, &site.name.read_value(), all.unwrap_or_default()))
    });
    let errors = Memo::new(move |_| site.past.with(recent_errors).flatten());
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
            let text =
                say!("{share} of recent requests returned an error", "最近 {share} 的请求返回错误");
            view! { <li>{text}</li> }
        });
        view! { {problems.get().into_iter().map(line).collect_view()} {errors} }
    };
    view! {
        <section class=move || verdict.get().look().0 aria-label=texts().state>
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
    let t = texts();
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
        (t.requests_per_second, rate(format::rate, rates.map(|it| it.requests)), false),
        (t.failures_per_second, rate(format::rate, failures), failures >= Some(0.05)),
        (t.connections, format::count(connections), false),
        (
            either("From clients", "来自客户端"),
            rate(format::bit_rate, rates.map(|it| it.received_bytes)),
            false,
        ),
        (
            either("To clients", "发往客户端"),
            rate(format::bit_rate, rates.map(|it| it.sent_bytes)),
            false,
        ),
    ];
    let fact = |(name, value, is_bad): (&'static str, String, bool)| {
        view! { <li class:bad=is_bad>{name} " " <strong>{value}</strong></li> }
    };
    facts.into_iter().map(fact).collect_view().into_any()
}

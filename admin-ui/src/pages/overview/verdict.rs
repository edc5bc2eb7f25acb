//! The cluster's health: a headline, then the problems by resource, with links to the affected virtual servers.

use ballast_model::diagnostic::Severity;
use ballast_model::status::ClusterStatus;
use ballast_model::{Diagnostic, Kind};
use leptos::prelude::*;
use leptos_router::components::A;

use crate::components::{Badge, Icon, MetricsHistory, ObjectLink, Said, Symbol, Tone};
use crate::format;
use crate::i18n::{self, say, tr};
use crate::index::reference;
use crate::live::Live;
use crate::measured::panels::{RecentErrors, recent_errors};
use crate::pages::{ImportLink, NewSiteLink, grave_concern};
use crate::problem_groups::{ProblemGroup, problem_groups};
use crate::summary;

/// Maximum number of problem groups shown initially.
const TROUBLE_MAX_COUNT: usize = 8;
/// Maximum number of problems listed per group.
const PROBLEM_MAX_COUNT: usize = 4;
/// Maximum number of affected virtual servers listed per group.
const SERVER_MAX_COUNT: usize = 6;

/// The inputs of the health summary.
#[derive(Clone, Debug, PartialEq)]
struct Findings {
    problem_groups: Vec<ProblemGroup>,
    /// Number of virtual servers that are unavailable.
    unserved_count: usize,
    /// Number of sites in maintenance.
    maintenance_count: usize,
    errors: Option<RecentErrors>,
    /// Whether clients are being rejected, or the cluster is read-only.
    is_grave: bool,
    is_writable: bool,
}

impl Findings {
    fn new(status: &ClusterStatus, errors: Option<RecentErrors>, has_grave_concern: bool) -> Self {
        let problems = summary::problems(status);
        let is_critical = problems.iter().any(|it| it.severity == Severity::Critical);
        let has_grave_errors = errors.as_ref().is_some_and(|errors| errors.is_grave);
        Self {
            problem_groups: problem_groups(&problems),
            unserved_count: summary::unserved(status).len(),
            maintenance_count: status
                .actions
                .iter()
                .filter(|it| it.resource.kind == Kind::Site)
                .count(),
            errors,
            is_grave: is_critical || has_grave_concern || has_grave_errors || !status.writable,
            is_writable: status.writable,
        }
    }

    /// The number of problems above `Info` severity.
    fn actionable_count(&self) -> usize {
        let problems = self.problem_groups.iter().flat_map(|trouble| &trouble.problems);
        problems.filter(|problem| problem.severity != Severity::Info).count()
    }

    /// The one-sentence headline. If there are several findings, it reports the most severe.
    fn title(&self, is_empty: bool) -> String {
        match (self.unserved_count, &self.errors, self.actionable_count()) {
            (1, ..) => tr!("1 virtual server is unavailable").to_owned(),
            (count @ 2.., ..) => {
                say!("{count} virtual servers are unavailable", count)
            }
            (0, Some(errors), _) => errors_text(errors),
            (0, None, 0) if !self.is_writable => tr!("Configuration is read-only").to_owned(),
            (0, None, 0) if !self.is_grave && is_empty => {
                tr!("Ready for your first site").to_owned()
            }
            (0, None, 0) if !self.is_grave && self.maintenance_count > 0 => {
                say!("Sites in maintenance: {count}", count = self.maintenance_count)
            }
            (0, None, 0) if !self.is_grave => tr!("All systems operational").to_owned(),
            // Count at least 1: address problems are not included here, because they appear with their traffic groups.
            (0, None, count) => i18n::problem_count(count.max(1)),
        }
    }

    fn look(&self) -> (&'static str, Symbol) {
        if self.is_grave {
            ("verdict bad", Symbol::Warning)
        } else if self.actionable_count() + self.maintenance_count > 0 || self.errors.is_some() {
            ("verdict warning", Symbol::Warning)
        } else {
            ("verdict good", Symbol::Up)
        }
    }
}

/// Renders the health summary.
pub(super) fn draw(past: MetricsHistory) -> AnyView {
    let live = Live::here();
    // A traffic group with no owner, or with two, cuts off clients, so it is more than a warning.
    let has_grave_concern = grave_concern(live);
    let errors = Memo::new(move |_| past.with(recent_errors).flatten());
    let findings = Memo::new(move |_| {
        live.status.with(|status| {
            status.as_ref().map(|it| Findings::new(it, errors.get(), has_grave_concern.get()))
        })
    });
    let is_whole = RwSignal::new(false);
    let is_empty = Memo::new(move |_| {
        live.declared.with(|it| it.as_ref().is_some_and(|it| it.virtual_servers.is_empty()))
    });
    let section = move || {
        findings.with(|findings| {
            let findings = findings.as_ref()?;
            let (class, symbol) = findings.look();
            Some(view! {
                <section class=class aria-label=tr!("Cluster health")>
                    <Icon symbol />
                    <div>
                        <p class="verdict-title">{findings.title(is_empty.get())}</p>
                        {errors_link(findings)}
                        {list(findings, is_whole)}
                        {move || live.status.with(|status| status.as_ref().map(facts))}
                    </div>
                    {is_empty.get().then(|| view! { <NewSiteLink /> <ImportLink /> })}
                </section>
            })
        })
    };
    section.into_any()
}

fn errors_text(errors: &RecentErrors) -> String {
    let share = &errors.share;
    say!("{share} of all requests are returning errors", share)
}

/// The errors that clients get, with a link to the charts that show when they began.
fn errors_link(findings: &Findings) -> Option<AnyView> {
    let errors = findings.errors.as_ref()?;
    let text = match findings.unserved_count {
        // The headline already gives the error rate.
        0 => tr!("See when it started").to_owned(),
        _ => errors_text(errors),
    };
    Some(view! { <p><A href="/measurements">{text}</A></p> }.into_any())
}

fn list(findings: &Findings, is_whole: RwSignal<bool>) -> AnyView {
    let all = &findings.problem_groups;
    let shown = if is_whole.get() { all.len() } else { all.len().min(TROUBLE_MAX_COUNT) };
    let more = all.len() - shown;
    let button = (more > 0).then(|| {
        view! {
            <button type="button" class="button quiet" on:click=move |_| is_whole.set(true)>
                {say!("Show {more} more", more)}
            </button>
        }
    });
    view! {
        <ul class="troubles">{all[..shown].iter().map(trouble).collect_view()}</ul>
        {button}
    }
    .into_any()
}

/// A problem group: the faulty resource, the virtual servers that it makes unavailable, and its problems.
fn trouble(trouble: &ProblemGroup) -> AnyView {
    let ProblemGroup { about, unserved, problems } = trouble;
    let class = match trouble.severity() {
        Severity::Critical => "bad",
        Severity::Warning => "warning",
        Severity::Info => "neutral",
    };
    let subject = match about.clone() {
        Some(resource) => view! { <ObjectLink resource /> }.into_any(),
        None => view! { <strong>{tr!("Cluster")}</strong> }.into_any(),
    };
    let sentence = |diagnostic: &Diagnostic| {
        let diagnostic = diagnostic.clone();
        view! { <li><Said diagnostic /></li> }
    };
    let more = problems.len().saturating_sub(PROBLEM_MAX_COUNT);
    let more = (more > 0)
        .then(|| view! { <li class="quiet">{say!("and {more} more" @ "problems", more)}</li> });
    view! {
        <li class=class>
            <div class="line-head">{subject} {unavailable_servers(unserved)}</div>
            <ul class="problems">
                {problems.iter().take(PROBLEM_MAX_COUNT).map(sentence).collect_view()} {more}
            </ul>
        </li>
    }
    .into_any()
}

fn unavailable_servers(servers: &[String]) -> Option<AnyView> {
    let link = |name: &String| {
        let resource = reference(Kind::VirtualServer, name);
        view! { <ObjectLink resource /> }
    };
    let more = servers.len().saturating_sub(SERVER_MAX_COUNT);
    let more = (more > 0).then(|| say!("and {more} more" @ "names", more));
    (!servers.is_empty()).then(|| {
        view! {
            <Badge tone=Tone::Bad symbol=Symbol::Down text=tr!("Unavailable") />
            {servers.iter().take(SERVER_MAX_COUNT).map(link).collect_view()}
            <span class="quiet">{more}</span>
        }
        .into_any()
    })
}

/// The state of the cluster itself.
fn facts(status: &ClusterStatus) -> AnyView {
    let writable = if status.writable {
        tr!("Configuration is writable")
    } else {
        tr!("Configuration is read-only")
    };
    let leader = status.leader.clone().unwrap_or_else(|| tr!("none").to_owned());
    let facts = [
        (i18n::node_count(status.nodes.len()), false),
        (format!("{} {leader}", tr!("Leader")), false),
        (format!("{} {}", tr!("Configuration"), format::count(status.index)), false),
        (writable.to_owned(), !status.writable),
    ];
    let facts = facts.into_iter().map(|(text, bad)| view! { <li class:bad=bad>{text}</li> });
    view! { <ul class="facts">{facts.collect_view()}</ul> }.into_any()
}

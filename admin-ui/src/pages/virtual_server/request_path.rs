//! The request path diagram: addresses, rules, pools and members, each with its current state.
//!
//! Live values are rendered inside stable elements, so that updates don't reset the user's focus.

use ballast_model::{Kind, ResourceRef};
use leptos::prelude::*;
use leptos_router::components::A;

use super::Site;
use crate::components::{
    ConditionBadge, Failure, HealthBar, Icon, Loading, ObjectLink, Said, Symbol,
};
use crate::format;
use crate::i18n::{say, tr};
use crate::kind;
use crate::pages::member::down_reason;
use crate::rates::Subject;
use crate::summary::{self, Condition, Listener, MemberRow};
use crate::virtual_server::branches::{Branch, Destination, Rule};

/// Maximum number of members shown per pool. If there are more, those that are not up come first.
const MEMBER_MAX_COUNT: usize = 8;
/// Maximum number of sites shown.
const SITE_MAX_COUNT: usize = 8;

/// Renders the Request path card.
pub(super) fn draw(site: Site) -> AnyView {
    let sites = Memo::new(move |_| {
        let mut users =
            site.live.index.read().used_by(Kind::VirtualServer, &site.name.read_value());
        users.retain(|it| it.kind == Kind::Site);
        users
    });
    let branches = move || {
        let branches = site.branches.get();
        if branches.is_empty() {
            return match site.problem.get() {
                Some(problem) => {
                    view! { <Failure title=tr!("Could not load the rules") problem /> }.into_any()
                }
                None => view! { <Loading /> }.into_any(),
            };
        }
        let has_rules = branches.len() > 1 || !sites.with(Vec::is_empty);
        let lines = branches.into_iter().map(|branch| line(site, branch, has_rules));
        view! { <ul class="way-branches">{site_branch(sites.get())} {lines.collect_view()}</ul> }
            .into_any()
    };
    let is_shared = Memo::new(move |_| {
        site.live.index.with(|index| {
            site.branches.with(|branches| {
                let served = branches.iter().flat_map(|it| index.serves(Kind::Pool, &it.pool));
                site.name.with_value(|own| served.map(|it| it.virtual_server).any(|it| it != *own))
            })
        })
    });
    view! {
        <section class="card" aria-labelledby="way-head">
            <div class="card-head">
                <h2 id="way-head">{tr!("Request path")}</h2>
            </div>
            <div class="way">
                {listeners(site)}
                {branches}
            </div>
            <Show when=move || is_shared.get()>
                <p class="hint">{tr!("Member request counts include all virtual servers that use the member.")}</p>
            </Show>
        </section>
    }
    .into_any()
}

/// The sites, which get the requests for their domains before any rule runs.
fn site_branch(sites: Vec<ResourceRef>) -> Option<AnyView> {
    let more_count = sites.len().saturating_sub(SITE_MAX_COUNT);
    let more = (more_count > 0).then(|| {
        view! { <li><A href="/sites">{say!("and {more_count} more", more_count)}</A></li> }
    });
    let link = |resource| view! { <li class="way-member"><ObjectLink resource /></li> };
    let links: Vec<_> = sites.into_iter().take(SITE_MAX_COUNT).map(link).collect();
    (!links.is_empty()).then(|| {
        view! {
            <li class="way-branch">
                <ul class="way-rules"><li>{tr!("Requests for a site's domains")}</li></ul>
                <div class="way-stop">{tr!("Sites")}</div>
                <ul class="way-members" aria-label=tr!("Sites")>{links} {more}</ul>
            </li>
        }
        .into_any()
    })
}

/// The addresses that clients connect to.
fn listeners(site: Site) -> AnyView {
    let listener = |listener: &Listener| {
        let (class, symbol) = match (listener.faults.is_empty(), listener.node_count) {
            (false, _) => ("way-stop bad", Symbol::Down),
            (true, 0) => ("way-stop", Symbol::Checking),
            (true, _) => ("way-stop good", Symbol::Up),
        };
        let fault = |(node, why): &(String, String)| {
            let text = format!("{node}: {why}");
            // Errors without a translation stay in English.
            let lang = why.is_ascii().then_some("en");
            view! { <p class="reason" lang=lang>{text}</p> }
        };
        view! {
            <li class=class>
                <Icon symbol />
                <div>
                    <code>{listener.address.clone()}</code>
                    {listener.faults.iter().map(fault).collect_view()}
                </div>
            </li>
        }
    };
    let list = move || site.seen.with(|seen| seen.listeners.iter().map(listener).collect_view());
    view! { <ul class="way-entry" aria-label=tr!("Addresses")>{list} {http3(site)}</ul> }.into_any()
}

/// The share of requests that used HTTP/3. It stays at 0 if a firewall blocks the UDP port.
fn http3(site: Site) -> AnyView {
    let text = Memo::new(move |_| {
        site.server
            .with(|server| server.as_ref().is_some_and(|it| it.spec.http.http3))
            .then_some(())?;
        let name = site.name.get_value();
        let (traffic, fault) = site.live.status.with(|status| {
            let reports = summary::Reports::new(status.as_ref());
            (reports.traffic(&name), reports.http3_fault(&name))
        });
        if let Some(fault) = fault {
            return Some((fault, true));
        }
        let (count, all) = (traffic.http3_requests_total, traffic.requests_total);
        let (part, total) = (format::count(count), format::count(all.max(count)));
        let share = match (count, all) {
            (0, 0) => say!("No requests yet"),
            (0, _) => say!("Not used yet. Check that firewalls allow the UDP port."),
            _ => say!("{part} of {total} requests", part, total),
        };
        Some((share, false))
    });
    let item = |(text, is_fault): (String, bool)| {
        view! {
            <li class="way-stop" class:bad=is_fault>
                <div><strong>"HTTP/3"</strong> " · UDP" <p class="quiet small">{text}</p></div>
            </li>
        }
    };
    (move || text.get().map(item)).into_any()
}

/// One destination of requests, with the rules that send requests there.
fn line(site: Site, branch: Branch, has_rules: bool) -> AnyView {
    let Branch { end, pool, rules, more_count, is_rest, is_unreachable } = branch;
    let more = (more_count > 0).then(|| {
        let text = say!("and {more_count} more rules", more_count);
        view! { <li class="quiet">{text}</li> }
    });
    let rest = match (is_rest, rules.is_empty()) {
        (true, _) => Some(if has_rules { tr!("All other requests") } else { tr!("All requests") }),
        (false, true) if end != Destination::Omitted => {
            Some(tr!("Unreachable: earlier rules handle all requests"))
        }
        (false, _) => None,
    };
    let check = |text: String| {
        let go_on = (!is_unreachable)
            .then(|| view! { <p class="quiet small">{tr!("Other requests continue")}</p> });
        view! { <div class="way-stop">{text} {go_on}</div> }.into_any()
    };
    let end = match end {
        Destination::Answer(status) => {
            let text = match status {
                301..=303 | 307 | 308 => say!("Redirect: {status}", status),
                _ => say!("Direct response: {status}", status),
            };
            view! { <div class="way-stop">{text}</div> }.into_any()
        }
        Destination::Files => {
            view! { <div class="way-stop">{tr!("Static files")}</div> }.into_any()
        }
        Destination::ExistingFiles => check(tr!("Static files, if a file matches").to_owned()),
        Destination::NotAuthenticated => check(tr!("Rejected if authentication fails").to_owned()),
        Destination::Closed => {
            view! { <div class="way-stop">{tr!("Connection closed")}</div> }.into_any()
        }
        Destination::Copies => view! {
            <div class="way-stop">
                <ObjectLink resource=ResourceRef { kind: Kind::Pool, name: pool } />
                <p class="quiet small">{tr!("Mirrored traffic; responses are discarded")}</p>
            </div>
        }
        .into_any(),
        Destination::DeniedAddress => {
            check(tr!("403 for addresses that are not allowed").to_owned())
        }
        Destination::DeniedRegion => check(tr!("403 for denied regions").to_owned()),
        Destination::NoToken => check(tr!("401 without a valid token").to_owned()),
        Destination::AboveRate { requests, interval_s } => check(above_rate(requests, interval_s)),
        Destination::Omitted => ().into_any(),
        Destination::Pool if is_unreachable => view! {
            <div class="way-stop">
                <ObjectLink resource=ResourceRef { kind: Kind::Pool, name: pool } />
            </div>
        }
        .into_any(),
        Destination::Pool => pool_and_members(site, pool),
    };
    let skipped =
        is_unreachable.then(|| view! { <p class="way-stop reason">{tr!("No effect")}</p> });
    view! {
        <li class="way-branch" class:unreachable=is_unreachable>
            <ul class="way-rules">
                {rules.into_iter().map(rule).collect_view()} {more}
                {rest.map(|text| view! { <li>{text}</li> })}
            </ul>
            {end}
            {skipped}
        </li>
    }
    .into_any()
}

fn above_rate(requests: u64, interval_s: u64) -> String {
    match interval_s {
        1 => say!("Rejected above {requests} per second", requests),
        60 => say!("Rejected above {requests} per minute", requests),
        3_600 => say!("Rejected above {requests} per hour", requests),
        _ => say!("Rejected above {requests} per {interval_s} s", requests, interval_s),
    }
}

fn rule(rule: Rule) -> AnyView {
    let Rule { name, when, percent, covered_by } = rule;
    let never = covered_by.map(|earlier| {
        let text = say!("Unreachable: {earlier} matches first", earlier);
        view! { <p class="reason">{text}</p> }
    });
    // A name without a policy prefix refers to a setting of the virtual server.
    let policy = name.split_once('/').map(|(policy, _)| kind::path(Kind::Policy, policy));
    let title = match policy {
        Some(href) => view! { <A href>{name}</A> }.into_any(),
        None => view! { <code>{name}</code> }.into_any(),
    };
    let percent = percent.map(|percent| format!(" {percent} %"));
    let when = if when.is_empty() { tr!("All requests").to_owned() } else { when };
    view! {
        <li>
            <p>{when}</p>
            <p class="quiet small">{title} {percent}</p>
            {never}
        </li>
    }
    .into_any()
}

fn pool_and_members(site: Site, pool: String) -> AnyView {
    let wanted = pool.clone();
    let rows = Memo::new(move |_| site.seen.with(|seen| seen.members.get(&wanted).cloned()));
    let names = Memo::new(move |_| rows.with(|rows| drawn(rows.as_deref().unwrap_or_default())));
    let health = move || {
        rows.with(|rows| match rows {
            Some(rows) => view! { <HealthBar counts=summary::counts(rows) /> }.into_any(),
            None => {
                view! { <p class="reason">{tr!("Pool not found" @ "request path")}</p> }.into_any()
            }
        })
    };
    let path = kind::path(Kind::Pool, &pool);
    let more = move || {
        let count = rows.with(|rows| rows.as_ref().map_or(0, Vec::len));
        let more_count = count.saturating_sub(names.with(Vec::len));
        let text = say!("and {more_count} more", more_count);
        let href = path.clone();
        (more_count > 0).then(|| view! { <li><A href>{text}</A></li> })
    };
    let resource = ResourceRef { kind: Kind::Pool, name: pool.clone() };
    let of_pool = StoredValue::new(pool);
    let one = move |name: String| member(site, of_pool.get_value(), name, rows);
    view! {
        <div class="way-stop">
            <ObjectLink resource />
            {health}
        </div>
        <ul class="way-members" aria-label=tr!("Members")>
            <For each=move || names.get() key=String::clone children=one />
            {more}
        </ul>
    }
    .into_any()
}

/// The names of the members to show, in display order.
fn drawn(rows: &[MemberRow]) -> Vec<String> {
    let mut rows: Vec<_> = rows.iter().collect();
    if rows.len() > MEMBER_MAX_COUNT {
        rows.sort_by_key(|row| row.condition.serves());
        rows.truncate(MEMBER_MAX_COUNT);
    }
    rows.into_iter().map(|row| row.name.clone()).collect()
}

fn member(site: Site, pool: String, name: String, rows: Memo<Option<Vec<MemberRow>>>) -> AnyView {
    let wanted = name.clone();
    let row = Memo::new(move |_| {
        rows.with(|rows| rows.iter().flatten().find(|row| row.name == wanted).cloned())
    });
    let subject = Subject::Member { pool, member: name.clone() };
    let rates = move || {
        let rates = site.live.meter.with(|meter| meter.rates(&subject))?;
        let requests = format::rate(rates.requests);
        let requests = say!("{requests} requests/s", requests);
        let failures = (rates.failures >= 0.05).then(|| {
            let failures = format::rate(rates.failures);
            let text = say!("{failures} failed/s", failures);
            view! { <strong class="bad">{text}</strong> }
        });
        Some(view! { <span class="quiet small">{requests}</span> {failures} })
    };
    let state = move || row.with(|row| Some(row.as_ref()?.condition));
    let badge = move || state().map(|condition| view! { <ConditionBadge condition /> });
    let reason = move || {
        let reason = row.with(|row| down_reason(row.as_ref()?));
        reason.map(|diagnostic| view! { <p class="reason"><Said diagnostic /></p> })
    };
    view! {
        <li class="way-member" class:bad=move || state() == Some(Condition::Down)>
            <strong>{name}</strong>
            {badge}
            {rates}
            {reason}
        </li>
    }
    .into_any()
}

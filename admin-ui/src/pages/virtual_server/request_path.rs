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
use crate::i18n::{say, texts, words};
use crate::kind;
use crate::pages::member::down_reason;
use crate::rates::Subject;
use crate::summary::{self, Condition, Listener, MemberRow};
use crate::virtual_server::branches::{Branch, Destination, Rule};

/// Maximum number of members shown per pool. If there are more, those that are not up come first.
const MEMBER_MAX_COUNT: usize = 8;

words! {
    /// UI strings of the diagram.
    Words {
        all: "All requests", "所有请求";
        closed: "Connection closed", "连接被关闭";
        copies: "Mirrored traffic; responses are discarded", "镜像流量，其响应被丢弃";
        denied_address: "403 for addresses that are not allowed", "来自不允许的地址时返回 403";
        denied_region: "403 for denied regions", "来自被拒绝地区时返回 403";
        go_on: "Other requests continue", "其他请求继续处理";
        existing_files: "Static files, if a file matches", "有匹配的文件时提供静态文件";
        files: "Static files", "静态文件";
        not_authenticated: "Rejected if authentication fails", "认证失败时拒绝";
        no_token: "401 without a valid token", "没有有效令牌时返回 401";
        nothing: "Unreachable: earlier rules handle all requests", "不可达：所有请求都已由前面的规则处理";
        not_read: "Could not load the rules", "无法读取规则";
        pool_gone: "Pool not found", "找不到服务器池";
        rest: "All other requests", "所有其他请求";
        shared: "Member request counts include all virtual servers that use the member.", "成员的请求数包含使用该成员的所有虚拟服务器的请求。";
        skipped: "No effect", "不起作用";
        title: "Request path", "请求路径";
    }
}

/// Renders the Request path card.
pub(super) fn draw(site: Site) -> AnyView {
    let words = Words::chosen();
    let branches = move || {
        let branches = site.branches.get();
        if branches.is_empty() {
            return match site.problem.get() {
                Some(problem) => view! { <Failure title=words.not_read problem /> }.into_any(),
                None => view! { <Loading /> }.into_any(),
            };
        }
        let has_rules = branches.len() > 1;
        let lines = branches.into_iter().map(|branch| line(site, branch, has_rules));
        view! { <ul class="way-branches">{lines.collect_view()}</ul> }.into_any()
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
                <h2 id="way-head">{words.title}</h2>
            </div>
            <div class="way">
                {listeners(site)}
                {branches}
            </div>
            <Show when=move || is_shared.get()>
                <p class="hint">{words.shared}</p>
            </Show>
        </section>
    }
    .into_any()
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
    view! { <ul class="way-entry" aria-label=texts().addresses>{list} {http3(site)}</ul> }
        .into_any()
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
            (0, 0) => say!("No requests yet", "尚无请求"),
            (0, _) => say!(
                "Not used yet. Check that firewalls allow the UDP port.",
                "尚未被使用。请确认防火墙已放行该 UDP 端口。"
            ),
            _ => say!("{part} of {total} requests", "{total} 个请求中有 {part} 个使用 HTTP/3"),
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
    let words = Words::chosen();
    let Branch { end, pool, rules, more_count, is_rest, is_unreachable } = branch;
    let more = (more_count > 0).then(|| {
        let text = say!("and {more_count} more rules", "以及另外 {more_count} 条规则");
        view! { <li class="quiet">{text}</li> }
    });
    let rest = match (is_rest, rules.is_empty()) {
        (true, _) => Some(if has_rules { words.rest } else { words.all }),
        (false, true) if end != Destination::Omitted => Some(words.nothing),
        (false, _) => None,
    };
    let check = |text: String| {
        let go_on = (!is_unreachable).then(|| view! { <p class="quiet small">{words.go_on}</p> });
        view! { <div class="way-stop">{text} {go_on}</div> }.into_any()
    };
    let end = match end {
        Destination::Answer(status) => {
            let text = match status {
                301..=303 | 307 | 308 => say!("Redirect: {status}", "重定向：{status}"),
                _ => say!("Direct response: {status}", "直接响应：{status}"),
            };
            view! { <div class="way-stop">{text}</div> }.into_any()
        }
        Destination::Files => view! { <div class="way-stop">{words.files}</div> }.into_any(),
        Destination::ExistingFiles => check(words.existing_files.to_owned()),
        Destination::NotAuthenticated => check(words.not_authenticated.to_owned()),
        Destination::Closed => view! { <div class="way-stop">{words.closed}</div> }.into_any(),
        Destination::Copies => view! {
            <div class="way-stop">
                <ObjectLink resource=ResourceRef { kind: Kind::Pool, name: pool } />
                <p class="quiet small">{words.copies}</p>
            </div>
        }
        .into_any(),
        Destination::DeniedAddress => check(words.denied_address.to_owned()),
        Destination::DeniedRegion => check(words.denied_region.to_owned()),
        Destination::NoToken => check(words.no_token.to_owned()),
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
    let skipped = is_unreachable.then(|| view! { <p class="way-stop reason">{words.skipped}</p> });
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
        1 => say!("Rejected above {requests} per second", "超过每秒 {requests} 次时拒绝"),
        60 => say!("Rejected above {requests} per minute", "超过每分钟 {requests} 次时拒绝"),
        3_600 => say!("Rejected above {requests} per hour", "超过每小时 {requests} 次时拒绝"),
        _ => say!(
            "Rejected above {requests} per {interval_s} s",
            "超过每 {interval_s} 秒 {requests} 次时拒绝"
        ),
    }
}

fn rule(rule: Rule) -> AnyView {
    let Rule { name, when, percent, covered_by } = rule;
    let never = covered_by.map(|earlier| {
        let text = say!("Unreachable: {earlier} matches first", "不可达：{earlier} 会先匹配");
        view! { <p class="reason">{text}</p> }
    });
    // A name without a policy prefix refers to a setting of the virtual server.
    let policy = name.split_once('/').map(|(policy, _)| kind::path(Kind::Policy, policy));
    let title = match policy {
        Some(href) => view! { <A href>{name}</A> }.into_any(),
        None => view! { <code>{name}</code> }.into_any(),
    };
    let percent = percent.map(|percent| format!(" {percent} %"));
    let when = if when.is_empty() { Words::chosen().all.to_owned() } else { when };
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
            None => view! { <p class="reason">{Words::chosen().pool_gone}</p> }.into_any(),
        })
    };
    let path = kind::path(Kind::Pool, &pool);
    let more = move || {
        let count = rows.with(|rows| rows.as_ref().map_or(0, Vec::len));
        let more_count = count.saturating_sub(names.with(Vec::len));
        let text = say!("and {more_count} more", "以及另外 {more_count} 个");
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
        <ul class="way-members" aria-label=texts().members>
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
        rows.sort_by_key(|row| row.condition == Condition::Up);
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
        let requests = say!("{requests} requests/s", "{requests} 请求/秒");
        let failures = (rates.failures >= 0.05).then(|| {
            let failures = format::rate(rates.failures);
            let text = say!("{failures} failed/s", "{failures} 失败/秒");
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

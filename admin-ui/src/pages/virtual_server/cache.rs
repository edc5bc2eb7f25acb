//! A virtual server's HTTP cache: its hit ratio, its size on each node, and purging.

use ballast_model::cache::{CacheReport, PurgeRequest, hit_ratio, split_url};
use ballast_model::{Problem, Role};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use super::super::object::pair;
use super::Site;
use crate::components::{Button, Failure, Look, SelectField, Table, TextField, focus_first_fault};
use crate::format;
use crate::i18n::{say, tr};
use crate::session::explain;

#[derive(Clone, Copy, PartialEq, Eq)]
enum By {
    Url,
    Prefix,
    Tag,
    Everything,
}

/// The card, if the virtual server has a cache.
pub(super) fn draw(site: Site) -> AnyView {
    let is_configured =
        Memo::new(move |_| site.has_cache.get() || site.policies.with(|it| in_rules(it)));
    let content = move || is_configured.get().then(|| card(site));
    view! { {content} }.into_any()
}

fn in_rules(policies: &[Value]) -> bool {
    let rules = policies.iter().filter_map(|policy| policy.pointer("/spec/rules")?.as_array());
    rules.flatten().any(|rule| rule.pointer("/filters/cache").is_some())
}

fn card(site: Site) -> AnyView {
    let report = RwSignal::new(None::<Result<CacheReport, Problem>>);
    // The statistics are read again whenever the metrics history is.
    Effect::new(move |_| {
        site.past.with(|_| ());
        read(site, report);
    });
    let ratio = move || {
        let ratio = site.past.with(|it| hit_ratio(&it.total.as_ref()?.cache)).flatten();
        let tenths = ratio.map(|ratio| (ratio * 1_000.0) as u64);
        tenths.map_or(tr!("No requests yet" @ "cache").to_owned(), |it| {
            format!("{}.{} %", it / 10, it % 10)
        })
    };
    let nodes = move || {
        report.get().map(|report| match report {
            Ok(report) => table(report),
            Err(problem) => {
                view! { <Failure title=tr!("Could not load the cache statistics") problem /> }
                    .into_any()
            }
        })
    };
    let may_purge = Memo::new(move |_| {
        let (key, index) = (site.name.read_value(), site.live.index.read());
        let (kind, name) = ballast_model::spec::site::resolve(&key);
        let is_own = index
            .find(kind, name)
            .is_some_and(|it| site.live.scope.with(|scope| scope.owns(&it.labels)));
        is_own && site.session.may(Role::Operator)
    });
    view! {
        <section class="card stack" aria-labelledby="cache-head">
            <h2 id="cache-head">{tr!("Cache")}</h2>
            <dl class="facts-list">{pair(tr!("Hit ratio in the last hour"), view! { {ratio} }.into_any())}</dl>
            {nodes}
            {move || may_purge.get().then(|| form(site, report))}
        </section>
    }
    .into_any()
}

fn read(site: Site, report: RwSignal<Option<Result<CacheReport, Problem>>>) {
    // The page may be gone.
    let Some(name) = site.name.try_get_value() else { return };
    let client = site.session.client();
    spawn_local(async move {
        match client.cache_stats(&name).await {
            Err(error) if error.status() == Some(401) => site.session.expired(),
            stats => {
                report.try_set(Some(stats.map_err(|error| explain(&error))));
            }
        }
    });
}

fn table(report: CacheReport) -> AnyView {
    let mut heads = vec![(tr!("Node"), "")];
    heads.extend(
        [tr!("Stored responses"), tr!("Memory"), tr!("Node memory limit"), tr!("Evictions")]
            .map(|it| (it, "number")),
    );
    let has_disk = report.nodes.values().any(|stats| stats.disk_max_bytes > 0);
    if has_disk {
        heads.extend(
            [tr!("Entries on disk"), tr!("Disk space used"), tr!("Disk limit")]
                .map(|it| (it, "number")),
        );
    }
    let rows = report.nodes.into_iter().map(|(node, stats)| {
        let disk = has_disk.then(|| {
            view! {
                <td class="number">{format::count(stats.disk_entry_count)}</td>
                <td class="number">{mebibytes(stats.disk_used_bytes)}</td>
                <td class="number">{mebibytes(stats.disk_max_bytes)}</td>
            }
        });
        view! {
            <tr>
                <th scope="row">{node}</th>
                <td class="number">{format::count(stats.entry_count)}</td>
                <td class="number">{mebibytes(stats.used_bytes)}</td>
                <td class="number">{mebibytes(stats.max_bytes)}</td>
                <td class="number">{format::count(stats.eviction_count)}</td>
                {disk}
            </tr>
        }
    });
    let rows = rows.collect_view();
    let missing = report.unreachable.into_keys().map(|node| {
        let text = say!("No data from node {node}.", node);
        view! { <p class="reason">{text}</p> }
    });
    view! {
        <Table caption=tr!("Cache") heads>{rows}</Table>
        {missing.collect_view()}
    }
    .into_any()
}

fn form(site: Site, report: RwSignal<Option<Result<CacheReport, Problem>>>) -> AnyView {
    let (by, text) = (RwSignal::new(By::Url), RwSignal::new(String::new()));
    let (fault, busy) = (RwSignal::new(None::<String>), RwSignal::new(false));
    let outcome = RwSignal::new(None::<Result<u64, Problem>>);
    let is_soft = RwSignal::new(false);
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        let request = request(by.get_untracked(), text.get_untracked().trim());
        fault.set(request.as_ref().err().map(|fault| (*fault).to_owned()));
        let Ok(mut request) = request else { return focus_first_fault() };
        request.soft = is_soft.get_untracked();
        busy.set(true);
        outcome.set(None);
        let (client, name) = (site.session.client(), site.name.get_value());
        spawn_local(async move {
            let purged = client.purge_cache(&name, &request).await;
            busy.try_set(false);
            if purged.as_ref().is_err_and(|error| error.status() == Some(401)) {
                return site.session.expired();
            }
            outcome
                .try_set(Some(purged.map(|it| it.purged_count).map_err(|error| explain(&error))));
            read(site, report);
        });
    };
    let choices = vec![
        (By::Url, tr!("Exact URL")),
        (By::Prefix, tr!("URL prefix")),
        (By::Tag, tr!("Tag")),
        (By::Everything, tr!("Everything")),
    ];
    let effects =
        vec![(false, tr!("Remove from the cache")), (true, tr!("Mark as expired (soft purge)"))];
    let field = move || {
        let (label, placeholder) = match by.get() {
            By::Url => (tr!("Exact URL"), "https://example.com/index.html"),
            By::Prefix => (tr!("URL prefix"), "/assets/"),
            By::Tag => (tr!("Tag"), "product-42"),
            By::Everything => return None,
        };
        let error = Signal::derive(move || fault.get());
        Some(view! { <TextField label value=text placeholder error /> })
    };
    let purged = move || {
        let count = format::count(outcome.get()?.ok()?);
        Some(say!("Responses purged: {count}", count))
    };
    let failure = move || {
        let problem = outcome.get()?.err()?;
        Some(view! { <Failure title=tr!("The purge did not complete") problem /> })
    };
    view! {
        <form class="stack" novalidate=true on:submit=submit>
            <SelectField label=tr!("Purge by") value=by choices />
            {field}
            <SelectField label=tr!("Matching responses") value=is_soft choices=effects />
            <div class="button-row start">
                <Button look=Look::Primary text=tr!("Purge on all nodes") submit=true busy />
            </div>
            {crate::pages::object::this_location_only()}
            <p class="hint" role="status">{purged}</p>
            {failure}
        </form>
    }
    .into_any()
}

/// The request, or what is wrong with `text`.
fn request(by: By, text: &str) -> Result<PurgeRequest, &'static str> {
    let mut request = PurgeRequest::default();
    match by {
        By::Url | By::Prefix if split_url(text).is_none() => {
            return Err(tr!("Enter an http or https URL, or a path that starts with /"));
        }
        By::Tag if text.is_empty() || text.contains([' ', ',']) => {
            return Err(tr!("Enter one tag, without spaces or commas"));
        }
        By::Url => request.urls.push(text.to_owned()),
        By::Prefix => request.prefixes.push(text.to_owned()),
        By::Tag => request.tags.push(text.to_owned()),
        By::Everything => request.all = true,
    }
    Ok(request)
}

/// The unit of the limit in the manual and in `ballastctl`.
fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", format::f64_of(bytes) / f64::from(1 << 20))
}

//! The switches for compression, caching and the WAF. Each says whether the feature is on, and whether it works.

use ballast_model::Kind;
use ballast_model::cache::hit_ratio;
use ballast_model::resource::Labels;
use ballast_model::spec::scope::SHARED_LABEL;
use ballast_model::spec::site;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::Page;
use crate::components::{Button, Help, Switch};
use crate::document::edit_list;
use crate::editor::Entry;
use crate::i18n::{say, tr};
use crate::site::edits::{self, PROTECTIONS, ROUTES};
use crate::{facts, format};

/// What a feature is doing, and whether that needs attention.
type FeatureStatus = (String, bool);

/// The card.
pub(super) fn card(page: Page) -> AnyView {
    let obstacle = cache_obstacle(page);
    view! {
        <section class="card" aria-labelledby="site-features">
            <div class="card-head"><h2 id="site-features">{tr!("Features")}</h2></div>
            <ul class="lines features">
                {filter(page, "compression", tr!("Compression"), Signal::derive(move || compression_effect(page)))}
                {filter(page, "cache", tr!("Caching"), Signal::derive(move || cache_effect(page, obstacle.get().as_deref())))}
                {waf(page)}
            </ul>
        </section>
    }
    .into_any()
}

/// The row of a filter. `name` is also the name of its page in the manual.
fn filter(
    page: Page,
    name: &'static str,
    title: &'static str,
    effect: Signal<FeatureStatus>,
) -> AnyView {
    let is_on = Memo::new(move |_| page.document.read()["spec"]["filters"][name].is_object());
    let routes = move || {
        let document = page.document.read();
        let own =
            edits::entries(&document, ROUTES).iter().filter(|it| it["filters"][name].is_object());
        own.filter_map(|it| it["name"].as_str().map(str::to_owned)).collect::<Vec<_>>()
    };
    let status = Signal::derive(move || match (is_on.get(), !routes().is_empty()) {
        (true, _) => effect.get(),
        (false, true) => {
            let (text, needs_attention) = effect.get();
            (say!("On for some routes. {text}", text), needs_attention)
        }
        (false, false) => (tr!("Off" @ "feature").to_owned(), false),
    });
    let set = Callback::new(move |is_on| {
        let edit = move |site: &mut _| edits::set_filter(site, name, is_on);
        match is_on {
            true => page.change.run(title.to_owned(), edit),
            false => {
                let routes = Some(untrack(routes)).filter(|it| !it.is_empty());
                let note = routes.map(|it| {
                    say!(
                        "It stays on for the routes that have their own settings: {routes}",
                        routes = facts::listed(it.into_iter())
                    )
                });
                page.change.ask(
                    say!("{title}: turn it off and remove its settings?", title),
                    note,
                    edit,
                );
            }
        }
    });
    let configure = move || {
        let (href, label) = (page.settings_url("filters"), say!("Configure {title}", title));
        (is_on.get() && page.may_change.get())
            .then(|| view! { <a href=href aria-label=label>{tr!("Configure")}</a> })
    };
    row(page, (title, name), is_on, set, status, configure.into_any())
}

fn waf(page: Page) -> AnyView {
    let title = tr!("Web application firewall (WAF)");
    let mode = Memo::new(move |_| {
        edits::waf(&page.document.read())
            .map(|it| it.0["mode"].as_str().unwrap_or("detect").to_owned())
    });
    let is_on = Memo::new(move |_| mode.get().is_some_and(|mode| mode != "off"));
    // Another team could change what its rule set does to this site.
    let rule_sets = Memo::new(move |_| {
        let (index, document) = (page.live.index.read(), page.document.read());
        let is_own = |labels: &Labels| {
            labels.contains_key(SHARED_LABEL)
                || labels.iter().all(|(key, value)| document["labels"][key] == *value)
        };
        let mut names = index.names(Kind::WafRuleSet);
        names
            .retain(|name| index.find(Kind::WafRuleSet, name).is_some_and(|it| is_own(&it.labels)));
        names
    });
    let set_mode = move |mode: &'static str| {
        let title = match mode {
            "block" => tr!("Start blocking"),
            "detect" => tr!("Only detect"),
            _ => tr!("Turn off the WAF?"),
        };
        page.change.run(title.to_owned(), move |site| edits::set_waf_mode(site, mode));
    };
    let add = Callback::new(move |rule_set: String| {
        let protection = edits::waf_protection(&rule_set);
        page.change.run(title.to_owned(), move |site| {
            let is_new = edits::waf(site).is_none();
            edit_list(site, PROTECTIONS, |list| {
                edits::insert(list, protection.clone());
            });
            is_new
        });
    });
    let set = Callback::new(move |is_on: bool| match rule_sets.get_untracked().as_slice() {
        _ if mode.get_untracked().as_deref() == Some("block") => {
            let note = tr!(
                "Its settings are kept. When you turn it on again, it only detects attacks until you start blocking."
            );
            page.change.ask(tr!("Turn off the WAF?").to_owned(), Some(note.to_owned()), |site| {
                edits::set_waf_mode(site, "off")
            });
        }
        _ if mode.get_untracked().is_some() => set_mode(if is_on { "detect" } else { "off" }),
        [] => page.editor.create_then(Kind::WafRuleSet, add),
        [only] => add.run(only.clone()),
        [first, ..] => {
            let entry = Entry::new(PROTECTIONS, edits::waf_protection(first));
            page.editor.edit_entry(Kind::Site, &page.name.read_value(), title.to_owned(), entry);
        }
    });
    let detected = waf_detected(page, mode);
    let effect = move || match mode.get().as_deref() {
        None if rule_sets.read().is_empty() => (
            tr!("Off. Turning it on first asks for a rule set, such as the OWASP Core Rule Set.")
                .to_owned(),
            false,
        ),
        None | Some("off") => (tr!("Off" @ "feature").to_owned(), false),
        Some("block") => {
            let blocked =
                page.past.with(|it| it.total.as_ref()?.failures.get("waf_blocked").copied());
            let count = format::count(blocked.flatten().unwrap_or(0));
            (say!("Blocking. Requests blocked in the last hour: {count}", count), false)
        }
        Some(_) => {
            let count = detected.get().map_or_else(|| "–".to_owned(), format::count);
            (
                say!(
                    "Detecting only. Requests in the last hour that would have been blocked: {count}. Review them under Security first.",
                    count
                ),
                true,
            )
        }
    };
    let status = Signal::derive(move || match (effect(), edits::waf(&page.document.read())) {
        ((text, needs_attention), Some((_, false))) if is_on.get() => {
            (say!("On for some requests. {text}", text), needs_attention)
        }
        (status, _) => status,
    });
    let button = move || {
        let (text, next) = match mode.get().filter(|_| page.may_change.get())?.as_str() {
            "block" => (tr!("Only detect"), "detect"),
            "detect" => (tr!("Start blocking"), "block"),
            _ => return None,
        };
        Some(view! { <Button text press=move || set_mode(next) /> })
    };
    row(page, (title, "waf"), is_on, set, status, button.into_any())
}

/// How many requests of the last hour a WAF that only detects would have blocked. It is read again after new requests.
fn waf_detected(page: Page, mode: Memo<Option<String>>) -> RwSignal<Option<u64>> {
    let (detected, key) = (RwSignal::new(None), site::key(&page.name.read_value()));
    let requests =
        Memo::new(move |_| page.past.with(|it| it.total.as_ref().map(|it| it.requests)).flatten());
    Effect::new(move |_| {
        let (client, key, _) = (page.session.client(), key.clone(), requests.get());
        if mode.get().as_deref() == Some("detect") {
            spawn_local(async move {
                let report = client.security_report(Some(&key)).await.ok();
                detected.try_set(
                    report.map(|it| it.layers.get("waf_detected").into_iter().flatten().sum()),
                );
            });
        }
    });
    detected
}

fn row(
    page: Page,
    (title, manual): (&'static str, &'static str),
    is_on: Memo<bool>,
    set: Callback<bool>,
    status: Signal<FeatureStatus>,
    action: AnyView,
) -> AnyView {
    let status = Memo::new(move |_| status.get());
    view! {
        <li>
            <Switch label=title is_on disabled=Signal::derive(move || !page.may_change.get()) set />
            <div>
                <div class="with-help"><strong>{title}</strong> <Help part=manual.to_owned() about=title /></div>
                <p class="hint" class:attention=move || status.read().1>{move || status.get().0}</p>
            </div>
            {action}
        </li>
    }
    .into_any()
}

fn compression_effect(page: Page) -> FeatureStatus {
    let (status, name) = (page.live.status.read(), page.name.read_value());
    let nodes = status.iter().flat_map(|it| &it.nodes).filter_map(|it| it.status.as_ref());
    let sites = nodes.flat_map(|node| &node.sites).filter(|site| site.name == *name);
    match sites.map(|site| site.compressed_total).sum() {
        0 => (tr!("Nothing compressed yet. By default, only text responses of 1 KiB or more are compressed.").to_owned(), false),
        count => (say!("Responses compressed: {count}", count = format::count(count)), false),
    }
}

fn cache_effect(page: Page, obstacle: Option<&str>) -> FeatureStatus {
    let ratio = page.past.with(|it| hit_ratio(&it.total.as_ref()?.cache)).flatten();
    let percent = format!("{:.0}", ratio.unwrap_or_default() * 100.0);
    let count =
        |result| page.past.with(|it| it.total.as_ref()?.cache.get(result).copied()).flatten();
    let why = match obstacle {
        None | Some("no-lifetime") if count("revalidated") > count("hit") => {
            let text = tr!(
                "Most requests still reach the backend to revalidate. Its responses expire at once, as with max-age=0, which overrides the default lifetime."
            );
            return (text.to_owned(), true);
        }
        None if ratio.is_none() => return (tr!("No requests yet" @ "cache").to_owned(), false),
        None => return (say!("{percent}% hits in the last hour", percent), false),
        Some("no-lifetime") => tr!(
            "the backend sends max-age=0 or no lifetime. A default lifetime applies only if it sends none."
        ),
        Some("no-store" | "private" | "x-accel-expires") => tr!("the responses forbid caching."),
        Some("set-cookie") => tr!("the responses set cookies."),
        Some("cookies") => {
            tr!("the requests have cookies. List those that do not affect responses.")
        }
        Some("authenticated") => {
            tr!("the requests are authenticated, and the responses are not public.")
        }
        Some(_) => tr!("the responses cannot be stored. Their Cache-Status header says why."),
    };
    (say!("{percent}% hits: {why}", percent, why), true)
}

/// The main reason why responses are not stored. It is read again whenever the site has had new requests.
fn cache_obstacle(page: Page) -> RwSignal<Option<String>> {
    let obstacle = RwSignal::new(None);
    let key = site::key(&page.name.read_value());
    let lookups = Memo::new(move |_| {
        page.past.with(|it| it.total.as_ref().map(|it| it.cache.clone())).flatten()
    });
    Effect::new(move |_| {
        if lookups.get().is_none_or(|lookups| lookups.is_empty()) {
            return obstacle.set(None);
        }
        let (client, key) = (page.session.client(), key.clone());
        spawn_local(async move {
            // The Cache card reports statistics that cannot be loaded.
            if let Ok(report) = client.cache_stats(&key).await {
                obstacle.try_set(report.main_obstacle().map(str::to_owned));
            }
        });
    });
    obstacle
}

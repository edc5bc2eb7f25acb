//! The generic page of a resource: its settings, its references in both directions, and snippets for other tools.

pub(super) mod backup_schedule;
mod controlled;
mod discovery_source;
mod entries;
mod notifier;
mod script;
mod shared_table;
mod tabs;
mod team;
mod waf_rule_set;

use ballast_model::diagnostic::{Severity, Subject};
use ballast_model::{Diagnostic, Kind, Problem, ResourceRef};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::A;
use leptos_router::hooks::use_params_map;
use serde_json::Value;

use super::certificate::CertificateCard;
use super::objects::named;
use super::{NotFound, name_page};
use crate::components::{
    Button, Empty, Help, Icon, Loading, PageFailure, Said, Snippets, Symbol, UsedBy, Uses,
    symbol_of,
};
use crate::document::remove_incident_state;
use crate::editor::{Editor, PolicyRules, forms};
use crate::facts;
use crate::forms::{Field, Forms};
use crate::i18n::{say, tr};
use crate::kind;
use crate::list::address;
use crate::live::{Live, clock};
use crate::session::{Session, explain};
use crate::subscribe::subscribe;

pub(super) use tabs::ObjectTabs;

/// The page of the resource named in the URL.
#[component]
pub(crate) fn Object() -> impl IntoView {
    let params = use_params_map();
    let wanted = Memo::new(move |_| {
        params.with(|params| {
            let part = |name: &str| params.get(name).unwrap_or_default();
            named(&part("kind")).map(|kind| (kind, part("name")))
        })
    });
    move || match wanted.get() {
        Some((kind, name)) => view! { <Named kind name /> }.into_any(),
        None => view! { <NotFound /> }.into_any(),
    }
}

/// The result of loading the resource.
#[derive(Clone)]
enum Read {
    Failed(Problem),
    Gone,
    Loaded(Value),
}

#[component]
fn Named(kind: Kind, name: String) -> impl IntoView {
    name_page(&name);
    let read = document_of(kind, &name);
    let known = RwSignal::new(None::<&'static Forms>);
    let client = Session::here().client();
    spawn_local(async move {
        match forms(&client).await {
            Ok(forms) => {
                known.try_set(Some(forms));
            }
            Err(error) => {
                read.try_set(Some(Read::Failed(explain(&error))));
            }
        }
    });
    let wanted = name.clone();
    let content = move || match (read.get(), known.get()) {
        (Some(Read::Failed(problem)), _) => view! { <PageFailure problem /> }.into_any(),
        (Some(Read::Gone), _) => {
            let title = kind::title(kind, &wanted);
            let title = crate::format::spaced(&say!("Could not find {title}", title));
            view! { <Empty symbol=symbol_of(kind) title /> }.into_any()
        }
        // A site has cards of its own.
        (Some(Read::Loaded(_)), _) if kind == Kind::Site => ().into_any(),
        (Some(Read::Loaded(document)), Some(forms)) => summary(kind, &wanted, forms, &document),
        _ => view! { <Loading /> }.into_any(),
    };
    let entries = match kind {
        Kind::BackupSchedule => Some(backup_schedule::card(&name)),
        Kind::CredentialSet => Some(entries::credentials(document_in(read))),
        Kind::DiscoverySource => Some(discovery_source::card(name.clone())),
        Kind::Mesh => Some(mesh_link("")),
        Kind::MeshService => Some(mesh_link(&name)),
        Kind::Monitor => Some(entries::checked_members(name.clone())),
        Kind::Notifier => Some(notifier::card(&name)),
        Kind::Team => Some(team::cards(name.clone())),
        Kind::WafRuleSet => Some(waf_rule_set::card(name.clone(), document_in(read))),
        Kind::Script => Some(script::cards(name.clone(), document_in(read))),
        Kind::Site => Some(super::virtual_server::site_cards(&name, document_in(read))),
        _ => None,
    };
    let own = (kind == Kind::Certificate).then(|| certificate_of(&name, read));
    let problems = matches!(
        kind,
        Kind::BackupSchedule
            | Kind::BgpPeer
            | Kind::DiscoverySource
            | Kind::DnsZone
            | Kind::GlobalName
            | Kind::GlobalSite
            | Kind::JwtProvider
            | Kind::Mesh
            | Kind::MeshService
            | Kind::Notifier
            | Kind::Region
            | Kind::Script
            | Kind::TrafficGroup
    )
    .then(|| problems_of(kind, name.clone()));
    let site = name.clone();
    let is_of_site = move |it: &Diagnostic| crate::site::hosts::sites_of(it).any(|it| it == site);
    let problems = problems.or_else(|| (kind == Kind::Site).then(|| problems_where(is_of_site)));
    let actions = super::incident::list(Some(ResourceRef { kind, name: name.clone() }));
    let rules = (kind == Kind::Policy).then(|| view! { <PolicyRules name=name.clone() /> });
    view! {
        <BackToAll kind />
        <ObjectHead kind name=name.clone() />
        <ObjectTabs kind name>
            {problems}
            {actions}
            {rules}
            {own}
            {content}
            {entries}
        </ObjectTabs>
    }
}

/// Links to the Service mesh page, focused on `service` unless that is empty.
pub(super) fn mesh_link(service: &str) -> AnyView {
    let href =
        if service.is_empty() { "/mesh".to_owned() } else { format!("/mesh?service={service}") };
    let text = tr!("View workloads and calls in the service mesh");
    view! { <p><a href=href>{text}</a></p> }.into_any()
}

/// The status problems that are about this resource.
fn problems_of(kind: Kind, name: String) -> AnyView {
    let is_it = move |it: &Subject| it.kind == kind.singular() && it.name == name;
    problems_where(move |it| it.resource.as_ref().is_some_and(&is_it))
}

/// The current problems for which `is_shown` holds, as notices.
pub(super) fn problems_where(
    is_shown: impl Fn(&Diagnostic) -> bool + Send + Sync + 'static,
) -> AnyView {
    let live = Live::here();
    let problems = Memo::new(move |_| {
        live.status.with(|status| {
            let all = status.iter().flat_map(|status| &status.diagnostics);
            all.filter(|it| is_shown(it)).cloned().collect::<Vec<_>>()
        })
    });
    let notice = |diagnostic: Diagnostic| {
        let is_critical = diagnostic.severity == Severity::Critical;
        let part = format!("problems#{}", diagnostic.code);
        view! {
            <div class=if is_critical { "notice bad" } else { "notice warning" } role="status">
                <Icon symbol=Symbol::Warning />
                <p><Said diagnostic /></p>
                <Help part about=tr!("this problem") />
            </div>
        }
    };
    (move || problems.get().into_iter().map(notice).collect_view()).into_any()
}

/// The certificate card, shown once the resource has loaded.
fn certificate_of(name: &str, read: RwSignal<Option<Read>>) -> AnyView {
    let (name, document) = (name.to_owned(), document_in(read));
    let is_there = Memo::new(move |_| document.with(|document| !document.is_null()));
    view! {
        <Show when=move || is_there.get()>
            <CertificateCard name=name.clone() document />
        </Show>
    }
    .into_any()
}

/// Loads the resource, and reloads it whenever it changes. `None` until the first response.
fn document_of(kind: Kind, name: &str) -> RwSignal<Option<Read>> {
    let (session, live) = (Session::here(), Live::here());
    let read = RwSignal::new(None::<Read>);
    let name = name.to_owned();
    let wanted = name.clone();
    let revision = Memo::new(move |_| {
        live.index.with(|index| index.find(kind, &wanted).map(|item| item.revision))
    });
    Effect::new(move |_| {
        subscribe(revision);
        let (client, name) = (session.client(), name.clone());
        spawn_local(async move {
            let found = match client.get_value(kind, &name).await {
                Err(error) if error.status() == Some(401) => return session.expired(),
                Err(error) if error.status() == Some(404) => Read::Gone,
                Err(error) => Read::Failed(explain(&error)),
                Ok(document) => Read::Loaded(document),
            };
            read.try_set(Some(found));
        });
    });
    read
}

/// The loaded document, or null if there is none.
fn document_in(read: RwSignal<Option<Read>>) -> Memo<Value> {
    Memo::new(move |_| {
        read.with(|read| match read {
            Some(Read::Loaded(document)) => document.clone(),
            _ => Value::Null,
        })
    })
}

fn text_of(kind: Kind, read: RwSignal<Option<Read>>) -> AnyView {
    let (stored, live) = (document_in(read), Live::here());
    let document = Signal::derive(move || {
        let mut document = stored.get();
        // An action without an author is set by the configuration itself.
        let is_declared = live.status.with(|status| {
            let actions = status.iter().flat_map(|it| &it.actions);
            let mut own = actions
                .filter(|it| it.resource.kind == kind && document["name"] == it.resource.name)
                .peekable();
            own.peek().is_some() && own.all(|it| it.actor.is_none())
        });
        if !is_declared {
            remove_incident_state(kind, &mut document);
        }
        document
    });
    // A rule set is too large to copy as text.
    let is_there = Memo::new(move |_| kind != Kind::WafRuleSet && !document.with(Value::is_null));
    view! {
        <Show when=move || is_there.get()>
            <Snippets kind document />
        </Show>
    }
    .into_any()
}

/// The link back to the list of all resources of a kind.
#[component]
pub(super) fn BackToAll(kind: Kind) -> impl IntoView {
    view! {
        <p class="back">
            <A href=address::last_used(&kind::list_path(kind))>
                <Icon symbol=Symbol::Back />
                {kind::many(kind)}
            </A>
        </p>
    }
}

/// The page header: a resource's name, description and action buttons.
#[component]
pub(super) fn ObjectHead(kind: Kind, name: String) -> impl IntoView {
    let (live, editor) = (Live::here(), Editor::here());
    let wanted = name.clone();
    let description = Memo::new(move |_| {
        live.index.with(|index| index.find(kind, &wanted).map(|item| item.description.clone()))
    });
    let may_write = move || description.with(Option::is_some) && editor.may_write(kind);
    let title = name.clone();
    let name = StoredValue::new(name);
    let may_change = move || editor.may_change(kind, &name.read_value());
    let labels = Memo::new(move |_| {
        live.index
            .with(|index| index.find(kind, &name.read_value()).map(|item| item.labels.clone()))
    });
    view! {
        <header class="page-head">
            <div>
                <h1>{title}</h1>
                <p class="quiet">{move || description.get()}</p>
                {move || controlled::mark(&labels.get()?)}
            </div>
            <div class="button-row">
                {super::incident::start_button(ResourceRef { kind, name: name.get_value() })}
                <Show when=may_write>
                    <Show when=may_change>
                        <Button
                            symbol=Symbol::Edit
                            text=tr!("Edit")
                            press=move || editor.edit(kind, &name.read_value())
                        />
                    </Show>
                    {kind::can_be_created(kind)
                        .then(|| {
                            view! {
                                <Button
                                    symbol=Symbol::Copy
                                    text=tr!("Duplicate" @ "resource")
                                    press=move || editor.duplicate(kind, &name.read_value())
                                />
                                <Show when=may_change>
                                    <Button
                                        symbol=Symbol::Remove
                                        text=tr!("Delete")
                                        press=move || editor.delete(kind, vec![name.get_value()])
                                    />
                                </Show>
                            }
                        })}
                </Show>
            </div>
        </header>
    }
}

/// The summary card: a resource's settings, the resources that it uses, and those that use it.
fn summary(kind: Kind, name: &str, forms: &'static Forms, document: &Value) -> AnyView {
    let spec = document.get("spec").unwrap_or(&Value::Null);
    let told =
        facts::fields(forms, kind).into_iter().filter(|it| it.applies(spec)).filter_map(|field| {
            if let Some(lines) = facts::entries(kind, field, spec) {
                let lines = view! { <span class="verbatim">{lines}</span> };
                return Some(pair(field.label.chosen(), lines.into_any()));
            }
            let text = fact(forms, field, spec.get(&field.name));
            (!text.is_empty()).then(|| pair(field.label.chosen(), text.into_any()))
        });
    let loaded = spec["loaded"]["cidrs"]
        .as_array()
        .map(|it| pair(tr!("Loaded networks"), it.len().to_string().into_any()));
    let told = told.chain(loaded).collect_view();
    let probe = if kind == Kind::Monitor { facts::probe(forms, spec) } else { Vec::new() };
    let probe = probe.into_iter().map(|(label, text)| {
        pair(label, view! { <span class="verbatim">{text}</span> }.into_any())
    });
    let probe = probe.collect_view();
    let changed = document.get("updated_at_ms").and_then(Value::as_u64);
    let changed = changed.map(|at_ms| pair(tr!("Last modified"), clock(at_ms).into_any()));
    view! {
        <section class="card" aria-label=tr!("Summary")>
            <dl class="facts-list">
                {told}
                {probe}
                {pair(tr!("Uses"), view! { <Uses kind name=name /> }.into_any())}
                {pair(tr!("Used by"), view! { <UsedBy kind name=name /> }.into_any())}
                {changed}
            </dl>
        </section>
    }
    .into_any()
}

/// A label and its value in a description list.
pub(super) fn pair(name: &'static str, value: AnyView) -> AnyView {
    view! {
        <div>
            <dt>{name}</dt>
            <dd>{value}</dd>
        </div>
    }
    .into_any()
}

/// A field's value as short display text.
pub(super) fn fact(forms: &Forms, field: &Field, value: Option<&Value>) -> String {
    match value.and_then(Value::as_u64).filter(|_| field.is_timestamp()) {
        Some(at_ms) => clock(at_ms),
        None if field.is_timestamp() => tr!("never").to_owned(),
        None => facts::text(forms, field, value),
    }
}

/// Says that an action does not reach the other locations, if there are any.
pub(super) fn this_location_only() -> AnyView {
    let live = Live::here();
    let hint = move || {
        let text = tr!("This applies only to this cluster. Repeat it at the other locations.");
        live.index
            .with(|it| it.names(Kind::GlobalSite).len() > 1)
            .then(|| view! { <p class="hint">{text}</p> })
    };
    hint.into_any()
}

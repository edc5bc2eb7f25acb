//! The Service mesh page: the calls between services, denied calls, workloads and enrollment tokens.
//!
//! Invariant: a refresh updates figures in place, so it never takes away a button, the focus or typed text.

mod ca;
mod calls;
mod dialogs;
mod explain;
mod graph;
mod tokens;
mod workloads;

use ballast_model::mesh::MeshStatus;
use ballast_model::{Kind, Problem, Role, Scope};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::hooks::use_query_map;

use super::{NewButton, name_page, problems_where};
use crate::components::{Button, Empty, Failure, Loading, Symbol, Table};
use crate::editor::Editor;
use crate::i18n::{say, tr};
use crate::kind;
use crate::live::{Live, within};
use crate::session::Session;
use crate::subscribe::subscribe;
use crate::writing::Writer;
use dialogs::Task;

const KINDS: [Kind; 2] = [Kind::MeshService, Kind::Mesh];
const REFRESH_MS: u64 = 2_000;
const READ_MAX_MS: u32 = 10_000;
/// How many rows a table shows at first.
const ROW_COUNT: usize = 25;

/// The page's state; cheap to copy.
#[derive(Clone, Copy)]
struct Page {
    session: Session,
    live: Live,
    editor: Editor,
    writer: Writer,
    status: RwSignal<MeshStatus>,
    /// The service that the page is filtered by. Empty selects all.
    selected: RwSignal<String>,
    /// The last dialog that was opened, with a serial number.
    task: RwSignal<Option<(u64, Task)>>,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    Loading,
    NoMesh,
    NoServices,
    Ready,
}

impl Page {
    fn shows(self, service: &str) -> bool {
        self.selected.with(|selected| selected.is_empty() || selected == service)
    }

    /// Whether the account has `role`, and `service` is in its scope.
    fn may(self, role: Role, service: &str) -> bool {
        let is_own = self.live.index.with(|index| {
            let item = index.find(Kind::MeshService, service);
            item.is_some_and(|item| self.live.scope.with(|scope| scope.owns(&item.labels)))
        });
        is_own && self.session.may(role)
    }

    fn open(self, task: Task) {
        self.task.try_update(|last| *last = Some((last.as_ref().map_or(0, |it| it.0 + 1), task)));
    }

    /// Reads the status regularly and after each change. Returns whether it has been read, and the last failure.
    fn follow(self) -> (RwSignal<bool>, RwSignal<Option<Problem>>) {
        let (is_read, problem) = (RwSignal::new(false), RwSignal::new(None));
        let (live, is_reading) = (self.live, StoredValue::new(false));
        let tick = Memo::new(move |_| {
            (live.now_ms.get() / REFRESH_MS, live.status.with(|it| it.as_ref().map(|it| it.index)))
        });
        Effect::new(move |_| {
            subscribe(tick);
            if is_reading.get_value() || document().hidden() || self.session.has_expired() {
                return;
            }
            is_reading.set_value(true);
            let client = self.session.client();
            spawn_local(async move {
                let result = within(READ_MAX_MS, client.mesh_status()).await;
                // The page may be gone.
                if is_reading.try_update_value(|it| *it = false).is_none() {
                    return;
                }
                match result {
                    Ok(status) => {
                        self.status.set(status);
                        is_read.set(true);
                        problem.set(None);
                    }
                    Err(found) if found.status == 401 => self.session.expired(),
                    Err(_) if problem.with_untracked(Option::is_some) => {}
                    Err(found) => problem.set(Some(found)),
                }
            });
        });
        (is_read, problem)
    }
}

#[component]
pub(crate) fn Mesh() -> impl IntoView {
    let title = tr!("Service mesh");
    name_page(title);
    let page = Page {
        session: Session::here(),
        live: Live::here(),
        editor: Editor::here(),
        writer: Writer::here(),
        status: RwSignal::new(MeshStatus::default()),
        selected: RwSignal::new(use_query_map().get_untracked().get("service").unwrap_or_default()),
        task: RwSignal::new(None),
    };
    let (is_read, problem) = page.follow();
    let stage = Memo::new(move |_| {
        page.status.with(|status| match &status.trust_domain {
            _ if !is_read.get() => Stage::Loading,
            None => Stage::NoMesh,
            Some(_) if status.services.is_empty() => Stage::NoServices,
            Some(_) => Stage::Ready,
        })
    });
    let body = move || match stage.get() {
        Stage::Loading => problem.with(Option::is_none).then(|| view! { <Loading /> }).into_any(),
        Stage::NoMesh => no_mesh(page),
        Stage::NoServices => no_services(page),
        Stage::Ready => untrack(|| sections(page)),
    };
    let failure = move || {
        let title = tr!("Could not load the status of the mesh");
        problem.get().map(|problem| view! { <Failure title problem /> })
    };
    let domain = move || {
        let domain = page.status.with(|it| it.trust_domain.clone())?;
        Some(say!("Trust domain: {domain}", domain))
    };
    let missing = move || {
        let names = page.status.with(|it| it.unreachable_nodes.join(", "));
        let text = say!("Data from these nodes is missing: {names}", names);
        (!names.is_empty()).then(|| view! { <p class="fault">{text}</p> })
    };
    let link = |kind| view! { <a href=kind::list_path(kind)>{kind::many(kind)}</a> };
    view! {
        <header class="page-head">
            <h1>{title}</h1>
            {move || (stage.get() == Stage::Ready).then(|| new_buttons(page))}
        </header>
        <p class="mesh-links">{KINDS.map(link).collect_view()} <span class="quiet">{domain}</span></p>
        {failure}
        {missing}
        {problems_where(|it| it.resource.as_ref().and_then(|it| Kind::from_noun(&it.kind)).is_some_and(|it| KINDS.contains(&it)))}
        {body}
        <For each=move || page.task.get() key=|(serial, _)| *serial children=move |(_, task)| task.dialog(page) />
    }
}

fn no_mesh(page: Page) -> AnyView {
    let hint = tr!(
        "A service mesh encrypts and authorizes the calls between your services. Create the mesh, add a mesh service for each application, and start a sidecar beside each instance."
    );
    let action = move || {
        if page.editor.may_write(Kind::Mesh) && page.live.scope.with(Scope::is_unlimited) {
            return view! { <NewButton kind=Kind::Mesh /> }.into_any();
        }
        quiet(tr!("An editor without a scope can create the mesh."))
    };
    let title = tr!("No mesh yet");
    view! { <section class="card mesh-empty"><Empty symbol=Symbol::Mesh title hint>{action}</Empty></section> }
        .into_any()
}

fn no_services(page: Page) -> AnyView {
    let hint = tr!(
        "Create a pool without members for the application's workloads to join. Then create a mesh service with that pool, and allow its callers."
    );
    let title = tr!("No mesh services yet");
    view! { <section class="card mesh-empty"><Empty symbol=Symbol::Mesh title hint>{new_buttons(page)}</Empty></section> }
        .into_any()
}

fn new_buttons(page: Page) -> AnyView {
    let text = tr!("New pool for workloads");
    view! {
        <div class="button-row">
            <Show when=move || page.editor.may_write(Kind::Pool)>
                <Button symbol=Symbol::Add text press=move || page.editor.create_empty(Kind::Pool) />
            </Show>
            <NewButton kind=Kind::MeshService />
        </div>
    }
    .into_any()
}

fn sections(page: Page) -> AnyView {
    let services = Memo::new(move |_| {
        page.status.with(|it| it.services.iter().map(|it| it.name.clone()).collect::<Vec<_>>())
    });
    let enrolling = Memo::new(move |_| {
        let status = page.status.read();
        status
            .services
            .iter()
            .filter(|it| it.port_of.is_none())
            .map(|it| it.name.clone())
            .collect::<Vec<_>>()
    });
    view! {
        {card(tr!("Service graph"), graph::section(page))}
        {card(tr!("Denied calls"), calls::denied(page))}
        {card(tr!("Traffic between services"), calls::edges(page))}
        {card(tr!("Services"), workloads::services(page))}
        {card(tr!("Workloads"), workloads::section(page))}
        {card(tr!("Enrollment tokens"), tokens::section(page, enrolling))}
        {card(tr!("Explain a call"), explain::section(page, services))}
        {card(tr!("Certificate authority"), ca::section(page))}
    }
    .into_any()
}

fn card(title: &'static str, content: AnyView) -> AnyView {
    view! { <section class="card stack mesh-card" aria-label=title><h2>{title}</h2>{content}</section> }
        .into_any()
}

fn quiet(text: impl Into<String>) -> AnyView {
    view! { <p class="quiet">{text.into()}</p> }.into_any()
}

fn choices(names: Vec<String>) -> Vec<(String, String)> {
    names.into_iter().map(|name| (name.clone(), name)).collect()
}

/// A choice among `services` that follows the page's filter.
fn service_choice(page: Page, services: Memo<Vec<String>>) -> RwSignal<String> {
    let choice = RwSignal::new(String::new());
    Effect::new(move |_| {
        let (wanted, services) = ([page.selected.get(), choice.get_untracked()], services.get());
        let known = wanted.iter().find(|name| services.contains(name));
        choice.set(known.or(services.first()).cloned().unwrap_or_default());
    });
    choice
}

/// The fixed parts of a table.
struct Listing {
    caption: &'static str,
    heads: Vec<(&'static str, &'static str)>,
    /// Shown instead of a table without rows.
    empty: &'static str,
}

impl Listing {
    /// Shows the first of `items`, sorted by `key` so that rows keep their places when figures change.
    fn draw<T: Clone + PartialEq + Send + Sync + 'static>(
        self,
        items: Memo<Vec<T>>,
        key: fn(&T) -> String,
        row: impl Fn(Memo<T>) -> AnyView + Copy + Send + Sync + 'static,
    ) -> AnyView {
        let Self { caption, heads, empty } = self;
        let limit = RwSignal::new(ROW_COUNT);
        let shown = move || {
            let mut shown: Vec<_> = items.read().iter().take(limit.get()).cloned().collect();
            shown.sort_by_cached_key(key);
            shown
        };
        let row = move |first: T| {
            let own = key(&first);
            row(Memo::new(move |_| {
                items.read().iter().find(|it| key(it) == own).unwrap_or(&first).clone()
            }))
        };
        let is_empty = Memo::new(move |_| items.with(Vec::is_empty));
        let table = move || {
            match is_empty.get() {
            true => quiet(empty),
            false => view! { <Table caption heads=heads.clone()><For each=shown key children=row /></Table> }.into_any(),
        }
        };
        let hidden = Memo::new(move |_| items.with(Vec::len).saturating_sub(limit.get()));
        let count = move || {
            let count = hidden.get();
            say!("Not shown: {count}", count)
        };
        view! {
            {table}
            <Show when=move || hidden.get() != 0>
                <div class="mesh-links">
                    <Button text=tr!("Show more") press=move || limit.update(|it| *it *= 2) />
                    <span class="quiet">{count}</span>
                </div>
            </Show>
        }
        .into_any()
    }
}

/// A table cell whose text follows `item`.
fn cell<T: Send + Sync + 'static>(
    item: Memo<T>,
    class: &'static str,
    text: impl Fn(&T) -> Option<String> + Send + Sync + 'static,
) -> AnyView {
    let text = Signal::derive(move || item.with(&text).unwrap_or_else(|| "–".to_owned()));
    view! { <td class=class>{text}</td> }.into_any()
}

/// How long it is until `at_ms`.
fn expiry(page: Page, at_ms: u64) -> String {
    match at_ms.saturating_sub(page.live.now_ms.get()) {
        0 => say!("Expired"),
        left_ms => {
            let left = crate::format::span(left_ms);
            say!("in {left}", left)
        }
    }
}

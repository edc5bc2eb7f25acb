//! The Security page: what is being blocked, bans, WAF events and proposed exclusions.

use ballast_client::{Client, ClientError};
use ballast_model::{Kind, Problem, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::hooks::use_query_map;

use super::name_page;
use crate::components::{Button, Failure, Loading, SelectField, TextField, Toasts};
use crate::i18n::{say, tr};
use crate::live::Live;
use crate::session::{Session, explain};

mod bans;
mod events;
mod overview;
mod proposals;
mod servers;

/// How often the counters are read again.
const REFRESH_MS: u64 = 5_000;

/// The page's state; cheap to copy.
#[derive(Clone, Copy)]
struct Page {
    session: Session,
    live: Live,
    toasts: Toasts,
    /// The selected virtual server. Empty selects all.
    server: RwSignal<String>,
    /// A block ID or a client address.
    search: RwSignal<String>,
    /// Changes when all lists must be read again.
    version: RwSignal<u64>,
}

/// The virtual server and the search text of a read.
type Query = [Option<String>; 2];

impl Page {
    fn refresh(self) {
        self.version.try_update(|version| *version += 1);
    }

    /// Draws the result of `read`. It reads again when the selection or one of its own signals changes. Lists with buttons
    /// do not refresh on a timer, so that a row never moves under the pointer.
    fn load<T, F>(
        self,
        read: impl Fn(Client, Query) -> F + 'static,
        draw: fn(Self, T) -> AnyView,
    ) -> AnyView
    where
        T: Clone + PartialEq + Send + Sync + 'static,
        F: Future<Output = Result<T, ClientError>> + 'static,
    {
        let (result, turn) = (RwSignal::new(None::<Result<T, Problem>>), StoredValue::new(0_u64));
        Effect::new(move |_| {
            self.version.track();
            turn.update_value(|turn| *turn += 1);
            let query = [self.server.get(), self.search.get_untracked()];
            // People paste the whole sentence that ends in the ID.
            let query = query.map(|it| it.split_whitespace().next_back().map(str::to_owned));
            let (own_turn, reading) = (turn.get_value(), read(self.session.client(), query));
            spawn_local(async move {
                match reading.await {
                    Err(error) if error.status() == Some(401) => self.session.expired(),
                    _ if turn.try_get_value() != Some(own_turn) => {}
                    Ok(new)
                        if result
                            .with_untracked(|it| matches!(it, Some(Ok(old)) if *old == new)) => {}
                    new => result.set(Some(new.map_err(|error| explain(&error)))),
                }
            });
        });
        let title = tr!("Could not load this section");
        let content = move || match result.get() {
            None => view! { <Loading /> }.into_any(),
            Some(Err(problem)) => view! { <Failure title problem /> }.into_any(),
            Some(Ok(value)) => untrack(|| draw(self, value)),
        };
        content.into_any()
    }
}

#[component]
pub(crate) fn Security() -> impl IntoView {
    let (title, live) = (tr!("Security"), Live::here());
    name_page(title);
    if !untrack(|| Session::here().may(Role::Operator)) {
        let text = tr!("This page shows client addresses, so it needs the operator role.");
        return view! { <header class="page-head"><h1>{title}</h1></header> {quiet(text)} }
            .into_any();
    }
    let query = use_query_map().get_untracked();
    let [server, search] =
        ["virtual_server", "search"].map(|it| RwSignal::new(query.get(it).unwrap_or_default()));
    let (session, toasts, version) = (Session::here(), Toasts::here(), RwSignal::new(0));
    let page = Page { session, live, toasts, server, search, version };
    let names = Memo::new(move |_| {
        let (index, scope) = (live.index.read(), live.scope.read());
        let own = |kind| {
            let mut names = index.names(kind);
            names.retain(|name| index.find(kind, name).is_some_and(|it| scope.owns(&it.labels)));
            names.into_iter()
        };
        let sites = own(Kind::Site).map(|it| ballast_model::spec::site::key(&it));
        own(Kind::VirtualServer).chain(sites).collect::<Vec<_>>()
    });
    let select = move || {
        let all = (String::new(), say!("All virtual servers" @ "security"));
        let choices: Vec<_> =
            [all].into_iter().chain(names.get().into_iter().map(|it| (it.clone(), it))).collect();
        view! { <SelectField label=tr!("Virtual server") value=server choices /> }
    };
    let tick = Memo::new(move |_| live.now_ms.get() / REFRESH_MS);
    let report =
        async |client: Client, [server, _]: Query| client.security_report(server.as_deref()).await;
    let layers = page.load(
        move |client, query| {
            tick.get();
            report(client, query)
        },
        overview::layers,
    );
    let is_searching = Memo::new(move |_| search.with(|it| !it.trim().is_empty()));
    let events = move || card(tr!("WAF events"), events::section(page));
    view! {
        <header class="page-head"><h1>{title}</h1></header>
        <div class="security-form">
            {select}
            <TextField label=tr!("Find a block ID or client address") value=search />
            <Button text=tr!("Refresh") press=move || page.refresh() />
        </div>
        <div class="security-section" hidden=move || is_searching.get()>
            {card(tr!("Blocked in the last hour"), layers)}
            {page.load(report, overview::tops)}
        </div>
        {card(tr!("Bans"), bans::section(page, names))}
        <div class="security-section" hidden=move || is_searching.get()>
            {card(tr!("Protected virtual servers"), servers::section(page))}
        </div>
        {move || is_searching.get().then(events)}
        {card(tr!("Proposed WAF exclusions"), proposals::section(page))}
        {move || (!is_searching.get()).then(events)}
    }
    .into_any()
}

fn card(title: &'static str, content: AnyView) -> AnyView {
    view! { <section class="card stack security-card" aria-label=title><h2>{title}</h2>{content}</section> }.into_any()
}

fn quiet(text: impl Into<String>) -> AnyView {
    view! { <p class="quiet">{text.into()}</p> }.into_any()
}

fn missing(nodes: &[String]) -> Option<AnyView> {
    let names = nodes.join(", ");
    let text = say!("Data from these nodes is missing: {names}", names);
    (!nodes.is_empty()).then(|| view! { <p class="fault">{text}</p> }.into_any())
}

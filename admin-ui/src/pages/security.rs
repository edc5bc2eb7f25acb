//! The Security page: what is being blocked, bans, WAF events and proposed exclusions.

use ballast_client::{Client, ClientError};
use ballast_model::{Kind, Problem, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::hooks::use_query_map;

use super::name_page;
use crate::components::{Button, Failure, Loading, SelectField, TextField, Toasts};
use crate::i18n::{either, say};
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
        let title = either("Could not load this section", "无法加载此部分");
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
    let (title, live) = (either("Security", "安全"), Live::here());
    name_page(title);
    if !untrack(|| Session::here().may(Role::Operator)) {
        let text = either(
            "This page shows client addresses, so it needs the operator role.",
            "此页面显示客户端地址，因此需要操作员角色。",
        );
        return view! { <header class="page-head"><h1>{title}</h1></header> {quiet(text)} }
            .into_any();
    }
    let query = use_query_map().get_untracked();
    let [server, search] =
        ["virtual_server", "search"].map(|it| RwSignal::new(query.get(it).unwrap_or_default()));
    let (session, toasts, version) = (Session::here(), Toasts::here(), RwSignal::new(0));
    let page = Page { session, live, toasts, server, search, version };
    let names = Memo::new(move |_| live.index.with(|index| index.names(Kind::VirtualServer)));
    let select = move || {
        let all = (String::new(), say!("All virtual servers", "所有虚拟服务器"));
        let choices: Vec<_> =
            [all].into_iter().chain(names.get().into_iter().map(|it| (it.clone(), it))).collect();
        view! { <SelectField label=either("Virtual server", "虚拟服务器") value=server choices /> }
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
    let events = move || card(either("WAF events", "WAF 事件"), events::section(page));
    view! {
        <header class="page-head"><h1>{title}</h1></header>
        <div class="security-form">
            {select}
            <TextField label=either("Find a block ID or client address", "查找拦截 ID 或客户端地址") value=search />
            <Button text=either("Refresh", "刷新") press=move || page.refresh() />
        </div>
        <div class="security-section" hidden=move || is_searching.get()>
            {card(either("Blocked in the last hour", "最近一小时的拦截"), layers)}
            {page.load(report, overview::tops)}
        </div>
        {card(either("Bans", "封禁"), bans::section(page, names))}
        <div class="security-section" hidden=move || is_searching.get()>
            {card(either("Protected virtual servers", "受保护的虚拟服务器"), servers::section(page))}
        </div>
        {move || is_searching.get().then(events)}
        {card(either("Proposed WAF exclusions", "建议的 WAF 排除项"), proposals::section(page))}
        {move || (!is_searching.get()).then(events)}
    }.into_any()
}

fn card(title: &'static str, content: AnyView) -> AnyView {
    view! { <section class="card stack security-card" aria-label=title><h2>{title}</h2>{content}</section> }.into_any()
}

fn quiet(text: impl Into<String>) -> AnyView {
    view! { <p class="quiet">{text.into()}</p> }.into_any()
}

fn missing(nodes: &[String]) -> Option<AnyView> {
    let names = nodes.join(", ");
    let text = say!("Data from these nodes is missing: {names}", "缺少以下节点的数据：{names}");
    (!nodes.is_empty()).then(|| view! { <p class="fault">{text}</p> }.into_any())
}

//! Code splitting. The main chunk has the application shell, sign-in and the overview. Each other chunk is fetched
//! when something in it is opened, or prefetched while the browser is idle.
//!
//! `cargo xtask` splits the module at each function marked `wasm_split`. Code that only it needs goes into its chunk.

use ballast_model::Diagnostic;
use futures_util::FutureExt as _;
use leptos::prelude::*;
use leptos::task::spawn_local;
use wasm_split_helpers::{SplitLoaderError, wasm_split};

use crate::components::{Button, Icon, Loading, Look, Symbol};
use crate::editor::{Form, FormRequest};
use crate::i18n::{self, tr};
use crate::live::Live;
use crate::pages::{
    Account, Audit, Change, Changes, Enrol, GlobalDns, HighAvailability, Import, Map, Mesh,
    Metrics, NewSite, Nodes, Object, Objects, OfflineDomains, Pair, PaletteSearch, PaletteState,
    Pool, Pools, Requests, Security, Servers, Settings, Sites, Tokens, User, Users, VirtualServer,
    VirtualServers,
};

/// A view that is rendered by a lazily loaded chunk.
#[derive(Clone)]
pub(crate) enum LazyView {
    Cluster(ClusterPage),
    Import,
    Mesh,
    Tool(Tool),
    Traffic(TrafficPage),
}

/// Pages about the cluster, its users and its history.
#[derive(Clone, Copy)]
pub(crate) enum ClusterPage {
    Account,
    Audit,
    Change,
    Changes,
    /// Setting up two-factor authentication.
    Enrol(Callback<()>),
    GlobalDns,
    HighAvailability,
    Map,
    Nodes,
    Metrics,
    Pair,
    Security,
    Settings,
    Tokens,
    User,
    Users,
}

/// Views that can be opened from any page.
#[derive(Clone)]
pub(crate) enum Tool {
    PaletteSearch(PaletteState),
    Form(FormRequest),
    /// The domains that these virtual servers serve.
    OfflineDomains(Vec<String>),
}

/// Pages about the resources that carry traffic, and the generic pages for all other kinds.
#[derive(Clone, Copy)]
pub(crate) enum TrafficPage {
    NewSite,
    Object,
    Objects,
    Pool,
    Pools,
    Requests,
    Servers,
    Sites,
    VirtualServer,
    VirtualServers,
}

type ChunkView = Result<AnyView, SplitLoaderError>;

#[wasm_split(cluster, fallible, preload(fetch_cluster))]
fn cluster(page: ClusterPage) -> ChunkView {
    Ok(match page {
        ClusterPage::Account => view! { <Account /> }.into_any(),
        ClusterPage::Audit => view! { <Audit /> }.into_any(),
        ClusterPage::Change => view! { <Change /> }.into_any(),
        ClusterPage::Changes => view! { <Changes /> }.into_any(),
        ClusterPage::Enrol(done) => view! { <Enrol done /> }.into_any(),
        ClusterPage::GlobalDns => view! { <GlobalDns /> }.into_any(),
        ClusterPage::HighAvailability => view! { <HighAvailability /> }.into_any(),
        ClusterPage::Map => view! { <Map /> }.into_any(),
        ClusterPage::Nodes => view! { <Nodes /> }.into_any(),
        ClusterPage::Metrics => view! { <Metrics /> }.into_any(),
        ClusterPage::Pair => view! { <Pair /> }.into_any(),
        ClusterPage::Security => view! { <Security /> }.into_any(),
        ClusterPage::Settings => view! { <Settings /> }.into_any(),
        ClusterPage::Tokens => view! { <Tokens /> }.into_any(),
        ClusterPage::User => view! { <User /> }.into_any(),
        ClusterPage::Users => view! { <Users /> }.into_any(),
    })
}

/// Used once in a cluster's life, so this chunk is fetched only when its page is opened.
#[wasm_split(import, fallible, preload(fetch_import))]
fn import() -> ChunkView {
    Ok(view! { <Import /> }.into_any())
}

/// Most clusters have no mesh, so this chunk is fetched only when its page is opened.
#[wasm_split(mesh, fallible, preload(fetch_mesh))]
fn mesh() -> ChunkView {
    Ok(view! { <Mesh /> }.into_any())
}

#[wasm_split(tools, fallible, preload(fetch_tools))]
fn tools(tool: Tool) -> ChunkView {
    Ok(match tool {
        Tool::PaletteSearch(opener) => view! { <PaletteSearch opener /> }.into_any(),
        Tool::Form(opened) => view! { <Form opened /> }.into_any(),
        Tool::OfflineDomains(servers) => view! { <OfflineDomains servers /> }.into_any(),
    })
}

#[wasm_split(traffic, fallible, preload(fetch_traffic))]
fn traffic(page: TrafficPage) -> ChunkView {
    Ok(match page {
        TrafficPage::NewSite => view! { <NewSite /> }.into_any(),
        TrafficPage::Object => view! { <Object /> }.into_any(),
        TrafficPage::Objects => view! { <Objects /> }.into_any(),
        TrafficPage::Pool => view! { <Pool /> }.into_any(),
        TrafficPage::Pools => view! { <Pools /> }.into_any(),
        TrafficPage::Requests => view! { <Requests /> }.into_any(),
        TrafficPage::Servers => view! { <Servers /> }.into_any(),
        TrafficPage::Sites => view! { <Sites /> }.into_any(),
        TrafficPage::VirtualServer => view! { <VirtualServer /> }.into_any(),
        TrafficPage::VirtualServers => view! { <VirtualServers /> }.into_any(),
    })
}

/// The code that translates problems and reasons. English does not need it.
#[wasm_split(translation, fallible)]
fn translation() -> Result<i18n::TranslateDiagnostic, SplitLoaderError> {
    Ok(Diagnostic::translate)
}

/// Fetches that code. Without it, problems are shown in English.
pub(crate) async fn load_translation() {
    if let Ok(translate) = translation().await {
        i18n::load_diagnostics(translate);
    }
}

impl LazyView {
    /// Fetches its chunk. Completes immediately if the chunk is already loaded.
    async fn fetch(self) -> Result<(), SplitLoaderError> {
        match self {
            Self::Cluster(_) => fetch_cluster().await,
            Self::Import => fetch_import().await,
            Self::Mesh => fetch_mesh().await,
            Self::Tool(_) => fetch_tools().await,
            Self::Traffic(_) => fetch_traffic().await,
        }
    }

    /// Renders the view, or returns `None` if its chunk is not loaded. Once it is, these futures are ready at once.
    fn draw(self) -> Option<AnyView> {
        let drawn = match self {
            Self::Cluster(page) => cluster(page).now_or_never(),
            Self::Import => import().now_or_never(),
            Self::Mesh => mesh().now_or_never(),
            Self::Tool(tool) => tools(tool).now_or_never(),
            Self::Traffic(page) => traffic(page).now_or_never(),
        };
        drawn?.ok()
    }
}

/// Renders a view once its chunk has loaded.
#[component]
pub(crate) fn Deferred(piece: LazyView) -> impl IntoView {
    // `None` while the chunk is loading.
    let is_there = RwSignal::new(None::<bool>);
    let piece = StoredValue::new_local(piece);
    let fetch = move || {
        let mut coming = Box::pin(piece.get_value().fetch());
        let fetched = (&mut coming).now_or_never();
        is_there.set(fetched.map(|fetched| fetched.is_ok()));
        if is_there.get_untracked().is_none() {
            spawn_local(async move {
                let fetched = coming.await;
                // Another page may be open by now.
                is_there.try_set(Some(fetched.is_ok()));
            });
        }
    };
    fetch();
    move || match is_there.get() {
        None => view! { <Loading /> }.into_any(),
        // Signals that the view reads during rendering must not cause it to be rebuilt.
        Some(true) => untrack(|| piece.get_value().draw()).into_any(),
        Some(false) => missing(Callback::new(move |()| fetch())),
    }
}

/// The error notice for a chunk that failed to load, with buttons to retry and to reload.
fn missing(retry: Callback<()>) -> AnyView {
    let reload = || {
        // Fails only for pages that are no longer shown.
        let _ = window().location().reload();
    };
    view! {
        <div class="notice bad" role="alert">
            <Icon symbol=Symbol::Warning />
            <div class="stack">
                <strong>{tr!("This part of the console could not be loaded")}</strong>
                <p>{tr!("The node may be restarting. If the cluster was upgraded, reload the page.")}</p>
                <div class="button-row">
                    <Button look=Look::Primary text=tr!("Try again") press=retry />
                    <Button text=tr!("Reload page") press=reload />
                </div>
            </div>
        </div>
    }
    .into_any()
}

/// Prefetches the commonly used chunks once the cluster status has loaded and the browser is idle.
pub(crate) fn prefetch_chunks(live: Live) {
    Effect::new(move |was_read: Option<bool>| {
        let is_read = live.status.with(Option::is_some);
        if is_read && was_read != Some(true) {
            // A browser without `requestIdleCallback` fetches each chunk on demand.
            request_idle_callback(|| {
                spawn_local(async {
                    // A chunk that fails to load now is fetched again on demand.
                    let _ = fetch_traffic().await;
                    let _ = fetch_tools().await;
                    let _ = fetch_cluster().await;
                });
            });
        }
        is_read
    });
}

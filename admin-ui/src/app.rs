//! The page's frame: language, session, navigation, and which page is shown.

mod sidebar;
mod theme;

use ballast_client::{Client, Method, Request};
use ballast_model::status::ClusterStatus;
use futures_util::future::join;
use leptos::mount::mount_to_body;
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::{A, Router};
use leptos_router::hooks::use_location;

use crate::components::{
    Badge, Button, Failure, Help, Icon, Loading, Look, Symbol, Toaster, Toasts, Tone, Why,
    focus_first, is_focus_lost,
};
use crate::drafts::Drafts;
use crate::editor::{Editor, EditorDialogs};
use crate::format;
use crate::i18n::{self, Language, say, tr};
use crate::live::{Link, Live};
use crate::navigation;
use crate::pages::{MustEnrol, Palette, PendingNotices, SetUp, SignIn, SignInAgain, SiteForm};
use crate::parts;
use crate::route::Page;
use crate::session::{Session, Stage};
use sidebar::Sidebar;

/// Where the browser keeps the language that was chosen.
const LANGUAGE_KEY: &str = "ballast.language";

/// Puts the console on the page, once its language is loaded. If that fails, the console is in English.
pub(crate) fn start() {
    // The executor of Leptos does not exist before the first mount.
    wasm_bindgen_futures::spawn_local(async {
        let client = Client::browser(&window().location().origin().unwrap_or_default());
        let language = match (&client, preferred_language()) {
            (Ok(client), language) if load(client, language).await => language,
            _ => Language::ENGLISH,
        };
        i18n::choose(language);
        if let Some(boot) = document().get_element_by_id("boot") {
            boot.remove();
        }
        mount_to_body(move || match client {
            Ok(client) => view! { <App client language /> }.into_any(),
            Err(error) => view! { <p>{error.chain()}</p> }.into_any(),
        });
    });
}

#[component]
fn App(client: Client, language: Language) -> impl IntoView {
    provide_context(RwSignal::new(language));
    provide_context(Toasts::new());
    let session = Session::new(client);
    provide_context(session);
    session.resume();
    let user = Memo::new(move |_| session.user());
    view! {
        <Router>
            {move || {
                if user.get().is_some() {
                    return view! { <SignedIn /> }.into_any();
                }
                let stage = session.stage();
                view! {
                    <Localised>
                        <Front stage=stage.clone() />
                    </Localised>
                }
                    .into_any()
            }}
        </Router>
    }
    .into_any()
}

/// Draws its children anew whenever the language changes, and tells the browser which it is.
#[component]
fn Localised(children: ChildrenFn) -> impl IntoView {
    let language = expect_context::<RwSignal<Language>>();
    move || {
        let language = language.get();
        i18n::choose(language);
        if let Some(root) = document().document_element() {
            // Fails only for names that are no attribute's.
            let _ = root.set_attribute("lang", language.tag());
        }
        children()
    }
}

/// What is shown to somebody who is not signed in.
#[component]
fn Front(stage: Stage) -> impl IntoView {
    let session = Session::here();
    let content = match stage {
        Stage::SetUp => view! { <SetUp /> }.into_any(),
        Stage::SignedOut => view! { <SignIn /> }.into_any(),
        Stage::Unreachable(problem) => view! {
            <Failure title=tr!("Could not reach the cluster") problem />
            <Button look=Look::Primary text=tr!("Try again") press=move || session.resume() />
        }
        .into_any(),
        Stage::Unknown | Stage::SignedIn(_) | Stage::Expired(_) => view! { <Loading /> }.into_any(),
    };
    view! {
        <div class="front">
            <header class="front-head">
                <LanguageSwitch />
            </header>
            <main class="front-card">
                <div class="front-brand">
                    <Brand />
                    <span>"Ballast"</span>
                </div>
                {content}
            </main>
            <Toaster />
        </div>
    }
}

/// Starts to listen, and draws the console around the page.
#[component]
fn SignedIn() -> impl IntoView {
    provide_context(Live::start(Session::here()));
    provide_context(Drafts::new());
    provide_context(SiteForm::new());
    view! {
        <Localised>
            <Shell />
            <SignInAgain />
        </Localised>
    }
}

#[component]
fn Shell() -> impl IntoView {
    let live = Live::here();
    let session = Session::here();
    let toasts = Toasts::here();
    provide_context(Editor::new());
    parts::prefetch_chunks(live);
    let cluster = move || live.status.with(|s| s.as_ref().map(|s| s.cluster_name.clone()));
    let user = move || session.user();
    let path = use_location().pathname;
    let part = Signal::derive(move || navigation::manual_for(&path.read()).to_owned());
    view! {
        <a class="skip" href="#main">
            {tr!("Skip to content")}
        </a>
        <div class="shell">
            <header class="topbar">
                <A href="/" attr:class="brand" attr:aria-label="Ballast">
                    <Brand />
                    <span class="brand-name">"Ballast"</span>
                </A>
                <span class="cluster-name">{cluster}</span>
                <span class="spacer"></span>
                <Palette />
                <Help part />
                <LinkBadge />
                <LanguageSwitch />
                <A href="/account" attr:class="user" attr:title=tr!("Signed in" @ "user")>
                    {user}
                </A>
                <Button
                    look=Look::Quiet
                    symbol=Symbol::SignOut
                    icon_only=true
                    text=tr!("Sign out")
                    press=move || session.sign_out(toasts)
                />
            </header>
            <Sidebar />
            <main id="main" tabindex="-1">
                <StaleNotice />
                <NoQuorumNotice />
                <PendingNotices />
                <Page />
            </main>
        </div>
        <EditorDialogs />
        <MustEnrol />
        <Toaster />
    }
}

/// The mark: a hull, level because of what it carries.
#[component]
fn Brand() -> impl IntoView {
    view! {
        <svg class="mark" viewBox="0 0 32 32" aria-hidden="true" focusable="false">
            <path class="mark-hull" d="M3 15h26l-4.6 9.2A5 5 0 0 1 19.9 27h-7.8a5 5 0 0 1-4.5-2.8Z" />
            <path class="mark-load" d="M8 7h7v5H8ZM17 7h7v5h-7Z" />
        </svg>
    }
}

/// Whether what is shown is fresh.
#[component]
fn LinkBadge() -> impl IntoView {
    let live = Live::here();
    let badge = move || {
        let (tone, symbol, text) = match live.link() {
            Link::Connecting => (Tone::Neutral, Symbol::Checking, tr!("Connecting")),
            Link::Live => (Tone::Good, Symbol::Up, tr!("Live")),
            Link::Polling => (Tone::Warning, Symbol::Partial, tr!("Polling every 2 s")),
            Link::Lost => (Tone::Bad, Symbol::Down, tr!("Disconnected")),
        };
        view! { <Badge tone symbol text /> }
    };
    view! {
        <span class="link-state" role="status">
            {badge}
        </span>
    }
}

/// Says how old the page is when nothing new comes.
#[component]
fn StaleNotice() -> impl IntoView {
    let live = Live::here();
    move || {
        if live.link() != Link::Lost {
            return None;
        }
        let heard = live.heard_ms.get();
        let age = live.now_ms.get().saturating_sub(heard);
        let title = if heard == 0 {
            tr!("Could not reach the cluster").to_owned()
        } else {
            say!(
                "No response from the cluster for {age}: this data is out of date",
                age = format::span(age)
            )
        };
        let why = live.problem.get().map(|problem| view! { <Why told=i18n::told(&problem) /> });
        Some(view! {
            <div class="notice warning" role="status">
                <Icon symbol=Symbol::Warning />
                <div>
                    <strong>{title}</strong>
                    {why}
                </div>
            </div>
        })
    }
}

/// Says why edits are refused. An election is too short to be worth it, and the page of nodes has its own notice.
#[component]
fn NoQuorumNotice() -> impl IntoView {
    let (live, path) = (Live::here(), use_location().pathname);
    let lacks_majority = |status: &ClusterStatus| {
        let up_count = status.nodes.iter().filter(|node| node.status.is_some()).count();
        !status.writable && up_count * 2 <= status.nodes.len()
    };
    let is_shown = Memo::new(move |_| {
        path.with(|path| path != "/nodes")
            && live.status.with(|status| status.as_ref().is_some_and(lacks_majority))
    });
    let text = tr!(
        "No quorum: the configuration is read-only. Members can still be drained, disabled and enabled."
    );
    view! {
        <Show when=move || is_shown.get()>
            <div class="notice warning" role="status">
                <Icon symbol=Symbol::Warning />
                <div>
                    <p>{text} " " <A href="/nodes">{tr!("Restore quorum")}</A></p>
                    <p><strong>{tr!("This console shows only what the reachable nodes see. The others may still be serving clients, so check from one of them before you act.")}</strong></p>
                </div>
            </div>
        </Show>
    }
}

#[component]
fn LanguageSwitch() -> impl IntoView {
    let language = expect_context::<RwSignal<Language>>();
    let client = Session::here().client();
    let other = language.get_untracked().next();
    let press = move |_| {
        if let Ok(Some(storage)) = window().local_storage() {
            // Without storage the choice lasts as long as the page.
            let _ = storage.set_item(LANGUAGE_KEY, other.tag());
        }
        let client = client.clone();
        spawn_local(async move {
            if !load(&client, other).await {
                return;
            }
            language.set(other);
            // This button is drawn anew with the rest of the page.
            request_animation_frame(|| {
                if is_focus_lost() {
                    focus_first(".language");
                }
            });
        });
    };
    view! {
        <button type="button" class="button quiet language" lang=other.tag() on:click=press>
            <Icon symbol=Symbol::Language />
            {other.name()}
        </button>
    }
}

/// Fetches what a language needs. Returns whether it can be shown.
async fn load(client: &Client, language: Language) -> bool {
    if language != Language::ENGLISH {
        let file = format!("{}.txt", language.tag());
        let request = Request::at(Method::GET, ["locales", file.as_str()]);
        let (read, ()) = join(client.send(&request), parts::load_translation()).await;
        if let Ok(read) = read {
            language.load(&String::from_utf8_lossy(&read.body));
        }
    }
    language.is_loaded()
}

/// The language that was chosen before, or the browser's.
fn preferred_language() -> Language {
    let chosen = window().local_storage().ok().flatten();
    let chosen = chosen.and_then(|storage| storage.get_item(LANGUAGE_KEY).ok().flatten());
    let preferred = chosen.or_else(|| window().navigator().language()).unwrap_or_default();
    Language::of_tag(&preferred)
}

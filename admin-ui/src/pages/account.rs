//! The signed-in user's account: permissions, password, two-factor authentication (2FA) and sessions.

mod factor;
mod must_enrol;
mod password;

use ballast_model::api::AccountInfo;
use ballast_model::{Kind, Problem, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::A;

use super::accounts::role_text;
use super::name_page;
use super::object::pair;
use crate::components::{Button, Loading, PageFailure, Symbol, Toasts};
use crate::i18n::tr;
use crate::kind;
use crate::session::{Session, explain};
use factor::FactorCard;
use password::PasswordCard;

pub(crate) use factor::Enrol;
pub(crate) use must_enrol::MustEnrol;

/// The signed-in user's account, or the error from loading it. Cheap to copy.
#[derive(Clone, Copy)]
struct OwnAccount {
    session: Session,
    read: RwSignal<Option<Result<AccountInfo, Problem>>>,
}

impl OwnAccount {
    fn new() -> Self {
        let own = Self { session: Session::here(), read: RwSignal::new(None) };
        own.refresh();
        own
    }

    fn refresh(self) {
        let client = self.session.client();
        spawn_local(async move {
            match client.account().await {
                Err(error) if error.status() == Some(401) => self.session.expired(),
                found => {
                    self.read.try_set(Some(found.map_err(|error| explain(&error))));
                }
            }
        });
    }
}

/// The My account page.
#[component]
pub(crate) fn Account() -> impl IntoView {
    name_page(tr!("My account"));
    let own = OwnAccount::new();
    let content = move || match own.read.get() {
        None => view! { <Loading /> }.into_any(),
        Some(Err(problem)) => view! { <PageFailure problem /> }.into_any(),
        Some(Ok(info)) => view! { <Cards own info /> }.into_any(),
    };
    view! {
        <header class="page-head">
            <h1>{tr!("My account")}</h1>
        </header>
        {content}
    }
}

#[component]
fn Cards(own: OwnAccount, info: AccountInfo) -> impl IntoView {
    let labels = match info.scope.is_empty() {
        true => tr!("all").to_owned(),
        false => info.scope.join(", "),
    };
    let guards = match info.is_local {
        true => view! {
            <FactorCard own info=info.clone() />
            <PasswordCard session=own.session />
        }
        .into_any(),
        false => view! { <p class="card">{tr!("Your password and 2FA are managed by your identity provider.")}</p> }.into_any(),
    };
    let tokens = (info.role == Role::Admin).then(|| {
        view! {
            <p class="small">
                <A href=kind::list_path(Kind::Token)>{tr!("Use a token for API access")}</A>
            </p>
        }
    });
    view! {
        <section class="card" aria-label=tr!("My account")>
            <dl class="facts-list">
                {pair(tr!("User"), info.user.clone().into_any())}
                {pair(tr!("Role"), role_text(info.role).into_any())}
                {pair(tr!("Resources"), labels.into_any())}
            </dl>
            {tokens}
        </section>
        {guards}
        {info.is_local.then(|| view! { <SessionsCard session=own.session /> })}
    }
}

#[component]
fn SessionsCard(session: Session) -> impl IntoView {
    let toasts = Toasts::here();
    let busy = RwSignal::new(false);
    let end = move || {
        busy.set(true);
        spawn_local(async move {
            let ended = session.client().end_sessions().await;
            busy.try_set(false);
            match ended {
                Err(error) if error.status() != Some(401) => {
                    toasts.bad(tr!("Your sessions may still be active"), &explain(&error));
                }
                // Resuming the session detects that the user is now signed out.
                _ => session.resume(),
            }
        });
    };
    view! {
        <section class="card" aria-labelledby="sessions-head">
            <div class="card-head">
                <h2 id="sessions-head">{tr!("Sessions")}</h2>
            </div>
            <div class="stack narrow">
                <p class="quiet">{tr!("This ends all your sessions, including this one.")}</p>
                <div class="button-row start">
                    <Button symbol=Symbol::SignOut text=tr!("Sign out everywhere") busy press=end />
                </div>
            </div>
        </section>
    }
}

//! The lists of users and tokens, with bulk actions. Entries that need attention come first.

mod rules;
mod user;

use std::sync::Arc;

use ballast_model::{Kind, Problem, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use super::{NewButton, deletions, name_page};
use crate::accounts::{SignInSecurity, expiration, last_use, role_of, scope_of};
use crate::components::{
    BulkAction, Column, Empty, List, Loading, Look, PageFailure, Symbol, symbol_of,
};
use crate::i18n::tr;
use crate::kind;
use crate::list::{Cell, Row};
use crate::live::{Live, Read, read_all};
use crate::session::Session;
use crate::writing::Writer;
use rules::RulesCard;
use user::{Reset, ResetDialog};

pub(crate) use user::User;

/// The lowest role that must use 2FA. Reloaded on every configuration change.
fn required_from() -> RwSignal<Option<Role>> {
    let (session, live) = (Session::here(), Live::here());
    let role = RwSignal::new(None);
    Effect::new(move |_| {
        live.index.track();
        let client = session.client();
        spawn_local(async move {
            if let Ok(rules) = client.account_rules().await {
                role.try_set(rules.second_factor_role);
            }
        });
    });
    role
}

/// The display name of a role.
pub(super) fn role_text(role: Role) -> &'static str {
    match role {
        Role::Viewer => tr!("Viewer"),
        Role::Operator => tr!("Operator"),
        Role::Editor => tr!("Editor"),
        Role::Admin => tr!("Administrator"),
    }
}

/// The Users page.
#[component]
pub(crate) fn Users() -> impl IntoView {
    let (read, required_from) = (read_all(Kind::User, false), required_from());
    let asking = RwSignal::new(None::<Reset>);
    let row = move |user: &Value| {
        let guard = SignInSecurity::of(user, required_from.get());
        vec![
            guard.cell(),
            Cell::Text(role_text(role_of(user)).to_owned()),
            Cell::Text(scope_of(user)),
        ]
    };
    let columns = vec![
        Column { title: tr!("Sign-in method"), class: "" },
        Column { title: tr!("Role"), class: "" },
        Column { title: tr!("Scope"), class: "spare" },
    ];
    let writer = Writer::here();
    let end = Callback::new(move |users: Vec<String>| {
        spawn_local(async move { writer.end_sessions(users).await });
    });
    let reset = Callback::new(move |users| asking.set(Some(Reset { users })));
    let mut actions = deletions(Kind::User);
    if !actions.is_empty() {
        actions.push(BulkAction {
            text: tr!("End sessions"),
            symbol: Symbol::SignOut,
            look: Look::Plain,
            run: end,
            allows: None,
        });
        actions.push(BulkAction {
            text: tr!("Reset 2FA…"),
            symbol: Symbol::Remove,
            look: Look::Plain,
            run: reset,
            allows: None,
        });
    }
    view! {
        <Page kind=Kind::User read columns row=Callback::new(move |user: Value| row(&user)) actions />
        <RulesCard read required_from />
        <ResetDialog asking />
    }
}

/// The Tokens page.
#[component]
pub(crate) fn Tokens() -> impl IntoView {
    let live = Live::here();
    let read = read_all(Kind::Token, true);
    let row = move |token: Value| {
        // Untracked: these times are mostly in days, so the rows need not re-render on every clock tick.
        let now_ms = live.now_ms.get_untracked();
        vec![
            expiration(&token, now_ms),
            Cell::Text(role_text(role_of(&token)).to_owned()),
            last_use(&token, now_ms),
            Cell::Text(scope_of(&token)),
        ]
    };
    let columns = vec![
        Column { title: tr!("Expiration"), class: "" },
        Column { title: tr!("Role"), class: "" },
        Column { title: tr!("Last used"), class: "" },
        Column { title: tr!("Scope"), class: "spare" },
    ];
    let actions = deletions(Kind::Token);
    view! { <Page kind=Kind::Token read columns row=Callback::new(row) actions /> }
}

/// The layout shared by the Users and Tokens pages.
#[component]
fn Page(
    kind: Kind,
    read: RwSignal<Read>,
    columns: Vec<Column>,
    /// Builds the cells of one row.
    row: Callback<Value, Vec<Cell>>,
    actions: Vec<BulkAction>,
) -> impl IntoView {
    name_page(kind::many(kind));
    let rows = Memo::new(move |_| {
        let rows = read.with(|read| {
            let all = read.as_ref()?.as_ref().ok()?;
            let text = |it: &Value, name: &str| it[name].as_str().unwrap_or_default().to_owned();
            let line = |it: &Value| {
                let (name, description) = (text(it, "name"), text(it, "description"));
                Row::new(&name, kind::path(kind, &name), &description, row.run(it.clone()))
            };
            Some(all.iter().map(line).collect::<Vec<_>>())
        });
        Arc::new(rows.unwrap_or_default())
    });
    let state = Memo::new(move |_| {
        read.with(|read| match read {
            None => State::Loading,
            Some(Err(problem)) => State::Failed(problem.clone()),
            Some(Ok(all)) if all.is_empty() => State::Empty,
            Some(Ok(_)) => State::Loaded,
        })
    });
    let content = move || match state.get() {
        State::Loading => view! { <Loading /> }.into_any(),
        State::Failed(problem) => view! { <PageFailure problem /> }.into_any(),
        State::Empty => {
            let title = tr!("None yet");
            view! { <Empty symbol=symbol_of(kind) title hint=kind::purpose(kind) /> }.into_any()
        }
        State::Loaded => {
            let (columns, actions) = (columns.clone(), actions.clone());
            view! { <List caption=kind::many(kind) columns rows actions first=0 /> }.into_any()
        }
    };
    // Offer both buttons: a new team member often needs both a user and a token.
    let other = if kind == Kind::User { Kind::Token } else { Kind::User };
    view! {
        <header class="page-head">
            <h1>{kind::many(kind)}</h1>
            <div class="button-row">
                <NewButton kind />
                <NewButton kind=other is_second=true />
            </div>
        </header>
        <section class="card">{content}</section>
    }
}

/// The loading state of the list.
#[derive(Clone, Debug, PartialEq)]
enum State {
    Empty,
    Failed(Problem),
    Loading,
    Loaded,
}

//! The page of one user: their sign-in method, and the related administrator actions.

use ballast_model::{Kind, Problem, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::hooks::use_params_map;
use serde_json::Value;

use super::{required_from, role_text};
use crate::accounts::{SignInSecurity, role_of, scope_of};
use crate::components::{Button, Dialog, Empty, Failure, Look, Symbol};
use crate::i18n::{say, tr};
use crate::kind;
use crate::list::Cell;
use crate::live::{clock, read_all};
use crate::pages::name_page;
use crate::pages::object::{BackToAll, ObjectHead, ObjectTabs, pair};
use crate::session::{Session, may_be_done};
use crate::writing::Writer;

/// The users whose 2FA is about to be reset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Reset {
    pub(super) users: Vec<String>,
}

/// The page of the user named in the URL.
#[component]
pub(crate) fn User() -> impl IntoView {
    let params = use_params_map();
    let name = Memo::new(move |_| params.with(|params| params.get("name").unwrap_or_default()));
    move || view! { <Named name=name.get() /> }
}

#[component]
fn Named(name: String) -> impl IntoView {
    name_page(&name);
    let (read, required_from) = (read_all(Kind::User, false), required_from());
    let asking = RwSignal::new(None::<Reset>);
    let (wanted, stored) = (name.clone(), StoredValue::new(name.clone()));
    let user = Memo::new(move |_| {
        read.with(|read| {
            let all = read.as_ref()?.as_ref().ok()?;
            all.iter().find(|user| user["name"] == wanted.as_str()).cloned()
        })
    });
    let facts = move || user.with(|user| user.as_ref().map(|it| facts(it, required_from.get())));
    let has_factor = Memo::new(move |_| {
        user.with(|it| it.as_ref().is_some_and(|it| it["spec"]["second_factor"].is_object()))
    });
    let is_there = Memo::new(move |_| user.with(Option::is_some));
    let is_gone = Memo::new(move |_| {
        !is_there.get() && read.with(|read| read.as_ref().is_some_and(Result::is_ok))
    });
    let gone = move || {
        let title = kind::title(Kind::User, &stored.read_value());
        let title = say!("Could not find {title}", title);
        view! { <Empty symbol=Symbol::Users title /> }
    };
    view! {
        <BackToAll kind=Kind::User />
        <ObjectHead kind=Kind::User name=name.clone() />
        <ObjectTabs kind=Kind::User name>
            <Show when=move || is_there.get()>
                <section class="card" aria-label=tr!("Summary")>
                    <dl class="facts-list">{facts}</dl>
                    <Buttons name=stored asking has_factor />
                </section>
            </Show>
            <Show when=move || is_gone.get()>{gone}</Show>
        </ObjectTabs>
        <ResetDialog asking />
    }
}

fn facts(user: &Value, required_from: Option<Role>) -> AnyView {
    let guard = match SignInSecurity::of(user, required_from).cell() {
        Cell::State { text, .. } => text,
        _ => String::new(),
    };
    let since = user.pointer("/spec/second_factor/enrolled_at_ms").and_then(Value::as_u64);
    let since = since.map(|at_ms| pair(tr!("2FA enabled since"), clock(at_ms).into_any()));
    view! {
        {pair(tr!("Sign-in method"), guard.into_any())}
        {since}
        {pair(tr!("Role"), role_text(role_of(user)).into_any())}
        {pair(tr!("Scope"), scope_of(user).into_any())}
    }
    .into_any()
}

#[component]
fn Buttons(
    name: StoredValue<String>,
    asking: RwSignal<Option<Reset>>,
    has_factor: Memo<bool>,
) -> impl IntoView {
    let (session, writer) = (Session::here(), Writer::here());
    let end = move || {
        let users = vec![name.get_value()];
        spawn_local(async move { writer.end_sessions(users).await });
    };
    let reset = move || asking.set(Some(Reset { users: vec![name.get_value()] }));
    view! {
        <Show when=move || session.may(Role::Admin)>
            <div class="button-row start user-actions">
                <Button
                    symbol=Symbol::SignOut
                    text=tr!("End sessions")
                    press=end
                />
                <Show when=move || has_factor.get()>
                    <Button
                        symbol=Symbol::Remove
                        text=tr!("Reset 2FA…")
                        press=reset
                    />
                </Show>
            </div>
        </Show>
    }
}

/// Asks for confirmation before resetting 2FA.
#[component]
pub(super) fn ResetDialog(asking: RwSignal<Option<Reset>>) -> impl IntoView {
    let (writer, session) = (Writer::here(), Session::here());
    let busy = RwSignal::new(false);
    let problem = RwSignal::new(None::<Problem>);
    let dismiss = Callback::new(move |()| {
        asking.set(None);
        problem.set(None);
    });
    let confirm = move || {
        let Some(Reset { users }) = asking.get_untracked() else { return };
        busy.set(true);
        problem.set(None);
        spawn_local(async move {
            let done = writer.reset_factors(&users).await;
            busy.try_set(false);
            match done {
                Ok(()) => {
                    asking.try_set(None);
                }
                Err(found) if found.status == 401 => session.expired(),
                Err(found) => {
                    problem.try_set(Some(found));
                }
            }
        });
    };
    let title = Signal::derive(move || {
        let names = asking.with(|it| it.as_ref().map(|it| it.users.join(", ")).unwrap_or_default());
        say!("Reset 2FA for {names}?", names)
    });
    let open = Memo::new(move |_| asking.with(Option::is_some));
    let failure = move || {
        let problem = problem.get()?;
        let title = match may_be_done(&problem) {
            true => tr!("2FA may have been reset"),
            false => tr!("Could not save"),
        };
        Some(view! { <Failure title problem /> })
    };
    view! {
        <Dialog title open dismiss>
            <div class="stack">
                <p>
                    {tr!("Use this when a user has lost their phone. Until they set up 2FA again, anyone who knows the password can sign in.")}
                </p>
                {failure}
                <div class="dialog-foot">
                    <Button text=tr!("Cancel") press=dismiss />
                    <Button
                        look=Look::Danger
                        text=tr!("Reset 2FA")
                        busy
                        press=confirm
                    />
                </div>
            </div>
        </Dialog>
    }
}

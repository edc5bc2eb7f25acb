//! Signing in; at the first start, with the one-time code that makes the first administrator.

use ballast_model::api::{SessionInfo, SetupRequest};
use ballast_model::{FieldError, Problem};
use leptos::ev::SubmitEvent;
use leptos::html;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::name_page;
use crate::components::{
    Button, Failure, Icon, Look, Symbol, TextField, focus_first_fault, show_while,
};
use crate::document::messages_at;
use crate::i18n::tr;
use crate::session::{Session, explain};
use ballast_client::ClientError;

mod providers;

use providers::Providers;

/// Fields whose faults stand beside their inputs.
const PLACED: [&str; 5] = ["/code", "/name", "/password", "/spec/password", "/username"];

/// The page that asks for name and password.
#[component]
pub(crate) fn SignIn() -> impl IntoView {
    name_page(tr!("Sign in"));
    view! { <Credentials /> }
}

/// Asks whose session has ended to sign in again, above the page as it was left.
#[component]
pub(crate) fn SignInAgain() -> impl IntoView {
    let session = Session::here();
    let node = NodeRef::<html::Dialog>::new();
    let open = Memo::new(move |_| session.has_expired());
    show_while(node, open.into());
    view! {
        <dialog
            node_ref=node
            class="dialog again"
            closedby="none"
            aria-label=tr!("Sign in")
            on:close=move |_| {
                // Browsers that don't know `closedby` let Escape close it.
                if let Some(dialog) = node.get_untracked().filter(|_| open.get_untracked()) {
                    let _ = dialog.show_modal();
                }
            }
        >
            <Show when=move || open.get()>
                <Credentials expired=true />
            </Show>
        </dialog>
    }
}

/// Asks for name and password; `expired`: because the session has ended.
#[component]
fn Credentials(#[prop(optional)] expired: bool) -> impl IntoView {
    let session = Session::here();
    let attempt = Attempt::new();
    let (username, password) = (RwSignal::new(String::new()), RwSignal::new(String::new()));
    let code = RwSignal::new(String::new());
    // Once it was asked for, it is needed with every further try.
    let needs_code = Memo::new(move |before: Option<&bool>| {
        before.is_some_and(|needed| *needed)
            || attempt.problem.with(|problem| problem.as_ref().is_some_and(asks_for_code))
    });
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        attempt.run(session, async move {
            let (username, password) = (username.get_untracked(), password.get_untracked());
            let code = code.get_untracked();
            let code = Some(code.trim()).filter(|code| !code.is_empty());
            session.client().log_in_with(username.trim(), &password, code).await
        });
    };
    view! {
        <h1>{tr!("Sign in")}</h1>
        {expired
            .then(|| {
                view! {
                    <div class="notice warning">
                        <Icon symbol=Symbol::Warning />
                        <p>{tr!("Your session has ended. Sign in again.")}</p>
                    </div>
                }
            })}
        <form class="stack" on:submit=submit>
            <TextField label=tr!("Username") value=username autocomplete="username" focus=true required=true />
            <TextField
                label=tr!("Password")
                value=password
                kind="password"
                autocomplete="current-password"
                required=true
            />
            <Show when=move || needs_code.get()>
                <TextField
                    label=tr!("Code")
                    value=code
                    autocomplete="one-time-code"
                    focus=true
                    required=true
                    hint=tr!("Enter the code from your authenticator app, or a recovery code.")
                />
            </Show>
            {move || {
                let problem = attempt.problem.get().filter(|problem| !asks_for_code(problem));
                problem.map(|problem| view! { <Failure title=tr!("Sign-in failed") problem /> })
            }}
            <Button look=Look::Primary submit=true busy=attempt.busy text=tr!("Sign in") />
            <Providers />
        </form>
    }
}

/// Whether name and password are right, and the user has a second factor.
fn asks_for_code(problem: &Problem) -> bool {
    problem.code == "code_required"
}

/// Asks for the one-time code and makes the first administrator.
#[component]
pub(crate) fn SetUp() -> impl IntoView {
    name_page(tr!("Welcome to your cluster"));
    let session = Session::here();
    let attempt = Attempt::new();
    let code = RwSignal::new(String::new());
    let username = RwSignal::new("admin".to_owned());
    let password = RwSignal::new(String::new());
    let repeated = RwSignal::new(String::new());
    let differs = RwSignal::new(false);
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        differs.set(password.get_untracked() != repeated.get_untracked());
        if differs.get_untracked() {
            // What was wrong with the last try may be right by now.
            attempt.forget();
            focus_first_fault();
            return;
        }
        let setup = SetupRequest {
            code: code.get_untracked().trim().to_owned(),
            username: username.get_untracked().trim().to_owned(),
            password: password.get_untracked(),
        };
        attempt.run(session, async move { session.client().set_up(&setup).await });
    };
    let repeated_error =
        Signal::derive(move || differs.get().then(|| tr!("Passwords do not match").to_owned()));
    view! {
        <h1>{tr!("Welcome to your cluster")}</h1>
        <p class="quiet">{tr!("Create the first administrator to get started.")}</p>
        <form class="stack" on:submit=submit>
            <TextField
                label=tr!("Setup code")
                value=code
                focus=true
                required=true
                placeholder="XXXX-XXXX-XXXX"
                hint=tr!("The first node prints this code once, when it starts.")
                error=attempt.error_of(&["/code"])
            />
            <TextField
                label=tr!("Username")
                value=username
                autocomplete="username"
                required=true
                error=attempt.error_of(&["/username", "/name"])
            />
            <TextField
                label=tr!("New password")
                value=password
                kind="password"
                autocomplete="new-password"
                required=true
                hint=tr!("Use at least 10 characters.")
                error=attempt.error_of(&["/password", "/spec/password"])
            />
            <TextField
                label=tr!("Confirm password")
                value=repeated
                kind="password"
                autocomplete="new-password"
                required=true
                error=repeated_error
            />
            {move || attempt.problem.get().map(|problem| view! { <Failure title=tr!("Could not create the administrator") problem /> })}
            <Button look=Look::Primary submit=true busy=attempt.busy text=tr!("Create administrator") />
            <Button look=Look::Quiet text=tr!("Sign in instead") press=move || session.is_set_up() />
        </form>
    }
}

/// A try to sign in.
#[derive(Clone, Copy)]
struct Attempt {
    busy: RwSignal<bool>,
    problem: RwSignal<Option<Problem>>,
    errors: RwSignal<Vec<FieldError>>,
}

impl Attempt {
    fn new() -> Self {
        Self {
            busy: RwSignal::new(false),
            problem: RwSignal::new(None),
            errors: RwSignal::new(Vec::new()),
        }
    }

    fn run(
        self,
        session: Session,
        call: impl Future<Output = Result<SessionInfo, ClientError>> + 'static,
    ) {
        self.busy.set(true);
        self.forget();
        spawn_local(async move {
            match call.await {
                Ok(info) => session.opened(info),
                Err(error) => {
                    let problem = explain(&error);
                    let all_placed = !problem.errors.is_empty()
                        && problem.errors.iter().all(|e| PLACED.contains(&e.pointer.as_str()));
                    self.errors.try_set(problem.errors.clone());
                    self.problem.try_set((!all_placed).then_some(problem));
                    self.busy.try_set(false);
                    focus_first_fault();
                }
            }
        });
    }

    /// Says no more what was wrong.
    fn forget(self) {
        self.problem.set(None);
        self.errors.set(Vec::new());
    }

    fn error_of(self, pointers: &'static [&'static str]) -> Signal<Option<String>> {
        Signal::derive(move || {
            self.errors.with(|errors| pointers.iter().find_map(|p| messages_at(errors, p)))
        })
    }
}

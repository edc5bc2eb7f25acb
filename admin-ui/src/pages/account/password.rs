//! Another password for the own account.

use ballast_model::api::PasswordChange;
use ballast_model::{FieldError, Problem};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::components::{Button, Failure, TextField, Toasts, focus_first_fault};
use crate::document::messages_at;
use crate::i18n::tr;
use crate::session::{Session, explain_write};

/// The card.
#[component]
pub(super) fn PasswordCard(session: Session) -> impl IntoView {
    let toasts = Toasts::here();
    let [old, new, repeated] = [(); 3].map(|()| RwSignal::new(String::new()));
    let busy = RwSignal::new(false);
    let problem = RwSignal::new(None::<Problem>);
    let faults = RwSignal::new(Vec::<FieldError>::new());
    let differs = RwSignal::new(false);
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        differs.set(new.get_untracked() != repeated.get_untracked());
        if differs.get_untracked() {
            return focus_first_fault();
        }
        if busy.get_untracked() {
            return;
        }
        busy.set(true);
        problem.set(None);
        faults.set(Vec::new());
        let change =
            PasswordChange { old_password: old.get_untracked(), new_password: new.get_untracked() };
        spawn_local(async move {
            let changed = session.client().change_password(&change).await;
            busy.try_set(false);
            match changed {
                Ok(info) => {
                    session.opened(info);
                    toasts.good(tr!("Password changed. Your other sessions were signed out"));
                    for field in [old, new, repeated] {
                        field.try_set(String::new());
                    }
                }
                Err(error) if error.status() == Some(401) => session.expired(),
                Err(error) if error.code() == Some("password_wrong") => {
                    faults.try_set(vec![FieldError {
                        pointer: "/old_password".to_owned(),
                        code: "password_wrong".to_owned(),
                        message: tr!("Incorrect password").to_owned(),
                        message_key: None,
                        resource: None,
                    }]);
                    focus_first_fault();
                }
                Err(error) => {
                    let found = explain_write(&error);
                    if found.errors.is_empty() {
                        problem.try_set(Some(found));
                    } else {
                        faults.try_set(found.errors);
                        focus_first_fault();
                    }
                }
            }
        });
    };
    let fault = move |pointer: &'static str| {
        Signal::derive(move || faults.with(|faults| messages_at(faults, pointer)))
    };
    let repeated_error =
        Signal::derive(move || differs.get().then(|| tr!("Passwords do not match").to_owned()));
    view! {
        <section class="card" aria-labelledby="password-head">
            <div class="card-head">
                <h2 id="password-head">{tr!("Password")}</h2>
            </div>
            <form class="stack narrow" on:submit=submit>
                <TextField
                    label=tr!("Current password")
                    value=old
                    kind="password"
                    autocomplete="current-password"
                    required=true
                    error=fault("/old_password")
                />
                <TextField
                    label=tr!("New password")
                    value=new
                    kind="password"
                    autocomplete="new-password"
                    required=true
                    hint=tr!("Use at least 10 characters.")
                    error=fault("/new_password")
                />
                <TextField
                    label=tr!("Confirm password")
                    value=repeated
                    kind="password"
                    autocomplete="new-password"
                    required=true
                    error=repeated_error
                />
                {move || {
                    let title = tr!("Your password may not have been changed");
                    problem.get().map(|problem| view! { <Failure title problem /> })
                }}
                <div class="button-row start">
                    <Button submit=true busy text=tr!("Change password") />
                </div>
            </form>
        </section>
    }
}

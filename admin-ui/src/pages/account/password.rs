//! Another password for the own account.

use ballast_model::api::PasswordChange;
use ballast_model::{FieldError, Problem};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::components::{Button, Failure, TextField, Toasts, focus_first_fault};
use crate::document::messages_at;
use crate::i18n::{either, texts, words};
use crate::session::{Session, explain_write};

words! {
    /// What the card says.
    Words {
        change: "Change password", "更改密码";
        changed: "Password changed. Your other sessions were signed out", "密码已更改，其他会话已结束";
        present: "Current password", "当前密码";
        wrong: "Incorrect password", "密码不正确";
    }
}

/// The card.
#[component]
pub(super) fn PasswordCard(session: Session) -> impl IntoView {
    let (t, words, toasts) = (texts(), Words::chosen(), Toasts::here());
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
                    toasts.good(words.changed);
                    for field in [old, new, repeated] {
                        field.try_set(String::new());
                    }
                }
                Err(error) if error.status() == Some(401) => session.expired(),
                Err(error) if error.code() == Some("password_wrong") => {
                    faults.try_set(vec![FieldError {
                        pointer: "/old_password".to_owned(),
                        code: "password_wrong".to_owned(),
                        message: words.wrong.to_owned(),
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
        Signal::derive(move || differs.get().then(|| t.passwords_differ.to_owned()));
    view! {
        <section class="card" aria-labelledby="password-head">
            <div class="card-head">
                <h2 id="password-head">{t.password}</h2>
            </div>
            <form class="stack narrow" on:submit=submit>
                <TextField
                    label=words.present
                    value=old
                    kind="password"
                    autocomplete="current-password"
                    required=true
                    error=fault("/old_password")
                />
                <TextField
                    label=t.new_password
                    value=new
                    kind="password"
                    autocomplete="new-password"
                    required=true
                    hint=t.new_password_hint
                    error=fault("/new_password")
                />
                <TextField
                    label=t.repeat_password
                    value=repeated
                    kind="password"
                    autocomplete="new-password"
                    required=true
                    error=repeated_error
                />
                {move || {
                    let title = either("Your password may not have been changed", "无法确认密码是否已更改");
                    problem.get().map(|problem| view! { <Failure title problem /> })
                }}
                <div class="button-row start">
                    <Button submit=true busy text=words.change />
                </div>
            </form>
        </section>
    }
}

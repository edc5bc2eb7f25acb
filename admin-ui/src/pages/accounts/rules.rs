//! The setting for which roles must use 2FA, and the users who have yet to set it up.

use ballast_model::{Problem, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use super::role_text;
use crate::accounts::SignInSecurity;
use crate::components::{Button, Failure, Look, SelectField};
use crate::i18n::{say, tr};
use crate::live::Read;
use crate::session::Session;
use crate::writing::Writer;

/// Maximum number of users listed by name.
const NAMED_MAX_COUNT: usize = 8;

/// The card with the 2FA requirement. Shown only to administrators.
#[component]
pub(super) fn RulesCard(
    read: RwSignal<Read>,
    required_from: RwSignal<Option<Role>>,
) -> impl IntoView {
    let (writer, session) = (Writer::here(), Session::here());
    let chosen = RwSignal::new(None::<Role>);
    // Show the saved setting until the user selects another value.
    Effect::new(move |_| chosen.set(required_from.get()));
    let busy = RwSignal::new(false);
    let problem = RwSignal::new(None::<Problem>);
    let from = |role: Role| {
        let name = role_text(role);
        (Some(role), say!("{name} and above", name))
    };
    let choices = vec![
        (None, tr!("Individually selected users").to_owned()),
        (Some(Role::Viewer), tr!("Everyone").to_owned()),
        from(Role::Operator),
        from(Role::Editor),
        (Some(Role::Admin), role_text(Role::Admin).to_owned()),
    ];
    let is_changed = Memo::new(move |_| chosen.get() != required_from.get());
    let concerned = Memo::new(move |_| {
        read.with(|read| {
            let all = read.iter().flatten().flat_map(|all| all.iter());
            let is_missing =
                |user: &&Value| SignInSecurity::of(user, chosen.get()) == SignInSecurity::Missing;
            let names = all.filter(is_missing).filter_map(|user| user["name"].as_str());
            names.map(str::to_owned).collect::<Vec<_>>()
        })
    });
    let consequence = move || {
        let names = concerned.get();
        let more = names.len().saturating_sub(NAMED_MAX_COUNT);
        let shown = names.iter().take(NAMED_MAX_COUNT).cloned().collect::<Vec<_>>().join(", ");
        let text = match (names.len(), more) {
            (0, _) => return None,
            (_, 0) => {
                say!("These users must set up 2FA before they can do anything else: {shown}", shown)
            }
            _ => say!(
                "These users must set up 2FA before they can do anything else: {shown} and {more} more",
                shown,
                more
            ),
        };
        Some(view! { <p class="hint">{text}</p> })
    };
    let save = move || {
        busy.set(true);
        problem.set(None);
        let role = chosen.get_untracked();
        spawn_local(async move {
            let saved = writer.require_factor(role).await;
            busy.try_set(false);
            match saved {
                Ok(()) => {
                    required_from.try_set(role);
                }
                Err(found) if found.status == 401 => session.expired(),
                Err(found) => {
                    problem.try_set(Some(found));
                }
            }
        });
    };
    view! {
        <Show when=move || session.may(Role::Admin)>
            <section class="card" aria-labelledby="rules-head">
                <div class="card-head">
                    <h2 id="rules-head">{tr!("Two-factor authentication (2FA)")}</h2>
                </div>
                <div class="stack narrow">
                    <SelectField label=tr!("Required for") value=chosen choices=choices.clone() hint=tr!("Codes come from an authenticator app. This applies only to local users, not to LDAP users, OpenID Connect users or tokens.") />
                    {consequence}
                    {move || {
                        problem.get().map(|problem| {
                            view! { <Failure title=tr!("Could not save") problem /> }
                        })
                    }}
                    <Show when=move || is_changed.get()>
                        <div class="button-row start">
                            <Button look=Look::Primary text=tr!("Save") busy press=save />
                        </div>
                    </Show>
                </div>
            </section>
        </Show>
    }
}

//! The dialog that puts a password and an allow list in front of a path.

use ballast_model::{Cidr, Kind, Problem};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::json;

use super::Page;
use crate::components::{Button, Dialog, Failure, Look, SelectField, TextField, focus_first_fault};
use crate::document::edit_list;
use crate::i18n::{say, tr};
use crate::index::reference;
use crate::pasted::half_width;
use crate::site::edits::{self, PROTECTIONS};
use crate::writing::Writer;

/// What the user has entered.
#[derive(Clone, Copy)]
struct Input {
    path: RwSignal<String>,
    sources: RwSignal<String>,
    /// An existing credential set, or `None` for a new one with this user.
    set: RwSignal<Option<String>>,
    user: RwSignal<String>,
    password: RwSignal<String>,
}

impl Input {
    fn sources(self) -> Vec<String> {
        let text = half_width(&self.sources.read());
        text.split([',', ';', ' ', '\t']).filter(|it| !it.is_empty()).map(str::to_owned).collect()
    }

    /// The errors of the path, the allow list, the username and the password.
    fn errors(self) -> [Option<String>; 4] {
        let (sources, is_new) = (self.sources(), self.set.read().is_none());
        let (has_user, has_password) =
            (!self.user.read().trim().is_empty(), !self.password.read().is_empty());
        let invalid = sources.iter().find(|it| it.parse::<Cidr>().is_err());
        let is_empty = is_new && sources.is_empty() && !has_user && !has_password;
        let when = |is_wrong: bool, text: &str| is_wrong.then(|| text.to_owned());
        [
            when(!self.path.read().trim().starts_with('/'), tr!("Enter a path that starts with /"))
                .or(when(
                    edits::typed_prefix(&self.path.read()).is_none(),
                    tr!("Enter one plain path such as /admin, without *, ? or #"),
                )),
            invalid
                .map(|text| say!("{text} is not an IP address or a network", text))
                .or(when(is_empty, tr!("Enter addresses, a username and password, or both"))),
            when(is_new && has_password && !has_user, tr!("Enter a username")),
            when(is_new && has_user && !has_password, tr!("Enter a password")),
        ]
    }

    async fn save(self, page: Page, writer: Writer) -> Result<(), Problem> {
        let site = reference(Kind::Site, &page.name.get_value());
        let (path, sources) = (self.path.get_untracked(), untrack(|| self.sources()));
        let (mut set, mut created) = (self.set.get_untracked(), json!({}));
        if set.is_none() && !self.password.read_untracked().is_empty() {
            let user = json!({ "name": self.user.read_untracked().trim(), "password": self.password.get_untracked() });
            let document = page.editor.supporting(
                &site,
                Kind::CredentialSet,
                "users",
                json!({ "users": [user] }),
            );
            set = document["name"].as_str().map(str::to_owned);
            created[Kind::CredentialSet.field()] = json!([document]);
        }
        let prefix = edits::typed_prefix(&path).unwrap_or(path);
        let protection = edits::path_protection(&prefix, &sources, set.as_deref());
        let edit = |site: &mut _| {
            edit_list(site, PROTECTIONS, |list| {
                edits::insert(list, protection.clone());
            });
        };
        writer.edit_with_new(site, edit, &created).await
    }
}

/// The dialog, shown while `open` is true.
pub(super) fn dialog(page: Page, open: RwSignal<bool>) -> AnyView {
    let dismiss = Callback::new(move |()| open.set(false));
    view! {
        <Dialog title=tr!("Protect a path") open dismiss>
            {untrack(|| form(page, open))}
        </Dialog>
    }
    .into_any()
}

fn form(page: Page, open: RwSignal<bool>) -> AnyView {
    let [path, sources, user, password] = [(); 4].map(|()| RwSignal::new(String::new()));
    let input = Input { path, sources, set: RwSignal::new(None), user, password };
    let (is_tried, busy, problem) =
        (RwSignal::new(false), RwSignal::new(false), RwSignal::new(None));
    let error = move |at: usize| {
        Signal::derive(move || input.errors()[at].clone().filter(|_| is_tried.get()))
    };
    let writer = Writer::here();
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        is_tried.set(true);
        if untrack(|| input.errors()).iter().any(Option::is_some) || busy.get_untracked() {
            return focus_first_fault();
        }
        busy.set(true);
        spawn_local(async move {
            let saved = input.save(page, writer).await;
            busy.try_set(false);
            let is_saved = saved.is_ok();
            problem.try_set(saved.err());
            if is_saved {
                open.try_set(false);
            }
        });
    };
    let sets = page.live.index.read_untracked().names(Kind::CredentialSet);
    let choice = (!sets.is_empty()).then(|| {
        let existing =
            sets.into_iter().map(|name| (Some(name.clone()), say!("The users of {name}", name)));
        let choices: Vec<_> =
            [(None, tr!("A new user").to_owned())].into_iter().chain(existing).collect();
        view! { <SelectField label=tr!("Who can sign in") value=input.set choices /> }
    });
    view! {
        <form class="stack" novalidate=true on:submit=submit>
            <TextField label=tr!("Path") value=path placeholder="/admin" focus=true error=error(0)
                hint=tr!("Everything below it is protected too, in both upper and lower case.") />
            <TextField label=tr!("Allowed addresses") value=sources placeholder="192.0.2.0/24, 198.51.100.7" error=error(1)
                hint=tr!("Other clients get 403. Leave this empty to allow all addresses.") />
            {choice}
            <Show when=move || input.set.read().is_none()>
                <TextField label=tr!("Username") value=user error=error(2)
                    hint=tr!("Visitors must sign in with this username and password. Leave both empty to ask for no password.") />
                <TextField label=tr!("Password") value=password kind="password" autocomplete="new-password" error=error(3) />
            </Show>
            {move || problem.get().map(|problem| view! { <Failure title=tr!("Could not save") problem /> })}
            <div class="dialog-foot">
                <Button text=tr!("Cancel") press=move || open.set(false) />
                <Button look=Look::Primary text=tr!("Protect") submit=true busy />
            </div>
        </form>
    }
    .into_any()
}

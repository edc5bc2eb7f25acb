//! The dialog that sends a share of a site's clients to another pool.

use std::sync::Arc;

use ballast_model::Kind;
use leptos::prelude::*;
use serde_json::Value;

use super::Page;
use crate::components::TextField;
use crate::i18n::{say, tr};
use crate::pages::change::{ChangeDialog, Edit};
use crate::site::edits;

/// How many pools are offered at once. With more, the dialog has a filter.
const OFFERED_MAX_COUNT: usize = 6;
const PERCENT_DEFAULT: u64 = 10;

/// The dialog, shown while `open` is true.
pub(super) fn dialog(page: Page, open: RwSignal<bool>) -> AnyView {
    let [pool, percent, filter] = [(); 3].map(|()| RwSignal::new(String::new()));
    Effect::new(move |_| {
        if open.get() {
            let document = page.document.read_untracked();
            let (name, share) = edits::canary(&document).unwrap_or(("", PERCENT_DEFAULT));
            pool.set(if document["spec"]["pool"] == name { "" } else { name }.to_owned());
            percent.set(share.to_string());
        }
    });
    let share = Memo::new(move |_| {
        percent
            .read()
            .trim()
            .trim_end_matches('%')
            .trim()
            .parse::<u8>()
            .ok()
            .filter(|it| *it <= 100)
    });
    let edit: Edit = Arc::new(move |site: &mut Value| {
        let pool = pool.get();
        !pool.is_empty() && share.get().is_some_and(|share| edits::set_canary(site, &pool, share))
    });
    let main = Memo::new(move |_| {
        page.document.read()["spec"]["pool"].as_str().unwrap_or_default().to_owned()
    });
    let others = Memo::new(move |_| {
        let (mut names, main) = (page.live.index.read().names(Kind::Pool), main.get());
        names.retain(|name| *name != main);
        // A canary's pool is usually named after the main one.
        names.sort_by_key(|name| !name.starts_with(&main));
        names
    });
    let offered = move || {
        let (filter, chosen) = (filter.get().trim().to_lowercase(), pool.get());
        let mut names = others.get();
        names.retain(|name| name.contains(&filter));
        names.truncate(OFFERED_MAX_COUNT);
        names.extend(Some(chosen).filter(|it| !it.is_empty() && !names.contains(it)));
        names
    };
    let choice = move |name: String| {
        let (own, chosen) = (name.clone(), name.clone());
        view! {
            <label class="check">
                <input type="radio" name="canary-pool" prop:checked=move || pool.get() == own on:change=move |_| pool.set(chosen.clone()) />
                <span>{name}</span>
            </label>
        }
    };
    let error = Signal::derive(move || {
        share.get().is_none().then(|| tr!("Enter a whole number from 0 to 100").to_owned())
    });
    let is_blocked = Signal::derive(move || pool.read().is_empty() || share.get().is_none());
    let intro = move || {
        say!(
            "A share of the clients goes to another pool, and the rest stay on {pool}. Each client keeps its pool, and routes that name a pool are not affected. To roll back, turn off the route named canary.",
            pool = main.get()
        )
    };
    view! {
        <ChangeDialog kind=Kind::Site name=page.name.get_value() title=tr!("Canary release") open edit is_blocked>
            <p>{intro}</p>
            <Show when=move || edits::is_canary_off(&page.document.read())>
                <p><strong>{tr!("The canary is turned off. Saving turns it on again.")}</strong></p>
            </Show>
            <Show when=move || { others.read().len() > OFFERED_MAX_COUNT }>
                <TextField label=tr!("Filter pools") value=filter />
            </Show>
            <fieldset class="choices">
                <legend>{tr!("Pool with the new version")}</legend>
                <For each=offered key=String::clone children=choice />
                {move || others.read().is_empty().then(|| view! { <p class="hint">{tr!("There is no other pool. Create one under Pools first.")}</p> })}
            </fieldset>
            <TextField label=tr!("Share of clients (%)") value=percent numeric=true error />
        </ChangeDialog>
    }
    .into_any()
}

//! The scope of a user or token, which can be chosen by team.

use ballast_model::Kind;
use leptos::prelude::*;
use serde_json::{Value, json};

use super::fields::Place;
use crate::components::{Icon, Symbol, fresh_id};
use crate::i18n::{say, tr};
use crate::live::read_all;

/// The choice of a team, followed by `input`, the scope's own control.
pub(super) fn scope(Place { state, at, .. }: Place, input: AnyView) -> AnyView {
    let read = read_all(Kind::Team, false);
    // The name and the label of each team.
    let teams = Memo::new(move |_| {
        let teams = read.get().and_then(Result::ok).unwrap_or_default();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        Vec::from_iter(teams.iter().map(|it| (text(&it["name"]), text(&it["spec"]["label"]))))
    });
    let scope = Memo::new(move |_| state.read(at, |it| it.cloned()).filter(|it| *it != json!([])));
    let is_chosen = move |label: &str| scope.get() == Some(json!([label]));
    let is_custom =
        move || scope.read().is_some() && !teams.read().iter().any(|it| is_chosen(&it.1));
    let option = move |(name, label): (String, String)| {
        view! { <option value=label.clone() prop:selected=move || is_chosen(&label)>{name}</option> }
    };
    let choose = move |event| {
        let label = Some(event_target_value(&event)).filter(|it| !it.is_empty());
        state.write(at, label.map(|label| json!([label])));
    };
    let id = StoredValue::new(fresh_id());
    // A label on the account looks as if it limited the account.
    let mistake = move || {
        let labels = state.document.with(|it| it["labels"].clone());
        let is_labeled =
            |label: &str| label.split_once('=').is_some_and(|(key, value)| labels[key] == value);
        let (team, _) =
            teams.get().into_iter().find(|it| scope.read().is_none() && is_labeled(&it.1))?;
        let text = say!(
            "This account has the label of team {team}, but it can access all resources. To limit it, choose the team above.",
            team
        );
        Some(
            view! { <div class="notice warning" role="status"><Icon symbol=Symbol::Warning /><p>{text}</p></div> },
        )
    };
    view! {
        <Show when=move || !teams.read().is_empty()>
            <div class="field">
                <label for=id.get_value()>{tr!("Team")}</label>
                <select id=id.get_value() on:change=choose>
                    <option value="" prop:selected=move || scope.read().is_none()>{tr!("None: can access all resources")}</option>
                    <For each=move || teams.get() key=Clone::clone children=option />
                    <option disabled hidden=move || !is_custom() prop:selected=is_custom>{tr!("The labels below")}</option>
                </select>
            </div>
        </Show>
        {mistake}
        {input}
    }
    .into_any()
}

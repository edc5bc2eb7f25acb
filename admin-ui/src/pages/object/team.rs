//! A team's page: how much of its quotas it uses, and the accounts that belong to it.

use ballast_model::{Kind, Role};
use leptos::prelude::*;
use serde_json::Value;

use super::pair;
use crate::components::ObjectLink;
use crate::format;
use crate::i18n::{say, tr};
use crate::index::reference;
use crate::kind;
use crate::live::read_all;
use crate::session::Session;

pub(super) fn cards(name: String) -> AnyView {
    let teams = read_all(Kind::Team, true);
    let team = Memo::new(move |_| {
        let teams = teams.get().and_then(Result::ok).unwrap_or_default();
        teams.iter().find(|it| it["name"] == name).cloned().unwrap_or_default()
    });
    let usage = move |title, used: &str, quota: &str, shown: fn(u64) -> String| {
        let team = team.read();
        let used = shown(team["status"]["usage"][used].as_u64()?);
        let text = match team["spec"]["quotas"][quota].as_u64().map(shown) {
            Some(quota) => say!("{used} of {quota}", used, quota),
            None => say!("{used}, no quota", used),
        };
        Some(pair(title, text.into_any()))
    };
    let accounts = untrack(|| Session::here().may(Role::Admin)).then(|| {
        view! {
            <section class="card" aria-labelledby="team-accounts">
                <div class="card-head">
                    <div>
                        <h2 id="team-accounts">{tr!("Accounts")}</h2>
                        <p class="hint">{tr!("To add an account, choose this team when you create a user or a token. To hand over a site, give the team's label to the site and to its pools, monitors and certificates.")}</p>
                    </div>
                </div>
                <dl class="facts-list">{accounts(Kind::User, team)} {accounts(Kind::Token, team)}</dl>
            </section>
        }
    });
    view! {
        <section class="card" aria-labelledby="team-usage">
            <div class="card-head"><h2 id="team-usage">{tr!("Quota usage")}</h2></div>
            <dl class="facts-list">
                {move || usage(tr!("Sites"), "site_count", "site_max_count", format::count)}
                {move || usage(tr!("Listeners"), "listener_count", "listener_max_count", format::count)}
                {move || usage(tr!("Members"), "member_count", "member_max_count", format::count)}
                {move || usage(tr!("Script memory"), "script_memory_bytes", "script_memory_max_bytes", format::size)}
            </dl>
        </section>
        {accounts}
    }
    .into_any()
}

/// The users or tokens that have the team's label in their scope.
fn accounts(kind: Kind, team: Memo<Value>) -> AnyView {
    let all = read_all(kind, false);
    let links = move || {
        let (all, team) = (all.get()?.ok()?, team.read());
        let is_member = |it: &&Value| {
            it["spec"]["scope"].as_array().is_some_and(|it| it.contains(&team["spec"]["label"]))
        };
        let names = all.iter().filter(is_member).filter_map(|it| it["name"].as_str());
        let links: Vec<_> = names
            .map(|name| view! { <li><ObjectLink resource=reference(kind, name) /></li> })
            .collect();
        Some(match links.is_empty() {
            true => view! { <span class="quiet">{tr!("none")}</span> }.into_any(),
            false => view! { <ul class="objects">{links}</ul> }.into_any(),
        })
    };
    pair(kind::many(kind), links.into_any())
}

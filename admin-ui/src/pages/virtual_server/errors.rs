//! The error responses of rules, filters and members, counted by status and by what sent them.

use ballast_model::Role;
use ballast_model::requests::{LIMIT_MAX_COUNT, RequestSearch};
use ballast_model::spec::site;
use leptos::prelude::*;
use leptos::task::spawn_local;

use super::Site;
use crate::format;
use crate::i18n::tr;
use crate::virtual_server::answers::ResponseStats;
use crate::virtual_server::errors::{ErrorGroup, groups};

/// How many groups are shown.
const SHOWN_MAX_COUNT: usize = 8;

/// Renders the list, and reloads it whenever there are new errors. It needs the operator role.
pub(super) fn draw(site: Site, answers: Memo<ResponseStats>) -> AnyView {
    let count = Memo::new(move |_| match site.session.may(Role::Operator) {
        true => answers.with(|it| it.of_class("4xx") + it.of_class("5xx")),
        false => 0,
    });
    let (name, mut search) = (site.name.get_value(), RequestSearch::default());
    search.limit = LIMIT_MAX_COUNT;
    let words = match site::of_key(&name) {
        Some(site) => {
            search.filter.site = Some(site.to_owned());
            name
        }
        None => format!("virtual-server:{}", search.filter.virtual_server.insert(name)),
    };
    let found = RwSignal::new(Vec::new());
    Effect::new(move |_| {
        if count.get() == 0 {
            return found.set(Vec::new());
        }
        let (client, search) = (site.session.client(), search.clone());
        spawn_local(async move {
            // The linked page says why a search fails.
            if let Ok(recent) = client.recent_requests(&search).await {
                found.try_set(groups(&recent.items));
            }
        });
    });
    let url = StoredValue::new(format!("/requests?q={words}"));
    let line = move |ErrorGroup { status, source, count }| {
        view! {
            <li class="failure">
                <div><a href=format!("{}+{status}", url.read_value())><strong>{status}</strong> " " {source}</a></div>
                <span class="number">{format::count(count)}</span>
            </li>
        }
    };
    let title = tr!("Recent errors from rules and members");
    view! {
        <Show when=move || !found.read().is_empty()>
            <h3 class="answers-why">{title}</h3>
            <ul class="lines" aria-label=title>
                <For each=move || found.get().into_iter().take(SHOWN_MAX_COUNT) key=Clone::clone children=line />
            </ul>
        </Show>
        <Show when=move || { count.get() > 0 }>
            <p class="hint">
                <a class="answers-more" href=url.get_value()>{tr!("See which rule or member caused each error")}</a>
            </p>
        </Show>
    }
    .into_any()
}

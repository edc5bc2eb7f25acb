//! The Changes page: drafts, the change history, and rollback.

mod detail;
mod drafts;
mod items;
mod lines;
mod pending;
mod reader;
mod review;
mod times;

use ballast_model::{Kind, Role};
use leptos::prelude::*;
use leptos_router::components::A;

use super::name_page;
use crate::i18n::tr;
use crate::past::history_path;
use crate::session::Session;
use crate::writing::BulkChange;
use drafts::DraftsCard;

pub(crate) use detail::Change;
pub(crate) use lines::HistoryList;
pub(crate) use pending::PendingNotices;
pub(crate) use reader::{HistoryReader, Source};
pub(crate) use review::ReviewDialog;

/// The Changes page. Unconfirmed changes appear above it, as they do on every page.
#[component]
pub(crate) fn Changes() -> impl IntoView {
    name_page(tr!("Changes"));
    let reader = HistoryReader::new(Source::Changes);
    let wanted = RwSignal::new(None::<BulkChange>);
    let undo = undo(wanted);
    view! {
        <header class="page-head">
            <h1>{tr!("Changes")}</h1>
        </header>
        <DraftsCard wanted />
        <section class="card" aria-labelledby="past-head">
            <div class="card-head">
                <h2 id="past-head">{tr!("Activity")}</h2>
                <A href="/audit">{tr!("Audit trail")}</A>
            </div>
            <HistoryList reader undo />
        </section>
        <ReviewDialog wanted />
    }
}

/// The History tab of a resource's page.
pub(super) fn resource_history(kind: Kind, name: &str) -> AnyView {
    let resource = format!("{}/{name}", kind.plural());
    // On a resource's page, the URL's filter belongs to the list on the first tab.
    let search = RwSignal::new(String::new());
    let reader = HistoryReader::of(Source::Changes, Memo::new(move |_| resource.clone()), search);
    let wanted = RwSignal::new(None::<BulkChange>);
    let (undo, path) = (undo(wanted), history_path(kind, name));
    view! {
        <section class="card" aria-labelledby="past-head">
            <div class="card-head">
                <h2 id="past-head">{tr!("Activity")}</h2>
                <A href=path>{tr!("Open in Changes")}</A>
            </div>
            <HistoryList reader undo />
        </section>
        <ReviewDialog wanted />
    }
    .into_any()
}

/// Opens the review of an undo; `None` if the user's role does not allow one.
fn undo(wanted: RwSignal<Option<BulkChange>>) -> Option<Callback<u64>> {
    let open = move |change: u64| wanted.set(Some(BulkChange::Undo { change }));
    Session::here().may(Role::Editor).then(|| Callback::new(open))
}

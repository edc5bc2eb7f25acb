//! The details of one change, or the diff between any two changes, with undo and rollback.

use std::iter::once;

use ballast_client::{Client, ClientError, HistoryQuery};
use ballast_model::history::HistoryEntry;
use ballast_model::{PlanItem, Problem, ResourceRef, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::A;
use leptos_router::hooks::{use_navigate, use_params_map};

use super::items::Items;
use super::review::ReviewDialog;
use crate::components::{Button, Failure, Icon, Loading, SelectField, Symbol};
use crate::i18n::{say, tr};
use crate::live::clock;
use crate::pages::{NotFound, name_page};
use crate::past::{ChangeSelector, Line, What, who};
use crate::session::{Session, explain};
use crate::writing::BulkChange;

/// Number of recent changes offered for comparison.
const CHOICE_COUNT: u32 = 100;

/// The data that the page shows.
#[derive(Clone)]
struct ChangeData {
    about: ChangeSelector,
    /// The history entry, if the page shows a single change.
    entry: Option<HistoryEntry>,
    items: Vec<PlanItem>,
    /// The latest changes.
    others: Vec<HistoryEntry>,
}

/// The page of the change, or range of changes, named in the URL.
#[component]
pub(crate) fn Change() -> impl IntoView {
    let params = use_params_map();
    let about = Memo::new(move |_| {
        params.with(|params| ChangeSelector::read(&params.get("name").unwrap_or_default()))
    });
    move || match about.get() {
        Some(about) => view! { <Named about /> }.into_any(),
        None => view! { <NotFound /> }.into_any(),
    }
}

#[component]
fn Named(about: ChangeSelector) -> impl IntoView {
    let title = match about {
        ChangeSelector::Change(index) => say!("Change {index}", index),
        ChangeSelector::Between(from, Some(to)) => {
            say!("From change {from} to {to}", from, to)
        }
        ChangeSelector::Between(from, None) => {
            say!("From change {from} until now", from)
        }
    };
    name_page(&title);
    let session = Session::here();
    let found = RwSignal::new(None::<Result<ChangeData, Problem>>);
    let wanted = RwSignal::new(None::<BulkChange>);
    spawn_local(async move {
        match read(&session.client(), about).await {
            Err(error) if error.status() == Some(401) => session.expired(),
            read => {
                found.try_set(Some(read.map_err(|error| explain(&error))));
            }
        }
    });
    let content = move || match found.get() {
        None => view! { <Loading /> }.into_any(),
        Some(Err(problem)) => {
            view! { <Failure title=tr!("Could not load the change") problem /> }.into_any()
        }
        Some(Ok(found)) => view! { <Details found wanted /> }.into_any(),
    };
    let can_roll_back = move || {
        found.with(|found| match found {
            Some(Ok(ChangeData { entry: Some(entry), .. })) => {
                matches!(Line::of_change(entry).what, What::Done { can_roll_back: true, .. })
            }
            _ => false,
        })
    };
    let buttons = move || {
        let is_there = found.with(|found| matches!(found, Some(Ok(_))));
        (is_there && session.may(Role::Editor))
            .then(|| view! { <RollbackButtons about wanted undo=can_roll_back() /> })
    };
    view! {
        <p class="back">
            <A href="/changes">
                <Icon symbol=Symbol::Back />
                {tr!("All changes")}
            </A>
        </p>
        <header class="page-head">
            <h1>{title}</h1>
            {buttons}
        </header>
        {content}
        <ReviewDialog wanted />
    }
}

async fn read(client: &Client, about: ChangeSelector) -> Result<ChangeData, ClientError> {
    let mut query = HistoryQuery::default();
    query.limit = Some(CHOICE_COUNT);
    let others = client.history(&query).await?.items;
    let (entry, items) = match about {
        ChangeSelector::Change(index) => {
            let detail = client.change(index).await?;
            (Some(detail.entry), detail.items)
        }
        ChangeSelector::Between(from, to) => (None, client.diff(from, to).await?.items),
    };
    Ok(ChangeData { about, entry, items, others })
}

/// The Undo and Roll back buttons.
#[component]
fn RollbackButtons(
    about: ChangeSelector,
    wanted: RwSignal<Option<BulkChange>>,
    undo: bool,
) -> impl IntoView {
    let (ChangeSelector::Change(to) | ChangeSelector::Between(to, _)) = about;
    let undo = undo.then(|| {
        let press = move || wanted.set(Some(BulkChange::Undo { change: to }));
        view! { <Button symbol=Symbol::Undo text=tr!("Undo…") press /> }
    });
    let back = move || wanted.set(Some(BulkChange::Back { to, resources: Vec::new() }));
    let text = tr!("Roll back to this change…");
    let label = say!("{text} (to the state after change {to})", text, to);
    view! {
        <div class="button-row">
            {undo}
            <Button symbol=Symbol::Waiting text=tr!("Roll back to this change…") label press=back />
        </div>
    }
}

#[component]
fn Details(found: ChangeData, wanted: RwSignal<Option<BulkChange>>) -> impl IntoView {
    let ChangeData { about, entry, items, others } = found;
    // The state before a change is the state after the preceding index.
    let to = match about {
        ChangeSelector::Change(index) => index.saturating_sub(1),
        ChangeSelector::Between(from, _) => from,
    };
    let back = Session::here().may(Role::Editor).then(|| {
        Callback::new(move |resource: ResourceRef| {
            wanted.set(Some(BulkChange::Back { to, resources: vec![resource] }));
        })
    });
    view! {
        {entry.as_ref().map(facts)}
        <section class="card" aria-labelledby="differences-head">
            <div class="card-head">
                <h2 id="differences-head">{tr!("What changed")}</h2>
                <Compare about others />
            </div>
            <Items items back />
        </section>
    }
}

/// Who made a change, when and why.
fn facts(entry: &HistoryEntry) -> AnyView {
    let line = Line::of_change(entry);
    let told = [
        (tr!("User"), who(&line.actor)),
        (tr!("Time"), clock(line.at_ms)),
        (tr!("Action"), line.title()),
        (tr!("Comment"), line.note),
        (tr!("Source"), line.source),
        (tr!("Request ID"), entry.origin.request_id.clone()),
    ];
    let told = told.into_iter().filter(|(_, text)| !text.is_empty()).map(|(name, text)| {
        view! {
            <div>
                <dt>{name}</dt>
                <dd>{text}</dd>
            </div>
        }
    });
    view! {
        <section class="card" aria-label=tr!("Summary")>
            <dl class="facts-list">{told.collect_view()}</dl>
        </section>
    }
    .into_any()
}

/// Opens the diff between this change and a selected one.
#[component]
fn Compare(about: ChangeSelector, others: Vec<HistoryEntry>) -> impl IntoView {
    let (ChangeSelector::Change(from) | ChangeSelector::Between(from, _)) = about;
    let now = ChangeSelector::Between(from, None);
    let value = RwSignal::new(if about == ChangeSelector::Change(from) { now } else { about });
    let others = others.into_iter().filter(|other| other.index != from).map(|other| {
        let (index, actor, at) = (other.index, who(&other.origin.actor), clock(other.at_ms));
        (ChangeSelector::Between(from, Some(index)), format!("{index} · {actor} · {at}"))
    });
    let choices: Vec<_> = once((now, tr!("now").to_owned())).chain(others).collect();
    let navigate = StoredValue::new_local(use_navigate());
    let go = move || {
        let path = value.get_untracked().path();
        navigate.with_value(|navigate| navigate(&path, Default::default()));
    };
    view! {
        <div class="compare">
            <SelectField label=tr!("Compare with") value choices />
            <Button text=tr!("Compare") press=go />
        </div>
    }
}

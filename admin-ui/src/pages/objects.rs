//! The generic list page, for every kind of resource that has no dedicated one.

use std::sync::Arc;

use ballast_client::{Client, ClientError, ListQuery};
use ballast_model::{Kind, Problem};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::hooks::use_params_map;
use serde_json::Value;

use super::certificate::CertificateTable;
use super::object::{backup_schedule, fact};
use super::{NewButton, NotFound, deletions, name_page};
use crate::components::{Column, Empty, List, Loading, PageFailure, symbol_of};
use crate::editor::forms;
use crate::facts;
use crate::forms::{Field, Forms};
use crate::i18n::{say, tr};
use crate::index::Index;
use crate::kind;
use crate::list::{Cell, Row};
use crate::live::Live;
use crate::session::{Session, explain};
use crate::subscribe::subscribe;

/// Maximum number of columns besides Name and Used by.
const FACT_MAX_COUNT: usize = 3;

/// The list page of the kind named in the URL.
#[component]
pub(crate) fn Objects() -> impl IntoView {
    let params = use_params_map();
    let kind =
        Memo::new(move |_| params.with(|params| named(&params.get("kind").unwrap_or_default())));
    move || match kind.get() {
        Some(kind) => view! { <OfKind kind /> }.into_any(),
        None => view! { <NotFound /> }.into_any(),
    }
}

/// The kind with the given plural name, as it appears in URLs.
pub(super) fn named(plural: &str) -> Option<Kind> {
    Kind::ALL.iter().copied().find(|kind| kind.plural() == plural)
}

/// The form definitions, and all resources of the kind.
type Read = (&'static Forms, Arc<Vec<Value>>);

#[component]
fn OfKind(kind: Kind) -> impl IntoView {
    name_page(kind::many(kind));
    let (session, live) = (Session::here(), Live::here());
    let read = RwSignal::new(None::<Read>);
    let problem = RwSignal::new(None::<Problem>);
    // Issuing an ACME certificate advances the log, and may leave the resource index as it is.
    let log_index = Memo::new(move |_| {
        live.status.with(|it| it.as_ref().filter(|_| kind == Kind::Certificate).map(|it| it.index))
    });
    Effect::new(move |_| {
        // The index changes whenever any resource does.
        live.index.track();
        subscribe(log_index);
        let client = session.client();
        spawn_local(async move {
            match read_all(&client, kind).await {
                Ok(all) => {
                    problem.try_set(None);
                    read.try_set(Some(all));
                }
                Err(error) if error.status() == Some(401) => session.expired(),
                Err(error) => {
                    problem.try_set(Some(explain(&error)));
                }
            }
        });
    });
    let is_read = Memo::new(move |_| read.with(Option::is_some));
    let is_empty =
        Memo::new(move |_| read.with(|read| read.as_ref().is_some_and(|it| it.1.is_empty())));
    let failure = move || problem.get().map(|problem| view! { <PageFailure problem /> });
    // If a reload fails, keep the loaded list and its search.
    let content = move || {
        if !is_read.get() {
            return match problem.with(Option::is_none) {
                true => view! { <Loading /> }.into_any(),
                false => ().into_any(),
            };
        }
        if is_empty.get() {
            let one = kind::one(kind);
            let title = crate::format::spaced(&say!("None yet" @ "kind", one));
            return view! { <Empty symbol=symbol_of(kind) title hint=kind::purpose(kind) /> }
                .into_any();
        }
        if kind == Kind::Certificate {
            let documents = Signal::derive(move || read.get().map(|it| it.1).unwrap_or_default());
            return view! { <CertificateTable documents /> }.into_any();
        }
        view! { <ObjectTable kind read /> }.into_any()
    };
    view! {
        <header class="page-head">
            <h1>{kind::many(kind)}</h1>
            <NewButton kind />
        </header>
        <section class="card">{failure} {content}</section>
    }
}

async fn read_all(client: &Client, kind: Kind) -> Result<Read, ClientError> {
    let forms = forms(client).await?;
    let all = client.list_all_as::<Value>(kind, ListQuery::default()).await?;
    Ok((forms, Arc::new(all)))
}

#[component]
fn ObjectTable(kind: Kind, read: RwSignal<Option<Read>>) -> impl IntoView {
    let live = Live::here();
    let told = read.with_untracked(|read| read.as_ref().map(|read| read.0));
    let told = told.map(|forms| facts::fields(forms, kind)).unwrap_or_default();
    let told: Arc<[&'static Field]> = told.into_iter().take(FACT_MAX_COUNT).collect();
    let column = |title: &'static str| Column { title, class: "" };
    let mut columns: Vec<Column> = told.iter().map(|field| column(field.label.chosen())).collect();
    // Nothing uses a schedule.
    let is_schedule = kind == Kind::BackupSchedule;
    if is_schedule {
        columns.extend([tr!("Destination"), tr!("Latest backup")].map(column));
    } else {
        columns.push(column(tr!("Used by")));
    }
    let rows = Memo::new(move |_| {
        let rows = live.index.with(|index| {
            read.with(|read| {
                let (forms, all) = read.as_ref()?;
                let row = |document: &Value| {
                    let own = is_schedule.then(|| {
                        let now_ms = live.now_ms.get_untracked();
                        live.status.with(|it| backup_schedule::cells(document, it.as_ref(), now_ms))
                    });
                    row(forms, kind, &told, index, document, own)
                };
                Some(all.iter().map(row).collect::<Vec<_>>())
            })
        });
        Arc::new(rows.unwrap_or_default())
    });
    view! { <List caption=kind::many(kind) columns rows actions=deletions(kind) /> }
}

/// `own` replaces the cell Used by.
fn row(
    forms: &Forms,
    kind: Kind,
    told: &[&Field],
    index: &Index,
    document: &Value,
    own: Option<[Cell; 2]>,
) -> Row {
    let text = |name: &str| document.get(name).and_then(Value::as_str).unwrap_or_default();
    let spec = document.get("spec").unwrap_or(&Value::Null);
    let mut cells: Vec<Cell> = told
        .iter()
        .map(|field| {
            let value = spec.get(&field.name);
            let text = fact(forms, field, value);
            match value.and_then(Value::as_f64) {
                Some(number) => Cell::Number(number, text),
                None => Cell::Text(text),
            }
        })
        .collect();
    let name = text("name");
    let users = index.used_by(kind, name);
    match own {
        Some(own) => cells.extend(own),
        None => cells.push(Cell::Text(facts::listed(users.iter().map(|user| user.name.clone())))),
    }
    let labels = document.get("labels").map(Value::to_string).unwrap_or_default();
    let users: Vec<&str> = users.iter().map(|user| user.name.as_str()).collect();
    Row::new(name, kind::path(kind, name), text("description"), cells)
        .also_found_by(&labels)
        .also_found_by(&users.join("\n"))
}

//! The Import page: converts another load balancer's configuration, shows the report, and applies the result.

mod report;
mod sources;

use std::collections::BTreeMap;
use std::sync::Arc;

use ballast_client::{Method, Request};
use ballast_model::{Kind, Problem, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::A;
use serde::Deserialize;
use serde_json::{Value, json};

use super::changes::ReviewDialog;
use super::name_page;
use super::settings::save_as;
use crate::components::{
    Button, Empty, Failure, Icon, Loading, Look, SelectField, Symbol, TextField,
};
use crate::editor::Editor;
use crate::i18n::{self, say, tr};
use crate::live::Live;
use crate::session::{Session, explain};
use crate::writing::BulkChange;
use crate::{facts, kind};
use report::{Report, ReportCard};
use sources::{Source, Sources};

const PRODUCTS: [(&str, &str); 4] =
    [("haproxy", "HAProxy"), ("nginx", "nginx"), ("keepalived", "keepalived"), ("bigip", "BIG-IP")];

/// The response of the API.
#[derive(Clone, Deserialize)]
struct Imported {
    /// Absent while a file or variable that it needs is missing.
    configuration: Option<Value>,
    report: Report,
    yaml: String,
}

/// The page's state; cheap to copy.
#[derive(Clone, Copy)]
struct Form {
    session: Session,
    files: RwSignal<Vec<Source>>,
    product: RwSignal<Option<&'static str>>,
    prefix: RwSignal<String>,
    labels: RwSignal<String>,
    variables: RwSignal<Vec<(String, ArcRwSignal<String>)>>,
    /// Counts the requests, so that a late response is ignored.
    turn: StoredValue<u64>,
    busy: RwSignal<bool>,
    outcome: RwSignal<Option<Result<Imported, Problem>>>,
}

impl Form {
    fn request(self) -> Value {
        let labels = self.labels.get_untracked();
        let labels = labels.split([',', ' ']).filter(|it| !it.is_empty());
        let labels: BTreeMap<_, _> =
            labels.map(|it| it.split_once('=').unwrap_or((it, ""))).collect();
        let variables = self.variables.get_untracked();
        let variables = variables.iter().map(|(name, value)| (name, value.get_untracked()));
        let variables: BTreeMap<_, _> = variables.filter(|(_, value)| !value.is_empty()).collect();
        json!({
            "files": self.files.get_untracked(),
            "labels": labels,
            "language": i18n::import_language().tag(),
            "prefix": self.prefix.get_untracked().trim(),
            "product": self.product.get_untracked(),
            "variables": variables,
        })
    }

    fn convert(self) {
        self.turn.update_value(|turn| *turn += 1);
        let is_empty = self.files.with_untracked(Vec::is_empty);
        self.busy.set(!is_empty);
        if is_empty {
            self.variables.set(Vec::new());
            return self.outcome.set(None);
        }
        let (turn, body) = (self.turn.get_value(), self.request());
        spawn_local(async move {
            let call = async {
                let request = Request::api(Method::POST, ["import"]).json(&body)?;
                self.session.client().send(&request).await?.json::<Imported>()
            };
            let result = call.await;
            if self.turn.try_get_value() != Some(turn) {
                return;
            }
            self.busy.set(false);
            match result {
                Ok(imported) => {
                    self.ask_for(&imported.report.missing_variables);
                    self.outcome.set(Some(Ok(imported)));
                }
                Err(error) if error.status() == Some(401) => self.session.expired(),
                Err(error) => self.outcome.set(Some(Err(explain(&error)))),
            }
        });
    }

    fn ask_for(self, names: &[String]) {
        for name in names {
            if self.variables.with_untracked(|all| all.iter().all(|(known, _)| known != name)) {
                self.variables.update(|all| all.push((name.clone(), ArcRwSignal::default())));
            }
        }
    }
}

/// The link to this page, for users who can create virtual servers.
#[component]
pub(crate) fn ImportLink() -> impl IntoView {
    let editor = Editor::here();
    view! {
        <Show when=move || editor.may_write(Kind::VirtualServer)>
            <A href="/import" attr:class="button">{tr!("Import")}</A>
        </Show>
    }
}

/// The page.
#[component]
pub(crate) fn Import() -> impl IntoView {
    let session = Session::here();
    name_page(tr!("Import"));
    let form = Form {
        session,
        files: RwSignal::default(),
        product: RwSignal::default(),
        prefix: RwSignal::default(),
        labels: RwSignal::default(),
        variables: RwSignal::default(),
        turn: StoredValue::new(0),
        busy: RwSignal::new(false),
        outcome: RwSignal::new(None),
    };
    Effect::new(move |_| {
        form.files.track();
        form.product.track();
        form.convert();
    });
    let wanted = RwSignal::new(None::<BulkChange>);
    let outcome = move || match form.outcome.get() {
        None => form.busy.get().then(|| view! { <Loading /> }).into_any(),
        Some(Err(problem)) => {
            view! { <Failure title=tr!("Could not convert the files") problem /> }.into_any()
        }
        Some(Ok(imported)) => result(imported, form, wanted),
    };
    let is_editor = Memo::new(move |_| session.may(Role::Editor));
    let content = move || {
        match is_editor.get() {
        true => view! {
            <section class="card stack">
                <p class="quiet">{tr!("Convert an HAProxy, nginx, keepalived or BIG-IP configuration. Nothing changes until you review and apply the result.")}</p>
                <Sources files=form.files />
                {options(form)}
            </section>
            {outcome}
            <ReviewDialog wanted />
        }
        .into_any(),
        false => view! { <Empty symbol=Symbol::Users title=tr!("This page requires the editor role") /> }.into_any(),
    }
    };
    view! {
        <header class="page-head">
            <h1>{tr!("Import")}</h1>
        </header>
        {content}
    }
}

fn options(form: Form) -> AnyView {
    let mut choices = vec![(None, tr!("Detect automatically"))];
    choices.extend(PRODUCTS.map(|(name, title)| (Some(name), title)));
    let variables = move || {
        let fields = form.variables.get().into_iter();
        let fields: Vec<_> =
            fields.map(|(label, value)| view! { <TextField label value=value.into() /> }).collect();
        (!fields.is_empty()).then(|| {
            view! {
                <h2>{tr!("Environment variables")}</h2>
                <div class="import-fields">{fields}</div>
            }
        })
    };
    let submit = move |event: leptos::ev::SubmitEvent| {
        event.prevent_default();
        form.convert();
    };
    view! {
        <form class="stack" on:submit=submit on:change=move |_| form.convert()>
            <div class="import-fields">
                <SelectField label=tr!("Product") value=form.product choices />
                <TextField label=tr!("Name prefix") value=form.prefix hint=tr!("Keeps the new names apart from existing ones.") />
                <TextField label=tr!("Labels") value=form.labels hint=tr!("Added to every resource, such as team=shop.") />
            </div>
            {variables}
            <Show when=move || form.files.with(|files| !files.is_empty())>
                <div class="button-row start">
                    <Button text=tr!("Convert again") submit=true busy=form.busy />
                </div>
            </Show>
        </form>
    }
    .into_any()
}

fn result(imported: Imported, form: Form, wanted: RwSignal<Option<BulkChange>>) -> AnyView {
    let Imported { configuration, report, yaml } = imported;
    let is_complete = configuration.is_some();
    let configuration = configuration.map(Arc::new);
    let (live, imported) = (Live::here(), configuration.clone());
    let replaced = move || {
        let (index, imported) = (live.index.read(), imported.clone()?);
        let names = Kind::ALL.iter().flat_map(|&kind| {
            let resources = imported[kind.field()].as_array().into_iter().flatten();
            resources.filter_map(move |it| Some((kind, it["name"].as_str()?)))
        });
        let taken: Vec<_> = names
            .filter(|(kind, name)| index.find(*kind, name).is_some())
            .map(|(kind, name)| kind::title(kind, name))
            .collect();
        let text = say!(
            "Applying this replaces existing resources, also for the sites that use them: {names}. To keep them, enter a name prefix.",
            names = facts::listed(taken.iter().cloned())
        );
        (!taken.is_empty()).then(|| view! { <div class="notice warning" role="status"><Icon symbol=Symbol::Warning /><p>{text}</p></div> })
    };
    let review = move || wanted.set(configuration.clone().map(BulkChange::Declaration));
    let file = yaml.clone();
    let download = move || save_as("ballast.yaml", file.as_bytes());
    let disabled = Signal::derive(move || !is_complete || form.busy.get());
    view! {
        <ReportCard report />
        <section class="card stack">
            <h2>{tr!("Converted configuration")}</h2>
            <details class="fold">
                <summary>{tr!("Show YAML")}</summary>
                <pre class="import-text" tabindex="0">{yaml}</pre>
            </details>
            <p class="quiet">{if is_complete { tr!("After you apply it, check the members on the overview and try some requests before you move any traffic.") } else { tr!("To apply the result, add the missing certificates and variables.") }}</p>
            {replaced}
            <div class="button-row start">
                <Button look=Look::Primary text=tr!("Review changes…") press=review disabled />
                <Button text=tr!("Download YAML") press=download />
            </div>
        </section>
    }
    .into_any()
}

//! The Settings page: backup and restore, configuration import and export, and the support bundle.

mod backup;
mod files;
mod restore;

use std::sync::Arc;

use ballast_client::{ClientError, ExportOptions};
use ballast_model::{Message, Problem, Role, json};
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::Value;

use super::changes::ReviewDialog;
use super::name_page;
use crate::components::{Button, Empty, Failure, Symbol};
use crate::i18n::{say, tr, translated};
use crate::session::{Session, explain};
use crate::writing::BulkChange;
use backup::BackupCard;
pub(super) use files::save_as;
use files::{FileField, FileInput, content_of};
use restore::RestoreCard;

/// The state of a download of a file that a node generates. Cheap to copy.
#[derive(Clone, Copy)]
pub(super) struct Download {
    session: Session,
    busy: RwSignal<bool>,
    problem: RwSignal<Option<Problem>>,
}

impl Download {
    pub(super) fn new() -> Self {
        let (busy, problem) = (RwSignal::new(false), RwSignal::new(None));
        Self { session: Session::here(), busy, problem }
    }

    /// Saves the response of `call` as the file `name`. Does nothing if a download is already in progress.
    pub(super) fn run(
        self,
        name: String,
        call: impl Future<Output = Result<Vec<u8>, ClientError>> + 'static,
    ) {
        if self.busy.get_untracked() {
            return;
        }
        self.busy.set(true);
        self.problem.set(None);
        spawn_local(async move {
            let made = call.await;
            self.busy.try_set(false);
            match made {
                Ok(content) => save_as(&name, &content),
                Err(error) if error.status() == Some(401) => self.session.expired(),
                Err(error) => {
                    self.problem.try_set(Some(explain(&error)));
                }
            }
        });
    }

    pub(super) fn failure(self) -> impl Fn() -> Option<AnyView> + Copy + Send + 'static {
        move || {
            let (title, problem) = (tr!("Download failed"), self.problem.get()?);
            Some(view! { <Failure title problem /> }.into_any())
        }
    }
}

/// The Settings page.
#[component]
pub(crate) fn Settings() -> impl IntoView {
    let session = Session::here();
    name_page(tr!("Settings"));
    let is_admin = Memo::new(move |_| session.may(Role::Admin));
    let wanted = RwSignal::new(None::<BulkChange>);
    let content = move || {
        match is_admin.get() {
        true => view! {
            <BackupCard />
            <div class="columns">
                <RestoreCard wanted />
                <ImportExportCard wanted />
            </div>
            <SupportCard />
            <ReviewDialog wanted />
        }
        .into_any(),
        false => view! { <Empty symbol=Symbol::Users title=tr!("This page requires the administrator role") /> }.into_any(),
    }
    };
    view! {
        <header class="page-head">
            <h1>{tr!("Settings")}</h1>
        </header>
        {content}
    }
}

/// A card with a heading.
fn card(id: &'static str, title: &'static str, content: AnyView) -> AnyView {
    view! {
        <section class="card" aria-labelledby=id>
            <div class="card-head">
                <h2 id=id>{title}</h2>
            </div>
            <div class="stack">{content}</div>
        </section>
    }
    .into_any()
}

/// Exports the configuration as a file, and imports one after a preview of its changes.
#[component]
fn ImportExportCard(wanted: RwSignal<Option<BulkChange>>) -> impl IntoView {
    let download = Download::new();
    let export = move || {
        let client = download.session.client();
        let call = async move {
            let mut options = ExportOptions::default();
            options.without_defaults = true;
            let document = client.export_with(&options).await?;
            Ok::<_, ClientError>(json::references::escape(format!("{document:#}\n")).into_bytes())
        };
        download.run("ballast.json".to_owned(), call);
    };
    let (input, fault) = (FileInput::new(), RwSignal::new(None::<String>));
    let import = move || {
        spawn_local(async move {
            match content_of(input).await.and_then(|content| read(&content)) {
                Ok(declaration) => {
                    wanted.try_set(Some(BulkChange::Declaration(Arc::new(declaration))));
                }
                Err(why) => {
                    fault.try_set(Some(why));
                }
            }
        });
    };
    let content = view! {
        <p class="quiet">{tr!("The export is a single file without secrets. Keep it in Git, import it into another cluster, or use it with ballastctl apply.")}</p>
        {download.failure()}
        <div class="button-row start">
            <Button symbol=Symbol::ArrowDown text=tr!("Export configuration") busy=download.busy press=export />
        </div>
        <FileField label=tr!("Configuration file (JSON)") hint=tr!("Only the resources in the file are changed.") input error=fault />
        <div class="button-row start">
            <Button text=tr!("Preview changes…") press=import />
        </div>
    };
    card("whole-head", tr!("Import and export"), content.into_any())
}

/// Parses a JSON configuration file. The error is a message for the user.
fn read(content: &[u8]) -> Result<Value, String> {
    let read = json::decode_keyed(content).and_then(|text| json::parse_keyed(&text));
    read.map_err(|error| {
        let error = Message::from(error);
        let why = translated(error.key.as_deref()).unwrap_or(error.text);
        say!("Invalid JSON at {why}. For YAML, use ballastctl apply -f", why)
    })
}

#[component]
fn SupportCard() -> impl IntoView {
    let download = Download::new();
    let save = move || {
        let client = download.session.client();
        let call = async move { client.support_bundle().await };
        download.run("ballast-support.tar.gz".to_owned(), call);
    };
    let content = view! {
        <p class="quiet">{tr!("The bundle contains the status, versions, metrics, events and logs of all nodes, and the configuration without secrets. Names and addresses are not redacted.")}</p>
        {download.failure()}
        <div class="button-row start">
            <Button symbol=Symbol::ArrowDown text=tr!("Download support bundle") busy=download.busy press=save />
        </div>
    };
    card("support-head", tr!("Support"), content.into_any())
}

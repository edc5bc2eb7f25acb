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
use crate::i18n::{say, translated, words};
use crate::session::{Session, explain};
use crate::writing::BulkChange;
use backup::BackupCard;
pub(super) use files::save_as;
use files::{FileField, FileInput, content_of};
use restore::RestoreCard;

words! {
    /// UI strings of the page.
    Words {
        bundle: "Download support bundle", "下载支持包";
        bundle_hint: "The bundle contains the status, versions, metrics, events and logs of all nodes, and the configuration without secrets. Names and addresses are not redacted.", "支持包包含所有节点的状态、版本、指标、事件和日志，以及不含机密的配置。名称和地址不会脱敏。";
        bundle_title: "Support", "技术支持";
        export: "Export configuration", "导出配置";
        export_hint: "The export is a single file without secrets. Keep it in Git, import it into another cluster, or use it with ballastctl apply.", "导出为不含机密的单个文件，可存入 Git、导入其他集群，或用于 ballastctl apply。";
        file: "Configuration file (JSON)", "配置文件（JSON）";
        file_hint: "Only the resources in the file are changed.", "只会更改文件中包含的资源。";
        import: "Preview changes…", "预览更改…";
        not_for_you: "This page requires the administrator role", "此页面需要管理员角色";
        not_saved: "Download failed", "下载失败";
        title: "Settings", "设置";
        whole_title: "Import and export", "导入与导出";
    }
}

/// The state of a download of a file that a node generates. Cheap to copy.
#[derive(Clone, Copy)]
struct Download {
    session: Session,
    busy: RwSignal<bool>,
    problem: RwSignal<Option<Problem>>,
}

impl Download {
    fn new() -> Self {
        let (busy, problem) = (RwSignal::new(false), RwSignal::new(None));
        Self { session: Session::here(), busy, problem }
    }

    /// Saves the response of `call` as the file `name`. Does nothing if a download is already in progress.
    fn run(self, name: String, call: impl Future<Output = Result<Vec<u8>, ClientError>> + 'static) {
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

    fn failure(self) -> impl Fn() -> Option<AnyView> + Copy + Send + 'static {
        move || {
            let (title, problem) = (Words::chosen().not_saved, self.problem.get()?);
            Some(view! { <Failure title problem /> }.into_any())
        }
    }
}

/// The Settings page.
#[component]
pub(crate) fn Settings() -> impl IntoView {
    let (words, session) = (Words::chosen(), Session::here());
    name_page(words.title);
    let is_admin = Memo::new(move |_| session.may(Role::Admin));
    let wanted = RwSignal::new(None::<BulkChange>);
    let content = move || match is_admin.get() {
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
        false => view! { <Empty symbol=Symbol::Users title=words.not_for_you /> }.into_any(),
    };
    view! {
        <header class="page-head">
            <h1>{words.title}</h1>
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
    let (words, download) = (Words::chosen(), Download::new());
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
        <p class="quiet">{words.export_hint}</p>
        {download.failure()}
        <div class="button-row start">
            <Button symbol=Symbol::ArrowDown text=words.export busy=download.busy press=export />
        </div>
        <FileField label=words.file hint=words.file_hint input error=fault />
        <div class="button-row start">
            <Button text=words.import press=import />
        </div>
    };
    card("whole-head", words.whole_title, content.into_any())
}

/// Parses a JSON configuration file. The error is a message for the user.
fn read(content: &[u8]) -> Result<Value, String> {
    let read = json::decode_keyed(content).and_then(|text| json::parse_keyed(&text));
    read.map_err(|error| {
        let error = Message::from(error);
        let why = translated(error.key.as_deref()).unwrap_or(error.text);
        say!(
            "Invalid JSON at {why}. For YAML, use ballastctl apply -f",
            "不是有效的 JSON：{why}。YAML 文件请使用 ballastctl apply -f"
        )
    })
}

#[component]
fn SupportCard() -> impl IntoView {
    let (words, download) = (Words::chosen(), Download::new());
    let save = move || {
        let client = download.session.client();
        let call = async move { client.support_bundle().await };
        download.run("ballast-support.tar.gz".to_owned(), call);
    };
    let content = view! {
        <p class="quiet">{words.bundle_hint}</p>
        {download.failure()}
        <div class="button-row start">
            <Button symbol=Symbol::ArrowDown text=words.bundle busy=download.busy press=save />
        </div>
    };
    card("support-head", words.bundle_title, content.into_any())
}

//! The shared editor for all resource kinds. Every page creates, edits, duplicates and deletes resources through it.
//!
//! Its dialogs belong to the application shell, so navigating to another page does not lose any input.

mod claims;
mod code;
mod conflicts;
mod delete_dialog;
mod dialog;
mod entry;
mod fields;
mod inputs;
mod lists;
mod policy;
mod rule_files;
mod rule_form;
mod rule_table;
mod scope;
mod script_test;
mod settings;
mod state;

use std::sync::OnceLock;

use ballast_client::{Client, ClientError, Method, Request};
use ballast_model::spec::scope::SHARED_LABEL;
use ballast_model::{Kind, Problem, ResourceRef};
use leptos::prelude::*;
use serde_json::{Value, json};

use crate::document::{copied, initial_document, remove_incident_state};
use crate::drafts::{Drafts, ResourceDraft};
use crate::forms::Forms;
use crate::i18n::say;
use crate::index::reference;
use crate::kind;
use crate::live::Live;
use crate::session::{Session, explain};
use crate::site::unused_name;
use state::FormState;

pub(crate) use dialog::{EditorDialogs, Form};
pub(crate) use entry::Entry;
pub(crate) use policy::PolicyRules;
pub(crate) use rule_table::spans;
pub(crate) use settings::settings_tab;

/// How much of its owner's name a supporting resource gets.
const SUPPORTING_STEM_MAX_CHARS: usize = 44;

/// The handle through which pages open the editor. Cheap to copy.
#[derive(Clone, Copy)]
pub(crate) struct Editor {
    session: Session,
    live: Live,
    drafts: Drafts,
    opened: RwSignal<Option<FormRequest>>,
    /// The form that is currently open.
    form: StoredValue<Option<FormState>>,
    /// Whether the dialog that asks about discarding changes is open.
    is_leaving: RwSignal<bool>,
    deleting: RwSignal<Option<(Kind, Vec<String>)>>,
    /// The name and secret of a new token. The secret cannot be retrieved later.
    secret: RwSignal<Option<(String, String)>>,
    /// The editor that opens on top of this one, to create a resource that the form refers to.
    related: StoredValue<Option<Editor>>,
    /// Whether its form is part of a page, and so stays open after saving.
    is_inline: bool,
    /// Called before a resource is opened, so that a form on the page can hand its edits over.
    before_edit: StoredValue<Option<Callback<ResourceRef>>>,
}

/// Describes the form to open.
#[derive(Clone)]
pub(crate) struct FormRequest {
    kind: Kind,
    title: String,
    origin: Origin,
    editor: Editor,
    /// Receives the name of the resource once it is saved.
    created: Option<Callback<String>>,
    /// The only list entry that the form shows. Without it, the form shows the whole resource.
    entry: Option<Entry>,
}

#[derive(Clone)]
enum Content {
    Loading,
    Failed(Problem),
    Ready(Subject),
}

/// A document to edit.
#[derive(Clone)]
struct Subject {
    forms: &'static Forms,
    document: Value,
    /// The version that `document` is based on. The two differ only for a draft.
    base: Value,
    /// The revision of `base`, or `None` for a new resource.
    revision: Option<u64>,
    /// The draft that is being edited, if any.
    draft: Option<ResourceRef>,
}

/// Where the editor's initial document comes from.
#[derive(Clone)]
enum Origin {
    /// The template for a new resource.
    Blank,
    /// A new resource without the template's initial entries.
    Empty,
    /// The template, with a name and the labels of the resource that will refer to it.
    Related {
        name: String,
        labels: Value,
    },
    Copy(String),
    There(String),
}

impl FormRequest {
    fn new(editor: Editor, kind: Kind, title: String, origin: Origin) -> Self {
        Self { kind, title, origin, editor, created: None, entry: None }
    }
}

impl Editor {
    /// Creates an editor with no open form.
    pub(crate) fn new() -> Self {
        Self::below(Some(Self::below(None)))
    }

    fn below(related: Option<Self>) -> Self {
        Self {
            session: Session::here(),
            live: Live::here(),
            drafts: Drafts::here(),
            opened: RwSignal::new(None),
            form: StoredValue::new(None),
            is_leaving: RwSignal::new(false),
            deleting: RwSignal::new(None),
            secret: RwSignal::new(None),
            related: StoredValue::new(related),
            is_inline: false,
            before_edit: StoredValue::new(None),
        }
    }

    /// The editor from the page's context.
    pub(crate) fn here() -> Self {
        expect_context()
    }

    /// Whether the user may create, change and delete resources of that kind.
    pub(crate) fn may_write(self, kind: Kind) -> bool {
        self.session.may(kind::writer(kind))
            && (kind.is_for_teams() || self.live.scope.read().is_unlimited())
    }

    /// Whether the user may change or delete that resource. A scoped account can see shared resources but not change them.
    pub(crate) fn may_change(self, kind: Kind, name: &str) -> bool {
        let is_in_scope = self.live.index.with(|index| {
            let item = index.find(kind, name);
            item.is_none_or(|item| self.live.scope.with(|scope| scope.owns(&item.labels)))
        });
        self.may_write(kind) && is_in_scope
    }

    /// Opens the form for a new resource.
    pub(crate) fn create(self, kind: Kind) {
        self.open(kind, kind::new_text(kind), Origin::Blank);
    }

    /// Opens the form for a new resource, and passes its name to `created` once it is saved.
    pub(crate) fn create_then(self, kind: Kind, created: Callback<String>) {
        let request = FormRequest::new(self, kind, kind::new_text(kind), Origin::Blank);
        self.opened.set(Some(FormRequest { created: Some(created), ..request }));
    }

    /// Creates a resource with an empty spec, such as a pool without members.
    pub(crate) fn create_empty(self, kind: Kind) {
        self.open(kind, kind::new_text(kind), Origin::Empty);
    }

    /// Opens the form for an existing resource.
    pub(crate) fn edit(self, kind: Kind, name: &str) {
        if let Some(before_edit) = self.before_edit.get_value() {
            before_edit.try_run(reference(kind, name));
        }
        let title = kind::title(kind, name);
        self.open(
            kind,
            crate::format::spaced(&say!("Edit {title}", title)),
            Origin::There(name.to_owned()),
        );
    }

    /// Opens the form for a new resource, prefilled from an existing one.
    pub(crate) fn duplicate(self, kind: Kind, name: &str) {
        self.open(kind, kind::new_text(kind), Origin::Copy(name.to_owned()));
    }

    /// Deletes resources after asking for confirmation.
    pub(crate) fn delete(self, kind: Kind, names: Vec<String>) {
        self.deleting.set(Some((kind, names)));
    }

    fn open(self, kind: Kind, title: String, origin: Origin) {
        self.opened.set(Some(FormRequest::new(self, kind, title, origin)));
    }

    /// Opens the form for one entry of a resource's list, such as a route or a member.
    pub(crate) fn edit_entry(self, kind: Kind, name: &str, title: String, entry: Entry) {
        let request = FormRequest::new(self, kind, title, Origin::There(name.to_owned()));
        self.opened.set(Some(FormRequest { entry: Some(entry), ..request }));
    }

    /// The document of a new resource that supports `owner`. It has the owner's labels, and an unused name.
    pub(crate) fn supporting(
        self,
        owner: &ResourceRef,
        kind: Kind,
        suffix: &str,
        spec: Value,
    ) -> Value {
        let index = self.live.index.read_untracked();
        let stem: String = owner.name.chars().take(SUPPORTING_STEM_MAX_CHARS).collect();
        let name =
            unused_name(&format!("{stem}-{suffix}"), |name| index.find(kind, name).is_some());
        let labels = json!(index.find(owner.kind, &owner.name).map(|it| &it.labels));
        self.labeled(kind, json!({ "name": name, "spec": spec }), labels)
    }

    /// Creates a resource in a second dialog, leaving the current form as it is.
    fn create_related(self, kind: Kind, name: String, labels: Value, created: Callback<String>) {
        let Some(editor) = self.related.get_value() else { return };
        let (title, origin) = (kind::new_text(kind), Origin::Related { name, labels });
        let request = FormRequest::new(editor, kind, title, origin);
        editor.opened.set(Some(FormRequest { created: Some(created), ..request }));
    }

    /// Loads the document for the form.
    async fn content(self, kind: Kind, origin: Origin) -> Content {
        match self.read(kind, origin).await {
            Ok(subject) => Content::Ready(subject),
            Err(error) => {
                if error.status() == Some(401) {
                    self.session.expired();
                }
                Content::Failed(explain(&error))
            }
        }
    }

    async fn read(self, kind: Kind, origin: Origin) -> Result<Subject, ClientError> {
        let client = self.session.client();
        let forms = forms(&client).await?;
        let (document, revision) = match origin {
            Origin::Blank => {
                let taken = self.live.declared.with_untracked(|declared| {
                    let groups = declared.iter().flat_map(|declared| &declared.traffic_groups);
                    groups.map(|group| group.spec.virtual_router_id).collect::<Vec<_>>()
                });
                (self.labeled(kind, initial_document(kind, &taken), Value::Null), None)
            }
            Origin::Empty => {
                (self.labeled(kind, json!({ "name": "", "spec": {} }), Value::Null), None)
            }
            Origin::Related { name, labels } => {
                let mut document = initial_document(kind, &[]);
                document["name"] = Value::from(name);
                (self.labeled(kind, document, labels), None)
            }
            Origin::Copy(name) => {
                let mut document = copied(&client.get_value(kind, &name).await?);
                remove_incident_state(kind, &mut document);
                (document, None)
            }
            Origin::There(name) => {
                let resource = reference(kind, &name);
                if let Some(drafted) = self.drafts.find(&resource) {
                    let ResourceDraft { document, base, revision } = drafted;
                    return Ok(Subject { forms, document, base, revision, draft: Some(resource) });
                }
                let document = client.get_value(kind, &name).await?;
                let revision = document.get("revision").and_then(Value::as_u64);
                (document, revision)
            }
        };
        Ok(Subject { forms, base: document.clone(), document, revision, draft: None })
    }

    /// Gives a new resource `labels`, except `shared` and a controller's, or else the only label of the account's scope.
    fn labeled(self, kind: Kind, mut document: Value, mut labels: Value) -> Value {
        if let Some(labels) = labels.as_object_mut() {
            labels.retain(|key, _| key != SHARED_LABEL && !key.starts_with("ballast.lb/"));
        }
        let scope = self.live.scope.try_get_untracked().unwrap_or_default();
        if labels.as_object().is_some_and(|labels| !labels.is_empty()) {
            document["labels"] = labels;
        } else if let [only] = scope.selectors()
            && let Some((key, value)) = only.to_string().split_once('=')
            && kind.is_declarable()
        {
            document["labels"] = json!({ key: value });
        }
        document
    }

    /// Closes the form, asking first if there are unsaved changes.
    fn leave(self) {
        let form = self.form.get_value();
        if form.is_some_and(|form| untrack(|| form.is_changed())) {
            self.is_leaving.set(true);
        } else {
            self.opened.set(None);
        }
    }

    /// Handles a successful save. `is_open` is whether the form is still open.
    fn saved(self, written: &Value, is_open: bool) {
        let text = |name: &str| written.get(name).and_then(Value::as_str).map(str::to_owned);
        if let (Some(name), Some(secret)) = (text("name"), text("secret")) {
            self.secret.try_set(Some((name, secret)));
        }
        if is_open {
            let created = self.opened.try_get_untracked().flatten().and_then(|it| it.created);
            if let (Some(created), Some(name)) = (created, text("name")) {
                created.try_run(name);
            }
            self.is_leaving.try_set(false);
            self.opened.try_set(None);
        }
    }
}

/// The form definitions. They are fetched when the first form opens, and then cached.
pub(crate) async fn forms(client: &Client) -> Result<&'static Forms, ClientError> {
    static FORMS: OnceLock<Forms> = OnceLock::new();
    if let Some(forms) = FORMS.get() {
        return Ok(forms);
    }
    let openapi = client.openapi().await?;
    let notes = client.send(&Request::at(Method::GET, ["assets", "fields.txt"])).await?;
    let notes = String::from_utf8_lossy(&notes.body);
    Ok(FORMS.get_or_init(|| Forms::read(&openapi, &notes)))
}

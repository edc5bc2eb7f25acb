//! The one editor of all kinds: whatever page asks, resources are made, changed, copied and deleted here.
//!
//! Its dialogs are part of the frame: going to another page loses nothing that was typed.

mod claims;
mod code;
mod conflicts;
mod deleting;
mod dialog;
mod fields;
mod inputs;
mod lists;
mod policy;
mod rule_files;
mod rule_form;
mod rule_table;
mod script_test;
mod state;

use std::sync::OnceLock;

use ballast_client::{Client, ClientError, Method, Request};
use ballast_model::spec::scope::SHARED_LABEL;
use ballast_model::{Kind, Problem, ResourceRef};
use leptos::prelude::*;
use serde_json::{Value, json};

use crate::document::{begun, copied};
use crate::drafts::{Drafted, Drafts};
use crate::forms::Forms;
use crate::i18n::say;
use crate::index::reference;
use crate::kind;
use crate::live::Live;
use crate::session::{Session, explain};
use state::FormState;

pub(crate) use dialog::{EditorDialogs, Form};
pub(crate) use policy::PolicyRules;

/// What pages call; cheap to copy.
#[derive(Clone, Copy)]
pub(crate) struct Editor {
    session: Session,
    live: Live,
    drafts: Drafts,
    opened: RwSignal<Option<Opened>>,
    /// The form that is on the screen.
    form: StoredValue<Option<FormState>>,
    /// Whether its author is asked what is to become of what was typed.
    is_leaving: RwSignal<bool>,
    deleting: RwSignal<Option<(Kind, Vec<String>)>>,
    /// A new token's name and secret, which nobody can read again.
    secret: RwSignal<Option<(String, String)>>,
    /// The editor that opens on top of this one, to create a resource that the form refers to.
    related: StoredValue<Option<Editor>>,
    /// Whether its form is part of a page, and so stays open after saving.
    is_inline: bool,
    /// Called before a resource is opened, so that a form on the page can hand its edits over.
    before_edit: StoredValue<Option<Callback<ResourceRef>>>,
}

/// What was opened.
#[derive(Clone)]
pub(crate) struct Opened {
    kind: Kind,
    title: String,
    origin: Origin,
    editor: Editor,
    /// Receives the name of the resource once it is saved.
    created: Option<Callback<String>>,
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
    /// What it was made from: the same, unless it is a draft.
    base: Value,
    /// The revision of that; none for a new resource.
    revision: Option<u64>,
    /// The draft that it is.
    draft: Option<ResourceRef>,
}

/// What an editor begins with.
#[derive(Clone)]
enum Origin {
    /// What the user fills in from the beginning.
    Blank,
    /// The same, without the entries that a new resource usually starts with.
    Empty,
    /// The same, with a name and the labels of the resource that will refer to it.
    Related {
        name: String,
        labels: Value,
    },
    Copy(String),
    There(String),
}

impl Editor {
    /// With nothing opened.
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

    /// The page's.
    pub(crate) fn here() -> Self {
        expect_context()
    }

    /// Whether the user may make, change and delete resources of that kind.
    pub(crate) fn may_write(self, kind: Kind) -> bool {
        self.session.may(kind::writer(kind))
    }

    /// Whether the user may change or delete that resource. A scoped account can see shared resources but not change them.
    pub(crate) fn may_change(self, kind: Kind, name: &str) -> bool {
        let is_in_scope = self.live.index.with(|index| {
            let item = index.find(kind, name);
            item.is_none_or(|item| self.live.scope.with(|scope| scope.owns(&item.labels)))
        });
        self.may_write(kind) && is_in_scope
    }

    /// Makes a new resource.
    pub(crate) fn create(self, kind: Kind) {
        self.open(kind, kind::new_text(kind), Origin::Blank);
    }

    /// Creates a resource with an empty spec, such as a pool without members.
    pub(crate) fn create_empty(self, kind: Kind) {
        self.open(kind, kind::new_text(kind), Origin::Empty);
    }

    /// Changes a resource.
    pub(crate) fn edit(self, kind: Kind, name: &str) {
        if let Some(before_edit) = self.before_edit.get_value() {
            before_edit.try_run(reference(kind, name));
        }
        let title = kind::title(kind, name);
        self.open(
            kind,
            crate::format::spaced(&say!("Edit {title}", "编辑{title}")),
            Origin::There(name.to_owned()),
        );
    }

    /// Makes a new resource that begins as a copy.
    pub(crate) fn duplicate(self, kind: Kind, name: &str) {
        self.open(kind, kind::new_text(kind), Origin::Copy(name.to_owned()));
    }

    /// Deletes resources, after asking.
    pub(crate) fn delete(self, kind: Kind, names: Vec<String>) {
        self.deleting.set(Some((kind, names)));
    }

    fn open(self, kind: Kind, title: String, origin: Origin) {
        self.opened.set(Some(Opened { kind, title, origin, editor: self, created: None }));
    }

    /// Creates a resource in a second dialog, leaving the current form as it is.
    fn create_related(self, kind: Kind, name: String, labels: Value, created: Callback<String>) {
        let Some(editor) = self.related.get_value() else { return };
        let (title, origin) = (kind::new_text(kind), Origin::Related { name, labels });
        editor.opened.set(Some(Opened { kind, title, origin, editor, created: Some(created) }));
    }

    /// What that form is about.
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
                (self.labeled(kind, begun(kind, &taken), Value::Null), None)
            }
            Origin::Empty => {
                (self.labeled(kind, json!({ "name": "", "spec": {} }), Value::Null), None)
            }
            Origin::Related { name, labels } => {
                let mut document = begun(kind, &[]);
                document["name"] = Value::from(name);
                (self.labeled(kind, document, labels), None)
            }
            Origin::Copy(name) => (copied(&client.get_value(kind, &name).await?), None),
            Origin::There(name) => {
                let resource = reference(kind, &name);
                if let Some(drafted) = self.drafts.find(&resource) {
                    let Drafted { document, base, revision } = drafted;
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

    /// Closes the form, after asking where something would be lost.
    fn leave(self) {
        let form = self.form.get_value();
        if form.is_some_and(|form| untrack(|| form.is_changed())) {
            self.is_leaving.set(true);
        } else {
            self.opened.set(None);
        }
    }

    /// The document was taken. `is_open`: it is still on the screen.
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

/// What forms are made of; read with the first one.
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

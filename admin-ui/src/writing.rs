//! Configuration writes: previewing the impact of a change, applying it, and undoing it.
//!
//! All writes go through this module, so that none lacks a preview or an undo.

mod accounts;
mod apply;
mod bulk;
mod members;
mod mesh;
mod monitors;
mod nodes;
mod servers;

use std::sync::Arc;

use ballast_client::{HistoryQuery, WriteOptions};
use ballast_model::history::RollbackRequest;
use ballast_model::spec::discovery_source::CONTROLLER;
use ballast_model::{Kind, Plan, PlanOptions, Problem, ResourceRef};
use leptos::prelude::ReadUntracked;
use leptos::task::spawn_local;
use serde_json::{Value, json};

use crate::components::{Toasts, Undo};
use crate::format::sentence;
use crate::i18n::{say, tr};
use crate::impact::Impact;
use crate::index::reference;
use crate::kind;
use crate::live::Live;
use crate::session::{Session, explain, explain_write, may_be_done};

pub(crate) use bulk::{BulkChange, Preview};
pub(crate) use members::{Refused, Step};
pub(crate) use mesh::CaAction;

/// Applies changes and reports their outcome in toasts.
#[derive(Clone, Copy)]
pub(crate) struct Writer {
    session: Session,
    live: Live,
    toasts: Toasts,
}

impl Writer {
    /// The writer for the page's context.
    pub(crate) fn here() -> Self {
        Self { session: Session::here(), live: Live::here(), toasts: Toasts::here() }
    }

    /// The plan of the stored resource that `document` would replace, with another description. `None` if there is none.
    async fn plan_unchanged(self, kind: Kind, document: &Value) -> Option<Plan> {
        let (client, name) = (self.session.client(), document["name"].as_str()?);
        self.live.index.read_untracked().find(kind, name)?;
        let mut stored = client.get_value(kind, name).await.ok()?;
        // A plan has most warnings only for the resources that it changes.
        let is_described = stored["description"].as_str().is_some_and(|it| !it.is_empty());
        stored["description"] = if is_described { "" } else { "-" }.into();
        client.plan(&json!({ kind.field(): [stored] }), &PlanOptions::default()).await.ok()
    }

    /// Does a dry run of saving `document`. Returns the impact, or all errors with pointers into the document.
    pub(crate) async fn plan(self, kind: Kind, document: &Value) -> Result<Impact, Problem> {
        let client = self.session.client();
        if !kind.is_declarable() {
            let name = document.get("name").and_then(Value::as_str).unwrap_or_default();
            let options = WriteOptions::new().dry_run();
            let tried = client.put_value(kind, name, document, &options).await;
            return tried.map(|_| Impact::default()).map_err(|error| explain(&error));
        }
        let declaration = json!({ kind.field(): [document] });
        match client.plan(&declaration, &PlanOptions::default()).await {
            Ok(plan) if plan.diagnostics.is_empty() => Ok(Impact::new(&plan)),
            Ok(plan) => {
                let unchanged = self.plan_unchanged(kind, document).await;
                Ok(Impact::new(&plan).beyond(&unchanged.unwrap_or_default()))
            }
            Err(error) => {
                let mut problem = explain(&error);
                let before = format!("/{}/0", kind.field());
                for error in &mut problem.errors {
                    if let Some(inner) = error.pointer.strip_prefix(&before) {
                        error.pointer = inner.to_owned();
                    }
                }
                Err(problem)
            }
        }
    }

    /// Saves `document` as a new resource, or as the version after `revision`. Returns the stored document.
    pub(crate) async fn put(
        self,
        kind: Kind,
        document: &Value,
        revision: Option<u64>,
    ) -> Result<Value, Problem> {
        let name = document.get("name").and_then(Value::as_str).unwrap_or_default();
        let options = WriteOptions::new().wait_applied();
        let options = match revision {
            Some(revision) => options.if_revision(revision),
            None => options.if_absent(),
        };
        // The form showed the field that incident actions set, so clearing it there ends the action.
        let mut document = document.clone();
        ballast_model::incident::spell_out(kind, &mut document);
        let written = self.session.client().put_value(kind, name, &document, &options).await;
        self.live.refresh();
        let written = written.map_err(|error| explain_write(&error))?;
        let title = sentence(&kind::title(kind, name));
        let is_from_labels = document["labels"]["ballast.lb/controller"] == CONTROLLER;
        let title = match is_from_labels
            && written.value["spec"]["domains"] != document["spec"]["domains"]
        {
            true => {
                say!("{title} keeps its domains, because they come from container labels", title)
            }
            false => say!("{title} saved", title),
        };
        let made = written.value.get("revision").and_then(Value::as_u64);
        // If nothing changed, there is nothing to undo.
        if kind.is_declarable() && made != revision {
            let undo = self.undo(reference(kind, name), made);
            self.toasts.undoable(title, &written.not_applied, undo);
        } else {
            self.toasts.taken(title, &written.not_applied);
        }
        Ok(written.value)
    }

    /// Deletes resources one at a time, stopping at the first failure.
    pub(crate) async fn delete(self, kind: Kind, names: &[String]) -> Result<(), Problem> {
        let client = self.session.client();
        let options = WriteOptions::new().wait_applied();
        for name in names {
            let deleted = client.delete(kind, name, &options).await;
            self.live.refresh();
            let deleted = deleted.map_err(|error| explain_write(&error))?;
            let title = sentence(&kind::title(kind, name));
            let title = say!("{title} deleted", title);
            if kind.is_declarable() {
                let undo = self.undo(reference(kind, name), None);
                self.toasts.undoable(title, &deleted.not_applied, undo);
            } else {
                self.toasts.taken(title, &deleted.not_applied);
            }
        }
        Ok(())
    }

    /// Makes the cluster order an ACME certificate immediately.
    pub(crate) async fn renew_certificate(self, name: &str) {
        let ordered = self.session.client().renew_certificate(name).await;
        self.live.refresh();
        let title = sentence(&kind::title(Kind::Certificate, name));
        match ordered {
            Ok(ordered) => {
                let title = say!("{title} ordered", title);
                self.toasts.taken(title, &ordered.not_applied);
            }
            Err(error) if error.status() == Some(401) => self.session.expired(),
            Err(error) => {
                let title = say!("{title} could not be ordered", title);
                self.toasts.bad(title, &explain_write(&error));
            }
        }
    }

    /// The undo action for a resource's last change. `made` is the resulting revision, or `None` after a deletion.
    fn undo(self, resource: ResourceRef, made: Option<u64>) -> Undo {
        Arc::new(move || {
            let resource = resource.clone();
            spawn_local(async move {
                let title = sentence(&kind::title(resource.kind, &resource.name));
                match self.revert(resource, made).await {
                    Ok(not_applied) => {
                        let title = say!("{title} reverted", title);
                        self.toasts.taken(title, &not_applied);
                    }
                    Err(problem) if may_be_done(&problem) => {
                        let title = say!("{title} may have been reverted", title);
                        self.toasts.bad(title, &problem);
                    }
                    Err(problem) => {
                        let title = say!("{title} could not be reverted", title);
                        self.toasts.bad(title, &problem);
                    }
                }
                self.live.refresh();
            });
        })
    }

    async fn revert(
        self,
        resource: ResourceRef,
        made: Option<u64>,
    ) -> Result<Vec<String>, Problem> {
        let client = self.session.client();
        let mut query = HistoryQuery::default();
        query.limit = Some(1);
        query.resource = Some(resource.to_string());
        let last = client.history(&query).await.map_err(|error| explain(&error))?;
        let last = last.items.first().map(|entry| entry.index);
        let Some(last) = last.filter(|last| made.is_none_or(|made| made == *last)) else {
            let title = tr!("The resource has changed since then");
            let detail = tr!("Roll it back from its history.");
            return Err(Problem::new(0, "changed_since", title, detail));
        };
        let wanted = RollbackRequest { to: last - 1, resources: vec![resource], note: None };
        let options = WriteOptions::new().wait_applied();
        let done = client.roll_back(&wanted, None, &options).await;
        done.map(|done| done.not_applied).map_err(|error| explain_write(&error))
    }
}

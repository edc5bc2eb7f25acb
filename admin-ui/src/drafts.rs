//! Drafts: changes that are collected across several pages and then applied together.
//!
//! Invariant: drafts exist only in this tab's memory, because they may contain private keys.

#[cfg(feature = "app")]
mod store;

use std::collections::BTreeMap;

use ballast_model::plan::{Plan, PlanAction};
use ballast_model::{Kind, ResourceRef};
use serde_json::{Map, Value};

use crate::document::merging::{ListChoices, Rebased};
use crate::document::outgoing;
use crate::forms::Forms;
use crate::i18n::say;
use crate::kind;

#[cfg(feature = "app")]
pub(crate) use store::Drafts;

/// The draft of one resource.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ResourceDraft {
    /// The edited document.
    pub(crate) document: Value,
    /// The version that the draft is based on, or null for a new resource.
    pub(crate) base: Value,
    /// The revision of `base`.
    pub(crate) revision: Option<u64>,
}

/// The drafts of all resources.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct DraftSet(BTreeMap<ResourceRef, ResourceDraft>);

impl DraftSet {
    /// Iterates over the drafts, ordered by kind and name.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&ResourceRef, &ResourceDraft)> {
        self.0.iter()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn find(&self, resource: &ResourceRef) -> Option<&ResourceDraft> {
        self.0.get(resource)
    }

    /// Stores `drafted`, replacing any previous draft of the resource.
    pub(crate) fn put(&mut self, resource: ResourceRef, drafted: ResourceDraft) {
        self.0.insert(resource, drafted);
    }

    pub(crate) fn remove(&mut self, resource: &ResourceRef) -> Option<ResourceDraft> {
        self.0.remove(resource)
    }

    /// The names of the drafts of one kind.
    pub(crate) fn names(&self, kind: Kind) -> impl Iterator<Item = &String> {
        self.0.keys().filter(move |it| it.kind == kind).map(|it| &it.name)
    }

    /// The request body for `POST /apply`.
    pub(crate) fn declaration(&self, forms: &Forms) -> Value {
        let mut lists = Map::new();
        for (resource, drafted) in &self.0 {
            let sent = outgoing(forms, resource.kind, &drafted.document);
            let list =
                lists.entry(resource.kind.field()).or_insert_with(|| Value::Array(Vec::new()));
            if let Value::Array(list) = list {
                list.push(sent);
            }
        }
        Value::Object(lists)
    }

    /// Splits a pointer into that request body into the resource and the pointer within the resource.
    pub(crate) fn locate<'a>(&self, pointer: &'a str) -> Option<(&ResourceRef, &'a str)> {
        let rest = pointer.strip_prefix('/')?;
        let (field, rest) = rest.split_once('/')?;
        let end = rest.find('/').unwrap_or(rest.len());
        let (position, within) = rest.split_at(end);
        let kind = Kind::from_noun(field)?;
        let resource = self.0.keys().filter(|it| it.kind == kind).nth(position.parse().ok()?)?;
        Some((resource, within))
    }

    /// Whether the rules of a drafted policy or site conflict with `newest`. Only the editor can resolve that.
    pub(crate) fn has_conflict(&self, resource: &ResourceRef, newest: &Value) -> bool {
        self.0.get(resource).is_some_and(|it| {
            !Rebased::new(resource.kind, [&it.base, &it.document, newest], &ListChoices::new())
                .is_resolved
        })
    }

    /// Rebases a draft on `newest`, which is `None` if the resource was deleted. Returns the pointers of the fields
    /// that both sides changed, which keep the draft's values. Check [`Self::has_conflict`] first.
    pub(crate) fn follow(&mut self, resource: &ResourceRef, newest: Option<Value>) -> Vec<String> {
        let Some(drafted) = self.0.get_mut(resource) else { return Vec::new() };
        let Some(newest) = newest else {
            (drafted.base, drafted.revision) = (Value::Null, None);
            return Vec::new();
        };
        let versions = [&drafted.base, &drafted.document, &newest];
        let Rebased { document, both, .. } =
            Rebased::new(resource.kind, versions, &ListChoices::new());
        drafted.revision = newest.get("revision").and_then(Value::as_u64);
        (drafted.document, drafted.base) = (document, newest);
        both
    }

    /// A message for each new resource whose name someone else has taken in the meantime.
    pub(crate) fn taken(&self, plan: &Plan) -> Vec<String> {
        let is_taken = |it: &&ResourceRef| {
            let is_new = self.0.get(*it).is_some_and(|drafted| drafted.revision.is_none());
            is_new
                && plan
                    .items
                    .iter()
                    .any(|item| item.resource == **it && item.action != PlanAction::Create)
        };
        let sentence = |it: &ResourceRef| {
            let title = kind::title(it.kind, &it.name);
            say!("{title} already exists and will be replaced by your draft", title)
        };
        self.0.keys().filter(is_taken).map(sentence).collect()
    }
}

#[cfg(test)]
mod tests;

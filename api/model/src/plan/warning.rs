//! Plan warnings: a stable code, a sentence, and the resources that the sentence names.
//!
//! Invariant: a warning lists every resource that it names. Scoped accounts get warnings filtered by that list, and
//! never get a string that was added to [`Plan::warnings`] directly.

use serde_json::{Map, Value, json};

use super::Plan;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::{Labels, ResourceRef};
use crate::diagnostic::{Diagnostic, ServingProblem, Severity, Subject};
use crate::message;

/// The parameter that lists the resources named by a warning.
const RESOURCES: &str = "resources";

/// Something that is allowed but may be a mistake. Add it to a plan with [`Plan::warn`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Warning(Diagnostic);

impl Warning {
    /// A warning about one resource. Codes are API, and are listed in `docs/warnings.md`.
    pub fn new(code: &str, kind: Kind, name: &str, message: impl Into<Message>) -> Self {
        let mut warning = Self::general(code, message).naming(kind, name);
        warning.0.resource = Some(Subject::new(kind, name));
        warning
    }

    pub(super) fn subject(&self) -> Option<&Subject> {
        self.0.resource.as_ref()
    }

    /// A warning whose message starts with the resource, as in `pool web: …`.
    pub fn about(code: &str, kind: Kind, name: &str, warning: impl Into<Message>) -> Self {
        let (resource, warning) = (Message::resource(kind, name), warning.into());
        Self::new(
            code,
            kind,
            name,
            message!("plan.about", "{resource}: {warning}", resource, warning),
        )
    }

    /// A warning about the change as a whole.
    pub fn general(code: &str, message: impl Into<Message>) -> Self {
        let Message { text: message, key: message_key } = message.into();
        Self(Diagnostic {
            code: code.to_owned(),
            severity: Severity::Warning,
            resource: None,
            parameters: Map::new(),
            message,
            message_key,
        })
    }

    /// Records that the message also names this resource.
    #[must_use]
    pub fn naming(mut self, kind: Kind, name: &str) -> Self {
        let resource = json!({ "kind": kind, "name": name });
        let list = self.0.parameters.entry(RESOURCES).or_insert_with(|| json!([]));
        if let Some(list) = list.as_array_mut().filter(|list| !list.contains(&resource)) {
            list.push(resource);
        }
        self
    }

    pub(crate) fn code(&self) -> &str {
        &self.0.code
    }

    /// The same about another resource, if it was made by [`about`](Self::about). It omits the resources of the
    /// same name that stood in for that one.
    pub(super) fn moved_to(&self, kind: Kind, name: &str) -> Option<Self> {
        let key = self.0.message_key.as_ref().filter(|key| key.id == "plan.about")?;
        let inner = Message::all_in(key.parameters.get("warning")?).pop()?;
        let is_stand_in = |it: &ResourceRef| {
            it.name == name && matches!(it.kind, Kind::Policy | Kind::VirtualServer)
        };
        let named = Self::resources_of(&self.0).into_iter().filter(|it| !is_stand_in(it));
        let moved = Self::about(self.code(), kind, name, inner);
        Some(named.fold(moved, |warning, it| warning.naming(it.kind, &it.name)))
    }

    /// Adds a parameter for API clients.
    #[must_use]
    pub fn with(mut self, parameter: &str, value: impl Into<Value>) -> Self {
        self.0.parameters.insert(parameter.to_owned(), value.into());
        self
    }

    /// The resources that a warning in [`Plan::diagnostics`] lists.
    pub fn resources_of(diagnostic: &Diagnostic) -> Vec<ResourceRef> {
        let list = diagnostic.parameters.get(RESOURCES).cloned();
        list.and_then(|list| serde_json::from_value(list).ok()).unwrap_or_default()
    }
}

/// A status problem that the change would cause.
impl From<Diagnostic> for Warning {
    fn from(diagnostic: Diagnostic) -> Self {
        Self(diagnostic)
    }
}

impl Plan {
    /// Adds each warning to both [`Plan::warnings`] and [`Plan::diagnostics`].
    pub fn warn(&mut self, warnings: impl IntoIterator<Item = impl Into<Warning>>) {
        for warning in warnings {
            let Warning(diagnostic) = warning.into();
            self.warnings.push(sentence(&diagnostic));
            self.diagnostics.push(diagnostic);
        }
    }

    /// Removes the warnings that their resource accepts with the label `ballast.lb/accept-CODE=true`.
    pub fn remove_accepted(&mut self, labels_of: impl Fn(Kind, &str) -> Option<Labels>) {
        let is_accepted = |warning: &Diagnostic| {
            let labels = warning
                .resource
                .as_ref()
                .and_then(|it| labels_of(Kind::from_noun(&it.kind)?, &it.name));
            labels.is_some_and(|it| {
                it.get(&format!("ballast.lb/accept-{}", warning.code))
                    .is_some_and(|it| it == "true")
            })
        };
        let warnings = self.take_warnings();
        self.warn(warnings.into_iter().filter(|it| !is_accepted(it)));
    }

    /// Removes all warnings and returns them with their codes.
    pub fn take_warnings(&mut self) -> Vec<Diagnostic> {
        self.warnings.clear();
        std::mem::take(&mut self.diagnostics)
    }
}

fn sentence(diagnostic: &Diagnostic) -> String {
    match diagnostic.read() {
        // An outage reads as a present fact, but in a plan it is a prediction.
        Some(outage @ ServingProblem::Unserved { .. }) => format!("after this change, {outage}"),
        _ => diagnostic.message.clone(),
    }
}

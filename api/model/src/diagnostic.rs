//! What is wrong, for programs: a stable code, how bad it is, which resource it is about, and the facts.
//! The sentence for people is made from the same facts, here and nowhere else.
//!
//! Each area has an enum whose variants hold the facts. In the API all of them are [`Diagnostic`]s, so that a
//! reader can keep and show a problem of a newer node whose code it does not know.

use std::fmt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::base::kind::Kind;
use crate::base::message::{Message, MessageKey};

#[macro_use]
mod macros;

mod adaptive;
mod areas;
mod audit;
mod backup;
mod cache;
mod causes;
mod certificate;
mod check;
mod cluster;
mod context;
mod discovery;
mod ha;
mod identity;
mod issuance;
mod mesh;
mod notifier;
mod packets;
mod phrase;
mod rollout;
mod routing;
#[cfg(any(test, feature = "testing"))]
pub mod samples;
mod serving;
mod site;
mod transition;

pub use adaptive::AdaptiveProblem;
pub use areas::{AREAS, Area};
pub use audit::AuditProblem;
pub use backup::BackupProblem;
pub use cache::CacheProblem;
pub use causes::{Explained, by_cause};
pub use certificate::{CertificateFault, CertificateProblem};
pub use check::{Awaited, CheckFailure, MemberProblem, Received};
pub use cluster::{ClusterProblem, QuorumCause};
pub use discovery::DiscoveryProblem;
pub use ha::{HaFault, HaProblem, Hindrance, Loss, NodeHindrance};
pub use identity::IdentityProblem;
pub use issuance::IssuanceProblem;
pub use mesh::MeshProblem;
pub use notifier::NotifierProblem;
pub use packets::PacketProblem;
pub use rollout::RolloutProblem;
pub use routing::RoutingProblem;
pub use serving::{Clients, ServingProblem, Shortage, Withheld};
pub use site::SiteProblem;
pub use transition::{Heard, TransitionReason, transition_summary};

/// Longest text of others that is repeated in a sentence, in characters.
pub const TEXT_MAX_CHARS: usize = 300;

/// The code of a text whose facts are not known: it comes from a node of an older version.
pub const TEXT_ONLY: &str = "text_only";

/// A problem, warning or notice.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Diagnostic {
    /// The diagnostic code. Codes are never renamed; newer nodes may send codes that are not documented yet.
    pub code: String,
    /// The severity.
    pub severity: Severity,
    /// The affected resource. Absent if the diagnostic applies to the whole cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resource: Option<Subject>,
    /// Named details. The available parameters depend on the code.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(value_type = Object))]
    pub parameters: Map<String, Value>,
    /// A human-readable message in English.
    pub message: String,
    /// The ID and parameters of `message`. Present if the code and parameters alone don't determine the message.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message_key: Option<Box<MessageKey>>,
}

/// The severity of a diagnostic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Clients are being rejected, or the configuration cannot be changed.
    Critical,
    /// Informational; nothing is wrong.
    Info,
    /// Something has failed or is about to, but clients are still being served.
    // So that severities of newer nodes can be read.
    #[serde(other)]
    Warning,
}

/// The resource that a diagnostic refers to.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Subject {
    /// The resource kind, such as `pool`.
    pub kind: String,
    /// The resource name.
    pub name: String,
    /// The pool member, if only one member is affected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<String>,
    /// The node, if only one node is affected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
}

/// What `diagnoses!` knows of the problems that it declares.
pub trait Coded {
    /// Every code of the area.
    const CODES: &'static [Code];

    /// What it is, for programs.
    fn code(&self) -> &'static str;

    /// How bad it is.
    fn severity(&self) -> Severity;
}

/// What is documented of a code.
#[derive(Clone, Copy, Debug)]
pub struct Code {
    /// What stands in [`Diagnostic::code`].
    pub code: &'static str,
    /// How bad it is.
    pub severity: Severity,
    meaning: &'static [&'static str],
    /// The names of its parameters.
    pub parameters: &'static [&'static str],
}

impl Code {
    /// What it means, in a line.
    pub fn meaning(&self) -> String {
        self.meaning.iter().map(|line| line.trim()).collect::<Vec<_>>().join(" ")
    }
}

/// The problems of one area. [`fmt::Display`] makes their sentences.
pub trait Diagnosis: Coded + fmt::Display + Serialize + DeserializeOwned {
    /// The resource that it is about.
    fn resource(&self) -> Option<Subject> {
        None
    }
}

/// What `diagnoses!` implements besides the public traits.
trait Declared: Diagnosis {
    /// Its sentence.
    fn phrase(&self) -> phrase::Phrase;

    /// One problem of each code.
    #[cfg(any(test, feature = "testing"))]
    fn samples() -> Vec<Self>;
}

impl<D: Diagnosis> From<D> for Diagnostic {
    fn from(diagnosis: D) -> Self {
        Self {
            code: diagnosis.code().to_owned(),
            severity: diagnosis.severity(),
            resource: diagnosis.resource(),
            parameters: parameters_of(&diagnosis),
            message: diagnosis.to_string(),
            message_key: None,
        }
    }
}

impl Diagnostic {
    /// A text of which nothing else is known.
    pub fn text_only(message: &str) -> Self {
        Self {
            code: TEXT_ONLY.to_owned(),
            severity: Severity::Warning,
            resource: None,
            parameters: Map::new(),
            message: message.to_owned(),
            message_key: None,
        }
    }

    /// The message with its key.
    pub fn to_message(&self) -> Message {
        Message::from_parts(&self.message, self.message_key.clone())
    }

    /// Replaces the message and its key.
    pub fn set_message(&mut self, message: Message) {
        Message { text: self.message, key: self.message_key } = message;
    }

    /// The one among `known` that says `text`. Nodes of older versions send the text alone.
    pub fn of_text(known: &[Self], text: &str) -> Self {
        let found = known.iter().find(|diagnostic| diagnostic.message == text);
        found.cloned().unwrap_or_else(|| Self::text_only(text))
    }

    /// Reads the facts; none where the code is of another area, or of a newer version.
    pub fn read<D: Diagnosis>(&self) -> Option<D> {
        if !D::CODES.iter().any(|known| known.code == self.code) {
            return None;
        }
        let tagged = json!({ "code": self.code, "parameters": self.parameters });
        serde_json::from_value(tagged).ok()
    }
}

impl Severity {
    /// The name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::Warning => "warning",
            Self::Info => "info",
        }
    }
}

impl Subject {
    /// A resource.
    pub fn new(kind: Kind, name: &str) -> Self {
        Self { kind: kind.singular().to_owned(), name: name.to_owned(), member: None, node: None }
    }

    /// A member of a pool.
    pub fn member(pool: &str, member: &str) -> Self {
        Self { member: Some(member.to_owned()), ..Self::new(Kind::Pool, pool) }
    }

    /// The same, where only `node` has the problem.
    #[must_use]
    pub fn on(self, node: &str) -> Self {
        Self { node: Some(node.to_owned()), ..self }
    }
}

/// As much of a text as is repeated in a sentence, without the stop at its end.
pub fn short(text: &str) -> String {
    let text = text.trim_end_matches('.');
    match text.char_indices().nth(TEXT_MAX_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// A time in words, in the unit that fits.
pub fn span(s: i64) -> String {
    phrase::duration(s).english()
}

fn parameters_of(problem: &impl Serialize) -> Map<String, Value> {
    let mut tagged = serde_json::to_value(problem).unwrap_or_default();
    match tagged.get_mut("parameters").map(Value::take) {
        Some(Value::Object(parameters)) => parameters,
        _ => Map::new(),
    }
}

#[cfg(test)]
mod tests;

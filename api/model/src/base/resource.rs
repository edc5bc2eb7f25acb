//! The envelope that all resources share.

use std::collections::BTreeMap;
use std::fmt::{self, Debug};

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};

use crate::base::kind::Kind;
use crate::base::settings::Settings;
use crate::base::validate::{self, FieldErrors};

/// Labels: free key/value pairs that select resources.
pub type Labels = BTreeMap<String, String>;

/// What one kind of resource declares, and how it is checked.
pub trait Spec: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Settings {
    /// The kind that has this spec.
    const KIND: Kind;

    /// Brings what was declared into the form in which it is stored, as far as it can be read: PEM without
    /// whatever else stood in the file.
    fn tidy(&mut self) {}

    /// Reports every error that can be found without looking at other resources.
    fn validate(&self, errors: &mut FieldErrors) {
        self.check_limits(errors);
        self.check_rules(errors);
    }

    /// The part of [`validate`](Self::validate) that the fields cannot declare, such as syntax and combinations.
    fn check_rules(&self, _errors: &mut FieldErrors) {}

    /// Resources that this one names; each must exist, and none can be deleted meanwhile.
    fn references(&self) -> Vec<Reference> {
        Vec::new()
    }

    /// Carries over what a caller can't send back because it is never readable (secrets), and what
    /// only the server sets.
    fn inherit(&mut self, _previous: &Self) {}

    /// Does the same where nothing of that name is stored.
    fn inherit_nothing(&mut self) {}

    /// Removes what must not be shown to anybody.
    fn redact(&mut self) {}

    /// Its secret, sealed with the cluster's key, if it has one.
    fn sealed(&self) -> Option<&Sealed> {
        None
    }

    /// The same, to be sealed with another key.
    fn sealed_mut(&mut self) -> Option<&mut Sealed> {
        None
    }

    /// The pointer of a field that only the server may set and that this spec sets, if any.
    fn server_only_field(&self) -> Option<&'static str> {
        None
    }
}

/// A stored resource: its configuration and the metadata that the server assigns.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Resource<S> {
    /// Name of the resource, unique within its kind.
    pub name: String,
    /// Key/value pairs for organizing and selecting resources.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: Labels,
    /// Free-form description.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Configuration of the resource.
    pub spec: S,
    /// Unique ID of the resource. Unlike the name, it is never reused.
    pub uid: String,
    /// Raft index of the last change to the resource. It is also the resource's `ETag`.
    pub revision: u64,
    /// Creation time, in milliseconds since the Unix epoch.
    pub created_at_ms: u64,
    /// Time of the last change, in milliseconds since the Unix epoch.
    pub updated_at_ms: u64,
}

impl<S: Spec> Resource<S> {
    /// The same without secrets: what the API shows.
    #[must_use]
    pub fn redacted(&self) -> Self {
        let mut shown = self.clone();
        shown.spec.redact();
        shown
    }

    /// The declaration that would make this resource.
    pub fn to_draft(&self) -> Draft<S> {
        Draft {
            labels: self.labels.clone(),
            description: self.description.clone(),
            ..Draft::new(&self.name, self.spec.clone())
        }
    }

    /// The same for writing it down, without copying anything.
    pub(crate) fn as_draft(&self) -> DraftOf<'_, S> {
        let Self { name, labels, description, spec, .. } = self;
        DraftOf { name, labels, description, spec }
    }
}

/// A [`Draft`] as it is written down.
#[derive(Serialize)]
pub(crate) struct DraftOf<'a, S> {
    name: &'a str,
    #[serde(skip_serializing_if = "has_none")]
    labels: &'a Labels,
    #[serde(skip_serializing_if = "str::is_empty")]
    description: &'a str,
    spec: &'a S,
}

fn has_none(labels: &&Labels) -> bool {
    labels.is_empty()
}

/// A resource as sent to the API. The response to a read can be sent back unchanged: fields that the server assigns are
/// ignored.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
#[expect(dead_code, reason = "the ignored fields are there to be accepted, not to be read")]
pub struct Draft<S> {
    /// Name of the resource, unique within its kind. It consists of 1 to 128 letters, digits, `.`, `_` and `-`, and
    /// starts with a letter or digit.
    #[serde(default)]
    #[cfg_attr(feature = "openapi", schema(max_length = 128))]
    #[cfg_attr(feature = "openapi", schema(pattern = "^([A-Za-z0-9][A-Za-z0-9._-]*)?$"))]
    pub name: String,
    /// Key/value pairs for organizing and selecting resources (up to 64). Keys and values can be up to 256 bytes long;
    /// keys cannot contain `=` or `,`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: Labels,
    /// Free-form description (up to 4,096 bytes).
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub description: String,
    /// Desired configuration of the resource.
    pub spec: S,
    #[serde(default, skip_serializing, rename = "uid")]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    ignored_uid: Ignored,
    #[serde(default, skip_serializing, rename = "revision")]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    ignored_revision: Ignored,
    #[serde(default, skip_serializing, rename = "created_at_ms")]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    ignored_created_at_ms: Ignored,
    #[serde(default, skip_serializing, rename = "updated_at_ms")]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    ignored_updated_at_ms: Ignored,
    #[serde(default, skip_serializing, rename = "status")]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    ignored_status: Ignored,
    #[serde(default, skip_serializing, rename = "warnings")]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    ignored_warnings: Ignored,
    /// Whether its document gives the field that incident actions set. Only the proposer reads this.
    #[serde(skip)]
    #[cfg_attr(feature = "openapi", schema(ignore))]
    pub(crate) gives_action_field: bool,
}

impl<S> Draft<S> {
    /// A declaration without labels and description.
    pub fn new(name: impl Into<String>, spec: S) -> Self {
        Self {
            name: name.into(),
            labels: Labels::new(),
            description: String::new(),
            spec,
            ignored_uid: Ignored,
            ignored_revision: Ignored,
            ignored_created_at_ms: Ignored,
            ignored_updated_at_ms: Ignored,
            ignored_status: Ignored,
            ignored_warnings: Ignored,
            gives_action_field: false,
        }
    }

    /// The same with a description.
    #[must_use]
    pub fn described(self, description: impl Into<String>) -> Self {
        Self { description: description.into(), ..self }
    }

    /// The same with one more label.
    #[must_use]
    pub fn labelled(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.labels.insert(key.into(), value.into());
        self
    }
}

impl<S: Spec> Draft<S> {
    /// Notes every fault that can be seen without looking at other resources.
    pub fn validate(&self, errors: &mut FieldErrors) {
        validate::name(errors, "name", &self.name);
        validate::metadata(errors, self.labels.iter(), &self.description);
        errors.within("spec", |errors| self.spec.validate(errors));
    }

    /// Whether making this declaration would leave `existing` as it is.
    pub fn is_as(&self, existing: &Resource<S>) -> bool {
        self.labels == existing.labels
            && self.description == existing.description
            && self.spec == existing.spec
    }
}

/// A reference to a resource.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ResourceRef {
    /// Kind of the resource.
    pub kind: Kind,
    /// Name of the resource.
    pub name: String,
}

impl fmt::Display for ResourceRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind.plural(), self.name)
    }
}

/// Takes any value and keeps none.
#[derive(Clone, Copy, Debug, Default)]
struct Ignored;

impl<'de> Deserialize<'de> for Ignored {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Self)
    }
}

/// A use of one resource by another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// Where it stands in the referring resource's document.
    pub pointer: String,
    /// What it names.
    pub target: ResourceRef,
}

impl Reference {
    /// A reference at `pointer` to the `kind` called `name`.
    pub fn new(pointer: impl Into<String>, kind: Kind, name: &str) -> Self {
        Self { pointer: pointer.into(), target: ResourceRef { kind, name: name.to_owned() } }
    }

    /// The references in the list of `names` at `pointer`.
    pub fn list(pointer: &str, kind: Kind, names: &[String]) -> impl Iterator<Item = Self> {
        names
            .iter()
            .enumerate()
            .map(move |(i, name)| Self::new(format!("{pointer}/{i}"), kind, name))
    }
}

/// A secret encrypted with the cluster key (AES-256-GCM).
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct Sealed {
    /// ID of the cluster key that encrypted the secret.
    pub key_id: u32,
    /// The 12-byte nonce, base64-encoded.
    pub nonce: String,
    /// The ciphertext and authentication tag, base64-encoded.
    pub ciphertext: String,
}

impl Debug for Sealed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Sealed(key {})", self.key_id)
    }
}

impl Settings for Sealed {}

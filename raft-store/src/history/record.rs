//! A history record: what a log entry did, and the previous documents of the resources that it changed.

use std::borrow::Cow;
use std::io::{self, Read};

use ballast_model::history::{Access, AuditEntry, AuditedResource, Refusal};
use ballast_model::{AnyDraft, AnyResource, Config, Origin, ResourceRef};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use flate2::read::DeflateDecoder;
use serde::{Deserialize, Serialize};

use super::digest::Digest;
use super::record_writer::RecordWriter;

/// Maximum number of resources that a record lists after its documents are stripped.
const NAMED_MAX_COUNT: usize = 100;
/// Approximate overhead of each changed resource (excluding its document) and of each record, in bytes.
const CHANGED_BYTES: usize = 160;
const RECORD_BYTES: usize = 512;

/// What one log entry did.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Record {
    /// Its Raft index.
    pub index: u64,
    /// When the entry was proposed, in ms since the Unix epoch.
    pub at_ms: u64,
    /// Who requested the change.
    pub origin: Origin,
    /// The reason that the requester gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// What was done, such as `edit` or `remove_node`.
    pub action: String,
    /// The subject of the action, if it is not a resource.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub subject: String,
    /// The resources that the entry created, changed or deleted. Truncated when the documents are stripped.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub changed: Vec<Changed>,
    /// The number of changed resources before any truncation.
    pub changed_count: usize,
    /// The refused requests, if this is a record of refusals.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub refused: Vec<Refusal>,
    /// The sign-ins and downloads, if this is a record of accesses.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accessed: Vec<Access>,
    /// The hash of the previous record in the chain.
    pub previous_sha256: Digest,
    /// The hash of `previous_sha256` and this record's content.
    pub sha256: Digest,
    /// The hash of the complete `changed` list, so that the chain still verifies after the list is truncated.
    pub(super) changed_sha256: Digest,
    /// The previous documents, in the order of `changed`. `None` if there are none or they were stripped to save space.
    pub(super) documents: Option<Documents>,
}

/// A resource that an entry created, changed or deleted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Changed {
    /// The resource.
    pub resource: ResourceRef,
    /// SHA-256 of the previous document, if there was one. Both hashes are `None` if nothing declared changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<Digest>,
    /// SHA-256 of the new document, or `None` if the resource was deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<Digest>,
}

/// A stored version of a resource. It includes private keys, encrypted with the cluster key.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Document {
    pub(super) uid: String,
    pub(super) draft: AnyDraft,
}

/// Compressed JSON documents, one per line.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(super) struct Documents(Vec<u8>);

/// The fields that a record's hash covers.
#[derive(Serialize)]
struct Hashed<'a> {
    previous: Digest,
    index: u64,
    at_ms: u64,
    origin: &'a Origin,
    note: Option<&'a str>,
    action: &'a str,
    subject: &'a str,
    changed: Digest,
    refused: &'a [Refusal],
    /// Left out when empty, so that all versions compute the same hash for the other records.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    accessed: &'a [Access],
}

impl Changed {
    /// Whether the declared configuration is unchanged, because only member states or a secret's encryption changed.
    pub fn is_operation(&self) -> bool {
        self.before.is_none() && self.after.is_none()
    }

    fn operation(&self) -> Option<&'static str> {
        match (self.before, self.after) {
            (None, None) => None,
            (None, Some(_)) => Some("create"),
            (Some(_), Some(_)) => Some("update"),
            (Some(_), None) => Some("delete"),
        }
    }
}

impl Record {
    /// Adds the changed resources. Given `configs` (before, after), also adds their hashes and previous documents.
    pub(super) fn with_changes(
        mut self,
        changed: &[ResourceRef],
        configs: Option<(&Config, &Config)>,
        record_writer: &mut RecordWriter,
    ) -> Self {
        self.changed = Vec::with_capacity(changed.len());
        for resource in changed {
            let (mut before, mut after) = (None, None);
            if let Some((earlier, later)) = configs {
                before = record_writer.hash(|line| Document::write(earlier, resource, line));
                record_writer.keep();
                after = record_writer.hash(|line| Document::write(later, resource, line));
            }
            self.changed.push(Changed { resource: resource.clone(), before, after });
        }
        self.changed_count = changed.len();
        self.changed_sha256 = hash_of(&self.changed);
        // Member state changes cannot be rolled back, so they need no documents.
        if configs.is_some() && !changed.is_empty() {
            self.documents = record_writer.finish().map(Documents);
        }
        self
    }

    /// Adds the changed resources and their hashes, but not their documents.
    pub(super) fn with_hashes(
        mut self,
        changed: &[ResourceRef],
        configs: (&Config, &Config),
        record_writer: &mut RecordWriter,
    ) -> Self {
        let hashed = changed.iter().map(|resource| {
            let [before, after] = [configs.0, configs.1]
                .map(|config| record_writer.hash(|line| Document::write(config, resource, line)));
            Changed { resource: resource.clone(), before, after }
        });
        self.changed = hashed.collect();
        self.changed_count = changed.len();
        self.changed_sha256 = hash_of(&self.changed);
        self
    }

    /// Links this record to the one whose hash is `previous`, and computes its own hash.
    pub(super) fn chained(self, previous: Digest) -> Self {
        let record = Self { previous_sha256: previous, ..self };
        Self { sha256: record.hash(), ..record }
    }

    fn hash(&self) -> Digest {
        hash_of(&Hashed {
            previous: self.previous_sha256,
            index: self.index,
            at_ms: self.at_ms,
            origin: &self.origin,
            note: self.note.as_deref(),
            action: &self.action,
            subject: &self.subject,
            changed: self.changed_sha256,
            refused: &self.refused,
            accessed: &self.accessed,
        })
    }

    /// Returns the record's audit trail entries: one for a change, or one for each access or kind of refused request.
    pub fn audit_entries(&self) -> Vec<AuditEntry> {
        let changed = self.changed.iter().take(NAMED_MAX_COUNT).map(|it| AuditedResource {
            resource: it.resource.clone(),
            before_sha256: it.before.map(String::from),
            after_sha256: it.after.map(String::from),
            operation: it.operation().map(str::to_owned),
        });
        // The stored subject is hashed, so it must stay as released versions write it. Adjust only what is displayed.
        let is_switched_off = self.action == "require_second_factor" && self.subject.is_empty();
        let entry = AuditEntry {
            index: self.index,
            at_ms: self.at_ms,
            origin: self.origin.clone(),
            note: self.note.clone(),
            action: self.action.clone(),
            subject: if is_switched_off { "off".to_owned() } else { self.subject.clone() },
            changed: changed.collect(),
            changed_count: self.changed_count,
            refusal: None,
            access: None,
            sha256: self.sha256.to_string(),
        };
        if !self.accessed.is_empty() {
            let accessed = self.accessed.iter().map(|access| AuditEntry {
                at_ms: access.first_at_ms,
                origin: access.origin.clone(),
                action: access.action.clone(),
                subject: access.subject.clone(),
                access: Some(access.clone()),
                ..entry.clone()
            });
            return accessed.collect();
        }
        if self.refused.is_empty() {
            return vec![entry];
        }
        let refused = self.refused.iter().map(|refusal| {
            let mut entry = entry.clone();
            entry.origin.actor.clone_from(&refusal.actor);
            entry.origin.source.clone_from(&refusal.source);
            AuditEntry { at_ms: refusal.first_at_ms, refusal: Some(refusal.clone()), ..entry }
        });
        refused.collect()
    }

    /// Approximate size of the record, in bytes.
    pub(super) fn bytes(&self) -> usize {
        let documents = self.documents.as_ref().map_or(0, |documents| documents.0.len());
        RECORD_BYTES + self.changed.len() * CHANGED_BYTES + documents
    }

    /// Returns a copy without documents and with a truncated resource list, or `None` if there is nothing to remove.
    pub(super) fn without_documents(&self) -> Option<Self> {
        if self.documents.is_none() && self.changed.len() <= NAMED_MAX_COUNT {
            return None;
        }
        let changed = self.changed.iter().take(NAMED_MAX_COUNT).cloned().collect();
        let Self { origin, note, action, subject, refused, .. } = self;
        let (origin, note, action) = (origin.clone(), note.clone(), action.clone());
        let (subject, refused) = (subject.clone(), refused.clone());
        let accessed = self.accessed.clone();
        Some(Self {
            origin,
            note,
            action,
            subject,
            refused,
            accessed,
            changed,
            documents: None,
            ..*self
        })
    }

    /// Decompresses the previous documents, in the order of `changed`.
    pub(super) fn documents(&self) -> Option<Vec<Option<Document>>> {
        let text = self.documents.as_ref()?.text().ok()?;
        let lines = text.split(|byte| *byte == b'\n').take(self.changed.len());
        let read = |line: &[u8]| match line {
            [] => Some(None),
            line => ballast_model::json::from_slice(line).ok().map(Some),
        };
        let documents: Vec<_> = lines.map(read).collect::<Option<_>>()?;
        (documents.len() == self.changed.len()).then_some(documents)
    }

    /// Returns the previous labels of each resource in `changed`, with `None` for one that did not exist. Returns
    /// `None` if the documents are not kept. This decompresses them.
    pub fn labels_before(&self) -> Option<Vec<Option<ballast_model::resource::Labels>>> {
        let documents = self.documents()?.into_iter();
        Some(documents.map(|it| it.map(|it| it.draft.labels().clone())).collect())
    }

    /// Verifies the record's hash and documents.
    pub(super) fn verify(&self) -> Result<(), &'static str> {
        if self.hash() != self.sha256 {
            return Err("it was modified after it was written");
        }
        if self.changed.len() == self.changed_count && hash_of(&self.changed) != self.changed_sha256
        {
            return Err("its resource list was modified after it was written");
        }
        let Some(documents) = &self.documents else { return Ok(()) };
        let unreadable = "its saved resource versions are unreadable";
        let text = documents.text().map_err(|_| unreadable)?;
        let mut lines = text.split(|byte| *byte == b'\n');
        for changed in &self.changed {
            let line = lines.next().ok_or(unreadable)?;
            if changed.before != Some(line).filter(|line| !line.is_empty()).map(Digest::of) {
                return Err("its saved resource versions were modified");
            }
        }
        Ok(())
    }
}

impl Document {
    /// Builds the document of a resource in `config`. Kinds that cannot be declared are never rolled back, so their
    /// secrets, such as passwords and tokens, are redacted.
    pub(super) fn of(config: &Config, resource: &ResourceRef) -> Option<Self> {
        let found = config.resource(resource.kind, &resource.name)?;
        let uid = found.uid().to_owned();
        if !resource.kind.is_declarable() {
            return Some(Self { uid, draft: found.redacted().to_draft() });
        }
        let mut draft = config.declared(&found);
        // Earlier versions stored private keys with the chain.
        if let AnyDraft::Certificate(draft) = &mut draft
            && let Cow::Owned(public) = draft.spec.public_chain_pem()
        {
            draft.spec.chain_pem = public;
        }
        Some(Self { uid, draft })
    }

    /// Serializes the same document as [`Document::of`], usually without cloning. Returns whether one was written.
    fn write(config: &Config, resource: &ResourceRef, line: &mut Vec<u8>) -> bool {
        let Some(found) = config.resource(resource.kind, &resource.name) else { return false };
        let is_as_stored = match &found {
            AnyResource::Certificate(it) => matches!(it.spec.public_chain_pem(), Cow::Borrowed(_)),
            _ if config.actions.on(resource.kind, &resource.name).next().is_some() => false,
            _ => resource.kind.is_declarable(),
        };
        // Compact JSON contains no line breaks, so each document is one line.
        let written = match is_as_stored {
            true => {
                serde_json::to_writer(line, &StoredDocument { uid: found.uid(), draft: &found })
            }
            false => serde_json::to_writer(line, &Self::of(config, resource)),
        };
        written.is_ok()
    }
}

/// A borrowed [`Document`], for a resource that can be serialized as it is stored.
#[derive(Serialize)]
struct StoredDocument<'a> {
    uid: &'a str,
    #[serde(serialize_with = "AnyResource::serialize_draft")]
    draft: &'a AnyResource,
}

impl Documents {
    fn text(&self) -> io::Result<Vec<u8>> {
        let mut text = Vec::new();
        DeflateDecoder::new(self.0.as_slice()).read_to_end(&mut text)?;
        Ok(text)
    }
}

impl std::fmt::Debug for Documents {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Documents({} bytes)", self.0.len())
    }
}

impl From<Documents> for String {
    fn from(documents: Documents) -> Self {
        STANDARD.encode(documents.0)
    }
}

impl TryFrom<String> for Documents {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        STANDARD.decode(text).map(Self)
    }
}

/// The hash of a value's JSON.
fn hash_of(value: &(impl Serialize + ?Sized)) -> Digest {
    Digest::of(&serde_json::to_vec(value).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use ballast_model::Kind;
    use serde_json::json;

    use super::*;

    #[test]
    fn borrowed_and_owned_documents_serialize_identically() {
        let key = json!({ "key_id": 1, "nonce": "n", "ciphertext": "c" });
        let with_key = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n";
        let documents = [
            (Kind::Pool, json!({ "members": [{ "address": "10.0.0.1", "port": 80 }] })),
            (Kind::Certificate, json!({ "chain_pem": "chain", "private_key_sealed": key })),
            (Kind::Certificate, json!({ "chain_pem": with_key, "private_key_sealed": key })),
            (
                Kind::Node,
                json!({ "node_id": 1, "role": "traffic", "cluster_address": "10.0.0.1:1" }),
            ),
        ];
        for (kind, spec) in documents {
            let resource = json!({
                "name": "a", "labels": { "b": "c" }, "description": "d", "spec": spec,
                "uid": "uid", "revision": 1, "created_at_ms": 1, "updated_at_ms": 1,
            });
            let config = json!({ kind.field(): [resource] });
            let config: Config = serde_json::from_value(config).unwrap();
            let resource = ResourceRef { kind, name: "a".to_owned() };
            let mut line = Vec::new();
            assert!(Document::write(&config, &resource, &mut line));
            let made = Document::of(&config, &resource).unwrap();
            assert_eq!(line, serde_json::to_vec(&made).unwrap());
        }
        let nothing = ResourceRef { kind: Kind::Pool, name: "a".to_owned() };
        assert!(!Document::write(&Config::default(), &nothing, &mut Vec::new()));
    }
}

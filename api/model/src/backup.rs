//! Backups: what one holds, and what restoring it would make of a cluster.
//!
//! Invariant: whatever is sealed with a cluster's key stands openly in a backup, since another cluster can't open it. A
//! backup therefore never leaves the memory but encrypted.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::api::AccountRules;
use crate::config::{AnyDraft, Config, Kind};
use crate::mesh::MeshRegistry;
use crate::message;
use crate::message::Message;
use crate::resource::ResourceRef;
use crate::spec::certificate::Sealed;
use crate::spec::node::NodeSpec;
use crate::spec::pool::member_states::GivenStates;
use crate::state::Snapshot;

/// The format of backups that this version writes, and the newest one that it reads.
pub const BACKUP_FORMAT: u32 = 1;
/// The one field of an object that stands for a secret that was sealed.
const OPENED: &str = "opened_base64";

/// Everything that it takes to make a cluster again.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Backup {
    /// The format, see [`BACKUP_FORMAT`].
    pub ballast_backup: u32,
    /// The version of Ballast that made it.
    pub version: String,
    /// The node that made it.
    pub node: String,
    /// When, in ms since the Unix epoch.
    pub made_at_ms: u64,
    /// The cluster's name.
    pub cluster_name: String,
    /// The cluster's random identifier.
    pub cluster_uid: String,
    /// The index of the configuration.
    pub index: u64,
    /// Every resource as `{"kind", "draft"}`, with its secrets.
    pub resources: Vec<Value>,
    /// The 2FA requirement. Absent in backups of earlier versions, where [`Backup::read`] looks it up in the history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account_rules: Option<AccountRules>,
    /// The workloads and enrollment tokens of the mesh.
    #[serde(default, skip_serializing_if = "MeshRegistry::is_empty")]
    pub mesh: MeshRegistry,
    /// The changes that led there, for people to read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<Value>,
    /// What could not be saved, in sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
}

/// Who can open a backup: whoever knows the passphrase, or has the key of a recipient.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BackupLock {
    /// A passphrase.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub passphrase: Option<String>,
    /// Public keys of age, such as `age1…`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub recipients: Vec<String>,
}

/// A backup as it is in its file, which a node is to open: `POST /restore`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupFile {
    /// The text of the file: encrypted, or as it was decrypted.
    pub file: String,
    /// What opens it, where it is encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passphrase: Option<String>,
}

/// The automatic backups of all nodes: `GET /backups`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct BackupReport {
    /// The report from each node.
    pub nodes: Vec<NodeBackups>,
}

/// The automatic backups of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeBackups {
    /// The node.
    pub node: String,
    /// The retained backups. Absent if the node configuration file lists no recipients, which disables automatic
    /// backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept: Option<KeptBackups>,
    /// Why there is no report: the node is unreachable or runs an older version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The backups that a node has created and retained.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeptBackups {
    /// Number of backups.
    pub count: usize,
    /// When the latest backup was created, in ms since the Unix epoch. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest_at_ms: Option<u64>,
    /// Why the last scheduled backup failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<String>,
}

/// Who makes a backup, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupOrigin {
    /// The version of Ballast.
    pub version: String,
    /// The node.
    pub node: String,
    /// The time, in ms since the Unix epoch.
    pub at_ms: u64,
}

/// Why a document can't be restored.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BackupError {
    /// It is something else.
    Foreign(String),
    /// It has no such resource.
    Missing(ResourceRef),
    /// This version can't read it.
    Newer {
        /// The version that made it.
        version: String,
    },
    /// A resource can't be read.
    Unreadable {
        /// The resource.
        resource: String,
        /// The version that made it.
        version: String,
        /// What is wrong with it.
        why: String,
    },
}

/// What of a backup is to be restored, and for whom.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoreChoice {
    /// These resources alone; empty: all.
    pub only: BTreeSet<ResourceRef>,
    /// Whether users, tokens and whatever else says who may do what come back too.
    pub with_accounts: bool,
    /// Who restores, as [`Origin`](crate::Origin) names them: their own account stays as it is.
    pub actor: String,
}

/// What a backup declares for a cluster.
#[derive(Clone, Debug, Default)]
pub struct Restored {
    /// Each resource, and whether its secrets were sealed again already.
    pub drafts: Vec<(AnyDraft, bool)>,
    /// What is left out or restored differently, in sentences.
    pub notes: Vec<String>,
}

/// [`Restored`], with notes that have message keys.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Restoration {
    /// Each resource, and whether its secrets have already been encrypted again.
    pub drafts: Vec<(AnyDraft, bool)>,
    /// What is skipped or restored differently.
    pub notes: Vec<Message>,
}

impl BackupError {
    /// The rest of a sentence whose subject is the file.
    pub fn message(&self) -> Message {
        match self {
            Self::Foreign(cause) => {
                message!("backup.foreign", "is not a Ballast backup: {cause}", cause)
            }
            Self::Missing(resource) => message!(
                "backup.missing_resource",
                "does not contain {resource}",
                resource = Message::from(resource)
            ),
            Self::Newer { version } => message!(
                "backup.newer",
                "was created by Ballast {version}, whose backups this version cannot \
                 read; upgrade first",
                version
            ),
            Self::Unreadable { resource, version, why } => message!(
                "backup.unreadable",
                "contains {resource}, which this version cannot read (created by \
                 Ballast {version}): {cause}",
                resource,
                version,
                cause = why
            ),
        }
    }
}

impl std::fmt::Display for BackupError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.message().text)
    }
}

impl std::error::Error for BackupError {}

impl std::fmt::Debug for Backup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Backup")
            .field("cluster_name", &self.cluster_name)
            .field("index", &self.index)
            .field("missing", &self.missing)
            .finish_non_exhaustive()
    }
}

impl std::fmt::Debug for BackupFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BackupFile").finish_non_exhaustive()
    }
}

impl std::fmt::Debug for BackupLock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BackupLock")
            .field("passphrase", &self.passphrase.as_ref().map(|_| "(secret)"))
            .field("recipients", &self.recipients)
            .finish()
    }
}

impl Backup {
    /// Everything in `snapshot`. `open` opens what was sealed with the cluster's key.
    pub fn new(
        snapshot: &Snapshot,
        origin: BackupOrigin,
        mut open: impl FnMut(&Sealed) -> Option<Vec<u8>>,
    ) -> Self {
        let (config, cluster) = (&snapshot.state.config, &snapshot.state.cluster);
        let mut missing = Vec::new();
        let resources = Kind::ALL.iter().flat_map(|kind| config.resources(*kind)).map(|resource| {
            let mut draft = resource.to_draft();
            let mut is_whole = true;
            if let AnyDraft::Certificate(draft) = &mut draft
                && draft.spec.acme.is_none()
                && let Some(sealed) = draft.spec.private_key_sealed.take()
            {
                // As people declare it, so that it is checked like theirs.
                let key = open(&sealed).and_then(|key| String::from_utf8(key).ok());
                is_whole = key.is_some();
                draft.spec.private_key_pem = key;
            }
            let mut document = serde_json::to_value(&draft).unwrap_or_default();
            is_whole &= open_secrets(&mut document, &mut open);
            if !is_whole {
                let named = ResourceRef { kind: resource.kind(), name: resource.name().to_owned() };
                missing.push(format!("{named}: cannot decrypt its secret with the cluster key"));
            }
            document
        });
        let resources = resources.collect();
        Self {
            ballast_backup: BACKUP_FORMAT,
            version: origin.version,
            node: origin.node,
            made_at_ms: origin.at_ms,
            cluster_name: cluster.name.clone(),
            cluster_uid: cluster.uid.clone(),
            index: snapshot.index,
            resources,
            account_rules: Some(AccountRules { second_factor_role: cluster.second_factor_role }),
            mesh: MeshRegistry::clone(&snapshot.state.mesh),
            history: Vec::new(),
            missing,
        }
    }

    /// Reads a backup of this or an earlier version.
    ///
    /// # Errors
    /// Where `document` is none, or a newer version made it.
    pub fn read(document: Value) -> Result<Self, BackupError> {
        let Some(format) = document.get("ballast_backup").and_then(Value::as_u64) else {
            return Err(BackupError::Foreign("the format version is missing".to_owned()));
        };
        if format > u64::from(BACKUP_FORMAT) {
            let version = document.get("version").and_then(Value::as_str).unwrap_or("(unknown)");
            return Err(BackupError::Newer { version: version.to_owned() });
        }
        let mut backup: Self = serde_json::from_value(document)
            .map_err(|error| BackupError::Foreign(error.to_string()))?;
        if backup.account_rules.is_none() {
            let last = backup.history.iter().rfind(|it| it["action"] == "require_second_factor");
            backup.account_rules = last.map(|entry| AccountRules {
                second_factor_role: Deserialize::deserialize(&entry["subject"]).ok(),
            });
        }
        Ok(backup)
    }

    /// What is in it, in its order.
    ///
    /// # Errors
    /// Where an entry is of an unknown kind.
    pub fn names(&self) -> Result<Vec<ResourceRef>, BackupError> {
        self.resources.iter().map(|document| self.name_of(document)).collect()
    }

    /// Leaves only these resources in it.
    ///
    /// # Errors
    /// Where it does not hold one of them.
    pub fn keep_only(&mut self, only: &BTreeSet<ResourceRef>) -> Result<(), BackupError> {
        let names = self.names()?;
        if let Some(absent) = only.iter().find(|resource| !names.contains(resource)) {
            return Err(BackupError::Missing(absent.clone()));
        }
        // The rules go with the users as a whole, not with a single one.
        if names.iter().any(|name| name.kind == Kind::User && !only.contains(name)) {
            self.account_rules = None;
        }
        let mut names = names.into_iter();
        self.resources.retain(|_| names.next().is_some_and(|name| only.contains(&name)));
        Ok(())
    }

    /// What it declares for a cluster that has `config`. `seal` seals with that cluster's key; it is given what
    /// stands in the same place now, to be kept where it is the same secret.
    ///
    /// # Errors
    /// Where a resource can't be read, or one that was chosen is not there.
    pub fn restore(
        self,
        config: &Config,
        choice: &RestoreChoice,
        seal: impl FnMut(&[u8], Option<Sealed>) -> Sealed,
    ) -> Result<Restored, BackupError> {
        let Restoration { drafts, notes } = self.restore_keyed(config, choice, seal)?;
        Ok(Restored { drafts, notes: notes.into_iter().map(|note| note.text).collect() })
    }

    /// Like [`Self::restore`], but the notes have message keys.
    ///
    /// # Errors
    /// Those of [`Self::restore`].
    pub fn restore_keyed(
        mut self,
        config: &Config,
        choice: &RestoreChoice,
        mut seal: impl FnMut(&[u8], Option<Sealed>) -> Sealed,
    ) -> Result<Restoration, BackupError> {
        if !choice.only.is_empty() {
            self.keep_only(&choice.only)?;
        }
        let mut restored = Restoration::default();
        let mut account_count = 0;
        for mut document in std::mem::take(&mut self.resources) {
            let name = self.name_of(&document)?;
            let existing = config.resource(name.kind, &name.name);
            if is_account(name.kind) {
                if !choice.with_accounts {
                    account_count += 1;
                    continue;
                }
                if existing.is_some() && is_own_account(&name, &choice.actor) {
                    restored.notes.push(message!(
                        "backup.own_account",
                        "{account} is not restored, because that account is running the restore",
                        account = Message::from(&name)
                    ));
                    continue;
                }
            }
            let present = existing.map(|existing| existing.to_draft());
            let present = present.and_then(|draft| serde_json::to_value(&draft).ok());
            let is_sealed = seal_secrets(&mut document, present.as_ref(), &mut seal);
            let draft = AnyDraft::from_value(name.kind, document["draft"].take());
            let draft = draft.map_err(|error| {
                let (resource, version) = (name.to_string(), self.version.clone());
                BackupError::Unreadable { resource, version, why: error.to_string() }
            })?;
            if let Some(draft) = fitted(draft, config, &mut restored.notes) {
                restored.drafts.push((draft, is_sealed));
            }
        }
        if account_count > 0 {
            restored.notes.push(match account_count {
                1 => message!(
                    "backup.one_account_skipped",
                    "1 account is skipped; set with_accounts to also restore users, \
                     tokens and identity providers"
                ),
                count => message!(
                    "backup.accounts_skipped",
                    "{count} accounts are skipped; set with_accounts to also restore \
                     users, tokens and identity providers",
                    count
                ),
            });
        }
        Ok(restored)
    }

    fn name_of(&self, document: &Value) -> Result<ResourceRef, BackupError> {
        let kind = document.get("kind").and_then(Value::as_str).unwrap_or_default();
        let name = document.pointer("/draft/name").and_then(Value::as_str).unwrap_or_default();
        match Kind::from_noun(kind) {
            Some(kind) => Ok(ResourceRef { kind, name: name.to_owned() }),
            None => Err(BackupError::Unreadable {
                resource: format!("{kind}/{name}"),
                version: self.version.clone(),
                why: "unknown resource kind".to_owned(),
            }),
        }
    }
}

/// The resource that `text` names as `kind/name`, such as `pool/web`.
pub fn resource_named(text: &str) -> Option<ResourceRef> {
    let (kind, name) = text.split_once('/')?;
    let kind = Kind::from_noun(kind).filter(|_| !name.is_empty())?;
    Some(ResourceRef { kind, name: name.to_owned() })
}

/// Whether resources of `kind` say who may do what.
fn is_account(kind: Kind) -> bool {
    !kind.is_declarable() && kind != Kind::Node
}

fn is_own_account(resource: &ResourceRef, actor: &str) -> bool {
    match resource.kind {
        Kind::User => resource.name == actor,
        Kind::Token => actor.strip_prefix("token/") == Some(resource.name.as_str()),
        _ => false,
    }
}

/// What `draft` comes to in a cluster whose nodes and members are others; none where it has no place there.
fn fitted(mut draft: AnyDraft, config: &Config, notes: &mut Vec<Message>) -> Option<AnyDraft> {
    match &mut draft {
        AnyDraft::Node(draft) => {
            let Some(node) = config.nodes.get(&draft.name) else {
                notes.push(message!(
                    "backup.node_skipped",
                    "{node} is skipped: this cluster has no node with that name",
                    node = Message::resource(Kind::Node, &draft.name)
                ));
                return None;
            };
            // Who it is was set when it joined, and its devices are those of the machine that it is now.
            let interfaces = match node.spec.interfaces.is_empty() {
                true => std::mem::take(&mut draft.spec.interfaces),
                false => node.spec.interfaces.clone(),
            };
            let capacity = draft.spec.capacity;
            draft.spec = NodeSpec { capacity, interfaces, ..node.spec.clone() };
        }
        AnyDraft::Pool(draft) if config.pools.get(&draft.name).is_some() => {
            // What operators want of members now is no older than the backup.
            draft.spec.given_states = Some(GivenStates::default());
        }
        AnyDraft::TrafficGroup(draft) => {
            let is_here = |node: &String| config.nodes.get(node).is_some();
            let (here, gone): (Vec<_>, Vec<_>) =
                std::mem::take(&mut draft.spec.nodes).into_iter().partition(is_here);
            if !gone.is_empty() {
                let group = Message::resource(Kind::TrafficGroup, &draft.name);
                let nodes = gone.join(", ");
                notes.push(match here.is_empty() {
                    true => message!(
                        "backup.group_on_all_nodes",
                        "{group} will run on every traffic node: this cluster has no node {nodes}",
                        group,
                        nodes
                    ),
                    false => message!(
                        "backup.group_on_other_nodes",
                        "{group} will run on its remaining nodes: this cluster has no node \
                         {nodes}",
                        group,
                        nodes
                    ),
                });
            }
            draft.spec.nodes = here;
        }
        _ => {}
    }
    Some(draft)
}

/// Puts every sealed secret openly in its place; false where one can't be opened.
fn open_secrets(value: &mut Value, open: &mut impl FnMut(&Sealed) -> Option<Vec<u8>>) -> bool {
    if let Some(sealed) = sealed_in(value) {
        let opened = open(&sealed);
        let is_open = opened.is_some();
        *value = opened.map_or(Value::Null, |secret| json!({ OPENED: STANDARD.encode(secret) }));
        return is_open;
    }
    let mut is_whole = true;
    match value {
        Value::Array(list) => {
            for inner in list {
                is_whole &= open_secrets(inner, open);
            }
        }
        Value::Object(fields) => {
            for inner in fields.values_mut() {
                is_whole &= open_secrets(inner, open);
            }
        }
        _ => {}
    }
    is_whole
}

/// Seals what [`open_secrets`] opened; whether there was anything.
fn seal_secrets(
    value: &mut Value,
    present: Option<&Value>,
    seal: &mut impl FnMut(&[u8], Option<Sealed>) -> Sealed,
) -> bool {
    if let Some(secret) = value.as_object().and_then(opened_in) {
        let sealed = seal(&secret, present.and_then(sealed_in));
        *value = serde_json::to_value(sealed).unwrap_or_default();
        return true;
    }
    let mut is_any = false;
    match value {
        Value::Array(list) => {
            for (place, inner) in list.iter_mut().enumerate() {
                is_any |= seal_secrets(inner, present.and_then(|it| it.get(place)), seal);
            }
        }
        Value::Object(fields) => {
            // Labels are free text, which could look like it.
            for (name, inner) in fields.iter_mut().filter(|(name, _)| *name != "labels") {
                is_any |= seal_secrets(inner, present.and_then(|it| it.get(name)), seal);
            }
        }
        _ => {}
    }
    is_any
}

fn sealed_in(value: &Value) -> Option<Sealed> {
    let is_sealed = value.as_object()?.contains_key("ciphertext");
    is_sealed.then(|| Sealed::deserialize(value).ok()).flatten()
}

fn opened_in(fields: &Map<String, Value>) -> Option<Vec<u8>> {
    let text = fields.get(OPENED).filter(|_| fields.len() == 1)?;
    STANDARD.decode(text.as_str()?).ok()
}

#[cfg(test)]
mod tests;

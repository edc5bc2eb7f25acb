//! The contents of a backup, and the changes that restoring it makes to a cluster.
//!
//! Invariant: secrets that are encrypted with the cluster key are stored as plaintext in a backup, because another
//! cluster could not decrypt them. A backup must therefore be encrypted before it leaves memory.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::api::AccountRules;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::{ResourceRef, Sealed};
use crate::config::{AnyDraft, Config};
use crate::log::mesh::MeshRegistry;
use crate::message;
use crate::spec::node::NodeSpec;
use crate::spec::pool::member_states::GivenStates;
use crate::spec::site::CERTIFICATE_LABEL;
use crate::state::Snapshot;

mod secrets;

use secrets::{open_secrets, seal_secrets};

/// The format of backups that this version writes, and the newest one that it reads.
pub const BACKUP_FORMAT: u32 = 1;

/// Everything needed to rebuild a cluster.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub struct Backup {
    /// The format, see [`BACKUP_FORMAT`].
    pub ballast_backup: u32,
    /// The version of Ballast that created the backup.
    pub version: String,
    /// The node that created the backup.
    pub node: String,
    /// When it was created, in ms since the Unix epoch.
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
    /// The change history, for reference only.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<Value>,
    /// Human-readable descriptions of anything that could not be backed up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
}

/// How a backup is encrypted: with a passphrase, or to the public keys of recipients.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct BackupLock {
    /// A passphrase.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub passphrase: Option<String>,
    /// The recipients' age public keys, such as `age1…`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub recipients: Vec<String>,
}

/// A backup file for a node to open: `POST /restore`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupFile {
    /// The contents of the file, either encrypted or already decrypted.
    pub file: String,
    /// The passphrase, if the file is encrypted.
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

/// Which node creates a backup, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupOrigin {
    /// The version of Ballast.
    pub version: String,
    /// The node.
    pub node: String,
    /// The time, in ms since the Unix epoch.
    pub at_ms: u64,
}

/// Why a document cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum BackupError {
    /// The document is not a backup.
    Foreign(String),
    /// The backup does not contain a requested resource.
    Missing(ResourceRef),
    /// The backup's format is too new for this version.
    Newer {
        /// The version that created the backup.
        version: String,
    },
    /// A resource cannot be parsed.
    Unreadable {
        /// The resource.
        resource: String,
        /// The version that created the backup.
        version: String,
        /// What is wrong with it.
        why: String,
    },
}

/// Which parts of a backup to restore, and who is restoring them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RestoreChoice {
    /// Restore only these resources. If empty, restore all of them.
    pub only: BTreeSet<ResourceRef>,
    /// Whether to also restore users, tokens and other access control settings.
    pub with_accounts: bool,
    /// The actor who runs the restore, as named in [`Origin`](crate::Origin). Their own account is not changed.
    pub actor: String,
}

/// The resources to apply to a cluster in order to restore a backup.
#[derive(Clone, Debug, Default)]
pub struct Restored {
    /// Each resource, and whether its secrets have already been encrypted again.
    pub drafts: Vec<(AnyDraft, bool)>,
    /// Human-readable notes on what is skipped or restored differently.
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
    /// Creates a backup of everything in `snapshot`. `open` decrypts a secret with the cluster key.
    pub fn new(
        snapshot: &Snapshot,
        origin: BackupOrigin,
        mut open: impl FnMut(&Sealed) -> Option<Vec<u8>>,
    ) -> Self {
        let (config, cluster) = (&snapshot.state.config, &snapshot.state.cluster);
        let mut missing = Vec::new();
        let resources = Kind::ALL.iter().flat_map(|kind| config.resources(*kind)).map(|resource| {
            let mut draft = config.declared(&resource);
            let mut is_whole = true;
            if let AnyDraft::Certificate(draft) = &mut draft
                && draft.spec.acme.is_none()
                && let Some(sealed) = draft.spec.private_key_sealed.take()
            {
                // Store the key in the field that users set, so that a restore validates it the same way.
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
    /// Fails if `document` is not a backup, or has a newer format.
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

    /// Lists the resources in the backup, in order.
    ///
    /// # Errors
    /// Fails if an entry has an unknown kind.
    pub fn names(&self) -> Result<Vec<ResourceRef>, BackupError> {
        self.resources.iter().map(|document| self.name_of(document)).collect()
    }

    /// Removes all resources from the backup except those in `only`.
    ///
    /// # Errors
    /// Fails if the backup does not contain one of them.
    pub fn keep_only(&mut self, only: &BTreeSet<ResourceRef>) -> Result<(), BackupError> {
        let names = self.names()?;
        if let Some(absent) = only.iter().find(|resource| !names.contains(resource)) {
            return Err(BackupError::Missing(absent.clone()));
        }
        let mut only = only.clone();
        only.extend(self.label_sites(&only).into_iter().filter(|it| names.contains(it)));
        only.extend(crate::config::derived_from(&only));
        // The account rules are restored only together with all users.
        if names.iter().any(|name| name.kind == Kind::User && !only.contains(name)) {
            self.account_rules = None;
        }
        let mut names = names.into_iter();
        self.resources.retain(|_| names.next().is_some_and(|name| only.contains(&name)));
        Ok(())
    }

    /// The sites and pools that the labels of these discovery sources have created. Without them, the labels would create
    /// the sites again without their protections.
    fn label_sites(&self, sources: &BTreeSet<ResourceRef>) -> Vec<ResourceRef> {
        let is_chosen = |service: &Value| {
            let name = service["source"].as_str().unwrap_or_default().to_owned();
            sources.contains(&ResourceRef { kind: Kind::DiscoverySource, name })
        };
        let pools = self.resources.iter().map(|it| &it["draft"]).filter(|it| {
            it["labels"]["ballast.lb/controller"] == crate::spec::discovery_source::CONTROLLER
                && it["spec"]["services"].as_array().is_some_and(|it| it.iter().any(is_chosen))
        });
        let names = pools.filter_map(|it| it["name"].as_str());
        names
            .flat_map(|name| {
                [Kind::Pool, Kind::Site].map(|kind| ResourceRef { kind, name: name.to_owned() })
            })
            .collect()
    }

    /// Returns the resources to apply to a cluster that has `config`. `seal` encrypts a secret with that cluster's key.
    /// It also receives the current encrypted value of the field, so that it can keep it if the secret is unchanged.
    ///
    /// # Errors
    /// Fails if a resource cannot be parsed, or a selected resource is not in the backup.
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
                if !choice.with_accounts && name.kind == Kind::BackupSchedule {
                    restored.notes.push(message!(
                        "backup.schedule_skipped",
                        "{schedule} is skipped, because its backups give access to all secrets; set \
                         with_accounts to restore it",
                        schedule = Message::from(&name)
                    ));
                    continue;
                }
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
            if let Some(mut draft) = adapt_to_cluster(draft, config, &mut restored.notes) {
                draft.keep_actions(config);
                restored.drafts.push((draft, is_sealed));
            }
        }
        // A site's automatic certificate cannot exist without the site.
        let sites = restored.drafts.iter().filter(|(draft, _)| draft.kind() == Kind::Site);
        let sites: BTreeSet<_> = sites.map(|(draft, _)| draft.name().to_owned()).collect();
        restored.drafts.retain(|(draft, _)| {
            let site =
                draft.labels().get(CERTIFICATE_LABEL).filter(|_| draft.kind() == Kind::Certificate);
            site.is_none_or(|name| sites.contains(name) || config.sites.get(name).is_some())
        });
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

/// Parses a resource reference of the form `kind/name`, such as `pool/web`.
pub fn resource_named(text: &str) -> Option<ResourceRef> {
    let (kind, name) = text.split_once('/')?;
    let kind = Kind::from_noun(kind).filter(|_| !name.is_empty())?;
    Some(ResourceRef { kind, name: name.to_owned() })
}

/// Whether resources of `kind` control access.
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

/// Adapts `draft` to a cluster that may have different nodes and members. Returns `None` if it must be skipped.
fn adapt_to_cluster(
    mut draft: AnyDraft,
    config: &Config,
    notes: &mut Vec<Message>,
) -> Option<AnyDraft> {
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
            // The node's identity was set when it joined, and its interfaces belong to the current machine.
            let interfaces = match node.spec.interfaces.is_empty() {
                true => std::mem::take(&mut draft.spec.interfaces),
                false => node.spec.interfaces.clone(),
            };
            let capacity = draft.spec.capacity;
            draft.spec = NodeSpec { capacity, interfaces, ..node.spec.clone() };
        }
        AnyDraft::Pool(draft) if config.pools.get(&draft.name).is_some() => {
            // Keep the members' current states, which are at least as recent as the backup.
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

#[cfg(test)]
mod tests;

//! Backup and restore of the whole cluster.
//!
//! Private keys that decrypt backups are never sent to the server: the client decrypts the backup and sends its
//! contents. A restore is planned, validated and written like a configuration file: atomically, in one log entry.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{Method, StatusCode, header};
use axum::response::IntoResponse;
use ballast_backup::{Key, OpenError, SealError};
use ballast_clock::now_ms;
use ballast_model::api::ApplyReport;
use ballast_model::backup::{
    Backup, BackupError, BackupFile, BackupLock, BackupOrigin, BackupReport, NodeBackups,
    RestoreChoice, resource_named,
};
use ballast_model::mesh::MeshChange;
use ballast_model::plan::PlanAction;
use ballast_model::{
    Command, CommandBody, FieldErrors, Kind, Message, Outcome, PlanOptions, ResourceRef, Role,
    Snapshot, message, plan,
};
use ballast_raft_store::Store;
use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::base::blocking::heavy;
use crate::base::constants::DECLARATION_MAX_BYTES;
use crate::base::controlled;
use crate::base::failure::{self, Answer, Failure, chain};
use crate::base::schema::schema;
use crate::changes::prepare::{prepare, seal_if_changed};
use crate::changes::warnings::{snat, warnings};
use crate::changes::{outlook, write};
use crate::configuration::declaration::planned_edits;
use crate::configuration::history;
use crate::context::accesses;
use crate::context::call::{self, Call};
use crate::context::route::{Access, ParameterText, Route};
use crate::peers::protocol::BACKUPS;

mod account_rules;
mod credentials;
mod failback;
mod mesh;
mod rollouts;

pub(crate) use credentials::revived_for_clients;

/// Timeout for fetching another node's list of backups.
const PEER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// Maximum size of a backup's encryption settings, in bytes. Each post-quantum recipient key takes 2 KiB.
const LOCK_MAX_BYTES: usize = 128 * 1024;

/// Returns the backup and restore routes.
pub(crate) fn routes() -> Vec<Route> {
    let (admin, viewer) = (Access::AtLeast(Role::Admin), Access::AtLeast(Role::Viewer));
    vec![
        Route::new(Method::POST, "/api/v1/backup", admin, async |call| create_backup(&call).await)
            .in_turns(|app| &app.applies)
            .described(
                "back_up",
                "Creates a full backup of the cluster, including private keys, encrypted with age \
                 (age-encryption.org)",
            )
            .reads(LOCK_MAX_BYTES)
            .takes(json!({
                "type": "object",
                "description": "How to encrypt the backup: with a passphrase, or to age public keys",
                "properties": {
                    "passphrase": { "type": "string" },
                    "recipients": { "type": "array", "items": { "type": "string" } },
                },
            }))
            .answers_with(
                "200",
                "The encrypted backup file",
                Some(("application/octet-stream", json!({ "type": "string" }))),
            ),
        Route::new(Method::GET, "/api/v1/backups", viewer, async |call| kept(&call).await)
            .described("list_backups", "Lists the automatic backups of each node")
            .unless_limited()
            .answers("200", "The report from each node", schema("BackupReport")),
        Route::new(Method::POST, "/api/v1/restore", admin, async |call| restore(&call).await)
            .in_turns(|app| &app.applies)
            .described(
                "restore",
                "Restores a backup atomically; the body is either the decrypted backup, or the \
                 backup file as text with its passphrase",
            )
            .with_own_parameters(parameter)
            .with_parameters(&[
                "dry_run",
                "if_index",
                "note",
                "only",
                "prune",
                "wait",
                "wait_timeout_ms",
                "with_accounts",
            ])
            .reads(DECLARATION_MAX_BYTES)
            .if_too_large(
                || message!("restore.too_large", "restore one resource kind at a time, for example \
                                                  with `ballastctl restore FILE --only \
                                                  certificates`"),
            )
            .takes(json!({
                "type": "object",
                "properties": {
                    "file": { "type": "string" },
                    "passphrase": { "type": "string" },
                },
            }))
            .answers("200", "The result and the list of changes", schema("ApplyReport")),
    ]
}

fn parameter(name: &str) -> Option<ParameterText> {
    let boolean = || json!({ "type": "boolean", "default": false });
    match name {
        "only" => Some((
            json!({ "type": "array", "items": { "type": "string" } }),
            "Restore only this resource, given as kind/name, such as pool/web; can be repeated",
        )),
        "prune" => Some((
            boolean(),
            "Delete resources that are not in the backup. Affects only the kinds that \
             configuration files can contain",
        )),
        "with_accounts" => Some((
            boolean(),
            "Also restore users, tokens, identity providers and the 2FA requirement. The caller's \
             own account is not changed",
        )),
        _ => None,
    }
}

/// Creates an encrypted backup from this node's copy of the state. Blocks for about a second with a passphrase.
///
/// # Errors
/// Fails if `lock` has no usable passphrase or recipient.
pub fn back_up(store: &Store, lock: &BackupLock) -> Result<Vec<u8>, SealError> {
    ballast_backup::check(lock)?;
    let origin = BackupOrigin {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        node: store.node_name().to_owned(),
        at_ms: now_ms(),
    };
    let mut backup =
        Backup::new(&store.snapshot(), origin, |sealed| store.keys().open(sealed).ok());
    let history = store.read_history();
    let entries = history.records().map(|record| history::entry(&history, record));
    backup.history = entries.filter_map(|entry| serde_json::to_value(entry).ok()).collect();
    for missing in &backup.missing {
        tracing::warn!(missing, "backup is incomplete");
    }
    ballast_backup::seal(&backup, lock)
}

/// `POST /backup`.
async fn create_backup(call: &Call) -> Answer {
    let lock: BackupLock = call.json()?;
    // Without a quorum, a possibly stale backup is better than none.
    let _newest = call.app.store.read_barrier().await;
    let store = call.app.store.clone();
    let made = tokio::task::spawn_blocking(move || back_up(&store, &lock));
    let file = made.await.map_err(Failure::internal)?.map_err(|error| match error {
        SealError::Lock(why) => {
            Failure::new(422, "invalid_lock", "Invalid backup encryption settings", why)
        }
        other => Failure::internal(other),
    })?;
    accesses::downloaded(call, accesses::BACKUP).await;
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::CONTENT_DISPOSITION, "attachment; filename=\"ballast-backup.age\""),
    ];
    Ok((StatusCode::OK, headers, file).into_response())
}

/// `GET /backups`.
async fn kept(call: &Call) -> Answer {
    let (app, snapshot) = (&call.app, call.app.snapshot());
    let nodes = snapshot.state.config.nodes.iter().map(|node| async {
        let id = node.spec.node_id;
        let told = match id == app.store.node_id() {
            true => Ok(app.node.backups()),
            false => app.store.peers().call(id, BACKUPS, &(), PEER_TIMEOUT).await,
        };
        let (kept, error) = match told {
            Ok(kept) => (kept, None),
            Err(error) => (None, Some(chain(&error))),
        };
        NodeBackups { node: node.name.clone(), kept, error }
    });
    failure::json(StatusCode::OK, &BackupReport { nodes: join_all(nodes).await })
}

/// Reads the backup from a request body, which holds either the decrypted backup or the encrypted file.
fn read(body: Value) -> Answer<Backup> {
    let is_file = body.get("file").is_some();
    let document = if is_file { open(&call::read(body)?)? } else { body };
    Backup::read(document).map_err(|error| unusable(&error))
}

/// Decrypts a backup file. Deriving the key from a passphrase is slow and takes 64 MiB of memory.
fn open(sent: &BackupFile) -> Answer<Value> {
    let fault = |field: &str, code: &str, why: Message| {
        let mut faults = FieldErrors::default();
        faults.push(field, code, why);
        Failure::invalid(faults)
    };
    let file = sent.file.as_bytes();
    match ballast_backup::has_passphrase(file) {
        Ok(true) => {}
        Ok(false) => {
            let why = message!(
                "restore.needs_identity",
                "is encrypted to an age recipient, whose private key must not be uploaded; decrypt \
                 it with `age -d -i key.txt` and restore the result"
            );
            return Err(fault("file", "needs_identity", why));
        }
        // The file may already be decrypted.
        Err(OpenError::Foreign) => {
            let why = message!(
                "restore.not_a_backup",
                "is not a backup: expected an age file or its decrypted contents"
            );
            let text = call::parse(file, DECLARATION_MAX_BYTES);
            return text.map_err(|_| fault("file", "no_backup", why));
        }
        Err(error) => return Err(fault("file", "no_backup", error.to_message())),
    }
    let Some(passphrase) = sent.passphrase.clone().filter(|text| !text.is_empty()) else {
        return Err(fault(
            "passphrase",
            "required",
            message!("restore.passphrase_required", "is required to decrypt the backup"),
        ));
    };
    match ballast_backup::content(file, &Key::Passphrase(passphrase)) {
        Ok(text) => call::parse(&text, DECLARATION_MAX_BYTES),
        Err(OpenError::WrongPassphrase) => Err(fault(
            "passphrase",
            "wrong_passphrase",
            message!("restore.wrong_passphrase", "does not decrypt the backup"),
        )),
        Err(error) => Err(fault("file", "no_backup", error.to_message())),
    }
}

/// `POST /restore`.
async fn restore(call: &Call) -> Answer {
    let choice = choice(call)?;
    let options = PlanOptions { prune: call.flag("prune")?, label: None };
    if options.prune && !choice.only.is_empty() {
        return Err(Failure::parameter(
            "prune",
            message!(
                "restore.prune_with_only",
                "cannot be combined with the only parameter, because it applies to the whole \
                 backup"
            ),
        ));
    }
    let body = call.large_json(Ok).await?;
    let mut backup =
        tokio::task::spawn_blocking(move || read(body)).await.map_err(Failure::internal)??;
    if !choice.only.is_empty() {
        backup.keep_only(&choice.only).map_err(|error| unusable(&error))?;
    }
    call.explain(format!("restored from the backup at index {}", backup.index))?;
    let snapshot = call.app.fresh_snapshot().await?;
    check_unchanged(call, &snapshot)?;
    let rules = account_rules::decide(&backup, &choice, snapshot.state.cluster.second_factor_role);
    let is_whole = choice.only.is_empty();
    let is_same_cluster = backup.cluster_uid == snapshot.state.cluster.uid;
    let running_services = mesh::running_services(&backup);
    // Workloads may have enrolled after a backup that has none.
    let saved = mesh::take(&mut backup)?.filter(|it| !it.is_empty() || !is_same_cluster);
    let (keys, now) = (call.app.store.keys().clone(), Arc::clone(&snapshot));
    let restored = heavy(call.body.len(), move || {
        let seal = |secret: &[u8], present| seal_if_changed(&keys, secret, present);
        backup.restore_keyed(&now.state.config, &choice, seal).map_err(|error| unusable(&error))
    });
    let restored = restored.await??;

    let mut faults = FieldErrors::default();
    let mut drafts = Vec::with_capacity(restored.drafts.len());
    let mut revived = Vec::new();
    for (mut draft, is_sealed) in restored.drafts {
        if is_whole && controlled::is_outdated(&snapshot.state.config, &draft) {
            continue;
        }
        revived.extend(credentials::reconcile(&mut draft, &snapshot.state.config, is_same_cluster));
        if is_same_cluster {
            rollouts::remove_outdated(&snapshot.state.config, &mut draft);
        }
        snapshot.state.complete_for_older_nodes(&mut draft);
        // The backup already contains server-generated fields, such as password hashes.
        if draft.kind().is_declarable() && !is_sealed {
            prepare(call, &snapshot.state.config, &mut draft, &mut faults).await?;
        }
        drafts.push(draft);
    }
    let starts_over = mesh::starts_over(&snapshot.state, &drafts, is_same_cluster);
    if starts_over && !is_same_cluster {
        mesh::check_complete(&running_services, &drafts)?;
    }
    let (mesh_changes, mesh_note) =
        saved.map(|it| mesh::changes(&snapshot.state.mesh, it, starts_over)).unwrap_or_default();
    let restores_workloads = starts_over && !mesh_changes.is_empty();
    let (mut notes, before) = (restored.notes, Arc::clone(&snapshot));
    notes.extend(mesh_note);
    let planned = heavy(call.body.len(), move || {
        let config = &snapshot.state.config;
        let mut plan = plan::plan(config, snapshot.index, &drafts, &options);
        controlled::spare(config, &mut plan);
        let usual = plan.take_warnings();
        plan.warn(revived);
        plan.warn(failback::warnings(config, &drafts));
        plan.warn(notes.into_iter().map(|note| plan::Warning::general("restore_note", note)));
        plan.warn(usual);
        let edits = planned_edits(config, &plan, drafts);
        (plan, edits)
    });
    let (mut plan, edits) = planned.await?;
    let declared = plan.items.iter().map(|item| item.resource.clone()).collect();
    let body = CommandBody::Edit { edits };
    plan.warn(rules.warning);
    let mut required = None;
    let role = if call.flag("dry_run")? { None } else { rules.role };
    if let Some(role) = role
        && faults.is_empty()
        && account_rules::would_pass(call, &before, &body)?
    {
        required = Some(account_rules::require(call, role).await?);
    }
    let mut done = write::commit_declared(call, body, faults.into_vec(), &declared).await?;
    if !mesh_changes.is_empty() {
        // Clients do not send a restore whose plan is empty.
        let meshes = plan.items.iter_mut().filter(|it| it.resource.kind == Kind::Mesh);
        meshes
            .filter(|it| it.action == PlanAction::Unchanged)
            .for_each(|it| it.action = PlanAction::Update);
    }
    for mut change in mesh_changes.into_iter().filter(|_| !call.flag("dry_run").unwrap_or(true)) {
        if let (MeshChange::Restore(saved), Some(mesh)) = (&mut change, done.state.config.mesh())
            && starts_over
            && before.state.keeps_workload_details()
        {
            saved.mark_restored(now_ms() / 1_000, mesh.spec.certificate_lifetime_s.into());
        }
        let command = Command::new(call.origin(), now_ms(), CommandBody::ChangeMesh { change });
        if let Outcome::Rejected { rejection } = call.app.store.propose(command).await? {
            let detail = message!(
                "restore.mesh_rejected",
                "the configuration is restored, but not all mesh workloads and revocations ({rejection}); restore the backup again",
                rejection
            );
            return Err(Failure::new(409, "not_able", "Restore incomplete", detail));
        }
        done.written = true;
    }
    if let Some(role) = role.filter(|_| required.is_none()) {
        // A concurrent change made the restore valid after all.
        required = Some(account_rules::require(call, role).await?);
    }
    if let Some(index) = required {
        (done.written, done.index) = (true, done.index.max(index));
    }
    // The nodes know nothing yet of the workloads that are restored.
    let predicts = call.flag("dry_run")? && !restores_workloads;
    let reports = outlook::observed(call, &before.state.config, predicts).await;
    plan.warn(outlook::outages(&before.state.config, &done.state.config, &reports));
    plan.warn(warnings(&call.app, &done.state.config, &plan));
    plan.warn(crate::changes::warnings::mesh::of_workloads(&before.state, &done.state.config));
    let restored_sites: BTreeSet<_> = plan
        .items
        .iter()
        .filter(|it| it.action == PlanAction::Update)
        .map(|it| it.resource.clone())
        .collect();
    let is_restored = |kind, name: &str| {
        kind == Kind::Site && restored_sites.contains(&ResourceRef { kind, name: name.to_owned() })
    };
    plan.warn(plan::site_warnings(&before.state.config, &done.state.config, &is_restored));
    plan.warn(snat::warnings(&before.state.config, &done.state.config));
    let report = ApplyReport { applied: done.written, index: done.index, plan };
    Ok(done.note(failure::json(StatusCode::OK, &report)?))
}

fn choice(call: &Call) -> Answer<RestoreChoice> {
    let mut only = BTreeSet::new();
    for (_, text) in call.query.iter().filter(|(key, _)| key == "only") {
        let resource = resource_named(text).ok_or_else(|| {
            Failure::parameter(
                "only",
                message!(
                    "api.not_a_resource",
                    "must have the form kind/name, such as pool/web (got {text:?})",
                    text
                ),
            )
        })?;
        only.insert(resource);
    }
    let with_accounts = call.flag("with_accounts")?;
    Ok(RestoreChoice { only, with_accounts, actor: call.actor().to_owned() })
}

/// Fails if the configuration has changed since the caller's preview (`if_index`).
fn check_unchanged(call: &Call, snapshot: &Snapshot) -> Answer<()> {
    if call.parameter("if_index").is_none() {
        return Ok(());
    }
    let index = call.number("if_index", 0, 0, u64::MAX)?;
    let since = call.app.recent.since(index, snapshot, false);
    let is_known = index <= snapshot.index && since.is_complete;
    if (since.changed.is_empty() && is_known) || write::is_repetition(call, snapshot)? {
        return Ok(());
    }
    let detail = message!(
        "restore.configuration_changed",
        "the configuration has changed since index {index}; preview the restore again",
        index
    );
    Err(Failure::new(412, "configuration_changed", "The configuration has changed", detail))
}

fn unusable(error: &BackupError) -> Failure {
    let detail = message!("restore.unusable", "the file {reason}", reason = error.message());
    Failure::new(422, "backup_unusable", "Cannot restore the backup", detail)
}

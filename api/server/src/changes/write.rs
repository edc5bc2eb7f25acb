//! Changing the configuration: rehearse, propose, wait.
//!
//! Nothing is proposed that the rehearsal refuses, and nothing that changes nothing. A rehearsal on
//! a view that may be behind is believed only where it says that there is something to do: the
//! state machine decides again, and that decision counts.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderName, HeaderValue};
use axum::response::Response;
use ballast_model::limits::{CONFIRM_WITHIN_MAX_MS, CONFIRM_WITHIN_MIN_MS};
use ballast_model::pem::holds_private_key;
use ballast_model::spec::policy::RegionSource;
use ballast_model::{
    AnyDraft, Command, CommandBody, Config, Edit, EditAction, FieldError, Outcome, Problem,
    Rejection, ResourceRef, Scope, Snapshot, State, message,
};
use ballast_raft_store::Proposal;

use crate::base::blocking::{INLINE_MAX_BYTES, heavy};
use crate::base::constants::INDEX_HEADER;
use crate::base::failure::{Answer, Failure};
use crate::changes::contention::Retries;
use crate::context::app::App;
use crate::context::call::Call;
use crate::peers::reports::reports;
use crate::peers::wait;
use crate::scope;

pub(crate) mod checks;
mod owners;
pub(crate) mod pending;

pub use owners::silent_owners;

/// How long `?wait=applied` waits unless told otherwise, in ms.
pub(crate) const WAIT_DEFAULT_MS: u64 = 10_000;
/// How long it may be told to wait, in ms.
pub(crate) const WAIT_MAX_MS: u64 = 60_000;
/// How long this node may take to apply what the cluster has committed before it answers anyway.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// The shortest `confirm_within_ms` with `auto_confirm`. The check needs several samples of the metrics history.
const AUTO_CONFIRM_MIN_MS: u64 = 60_000;

/// What an edit is reckoned to hold at least, in bytes.
const EDIT_BYTES: usize = 256;

/// What a write came to.
pub struct Done {
    /// The state after it, or for a dry run the state that it would lead to.
    pub state: State,
    /// The index of the write, or of the state that it would not change.
    pub index: u64,
    /// Whether something was written.
    pub written: bool,
    /// For a dry run that would change something: the configuration as it is.
    pub(crate) compared_with: Option<Arc<Snapshot>>,
    /// Whether it had been done before under its idempotency key.
    replayed: bool,
    /// Whether it waits to be confirmed.
    is_provisional: bool,
    /// Nodes that do not carry it out yet; none where nobody waited.
    not_applied: Vec<String>,
}

/// What a command would come to.
enum Rehearsal {
    Changes(Box<State>),
    Nothing,
    Replayed(u64),
}

type Rehearsed = Result<Rehearsal, Rejection>;

/// Makes edits, all or none. `faults` are those that were found already: nothing is made if there
/// are any, and they are reported together with all others.
pub(crate) async fn edit(call: &Call, edits: Vec<Edit>, faults: Vec<FieldError>) -> Answer<Done> {
    if faults.is_empty()
        && let Some(done) = pending::edit(call, &edits).await?
    {
        return Ok(done);
    }
    let of_members = edits.iter().filter(|it| matches!(it.action, EditAction::SetMember { .. }));
    let pools: BTreeSet<_> = of_members.map(|it| it.name.clone()).collect();
    let done = commit(call, CommandBody::Edit { edits }, faults).await?;
    if !pools.is_empty() && done.not_applied.iter().any(|entry| entry.ends_with("=unreachable")) {
        let config = &done.state.config;
        let reports = reports(&call.app, config).await;
        pools
            .iter()
            .try_for_each(|pool| owners::check_updated(config, pool, &reports, |_| true))?;
    }
    Ok(done)
}

/// Carries a command out under the call's wishes: `dry_run`, `wait`, `Idempotency-Key`.
pub async fn commit(call: &Call, body: CommandBody, faults: Vec<FieldError>) -> Answer<Done> {
    let declared = body.edits().iter().map(Edit::resource).collect();
    commit_declared(call, body, faults, &declared).await
}

/// The same where more was `declared` than has to be changed: who waits, waits for all of it.
pub(crate) async fn commit_declared(
    call: &Call,
    body: CommandBody,
    faults: Vec<FieldError>,
    declared: &BTreeSet<ResourceRef>,
) -> Answer<Done> {
    let wishes = Wishes::of(call)?;
    let command = Arc::new(call.command(provisional(call, body)?)?);
    let is_provisional = matches!(command.body, CommandBody::ProvisionalEdit { .. });
    let app = &call.app;
    let mut retries = Retries::new();
    let mut done = loop {
        match attempt(call, &command, &faults, wishes.dry_run).await? {
            Some(done) => break done,
            None => retries.back_off().await?,
        }
    };
    done.is_provisional = is_provisional && done.is_stored();
    if let Some(timeout) = wishes.wait.filter(|_| !wishes.dry_run) {
        call.release_work();
        let snapshot = app.snapshot();
        let index = done.index;
        done.not_applied = wait::until_applied(app, &snapshot, index, declared, timeout).await;
    }
    Ok(done)
}

/// Checks the command and proposes it. None if what it was checked against changed before it was applied.
async fn attempt(
    call: &Call,
    command: &Arc<Command>,
    faults: &[FieldError],
    dry_run: bool,
) -> Answer<Option<Done>> {
    let app = &call.app;
    // A way back may be long where what asks for it is short.
    let bytes = call.body.len().max(command.body.edits().len() * EDIT_BYTES);
    let preparing = async {
        match dry_run || bytes <= INLINE_MAX_BYTES {
            true => None,
            // Meanwhile, since most of a large command's time goes by with one or the other.
            false => Some(Proposal::prepare(Arc::clone(command)).await),
        }
    };
    let (rehearsed, prepared) = tokio::join!(rehearse(app, bytes, command), preparing);
    let (snapshot, rehearsal) = rehearsed?;
    let (scope, config, edits) = (call.scope(), &snapshot.state.config, command.body.edits());
    let done = match checks::run(call, &snapshot.state, &command.body, rehearsal, faults).await? {
        Rehearsal::Changes(state) if dry_run => {
            let index = snapshot.index;
            Done { compared_with: Some(snapshot), ..Done::unwritten(*state, index) }
        }
        Rehearsal::Nothing => Done::unwritten(snapshot.state.clone(), snapshot.index),
        Rehearsal::Replayed(index) => {
            Done { replayed: true, ..Done::unwritten(snapshot.state.clone(), index) }
        }
        Rehearsal::Changes(_) => {
            if command.body.edits().iter().any(holds_plain_secret) {
                return Err(Failure::internal(
                    "refusing to write an unencrypted secret to the Raft log",
                ));
            }
            let prepared = match prepared {
                Some(prepared) if scope.is_unlimited() => prepared,
                _ => {
                    let mut command = Command::clone(command);
                    scope::pin(scope, &snapshot, &mut command.body);
                    Proposal::prepare(Arc::new(command)).await
                }
            };
            let prepared = prepared.map_err(|rejection| refused(rejection, Vec::new()))?;
            let proposed = propose(app, prepared.rehearsed_on(Arc::clone(&snapshot))).await;
            return proposed
                .map_err(|failure| scope::without_others(scope, config, edits, &[], failure));
        }
    };
    Ok(Some(done))
}

impl Done {
    /// Whether it is in the store, by this call or by an earlier one.
    pub(crate) fn is_stored(&self) -> bool {
        self.written || self.replayed
    }

    fn unwritten(state: State, index: u64) -> Self {
        Self {
            state,
            index,
            written: false,
            compared_with: None,
            replayed: false,
            is_provisional: false,
            not_applied: Vec::new(),
        }
    }

    fn at(snapshot: &Snapshot, index: u64) -> Self {
        Self { written: true, ..Self::unwritten(snapshot.state.clone(), index) }
    }

    /// Adds to an answer what the caller wants to know of the write.
    pub fn note(&self, mut response: Response) -> Response {
        let headers = response.headers_mut();
        headers.insert(HeaderName::from_static(INDEX_HEADER), self.index.into());
        if self.is_provisional {
            headers.insert(HeaderName::from_static("x-ballast-unconfirmed"), self.index.into());
        }
        if !self.not_applied.is_empty()
            && let Ok(value) = HeaderValue::from_str(&self.not_applied.join(", "))
        {
            headers.insert(HeaderName::from_static("x-ballast-not-applied"), value);
        }
        if self.replayed {
            let name = HeaderName::from_static("idempotency-replayed");
            headers.insert(name, HeaderValue::from_static("true"));
        }
        response
    }
}

/// The same as a change that waits to be confirmed, where the caller asks for that (`confirm_within_ms`).
fn provisional(call: &Call, body: CommandBody) -> Answer<CommandBody> {
    let auto_confirm = call.flag("auto_confirm")?;
    if call.parameter("confirm_within_ms").is_none() {
        let why = message!("api.auto_confirm_alone", "requires confirm_within_ms");
        return if auto_confirm { Err(Failure::parameter("auto_confirm", why)) } else { Ok(body) };
    }
    let min_ms = if auto_confirm { AUTO_CONFIRM_MIN_MS } else { CONFIRM_WITHIN_MIN_MS };
    let max_ms = CONFIRM_WITHIN_MAX_MS;
    let confirm_within_ms = call.number("confirm_within_ms", max_ms, min_ms, max_ms)?;
    Ok(match body {
        CommandBody::Edit { edits } => {
            CommandBody::ProvisionalEdit { edits, confirm_within_ms, auto_confirm }
        }
        other => other,
    })
}

/// What a write is asked to do besides itself.
struct Wishes {
    dry_run: bool,
    wait: Option<Duration>,
}

impl Wishes {
    fn of(call: &Call) -> Answer<Self> {
        let wait_ms = call.number("wait_timeout_ms", WAIT_DEFAULT_MS, 0, WAIT_MAX_MS)?;
        let wait = match call.parameter("wait") {
            None => None,
            Some("applied") => Some(Duration::from_millis(wait_ms)),
            Some(other) => {
                return Err(Failure::parameter(
                    "wait",
                    message!("api.invalid_wait", "must be \"applied\" (got {other:?})", other),
                ));
            }
        };
        Ok(Self { dry_run: call.flag("dry_run")?, wait })
    }
}

/// Whether the call was carried out before, under its idempotency key.
pub(crate) fn is_repetition(call: &Call, snapshot: &Snapshot) -> Answer<bool> {
    let command = call.command(CommandBody::Edit { edits: Vec::new() })?;
    Ok(matches!(rehearsed(snapshot, &command), Ok(Rehearsal::Replayed(_))))
}

async fn rehearse(
    app: &App,
    bytes: usize,
    command: &Arc<Command>,
) -> Answer<(Arc<Snapshot>, Rehearsed)> {
    let snapshot = app.snapshot();
    let rehearsal = rehearse_on(&snapshot, bytes, command).await?;
    if matches!(rehearsal, Ok(Rehearsal::Changes(_) | Rehearsal::Replayed(_))) {
        return Ok((snapshot, rehearsal));
    }
    // This node may not have applied yet what another one acknowledged.
    match (app.fresh_snapshot().await, rehearsal) {
        (Ok(fresh), _) => {
            let rehearsal = rehearse_on(&fresh, bytes, command).await?;
            Ok((fresh, rehearsal))
        }
        // Taking a node out of its traffic groups needs a quorum too: say how to get one.
        (Err(error), _) if matches!(command.body, CommandBody::RemoveNode { .. }) => {
            Err(error.into())
        }
        // What is wrong with the input is worth more than that nothing could be written anyway.
        (Err(_), Err(rejection)) if !is_precondition(&rejection) => Ok((snapshot, Err(rejection))),
        (Err(error), _) => Err(error.into()),
    }
}

/// Whether a command was refused for the revision that is there, of which a node that is behind knows nothing.
fn is_precondition(rejection: &Rejection) -> bool {
    matches!(rejection, Rejection::AlreadyExists { .. } | Rejection::RevisionMismatch { .. })
}

async fn rehearse_on(
    snapshot: &Arc<Snapshot>,
    bytes: usize,
    command: &Arc<Command>,
) -> Answer<Rehearsed> {
    let (snapshot, command) = (Arc::clone(snapshot), Arc::clone(command));
    heavy(bytes, move || rehearsed(&snapshot, &command)).await
}

fn rehearsed(snapshot: &Snapshot, command: &Command) -> Rehearsed {
    let mut state = snapshot.state.clone();
    match state.rehearse(snapshot.index + 1, command) {
        Outcome::Rejected { rejection } => Err(rejection),
        Outcome::Replayed { index } => Ok(Rehearsal::Replayed(index)),
        Outcome::Applied { changed, .. } => {
            let is_edit = matches!(
                command.body,
                CommandBody::Edit { .. } | CommandBody::ProvisionalEdit { .. }
            );
            Ok(if is_edit && changed.is_empty() {
                Rehearsal::Nothing
            } else {
                Rehearsal::Changes(Box::new(state))
            })
        }
    }
}

async fn propose(app: &App, proposal: Proposal) -> Answer<Option<Done>> {
    match app.store.propose_prepared(proposal).await? {
        Outcome::Applied { index, .. } => Ok(Some(Done::at(&*caught_up(app, index).await, index))),
        Outcome::Replayed { index } => {
            Ok(Some(Done { replayed: true, ..Done::at(&*caught_up(app, index).await, index) }))
        }
        Outcome::Rejected { rejection: Rejection::Outdated } => {
            app.fresh_snapshot().await?;
            Ok(None)
        }
        Outcome::Rejected { rejection } => Err(refused(rejection, Vec::new())),
    }
}

/// The snapshot once it holds `index`, so that the answer shows what was written.
pub(crate) async fn caught_up(app: &App, index: u64) -> Arc<Snapshot> {
    let mut watch = app.store.watch();
    let reached = watch.wait_for(|snapshot| snapshot.index >= index);
    match tokio::time::timeout(CATCH_UP_TIMEOUT, reached).await {
        Ok(Ok(snapshot)) => Arc::clone(&snapshot),
        // It is committed all the same; the answer shows what is here.
        Ok(Err(_)) | Err(_) => app.snapshot(),
    }
}

/// A rejection together with faults that were found before.
pub(crate) fn refused(rejection: Rejection, mut faults: Vec<FieldError>) -> Failure {
    let Rejection::Invalid { errors } = rejection else { return rejection.into() };
    for error in errors {
        let is_known =
            |fault: &FieldError| fault.pointer == error.pointer && fault.resource == error.resource;
        if !faults.iter().any(is_known) {
            faults.push(error);
        }
    }
    Problem::invalid(faults).into()
}

/// Like [`refused`], without what `scope` may not see.
pub(crate) fn refused_for(
    scope: &Scope,
    config: &Config,
    edits: &[Edit],
    rejection: Rejection,
    faults: &[FieldError],
) -> Failure {
    scope::without_others(scope, config, edits, faults, refused(rejection, faults.to_vec()))
}

fn holds_plain_secret(edit: &Edit) -> bool {
    let EditAction::Put { draft, .. } = &edit.action else { return false };
    match draft.as_ref() {
        AnyDraft::AcmeAccount(draft) => {
            draft.spec.external_account.as_ref().is_some_and(|external| external.hmac_key.is_some())
        }
        AnyDraft::Certificate(draft) => {
            draft.spec.private_key_pem.is_some() || holds_private_key(&draft.spec.chain_pem)
        }
        AnyDraft::IdentityProvider(draft) => draft.spec.secret.is_some(),
        AnyDraft::CredentialSet(draft) => draft.spec.has_plaintext(),
        AnyDraft::Script(draft) => draft.spec.secret.is_some(),
        AnyDraft::JwtProvider(draft) => {
            draft.spec.hmac.as_ref().is_some_and(|hmac| hmac.secret.is_some())
        }
        AnyDraft::BackupSchedule(draft) => draft.spec.has_plaintext(),
        AnyDraft::DiscoverySource(draft) => draft.spec.acl_token.is_some(),
        AnyDraft::Notifier(draft) => draft.spec.has_plaintext(),
        AnyDraft::Policy(draft) => !draft.spec.secrets.is_empty(),
        AnyDraft::Region(draft) => draft.spec.sources.iter().any(RegionSource::has_plain_query),
        AnyDraft::Site(draft) => !draft.spec.secrets.is_empty(),
        AnyDraft::User(draft) => draft.spec.password.is_some(),
        _ => false,
    }
}

//! Signing in and out, and the first administrator.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use axum::response::IntoResponse as _;
use ballast_clock::now_ms;
use ballast_model::api::{Credentials, SessionInfo, SetupRequest, SetupState};
use ballast_model::limits::NAME_MAX_CHARS;
use ballast_model::{
    AnyDraft, Command, CommandBody, Draft, Edit, FieldErrors, Origin, Outcome, Rejection, Role,
    SecondFactor, UserSpec,
};
use ballast_raft_store::ProposeError;
use ballast_raft_store::identity::setup_code_hash;

use crate::accounts::account::check_code;
use crate::accounts::sign_in::{keep, no_session, open, throttle, wrong_credentials};
use crate::accounts::{identity, recovery};
use crate::base::crypto::{equal_in_constant_time, random_id};
use crate::base::failure::{self, Answer, Failure};
use crate::changes::write;
use crate::context::accesses;
use crate::context::app::App;
use crate::context::call::Call;
use crate::credentials::session::Claims;

/// Under which name attempts at the setup code are counted: no user can be called so.
const SETUP_ATTEMPTS: &str = "(setup)";
/// How often the end of a session is computed anew because somebody else changed something meanwhile.
const END_ATTEMPT_COUNT: usize = 10;
/// How often a pending sign-out checks for a quorum.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) fn setup_state(call: &Call) -> Answer {
    let required = call.app.snapshot().state.cluster.setup_code_hash.is_some()
        || call.app.store.identity().pending_recovery().is_some();
    failure::json(StatusCode::OK, &SetupState { required })
}

/// Makes the first administrator.
pub(crate) async fn set_up(call: &Call) -> Answer {
    let request: SetupRequest = call.json()?;
    throttle(call, SETUP_ATTEMPTS)?;
    let code_hash = setup_code_hash(&request.code);
    let snapshot = call.app.fresh_snapshot().await?;
    let expected = snapshot.state.cluster.setup_code_hash.as_deref().unwrap_or("");
    let recovery = recovery::pending(&call.app, &code_hash);
    if recovery.is_none() && !equal_in_constant_time(code_hash.as_bytes(), expected.as_bytes()) {
        return Err(Rejection::SetupCodeInvalid.into());
    }
    let mut spec = UserSpec {
        role: Role::Admin,
        password: Some(request.password.clone()),
        ..UserSpec::default()
    };
    check_user(&request.username, &spec)?;
    let known = snapshot.state.config.users.get(&request.username);
    if known.is_some_and(|user| user.spec.second_factor.is_some()) {
        // It may be lost: that is what recovery is for.
        spec.second_factor = Some(SecondFactor::default());
    }
    let hash = call.app.passwords.hash(&request.password).await?;
    spec.password_hash = Some(hash.clone());
    spec.password = None;
    let draft = AnyDraft::User(Draft::new(&request.username, spec));
    let edits = vec![Edit::put(draft, random_id())];
    if let Some(pending) = &recovery {
        recovery::let_in(call, pending, edits).await?;
    } else {
        write::commit(call, CommandBody::Setup { code_hash, edits }, Vec::new()).await?;
    }
    call.app.throttle.succeeded(SETUP_ATTEMPTS, &call.source);
    let (user, source) = (request.username.as_str(), call.source.as_str());
    tracing::info!(target: "audit", user, source, "administrator created with a setup code");
    open(call, &request.username, &hash, StatusCode::CREATED)
}

/// `POST /sessions`.
pub(crate) async fn log_in(call: &Call) -> Answer {
    let credentials: Credentials = call.json()?;
    if let Some(opened) = identity::log_in(call, &credentials).await? {
        return Ok(opened);
    }
    let name = credentials.username.as_str();
    if name.len() > NAME_MAX_CHARS {
        return Err(wrong_credentials());
    }
    throttle(call, name)?;
    let _share = call.app.passwords.share(&call.source)?;
    let snapshot = call.app.snapshot();
    let user = snapshot.state.config.users.get(name);
    let hash = user.and_then(|user| user.spec.password_hash.as_deref());
    let is_right = call.app.passwords.verify(&credentials.password, hash).await?;
    let Some(user) = user.filter(|user| is_right && !user.spec.disabled) else {
        return Err(wrong_credentials());
    };
    check_code(call, user, credentials.code.as_deref()).await?;
    call.app.throttle.succeeded(name, &call.source);
    let response = open(call, name, hash.unwrap_or(""), StatusCode::CREATED)?;
    accesses::signed_in(call, name, user.spec.role).await;
    Ok(response)
}

/// `GET /sessions/current`.
pub(crate) fn current(call: &Call) -> Answer {
    let Some(caller) = &call.caller else {
        return Err(Failure::internal("request has no authenticated caller"));
    };
    let csrf_token = caller.session.as_ref().map(|claims| call.app.sessions.csrf_token(claims));
    let info = SessionInfo {
        user: caller.actor.clone(),
        role: caller.role,
        expires_at_ms: caller.expires_at_ms,
        csrf_token,
    };
    failure::json(StatusCode::OK, &info)
}

/// `DELETE /sessions/current`. The session ends at once on this node, and on the others when that is committed,
/// which is retried until there is a quorum. If it is rejected or can't be retried, the caller gets the error.
pub(crate) async fn log_out(call: &Call) -> Answer {
    let mut response = failure::no_content();
    let Some(claims) = call.caller.as_ref().and_then(|caller| caller.session.as_ref()) else {
        return Err(no_session());
    };
    call.app.sessions.revoke(claims, now_ms());
    let ending = call.app.sessions.ending(claims, &call.app.snapshot().state, now_ms());
    match end(&call.app, claims, call.command(ending)?).await {
        Ok(Outcome::Applied { .. } | Outcome::Replayed { .. }) => {}
        Ok(Outcome::Rejected { rejection }) => {
            tracing::warn!(%rejection, "sign-out took effect on this node only");
            response = Failure::from(rejection).into_response();
        }
        Err(error) => {
            tracing::warn!(%error, "sign-out took effect on this node only");
            if !end_later(call, claims) {
                response = Failure::from(error).into_response();
            }
        }
    }
    keep(call, &mut response, "")?;
    Ok(response)
}

/// Ends a session on all nodes; again from the start if somebody else was quicker to change what that
/// depends on.
async fn end(app: &App, claims: &Claims, mut command: Command) -> Result<Outcome, ProposeError> {
    let mut attempt_count = 0;
    loop {
        let outcome = app.store.propose(command.clone()).await?;
        attempt_count += 1;
        let is_outdated = matches!(
            outcome,
            Outcome::Rejected {
                rejection: Rejection::RevisionMismatch { .. } | Rejection::TooMany { .. }
            }
        );
        if !is_outdated || attempt_count == END_ATTEMPT_COUNT {
            return Ok(outcome);
        }
        let snapshot = app.fresh_snapshot().await?;
        command.body = app.sessions.ending(claims, &snapshot.state, now_ms());
    }
}

/// Ends a session on all nodes as soon as there is a quorum. False if too many sign-outs wait already.
fn end_later(call: &Call, claims: &Claims) -> bool {
    let Ok(place) = Arc::clone(&call.app.pending_sign_outs).try_acquire_owned() else {
        return false;
    };
    let (app, claims, origin) = (Arc::clone(&call.app), claims.clone(), call.origin());
    call.app.writes.spawn(async move {
        let ending = end_with_quorum(&app, &claims, &origin);
        if app.shutdown.run_until_cancelled(ending).await.is_none() {
            let user = claims.user;
            tracing::warn!(
                user,
                "stopping with a sign-out that was not committed: end this user's sessions"
            );
        }
        drop(place);
    });
    true
}

async fn end_with_quorum(app: &App, claims: &Claims, origin: &Origin) {
    while claims.expires_at_ms > now_ms() {
        tokio::time::sleep(RETRY_INTERVAL).await;
        if !app.store.status().has_quorum {
            continue;
        }
        let ending = app.sessions.ending(claims, &app.snapshot().state, now_ms());
        let note = Some(format!("signed out on {} without a quorum", app.store.node_name()));
        let command = Command { note, ..Command::new(origin.clone(), now_ms(), ending) };
        match end(app, claims, command).await {
            Ok(Outcome::Applied { .. } | Outcome::Replayed { .. }) => return,
            Ok(Outcome::Rejected { rejection }) => {
                return tracing::warn!(%rejection, "sign-out took effect on this node only");
            }
            Err(error) => tracing::debug!(%error, "committing a sign-out failed; will retry"),
        }
    }
}

/// The faults of a first user, as pointers into the setup request.
fn check_user(name: &str, spec: &UserSpec) -> Result<(), Failure> {
    let mut errors = FieldErrors::default();
    Draft::new(name, spec.clone()).validate(&mut errors);
    let mut found = errors.into_vec();
    for error in &mut found {
        error.pointer = match error.pointer.as_str() {
            "/name" => "/username".to_owned(),
            pointer => pointer.trim_start_matches("/spec").to_owned(),
        };
    }
    if found.is_empty() { Ok(()) } else { Err(ballast_model::Problem::invalid(found).into()) }
}

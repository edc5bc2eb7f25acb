//! Self-service account management: password, two-factor authentication (2FA) and sessions.
//!
//! Changing the password or 2FA requires the current password, so a stolen session cannot take over the account.

mod factor;

use std::sync::Arc;

use axum::http::{Method, StatusCode};
use ballast_clock::now_ms;
use ballast_model::api::{
    AccountInfo, AccountRules, PasswordChange, RecoveryCodes, SecondFactorConfirmation,
    SecondFactorOffer, SecondFactorRequest,
};
use ballast_model::{
    AnyDraft, CommandBody, Draft, Edit, FieldErrors, Kind, Outcome, Precondition, Problem,
    Resource, Role, SecondFactor, TokenSpec, UserSpec, message,
};

use crate::accounts::sign_in::{no_session, open, throttle};
use crate::base::constants::{NOTE, PUBLIC_BODY_MAX_BYTES};
use crate::base::crypto::{random_id, sha256_hex};
use crate::base::failure::{self, Answer, Failure};
use crate::base::schema::schema;
use crate::changes::prepare::prepare;
use crate::changes::write;
use crate::context::auth::needs_factor;
use crate::context::call::Call;
use crate::context::route::{Access, Route};
use crate::credentials::sealed::Carried as _;
use crate::credentials::{session, totp};

pub(crate) use factor::check_code;

/// How many recovery codes a user gets.
const RECOVERY_CODE_COUNT: usize = 10;
/// Time limit for confirming a 2FA setup with the first code, in ms (10 min).
const ENROLMENT_MS: u64 = 10 * 60 * 1_000;

/// Every role may manage its own account.
const OWN: Access = Access::AtLeast(Role::Viewer);

/// A stored user resource.
type User = Arc<Resource<UserSpec>>;

/// Returns the account routes.
pub(crate) fn routes() -> Vec<Route> {
    let own = own_routes().into_iter().map(|route| {
        let route = route.of_account();
        let route = if route.is_write() { route.with_parameters(NOTE) } else { route };
        if route.body.is_some() { route.reads(PUBLIC_BODY_MAX_BYTES) } else { route }
    });
    own.chain(common_routes()).collect()
}

/// Routes for the caller's own account.
fn own_routes() -> Vec<Route> {
    let totp = "/api/v1/account/totp";
    vec![
        Route::new(Method::GET, "/api/v1/account", OWN, async |call| show(&call))
            .described("read_own_account", "Returns the caller's permissions and 2FA status")
            .answers("200", "The account", schema("AccountInfo")),
        Route::new(Method::PUT, "/api/v1/account/password", OWN, async |call| {
            change_password(&call).await
        })
        .described(
            "change_own_password",
            "Changes the caller's password and ends the caller's other sessions",
        )
        .takes(schema("PasswordChange"))
        .answers("200", "A new session; the session cookie is set", schema("SessionInfo")),
        Route::new(Method::DELETE, "/api/v1/account/sessions", OWN, async |call| {
            end_own_sessions(&call).await
        })
        .described("end_own_sessions", "Ends all of the caller's sessions, including this one")
        .answers_with("204", "Success", None),
        Route::new(Method::POST, totp, OWN, async |call| offer_factor(&call).await)
            .described(
                "begin_second_factor",
                "Generates a TOTP secret for 2FA setup; nothing is stored yet",
            )
            .takes(schema("SecondFactorRequest"))
            .answers("200", "The secret, shown only once", schema("SecondFactorOffer")),
        Route::new(Method::POST, &format!("{totp}/confirm"), OWN, async |call| {
            confirm_factor(&call).await
        })
        .described("confirm_second_factor", "Enables 2FA by verifying the first code")
        .takes(schema("SecondFactorConfirmation"))
        .answers("200", "The recovery codes, shown only once", schema("RecoveryCodes")),
        Route::new(Method::POST, &format!("{totp}/disable"), OWN, async |call| {
            disable_factor(&call).await
        })
        .described("disable_second_factor", "Disables 2FA for the caller")
        .takes(schema("SecondFactorRequest"))
        .answers_with("204", "Success", None),
    ]
}

/// Routes for the account rules and for other users' accounts.
fn common_routes() -> Vec<Route> {
    let admin = Access::AtLeast(Role::Admin);
    let (rules, end) = ("/api/v1/account-rules", "/api/v1/users/{name}/end-sessions");
    vec![
        Route::new(Method::GET, rules, OWN, async |call| show_rules(&call))
            .unless_limited()
            .described("read_account_rules", "Returns the requirements for all accounts")
            .answers("200", "The rules", schema("AccountRules")),
        Route::new(Method::PUT, rules, admin, async |call| set_rules(&call).await)
            .unless_limited()
            .described("put_account_rules", "Sets the requirements for all accounts")
            .with_parameters(NOTE)
            .reads(PUBLIC_BODY_MAX_BYTES)
            .takes(schema("AccountRules"))
            .answers("200", "The rules", schema("AccountRules")),
        Route::new(Method::POST, end, admin, async |call| end_sessions(&call, call.name()).await)
            .unless_limited()
            .described(
                "end_sessions",
                "Ends all sessions of a local user, or of an SSO user given as name@provider",
            )
            .with_parameters(NOTE)
            .answers_with("204", "Success", None),
    ]
}

fn show(call: &Call) -> Answer {
    let Some(caller) = &call.caller else {
        return Err(Failure::internal("request has no authenticated caller"));
    };
    let user = own_user(call).ok();
    let factor = user.as_ref().and_then(|user| user.spec.second_factor.as_ref());
    let snapshot = call.app.snapshot();
    let info = AccountInfo {
        user: caller.actor.clone(),
        role: caller.role,
        scope: caller.scope.selectors().iter().map(ToString::to_string).collect(),
        is_local: user.is_some(),
        second_factor_since_ms: factor.map(|factor| factor.enrolled_at_ms),
        recovery_code_count: factor.map_or(0, |factor| factor.recovery_hashes.len()),
        second_factor_required: user.as_ref().is_some_and(|it| needs_factor(&it.spec, &snapshot)),
    };
    failure::json(StatusCode::OK, &info)
}

fn show_rules(call: &Call) -> Answer {
    let second_factor_role = call.app.snapshot().state.cluster.second_factor_role;
    failure::json(StatusCode::OK, &AccountRules { second_factor_role })
}

async fn set_rules(call: &Call) -> Answer {
    let rules: AccountRules = call.json()?;
    check_not_weakened(call, rules.second_factor_role).await?;
    let body = CommandBody::RequireSecondFactor { role: rules.second_factor_role };
    let done = write::commit(call, body, Vec::new()).await?;
    Ok(done.note(failure::json(StatusCode::OK, &rules)?))
}

/// A token that expires or is limited to networks can't lift 2FA from anyone, just as it can't for a single user.
async fn check_not_weakened(call: &Call, wanted: Option<Role>) -> Answer<()> {
    let unlimited = TokenSpec { role: Role::Admin, ..TokenSpec::default() };
    let token = call.caller.as_ref().and_then(|caller| caller.token.as_ref());
    if token.is_none_or(|token| token.includes(&unlimited)) {
        return Ok(());
    }
    let present = call.app.fresh_snapshot().await?.state.cluster.second_factor_role;
    if present.is_none_or(|present| wanted.is_some_and(|wanted| wanted <= present)) {
        return Ok(());
    }
    let mut errors = FieldErrors::default();
    let why = message!(
        "auth.2fa_rule_weakened",
        "cannot be weakened with a token that expires or is restricted to networks"
    );
    errors.push("second_factor_role", "not_allowed", why);
    Err(Failure::invalid(errors))
}

async fn change_password(call: &Call) -> Answer {
    let change: PasswordChange = call.json()?;
    let user = own_user(call)?;
    check_password(call, &user, &change.old_password).await?;
    let mut errors = FieldErrors::default();
    if change.old_password == change.new_password {
        errors.push(
            "new_password",
            "unchanged",
            message!("auth.password_unchanged", "must differ from the current password"),
        );
        return Err(Failure::invalid(errors));
    }
    let mut spec = user.redacted().spec;
    spec.password = Some(change.new_password);
    check_new(&user.name, &spec)?;
    let mut draft = user.to_draft();
    draft.spec = spec;
    let mut draft = AnyDraft::User(draft);
    let snapshot = call.app.snapshot();
    prepare(call, &snapshot.state.config, &mut draft, &mut errors).await?;
    store(call, &user, draft, "changed the password").await?;
    let snapshot = call.app.snapshot();
    let stored = snapshot.state.config.users.get(&user.name);
    let hash = stored.and_then(|user| user.spec.password_hash.as_deref()).unwrap_or("");
    open(call, &user.name, hash, StatusCode::OK)
}

/// Validates a new password. The error pointers refer to the request body.
fn check_new(name: &str, spec: &UserSpec) -> Result<(), Failure> {
    let mut errors = FieldErrors::default();
    Draft::new(name, spec.clone()).validate(&mut errors);
    let mut found = errors.into_vec();
    found.retain(|error| error.pointer == "/spec/password");
    for error in &mut found {
        "/new_password".clone_into(&mut error.pointer);
    }
    if found.is_empty() { Ok(()) } else { Err(Problem::invalid(found).into()) }
}

async fn offer_factor(call: &Call) -> Answer {
    let request: SecondFactorRequest = call.json()?;
    let user = own_user(call)?;
    check_password(call, &user, &request.password).await?;
    if user.spec.second_factor.is_some() {
        let detail = message!(
            "auth.2fa_enabled",
            "2FA is already enabled; disable it first with `ballastctl totp disable`"
        );
        return Err(Failure::new(409, "second_factor_exists", "2FA is already enabled", detail));
    }
    let secret: [u8; totp::SECRET_BYTES] = rand::random();
    let text = totp::base32(&secret);
    let snapshot = call.app.snapshot();
    let offer = SecondFactorOffer {
        otpauth_uri: totp::uri(&snapshot.state.cluster.name, &user.name, &text),
        secret: text,
        enrolment: factor::Enrolment::new(&user.uid, &secret, now_ms() + ENROLMENT_MS)
            .seal(call.app.store.keys())?,
    };
    failure::json(StatusCode::OK, &offer)
}

async fn confirm_factor(call: &Call) -> Answer {
    let confirmation: SecondFactorConfirmation = call.json()?;
    let user = own_user(call)?;
    throttle(call, &user.name)?;
    let enrolment = factor::Enrolment::open(call.app.store.keys(), &confirmation.enrolment)
        .filter(|enrolment| enrolment.is_of(&user.uid, now_ms()));
    let Some(secret) = enrolment.and_then(|enrolment| enrolment.secret()) else {
        let detail = message!(
            "auth.2fa_setup_expired",
            "the 2FA setup is more than 10 minutes old or belongs to another user; start again"
        );
        return Err(Failure::new(409, "enrolment_invalid", "Invalid 2FA setup", detail));
    };
    let code = factor::normalize_code(&confirmation.code);
    let Some(step) = totp::matching_step(&secret, &code, now_ms()) else {
        return Err(factor::wrong_code(403));
    };
    // Consume the confirmation code, so that it cannot also be used to sign in.
    factor::mark_used(call, &user, step).await?;
    call.app.throttle.succeeded(&user.name, &call.source);
    let codes: Vec<String> = (0..RECOVERY_CODE_COUNT).map(|_| factor::recovery_code()).collect();
    let hashes = codes.iter().map(|code| sha256_hex(factor::normalize_code(code).as_bytes()));
    let mut draft = user.to_draft();
    draft.spec.second_factor = Some(SecondFactor {
        enrolled_at_ms: now_ms(),
        secret_sealed: Some(call.app.store.keys().seal(&secret)),
        recovery_hashes: hashes.collect(),
    });
    store(call, &user, AnyDraft::User(draft), "enabled 2FA").await?;
    failure::json(StatusCode::OK, &RecoveryCodes { recovery_codes: codes })
}

async fn disable_factor(call: &Call) -> Answer {
    let request: SecondFactorRequest = call.json()?;
    let user = own_user(call)?;
    check_password(call, &user, &request.password).await?;
    check_code(call, &user, request.code.as_deref()).await?;
    // Reload the user, because using a recovery code changes the resource.
    let user = own_user(call)?;
    let mut draft = user.to_draft();
    draft.spec.second_factor = Some(SecondFactor::default());
    store(call, &user, AnyDraft::User(draft), "disabled 2FA").await?;
    Ok(failure::no_content())
}

async fn end_own_sessions(call: &Call) -> Answer {
    let caller = call.caller.as_ref().filter(|caller| caller.session.is_some());
    let caller = caller.ok_or_else(no_session)?;
    end_sessions(call, &caller.actor).await
}

async fn end_sessions(call: &Call, name: &str) -> Answer {
    let snapshot = call.app.fresh_snapshot().await?;
    let Some(ending) = session::end_all(name, &snapshot.state, now_ms()) else {
        return Err(Failure::missing(Kind::User, name));
    };
    propose(call, name, ending, "ended all sessions").await?;
    Ok(failure::no_content())
}

/// Returns the signed-in local user.
fn own_user(call: &Call) -> Answer<User> {
    let caller = call.caller.as_ref().filter(|caller| caller.session.is_some());
    let snapshot = call.app.snapshot();
    let user = caller.and_then(|caller| snapshot.state.config.users.get(&caller.actor));
    user.cloned().ok_or_else(|| {
        let detail = message!(
            "auth.local_users_only",
            "this operation is only available to local users who are signed in with a password"
        );
        Failure::new(409, "no_local_user", "Not a local user", detail)
    })
}

/// Verifies the current password, with the same rate limits as a sign-in.
async fn check_password(call: &Call, user: &User, password: &str) -> Answer<()> {
    throttle(call, &user.name)?;
    let _share = call.app.passwords.share(&call.source)?;
    let hash = user.spec.password_hash.as_deref();
    if !call.app.passwords.verify(password, hash).await? {
        let detail = message!("auth.password_incorrect", "the current password is incorrect");
        return Err(Failure::new(403, "password_wrong", "Incorrect password", detail));
    }
    call.app.throttle.take_back(&user.name, &call.source);
    Ok(())
}

/// Stores the user, unless it was modified concurrently.
async fn store(call: &Call, user: &User, draft: AnyDraft, what: &str) -> Answer<()> {
    let edit = Edit::put(draft, random_id()).only_if(Precondition::Revision(user.revision));
    propose(call, &user.name, CommandBody::Edit { edits: vec![edit] }, what).await
}

/// Proposes an account change without checking the caller's role or scope. For an edit, `what` is prepended to the
/// note, because the audit trail does not show changes to secrets.
async fn propose(call: &Call, user: &str, body: CommandBody, what: &str) -> Answer<()> {
    let mut command = call.command(body)?;
    if matches!(command.body, CommandBody::Edit { .. }) {
        let note = command.note.take();
        command.note = Some(note.map_or_else(|| what.to_owned(), |note| format!("{what}: {note}")));
    }
    // Single-use operations must not be replayable with an idempotency key.
    command.idempotency = None;
    if command.origin.actor.is_empty() {
        // The user is still signing in, so the request has no actor yet.
        user.clone_into(&mut command.origin.actor);
    }
    call.app.snapshot().state.check(&command)?;
    match call.app.store.propose(command).await? {
        Outcome::Applied { index, .. } | Outcome::Replayed { index } => {
            write::caught_up(&call.app, index).await;
            Ok(())
        }
        Outcome::Rejected { rejection } => Err(rejection.into()),
    }
}

//! The steps that all ways of signing in share.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use ballast_clock::now_ms;
use ballast_model::api::SessionInfo;
use ballast_model::message;

use crate::base::failure::{self, Answer, Failure};
use crate::context::call::Call;
use crate::credentials::session::SESSION_LIFETIME_MS;

/// There is nothing to end where a token asks.
pub(crate) fn no_session() -> Failure {
    let detail = message!(
        "auth.no_session",
        "you are authenticated with an API token; delete the token instead"
    );
    Failure::new(409, "no_session", "There is no session to end", detail)
}

/// Opens a session on the strength of the password with that hash: it ends where the user has another one by
/// now.
pub(crate) fn open(
    call: &Call,
    name: &str,
    password_hash: &str,
    status: StatusCode,
) -> Answer<Response> {
    let snapshot = call.app.snapshot();
    let Some(user) = snapshot.state.config.users.get(name) else { return Err(wrong_credentials()) };
    let now_ms = now_ms();
    let (claims, value) = call.app.sessions.open(name, password_hash, now_ms);
    let info = SessionInfo {
        user: name.to_owned(),
        role: user.spec.role,
        expires_at_ms: Some(now_ms + SESSION_LIFETIME_MS),
        csrf_token: Some(call.app.sessions.csrf_token(&claims)),
    };
    let mut response = failure::json(status, &info)?;
    keep(call, &mut response, &value)?;
    Ok(response)
}

/// Has a browser keep a session, or drop it where `value` is empty.
pub(crate) fn keep(call: &Call, response: &mut Response, value: &str) -> Answer<()> {
    for cookie in call.app.sessions.cookies(value) {
        let cookie: HeaderValue = cookie.parse().map_err(Failure::internal)?;
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
    Ok(())
}

/// Counts an attempt to sign in as `user`.
pub(crate) fn throttle(call: &Call, user: &str) -> Result<(), Failure> {
    call.app.throttle.attempt(user, &call.source, now_ms()).map_err(too_many)
}

pub(crate) fn too_many(wait_s: u64) -> Failure {
    let detail = message!(
        "auth.too_many_attempts",
        "too many failed attempts; try again in {wait_s} s",
        wait_s
    );
    Failure::new(429, "too_many_attempts", "Too many attempts", detail).retry_after(wait_s)
}

pub(crate) fn wrong_credentials() -> Failure {
    let detail = message!(
        "auth.credentials_invalid",
        "invalid username or password, or the account is disabled"
    );
    Failure::new(401, "credentials_invalid", "Sign-in failed", detail)
}

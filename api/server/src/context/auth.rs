//! Who is asking: API tokens and sessions.
//!
//! Both are checked against the newest snapshot at every request, so that a token, a user or a
//! session that goes, goes at once, and so that no write is needed to let somebody in.

use std::net::IpAddr;

use axum::http::{HeaderMap, Method, header};
use ballast_clock::now_ms;
use ballast_model::{Role, Scope, Snapshot, TokenSpec, UserSpec, message};

use crate::base::constants::TOKEN_PREFIX;
use crate::base::crypto::{equal_in_constant_time, sha256_hex};
use crate::base::failure::Failure;
use crate::context::app::App;
use crate::credentials::session::{self, Claims};

/// Where a session's CSRF token goes.
const CSRF_HEADER: &str = "x-csrf-token";

/// Somebody who is signed in.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    /// The user, or `token/<name>`.
    pub(crate) actor: String,
    pub(crate) role: Role,
    /// The labels that it is limited to.
    pub(crate) scope: Scope,
    /// What the token says, where it is one: whatever it makes may do no more.
    pub(crate) token: Option<TokenSpec>,
    /// Whether it has to add a second factor before anything else.
    pub(crate) must_enrol: bool,
    pub(crate) expires_at_ms: Option<u64>,
    /// Where it is a session, not a token.
    pub(crate) session: Option<Claims>,
    /// Where it came with a cookie, which browsers send along by themselves.
    by_cookie: bool,
}

/// Who sends a request with these headers from `source`. None: nobody tried to say.
///
/// # Errors
/// Where what was sent is not valid, or no longer.
pub(crate) fn authenticate(
    app: &App,
    headers: &HeaderMap,
    source: &str,
) -> Result<Option<Caller>, Failure> {
    let snapshot = app.snapshot();
    if let Some(authorization) = headers.get(header::AUTHORIZATION) {
        let bearer = authorization.to_str().ok().and_then(|text| {
            let (scheme, secret) = text.split_once(' ')?;
            scheme.eq_ignore_ascii_case("bearer").then(|| secret.trim())
        });
        let Some(bearer) = bearer else {
            return Err(Failure::unauthenticated(message!(
                "auth.not_bearer",
                "the Authorization header must contain a Bearer token"
            )));
        };
        let caller = match bearer.starts_with(TOKEN_PREFIX) {
            true => by_token(app, &snapshot, bearer, source),
            false => by_session(app, &snapshot, bearer, false),
        };
        let refusal = || {
            message!(
                "auth.token_invalid",
                "the token or session is unknown, expired, revoked, or not allowed from your \
                 address"
            )
        };
        return caller.map(Some).ok_or_else(|| Failure::unauthenticated(refusal()));
    }
    let mut values =
        session::from_cookies(headers, session::COOKIE, app.sessions.mark()).peekable();
    if values.peek().is_none() {
        return Ok(None);
    }
    values
        .find_map(|value| by_session(app, &snapshot, value, true))
        .map(Some)
        .ok_or_else(Failure::session_ended)
}

/// Requires a session that came by cookie to prove, for anything but a read, that it is the
/// console that asks.
///
/// # Errors
/// Where the proof is missing or wrong.
pub(crate) fn check_csrf(
    app: &App,
    caller: &Caller,
    method: &Method,
    headers: &HeaderMap,
) -> Result<(), Failure> {
    let Some(claims) = caller.session.as_ref().filter(|_| caller.by_cookie) else { return Ok(()) };
    let sent = headers.get(CSRF_HEADER).map_or(&b""[..], |value| value.as_bytes());
    let expected = app.sessions.csrf_token(claims);
    if method.is_safe() || equal_in_constant_time(sent, expected.as_bytes()) {
        return Ok(());
    }
    Err(Failure::new(
        403,
        "csrf_token_invalid",
        "Missing or invalid CSRF token",
        message!(
            "auth.csrf_token_invalid",
            "a write that is authenticated by cookie must send the session's csrf_token in the \
             X-CSRF-Token header"
        ),
    ))
}

/// Whether a user of this cluster has to have a second factor.
pub(crate) fn needs_factor(user: &UserSpec, snapshot: &Snapshot) -> bool {
    let required_from = snapshot.state.cluster.second_factor_role;
    user.second_factor_required || required_from.is_some_and(|role| user.role >= role)
}

fn by_token(app: &App, snapshot: &Snapshot, secret: &str, source: &str) -> Option<Caller> {
    let hash = sha256_hex(secret.as_bytes());
    let matches = |stored: &Option<String>| {
        stored.as_ref().is_some_and(|h| equal_in_constant_time(h.as_bytes(), hash.as_bytes()))
    };
    let mut tokens = snapshot.state.config.tokens.iter();
    let token = tokens.find(|token| matches(&token.spec.secret_hash))?;
    let is_live = token.spec.expires_at_ms.is_none_or(|expires_at_ms| expires_at_ms > now_ms());
    // Who has no address is in no network.
    let is_allowed = token.spec.allowed_networks.is_empty()
        || source.parse::<IpAddr>().is_ok_and(|source| token.spec.allows(source));
    if !is_live || !is_allowed {
        return None;
    }
    if let Some(uses) = app.node.token_uses() {
        uses.note(&token.uid, source, now_ms());
    }
    Some(Caller {
        actor: format!("token/{}", token.name),
        role: token.spec.role,
        scope: token.spec.scope.clone(),
        token: Some(token.spec.clone()),
        must_enrol: false,
        expires_at_ms: token.spec.expires_at_ms,
        session: None,
        by_cookie: false,
    })
}

fn by_session(app: &App, snapshot: &Snapshot, value: &str, by_cookie: bool) -> Option<Caller> {
    let claims = app.sessions.verify(value, snapshot, now_ms())?;
    let account = match &claims.provider {
        Some(provider) => provider.account(),
        None => snapshot.state.config.users.get(&claims.user)?.spec.clone(),
    };
    // Second factors of other people are their provider's.
    let must_enrol = claims.provider.is_none()
        && needs_factor(&account, snapshot)
        && account.second_factor.is_none();
    Some(Caller {
        actor: claims.user.clone(),
        role: account.role,
        scope: account.scope,
        token: None,
        must_enrol,
        expires_at_ms: Some(claims.expires_at_ms),
        session: Some(claims),
        by_cookie,
    })
}

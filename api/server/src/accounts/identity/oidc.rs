//! OIDC sign-in: the authorization code flow with PKCE (OpenID Connect Core 1.0 §3.1, RFC 7636, RFC 9700).
//!
//! The flow's state is kept in an encrypted cookie, so the browser can return to any node. A CLI that signs in through
//! a browser receives a ticket on its loopback address (RFC 8252 §7.3). The ticket can only be redeemed with a secret
//! that the CLI generated.
//!
//! Invariant: no claim is trusted until the token's signature, issuer, audience, lifetime and nonce are verified.

use aws_lc_rs::digest::{SHA256, digest};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use ballast_clock::now_ms;
use ballast_model::sign_in::TicketRequest;
use ballast_model::{IdentityProviderSpec, Message, OidcSettings, Resource, Snapshot, message};
use ballast_policy::jwt::{Claims, JwtError, Verifier, VerifierSettings};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{AuthorizedUser, authorize, secret_of, session};
use crate::accounts::identity::Identities;
use crate::accounts::sign_in::keep;
use crate::base::crypto::{equal_in_constant_time, random_id, sha256_hex};
use crate::base::failure::{Answer, Failure};
use crate::base::node::{WebAnswer, WebRequest};
use crate::context::call::Call;
use crate::context::refusals::{Refusals, RefusedRequest};
use crate::context::route::ParameterText;
use crate::credentials::sealed::Carried;
use crate::credentials::session::{from_cookies, marked};

mod claims;
mod discovery;
mod trial;

use claims::SignedIn;
pub(super) use discovery::Cache;
use discovery::{Discovered, discover, discover_again};
pub(super) use trial::test;

/// The callback parameters that are read. Others are ignored (RFC 6749 §4.1.2, RFC 9207).
pub(super) const CALLBACK_PARAMETERS: &[&str] =
    &["code", "error", "error_description", "iss", "state"];
/// The cookie that holds a sign-in in progress.
const COOKIE: &str = "__Host-ballast-sign-in";
/// Time limit for signing in at the provider, in ms (10 min).
const FLOW_LIFETIME_MS: u64 = 10 * 60 * 1_000;
/// Time limit for a CLI to redeem its ticket, in ms.
const TICKET_LIFETIME_MS: u64 = 60 * 1_000;
/// Length of a CLI's challenge, which is a hex-encoded SHA-256 hash.
const CHALLENGE_CHARS: usize = 64;
/// Allowed clock skew between the provider and this node, in seconds.
const CLOCK_SKEW_S: u64 = 60;

/// A sign-in in progress.
#[derive(Serialize, Deserialize)]
struct Flow {
    id: String,
    provider: String,
    revision: u64,
    nonce: String,
    verifier: String,
    expires_at_ms: u64,
    /// The CLI that is waiting for the result, if any.
    waiting: Option<CliListener>,
}

/// A CLI that listens on the same machine as the browser.
#[derive(Clone, Serialize, Deserialize)]
struct CliListener {
    port: u16,
    challenge: String,
}

/// A single-use ticket that can be exchanged for a session.
#[derive(Serialize, Deserialize)]
struct Ticket {
    ticket_id: String,
    vouched: AuthorizedUser,
    challenge: String,
    expires_at_ms: u64,
}

impl Carried for Flow {
    const PURPOSE: &'static str = "sign-in flow";
}

impl Carried for Ticket {
    const PURPOSE: &'static str = "sign-in ticket";
}

/// The provider's token response.
#[derive(Deserialize)]
struct Tokens {
    id_token: String,
    #[serde(default)]
    access_token: Option<String>,
}

/// The URL at which a browser starts the sign-in.
pub(super) fn start_url(settings: &OidcSettings, name: &str) -> String {
    format!("{}/api/v1/sign-in/{name}", settings.public_url)
}

fn callback_url(settings: &OidcSettings, name: &str) -> String {
    format!("{}/callback", start_url(settings, name))
}

pub(super) fn parameter(name: &str) -> Option<ParameterText> {
    let text = match name {
        "challenge" => {
            "For command-line clients: the SHA-256 hash of the client's verifier, in hexadecimal"
        }
        "port" => "For command-line clients: the port on 127.0.0.1 that receives the ticket",
        "code" => "The authorization code",
        "error" | "error_description" => "The error reported by the identity provider",
        "iss" => "The issuer identifier (RFC 9207)",
        "state" => "The value that identifies the sign-in attempt",
        _ => return None,
    };
    let kind = if name == "port" { "integer" } else { "string" };
    Some((json!({ "type": kind }), text))
}

/// `GET /sign-in/{name}`.
pub(super) async fn begin(call: &Call) -> Answer {
    Ok(send_to_provider(call).await.unwrap_or_else(|failure| shown(call, failure)))
}

async fn send_to_provider(call: &Call) -> Answer {
    let snapshot = call.app.snapshot();
    let (provider, settings) = enabled(&snapshot, call.name())?;
    let waiting = waiting(call)?;
    let identities = call.app.state::<Identities>();
    let _turn = identities.turn(&call.source)?;
    let found =
        discover(call, provider, settings).await.map_err(|why| unavailable(provider, &why))?;
    let flow = Flow {
        id: random_id(),
        provider: provider.name.clone(),
        revision: provider.revision,
        nonce: random_string(),
        verifier: random_string(),
        expires_at_ms: now_ms() + FLOW_LIFETIME_MS,
        waiting,
    };
    let mut scopes = vec!["openid"];
    scopes.extend(settings.scopes.iter().map(String::as_str).filter(|scope| *scope != "openid"));
    let query = form(&[
        ("response_type", "code"),
        ("client_id", settings.client_id.as_str()),
        ("redirect_uri", callback_url(settings, &provider.name).as_str()),
        ("scope", scopes.join(" ").as_str()),
        ("state", flow.id.as_str()),
        ("nonce", flow.nonce.as_str()),
        ("code_challenge", challenge_of(&flow.verifier).as_str()),
        ("code_challenge_method", "S256"),
    ]);
    let endpoint = &found.metadata.authorization_endpoint;
    let sign = if endpoint.contains('?') { '&' } else { '?' };
    let mut response = redirect(&format!("{endpoint}{sign}{query}"))?;
    let cookie = flow_cookie(call, &flow.seal(call.app.store.keys())?, FLOW_LIFETIME_MS / 1_000)?;
    response.headers_mut().append(header::SET_COOKIE, cookie);
    Ok(response)
}

/// Returns the CLI that started this sign-in, if any.
fn waiting(call: &Call) -> Answer<Option<CliListener>> {
    if call.parameter("port").is_none() && call.parameter("challenge").is_none() {
        return Ok(None);
    }
    let port = call.number("port", 0, 1, u16::MAX.into())?;
    let port = u16::try_from(port).ok().filter(|port| *port > 0);
    let port = port.ok_or_else(|| {
        Failure::parameter(
            "port",
            message!("sso.port_required", "is required when challenge is set"),
        )
    })?;
    let challenge = call.parameter("challenge").unwrap_or_default();
    if challenge.len() != CHALLENGE_CHARS || !challenge.bytes().all(|b| b.is_ascii_hexdigit()) {
        return Err(Failure::parameter(
            "challenge",
            message!("sso.invalid_challenge", "must be a hex-encoded SHA-256 hash"),
        ));
    }
    Ok(Some(CliListener { port, challenge: challenge.to_owned() }))
}

/// `GET /sign-in/{name}/callback`.
pub(super) async fn handle_callback(call: &Call) -> Answer {
    let flow = from_cookies(&call.headers, COOKIE, call.app.sessions.mark())
        .find_map(|value| Flow::open(call.app.store.keys(), value));
    let waiting = flow.as_ref().and_then(|flow| flow.waiting.clone());
    let answer = match flow {
        Some(flow) => finish(call, &flow).await,
        None => Err(invalid_flow()),
    };
    if let Err(failure) = &answer
        && failure.problem.status == 403
    {
        call.app.state::<Refusals>().note(&RefusedRequest {
            actor: failure.actor.as_deref().unwrap_or(""),
            source: &call.source,
            request: format!("{} {}", call.route.method, call.route.path),
            target: None,
            code: failure.code(),
        });
    }
    let mut response = match (answer, waiting) {
        (Ok(response), _) => response,
        (Err(failure), Some(waiting)) => {
            let query = form(&[("error", failure.problem.detail.as_str())]);
            redirect(&format!("http://127.0.0.1:{}/?{query}", waiting.port))?
        }
        (Err(failure), None) => shown(call, failure),
    };
    response.headers_mut().append(header::SET_COOKIE, flow_cookie(call, "", 0)?);
    Ok(response)
}

async fn finish(call: &Call, flow: &Flow) -> Answer {
    let snapshot = call.app.snapshot();
    let (provider, settings) = enabled(&snapshot, call.name())?;
    let state = call.parameter("state").unwrap_or_default();
    let is_ours = flow.provider == provider.name
        && flow.revision == provider.revision
        && flow.expires_at_ms > now_ms()
        && equal_in_constant_time(state.as_bytes(), flow.id.as_bytes());
    if !is_ours {
        return Err(invalid_flow());
    }
    if call.parameter("iss").is_some_and(|issuer| issuer != settings.issuer) {
        return Err(refused(message!(
            "sso.issuer_mismatch",
            "the response came from a different issuer than the configured one"
        )));
    }
    if let Some(error) = call.parameter("error") {
        let detail = call.parameter("error_description").unwrap_or_default();
        return Err(refused(message!(
            "sso.provider_error",
            "{provider} returned an error: {error} {detail}",
            provider = provider.name,
            error,
            detail
        )));
    }
    let Some(code) = call.parameter("code") else {
        return Err(refused(message!(
            "sso.no_code",
            "the identity provider did not return an authorization code"
        )));
    };
    let identities = call.app.state::<Identities>();
    let _turn = identities.turn(&call.source)?;
    let signed_in = person(call, provider, settings, flow, code).await?;
    // Consume the flow only after authentication, so that unauthenticated clients cannot fill the table of used values.
    if !identities.use_once(&flow.id, flow.expires_at_ms, now_ms()) {
        return Err(invalid_flow());
    }
    let vouched = authorize(provider, &signed_in.person, snapshot.index);
    let vouched = vouched.map_err(|refusal| signed_in.explain(provider, settings, refusal))?;
    let Some(waiting) = &flow.waiting else {
        let (_, value) = session(call, &vouched).await;
        let mut response = redirect("/")?;
        keep(call, &mut response, &value)?;
        return Ok(response);
    };
    let ticket = Ticket {
        ticket_id: random_id(),
        vouched,
        challenge: waiting.challenge.clone(),
        expires_at_ms: now_ms() + TICKET_LIFETIME_MS,
    };
    let query = form(&[("ticket", ticket.seal(call.app.store.keys())?.as_str())]);
    redirect(&format!("http://127.0.0.1:{}/?{query}", waiting.port))
}

/// Redeems a ticket and returns its user. Returns `None` if the ticket is invalid or the verifier does not match.
pub(super) fn redeemed(call: &Call, request: &TicketRequest) -> Option<AuthorizedUser> {
    let ticket = Ticket::open(call.app.store.keys(), &request.ticket)?;
    let challenge = sha256_hex(request.verifier.as_bytes());
    let is_good = ticket.expires_at_ms > now_ms()
        && equal_in_constant_time(challenge.as_bytes(), ticket.challenge.as_bytes())
        && call.app.state::<Identities>().use_once(
            &ticket.ticket_id,
            ticket.expires_at_ms,
            now_ms(),
        );
    is_good.then_some(ticket.vouched)
}

/// Exchanges the code for tokens, verifies them and returns the authenticated user.
async fn person(
    call: &Call,
    provider: &Resource<IdentityProviderSpec>,
    settings: &OidcSettings,
    flow: &Flow,
    code: &str,
) -> Answer<SignedIn> {
    // Connection errors name internal addresses, and go to the log only.
    let unreachable = |why: String| unavailable(provider, &why);
    let failed = |reason: Message| {
        let why = reason.text.as_str();
        let provider = provider.name.as_str();
        tracing::warn!(provider, why, "OIDC sign-in failed");
        refused(reason)
    };
    let found = discover(call, provider, settings).await.map_err(unreachable)?;
    let response = exchange(call, provider, settings, &found, &flow.verifier, code).await;
    let tokens = tokens(&response.map_err(unreachable)?).map_err(failed)?;
    let claims =
        verified(call, provider, settings, &found, &tokens.id_token).await.map_err(failed)?;
    check(&claims, settings, flow).map_err(failed)?;
    claims::person(call, provider, settings, &found, &tokens, &claims).await.map_err(failed)
}

/// Sends a token request for a code (RFC 6749 §4.1.3).
async fn exchange(
    call: &Call,
    provider: &Resource<IdentityProviderSpec>,
    settings: &OidcSettings,
    found: &Discovered,
    verifier: &str,
    code: &str,
) -> Result<WebAnswer, String> {
    let callback = callback_url(settings, &provider.name);
    let mut fields = vec![
        ("grant_type", "authorization_code"),
        ("code", code),
        ("redirect_uri", callback.as_str()),
        ("code_verifier", verifier),
    ];
    let secret = secret_of(&call.app, &provider.spec)?;
    let mut authorization = None;
    match &secret {
        // The client is named in the header or in the form. Okta rejects a request that has both.
        Some(secret) if found.metadata.takes_basic() => {
            // Both values are form-encoded first (RFC 6749 §2.3.1).
            let pair = format!("{}:{}", encoded(&settings.client_id), encoded(secret));
            authorization = Some(format!("Basic {}", STANDARD.encode(pair)));
        }
        secret => {
            fields.push(("client_id", settings.client_id.as_str()));
            fields.extend(secret.as_deref().map(|secret| ("client_secret", secret)));
        }
    }
    let request = WebRequest {
        url: found.metadata.token_endpoint.clone(),
        ca_pem: settings.ca_pem.clone(),
        authorization,
        form: Some(form(&fields)),
    };
    call.app.node.ask(request).await
}

/// Reads the response to a token request.
fn tokens(answer: &WebAnswer) -> Result<Tokens, Message> {
    if answer.status != 200 {
        let said: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        let text = |name: &str| said.get(name).and_then(Value::as_str).unwrap_or_default();
        let (error, detail) = (text("error"), text("error_description"));
        return Err(message!(
            "sso.token_request_failed",
            "the token request failed with status {status}: {error} {detail}",
            status = answer.status,
            error,
            detail
        ));
    }
    serde_json::from_slice(&answer.body)
        .map_err(|_| message!("sso.no_id_token", "the token response contains no id_token"))
}

async fn verified(
    call: &Call,
    provider: &Resource<IdentityProviderSpec>,
    settings: &OidcSettings,
    found: &Discovered,
    token: &str,
) -> Result<Claims, Message> {
    let verify = |found: &Discovered| {
        let wanted = VerifierSettings {
            issuer: Some(settings.issuer.clone()),
            audiences: vec![settings.client_id.clone()],
            algorithms: settings.algorithms.clone(),
            clock_skew_s: CLOCK_SKEW_S,
            requires_expiry: true,
        };
        Verifier::new(wanted, found.keys.clone()).verify(token.as_bytes(), now_ms() / 1_000)
    };
    let claims = match verify(found) {
        // The provider may have rotated its keys.
        Err(JwtError::UnknownKey | JwtError::BadSignature) if found.may_be_outdated() => {
            let newer = discover_again(call, provider, settings).await;
            verify(&*newer.map_err(|why| unavailable(provider, &why).problem.to_message())?)
        }
        other => other,
    };
    claims.map_err(|error| message!("sso.invalid_id_token", "invalid ID token: {error}", error))
}

/// Checks that the ID token belongs to this sign-in and this client (OpenID Connect Core 1.0 §3.1.3.7).
fn check(claims: &Claims, settings: &OidcSettings, flow: &Flow) -> Result<(), Message> {
    let nonce = claims.claim("nonce").and_then(Value::as_str).unwrap_or_default();
    if !equal_in_constant_time(nonce.as_bytes(), flow.nonce.as_bytes()) {
        return Err(message!(
            "sso.nonce_mismatch",
            "the ID token's nonce does not match this sign-in"
        ));
    }
    let has_others = matches!(claims.claim("aud"), Some(Value::Array(list)) if list.len() > 1);
    match claims.claim("azp") {
        Some(client) if client.as_str() != Some(settings.client_id.as_str()) => {
            Err(message!("sso.wrong_client", "the ID token was issued to another client"))
        }
        None if has_others => {
            Err(message!("sso.no_azp", "the ID token has multiple audiences but no azp claim"))
        }
        _ => Ok(()),
    }
}

fn enabled<'a>(
    snapshot: &'a Snapshot,
    name: &str,
) -> Result<(&'a Resource<IdentityProviderSpec>, &'a OidcSettings), Failure> {
    let provider = snapshot.state.config.identity_providers.get(name);
    let provider = provider.filter(|provider| !provider.spec.disabled);
    provider.and_then(|provider| Some((&**provider, provider.spec.oidc.as_ref()?))).ok_or_else(
        || {
            Failure::not_found(message!(
                "sso.provider_not_found",
                "there is no enabled OIDC provider named {name}",
                name
            ))
        },
    )
}

fn unavailable(provider: &Resource<IdentityProviderSpec>, why: &str) -> Failure {
    let provider = provider.name.as_str();
    tracing::warn!(provider, why, "OIDC request failed");
    super::provider_unavailable(provider)
}

fn refused(detail: Message) -> Failure {
    Failure::new(403, "sign_in_failed", "Sign-in failed", detail)
}

fn invalid_flow() -> Failure {
    refused(message!(
        "sso.flow_invalid",
        "the sign-in was started in another browser, took more than 10 minutes, or was already \
         completed; start again"
    ))
}

/// Renders a failure as an HTML page for browsers, or as a problem document for other clients.
fn shown(call: &Call, failure: Failure) -> Response {
    let is_browser = call.header(header::ACCEPT).is_some_and(|types| types.contains("text/html"));
    if is_browser { page(&failure) } else { failure.into_response() }
}

fn page(failure: &Failure) -> Response {
    let escaped = |text: &str| {
        text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
    };
    let (title, detail) = (escaped(&failure.problem.title), escaped(&failure.problem.detail));
    let text = format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>{title}</title>\
         <h1>{title}</h1><p>{detail}</p><p><a href=\"/\">Back to the console</a></p></html>\n"
    );
    let status =
        StatusCode::from_u16(failure.problem.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let policy = "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, policy),
    ];
    (status, headers, text).into_response()
}

fn redirect(url: &str) -> Answer {
    let location = HeaderValue::from_bytes(url.as_bytes()).map_err(Failure::internal)?;
    let headers = [
        (header::LOCATION, location),
        // This page's URL contains the authorization code.
        (header::REFERRER_POLICY, HeaderValue::from_static("no-referrer")),
    ];
    Ok((StatusCode::SEE_OTHER, headers).into_response())
}

/// Builds the flow cookie. It uses `SameSite=Lax` because the redirect from the provider is cross-site.
fn flow_cookie(call: &Call, value: &str, max_age_s: u64) -> Answer<HeaderValue> {
    let name = marked(COOKIE, call.app.sessions.mark());
    let text =
        format!("{name}={value}; Path=/; Max-Age={max_age_s}; HttpOnly; Secure; SameSite=Lax");
    HeaderValue::from_str(&text).map_err(Failure::internal)
}

fn random_string() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

fn challenge_of(verifier: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, verifier.as_bytes()))
}

/// Encodes fields as `application/x-www-form-urlencoded`.
fn form(fields: &[(&str, &str)]) -> String {
    let pairs = fields.iter().map(|(name, value)| format!("{name}={}", encoded(value)));
    pairs.collect::<Vec<_>>().join("&")
}

/// Percent-encodes a string for use in a query (RFC 3986 §2).
fn encoded(text: &str) -> String {
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
                encoded.push(char::from(byte));
            }
            _ => encoded.push_str(&format!("%{byte:02X}")),
        }
    }
    encoded
}

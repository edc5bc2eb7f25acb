//! Single sign-on (SSO) with an identity provider: an LDAP directory or OpenID Connect (OIDC).
//!
//! ```text
//!  POST /sessions ──► log_in ──► ldap ──────────────────────────────┐
//!  GET /sign-in/{name} ──► oidc ──► provider ──► …/callback ────────┴─► Person ─ groups ─► role ─► session
//! ```
//!
//! Invariant: local users take precedence and are never looked up with a provider. A directory that is down or
//! compromised can therefore neither lock them out nor impersonate them.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex, PoisonError};

use axum::http::{Method, StatusCode};
use axum::response::Response;
use ballast_clock::now_ms;
use ballast_model::api::{Credentials, SessionInfo};
use ballast_model::sign_in::{
    ProviderTestReport, ProviderTestRequest, SignInOptions, SignInProvider, TicketRequest,
};
use ballast_model::{FieldErrors, IdentityProviderSpec, Kind, Message, Resource, Role, message};
use ballast_net::source::{Share, Shares};
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::accounts::sign_in::{keep, throttle, wrong_credentials};
use crate::base::constants::PUBLIC_BODY_MAX_BYTES;
use crate::base::crypto::sha256_hex;
use crate::base::failure::{self, Answer, Failure};
use crate::base::schema::schema;
use crate::context::accesses;
use crate::context::app::App;
use crate::context::call::Call;
use crate::context::route::{Access, Route};
use crate::credentials::session::FromProvider;

mod ldap;
mod oidc;
mod steps;

use ldap::Attempt;
use steps::Steps;

/// Maximum number of concurrent sign-ins with identity providers.
const CONCURRENT_MAX_COUNT: usize = 32;
/// Maximum number of concurrent sign-ins from one source address.
const PER_SOURCE_MAX_COUNT: usize = 8;
/// Maximum length of a username, in bytes.
const USERNAME_MAX_BYTES: usize = 256;
/// Maximum length of a subject that a session stores verbatim, in bytes. Longer ones are hashed to fit in the cookie.
const SUBJECT_MAX_BYTES: usize = 256;
/// Maximum number of one-time values that are remembered as used.
const USED_MAX_COUNT: usize = 10_000;

/// A user of an identity provider.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Person {
    /// The username.
    name: String,
    /// The provider's stable identifier for the user.
    subject: String,
    groups: Vec<String>,
}

/// Why an LDAP sign-in failed.
#[derive(Debug)]
enum Refusal {
    /// Invalid username or password.
    Credentials,
    /// The directory has no such user.
    Unknown,
    /// There were too many attempts.
    Throttled(Failure),
    /// The credentials could not be checked, for the given reason.
    Unavailable(String),
}

/// An authenticated user who has a role and may open a session.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct AuthorizedUser {
    /// `name@provider`. Names of local users have no `@`.
    user: String,
    from: FromProvider,
    lifetime_s: u32,
}

/// This node's SSO state: concurrency limits, the discovery cache and used one-time values.
pub(crate) struct Identities {
    turns: Semaphore,
    shares: Shares,
    discovered: oidc::Cache,
    /// Used one-time values and their expiry times, in ms since the Unix epoch.
    used: Mutex<BTreeMap<String, u64>>,
}

impl Default for Identities {
    fn default() -> Self {
        Self {
            turns: Semaphore::new(CONCURRENT_MAX_COUNT),
            shares: Shares::default(),
            discovered: oidc::Cache::default(),
            used: Mutex::default(),
        }
    }
}

impl Identities {
    /// Acquires a permit to contact a provider. The per-source limit keeps one client from taking every permit.
    fn turn(&self, source: &str) -> Result<(Share, SemaphorePermit<'_>), Failure> {
        // Only tests have no address.
        let source = source.parse().unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let share = self.shares.take(source, PER_SOURCE_MAX_COUNT);
        let turn = share.zip(self.turns.try_acquire().ok());
        turn.ok_or_else(|| Failure::busy(message!("sso.busy", "too many sign-ins are in progress")))
    }

    /// Consumes a one-time value. Returns false if it was already used or the table is full.
    fn use_once(&self, id: &str, expires_at_ms: u64, now_ms: u64) -> bool {
        let mut used = self.used.lock().unwrap_or_else(PoisonError::into_inner);
        if used.len() >= USED_MAX_COUNT {
            used.retain(|_, expires_at_ms| *expires_at_ms > now_ms);
        }
        used.len() < USED_MAX_COUNT && used.insert(id.to_owned(), expires_at_ms).is_none()
    }
}

/// Returns the SSO routes.
pub(crate) fn routes() -> Vec<Route> {
    let begun = "The new session; the session cookie is set";
    vec![
        Route::new(Method::GET, "/api/v1/sign-in", Access::Public, async |call| options(&call))
            .described(
                "read_sign_in_options",
                "Lists the identity providers available for single sign-on (SSO)",
            )
            .answers("200", "The identity providers", schema("SignInOptions")),
        Route::new(Method::GET, "/api/v1/sign-in/{name}", Access::Public, async |call| {
            oidc::begin(&call).await
        })
        .described(
            "begin_sign_in",
            "Starts an OIDC sign-in by redirecting the browser to the identity provider",
        )
        .with_own_parameters(oidc::parameter)
        .with_parameters(&["challenge", "port"])
        .answers_with("303", "A redirect to the identity provider", None),
        Route::new(Method::GET, "/api/v1/sign-in/{name}/callback", Access::Public, async |call| {
            oidc::handle_callback(&call).await
        })
        .described(
            "end_sign_in",
            "Completes an OIDC sign-in when the identity provider redirects the browser back",
        )
        .with_own_parameters(oidc::parameter)
        .with_parameters(oidc::CALLBACK_PARAMETERS)
        .ignoring_others()
        .answers_with("303", "A redirect to the console; the session cookie is set", None),
        Route::new(Method::POST, "/api/v1/sessions/ticket", Access::Public, async |call| {
            redeem(&call).await
        })
        .described("redeem_ticket", "Exchanges the ticket from a browser sign-in for a session")
        .reads(PUBLIC_BODY_MAX_BYTES)
        .takes(schema("TicketRequest"))
        .answers("201", begun, schema("SessionInfo")),
        Route::new(
            Method::POST,
            "/api/v1/identity-providers/{name}/test",
            Access::AtLeast(Role::Admin),
            async |call| test(&call).await,
        )
        .unless_limited()
        .described("test_identity_provider", "Tests an identity provider step by step")
        .without_effect()
        .reads(PUBLIC_BODY_MAX_BYTES)
        .may_take(schema("ProviderTestRequest"))
        .answers("200", "The result of each step", schema("ProviderTestReport")),
    ]
}

/// `GET /sign-in`.
fn options(call: &Call) -> Answer {
    let snapshot = call.app.snapshot();
    let enabled = snapshot.state.config.identity_providers.iter().filter(|it| !it.spec.disabled);
    let providers = enabled.map(|provider| SignInProvider {
        name: provider.name.clone(),
        title: match provider.spec.title.as_str() {
            "" => provider.name.clone(),
            title => title.to_owned(),
        },
        url: provider.spec.oidc.as_ref().map(|oidc| oidc::start_url(oidc, &provider.name)),
    });
    failure::json(StatusCode::OK, &SignInOptions { providers: providers.collect() })
}

/// Signs a user in with LDAP. Returns `None` if the name belongs to a local user or no directory is enabled.
pub(crate) async fn log_in(call: &Call, credentials: &Credentials) -> Answer<Option<Response>> {
    let snapshot = call.app.snapshot();
    let config = &snapshot.state.config;
    let typed = credentials.username.trim();
    if typed.is_empty() || typed.len() > USERNAME_MAX_BYTES || config.users.get(typed).is_some() {
        return Ok(None);
    }
    let is_open =
        |it: &&Arc<Resource<IdentityProviderSpec>>| it.spec.ldap.is_some() && !it.spec.disabled;
    let mut directories: Vec<_> = config.identity_providers.iter().filter(is_open).collect();
    let mut username = typed;
    // Split at the last @, because Active Directory usernames may contain one.
    if let Some((name, provider)) = typed.rsplit_once('@')
        && let Some(named) = directories.iter().position(|it| it.name == provider)
    {
        directories = vec![directories[named]];
        username = name;
    }
    if directories.is_empty() {
        return Ok(None);
    }
    let tried = format!("directory/{}", username.to_lowercase());
    throttle(call, &tried)?;
    let _share = call.app.passwords.share(&call.source)?;
    let identities = call.app.state::<Identities>();
    let _turn = identities.turn(&call.source)?;
    let mut unavailable = None;
    // The user's DNs in the directories that rejected the credentials.
    let mut refused = Vec::<String>::new();
    for provider in directories {
        match ask(call, provider, username, &credentials.password).await {
            Ok(person) => {
                call.app.throttle.succeeded(&tried, &call.source);
                call.app.throttle.succeeded(&entry_key(&person.subject), &call.source);
                for dn in &refused {
                    call.app.throttle.take_back(&entry_key(dn), &call.source);
                }
                let vouched = authorize(provider, &person, snapshot.index)?;
                return begin_session(call, &vouched).await.map(Some);
            }
            Err(Refusal::Unknown) => {}
            Err(Refusal::Credentials) => {
                let settings = provider.spec.ldap.as_ref();
                match settings.and_then(|settings| ldap::known_dn(settings, username)) {
                    // A failed bind does not reveal whether the user exists here, so try the next directory.
                    Some(dn) => refused.push(dn),
                    None => return Err(wrong_credentials()),
                }
            }
            Err(Refusal::Throttled(failure)) => return Err(failure),
            Err(Refusal::Unavailable(error)) => {
                let provider = provider.name.as_str();
                tracing::warn!(provider, error, "LDAP request failed");
                unavailable = Some(provider);
            }
        }
    }
    let Some(provider) = unavailable else { return Err(wrong_credentials()) };
    if refused.is_empty() {
        // No directory checked the password, so this does not count as a failed attempt.
        call.app.throttle.take_back(&tried, &call.source);
    }
    Err(provider_unavailable(provider))
}

/// The cause is only logged, because the caller is not signed in.
fn provider_unavailable(provider: &str) -> Failure {
    let detail = message!(
        "sso.provider_unavailable",
        "identity provider {provider} is unavailable; see the node's log for the cause. Local \
         users can still sign in",
        provider
    );
    Failure::new(503, "identity_provider_unavailable", "Identity provider unavailable", detail)
}

async fn ask(
    call: &Call,
    provider: &Resource<IdentityProviderSpec>,
    username: &str,
    password: &str,
) -> Result<Person, Refusal> {
    let Some(settings) = &provider.spec.ldap else { return Err(Refusal::Unknown) };
    let secret = secret_of(&call.app, &provider.spec).map_err(Refusal::Unavailable)?;
    let attempt =
        Attempt { settings, secret: secret.as_deref(), username, password: Some(password) };
    // Throttle by DN too. An entry can match many usernames, and cycling through them must not allow more guesses.
    let admit = |dn: &str| throttle(call, &entry_key(dn)).map_err(Refusal::Throttled);
    ldap::sign_in(attempt, &admit, &mut Steps::default()).await
}

/// The throttle key for attempts on a directory entry.
fn entry_key(dn: &str) -> String {
    format!("entry/{}", dn.to_lowercase())
}

/// Decrypts the provider's secret, if it has one.
fn secret_of(app: &App, spec: &IdentityProviderSpec) -> Result<Option<String>, String> {
    let Some(sealed) = &spec.secret_sealed else { return Ok(None) };
    let secret = app.store.keys().open(sealed).map_err(|error| error.to_string())?;
    String::from_utf8(secret).map(Some).map_err(|_| "the secret is not valid UTF-8".to_owned())
}

/// Maps a provider's user to a role and scope, using the configuration at `index`.
fn authorize(
    provider: &Resource<IdentityProviderSpec>,
    person: &Person,
    index: u64,
) -> Result<AuthorizedUser, Failure> {
    let Person { name, subject, groups } = person;
    let refused = |detail: Message| Failure::new(403, "no_access", "Access denied", detail);
    let is_name =
        (1..=USERNAME_MAX_BYTES).contains(&name.len()) && !name.chars().any(char::is_control);
    if !is_name {
        return Err(refused(message!(
            "sso.invalid_username",
            "identity provider {provider} did not return a valid username",
            provider = provider.name
        )));
    }
    let user = format!("{name}@{}", provider.name);
    let Some((role, scope)) = provider.spec.access_of(groups) else {
        let mut failure = refused(message!(
            "sso.no_role",
            "none of the groups of {user} is mapped to a role; ask an administrator to add a \
             mapping",
            user
        ));
        failure.actor = Some(user);
        return Err(failure);
    };
    let subject = match subject.len() {
        0..=SUBJECT_MAX_BYTES => subject.clone(),
        _ => sha256_hex(subject.as_bytes()),
    };
    let (revision, name) = (provider.revision, provider.name.clone());
    let from = FromProvider { name, revision, index, subject, role, scope };
    Ok(AuthorizedUser { user, from, lifetime_s: provider.spec.session_lifetime_s })
}

/// Opens a session. Returns its description and the cookie value.
async fn session(call: &Call, vouched: &AuthorizedUser) -> (SessionInfo, String) {
    let AuthorizedUser { user, from, lifetime_s } = vouched;
    let expires_at_ms = now_ms() + u64::from(*lifetime_s) * 1_000;
    let (claims, value) = call.app.sessions.open_from(user, from.clone(), expires_at_ms);
    let info = SessionInfo {
        user: user.clone(),
        role: from.role,
        expires_at_ms: Some(expires_at_ms),
        csrf_token: Some(call.app.sessions.csrf_token(&claims)),
    };
    let (role, source) = (from.role.as_str(), call.source.as_str());
    tracing::info!(target: "audit", user, role, source, "signed in with an identity provider");
    accesses::signed_in(call, user, from.role).await;
    (info, value)
}

async fn begin_session(call: &Call, vouched: &AuthorizedUser) -> Answer {
    let (info, value) = session(call, vouched).await;
    let mut response = failure::json(StatusCode::CREATED, &info)?;
    keep(call, &mut response, &value)?;
    Ok(response)
}

/// `POST /sessions/ticket`.
async fn redeem(call: &Call) -> Answer {
    let request: TicketRequest = call.json()?;
    let vouched = oidc::redeemed(call, &request).ok_or_else(|| {
        let detail = message!(
            "sso.ticket_invalid",
            "the ticket is unknown, already used, or more than a minute old; sign in again"
        );
        Failure::new(401, "ticket_invalid", "Invalid sign-in ticket", detail)
    })?;
    begin_session(call, &vouched).await
}

/// `POST /identity-providers/{name}/test`.
async fn test(call: &Call) -> Answer {
    let request: ProviderTestRequest = call.json_or_default()?;
    let snapshot = call.app.snapshot();
    let name = call.name();
    let Some(provider) = snapshot.state.config.identity_providers.get(name) else {
        return Err(Failure::missing(Kind::IdentityProvider, name));
    };
    let identities = call.app.state::<Identities>();
    let _turn = identities.turn(&call.source)?;
    let mut steps = Steps::default();
    let mut report = ProviderTestReport::default();
    if let Some(settings) = &provider.spec.ldap {
        let Some(username) = request.username.as_deref().map(str::trim) else {
            let mut errors = FieldErrors::default();
            errors.push(
                "username",
                "required",
                message!(
                    "sso.username_required",
                    "is required to test an LDAP provider; with ballastctl, pass --user"
                ),
            );
            return Err(Failure::invalid(errors));
        };
        let secret = secret_of(&call.app, &provider.spec).map_err(Failure::internal)?;
        let password = request.password.as_deref();
        let attempt = Attempt { settings, secret: secret.as_deref(), username, password };
        match ldap::sign_in(attempt, &|_| Ok(()), &mut steps).await {
            Ok(person) => report_role(provider, &person, &mut steps, &mut report),
            Err(Refusal::Credentials) => steps.failed("result", "invalid username or password"),
            Err(Refusal::Unknown) => steps.failed("result", "user not found in the directory"),
            Err(Refusal::Throttled(_)) => steps.failed("result", "too many attempts"),
            Err(Refusal::Unavailable(why)) => steps.failed("result", why),
        }
        if password.is_none() {
            steps.skipped("password", "no password was given");
        }
    } else if let Some(settings) = &provider.spec.oidc {
        report.ok = oidc::test(call, provider, settings, &mut steps).await;
    }
    for problem in provider.spec.problems(name) {
        steps.failed("settings", problem.to_string());
    }
    if provider.spec.disabled {
        steps.failed("enabled", "the provider is disabled, so nobody can sign in with it");
        report.ok = false;
    }
    report.steps = steps.0;
    failure::json(StatusCode::OK, &report)
}

/// Adds the role that the user would get to the test report.
fn report_role(
    provider: &Resource<IdentityProviderSpec>,
    person: &Person,
    steps: &mut Steps,
    report: &mut ProviderTestReport,
) {
    match authorize(provider, person, provider.revision) {
        Ok(vouched) => {
            steps.done("role", vouched.from.role.as_str());
            report.ok = true;
            report.role = Some(vouched.from.role);
            report.user = Some(vouched.user);
        }
        Err(failure) => steps.failed("role", failure.problem.detail),
    }
}

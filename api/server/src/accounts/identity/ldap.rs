//! Sign-in with a username and password against an LDAP directory.
//!
//! Invariant: passwords are sent only over TLS, unless the provider sets `plain`. An empty password is never sent,
//! because servers treat it as an unauthenticated bind and report success (RFC 4513 §5.1.2).

use std::io;
use std::sync::Arc;
use std::time::Duration;

use ballast_ldap::{self as wire, Answer, Entry, Scope};
use ballast_model::LdapSettings;
use ballast_model::spec::identity_provider::filter::{Filter, escaped_for_dn, filled};
use ballast_model::spec::identity_provider::ldap::{DN, USERNAME};
use ballast_raft_store::connect;
use ballast_tls::{SystemRoots, Trusted};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::steps::Steps;
use super::{Person, Refusal};

/// Maximum size of a message from the server, in bytes.
const MESSAGE_MAX_BYTES: usize = 4 * 1024 * 1024;
/// Maximum number of groups that one search requests.
const GROUP_MAX_COUNT: u32 = 1_000;
/// Matches all of a user's groups, including nested ones (Active Directory's `LDAP_MATCHING_RULE_IN_CHAIN`).
const NESTED_GROUP_FILTER: &str = "(member:1.2.840.113556.1.4.1941:={dn})";
/// The attributes to read from a user's entry.
const USER_ATTRIBUTES: &[&str] = &["sAMAccountName", "uid", "memberOf"];

/// Result codes that reject the credentials as wrong, expired or locked (RFC 4511 §4.1.9).
const REFUSED_CODES: [u32; 5] = [19, 32, 49, 50, 53];
const SIZE_LIMIT_EXCEEDED: u32 = 4;
const REFERRAL: u32 = 10;

/// A sign-in attempt.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    pub(super) settings: &'a LdapSettings,
    /// The password of the service account (`bind_dn`).
    pub(super) secret: Option<&'a str>,
    pub(super) username: &'a str,
    /// If `None`, the user is only looked up.
    pub(super) password: Option<&'a str>,
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Finds the user, checks the password and lists the groups. If a server fails, the next one is tried.
/// `admit` is called with the entry's DN before the password is checked, and can reject the attempt.
pub(super) async fn sign_in(
    attempt: Attempt<'_>,
    admit: &(dyn Fn(&str) -> Result<(), Refusal> + Send + Sync),
    steps: &mut Steps,
) -> Result<Person, Refusal> {
    if attempt.username.is_empty() || attempt.password == Some("") {
        return Err(Refusal::Credentials);
    }
    let settings = attempt.settings;
    let uses_tls =
        !settings.plain || settings.servers.iter().any(|server| server.starts_with("ldaps://"));
    let connector = match uses_tls {
        true => Some(connector(settings.ca_pem.clone()).await.map_err(Refusal::Unavailable)?),
        false => None,
    };
    let limit = Duration::from_millis(settings.timeout_ms.into());
    let mut failure = "no servers are configured".to_owned();
    for server in &settings.servers {
        let trial = try_server(server, connector.as_ref(), attempt, admit, steps);
        failure = match timeout(limit, trial).await {
            Ok(Err(Refusal::Unavailable(why))) => why,
            Ok(answer) => return answer,
            Err(_) => format!("timed out after {} ms", limit.as_millis()),
        };
        steps.failed("server", format!("{server}: {failure}"));
        failure = format!("{server}: {failure}");
    }
    Err(Refusal::Unavailable(failure))
}

/// Builds the user's DN from the `user_dn` template. Returns `None` without a template, when a search is needed.
pub(super) fn known_dn(settings: &LdapSettings, username: &str) -> Option<String> {
    let name_in_dn = escaped_for_dn(username);
    let template = settings.user_dn.as_deref()?;
    Some(filled(template, &[(USERNAME, name_in_dn.as_str())]))
}

async fn try_server(
    server: &str,
    connector: Option<&TlsConnector>,
    attempt: Attempt<'_>,
    admit: &(dyn Fn(&str) -> Result<(), Refusal> + Send + Sync),
    steps: &mut Steps,
) -> Result<Person, Refusal> {
    let Attempt { settings, username, password, .. } = attempt;
    let mut connection = Connection::open(server, connector, settings.plain, steps).await?;
    connection.bind_account(attempt, steps).await?;
    let known_dn = known_dn(settings, username);
    let found = match &known_dn {
        Some(_) => None,
        None => Some(connection.find(settings, username, steps).await?),
    };
    let dn = known_dn.or_else(|| found.as_ref().map(|entry| entry.dn.clone())).unwrap_or_default();
    if dn.is_empty() {
        // A bind with an empty DN is anonymous and would succeed.
        return Err(Refusal::Credentials);
    }
    if let Some(password) = password {
        admit(&dn)?;
        connection.bind_user(&dn, password, steps).await?;
        if settings.bind_dn.is_some() {
            connection.bind_account(attempt, steps).await?;
        }
    }
    let entry = match found {
        Some(entry) => entry,
        None => connection.read(&dn).await?,
    };
    let groups = connection.groups(settings, member_name(&entry, username), &entry, steps).await?;
    // The result is complete, so a failed unbind does not matter.
    let _told = connection.send(&wire::unbind()).await;
    Ok(Person { name: name_of(&entry, username), subject: dn, groups })
}

/// Returns the username as the directory spells it, regardless of how it was typed.
fn name_of(entry: &Entry, typed: &str) -> String {
    let names = || entry.values("sAMAccountName").chain(entry.values("uid"));
    let same = names().find(|name| name.eq_ignore_ascii_case(typed));
    same.or_else(|| names().next()).map_or_else(|| typed.to_lowercase(), str::to_owned)
}

/// The name that groups list the user by. `memberUid` holds the `uid` and is case-sensitive (RFC 2307), while the typed
/// name may differ in case or be a mail address.
fn member_name<'a>(entry: &'a Entry, typed: &'a str) -> &'a str {
    let names = || entry.values("uid").chain(entry.values("sAMAccountName"));
    let same = names().find(|name| name.eq_ignore_ascii_case(typed));
    same.or_else(|| names().next()).unwrap_or(typed)
}

/// A connection to one server.
struct Connection {
    stream: Box<dyn Stream>,
    last_id: u32,
}

impl Connection {
    async fn open(
        server: &str,
        connector: Option<&TlsConnector>,
        is_plain: bool,
        steps: &mut Steps,
    ) -> Result<Self, Refusal> {
        let (is_tls, host, port) = address(server);
        let tcp = connect((host.as_str(), port)).await;
        let tcp = tcp.map_err(|error| unavailable(format!("cannot connect: {error}")))?;
        steps.done("connected", server);
        if !is_tls && is_plain {
            steps.failed("tls", "TLS is not used, so passwords are sent in cleartext");
            return Ok(Self { stream: Box::new(tcp), last_id: 0 });
        }
        let Some(connector) = connector else { return Err(unavailable("TLS is not initialized")) };
        let tcp = if is_tls { tcp } else { start_tls(tcp).await? };
        let name = ServerName::try_from(host);
        let name = name.map_err(|_| unavailable("invalid TLS server name"))?;
        let tls = connector.connect(name, tcp).await;
        let tls = tls.map_err(|error| unavailable(format!("TLS handshake failed: {error}")))?;
        steps.done("tls", "the server's certificate is valid");
        Ok(Self { stream: Box::new(tls), last_id: 0 })
    }

    /// Binds as the service account, if one is configured.
    async fn bind_account(
        &mut self,
        attempt: Attempt<'_>,
        steps: &mut Steps,
    ) -> Result<(), Refusal> {
        let Some(dn) = &attempt.settings.bind_dn else { return Ok(()) };
        let Some(secret) = attempt.secret.filter(|secret| !secret.is_empty()) else {
            return Err(unavailable("no password is set for bind_dn"));
        };
        match self.call(&wire::bind(dn, secret)).await? {
            (0, _) => {
                steps.done("account", format!("bound as {dn}"));
                Ok(())
            }
            (code, text) => {
                Err(unavailable(format!("cannot bind as {dn}: {}", describe_result(code, &text))))
            }
        }
    }

    async fn bind_user(
        &mut self,
        dn: &str,
        password: &str,
        steps: &mut Steps,
    ) -> Result<(), Refusal> {
        let (code, text) = self.call(&wire::bind(dn, password)).await?;
        match code {
            0 => steps.done("password", format!("bound as {dn}")),
            code if REFUSED_CODES.contains(&code) => {
                steps.failed(
                    "password",
                    format!("bind as {dn} was rejected: {}", describe_result(code, &text)),
                );
                return Err(Refusal::Credentials);
            }
            code => {
                return Err(unavailable(format!(
                    "cannot bind as {dn}: {}",
                    describe_result(code, &text)
                )));
            }
        }
        Ok(())
    }

    /// Searches for the user's entry, which must be unique.
    async fn find(
        &mut self,
        settings: &LdapSettings,
        username: &str,
        steps: &mut Steps,
    ) -> Result<Entry, Refusal> {
        let base = settings.user_base.as_deref().unwrap_or_default();
        let filter = read_filter(&settings.user_filter)?.filled(&[(USERNAME, username)]);
        let mut found = self.search(base, Scope::Subtree, &filter, USER_ATTRIBUTES, 2).await?;
        match (found.pop(), found.len()) {
            (Some(entry), 0) => {
                steps.done("found", &entry.dn);
                Ok(entry)
            }
            (None, _) => {
                steps.failed("found", format!("no entry under {base} matches {filter}"));
                Err(Refusal::Unknown)
            }
            // The match is ambiguous, and picking an entry could sign in the wrong user.
            (Some(_), _) => {
                Err(unavailable(format!("multiple entries under {base} match {filter}")))
            }
        }
    }

    async fn read(&mut self, dn: &str) -> Result<Entry, Refusal> {
        let any = Filter::Present("objectClass".to_owned());
        let found = self.search(dn, Scope::Base, &any, USER_ATTRIBUTES, 1).await?;
        found.into_iter().next().ok_or_else(|| unavailable(format!("cannot read entry {dn}")))
    }

    async fn groups(
        &mut self,
        settings: &LdapSettings,
        username: &str,
        entry: &Entry,
        steps: &mut Steps,
    ) -> Result<Vec<String>, Refusal> {
        let mut groups: Vec<String> = entry.values("memberOf").map(str::to_owned).collect();
        if let Some(base) = &settings.group_base {
            let nested = settings.nested_groups.then_some(NESTED_GROUP_FILTER);
            for text in [Some(settings.group_filter.as_str()), nested].into_iter().flatten() {
                let filter =
                    read_filter(text)?.filled(&[(DN, entry.dn.as_str()), (USERNAME, username)]);
                // "1.1" asks for no attribute (RFC 4511 §4.5.1.8).
                let search = self.search(base, Scope::Subtree, &filter, &["1.1"], GROUP_MAX_COUNT);
                groups.extend(search.await?.into_iter().map(|group| group.dn));
            }
        }
        groups.sort_unstable();
        groups.dedup();
        steps.done("groups", if groups.is_empty() { "none".to_owned() } else { groups.join("; ") });
        Ok(groups)
    }

    async fn search(
        &mut self,
        base: &str,
        scope: Scope,
        filter: &Filter,
        attributes: &[&str],
        max_count: u32,
    ) -> Result<Vec<Entry>, Refusal> {
        let id = self.send(&wire::search(base, scope, filter, attributes, max_count)).await?;
        let mut entries = Vec::new();
        loop {
            match self.receive(id).await? {
                Answer::Entry(entry) if entries.len() < max_count as usize => entries.push(entry),
                Answer::Entry(_) => {
                    return Err(unavailable("the server returned more entries than requested"));
                }
                Answer::Reference => {}
                Answer::Done { code: 0 | SIZE_LIMIT_EXCEEDED, .. } => return Ok(entries),
                Answer::Done { code, text } => {
                    let why =
                        format!("search under {base} failed: {}", describe_result(code, &text));
                    return Err(unavailable(why));
                }
            }
        }
    }

    /// Sends a request that has a single response, and returns the result code and diagnostic message.
    async fn call(&mut self, request: &[u8]) -> Result<(u32, String), Refusal> {
        let id = self.send(request).await?;
        match self.receive(id).await? {
            Answer::Done { code, text } => Ok((code, text)),
            Answer::Entry(_) | Answer::Reference => Err(malformed()),
        }
    }

    async fn send(&mut self, request: &[u8]) -> Result<u32, Refusal> {
        self.last_id += 1;
        let message = wire::message(self.last_id, request);
        self.stream.write_all(&message).await.map_err(|error| connection_lost(&error))?;
        self.stream.flush().await.map_err(|error| connection_lost(&error))?;
        Ok(self.last_id)
    }

    async fn receive(&mut self, id: u32) -> Result<Answer, Refusal> {
        receive(&mut self.stream, id).await
    }
}

/// Sends the `StartTLS` request. Reads nothing beyond the response, so that injected plaintext cannot be mistaken for
/// data from the TLS session.
async fn start_tls(mut tcp: TcpStream) -> Result<TcpStream, Refusal> {
    let id = 1;
    tcp.write_all(&wire::message(id, &wire::start_tls()))
        .await
        .map_err(|error| connection_lost(&error))?;
    match receive(&mut tcp, id).await? {
        Answer::Done { code: 0, .. } => Ok(tcp),
        Answer::Done { code, text } => {
            Err(unavailable(format!("StartTLS failed: {}", describe_result(code, &text))))
        }
        Answer::Entry(_) | Answer::Reference => Err(malformed()),
    }
}

async fn receive<S: AsyncRead + Unpin>(stream: &mut S, id: u32) -> Result<Answer, Refusal> {
    let mut head = [0_u8; 2];
    stream.read_exact(&mut head).await.map_err(|error| connection_lost(&error))?;
    let [tag, first] = head;
    let octets = wire::length_octets(first).filter(|_| tag == wire::SEQUENCE);
    let mut more = vec![0_u8; octets.ok_or_else(malformed)?];
    stream.read_exact(&mut more).await.map_err(|error| connection_lost(&error))?;
    let length = wire::length(first, &more);
    if length > MESSAGE_MAX_BYTES {
        return Err(unavailable(format!("the response exceeds {MESSAGE_MAX_BYTES} bytes")));
    }
    let mut content = Vec::new();
    // Grow the buffer as data arrives instead of trusting the declared length.
    let read = stream
        .take(length as u64)
        .read_to_end(&mut content)
        .await
        .map_err(|error| connection_lost(&error))?;
    if read < length {
        return Err(unavailable("the connection closed unexpectedly"));
    }
    match wire::read(&content) {
        Some((answered, answer)) if answered == id => Ok(answer),
        // Notice of Disconnection (RFC 4511 §4.4.1).
        Some((0, Answer::Done { code, text })) => Err(unavailable(format!(
            "the server closed the connection: {}",
            describe_result(code, &text)
        ))),
        _ => Err(malformed()),
    }
}

/// Parses a server URL. Returns whether it uses implicit TLS (`ldaps`), the host and the port.
fn address(server: &str) -> (bool, String, u16) {
    let (is_tls, authority) = match server.strip_prefix("ldaps://") {
        Some(authority) => (true, authority),
        None => (false, server.strip_prefix("ldap://").unwrap_or(server)),
    };
    let (host, port) = match authority.rsplit_once(':') {
        // An IPv6 address has its own colons, inside brackets.
        Some((host, port)) if !port.ends_with(']') => (host, port.parse().ok()),
        _ => (authority, None),
    };
    let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
    (is_tls, host, port.unwrap_or(if is_tls { 636 } else { 389 }))
}

/// Builds the TLS connector on a blocking thread, because the system's CA certificates are read from disk.
async fn connector(ca_pem: Option<String>) -> Result<TlsConnector, String> {
    let made = tokio::task::spawn_blocking(move || -> Result<TlsConnector, String> {
        let trusted = Trusted::load(ca_pem.as_deref(), &mut SystemRoots::default());
        let builder = trusted.map_err(|error| error.to_string())?.client_builder();
        let config = builder.map_err(|error| error.to_string())?.with_no_client_auth();
        Ok(TlsConnector::from(Arc::new(config)))
    });
    made.await.map_err(|error| error.to_string())?
}

fn read_filter(text: &str) -> Result<Filter, Refusal> {
    Filter::parse(text).map_err(|error| unavailable(format!("invalid LDAP filter {text}: {error}")))
}

fn describe_result(code: u32, text: &str) -> String {
    let meaning = match code {
        SIZE_LIMIT_EXCEEDED => "sizeLimitExceeded",
        REFERRAL => "referral, which is not followed",
        8 => "strongerAuthRequired",
        13 => "confidentialityRequired",
        32 => "noSuchObject",
        49 => "invalidCredentials",
        50 => "insufficientAccessRights",
        51 => "busy",
        52 => "unavailable",
        53 => "unwillingToPerform",
        _ => "LDAP error",
    };
    if text.is_empty() {
        format!("{meaning} ({code})")
    } else {
        format!("{meaning} ({code}: {text})")
    }
}

fn unavailable(why: impl Into<String>) -> Refusal {
    Refusal::Unavailable(why.into())
}

fn malformed() -> Refusal {
    unavailable("malformed LDAP response")
}

fn connection_lost(error: &io::Error) -> Refusal {
    unavailable(format!("connection lost: {error}"))
}

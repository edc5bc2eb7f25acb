//! One probe of one member.
//!
//! Invariant: a probe ends at its [deadline](deadline), reads at most [`HEAD_MAX_BYTES`] and
//! [`BODY_MAX_BYTES`], and says in a sentence what happened; whatever the member sends.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use ballast_balance::Probe;
use ballast_model::diagnostic::{Awaited, CheckFailure, Received};
use ballast_model::spec::monitor::password::Password;
use ballast_model::{
    Diagnostic, EncryptionMode, GrpcProbe, HttpProbe, MemberProtocol, Message, MonitorKind,
    MonitorSpec, ProxyProtocolVersion, message,
};
use ballast_telemetry::is_shortage;
use ballast_tls::{Alpn, MemberTls, Security, TlsFault, fault};
use ballast_workers::source;
use rustls_pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use self::deadline::Deadline;

mod agent;
mod certificate;
mod cgi;
mod database;
mod deadline;
mod external;
mod grpc;
mod http;
mod http2;
mod icmp;
mod ldap;
mod mysql;
mod pattern;
mod postgresql;
mod redis;
mod script;
mod session;
mod smtp;
mod udp;
mod unix_socket;

pub use agent::{AgentWish, AgentWord};
pub use external::Programs;
pub use http::{BODY_MAX_BYTES, HEAD_MAX_BYTES};
use session::{Context, Session};

/// How much of a fault of TLS is told.
const TLS_TEXT_MAX_CHARS: usize = 500;

/// What came of a probe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It tells something about the member.
    Found(Probe),
    /// The member's agent has said something.
    Said {
        /// What.
        word: AgentWord,
        /// How long it took to ask, in µs.
        took_us: u64,
    },
    /// This node could not even try, such as for want of file descriptors: nothing is known of the
    /// member, and it is not held against it.
    NotTried {
        /// Why, in a sentence.
        why: String,
    },
}

/// Why a probe found fault with a member.
#[derive(Debug)]
enum Fault {
    /// While connecting.
    Connect(io::Error),
    /// While TLS was begun.
    Tls(io::Error),
    /// While sending or reading.
    Exchange(io::Error),
    /// An answer that is not as it should be.
    Answer(CheckFailure),
}

/// What comes of a probe that went well.
enum Good {
    /// A sentence.
    Facts(String),
    /// What an agent says, which may be bad enough.
    Word(AgentWord),
}

/// How members of a pool are talked with.
#[derive(Clone, Debug, Default)]
pub struct Link {
    /// The header of the PROXY protocol that they want first: probes send one of their own.
    pub proxy_protocol: Option<ProxyProtocolVersion>,
    /// How HTTP with them is secured.
    pub security: Security,
    /// What they speak.
    pub protocol: MemberProtocol,
    /// How their answers by HTTP/1.1 are read.
    pub reading: Reading,
    /// The pool's `source_addresses`.
    pub sources: Vec<std::net::IpAddr>,
    /// The member's Unix socket, if it listens on one.
    pub socket: Option<Arc<ballast_balance::UnixSocket>>,
    /// The pool's settings, if `protocol` is FastCGI or uwsgi.
    pub cgi: Option<Arc<ballast_model::PoolSpec>>,
    /// The member's host name in `dns_members`, for monitors with their own `encryption`.
    pub host: Option<String>,
    /// The monitor's password, decrypted.
    pub password: Option<Password>,
    /// The programs that external checks may run.
    pub programs: Option<Arc<Programs>>,
    /// The names of the pool and of the member, for external checks.
    pub names: Option<(String, String)>,
}

impl Link {
    fn password(&self) -> Option<&str> {
        self.password.as_ref().map(|password| password.0.as_str())
    }
}

/// How answers by HTTP/1.1 are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reading {
    /// As far as they can be understood: nobody but probes gets them.
    #[default]
    Any,
    /// By the rules by which they are passed on to clients.
    AsTraffic {
        /// The pool's setting of that name.
        accepts_repeated_length: bool,
    },
    /// Like traffic in a pool with `lenient_responses`.
    Lenient,
}

/// What is asked, of whom, and since when.
struct Question<'a> {
    address: SocketAddr,
    wanted: &'a HttpProbe,
    /// Whether by TLS.
    is_secure: bool,
    reading: Reading,
    begin: Instant,
}

/// Probes `address` once, connecting as `link` describes.
pub async fn probe(address: SocketAddr, link: &Link, monitor: &MonitorSpec) -> Outcome {
    match &link.socket {
        Some(socket) => Box::pin(unix_socket::probe(address, socket, link, monitor)).await,
        None => probe_endpoint(address, link, monitor).await,
    }
}

async fn probe_endpoint(address: SocketAddr, link: &Link, monitor: &MonitorSpec) -> Outcome {
    if monitor.kind == MonitorKind::External {
        return external::probe(address, link, monitor).await;
    }
    let begin = Instant::now();
    let deadline = Deadline::new(begin, Duration::from_millis(monitor.timeout_ms));
    let mut awaited = Awaited::Connection;
    let exchange = {
        let running = pin!(run(address, link, monitor, begin, &deadline, &mut awaited));
        deadline.enforce(running).await
    };
    let exchange = exchange.unwrap_or_else(|| {
        let (address, timeout_ms) = (address.to_string(), monitor.timeout_ms);
        Err(Fault::Answer(CheckFailure::TimedOut { address, awaited, timeout_ms }))
    });
    match exchange {
        Ok(Good::Facts(facts)) => found(begin, Ok(facts)),
        Ok(Good::Word(word)) => Outcome::Said { word, took_us: took_us(begin) },
        Err(Fault::Answer(failure)) => found(begin, Err(failure)),
        Err(Fault::Tls(error)) => tls_failed(begin, address, &error),
        // With TLS 1.3, a member rejects a client certificate only after the handshake.
        Err(Fault::Exchange(error)) if TlsFault::of(&error).is_some() => {
            tls_failed(begin, address, &error)
        }
        Err(Fault::Exchange(error)) => found(begin, Err(exchange_failure(address, &error, begin))),
        Err(Fault::Connect(error)) if is_shortage(&error, address) => {
            Outcome::NotTried { why: format!("cannot run the health check for {address}: {error}") }
        }
        Err(Fault::Connect(error)) => {
            with_cause(found(begin, Err(connect_failure(address, &error))), &connect_cause(&error))
        }
    }
}

/// The probe without its limit in time; `awaited` tells what it waits for.
async fn run(
    address: SocketAddr,
    link: &Link,
    monitor: &MonitorSpec,
    begin: Instant,
    deadline: &Deadline,
    awaited: &mut Awaited,
) -> Result<Good, Fault> {
    if let (true, Security::Unusable(why)) = (may_use_tls(monitor), &link.security) {
        // The node's fault, but no request of its clients gets through either.
        return Err(Fault::Answer(CheckFailure::TlsUnusable { error: why.to_string() }));
    }
    // These take one round trip, and a response that has arrived counts however late it is read.
    let until = deadline.at();
    if monitor.kind == MonitorKind::Icmp {
        return icmp::check(address.ip(), &link.sources, begin, until).await.map(Good::Facts);
    }
    if monitor.kind == MonitorKind::Udp {
        *awaited = Awaited::Answer;
        let settings = monitor.udp.clone().unwrap_or_default();
        let wants_header = link.proxy_protocol.is_some();
        let facts = udp::exchange(address, &link.sources, wants_header, &settings, begin, until);
        return facts.await.map(Good::Facts);
    }
    let stream = match &link.socket {
        Some(socket) => unix_socket::connect(address, socket, link).await?,
        None => connect(address, link).await.map_err(Fault::Connect)?,
    };
    match monitor.kind {
        MonitorKind::Tcp if !may_use_tls(monitor) => {
            Ok(Good::Facts(format!("connected after {} ms", elapsed_ms(begin))))
        }
        MonitorKind::Tls => {
            *awaited = Awaited::TlsHandshake;
            let settings = monitor.tls.clone().unwrap_or_default();
            let facts = certificate::exchange(stream, &link.security, address, &settings, begin);
            facts.await.map(Good::Facts)
        }
        MonitorKind::Grpc => {
            let default = GrpcProbe::default();
            let question = grpc::HealthQuestion {
                address,
                wanted: monitor.grpc.as_ref().unwrap_or(&default),
                is_secure: link.security.tls().is_some(),
                begin,
                timeout_ms: monitor.timeout_ms,
            };
            let facts = check_health(stream, link, &question, awaited).await;
            facts.map(Good::Facts)
        }
        MonitorKind::Http => {
            let default = HttpProbe::default();
            let question = Question {
                address,
                wanted: monitor.http.as_ref().unwrap_or(&default),
                is_secure: link.security.tls().is_some(),
                reading: link.reading,
                begin,
            };
            request(stream, link, &question, awaited).await.map(Good::Facts)
        }
        kind => {
            let (protocol, password) = (protocol_name(kind), link.password());
            let context = Context { protocol, address, password, begin, deadline };
            let mut session = Session::new(Box::new(stream), context);
            let result = converse(&mut session, link, monitor, awaited).await;
            if kind != MonitorKind::Agent {
                session.close().await;
            }
            result
        }
    }
}

/// Whether probes by `monitor` use the TLS of their link, if it has any.
pub(crate) fn may_use_tls(monitor: &MonitorSpec) -> bool {
    match monitor.kind {
        MonitorKind::External | MonitorKind::Icmp | MonitorKind::Udp => false,
        MonitorKind::Agent | MonitorKind::Tcp => {
            monitor.encryption.is_some()
                || monitor.tcp.as_ref().is_some_and(|it| !it.steps.is_empty())
        }
        MonitorKind::Grpc
        | MonitorKind::Http
        | MonitorKind::Ldap
        | MonitorKind::Mysql
        | MonitorKind::Postgresql
        | MonitorKind::Redis
        | MonitorKind::Smtp
        | MonitorKind::Tls => true,
    }
}

fn protocol_name(kind: MonitorKind) -> &'static str {
    match kind {
        MonitorKind::Ldap => "LDAP",
        MonitorKind::Mysql => "MySQL",
        MonitorKind::Postgresql => "PostgreSQL",
        MonitorKind::Redis => "Redis",
        MonitorKind::Smtp => "SMTP",
        _ => "TCP",
    }
}

/// Runs a probe that is a dialog on one connection.
async fn converse(
    session: &mut Session<'_>,
    link: &Link,
    monitor: &MonitorSpec,
    awaited: &mut Awaited,
) -> Result<Good, Fault> {
    // A pool's TLS always starts with the connection, as it does for traffic.
    let is_negotiated = monitor.encryption.as_ref().is_some_and(|encryption| {
        encryption.mode == EncryptionMode::Starttls || monitor.sql().is_some()
    });
    let mut upgrade = link.security.tls().filter(|_| may_use_tls(monitor)).map(|tls| &**tls);
    if let Some(tls) = upgrade.take_if(|_| !is_negotiated) {
        *awaited = Awaited::TlsHandshake;
        session.start_tls(tls).await?;
    }
    *awaited = Awaited::Response;
    let sql = || monitor.sql().cloned().unwrap_or_default();
    let facts = match monitor.kind {
        MonitorKind::Agent => {
            *awaited = Awaited::AgentLine;
            let settings = monitor.agent.clone().unwrap_or_default();
            return agent::exchange(session.stream(), &settings).await.map(Good::Word);
        }
        MonitorKind::Ldap => {
            ldap::check(session, &monitor.ldap.clone().unwrap_or_default(), upgrade).await
        }
        MonitorKind::Mysql => mysql::check(session, &sql(), upgrade).await,
        MonitorKind::Postgresql => postgresql::check(session, &sql(), upgrade).await,
        MonitorKind::Redis => {
            redis::check(session, &monitor.redis.clone().unwrap_or_default()).await
        }
        MonitorKind::Smtp => {
            smtp::check(session, &monitor.smtp.clone().unwrap_or_default(), upgrade).await
        }
        _ => script::check(session, monitor.tcp.as_ref().map_or(&[], |tcp| &tcp.steps)).await,
    };
    facts.map(Good::Facts)
}

/// Asks by HTTP, secured as `link` says.
async fn request(
    stream: TcpStream,
    link: &Link,
    question: &Question<'_>,
    awaited: &mut Awaited,
) -> Result<String, Fault> {
    let Some(tls) = link.security.tls() else {
        *awaited = Awaited::Response;
        return ask(stream, link, question).await;
    };
    *awaited = Awaited::TlsHandshake;
    let stream = handshake(stream, tls, question.address, link.protocol).await?;
    *awaited = Awaited::Response;
    ask(stream, link, question).await
}

/// Asks by gRPC, secured as `link` says.
async fn check_health(
    stream: TcpStream,
    link: &Link,
    question: &grpc::HealthQuestion<'_>,
    awaited: &mut Awaited,
) -> Result<String, Fault> {
    let Some(tls) = link.security.tls() else {
        *awaited = Awaited::Response;
        return grpc::exchange(stream, question).await;
    };
    *awaited = Awaited::TlsHandshake;
    let stream = handshake(stream, tls, question.address, MemberProtocol::Http2).await?;
    *awaited = Awaited::Response;
    grpc::exchange(stream, question).await
}

async fn ask<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    link: &Link,
    question: &Question<'_>,
) -> Result<String, Fault> {
    match (&link.cgi, link.protocol) {
        (Some(pool), _) => cgi::exchange(stream, pool, question).await,
        (None, MemberProtocol::Http2) => http2::exchange(stream, question).await,
        (None, _) => http::exchange(stream, question).await,
    }
}

async fn connect(address: SocketAddr, link: &Link) -> io::Result<TcpStream> {
    let mut stream = source::connect_tcp(address, &link.sources).await?;
    let _best_effort = stream.set_nodelay(true);
    if let Some(version) = link.proxy_protocol {
        let header = version.own_header(stream.local_addr()?, address);
        stream.write_all(&header).await?;
    }
    Ok(stream)
}

/// TLS as requests have it, except that no session is resumed: the member's certificate is looked at
/// each time (RFC 8446 §2.2: resumption goes without).
async fn handshake(
    stream: TcpStream,
    tls: &MemberTls,
    address: SocketAddr,
    protocol: MemberProtocol,
) -> Result<TlsStream<TcpStream>, Fault> {
    let alpn = match protocol {
        MemberProtocol::Http1 | MemberProtocol::Fastcgi | MemberProtocol::Uwsgi => Alpn::Http1,
        MemberProtocol::Http2 => Alpn::Http2,
    };
    let stream = shake_hands(stream, tls, tls.server_name(address.ip()), alpn).await?;
    if alpn == Alpn::Http2 && stream.get_ref().1.alpn_protocol() != Some(b"h2") {
        let error = "the member did not negotiate HTTP/2 (ALPN)".to_owned();
        return Err(Fault::Answer(CheckFailure::TlsFailed { address: address.to_string(), error }));
    }
    Ok(stream)
}

async fn shake_hands(
    stream: TcpStream,
    tls: &MemberTls,
    name: ServerName<'static>,
    alpn: Alpn,
) -> Result<TlsStream<TcpStream>, Fault> {
    // A table of sessions of its own, and so an empty one.
    let connector = TlsConnector::from(tls.client_config(alpn));
    connector.connect(name, stream).await.map_err(Fault::Tls)
}

fn took_us(begin: Instant) -> u64 {
    u64::try_from(begin.elapsed().as_micros()).unwrap_or(u64::MAX)
}

fn found(begin: Instant, facts: Result<String, CheckFailure>) -> Outcome {
    let took_us = took_us(begin);
    Outcome::Found(match facts {
        Ok(facts) => Probe { passed: true, facts, failure: None, took_us },
        Err(failure) => {
            let failure = Box::new(Diagnostic::from(failure));
            let facts = failure.message.clone();
            Probe { passed: false, facts, failure: Some(failure), took_us }
        }
    })
}

/// Adds the key of a failed check's `error`.
fn with_cause(mut outcome: Outcome, cause: &Message) -> Outcome {
    if let Outcome::Found(probe) = &mut outcome {
        let failure = probe.failure.take();
        probe.failure = failure.map(|it| Box::new(it.with_error_key(cause.key.as_deref())));
    }
    outcome
}

fn connect_cause(error: &io::Error) -> Message {
    match error.kind() {
        _ if source::is_missing(error) => message!(
            "check.no_source_address",
            "this node has none of the pool's source_addresses; add one of its addresses to the list"
        ),
        io::ErrorKind::TimedOut => message!("check.timed_out", "timed out"),
        io::ErrorKind::HostUnreachable => message!("check.no_route", "no route to host"),
        io::ErrorKind::NetworkUnreachable => {
            message!("check.network_unreachable", "network is unreachable")
        }
        _ => Message::verbatim(error),
    }
}

fn connect_failure(address: SocketAddr, error: &io::Error) -> CheckFailure {
    let address = address.to_string();
    match error.kind() {
        io::ErrorKind::ConnectionRefused => CheckFailure::ConnectionRefused { address },
        io::ErrorKind::ConnectionReset => CheckFailure::ConnectionReset { address, after_ms: None },
        io::ErrorKind::HostUnreachable | io::ErrorKind::NetworkUnreachable => {
            CheckFailure::Unreachable { address, error: connect_cause(error).text }
        }
        _ => CheckFailure::ConnectionFailed { address, error: connect_cause(error).text },
    }
}

fn tls_failed(begin: Instant, address: SocketAddr, error: &io::Error) -> Outcome {
    // A certificate may hold any number of names, and the text lists them.
    let text = fault::describe(error).chars().take(TLS_TEXT_MAX_CHARS).collect();
    let failure = CheckFailure::TlsFailed { address: address.to_string(), error: text };
    with_cause(found(begin, Err(failure)), &fault::cause(error).unwrap_or_default())
}

fn exchange_failure(address: SocketAddr, error: &io::Error, begin: Instant) -> CheckFailure {
    let address = address.to_string();
    match error.kind() {
        io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
            CheckFailure::ConnectionReset { address, after_ms: Some(elapsed_ms(begin)) }
        }
        io::ErrorKind::UnexpectedEof => {
            CheckFailure::ConnectionClosed { address, received: Received::PartOfResponse }
        }
        _ => CheckFailure::NoResponse { address, error: error.to_string() },
    }
}

/// An answer that is not as it should be, in a whole sentence.
fn unexpected(error: impl Into<String>) -> Fault {
    Fault::Answer(CheckFailure::UnexpectedAnswer { error: error.into() })
}

/// Settings of the monitor that can't be used, in a whole sentence.
fn unusable(error: impl Into<String>) -> Fault {
    Fault::Answer(CheckFailure::MonitorUnusable { error: error.into() })
}

/// Something that this node lacks for the check, in a whole sentence.
fn cannot_run(error: impl Into<String>) -> Fault {
    Fault::Answer(CheckFailure::CannotRun { error: error.into() })
}

/// The outcome of a check that this node cannot run.
pub(crate) fn not_runnable(error: String) -> Outcome {
    found(Instant::now(), Err(CheckFailure::CannotRun { error }))
}

/// Time since `begin`.
fn elapsed_ms(begin: Instant) -> u64 {
    u64::try_from(begin.elapsed().as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;

//! The PostgreSQL probe (protocol 3.0): startup, authentication, simple queries and `Terminate`.

use ballast_model::{ReplicationRole, SqlProbe};
use ballast_tls::MemberTls;

use super::Fault;
use super::database::{self, Row};
use super::session::{Session, take_c_string};

mod auth;

const PROTOCOL_VERSION: u32 = 3 << 16;
const SSL_REQUEST: u32 = 80_877_103;

const AUTH_OK: u32 = 0;
const AUTH_CLEARTEXT: u32 = 3;
const AUTH_MD5: u32 = 5;
const AUTH_SASL: u32 = 10;
const AUTH_SASL_CONTINUE: u32 = 11;
const AUTH_SASL_FINAL: u32 = 12;

pub(super) async fn check(
    session: &mut Session<'_>,
    settings: &SqlProbe,
    upgrade: Option<&MemberTls>,
) -> Result<String, Fault> {
    if let Some(tls) = upgrade {
        negotiate_tls(session, tls).await?;
    }
    session.send(&startup(settings)).await?;
    let (method, data) = receive_auth(session).await?;
    match session.context.password {
        _ if method == AUTH_OK => {}
        Some(password) => authenticate(session, &settings.user, password, method, &data).await?,
        // The server does not log a client that hangs up at the password prompt.
        None if settings.role == ReplicationRole::Any && settings.query.is_none() => {
            return Ok(format!(
                "PostgreSQL accepted the connection after {} ms",
                session.elapsed_ms()
            ));
        }
        None => {
            let response = "the server requires a password, and the monitor has none";
            return Err(session.refused("login", response));
        }
    }
    let version = wait_until_ready(session).await?;
    session.set_goodbye(&message(b'X', &[]));
    if settings.role != ReplicationRole::Any {
        let value =
            query(session, "SELECT pg_catalog.pg_is_in_recovery()").await?.unwrap_or_default();
        let role = if value == b"f" { "primary" } else { "replica" };
        let response = format!("pg_is_in_recovery() = {}", session.quote(&value));
        database::check_role(settings.role, role, response)?;
    }
    if let Some(statement) = &settings.query {
        let row = query(session, statement).await?;
        database::check_row(session, settings, row)?;
    }
    Ok(database::facts(session, &version, settings.role))
}

async fn negotiate_tls(session: &mut Session<'_>, tls: &MemberTls) -> Result<(), Fault> {
    session.send(&framed(&SSL_REQUEST.to_be_bytes())).await?;
    match session.peek::<1>().await? {
        [b'S'] => {
            session.take(1).await?;
            session.start_tls(tls).await
        }
        [b'N'] => Err(session.refused("TLS negotiation", "the server does not offer TLS")),
        _ => Err(session.invalid(&session.buffer)),
    }
}

fn startup(settings: &SqlProbe) -> Vec<u8> {
    let database = settings.database.as_deref().unwrap_or("postgres");
    let parameters = format!(
        "user\0{}\0database\0{database}\0application_name\0ballast-monitor\0\0",
        settings.user
    );
    framed(&[&PROTOCOL_VERSION.to_be_bytes(), parameters.as_bytes()].concat())
}

async fn authenticate(
    session: &mut Session<'_>,
    user: &str,
    password: &str,
    method: u32,
    data: &[u8],
) -> Result<(), Fault> {
    match method {
        AUTH_CLEARTEXT => session.send(&message(b'p', &[password.as_bytes(), b"\0"])).await?,
        AUTH_MD5 => {
            let hash = auth::md5(user, password, data);
            session.send(&message(b'p', &[hash.as_bytes(), b"\0"])).await?;
        }
        AUTH_SASL => scram(session, password).await?,
        _ => {
            let response = format!(
                "authentication method {method} is not supported; use scram-sha-256, md5, password, cert or trust"
            );
            return Err(session.refused("login", response));
        }
    }
    expect_auth(session, AUTH_OK).await.map(drop)
}

async fn scram(session: &mut Session<'_>, password: &str) -> Result<(), Fault> {
    let exchange = auth::Scram::new();
    let first = exchange.client_first();
    let length = (first.len() as u32).to_be_bytes();
    session.send(&message(b'p', &[b"SCRAM-SHA-256\0", &length, first.as_bytes()])).await?;
    let challenge = expect_auth(session, AUTH_SASL_CONTINUE).await?;
    let proof = exchange.prove(password, &challenge).map_err(|why| session.violation(why))?;
    session.send(&message(b'p', &[proof.client_final.as_bytes()])).await?;
    match expect_auth(session, AUTH_SASL_FINAL).await? == proof.server_final.as_bytes() {
        true => Ok(()),
        false => Err(session.violation("the SCRAM server signature is wrong")),
    }
}

async fn expect_auth(session: &mut Session<'_>, expected: u32) -> Result<Vec<u8>, Fault> {
    match receive_auth(session).await? {
        (step, data) if step == expected => Ok(data),
        (step, _) => Err(session.violation(format!("unexpected authentication message {step}"))),
    }
}

async fn receive_auth(session: &mut Session<'_>) -> Result<(u32, Vec<u8>), Fault> {
    loop {
        let (tag, body) = receive(session, "login").await?;
        match (tag, body.split_first_chunk()) {
            (b'R', Some((step, data))) => return Ok((u32::from_be_bytes(*step), data.to_vec())),
            // A notice.
            (b'N', _) => {}
            _ => return Err(session.invalid(&body)),
        }
    }
}

/// Reads up to `ReadyForQuery`, and returns the server's version.
async fn wait_until_ready(session: &mut Session<'_>) -> Result<Vec<u8>, Fault> {
    let mut version = Vec::new();
    loop {
        match receive(session, "login").await? {
            (b'Z', _) => return Ok(version),
            (b'S', parameter) => {
                if let Some(value) = parameter.strip_prefix(b"server_version\0") {
                    version = value.iter().copied().take_while(u8::is_ascii_graphic).collect();
                }
            }
            _ => {}
        }
    }
}

/// Runs a statement and reads its whole result.
async fn query(session: &mut Session<'_>, statement: &str) -> Result<Row, Fault> {
    session.send(&message(b'Q', &[statement.as_bytes(), b"\0"])).await?;
    let mut first = None;
    loop {
        match receive(session, "query").await? {
            (b'Z', _) => return Ok(first),
            (b'D', row) if first.is_none() => {
                first = Some(parse_row(&row).ok_or_else(|| session.invalid(&row))?);
            }
            _ => {}
        }
    }
}

fn parse_row(body: &[u8]) -> Option<Vec<u8>> {
    let (count, mut rest) = body.split_first_chunk()?;
    let mut columns = Vec::new();
    for _ in 0..u16::from_be_bytes(*count) {
        let (length, after) = rest.split_first_chunk()?;
        let (column, after) = match usize::try_from(i32::from_be_bytes(*length)) {
            Ok(length) => after.split_at_checked(length)?,
            Err(_negative) => (&b"NULL"[..], after),
        };
        columns.push(column);
        rest = after;
    }
    Some(columns.join(&b' '))
}

/// Reads a message's type and body. An `ErrorResponse` fails `operation`.
async fn receive(session: &mut Session<'_>, operation: &str) -> Result<(u8, Vec<u8>), Fault> {
    let [tag, length @ ..] = session.peek::<5>().await?;
    let length = u32::from_be_bytes(length) as usize;
    // The first byte of a length is 0 in any message that a probe would read, and never in a text protocol.
    if !(4..1 << 24).contains(&length) {
        return Err(session.invalid(&session.buffer));
    }
    let body = session.take(1 + length).await?.split_off(5);
    if tag != b'E' {
        return Ok((tag, body));
    }
    let field = |wanted: u8| {
        let mut rest = &body[..];
        let fields = std::iter::from_fn(|| take_c_string(&mut rest).split_first());
        let mut found = fields.filter(|(kind, _)| **kind == wanted);
        found.next().map_or(&[][..], |(_, value)| value)
    };
    let response = [field(b'S'), b" ", field(b'C'), b": ", field(b'M')].concat();
    Err(session.refused(operation, response))
}

fn message(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    [vec![tag], framed(&parts.concat())].concat()
}

/// Prefixes `body` with a length that includes itself.
fn framed(body: &[u8]) -> Vec<u8> {
    [&(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

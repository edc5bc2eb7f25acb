//! The MySQL and MariaDB probe: handshake, login, queries and `COM_QUIT`.
//!
//! Invariant: the probe finishes the handshake even if it knows that it will fail. The server blocks a host after
//! `max_connect_errors` abandoned handshakes, which would also lock out the clients behind this node.

use ballast_model::{ReplicationRole, SqlProbe};
use ballast_tls::MemberTls;

use super::Fault;
use super::database::{self, Row};
use super::session::{Session, take_c_string};

mod auth;

const CLIENT_LONG_PASSWORD: u32 = 0x1;
const CLIENT_CONNECT_WITH_DB: u32 = 0x8;
const CLIENT_PROTOCOL_41: u32 = 0x200;
const CLIENT_SSL: u32 = 0x800;
const CLIENT_SECURE_CONNECTION: u32 = 0x8000;
const CLIENT_PLUGIN_AUTH: u32 = 0x8_0000;
const UTF8MB4_GENERAL_CI: u8 = 45;
const PACKET_MAX_BYTES: u32 = 1 << 24;

const OK: u8 = 0x00;
const MORE_DATA: u8 = 0x01;
const NULL: u8 = 0xfb;
/// Also starts a request to switch the authentication plugin.
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;
const COM_QUERY: u8 = 0x03;
const QUIT_PACKET: [u8; 5] = [1, 0, 0, 0, 0x01];

pub(super) async fn check(
    session: &mut Session<'_>,
    settings: &SqlProbe,
    upgrade: Option<&MemberTls>,
) -> Result<String, Fault> {
    let password = session.context.password.unwrap_or_default();
    let mut connection = Connection { session, sequence: 0 };
    let packet = connection.receive("connection").await?;
    let greeting = Greeting::parse(&packet).ok_or_else(|| connection.session.invalid(&packet))?;
    let mut capabilities =
        CLIENT_LONG_PASSWORD | CLIENT_PROTOCOL_41 | CLIENT_SECURE_CONNECTION | CLIENT_PLUGIN_AUTH;
    if settings.database.is_some() {
        capabilities |= CLIENT_CONNECT_WITH_DB;
    }
    if let Some(tls) = upgrade {
        if greeting.capabilities & CLIENT_SSL == 0 {
            // Without the password, which was meant for an encrypted connection.
            let _denied = connection.log_in(&greeting, capabilities, settings, "").await;
            let response = "the server does not offer TLS";
            return Err(connection.session.refused("TLS negotiation", response));
        }
        capabilities |= CLIENT_SSL;
        connection.send(&response_header(capabilities)).await?;
        connection.session.start_tls(tls).await?;
    }
    connection.log_in(&greeting, capabilities, settings, password).await?;
    if settings.role != ReplicationRole::Any {
        let value = connection.query("SELECT @@read_only").await?.unwrap_or_default();
        let role = if matches!(&value[..], b"0" | b"OFF") { "primary" } else { "replica" };
        let response = format!("read_only = {}", connection.session.quote(&value));
        database::check_role(settings.role, role, response)?;
    }
    if let Some(query) = &settings.query {
        let row = connection.query(query).await?;
        database::check_row(connection.session, settings, row)?;
    }
    // MariaDB puts this in front of its version for the sake of old replicas.
    let version = greeting.version.strip_prefix(b"5.5.5-").unwrap_or(greeting.version);
    Ok(database::facts(connection.session, version, settings.role))
}

/// The server's initial handshake, version 10.
struct Greeting<'a> {
    version: &'a [u8],
    capabilities: u32,
    nonce: Vec<u8>,
    plugin: &'a [u8],
}

impl<'a> Greeting<'a> {
    fn parse(packet: &'a [u8]) -> Option<Self> {
        let mut rest = packet.strip_prefix(&[10])?;
        let version = take_c_string(&mut rest);
        // Connection ID (4), nonce (8), filler, capabilities (2), character set, status (2), capabilities (2), length
        // of the nonce, reserved (10).
        let (fixed, rest) = rest.split_first_chunk::<31>()?;
        let capabilities = u32::from_le_bytes([fixed[13], fixed[14], fixed[18], fixed[19]]);
        let (nonce_end, mut rest) = rest.split_at_checked(usize::from(fixed[20]).max(21) - 8)?;
        let nonce = [&fixed[4..12], &nonce_end[..12]].concat();
        Some(Self { version, capabilities, nonce, plugin: take_c_string(&mut rest) })
    }
}

struct Connection<'s, 'a> {
    session: &'s mut Session<'a>,
    sequence: u8,
}

impl Connection<'_, '_> {
    async fn log_in(
        &mut self,
        greeting: &Greeting<'_>,
        capabilities: u32,
        settings: &SqlProbe,
        password: &str,
    ) -> Result<(), Fault> {
        let mut plugin = auth::initial_plugin(greeting.plugin).to_vec();
        let mut nonce = greeting.nonce.clone();
        let proof = auth::proof(&plugin, password, &nonce).unwrap_or_default();
        let mut response = response_header(capabilities);
        response.extend([settings.user.as_bytes(), &[0, proof.len() as u8], &proof].concat());
        for name in settings.database.iter().map(String::as_bytes).chain([&plugin[..]]) {
            response.extend([name, &[0]].concat());
        }
        self.send(&response).await?;
        // The session's read limit ends this loop if the server does not.
        loop {
            let packet = self.receive("login").await?;
            let response = match &packet[..] {
                [OK, ..] => break,
                [EOF, switch @ ..] => {
                    let mut rest = switch;
                    plugin = take_c_string(&mut rest).to_vec();
                    nonce = rest[..rest.len().min(20)].to_vec();
                    match auth::proof(&plugin, password, &nonce) {
                        Some(proof) => proof,
                        None => return Err(self.give_up(&plugin).await),
                    }
                }
                [MORE_DATA, auth::FAST_AUTH_SUCCEEDED] => continue,
                [MORE_DATA, auth::FULL_AUTH_REQUIRED] if self.session.is_encrypted() => {
                    [password.as_bytes(), &[0]].concat()
                }
                [MORE_DATA, auth::FULL_AUTH_REQUIRED] => vec![auth::REQUEST_PUBLIC_KEY],
                [MORE_DATA, key @ ..] => {
                    let encrypted = auth::encrypt(password, &nonce, key);
                    encrypted.ok_or_else(|| self.session.invalid(key))?
                }
                _ => return Err(self.session.invalid(&packet)),
            };
            self.send(&response).await?;
        }
        self.session.set_goodbye(&QUIT_PACKET);
        Ok(())
    }

    /// Fails a login with an unsupported plugin as a wrong password would. The length is that of an Ed25519 signature.
    async fn give_up(&mut self, plugin: &[u8]) -> Fault {
        let _best_effort = self.send(&[0; 64]).await;
        let plugin = String::from_utf8_lossy(plugin);
        let response = format!(
            "authentication plugin {plugin} is not supported; use mysql_native_password or caching_sha2_password"
        );
        self.session.refused("login", response)
    }

    /// Runs a statement and reads its whole result.
    async fn query(&mut self, statement: &str) -> Result<Row, Fault> {
        self.sequence = 0;
        self.send(&[&[COM_QUERY], statement.as_bytes()].concat()).await?;
        let is_eof = |packet: &[u8]| packet.first() == Some(&EOF) && packet.len() < 9;
        match &self.receive("query").await?[..] {
            [OK, ..] => return Ok(None),
            // A request for a local file.
            packet @ ([NULL, ..] | []) => return Err(self.session.invalid(packet)),
            _column_count => while !is_eof(&self.receive("query").await?) {},
        }
        let mut first = None;
        loop {
            let packet = self.receive("query").await?;
            if is_eof(&packet) {
                return Ok(first);
            }
            if first.is_none() {
                first = Some(parse_row(&packet).ok_or_else(|| self.session.invalid(&packet))?);
            }
        }
    }

    async fn send(&mut self, payload: &[u8]) -> Result<(), Fault> {
        let [a, b, c, ..] = payload.len().to_le_bytes();
        let packet = [&[a, b, c, self.sequence], payload].concat();
        self.sequence = self.sequence.wrapping_add(1);
        self.session.send(&packet).await
    }

    /// Reads a packet. An error packet fails `operation`.
    async fn receive(&mut self, operation: &str) -> Result<Vec<u8>, Fault> {
        let [a, b, c, sequence] = self.session.peek::<4>().await?;
        if sequence != self.sequence && c != 0 {
            return Err(self.session.invalid(&self.session.buffer));
        }
        self.sequence = sequence.wrapping_add(1);
        let length = u32::from_le_bytes([a, b, c, 0]) as usize;
        let payload = self.session.take(4 + length).await?.split_off(4);
        let [ERROR, low, high, text @ ..] = &payload[..] else { return Ok(payload) };
        let text = match text {
            [b'#', _, _, _, _, _, after_state @ ..] => after_state,
            text => text,
        };
        let code = format!("error {}: ", u16::from_le_bytes([*low, *high]));
        Err(self.session.refused(operation, [code.as_bytes(), text].concat()))
    }
}

/// The start of a handshake response, which on its own is a request for TLS.
fn response_header(capabilities: u32) -> Vec<u8> {
    let mut header = [capabilities.to_le_bytes(), PACKET_MAX_BYTES.to_le_bytes()].concat();
    header.push(UTF8MB4_GENERAL_CI);
    header.resize(32, 0);
    header
}

/// A row is a sequence of length-encoded strings. Longer encodings than these exceed the read limit.
fn parse_row(mut packet: &[u8]) -> Option<Vec<u8>> {
    let mut columns = Vec::new();
    while !packet.is_empty() {
        let (column, rest) = match packet {
            [NULL, rest @ ..] => (&b"NULL"[..], rest),
            [0xfc, low, high, rest @ ..] => {
                rest.split_at_checked(u16::from_le_bytes([*low, *high]).into())?
            }
            [length @ 0..NULL, rest @ ..] => rest.split_at_checked((*length).into())?,
            _ => return None,
        };
        columns.push(column);
        packet = rest;
    }
    Some(columns.join(&b' '))
}

//! TLS of streams: where it ends for clients, and where it begins towards members.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use ballast_balance::{MemberKey, Pool};
use ballast_tls::{Alpn, MemberTls};
use ballast_virtual_servers::Challenges;
use ballast_virtual_servers::client_tls::ClientHandshake;
use ballast_virtual_servers::tls::TlsProfiles;
use rustls::{ClientConfig, Error, InvalidMessage};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;

/// What PostgreSQL's clients speak under TLS (ALPN).
const POSTGRES: &[u8] = b"postgresql";
/// What its clients may send in clear before TLS, and what they are told (PostgreSQL's documentation, "SSL Session
/// Encryption" and "GSSAPI Session Encryption"): yes to TLS, no to encryption by Kerberos.
const POSTGRES_REQUESTS: [([u8; 8], u8); 2] =
    [(*b"\0\0\0\x08\x04\xd2\x16\x2f", b'S'), (*b"\0\0\0\x08\x04\xd2\x16\x30", b'N')];

/// Accepts TLS from a client, and notes the server that it asks for. None where it closes without a word,
/// as whoever only looks whether the port is open does, and where it was an authority that has one of `challenges`.
///
/// # Errors
/// The handshake failed.
pub(crate) async fn accept(
    mut client: TcpStream,
    tls: &TlsProfiles,
    challenges: Option<&Challenges>,
    local: std::net::IpAddr,
    server_name: &mut Option<String>,
) -> io::Result<Option<TlsStream<TcpStream>>> {
    // A reset is no word either.
    if !matches!(client.peek(&mut [0]).await, Ok(1..)) {
        return Ok(None);
    }
    if tls.of(None).config.alpn_protocols.iter().any(|protocol| protocol == POSTGRES) {
        answer_postgres(&mut client).await?;
    }
    let mut handshake = ClientHandshake::new(client);
    let accepted = handshake.accept(tls, challenges, local).await;
    *server_name = handshake.server_name;
    Ok((!handshake.is_validation).then_some(accepted?))
}

/// Answers what a client of PostgreSQL asks before it begins with TLS. One that begins at once is not asked anything.
/// No more is read than the request: whatever follows must be TLS.
async fn answer_postgres(client: &mut TcpStream) -> io::Result<()> {
    for _ in POSTGRES_REQUESTS {
        let mut first = [0];
        // A record of TLS begins with its type, which is never 0 (RFC 8446 §5.1).
        if client.peek(&mut first).await? == 0 || first != [0] {
            return Ok(());
        }
        let mut request = [0; 8];
        client.read_exact(&mut request).await?;
        let Some((_, answer)) = POSTGRES_REQUESTS.iter().find(|(known, _)| *known == request)
        else {
            break;
        };
        client.write_all(&[*answer]).await?;
        if *answer == b'S' {
            return Ok(());
        }
    }
    Err(io::Error::new(io::ErrorKind::InvalidData, Error::from(InvalidMessage::InvalidContentType)))
}

/// What connections to the members of one pool are secured with, by one worker: each member has a table of
/// sessions of its own.
#[derive(Debug, Default)]
pub(crate) struct MemberConfigs {
    /// What they were made of.
    tls: Option<Arc<MemberTls>>,
    configs: HashMap<MemberKey, Arc<ClientConfig>>,
}

impl MemberConfigs {
    pub(crate) fn of(&mut self, tls: &Arc<MemberTls>, member: MemberKey) -> Arc<ClientConfig> {
        if !self.tls.as_ref().is_some_and(|held| Arc::ptr_eq(held, tls)) {
            self.tls = Some(Arc::clone(tls));
            self.configs.clear();
        }
        Arc::clone(self.configs.entry(member).or_insert_with(|| tls.client_config(Alpn::None)))
    }

    /// Forgets members that the pool has no more.
    pub(crate) fn fit(&mut self, pool: &Pool) {
        self.configs.retain(|member, _| pool.index_of(*member).is_some());
    }
}

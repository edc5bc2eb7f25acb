//! A small HTTP/3 client for load and for malformed requests. It shares no HTTP/3 code with Ballast.

use std::fs::File;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{
    ClientConfig, Connecting, Connection, Endpoint, EndpointConfig, RecvStream, SendStream,
    TokioRuntime,
};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;

use crate::Host;

mod load;

pub use load::{Http3Load, Totals};

/// The frame type of content.
pub const DATA: u8 = 0;
/// The frame type of a field section.
pub const HEADERS: u8 = 1;
const GOAWAY: u64 = 7;
/// The beginning of a control stream: its type, and empty SETTINGS.
pub const CONTROL_PREFACE: [u8; 3] = [0, 4, 0];
/// The longest wait for a handshake or a response.
const LIMIT: Duration = Duration::from_secs(30);

/// Opens connections to one server. Clones share their session tickets.
#[derive(Clone, Debug)]
pub struct Connector {
    /// The server.
    pub address: SocketAddr,
    /// Its name, for SNI and `:authority`.
    pub name: String,
    config: ClientConfig,
    /// The network namespace of the client, if it is not that of the test.
    namespace: Option<String>,
}

/// A connection with its control stream.
#[derive(Debug)]
pub struct Http3Client {
    /// The QUIC connection.
    pub quic: Connection,
    endpoint: Endpoint,
    connector: Connector,
    _control: SendStream,
    has_goaway: Arc<AtomicBool>,
}

/// A complete response.
#[derive(Debug, Default)]
pub struct Response {
    /// The status.
    pub status: u16,
    /// The encoded field sections. Ballast does not compress strings.
    pub fields: Vec<u8>,
    /// The content.
    pub body: Vec<u8>,
}

impl Connector {
    /// Trusts the CA in `ca_pem`. Without `resumes`, every handshake is a full one.
    ///
    /// # Errors
    /// The CA is invalid.
    pub fn new(address: SocketAddr, name: &str, ca_pem: &str, resumes: bool) -> Result<Self> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(ca_pem.as_bytes())?)?;
        let mut provider = rustls::crypto::aws_lc_rs::default_provider();
        // Every server of the benchmark has it.
        provider.kx_groups = vec![rustls::crypto::aws_lc_rs::kx_group::X25519];
        let mut tls = rustls::ClientConfig::builder_with_provider(Arc::new(provider))
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_root_certificates(roots)
            .with_no_client_auth();
        (tls.alpn_protocols, tls.enable_early_data) = (vec![b"h3".to_vec()], true);
        if !resumes {
            tls.resumption = rustls::client::Resumption::disabled();
        }
        let config = ClientConfig::new(Arc::new(QuicClientConfig::try_from(tls)?));
        Ok(Self { address, name: name.to_owned(), config, namespace: None })
    }

    /// The same for a client on that host.
    #[must_use]
    pub fn on(self, host: &Host) -> Self {
        Self { namespace: host.namespace().map(str::to_owned), ..self }
    }

    fn socket(&self) -> Result<UdpSocket> {
        let any: SocketAddr = match self.address {
            SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
            SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
        };
        let Some(name) = &self.namespace else { return Ok(UdpSocket::bind(any)?) };
        let namespace = File::open(format!("/run/netns/{name}"))?;
        // A socket stays in the namespace of the thread that opened it.
        let opening = std::thread::spawn(move || {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
            Ok(UdpSocket::bind(any)?)
        });
        opening.join().ok().context("cannot enter the namespace")?
    }

    /// Starts a handshake from a new port.
    ///
    /// # Errors
    /// There is no socket.
    pub fn start(&self) -> Result<(Endpoint, Connecting)> {
        let endpoint =
            Endpoint::new(EndpointConfig::default(), None, self.socket()?, Arc::new(TokioRuntime))?;
        let connecting = endpoint.connect_with(self.config.clone(), self.address, &self.name)?;
        Ok((endpoint, connecting))
    }

    /// Completes a handshake, and opens the control stream.
    ///
    /// # Errors
    /// The handshake fails.
    pub async fn connect(&self) -> Result<Http3Client> {
        let (endpoint, connecting) = self.start()?;
        let quic = tokio::time::timeout(LIMIT, connecting).await.context("no handshake")??;
        Http3Client::new(endpoint, quic, self).await
    }
}

impl Http3Client {
    /// Starts HTTP/3 on `quic`, whose handshake need not be complete.
    ///
    /// # Errors
    /// The connection has ended.
    pub async fn new(endpoint: Endpoint, quic: Connection, connector: &Connector) -> Result<Self> {
        let mut control = quic.open_uni().await?;
        control.write_all(&CONTROL_PREFACE).await?;
        let has_goaway = Arc::new(AtomicBool::new(false));
        tokio::spawn(watch_for_goaway(quic.clone(), Arc::clone(&has_goaway)));
        Ok(Self { quic, endpoint, connector: connector.clone(), _control: control, has_goaway })
    }

    /// Whether the server has asked for further requests to go to a new connection.
    pub fn has_goaway(&self) -> bool {
        self.has_goaway.load(Ordering::Relaxed)
    }

    /// Moves to another port, as a client does that changes networks.
    ///
    /// # Errors
    /// There is no socket.
    pub fn migrate(&self) -> Result<()> {
        Ok(self.endpoint.rebind(self.connector.socket()?)?)
    }

    /// The HEADERS frame of a request with further `fields`.
    pub fn head(&self, method: &str, path: &str, fields: &[(&str, &str)]) -> Vec<u8> {
        let pseudo = [
            (":method", method),
            (":scheme", "https"),
            (":authority", &self.connector.name),
            (":path", path),
        ];
        frame(HEADERS, &section(&[&pseudo, fields].concat()))
    }

    /// Opens a request stream with these bytes, and leaves it open.
    ///
    /// # Errors
    /// The connection has ended.
    pub async fn open(&self, bytes: &[u8]) -> Result<(SendStream, RecvStream)> {
        let (mut send, receive) = self.quic.open_bi().await?;
        send.write_all(bytes).await?;
        Ok((send, receive))
    }

    /// Sends these bytes as a whole request, and reads the response.
    ///
    /// # Errors
    /// The stream or the connection has failed.
    pub async fn send(&self, bytes: &[u8]) -> Result<Response> {
        let (mut send, receive) = self.open(bytes).await?;
        // The server may have stopped the stream already.
        let _stopped = send.finish();
        read_response(receive).await
    }

    /// Sends a `GET`.
    ///
    /// # Errors
    /// The stream or the connection has failed.
    pub async fn get(&self, path: &str) -> Result<Response> {
        self.send(&self.head("GET", path, &[])).await
    }
}

impl Drop for Http3Client {
    fn drop(&mut self) {
        self.quic.close(0x100_u32.into(), b"");
    }
}

/// Reads a response to its end.
///
/// # Errors
/// The stream or the connection has failed.
pub async fn read_response(mut receive: RecvStream) -> Result<Response> {
    let bytes = tokio::time::timeout(LIMIT, receive.read_to_end(usize::MAX)).await;
    let bytes = bytes.context("no response")??;
    let (mut response, mut rest) = (Response::default(), &bytes[..]);
    while let Some((kind, payload)) = next_frame(&mut rest) {
        if kind == u64::from(DATA) {
            response.body.extend_from_slice(payload);
        } else if kind == u64::from(HEADERS) {
            response.fields.extend_from_slice(payload);
            response.status = status(payload).unwrap_or(response.status);
        }
    }
    if response.status == 0 || !rest.is_empty() {
        bail!("an invalid response: {:02x?}", &bytes[..bytes.len().min(64)]);
    }
    Ok(response)
}

/// The status at the start of a section, in the forms that the servers under test use.
fn status(section: &[u8]) -> Option<u16> {
    match section {
        [0, 0, 0xd9, ..] => Some(200),
        [0, 0, 0x5f, 9 | 10, 3, digits @ ..] => str::from_utf8(digits.get(..3)?).ok()?.parse().ok(),
        _ => None,
    }
}

async fn watch_for_goaway(quic: Connection, has_goaway: Arc<AtomicBool>) {
    while let Ok(mut stream) = quic.accept_uni().await {
        let has_goaway = Arc::clone(&has_goaway);
        tokio::spawn(async move {
            let mut bytes = Vec::new();
            while let Ok(Some(chunk)) = stream.read_chunk(usize::MAX, true).await {
                bytes.extend_from_slice(&chunk.bytes);
                let [0, frames @ ..] = &bytes[..] else { continue };
                let mut rest = frames;
                let mut kinds = std::iter::from_fn(|| next_frame(&mut rest));
                has_goaway.store(kinds.any(|(kind, _)| kind == GOAWAY), Ordering::Relaxed);
            }
        });
    }
}

fn next_frame<'a>(input: &mut &'a [u8]) -> Option<(u64, &'a [u8])> {
    let mut rest = *input;
    let mut varint = || {
        let bytes = rest.split_off(..1 << (rest.first()? >> 6))?;
        Some(
            bytes[1..].iter().fold(u64::from(bytes[0] & 0x3f), |sum, it| sum << 8 | u64::from(*it)),
        )
    };
    let (kind, length) = (varint()?, varint()?);
    let payload = rest.split_off(..usize::try_from(length).ok()?)?;
    *input = rest;
    Some((kind, payload))
}

/// A frame whose type is below 64.
pub fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
    [&[kind], &(0x8000_0000 | payload.len() as u32).to_be_bytes()[..], payload].concat()
}

/// A field section of literals.
pub fn section(fields: &[(&str, &str)]) -> Vec<u8> {
    let mut output = vec![0, 0];
    for (name, value) in fields {
        for (flags, mask, text) in [(0x20, 7, name), (0, 127, value)] {
            output.push(flags | text.len().min(mask) as u8);
            if let Some(mut rest) = text.len().checked_sub(mask) {
                while rest >= 0x80 {
                    output.push(rest as u8 | 0x80);
                    rest >>= 7;
                }
                output.push(rest as u8);
            }
            output.extend_from_slice(text.as_bytes());
        }
    }
    output
}

//! The TLS handshake of a QUIC connection (RFC 9001). quinn's own has one configuration for all clients; this one waits for
//! the ClientHello, and uses the settings for its server name.

use std::any::Any;
use std::io;
use std::sync::Arc;

use ballast_tls::fault;
use ballast_virtual_servers::tls::TlsProfiles;
use quinn_proto::crypto::rustls::QuicServerConfig;
use quinn_proto::crypto::{
    self, ExportKeyingMaterialError, HeaderKey, KeyPair, Keys, PacketKey, UnsupportedVersion,
};
use quinn_proto::transport_parameters::TransportParameters;
use quinn_proto::{ConnectionId, Side, TransportError, TransportErrorCode};
use rustls::pki_types::CertificateDer;
use rustls::quic::{self, KeyChange, Secrets, ServerConnection, Space};
use rustls::server::{Acceptor, ResolvesServerCertUsingSni};
use rustls::{AlertDescription, HandshakeKind};

/// QUIC version 1, the only one that is offered.
pub(crate) const VERSION: u32 = 1;
/// The largest ClientHello, which is what one TLS record holds.
const HELLO_MAX_BYTES: usize = 16 * 1024;

/// The outcome of a handshake so far.
#[derive(Clone, Debug, Default)]
pub struct Negotiated {
    /// The server name that the client asked for (SNI).
    pub server_name: Option<String>,
    /// Its JA4 fingerprint, if the virtual server records them.
    pub fingerprint: Option<String>,
    /// Whether it resumed a session.
    pub is_resumed: bool,
    /// The certificates that it presented.
    pub certificates: Option<Vec<CertificateDer<'static>>>,
}

/// Protects Initial and Retry packets, whose keys are the same for every server.
pub(crate) fn initial_crypto() -> io::Result<Arc<dyn crypto::ServerConfig>> {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = rustls::ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .map_err(io::Error::other)?
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(ResolvesServerCertUsingSni::new()));
    Ok(Arc::new(QuicServerConfig::try_from(config).map_err(io::Error::other)?))
}

/// The TLS settings of a virtual server.
pub(crate) struct ServerCrypto {
    pub(crate) initial: Arc<dyn crypto::ServerConfig>,
    pub(crate) profiles: Arc<TlsProfiles>,
    /// The address that the client connected to.
    pub(crate) local: std::net::IpAddr,
    pub(crate) early_data: bool,
    pub(crate) records_fingerprint: bool,
}

impl crypto::ServerConfig for ServerCrypto {
    fn initial_keys(&self, version: u32, id: &ConnectionId) -> Result<Keys, UnsupportedVersion> {
        self.initial.initial_keys(version, id)
    }

    fn retry_tag(&self, version: u32, id: &ConnectionId, packet: &[u8]) -> [u8; 16] {
        self.initial.retry_tag(version, id, packet)
    }

    fn start_session(
        self: Arc<Self>,
        _version: u32,
        parameters: &TransportParameters,
    ) -> Box<dyn crypto::Session> {
        let mut encoded = Vec::new();
        parameters.write(&mut encoded);
        let (hello, fingerprint, tls, next_secrets) = Default::default();
        Box::new(Handshake {
            settings: self,
            parameters: encoded,
            hello,
            fingerprint,
            tls,
            next_secrets,
        })
    }
}

struct Handshake {
    settings: Arc<ServerCrypto>,
    /// Our transport parameters, until `tls` has them.
    parameters: Vec<u8>,
    /// The beginning of the ClientHello, until it is complete.
    hello: Vec<u8>,
    fingerprint: Option<String>,
    tls: Option<ServerConnection>,
    next_secrets: Option<Secrets>,
}

impl Handshake {
    /// Starts TLS for the complete ClientHello in `hello`.
    fn start(&mut self, hello: &[u8]) -> Result<ServerConnection, TransportError> {
        let ServerCrypto { profiles, local, early_data, .. } = &*self.settings;
        let name = if profiles.is_uniform() { None } else { server_name(hello) };
        let Some(config) = profiles.of(name.as_deref()).quic_config(*early_data) else {
            let why = "QUIC requires TLS 1.3, which is disabled for this server name";
            return Err(alert(AlertDescription::ProtocolVersion, why.to_owned()));
        };
        let parameters = std::mem::take(&mut self.parameters);
        let mut tls = ServerConnection::new(
            profiles.at_address(config, *local),
            quic::Version::V1,
            parameters,
        )
        .map_err(|error| alert(AlertDescription::InternalError, error.to_string()))?;
        read(&mut tls, hello, Space::Initial)?;
        // Both parsers must have seen the same name, or the client would be served under another name's settings.
        if !Arc::ptr_eq(profiles.of(name.as_deref()), profiles.of(tls.server_name())) {
            let why = "the ClientHello is malformed";
            return Err(alert(AlertDescription::DecodeError, why.to_owned()));
        }
        Ok(tls)
    }
}

fn server_name(hello: &[u8]) -> Option<String> {
    let [high, low] = u16::try_from(hello.len()).ok()?.to_be_bytes();
    let record = [&[22, 3, 1, high, low], hello].concat();
    let (mut acceptor, mut unread) = (Acceptor::default(), &record[..]);
    while acceptor.read_tls(&mut unread).ok()? > 0 {}
    acceptor.accept().ok()??.client_hello().server_name().map(str::to_owned)
}

fn read(tls: &mut ServerConnection, bytes: &[u8], space: Space) -> Result<(), TransportError> {
    tls.read_hs_in_space(bytes, space).map_err(|error| {
        let why = fault::describe_client(&io::Error::other(error));
        alert(tls.alert().unwrap_or(AlertDescription::HandshakeFailure), why)
    })
}

fn alert(description: AlertDescription, reason: String) -> TransportError {
    TransportError { code: TransportErrorCode::crypto(description.into()), frame: None, reason }
}

impl crypto::Session for Handshake {
    fn initial_keys(&self, id: &ConnectionId, _side: Side) -> Keys {
        self.settings.initial.initial_keys(VERSION, id).expect("quinn supports version 1")
    }

    fn handshake_data(&self) -> Option<Box<dyn Any>> {
        let tls = self.tls.as_ref()?;
        Some(Box::new(Negotiated {
            server_name: tls.server_name().map(str::to_owned),
            fingerprint: self.fingerprint.clone(),
            is_resumed: tls.handshake_kind() == Some(HandshakeKind::Resumed),
            certificates: tls.peer_certificates().map(<[_]>::to_vec),
        }))
    }

    fn peer_identity(&self) -> Option<Box<dyn Any>> {
        None
    }

    fn early_crypto(&self) -> Option<(Box<dyn HeaderKey>, Box<dyn PacketKey>)> {
        let keys = self.tls.as_ref()?.zero_rtt_keys()?;
        Some((Box::new(keys.header), Box::new(keys.packet)))
    }

    fn early_data_accepted(&self) -> Option<bool> {
        None
    }

    fn is_handshaking(&self) -> bool {
        self.tls.as_ref().is_none_or(|tls| tls.is_handshaking())
    }

    fn read_handshake(&mut self, bytes: &[u8]) -> Result<bool, TransportError> {
        if let Some(tls) = &mut self.tls {
            // quinn passes on only the data of the current packet number space, but does not name it.
            let space = match (tls.is_handshaking(), &self.next_secrets) {
                (true, None) => Space::Initial,
                (true, Some(_)) => Space::Handshake,
                (false, _) => Space::ApplicationData,
            };
            return read(tls, bytes, space).map(|()| false);
        }
        self.hello.extend_from_slice(bytes);
        let Some(&[_, a, b, c]) = self.hello.first_chunk() else { return Ok(false) };
        let length = 4 + u32::from_be_bytes([0, a, b, c]) as usize;
        if length > HELLO_MAX_BYTES {
            let why = format!("the ClientHello exceeds {HELLO_MAX_BYTES} bytes");
            return Err(alert(AlertDescription::DecodeError, why));
        }
        if self.hello.len() < length {
            return Ok(false);
        }
        let hello = std::mem::take(&mut self.hello);
        self.tls = Some(self.start(&hello)?);
        if self.settings.records_fingerprint {
            self.fingerprint = ballast_tls::ja4::of_quic(&hello);
        }
        Ok(true)
    }

    fn transport_parameters(&self) -> Result<Option<TransportParameters>, TransportError> {
        let encoded = self.tls.as_ref().and_then(|tls| tls.quic_transport_parameters());
        let read = encoded.map(|mut bytes| TransportParameters::read(Side::Server, &mut bytes));
        Ok(read.transpose()?)
    }

    fn write_handshake(&mut self, buffer: &mut Vec<u8>) -> Option<Keys> {
        let quic::Keys { local, remote } = match self.tls.as_mut()?.write_hs(buffer)? {
            KeyChange::Handshake { keys } => keys,
            KeyChange::OneRtt { keys, next } => {
                self.next_secrets = Some(next);
                keys
            }
        };
        Some(Keys {
            header: KeyPair { local: Box::new(local.header), remote: Box::new(remote.header) },
            packet: KeyPair { local: Box::new(local.packet), remote: Box::new(remote.packet) },
        })
    }

    fn next_1rtt_keys(&mut self) -> Option<KeyPair<Box<dyn PacketKey>>> {
        let keys = self.next_secrets.as_mut()?.next_packet_keys();
        Some(KeyPair { local: Box::new(keys.local), remote: Box::new(keys.remote) })
    }

    /// Only clients receive Retry packets.
    fn is_valid_retry(&self, _id: &ConnectionId, _header: &[u8], _payload: &[u8]) -> bool {
        false
    }

    fn export_keying_material(
        &self,
        _output: &mut [u8],
        _label: &[u8],
        _context: &[u8],
    ) -> Result<(), ExportKeyingMaterialError> {
        Err(ExportKeyingMaterialError)
    }
}

//! TLS with members, as every plane begins it, and why it failed.

use std::net::SocketAddr;
use std::sync::Arc;

use ballast_telemetry::FailureReason;
use ballast_tls::{DnsName, MemberTls, TlsFault, fault};
use rustls::ClientConfig;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

/// Why there is no TLS with a member.
#[derive(Debug)]
pub struct MemberTlsFailure {
    /// The reason.
    pub reason: FailureReason,
    /// What the status says of it, in a sentence.
    pub text: String,
}

/// Begins TLS over a connection to the member at `address`.
///
/// # Errors
/// The handshake failed.
pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    address: SocketAddr,
    tls: &MemberTls,
    config: Arc<ClientConfig>,
) -> Result<TlsStream<S>, MemberTlsFailure> {
    connect_as(stream, address, tls, config, None).await
}

/// Like [`connect`], with the server name from [`MemberTls::name_for_host`].
///
/// # Errors
/// The handshake failed.
pub async fn connect_as<S: AsyncRead + AsyncWrite + Unpin>(
    stream: S,
    address: SocketAddr,
    tls: &MemberTls,
    config: Arc<ClientConfig>,
    name: Option<DnsName<'static>>,
) -> Result<TlsStream<S>, MemberTlsFailure> {
    let name = name.map_or_else(|| tls.server_name(address.ip()), Into::into);
    let connected = TlsConnector::from(config).connect(name, stream).await;
    connected.map_err(|error| MemberTlsFailure {
        reason: reason(TlsFault::of(&error).unwrap_or(TlsFault::Handshake)),
        text: text(address, &fault::describe(&error)),
    })
}

/// What the status says of a fault of TLS with the member at `address`.
pub fn text(address: SocketAddr, what: &str) -> String {
    format!("TLS connection to {address} failed: {what}")
}

/// Whether a handshake can fail for `reason` merely because the member does not serve the requested name. If clients
/// choose the name, such a failure says nothing about the member's health.
pub fn depends_on_name(reason: FailureReason) -> bool {
    use FailureReason as R;
    matches!(
        reason,
        R::UpstreamTlsCertificate
            | R::UpstreamTlsExpired
            | R::UpstreamTlsHandshake
            | R::UpstreamTlsName
            | R::UpstreamTlsRefused
            | R::UpstreamTlsUnknownCa
    )
}

/// The reason that stands for a fault of TLS.
pub fn reason(fault: TlsFault) -> FailureReason {
    match fault {
        TlsFault::Expired => FailureReason::UpstreamTlsExpired,
        TlsFault::NameMismatch => FailureReason::UpstreamTlsName,
        TlsFault::UnknownCa => FailureReason::UpstreamTlsUnknownCa,
        TlsFault::Certificate => FailureReason::UpstreamTlsCertificate,
        TlsFault::Refused => FailureReason::UpstreamTlsRefused,
        TlsFault::Handshake => FailureReason::UpstreamTlsHandshake,
    }
}

//! TLS with members, as every plane begins it, and why it failed.

use std::net::SocketAddr;
use std::sync::Arc;

use ballast_telemetry::FailureReason;
use ballast_tls::{MemberTls, TlsFault, fault};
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
    let name = tls.server_name(address.ip());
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

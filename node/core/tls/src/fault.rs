//! Why TLS with a member or a client failed, told apart as far as whoever has to mend it needs.

use std::io;

use ballast_model::diagnostic::short;
use ballast_model::{Message, message};
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, PeerIncompatible};

/// What rustls says where no certificate was chosen for a client.
const NO_CERTIFICATE: &str = "no server certificate chain resolved";

/// Why TLS with a member failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TlsFault {
    /// Its certificate has expired, or is not valid yet.
    Expired,
    /// Its certificate is for other names.
    NameMismatch,
    /// Its certificate is from an authority that is not trusted.
    UnknownCa,
    /// Its certificate is of no use for another reason.
    Certificate,
    /// It refused us: our certificate is missing or not trusted, or nothing is common to both sides.
    Refused,
    /// It speaks no TLS, or none that we do.
    Handshake,
}

impl TlsFault {
    /// The fault in an error of a stream; none where it is one of the connection below.
    pub fn of(error: &io::Error) -> Option<Self> {
        rustls_error(error).map(Self::of_rustls)
    }

    fn of_rustls(error: &Error) -> Self {
        use CertificateError as C;
        match error {
            Error::InvalidCertificate(certificate) => match certificate {
                C::Expired | C::ExpiredContext { .. } | C::NotValidYet => Self::Expired,
                C::NotValidYetContext { .. } => Self::Expired,
                C::NotValidForName | C::NotValidForNameContext { .. } => Self::NameMismatch,
                C::UnknownIssuer => Self::UnknownCa,
                other if is_authority(other) => Self::UnknownCa,
                _ => Self::Certificate,
            },
            Error::NoCertificatesPresented => Self::Certificate,
            Error::AlertReceived(_) => Self::Refused,
            _ => Self::Handshake,
        }
    }
}

/// What the error says, in words.
pub fn describe(error: &io::Error) -> String {
    if let Some(message) = rustls_error(error).and_then(outdated) {
        return message.text;
    }
    match rustls_error(error) {
        // As OpenSSL and rustls name them; it helps to find them in the member's log.
        Some(Error::AlertReceived(alert)) => format!("the member rejected the handshake with alert {alert:?}"),
        Some(Error::InvalidCertificate(certificate)) if is_authority(certificate) => {
            "the member presented a CA certificate (CA:TRUE), which is trusted only if ca_pem contains that exact \
             certificate"
                .to_owned()
        }
        Some(Error::InvalidCertificate(CertificateError::NotValidForNameContext { expected, presented })) => format!(
            "the member's certificate is not valid for name \"{}\" (it has: {}); check server_name",
            expected.to_str(),
            presented_names(presented)
        ),
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            "the member responded in plain text, not with TLS; check the port, and whether it expects STARTTLS".to_owned()
        }
        Some(error) => error.to_string(),
        None if error.kind() == io::ErrorKind::UnexpectedEof => {
            "the member closed the connection during the handshake".to_owned()
        }
        None => error.to_string(),
    }
}

/// The common causes among the errors of [`describe`], with keys for translation. Not for the request path.
pub fn cause(error: &io::Error) -> Option<Message> {
    use CertificateError as C;
    let Some(error) = rustls_error(error) else {
        return (error.kind() == io::ErrorKind::UnexpectedEof).then(|| {
            message!("tls.member_closed", "the member closed the connection during the handshake")
        });
    };
    if let Some(message) = outdated(error) {
        return Some(message);
    }
    Some(match error {
        Error::AlertReceived(alert) => message!(
            "tls.member_alert",
            "the member rejected the handshake with alert {alert}",
            alert = format!("{alert:?}")
        ),
        Error::InvalidCertificate(C::Expired | C::ExpiredContext { .. }) => {
            message!("tls.member_expired", "the member's certificate has expired")
        }
        Error::InvalidCertificate(C::NotValidYet | C::NotValidYetContext { .. }) => {
            message!("tls.member_not_yet_valid", "the member's certificate is not valid yet")
        }
        Error::InvalidCertificate(C::NotValidForNameContext { expected, presented }) => message!(
            "tls.member_name_mismatch",
            "the member's certificate is not valid for {name} (it has: {names})",
            name = expected.to_str(),
            names = presented_names(presented)
        ),
        Error::InvalidCertificate(C::UnknownIssuer) => message!(
            "tls.member_unknown_ca",
            "the member's certificate was issued by an untrusted CA, or its chain is incomplete"
        ),
        Error::InvalidCertificate(certificate) if is_authority(certificate) => message!(
            "tls.member_is_ca",
            "the member presented a CA certificate (CA:TRUE), which is trusted only if ca_pem contains that exact \
             certificate"
        ),
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            message!("tls.member_not_tls", "the member did not respond with TLS")
        }
        _ => return None,
    })
}

/// Explains the errors that typically come from old appliances.
fn outdated(error: &Error) -> Option<Message> {
    use AlertDescription as A;
    Some(match error {
        Error::AlertReceived(
            alert @ (A::HandshakeFailure | A::InsufficientSecurity | A::ProtocolVersion),
        ) => message!(
            "tls.member_incompatible",
            "the member rejected the handshake with alert {alert}; check that it supports TLS 1.2 or 1.3 with \
             ECDHE and AES-GCM or ChaCha20, and whether it requires a client certificate",
            alert = format!("{alert:?}")
        ),
        Error::InvalidCertificate(certificate) if is_version_1(certificate) => message!(
            "tls.member_version_1",
            "the member's certificate is X.509 version 1, which cannot be verified; reissue it with a \
             subjectAltName extension, or set tls.verify to false"
        ),
        Error::InvalidCertificate(CertificateError::BadSignature) => message!(
            "tls.member_bad_signature",
            "invalid peer certificate: a signature in the chain or handshake is wrong, or was made with an RSA \
             key shorter than 2048 bits; check ca_pem and the key's length"
        ),
        _ => return None,
    })
}

/// Whether a certificate was rejected because it is not X.509 version 3.
pub fn is_version_1(error: &CertificateError) -> bool {
    // rustls has no name for it.
    matches!(error, CertificateError::Other(other) if other.to_string() == "UnsupportedCertVersion")
}

/// Why a handshake with a server other than a member failed, such as an ACME CA. The common causes have keys.
pub fn server_cause(error: &io::Error) -> Message {
    use CertificateError as C;
    match rustls_error(error) {
        Some(Error::InvalidCertificate(C::Expired | C::ExpiredContext { .. })) => {
            message!("tls.server_expired", "the server's certificate has expired")
        }
        Some(Error::InvalidCertificate(C::NotValidForNameContext { expected, presented })) => {
            message!(
                "tls.server_name_mismatch",
                "the server's certificate is not valid for {name} (it has: {names})",
                name = expected.to_str(),
                names = presented_names(presented)
            )
        }
        _ if TlsFault::of(error) == Some(TlsFault::UnknownCa) => message!(
            "tls.server_unknown_ca",
            "the server's certificate was issued by an untrusted CA, or its chain is incomplete"
        ),
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            message!("tls.server_not_tls", "the server did not respond with TLS")
        }
        _ => Message::io(error),
    }
}

/// Why a handshake that a client began has failed, in words.
pub fn describe_client(error: &io::Error) -> String {
    use CertificateError as C;
    use PeerIncompatible as P;
    let text = match rustls_error(error) {
        // Whatever the network says: it is gone.
        None => "the client closed the connection during the handshake",
        Some(Error::NoCertificatesPresented) => "the client did not present a certificate",
        Some(Error::InvalidCertificate(certificate)) => match certificate {
            C::Expired | C::ExpiredContext { .. } => "the client certificate has expired",
            C::NotValidYet | C::NotValidYetContext { .. } => {
                "the client certificate is not valid yet"
            }
            C::UnknownIssuer => "the client certificate was issued by an untrusted CA",
            C::Revoked => "the client certificate has been revoked",
            other if is_authority(other) => {
                "the client presented a CA certificate (CA:TRUE), which is trusted only if ca_pem contains that \
                 exact certificate"
            }
            // Its own text is that of programmers.
            C::Other(reason) => {
                return format!("the client certificate is invalid: {reason}");
            }
            other => return format!("the client certificate is invalid: {other}"),
        },
        Some(Error::AlertReceived(alert)) => {
            return format!("the client rejected the handshake with alert {alert:?}");
        }
        Some(Error::PeerIncompatible(
            P::Tls12NotOffered
            | P::Tls12NotOfferedOrEnabled
            | P::SupportedVersionsExtensionRequired,
        )) => "the client supports none of the allowed TLS versions",
        Some(Error::PeerIncompatible(P::NoCipherSuitesInCommon)) => {
            "the client supports none of the usable cipher suites"
        }
        Some(Error::PeerIncompatible(P::NoKxGroupsInCommon)) => {
            "the client supports none of the allowed key exchange groups"
        }
        Some(Error::NoApplicationProtocol) => {
            "the client supports none of the offered protocols (ALPN)"
        }
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            "the client did not send a TLS handshake"
        }
        // There is no other way to tell.
        Some(Error::General(text)) if text == NO_CERTIFICATE => {
            "no certificate matches the requested server name (SNI)"
        }
        Some(other) => return other.to_string(),
    };
    text.to_owned()
}

/// Whether the member does not take our certificate, or wants one. By TLS 1.3 it says so behind the
/// handshake, but before it looks at anything that was sent (RFC 8446 §4.4.2.4).
pub fn refuses_certificate(error: &io::Error) -> bool {
    use AlertDescription as A;
    matches!(
        rustls_error(error),
        Some(Error::AlertReceived(
            A::NoCertificate
                | A::BadCertificate
                | A::UnsupportedCertificate
                | A::CertificateRevoked
                | A::CertificateExpired
                | A::CertificateUnknown
                | A::UnknownCA
                | A::AccessDenied
                | A::CertificateRequired
        ))
    )
}

/// Whether a peer showed an authority's certificate as its own, as `openssl req -x509` makes them.
fn is_authority(error: &CertificateError) -> bool {
    // rustls has no name for it.
    matches!(error, CertificateError::Other(other) if other.to_string() == "CaUsedAsEndEntity")
}

/// The names in a certificate, which rustls formats as `DnsName("a.example")` and `IpAddress(192.0.2.1)`.
fn presented_names(presented: &[String]) -> String {
    let names = presented.iter().map(|name| {
        let inner = name.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
        inner.unwrap_or(name).trim_matches('"')
    });
    short(&names.collect::<Vec<_>>().join(", "))
}

fn rustls_error(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

#[cfg(test)]
mod tests;

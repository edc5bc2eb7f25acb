use rustls::{AlertDescription, InvalidMessage};

use super::*;

fn wrapped(error: Error) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}

#[test]
fn what_has_to_be_mended_differently_is_told_apart() {
    let certificate = |error| wrapped(Error::InvalidCertificate(error));
    let cases = [
        (certificate(CertificateError::Expired), TlsFault::Expired),
        (certificate(CertificateError::NotValidYet), TlsFault::Expired),
        (certificate(CertificateError::NotValidForName), TlsFault::NameMismatch),
        (certificate(CertificateError::UnknownIssuer), TlsFault::UnknownCa),
        (certificate(CertificateError::Revoked), TlsFault::Certificate),
        (wrapped(Error::NoCertificatesPresented), TlsFault::Certificate),
        (wrapped(Error::AlertReceived(AlertDescription::UnknownCA)), TlsFault::Refused),
        (wrapped(InvalidMessage::InvalidContentType.into()), TlsFault::Handshake),
    ];
    for (error, fault) in cases {
        assert_eq!(TlsFault::of(&error), Some(fault), "{error}");
    }
}

#[test]
fn errors_of_the_connection_below_are_none_of_tls() {
    assert_eq!(TlsFault::of(&io::ErrorKind::ConnectionReset.into()), None);
    assert_eq!(TlsFault::of(&io::Error::other("something else")), None);
}

#[test]
fn a_self_signed_server_certificate_is_reported_as_untrusted() {
    let cause = io::Error::other("CaUsedAsEndEntity");
    let error = CertificateError::Other(rustls::OtherError(std::sync::Arc::new(cause)));
    let message = server_cause(&wrapped(Error::InvalidCertificate(error)));
    assert!(message.text.contains("untrusted CA"), "{}", message.text);
}

#[test]
fn an_alert_is_named() {
    let error = wrapped(Error::AlertReceived(AlertDescription::CertificateRequired));
    assert_eq!(
        describe(&error),
        "the member rejected the handshake with alert CertificateRequired"
    );
}

#[test]
fn an_alert_about_our_certificate_is_told_from_others() {
    let alert = |alert| refuses_certificate(&wrapped(Error::AlertReceived(alert)));
    assert!(alert(AlertDescription::CertificateRequired) && alert(AlertDescription::UnknownCA));
    assert!(!alert(AlertDescription::InternalError) && !alert(AlertDescription::CloseNotify));
    let theirs = wrapped(Error::InvalidCertificate(CertificateError::UnknownIssuer));
    assert!(!refuses_certificate(&theirs));
}

#[test]
fn why_a_client_failed_is_told_in_words() {
    let certificate = |error| wrapped(Error::InvalidCertificate(error));
    let cases = [
        (certificate(CertificateError::Expired), "the client certificate has expired"),
        (
            certificate(CertificateError::BadSignature),
            "the client certificate is invalid: BadSignature",
        ),
        (
            wrapped(Error::AlertReceived(AlertDescription::UnknownCA)),
            "the client rejected the handshake with alert UnknownCA",
        ),
        (
            io::ErrorKind::UnexpectedEof.into(),
            "the client closed the connection during the handshake",
        ),
    ];
    for (error, text) in cases {
        assert_eq!(describe_client(&error), text);
    }
}

#[test]
fn common_causes_have_keys() {
    let id = |error: io::Error| cause(&error).and_then(|cause| cause.key).map(|key| key.id);
    let expired = wrapped(Error::InvalidCertificate(CertificateError::Expired));
    assert_eq!(id(expired).as_deref(), Some("tls.member_expired"));
    assert_eq!(id(io::ErrorKind::UnexpectedEof.into()).as_deref(), Some("tls.member_closed"));
    assert_eq!(id(wrapped(Error::DecryptError)), None);
}

#[test]
fn an_untrusted_server_certificate_has_a_key() {
    let error = io::Error::other(Error::InvalidCertificate(CertificateError::UnknownIssuer));
    assert_eq!(server_cause(&error).id(), Some("tls.server_unknown_ca"));
}

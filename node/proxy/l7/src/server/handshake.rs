//! TLS with a client, before anything is asked.
//!
//! Invariant: a handshake that fails is counted and written down once, unless the client has said nothing at
//! all, as whoever only looks whether the port is open does.

use ballast_telemetry::{FailureReason, Outcome};
use ballast_tls::fault;
use ballast_virtual_servers::client_tls::{ClientHandshake, TOO_LATE};
use ballast_virtual_servers::tls::TlsProfiles;
use ballast_workers::{ClientStream, Interrupted};
use rustls::{HandshakeKind, ProtocolVersion};
use tokio_rustls::server::TlsStream;

use crate::session::Session;
use crate::session::record::Record;

/// The TLS session that a client begins; none where it comes to nothing.
pub(crate) async fn accept(
    session: &mut Session,
    tls: &TlsProfiles,
    mut stream: ClientStream,
) -> Option<Box<TlsStream<ClientStream>>> {
    let start_us = session.worker.context.clock.coarse_us();
    session.guard.set_timeout_ms(session.server.http.header_timeout_ms);
    if session.server.guard.is_watching() {
        stream.record();
    }
    // In boxes: the connection's task is as large as what it ever holds.
    let mut handshake = Box::new(ClientHandshake::new(stream));
    let accepting =
        Box::pin(handshake.accept(tls, session.server.challenges.as_deref(), session.local.ip()));
    let accepted = session.guard.until_ended(accepting).await;
    let rejects_certificate =
        matches!(&accepted, Ok(Err(error)) if fault::refuses_certificate(error));
    let failed = match accepted {
        Ok(Ok(_)) if handshake.is_validation => return None,
        Ok(Ok(mut stream)) => {
            let recording = stream.get_mut().0.take_recording();
            session.set_fingerprint(recording.as_deref().and_then(ballast_tls::ja4::of_records));
            let agreed = stream.get_ref().1;
            let is_resumed = agreed.handshake_kind() == Some(HandshakeKind::Resumed);
            session.counters.tls_handshake(is_resumed);
            session.tls_version = tls_version(agreed.protocol_version());
            session.secure(tls, handshake.server_name.take(), agreed.peer_certificates());
            return Some(Box::new(stream));
        }
        Ok(Err(error)) => (FailureReason::TlsHandshake, fault::describe_client(&error)),
        Err(Interrupted::Expired) => (FailureReason::TlsHandshake, TOO_LATE.to_owned()),
        Err(Interrupted::Cut) => (FailureReason::Shutdown, String::new()),
    };
    let server_name = handshake.server_name.take().unwrap_or_default();
    if failed.0 == FailureReason::TlsHandshake && !server_name.is_empty() {
        let waited_us = session.worker.context.clock.now_us().saturating_sub(start_us);
        session.count_handshake(
            &server_name,
            Outcome::of_failed_handshake(rejects_certificate, waited_us),
        );
    }
    let is_silent = handshake.into_stream().is_some_and(|stream| !stream.has_received());
    if !is_silent {
        Record::handshake_failed(session, start_us, &server_name, (failed.0, &failed.1));
    }
    session.leave_site();
    None
}

fn tls_version(version: Option<ProtocolVersion>) -> &'static str {
    match version {
        Some(ProtocolVersion::TLSv1_3) => "1.3",
        Some(ProtocolVersion::TLSv1_2) => "1.2",
        _ => "",
    }
}

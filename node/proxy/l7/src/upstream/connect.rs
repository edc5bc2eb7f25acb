//! Opens a connection to a member: TCP, and TLS where the pool says so.
//!
//! Invariant: where TLS fails, for whatever reason, there is no connection.

use std::cell::Cell;
use std::io;
use std::net::SocketAddr;

use ballast_model::MemberWebSockets;
use ballast_telemetry::FailureReason;
use ballast_tls::{Alpn, Security};
use ballast_virtual_servers::member_tls::{self, MemberTlsFailure};
use ballast_workers::descriptors::within_limit;
use ballast_workers::{Clock, proxy_protocol, source};
use tokio::io::AsyncWriteExt;

use super::{Chosen, Connected, MemberStream, Purpose};

/// Why there is no connection.
#[derive(Debug)]
pub(crate) struct ConnectError {
    pub(crate) reason: FailureReason,
    /// What the reason alone does not tell, in a sentence.
    pub(crate) text: Option<String>,
}

impl ConnectError {
    fn of_connect(error: &io::Error, to: SocketAddr) -> Self {
        Self {
            reason: FailureReason::of_connect(error, to),
            text: source::is_missing(error).then(|| error.to_string()),
        }
    }

    /// The beginning of HTTP/2 failed.
    pub(super) fn http2(error: &h2::Error) -> Self {
        let text = Some(format!("HTTP/2 handshake failed: {error}"));
        let reason = match error.get_io() {
            Some(_) => FailureReason::UpstreamClosedEarly,
            None => FailureReason::UpstreamProtocol,
        };
        Self { reason, text }
    }
}

/// What a connection is for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectOptions<'a> {
    /// The client, and the address that it connected to.
    pub(crate) client: (SocketAddr, SocketAddr),
    /// What is to be asked.
    pub(crate) purpose: Purpose,
    /// Whether a kept connection has just failed.
    pub(crate) fresh: bool,
    /// The worker's clock.
    pub(crate) clock: &'a Clock,
    /// Told when TLS began, where it does.
    pub(crate) tcp_us: &'a Cell<Option<u64>>,
    /// Set while it waits not for the member, but for a stream of HTTP/2 that our other requests have.
    pub(crate) is_crowded: &'a Cell<bool>,
}

/// Opens a connection to a member, or a stream on one of HTTP/2.
pub(crate) async fn connect(
    at: &Chosen,
    options: ConnectOptions<'_>,
) -> Result<Connected, ConnectError> {
    if !at.is_http2(options.purpose) {
        return connect_by(at, options, Alpn::Http1).await.map(Connected::Stream);
    }
    let settings = &at.pool.spec().http2;
    let open = async || connect_by(at, options, Alpn::Http2).await;
    let opened = at.http2().open(settings, options.fresh, options.is_crowded, open).await;
    if options.purpose != Purpose::WebSocket {
        return Ok(Connected::Http2(Box::new(opened?)));
    }
    let may_fall_back = settings.websockets == MemberWebSockets::Auto;
    let tunnel = match opened {
        Ok(stream) => stream.into_tunnel().await,
        // It does not speak HTTP/2 with us at all.
        Err(error) if may_fall_back && error.reason == FailureReason::UpstreamProtocol => None,
        Err(error) => return Err(error),
    };
    match tunnel {
        Some(tunnel) => Ok(Connected::Http2(Box::new(tunnel))),
        None if may_fall_back => connect_by(at, options, Alpn::Http1).await.map(Connected::Stream),
        None => {
            let address = at.member.endpoint();
            let text = format!("{address} does not support extended CONNECT (RFC 8441)");
            let reason = FailureReason::UpstreamNoExtendedConnect;
            Err(ConnectError { reason, text: Some(text) })
        }
    }
}

async fn connect_by(
    at: &Chosen,
    options: ConnectOptions<'_>,
    alpn: Alpn,
) -> Result<MemberStream, ConnectError> {
    if let Some(socket) = &at.member.socket {
        return connect_unix(at, socket, options).await;
    }
    let tls = match Security::of(at.pool.attachment_for(&at.member)) {
        Security::Plain => None,
        Security::Tls(tls) => Some(tls),
        Security::Unusable(why) => {
            let text = Some(why.to_string());
            return Err(ConnectError { reason: FailureReason::PoolTlsUnusable, text });
        }
    };
    let failed = |error: io::Error| ConnectError::of_connect(&error, at.member.address);
    let connected = source::connect_tcp(at.member.address, &at.pool.spec().source_addresses)
        .await
        .and_then(within_limit);
    let mut stream = connected.map_err(failed)?;
    stream.set_nodelay(true).map_err(failed)?;
    if let Some(version) = at.pool.proxy_protocol_for(&at.member) {
        let header = proxy_protocol::header(version, options.client.0, options.client.1);
        stream.write_all(&header).await.map_err(failed)?;
    }
    let Some(tls) = tls else { return Ok(MemberStream::Plain(stream)) };
    options.tcp_us.set(Some(options.clock.now_us()));
    let connected = member_tls::connect_as(
        stream,
        at.member.address,
        tls,
        at.client_config(tls, alpn),
        at.server_name().cloned(),
    );
    let stream = connected
        .await
        .map_err(|MemberTlsFailure { reason, text }| ConnectError { reason, text: Some(text) })?;
    if alpn == Alpn::Http2 && stream.get_ref().1.alpn_protocol() != Some(b"h2") {
        let text = "the member did not negotiate HTTP/2 (ALPN)";
        let text = Some(member_tls::text(at.member.address, text));
        return Err(ConnectError { reason: FailureReason::UpstreamProtocol, text });
    }
    Ok(MemberStream::Tls(Box::new(stream)))
}

async fn connect_unix(
    at: &Chosen,
    socket: &ballast_balance::UnixSocket,
    options: ConnectOptions<'_>,
) -> Result<MemberStream, ConnectError> {
    let mut stream =
        ballast_workers::unix_socket::connect(socket).await.map_err(|error| ConnectError {
            reason: error.reason(&at.member),
            text: Some(error.failure(socket).to_string()),
        })?;
    if let Some(version) = at.pool.proxy_protocol_for(&at.member) {
        let header = proxy_protocol::header(version, options.client.0, options.client.1);
        let written = stream.write_all(&header).await;
        written.map_err(|error| ConnectError::of_connect(&error, at.member.address))?;
    }
    Ok(MemberStream::Plain(stream))
}

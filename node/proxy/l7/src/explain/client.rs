//! The client connection that `explain` assumes for a request.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::rc::Rc;

use ballast_http::HeadersRef;
use ballast_model::explain::{ExplainHttp3, ExplainRequest};
use ballast_policy::normalize;
use ballast_telemetry::FailureReason;
use ballast_virtual_servers::{ClientIdentity, VirtualServer};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;

use crate::codec::http3::is_safe_early;
use crate::routing::own::push_alt_svc;
use crate::session::announced::Announced;
use crate::session::client::ClientFacts;
use crate::session::failure::Failure;
use crate::session::{certificate, own_scheme};

/// The client's address and connection, for a request with this `host` and these `headers`.
pub(super) fn describe(
    server: &VirtualServer,
    request: &ExplainRequest,
    host: &[u8],
    headers: HeadersRef<'_>,
) -> Result<(IpAddr, ClientFacts), Failure> {
    let (source, mut client) = behind_proxies(server, request, headers);
    let Some(tls) = &server.tls else { return Ok((source, client)) };
    let mut name = Vec::new();
    normalize::host(request.sni.as_ref().map_or(host, String::as_bytes), &mut name);
    let name = str::from_utf8(&name).unwrap_or_default();
    let profile = tls.of(Some(name));
    if !profile.satisfies(tls.of_authority(host, &mut Vec::new()), true) {
        return Err(FailureReason::MisdirectedHost.into());
    }
    // Clients never send an IP address as SNI (RFC 6066 §3).
    let is_address = name.starts_with('[') || name.parse::<IpAddr>().is_ok();
    client.server_name = (!name.is_empty() && !is_address).then(|| name.into());
    client.identity = profile.client_identity;
    client.identity_lines = match &request.client_certificate_pem {
        Some(pem) => CertificateDer::from_pem_slice(pem.as_bytes())
            .ok()
            .and_then(|it| certificate::lines(&it)),
        None => identity_headers(headers),
    };
    Ok((source, client))
}

/// How the request is handled over HTTP/3; none if `client` can't use that.
pub(super) fn http3(
    server: &VirtualServer,
    request: &ExplainRequest,
    client: &ClientFacts,
    has_body: bool,
) -> Option<ExplainHttp3> {
    let profile = server.tls.as_ref()?.of(client.server_name.as_deref());
    let quic = (server.serves_http3() && profile.allows_quic()).then_some(&server.http.quic)?;
    let alt_svc = (quic.alt_svc_max_age_s > 0).then(|| {
        let mut value = Vec::new();
        push_alt_svc(&mut value, quic, client.port);
        String::from_utf8_lossy(&value).into_owned()
    });
    let is_safe = is_safe_early(request.method.as_bytes()) && !has_body;
    let served_early = (quic.early_data && profile.allows_early_data()).then_some(is_safe);
    Some(ExplainHttp3 { alt_svc, served_early })
}

/// A trusted proxy reports the client in the headers.
fn behind_proxies(
    server: &VirtualServer,
    request: &ExplainRequest,
    headers: HeadersRef<'_>,
) -> (IpAddr, ClientFacts) {
    let (http, own) = (&server.http, own_scheme(server));
    let local = SocketAddr::from((Ipv4Addr::UNSPECIFIED, request.port.unwrap_or_default()));
    let source = request.source.to_canonical();
    if !server.trusts_proxy(source) {
        return (source, ClientFacts::new(source, local, own));
    }
    let announced = Announced::read(source, headers, http, |it| server.trusts_proxy(it));
    let (client, told) = announced.client_behind(SocketAddr::new(source, 0), http.forwarded_for);
    (client.ip(), ClientFacts::announced(told, local, own, &announced))
}

/// `X-Client-*` headers can describe a certificate that is not at hand.
fn identity_headers(HeadersRef { bytes, fields }: HeadersRef<'_>) -> Option<Rc<[u8]>> {
    let is_identity = |name: &[u8]| {
        ClientIdentity::FIELDS.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
    };
    let fields = fields.iter().filter(|field| is_identity(field.name_of(bytes)));
    let lines: Vec<u8> =
        fields.flat_map(|field| &bytes[field.line.start()..field.end()]).copied().collect();
    (!lines.is_empty()).then(|| lines.into())
}

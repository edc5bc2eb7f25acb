//! The views of a request that stages and policies use.

use std::net::{IpAddr, SocketAddr};

use ballast_http::{Field, HeadersRef, RequestHead};
use ballast_model::spec::policy::Scheme;
use ballast_policy::{PoolIndex, RequestView, SeenFields};
use ballast_virtual_servers::{Geoip, PolicySet, VirtualServer};

use crate::codec::head::is_client_identity;
use crate::codec::request::ParsedRequest;
use crate::codec::trailer;
use crate::session::client::ClientFacts;

/// A parsed request and its client.
#[derive(Clone, Copy)]
pub(crate) struct Inbound<'a, 'r> {
    /// The request's site, or else `listener`.
    pub(crate) server: &'a VirtualServer,
    /// The virtual server that has accepted the connection.
    pub(crate) listener: &'a VirtualServer,
    /// The client information that is forwarded to members.
    pub(crate) client: &'r ClientFacts,
    /// The client's address.
    pub(crate) source: IpAddr,
    /// The bytes of the head.
    pub(crate) raw: &'r [u8],
    pub(crate) head: &'r ParsedRequest,
    pub(crate) fields: &'r [Field],
}

impl Inbound<'_, '_> {
    /// A copy of the request for filters, stored in the empty `request`. `address` is the client's, and `local` the one
    /// that it connected to.
    pub(crate) fn for_filters(
        &self,
        mut request: RequestHead,
        address: SocketAddr,
        local: SocketAddr,
    ) -> ballast_filters::Client {
        let Self { client, raw, head, fields, .. } = *self;
        request.method = head.http_method(raw);
        request.target.extend_from_slice(head.origin_target(raw));
        request.headers.extend_from(HeadersRef { bytes: raw, fields }, |_| true);
        // HTTP/1.0 can have the host in the target alone.
        if let Some(host) = head.host.filter(|_| head.is_http_10) {
            request.headers.set("Host", host.of_head(raw));
        }
        let address = SocketAddr::new(address.ip().to_canonical(), address.port());
        let (is_upgrade, is_grpc) = (head.upgrade.is_some(), head.is_grpc);
        ballast_filters::Client {
            request,
            address,
            local,
            scheme: client.scheme,
            is_trusted_proxy: client.proxy.is_some(),
            is_upgrade,
            is_grpc,
        }
    }
}

/// The facts about a request that are computed on demand.
pub(super) trait Lazy {
    fn id(&self) -> &[u8];
    fn now_ms(&self) -> u64;
}

/// The facts about a request whose rules are evaluated again: only the time.
struct Repeated(u64);

impl Lazy for Repeated {
    fn id(&self) -> &[u8] {
        b""
    }

    fn now_ms(&self) -> u64 {
        self.0
    }
}

/// The [check](ballast_filters::PathCheck) for the paths that scripts set, if `server` is a site that protects paths.
pub(crate) fn path_check<'a>(
    server: &'a VirtualServer,
    facts: &'a ClientFacts,
    host: &'a dyn ballast_filters::Host,
) -> Option<impl Fn(&ballast_filters::Client, &[u8]) -> Option<String>> {
    let policy =
        server.policies.as_deref().map(PolicySet::policy).filter(|it| it.protects_paths())?;
    Some(move |client: &ballast_filters::Client, target: &[u8]| {
        let (head, lazy) = (&client.request, Repeated(host.now_ms()));
        let line = [head.method.as_str().as_bytes(), head.authority(), &head.target];
        let request = HeadView::of_parts(
            server,
            (facts, client.address.ip()),
            line,
            head.headers.view(),
            &lazy,
        );
        policy.skipped_protection(&request, target).map(str::to_owned)
    })
}

/// A request as policies see it.
pub(crate) struct HeadView<'r> {
    method: &'r [u8],
    authority: &'r [u8],
    headers: HeadersRef<'r>,
    path: &'r [u8],
    query: Option<&'r [u8]>,
    scheme: Scheme,
    source: IpAddr,
    client: &'r ClientFacts,
    lazy: &'r dyn Lazy,
    /// Whether the client certificate headers in the request are trusted.
    trusts_identity_headers: bool,
    /// The client's identity as this node determined it, formatted as header lines.
    identity: &'r [u8],
    /// Set if authentication filters have identity headers, whose values from the client are hidden.
    reserved: Option<&'r SeenFields>,
    policies: Option<&'r PolicySet>,
    geoip: &'r Geoip,
}

impl<'r> HeadView<'r> {
    pub(super) fn new(inbound: &Inbound<'r, 'r>, lazy: &'r dyn Lazy) -> Self {
        let Inbound { server, client, source, raw, head, fields, .. } = *inbound;
        let authority = head.host.map_or(&[][..], |host| host.of_head(raw));
        let line = [head.method_name.of_head(raw), authority, head.target.of_head(raw)];
        Self::of_parts(server, (client, source), line, HeadersRef { bytes: raw, fields }, lazy)
    }

    #[inline]
    fn of_parts(
        server: &'r VirtualServer,
        (client, source): (&'r ClientFacts, IpAddr),
        [method, authority, target]: [&'r [u8]; 3],
        headers: HeadersRef<'r>,
        lazy: &'r dyn Lazy,
    ) -> Self {
        let (path, query) = match memchr::memchr(b'?', target) {
            Some(at) => (&target[..at], Some(&target[at + 1..])),
            None => (target, None),
        };
        let seen = server.policies.as_ref().map(|policies| policies.policy().fields());
        Self {
            reserved: seen.filter(|seen| seen.has_reserved()),
            policies: server.policies.as_deref(),
            geoip: &server.geoip,
            method,
            authority,
            headers,
            path: if path.is_empty() { b"/" } else { path },
            query,
            scheme: if client.scheme == "https" { Scheme::Https } else { Scheme::Http },
            source: source.to_canonical(),
            client,
            lazy,
            trusts_identity_headers: client.identity.may_come(server.http.forwarded_for),
            identity: client.identity(),
        }
    }
}

impl RequestView for HeadView<'_> {
    fn method(&self) -> &[u8] {
        self.method
    }

    fn scheme(&self) -> Scheme {
        self.scheme
    }

    fn authority(&self) -> &[u8] {
        self.authority
    }

    fn path(&self) -> &[u8] {
        self.path
    }

    fn query(&self) -> Option<&[u8]> {
        self.query
    }

    fn source(&self) -> IpAddr {
        self.source
    }

    fn request_id(&self) -> &[u8] {
        self.lazy.id()
    }

    fn now_s(&self) -> u64 {
        self.lazy.now_ms() / 1_000
    }

    fn has_members(&self, pool: PoolIndex, count: u16) -> bool {
        let slot = self.policies.and_then(|it| it.pool(pool));
        slot.is_some_and(|it| it.current().load().has_available(count.into(), self.lazy.now_ms()))
    }

    fn port(&self) -> u16 {
        self.client.port
    }

    fn sni(&self) -> Option<&[u8]> {
        self.client.server_name.as_deref().map(|name| name.trim_end_matches('.').as_bytes())
    }

    fn country(&self) -> Option<[u8; 2]> {
        self.geoip.country(self.source)
    }

    fn peer_address(&self) -> IpAddr {
        self.client.proxy.map_or(self.source, |proxy| proxy.to_canonical())
    }

    fn client_certificate(&self, header: &str) -> Option<&[u8]> {
        let find = |wanted: &str| {
            let mut fields = trailer::fields_of(self.identity);
            fields.find(|(name, _)| name.eq_ignore_ascii_case(wanted.as_bytes())).map(|it| it.1)
        };
        find(header).filter(|_| find("X-Client-Verify") == Some(b"SUCCESS"))
    }

    fn headers(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let HeadersRef { bytes: raw, fields } = self.headers;
        let came = fields.iter().map(move |field| (field.name_of(raw), field.value.of_head(raw)));
        came.filter(|(name, _)| self.trusts_identity_headers || !is_client_identity(name))
            .filter(|(name, _)| !self.reserved.is_some_and(|seen| seen.is_reserved(name)))
            .chain(trailer::fields_of(self.identity))
    }
}

//! What the requests of a connection share, and who is taken for their client.
//!
//! Invariant: a request is served by the settings that the virtual server has when it begins, and by those alone.

use std::cell::{Cell, RefCell};
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;

use ballast_http::HeadersRef;
use ballast_model::Protocol;
use ballast_telemetry::{CounterShard, FailureReason};
use ballast_virtual_servers::tls::{TlsProfile, TlsProfiles};
use ballast_virtual_servers::{Admission, VirtualServer};
use ballast_workers::ConnectionGuard;
use rustls::pki_types::CertificateDer;

use self::announced::Announced;
use self::client::ClientFacts;
use self::connection_auth::AuthenticatedConnection;
use self::record::Record;
use self::worker::HttpWorker;
use crate::upstream::WorkerPool;

pub(crate) mod announced;
pub(crate) mod buffering;
pub(crate) mod certificate;
pub(crate) mod client;
mod connection_auth;
mod date;
pub(crate) mod failure;
pub(crate) mod identity;
pub(crate) mod mesh;
pub(crate) mod pace;
pub(crate) mod pages;
pub(crate) mod record;
mod secrets;
mod site;
pub(crate) mod worker;

/// One connection's reference to a virtual server. Its streams clone the `Rc`, because all workers share the `Arc`'s count.
type LocalServer = Rc<Arc<VirtualServer>>;

/// What the requests of a connection share.
#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) worker: Rc<HttpWorker>,
    /// The virtual server as of the last request, or that request's site.
    pub(crate) server: LocalServer,
    /// The virtual server, while `server` is one of its sites.
    host: Option<LocalServer>,
    /// The slot's, when `server` was taken from it; 0 before the first request.
    slot_version: u64,
    pub(crate) pool: Rc<WorkerPool>,
    pub(crate) counters: Arc<CounterShard>,
    /// Where the client is. Behind a trusted proxy, that of the request.
    pub(crate) peer: SocketAddr,
    /// The trusted proxy that the connection comes from; none: the client itself.
    proxy: Option<Box<SocketAddr>>,
    /// Where the client connected to.
    pub(crate) local: SocketAddr,
    pub(crate) facts: Rc<ClientFacts>,
    pub(crate) guard: ConnectionGuard,
    /// As `1.3`; empty without TLS.
    pub(crate) tls_version: &'static str,
    pub(crate) version: Version,
    /// Whether the client may ask for anything, under the rules for certificates of now.
    pub(crate) is_trusted: bool,
    /// The settings of TLS that hold for the client; none without TLS.
    profile: Option<Arc<TlsProfile>>,
    /// The certificates that the client has shown.
    shown: Option<Rc<[CertificateDer<'static>]>>,
    shared: Rc<Shared>,
}

/// The major version of HTTP that a client speaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Version {
    Http1,
    Http2,
    Http3,
}

impl Version {
    /// The version as a request line would have it.
    pub(crate) fn protocol(self, is_http_10: bool) -> &'static str {
        match self {
            Self::Http1 if is_http_10 => "HTTP/1.0",
            Self::Http1 => "HTTP/1.1",
            Self::Http2 => "HTTP/2.0",
            Self::Http3 => "HTTP/3.0",
        }
    }
}

/// What a connection and its streams share.
#[derive(Debug)]
struct Shared {
    admission: Admission,
    /// What their messages hold, in bytes.
    held_bytes: Cell<usize>,
    /// The one used last is at the end.
    authenticated: RefCell<Vec<AuthenticatedConnection>>,
    /// The site of the last request.
    site: RefCell<Option<LocalServer>>,
}

impl Session {
    pub(crate) fn new(
        worker: Rc<HttpWorker>,
        server: Arc<VirtualServer>,
        peer: SocketAddr,
        local: SocketAddr,
        admission: Admission,
        guard: ConnectionGuard,
    ) -> Self {
        let counters = Arc::clone(admission.slot().counters.shard(worker.context.index));
        let scheme = own_scheme(&server);
        let facts = ClientFacts::new(peer.ip(), local, scheme);
        let pool = worker.pools.of(&server.pool);
        let (held_bytes, authenticated) = (Cell::new(0), RefCell::default());
        let (facts, shared) = (
            Rc::new(facts),
            Rc::new(Shared { admission, held_bytes, authenticated, site: RefCell::default() }),
        );
        Self {
            worker,
            server: Rc::new(server),
            host: None,
            slot_version: 0,
            pool,
            counters,
            peer,
            proxy: None,
            local,
            facts,
            guard,
            tls_version: "",
            version: Version::Http1,
            is_trusted: true,
            profile: None,
            shown: None,
            shared,
        }
    }

    /// The session of a stream: it shares everything with the connection but its deadline.
    pub(crate) fn of_stream(&self) -> Self {
        Self {
            worker: Rc::clone(&self.worker),
            server: Rc::clone(&self.server),
            host: self.host.clone(),
            slot_version: self.slot_version,
            pool: Rc::clone(&self.pool),
            counters: Arc::clone(&self.counters),
            peer: self.peer,
            proxy: self.proxy.clone(),
            local: self.local,
            facts: Rc::clone(&self.facts),
            guard: self.guard.of_stream(),
            tls_version: self.tls_version,
            version: self.version,
            is_trusted: self.is_trusted,
            profile: self.profile.as_ref().filter(|_| !self.is_uniform()).cloned(),
            shown: None,
            shared: Rc::clone(&self.shared),
        }
    }

    /// Notes what a client has agreed on that asks for `server_name` and has shown that chain.
    pub(crate) fn secure(
        &mut self,
        tls: &TlsProfiles,
        server_name: Option<String>,
        shown: Option<&[CertificateDer<'static>]>,
    ) {
        let profile = tls.of(server_name.as_deref());
        let facts = Rc::make_mut(&mut self.facts);
        facts.identity = profile.client_identity;
        if let Some(gate) = &self.server.gate {
            if let Some(caller) = gate.caller(shown, server_name.as_deref()) {
                self.guard.set_caller(&caller);
                facts.set_caller(caller);
            }
        } else if let Some(chain @ [leaf, ..]) = shown {
            let is_verified = !profile.accepts_unverified || profile.verifies(chain);
            facts.set_certificate(leaf, is_verified);
            self.shown = Some(chain.into());
        }
        facts.server_name = server_name.map(Rc::from);
        self.profile = Some(Arc::clone(profile));
    }

    /// Sets the JA4 fingerprint. It is dropped for a trusted proxy's requests, because it would be the proxy's.
    pub(crate) fn set_fingerprint(&mut self, fingerprint: Option<String>) {
        Rc::make_mut(&mut self.facts).fingerprint = fingerprint.map(Rc::from);
    }

    /// Whether requests are streams that share the connection.
    #[inline]
    pub(crate) fn is_multiplexed(&self) -> bool {
        self.version != Version::Http1
    }

    /// Whether responses advertise HTTP/3.
    #[inline]
    pub(crate) fn advertises_http3(&self) -> bool {
        self.listener().serves_http3()
            && self.server.http.quic.alt_svc_max_age_s > 0
            && self.profile.as_ref().is_none_or(|profile| profile.allows_quic())
    }

    /// Whether the same settings of TLS hold for all clients.
    fn is_uniform(&self) -> bool {
        self.listener().tls.as_ref().is_none_or(|tls| tls.is_uniform())
    }

    /// Whether the host that a request is for, port and all, is one that the client may ask for over this connection.
    pub(crate) fn may_ask_for(&self, host: &[u8]) -> bool {
        let (Some(tls), Some(own)) = (&self.listener().tls, &self.profile) else { return true };
        if self.is_uniform() {
            return true;
        }
        let mut buffer = self.worker.take_text();
        let is_allowed =
            own.satisfies(tls.of_authority(host, &mut buffer), self.tls_version == "1.3");
        self.worker.give_text(buffer);
        is_allowed
    }

    /// Takes over what the virtual server has become, if it still is one.
    pub(crate) fn refresh(&mut self) {
        if self.shared.admission.slot().version() != self.slot_version {
            self.take_over();
        }
    }

    #[cold]
    fn take_over(&mut self) {
        let version = self.shared.admission.slot().version();
        let current = self.shared.admission.slot().current().load();
        let Some(current) = &*current else { return };
        self.slot_version = version;
        self.leave_site();
        if !Arc::ptr_eq(current, &self.server) {
            self.server = Rc::new(Arc::clone(current));
            self.take_over_tls();
            self.pool = self.worker.pools.of(&self.server.pool);
        }
        let connected = self.proxy.as_deref().copied().unwrap_or(self.peer);
        if self.server.trusts_proxy(connected.ip()) {
            self.proxy = Some(Box::new(connected));
        } else if self.proxy.take().is_some() {
            self.speak_for(connected, &Announced::default(), connected.ip());
        }
    }

    /// Applies the present rules for client certificates to a client that was admitted by former ones.
    fn take_over_tls(&mut self) {
        let (Some(tls), Some(own)) = (&self.server.tls, &mut self.profile) else { return };
        let profile = tls.of(self.facts.server_name.as_deref());
        if !profile.asks_as(own) {
            self.is_trusted = profile.lets_in(self.shown.as_deref());
            if let Some(chain @ [leaf, ..]) = self.shown.as_deref()
                && (profile.accepts_unverified || own.accepts_unverified)
            {
                Rc::make_mut(&mut self.facts).set_certificate(leaf, profile.verifies(chain));
            }
        }
        if self.facts.identity != profile.client_identity {
            Rc::make_mut(&mut self.facts).identity = profile.client_identity;
        }
        *own = Arc::clone(profile);
    }

    /// Takes over whom a trusted proxy speaks for in the head of a request.
    pub(crate) fn hear_proxy(&mut self, headers: HeadersRef<'_>) {
        if let Some(proxy) = self.proxy.as_deref().copied() {
            let (listener, http) = (self.listener(), &self.listener().http);
            let announced =
                Announced::read(proxy.ip(), headers, http, |it| listener.trusts_proxy(it));
            if http.is_behind_cdn() && !headers.fields.is_empty() {
                self.counters.proxied_request(announced.client.is_some());
            }
            let (client, told) = announced.client_behind(proxy, http.forwarded_for);
            self.speak_for(client, &announced, told);
        }
    }

    /// Forgets the client that a trusted proxy named last, because what follows is about the connection.
    pub(crate) fn hear_nobody(&mut self) {
        self.leave_site();
        self.hear_proxy(HeadersRef::default());
    }

    fn speak_for(&mut self, client: SocketAddr, announced: &Announced, told: IpAddr) {
        self.peer = client;
        let own = own_scheme(&self.server);
        let mut facts = ClientFacts::announced(told, self.local, own, announced);
        facts.identity = self.facts.identity;
        facts.server_name.clone_from(&self.facts.server_name);
        facts.identity_lines.clone_from(&self.facts.identity_lines);
        self.facts = Rc::new(facts);
    }

    /// Connections to members that are this client's alone.
    fn authenticated(&self) -> &RefCell<Vec<AuthenticatedConnection>> {
        &self.shared.authenticated
    }

    /// Open streams of an HTTP/2 or HTTP/3 connection: each has a session, and so has the connection.
    pub(crate) fn stream_count(&self) -> usize {
        Rc::strong_count(&self.shared) - 1
    }

    /// The source limit that the connection exceeds, if it was admitted only to get a 429 response.
    #[inline]
    pub(crate) fn exceeded_limit(&self) -> Option<FailureReason> {
        self.shared.admission.excess
    }

    /// Whether the virtual server is still there.
    pub(crate) fn is_wanted(&self) -> bool {
        let slot = self.shared.admission.slot();
        slot.version() == self.slot_version || slot.current().load().is_some()
    }

    /// Whether anybody wants to know more of requests than their number.
    pub(crate) fn is_observed(&self) -> bool {
        self.server.http.access_log.enabled && self.worker.keeps_log() || self.worker.tail.is_on()
    }

    /// Whether a request is recorded if it fails. Its method, target and host must then be kept in advance.
    pub(crate) fn records_failures(&self) -> bool {
        self.worker.tail.recent().is_some() || self.is_observed()
    }

    /// Counts a request and writes it down.
    pub(crate) fn finish(&self, record: &mut Record) {
        record.finish(self);
    }
}

/// By which scheme clients ask `server` that come to it directly.
pub(crate) fn own_scheme(server: &VirtualServer) -> &'static str {
    if server.protocol == Protocol::Https { "https" } else { "http" }
}

//! Slots through which connections see their virtual server and pool: a slot stays while its content is replaced.
//!
//! Invariant: a slot belongs to one `uid` for as long as anybody holds it; an edit replaces its
//! content, a deletion empties it for good.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};

use arc_swap::{ArcSwap, ArcSwapOption};
use ballast_balance::Pool;
use ballast_l4_packet::server_name::NameRules;
use ballast_model::{
    AcceptProxyProtocol, ClientAuth, ForwardedFor, HttpSettings, Persistence, Priority, Protocol,
    ServerTls, SourceLimits, TcpSettings, UdpSettings,
};
use ballast_telemetry::rule_hits::RuleCounters;
use ballast_telemetry::{FailureReason, PoolCounters, VirtualServerCounters};

use crate::challenges::Challenges;
use crate::connection_rules::ConnectionRules;
use crate::connection_scripts::ConnectionScripts;
use crate::filters::CompiledFilters;
use crate::passthrough::Passthrough;
use crate::policy::PolicySet;
use crate::site::{Site, Sites};
use crate::tls::TlsProfiles;
use crate::via::ViaName;

/// Which slot a connection belongs to: all connections of one can be ended at once.
pub type GroupId = u64;

/// A virtual server as compiled from one revision.
#[derive(Clone, Debug)]
pub struct VirtualServer {
    /// Its name, or `site:NAME` if it stands for a site.
    pub name: Arc<str>,
    /// Its sites, if it has any.
    pub sites: Option<Arc<Sites>>,
    /// Set if it stands for a site. What concerns the connection, such as TLS, is then missing.
    pub site: Option<Site>,
    /// Its name in the `Via` field of requests that it forwards.
    pub via: ViaName,
    /// What is spoken with clients.
    pub protocol: Protocol,
    /// Settings for `http` and `https`.
    pub http: HttpSettings,
    /// Settings for `tcp`, `tls` and `tls_passthrough`.
    pub tcp: TcpSettings,
    /// Whether members are reached at their own port, not at the one that the client came to.
    pub translate_port: bool,
    /// How clients are sent to the same member again.
    pub persistence: Persistence,
    /// The pool that serves it.
    pub pool: Arc<PoolSlot>,
    /// Settings for `udp`.
    pub udp: UdpSettings,
    /// Routes by server name. With `https`, the connections that match one are not decrypted.
    pub passthrough: Option<Passthrough>,
    /// Which senders may name the client by the PROXY protocol.
    pub accept_proxy_protocol: Option<AcceptProxyProtocol>,
    /// Its policies, if it has any.
    pub policies: Option<Arc<PolicySet>>,
    /// Its own filters, if it has any. Those of its rules are in `policies`.
    pub filters: Option<Arc<CompiledFilters>>,
    /// The pages of its own `error_pages` filter, for errors that the filter does not see.
    pub error_pages: Option<Arc<ballast_filters::ErrorPageSet>>,
    /// Whether it or any of its rules has the browser challenge.
    pub has_challenge: bool,
    /// The node's GeoIP databases.
    pub geoip: Arc<crate::Geoip>,
    /// The hit counters of those rules; none if they exceed the node's limit.
    pub rule_hits: Option<RuleCounters>,
    /// The TLS settings, if the TLS of clients ends at the node.
    pub tls: Option<Arc<TlsProfiles>>,
    /// Authorizes callers, if this is a sidecar's inbound port.
    pub gate: Option<Arc<ballast_mesh::Gate>>,
    /// What authorities are answered that may ask here; none while no certificate is ordered.
    pub challenges: Option<Arc<Challenges>>,
    /// The `Strict-Transport-Security` value for responses over TLS.
    pub hsts: Option<Box<[u8]>>,
    /// Whether the node has failed to listen on one of its UDP ports for HTTP/3.
    pub is_http3_down: Arc<AtomicBool>,
    /// Most client connections at once on this node.
    pub connection_limit: u32,
    /// Its allow and deny rules, if it has any.
    pub connection_rules: Option<ConnectionRules>,
    /// `packets.server_names`, for when workers serve mode `nat`.
    pub server_names: Option<NameRules>,
    /// The scripts that run for each new connection.
    pub connection_scripts: ConnectionScripts,
    /// Its bans, WAF exclusions and attack statistics.
    pub guard: Arc<ballast_security::Guard>,
    /// The limits per source, if any is set.
    pub source_limits: Option<SourceLimits>,
    /// How important its traffic is when the node is overloaded.
    pub priority: Priority,
    /// The priority of its requests and connections in the queue for busy members.
    pub queue_priority: i8,
}

impl VirtualServer {
    /// Whether `address` is a trusted proxy, by network or by region. Ask the listener, not a site.
    pub fn trusts_proxy(&self, address: std::net::IpAddr) -> bool {
        self.http.trusts_proxy(address) || self.guard.is_in_proxy_region(address)
    }

    /// Whether clients can reach it over HTTP/3 on this node.
    #[inline]
    pub fn serves_http3(&self) -> bool {
        self.http.http3 && !self.is_http3_down.load(Ordering::Relaxed)
    }

    /// Refuses a banned client.
    ///
    /// # Errors
    /// It is banned.
    #[inline]
    pub fn check_ban(&self, client: std::net::IpAddr) -> Result<(), FailureReason> {
        self.guard.ban(client, ballast_clock::now_ms).map_or(Ok(()), |_| Err(FailureReason::Banned))
    }

    /// Counts a refused connection toward the security report and automatic bans.
    pub fn note_refusal(&self, client: std::net::IpAddr, reason: FailureReason) {
        let now_ms = ballast_clock::now_ms();
        self.guard.refused(
            reason,
            0,
            &ballast_security::Refusal { client, target: b"", fingerprint: "", now_ms },
        );
    }

    /// Why a connection from `client` would be refused by a ban, connection rule or script, for `explain`.
    pub fn explain_refusal(&self, client: std::net::IpAddr) -> Option<(FailureReason, String)> {
        if let Some((cause, left_s)) = self.guard.ban(client, ballast_clock::now_ms) {
            return Some((
                FailureReason::Banned,
                format!("{client} is banned for another {left_s} s ({cause})"),
            ));
        }
        if let Some(rules) = &self.connection_rules
            && let Err(reason) = rules.check(client)
        {
            let number = rules.position(client).map_or(0, |index| index + 1);
            return Some((reason, format!("connection rule {number} matches {client}")));
        }
        self.connection_scripts.explain((client, 0).into())
    }

    /// The site that a `Host` header selects, or else the virtual server itself.
    pub fn serving(&self, authority: &[u8]) -> &Self {
        let site = self.sites.as_ref().and_then(|it| it.of_authority(authority, &mut Vec::new()));
        site.map_or(self, Arc::as_ref)
    }

    /// The query parameters that carry API keys or tokens. Logs must not show their values.
    pub fn secret_parameters(&self) -> impl Iterator<Item = &str> + Clone {
        let own = self.http.filters.api_key.as_ref().and_then(|it| it.query.as_ref());
        let of_rules = self.policies.iter().flat_map(|set| &set.secret_parameters);
        own.into_iter().chain(of_rules).map(String::as_str)
    }

    /// Where a member with that address is reached for a client that came to `port`.
    pub fn member_address(&self, address: SocketAddr, port: u16) -> SocketAddr {
        let mut reached = address;
        if !self.translate_port {
            reached.set_port(port);
        }
        reached
    }
}

/// What members are told about the certificate of a client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientIdentity {
    /// Nothing: clients are not asked.
    #[default]
    Unasked,
    /// Nothing; what clients say of it themselves is dropped.
    Withheld,
    /// All of it, and nothing that clients say of it themselves.
    Told,
}

impl ClientIdentity {
    /// The header fields that tell it, in lower case.
    pub const FIELDS: [&str; 10] = [
        "x-client-fingerprint",
        "x-client-issuer",
        "x-client-not-after",
        "x-client-san",
        "x-client-serial",
        "x-client-subject",
        "x-client-unverified-cert",
        "x-client-verify",
        ballast_mesh::IDENTITY_HEADER,
        ballast_mesh::SITE_HEADER,
    ];

    /// Whether these fields pass as they came: only where a proxy in front vouches for clients. Members can't tell
    /// by which virtual server a request has come.
    pub fn may_come(self, forwarded_for: ForwardedFor) -> bool {
        self == Self::Unasked && forwarded_for == ForwardedFor::Off
    }
}

impl From<&ServerTls> for ClientIdentity {
    fn from(settings: &ServerTls) -> Self {
        match &settings.client_auth {
            None => Self::Unasked,
            Some(ClientAuth { identity_headers: false, .. }) => Self::Withheld,
            Some(ClientAuth { identity_headers: true, .. }) => Self::Told,
        }
    }
}

/// The slot of a virtual server.
#[derive(Debug)]
pub struct VirtualServerSlot {
    /// Unique in this process; groups its connections.
    pub id: GroupId,
    /// Its traffic since the process started.
    pub counters: Arc<VirtualServerCounters>,
    current: ArcSwapOption<VirtualServer>,
    version: Version,
    open_count: AtomicU32,
}

impl VirtualServerSlot {
    /// An empty slot.
    pub fn new(counters: Arc<VirtualServerCounters>) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(1);
        Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            counters,
            current: ArcSwapOption::empty(),
            version: Version::default(),
            open_count: AtomicU32::new(0),
        }
    }

    /// What it holds now; none once the virtual server is disabled or deleted: answer what is
    /// under way, then close.
    pub fn current(&self) -> &ArcSwapOption<VirtualServer> {
        &self.current
    }

    /// Replaces what it holds.
    pub fn store(&self, virtual_server: Option<Arc<VirtualServer>>) {
        self.current.store(virtual_server);
        self.version.rise();
    }

    /// Rises with each replacement; never 0. A reader that sees the same version as before still has the newest
    /// content, so a request need not load it again.
    pub fn version(&self) -> u64 {
        self.version.get()
    }

    /// Client connections open now, on all workers.
    pub fn open_count(&self) -> u32 {
        self.open_count.load(Ordering::Relaxed)
    }

    /// Counts one more connection, unless `limit` are open. The connection holds what is returned.
    pub fn admit(self: &Arc<Self>, limit: u32) -> Option<Admission> {
        if self.open_count.fetch_add(1, Ordering::Relaxed) >= limit {
            self.open_count.fetch_sub(1, Ordering::Relaxed);
            return None;
        }
        Some(Admission { slot: Arc::clone(self), excess: None })
    }
}

/// A connection counted as open; dropping it counts it out.
#[derive(Debug)]
pub struct Admission {
    slot: Arc<VirtualServerSlot>,
    /// The source limit that the connection exceeds, if it is admitted only to get a 429 response.
    pub excess: Option<FailureReason>,
}

impl Admission {
    /// The virtual server's slot.
    pub fn slot(&self) -> &Arc<VirtualServerSlot> {
        &self.slot
    }
}

impl Drop for Admission {
    fn drop(&mut self) {
        self.slot.open_count.fetch_sub(1, Ordering::Relaxed);
    }
}

/// How often a slot was filled, and one more.
#[derive(Debug)]
struct Version(AtomicU64);

impl Default for Version {
    fn default() -> Self {
        Self(AtomicU64::new(1))
    }
}

impl Version {
    fn get(&self) -> u64 {
        self.0.load(Ordering::Acquire)
    }

    /// After the slot was filled: see [`VirtualServerSlot::version`].
    fn rise(&self) {
        self.0.fetch_add(1, Ordering::Release);
    }
}

/// The slot of a pool.
#[derive(Debug)]
pub struct PoolSlot {
    /// Unique in this process; workers use it as the key of what they keep for the pool.
    pub id: u64,
    /// The slot that the pool had before, if it had another.
    pub former_id: Option<u64>,
    /// What is counted of it.
    pub counters: Arc<PoolCounters>,
    current: ArcSwap<Pool>,
    version: Version,
    is_retired: AtomicBool,
}

impl PoolSlot {
    /// A slot that holds `pool`.
    pub fn new(pool: Arc<Pool>, counters: Arc<PoolCounters>) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(1);
        Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            former_id: None,
            counters,
            current: ArcSwap::new(pool),
            version: Version::default(),
            is_retired: AtomicBool::new(false),
        }
    }

    /// The same, as the one that takes over from `former`.
    #[must_use]
    pub fn after(self, former: Option<&Arc<Self>>) -> Self {
        Self { former_id: former.map(|former| former.id), ..self }
    }

    /// What it holds now.
    pub fn current(&self) -> &ArcSwap<Pool> {
        &self.current
    }

    /// Replaces what it holds.
    pub fn store(&self, pool: Arc<Pool>) {
        self.current.store(pool);
        self.version.rise();
    }

    /// Rises with each replacement, as [`VirtualServerSlot::version`] does.
    pub fn version(&self) -> u64 {
        self.version.get()
    }

    /// Marks the slot as unused, because the pool was deleted or has another slot; workers then drop what they keep for
    /// it.
    pub fn retire(&self) {
        self.is_retired.store(true, Ordering::Relaxed);
    }

    /// Whether the pool was deleted or has another slot.
    pub fn is_retired(&self) -> bool {
        self.is_retired.load(Ordering::Relaxed)
    }
}

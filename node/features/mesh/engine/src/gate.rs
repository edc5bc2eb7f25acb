//! The inbound side of a sidecar: identifies callers, authorizes their calls, and counts them.
//!
//! Invariant: until it has rules, a gate denies everything. Allowed calls take no lock; handshakes and denied calls do.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use arc_swap::ArcSwap;
use ballast_model::spec::mesh_service::{SITE_CALLER, is_ingress};
use ballast_model::{INGRESS, MeshAuthorization, MeshServiceSpec};
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;

use crate::credentials::Credentials;
use crate::identity::{Identity, WorkloadId};
use crate::rules::{self, Request};
use crate::server_name;
use crate::traffic::{Denial, LiveCounts, TrafficReport};

/// Maximum distinct denied calls per caller in one report. Others are only counted.
const DENIAL_MAX_COUNT: usize = 8;
/// Maximum calling workloads that one report names.
const CALLER_MAX_COUNT: usize = 256;

/// Guards a sidecar's inbound port.
#[derive(Debug)]
pub struct Gate {
    credentials: Arc<Credentials>,
    /// The label that callers must ask for, if it guards a further port.
    port: Option<String>,
    service: ArcSwap<MeshServiceSpec>,
    is_closed: AtomicBool,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    /// The callers that have connections, by workload and by service or site.
    callers: BTreeMap<(WorkloadId, String), Weak<Caller>>,
    /// By calling service.
    counts: BTreeMap<String, Arc<LiveCounts>>,
    denials: BTreeMap<String, Vec<Denial>>,
}

/// A workload, a node, or a site on a node, with open connections to one inbound port.
#[derive(Debug)]
pub struct Caller {
    gate: Arc<Gate>,
    identity: Identity,
    service: String,
    tag: u64,
    counts: Arc<LiveCounts>,
    /// Whether it has had a call allowed since it was last cut off.
    has_access: AtomicBool,
}

impl Gate {
    /// The uid of the virtual server that a gate guards. For a further port, the name of its service follows. It is not a
    /// valid uid for a stored resource.
    pub const VIRTUAL_SERVER: &str = "(inbound)";

    /// A gate without rules. `port` is the service of a further port.
    pub fn new(credentials: Arc<Credentials>, port: Option<&str>) -> Self {
        Self {
            credentials,
            port: port.map(server_name::port_label),
            service: ArcSwap::default(),
            is_closed: AtomicBool::new(false),
            known: Mutex::default(),
        }
    }

    /// The SPIFFE ID of the service that it guards.
    pub fn spiffe_id(&self) -> Option<String> {
        self.credentials.identity().map(|it| it.spiffe_id)
    }

    /// The TLS configuration of the inbound port.
    pub fn server_config(self: &Arc<Self>) -> ServerConfig {
        self.credentials.accepting(false, Arc::<Self>::clone(self))
    }

    /// Applies the service's rules and the current revocations. Returns the tags of the callers whose connections must be
    /// cut, because streams and TCP connections are authorized only when they start.
    pub fn update(&self, service: &MeshServiceSpec) -> BTreeSet<u64> {
        self.service.store(Arc::new(service.clone()));
        let callers: Vec<_> = self.known().callers.values().filter_map(Weak::upgrade).collect();
        let has_lost_access = |caller: &&Arc<Caller>| {
            self.credentials.is_revoked(caller.identity.workload)
                || (!service.admits(&caller.service) && caller.has_access.swap(false, Relaxed))
        };
        callers.iter().filter(has_lost_access).map(|caller| caller.tag).collect()
    }

    /// Whether it passes connections on without reading their requests.
    pub fn is_tcp(&self) -> bool {
        self.service.load().protocol == ballast_model::MeshProtocol::Tcp
    }

    /// The tags of all callers that have connections.
    pub fn caller_tags(&self) -> Vec<u64> {
        let callers: Vec<_> = self.known().callers.values().filter_map(Weak::upgrade).collect();
        callers.iter().map(|it| it.tag).collect()
    }

    /// While it is closed, handshakes fail before a caller has sent any data, so callers can try another workload.
    pub fn set_closed(&self, is_closed: bool) {
        self.is_closed.store(is_closed, Relaxed);
    }

    /// The caller that has presented `chain` and asked for `server_name` in a handshake under [`Self::server_config`].
    pub fn caller(
        self: &Arc<Self>,
        chain: Option<&[CertificateDer<'_>]>,
        server_name: Option<&str>,
    ) -> Option<Arc<Caller>> {
        let identity = Identity::of(chain?.first()?)?;
        let mut service = identity.service()?.to_owned();
        // Only a node can speak for a site.
        if let Some(site) = server_name.filter(|_| service == INGRESS).and_then(server_name::site) {
            service = format!("{SITE_CALLER}{site}");
        }
        let (mut known, key) = (self.known(), (identity.workload, service.clone()));
        if let Some(caller) = known.callers.get(&key).and_then(Weak::upgrade) {
            return Some(caller);
        }
        let counts = Arc::clone(known.counts.entry(service.clone()).or_default());
        let caller = Arc::new(Caller {
            gate: Arc::clone(self),
            identity,
            service,
            tag: rand::random::<u64>() | 1,
            counts,
            has_access: AtomicBool::new(false),
        });
        known.callers.insert(key, Arc::downgrade(&caller));
        Some(caller)
    }

    /// The inbound calls since the last report.
    pub fn take_report(&self) -> TrafficReport {
        let mut known = self.known();
        let workloads = known.callers.keys().filter(|(_, service)| !is_ingress(service));
        let calling = workloads
            .take(CALLER_MAX_COUNT)
            .map(|(id, service)| (id.to_string(), service.clone()))
            .collect();
        known.callers.retain(|_, caller| caller.strong_count() > 0);
        let inbound = known.counts.iter().map(|(caller, counts)| (caller.clone(), counts.take()));
        let inbound = inbound.filter(|(_, counts)| counts.calls > 0 || counts.denied > 0).collect();
        TrafficReport {
            inbound,
            calling,
            denials: std::mem::take(&mut known.denials),
            ..TrafficReport::default()
        }
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ResolvesServerCert for Gate {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        // All ports of a sidecar have the same certificate, and a caller's port numbers may be outdated.
        let is_meant = hello.server_name().and_then(server_name::port) == self.port.as_deref();
        self.credentials.key().filter(|_| is_meant && !self.is_closed.load(Relaxed))
    }
}

impl Caller {
    /// Identifies its connections. Never 0.
    pub fn tag(&self) -> u64 {
        self.tag
    }

    /// The SPIFFE ID in its certificate. All sites have that of `ingress`.
    pub fn spiffe_id(&self) -> &str {
        &self.identity.spiffe_id
    }

    /// The name of the site that it calls for.
    pub fn site(&self) -> Option<&str> {
        self.service.strip_prefix(SITE_CALLER)
    }

    /// Whether it is a node's virtual servers, or one of their sites.
    pub fn is_ingress(&self) -> bool {
        is_ingress(&self.service)
    }

    /// Whether the call may reach the application. A call that no rule allows is reported either way.
    pub fn authorize(&self, request: Request<'_>) -> bool {
        if self.gate.credentials.is_revoked(self.identity.workload) {
            return false;
        }
        let service = self.gate.service.load();
        if rules::find(&service.allow, &self.service, request).is_none() {
            let is_enforced = service.authorization == MeshAuthorization::Enforce;
            self.report_denial(request, is_enforced);
            if is_enforced {
                return false;
            }
        }
        if !self.has_access.load(Relaxed) {
            self.has_access.store(true, Relaxed);
        }
        true
    }

    /// Counts a call that was let through, with the time until the application responded.
    pub fn count(&self, wait_us: Option<u64>, has_failed: bool) {
        self.counts.count(wait_us, has_failed);
    }

    #[cold]
    fn report_denial(&self, request: Request<'_>, is_enforced: bool) {
        self.counts.count_denied(is_enforced);
        let denial = Denial::new(request);
        let mut known = self.gate.known();
        let denials = known.denials.entry(self.service.clone()).or_default();
        match denials.iter().position(|it| it.is_same_call(&denial)) {
            Some(index) => denials[index].count += 1,
            None if denials.len() < DENIAL_MAX_COUNT => denials.push(denial),
            None => {}
        }
    }
}

//! A traffic node's part in the service mesh: it calls services as ingress, and is the control plane of sidecars.
//!
//! ```text
//!  listener ─► enrollment ─► Raft ◄─ registrar ◄─ Mesh: connected sidecars, their traffic ─► API, metrics
//!      └─────► session ◄─ feed ◄─┘▲                   ▲
//!                 └───────────────┼───────────────────┘
//!                          reaper (on the leader)
//! ```
//!
//! Invariant: losing the connection to a sidecar is not enough to remove it from its pool.

mod enrollment;
mod feed;
pub(crate) mod listener;
pub(crate) mod metrics;
pub(crate) mod reaper;
pub(crate) mod registrar;
pub(crate) mod rotation;
mod session;
mod sightings;
mod standbys;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ballast_clock::{now_ms, since_epoch};
use ballast_mesh::protocol::{HEARTBEAT_INTERVAL, NodeReport, SidecarStatus};
use ballast_mesh::{Authorities, Credentials, TrafficWindow};
use ballast_model::mesh::MeshChange;
use ballast_model::{Command, CommandBody, Config, Origin, Outcome, Snapshot};
use ballast_raft_store::{ClusterKey, ProposeError, Store};
use ballast_virtual_servers::ProviderMap;
use ballast_workers::AnyAddress;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// What the mesh needs from a traffic node.
pub struct TrafficNode {
    /// The node's mesh state.
    pub mesh: Arc<Mesh>,
    /// Where the node listens for an unspecified address.
    pub any_address: AnyAddress,
    /// The JWT providers that verify Kubernetes tokens.
    pub providers: watch::Receiver<ProviderMap>,
}

/// The certificates and connected sidecars of a traffic node. They outlast a restart of the control plane.
pub struct Mesh {
    keys: ClusterKey,
    /// The identity of this node's virtual servers.
    pub ingress: Arc<Credentials>,
    /// The identity that this node shows to sidecars, from the oldest CA and from the newest.
    control_plane: [Arc<Credentials>; 2],
    /// The revision of the mesh that these certificates are for.
    certified: Mutex<u64>,
    observed: Mutex<Observed>,
    /// Wakes the registrar.
    status_changed: Notify,
}

#[derive(Default)]
struct Observed {
    listening: Vec<SocketAddr>,
    error: Option<String>,
    /// By workload ID.
    sidecars: BTreeMap<String, Connected>,
    traffic: TrafficWindow,
    /// When a sidecar last reported a connection from each workload that is registered as offline.
    offline_callers: BTreeMap<String, Instant>,
    unknown: sightings::Unknown,
    /// See `NodeReport::other_cas`.
    other_cas: sightings::Sightings<IpAddr, (IpAddr, String), 15>,
}

struct Connected {
    service: String,
    /// See `Registration::session`.
    session: u64,
    status: SidecarStatus,
    certificate_expires_s: u64,
    /// Where it has connected from.
    source: IpAddr,
    /// The node's port that it has connected to.
    port: u16,
    /// A port of a standby that this node cannot connect to.
    unreachable: Option<SocketAddr>,
    /// Ends the session when the same workload connects again.
    replaced: CancellationToken,
}

impl Connected {
    /// Its mTLS ports, if it has connected from the address that it advertises.
    fn occupied(&self) -> impl Iterator<Item = SocketAddr> {
        let main = self.status.address.filter(|it| it.ip().to_canonical() == self.source);
        main.into_iter().flat_map(|main| {
            let further = self.status.ports.values();
            further.map(move |it| SocketAddr::new(main.ip(), it.port)).chain([main])
        })
    }

    /// The sidecar's own status, with what this node has found.
    fn reported_status(&self, listening: &[SocketAddr]) -> SidecarStatus {
        let mut status = self.status.clone();
        status.health_reason = status.health_reason.or_else(|| {
            let address = self.unreachable?;
            Some(format!("a traffic node cannot connect to {address}, so this standby may be unable to take over; check the firewall"))
        });
        status.health_reason = status.health_reason.or_else(|| {
            let port = listening.first().map(SocketAddr::port).filter(|it| *it != self.port)?;
            Some(format!("it cannot reconnect, because the mesh's port has changed from {} to {port}; change its --server option", self.port))
        });
        status
    }
}

impl Mesh {
    /// `keys` decrypt the CA.
    pub fn new(keys: ClusterKey) -> Self {
        Self {
            keys,
            ingress: Arc::default(),
            control_plane: Default::default(),
            certified: Mutex::default(),
            observed: Mutex::default(),
            status_changed: Notify::new(),
        }
    }

    /// `snapshot` with workloads as pool members. Also updates the certificate and revocations that reaching them takes.
    pub fn resolve(&self, snapshot: Arc<Snapshot>) -> Arc<Snapshot> {
        if snapshot.state.config.meshes.is_empty() {
            return snapshot;
        }
        self.ingress.set_revoked(snapshot.state.mesh.revoked());
        // The listener's task tries again, and reports the error.
        let _failed = self.certify(&snapshot.state.config);
        let mut resolved = Snapshot::clone(&snapshot);
        resolved.state.config = snapshot.state.config_with_workloads();
        Arc::new(resolved)
    }

    /// The sidecars that are connected to this node, and their traffic if it is wanted.
    pub(crate) fn report(&self, with_traffic: bool) -> NodeReport {
        let mut observed = self.observed();
        observed.offline_callers.retain(|_, at| at.elapsed() < 2 * HEARTBEAT_INTERVAL);
        let sidecars = observed.sidecars.iter();
        NodeReport {
            offline_callers: observed.offline_callers.keys().cloned().collect(),
            unknown: observed.unknown.list(),
            // A restore may have brought the CA since.
            other_cas: observed
                .other_cas
                .list()
                .into_iter()
                .filter(|it| !self.has_ca(&it.1))
                .collect(),
            occupied: observed.sidecars.values().flat_map(Connected::occupied).collect(),
            listening: observed.listening.clone(),
            error: observed.error.clone(),
            ca_generation: self.ingress.ca_generation(),
            sidecars: sidecars
                .map(|(id, it)| {
                    (id.clone(), it.reported_status(&observed.listening), it.certificate_expires_s)
                })
                .collect(),
            edges: if with_traffic {
                observed.traffic.reports(since_epoch().as_secs())
            } else {
                Vec::new()
            },
        }
    }

    /// Whether the fingerprint of one of the mesh's CAs starts with these digits.
    fn has_ca(&self, digits: &str) -> bool {
        self.control_plane
            .iter()
            .filter_map(|it| it.ca_fingerprint())
            .any(|it| it.starts_with(digits))
    }

    fn authorities(&self, config: &Config) -> Result<Authorities, String> {
        let mesh = config.mesh().ok_or("the cluster has no mesh")?;
        Authorities::of(&mesh.spec, |sealed| self.keys.open(sealed).ok())
            .map_err(|error| error.to_string())
    }

    /// Applies the mesh's CAs, and issues this node's own certificates if they are due.
    fn certify(&self, config: &Config) -> Result<(), String> {
        let revision = config.mesh().map_or(0, |it| it.revision);
        // Two tasks get here, and the slower one must not undo a step of a rotation.
        let mut certified = self.certified.lock().unwrap_or_else(PoisonError::into_inner);
        if revision < *certified {
            return Ok(());
        }
        *certified = revision;
        let (authorities, now_s) = (self.authorities(config)?, since_epoch().as_secs());
        let [oldest, newest] = &self.control_plane;
        for credentials in [&self.ingress, oldest] {
            credentials.set_cas(authorities.published());
        }
        let results = [
            authorities.newest().certify_control_plane(newest, now_s),
            authorities.oldest().certify_control_plane(oldest, now_s),
            authorities.issuing().certify_ingress(&self.ingress, now_s),
        ];
        results.into_iter().collect::<Result<(), _>>().map_err(|error| error.to_string())
    }

    fn observed(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) async fn propose(store: &Store, change: MeshChange) -> Result<Outcome, ProposeError> {
    let origin = Origin { actor: format!("node/{}", store.node_name()), ..Origin::default() };
    store.propose(Command::new(origin, now_ms(), CommandBody::ChangeMesh { change })).await
}

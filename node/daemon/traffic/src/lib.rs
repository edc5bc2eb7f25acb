//! What carries traffic on a node: the data plane, what it needs to know of members, and what is written down of
//! requests. Who needs one part alone asks that part; the modules below hold what takes several.

#![forbid(unsafe_code)]

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use arc_swap::{ArcSwap, ArcSwapOption};
use ballast_balance::PersistenceKey;
use ballast_dns::Names;
use ballast_filters::Services;
use ballast_health::{Environment, Prober, ProberOptions};
use ballast_l4_kernel::KernelPlane;
use ballast_l4_kernel::flows::FlowExchange;
use ballast_model::status::NodeStatus;
use ballast_model::{Sealed, Snapshot};
use ballast_raft_store::{ClusterKey, Identity};
use ballast_share::Share;
use ballast_virtual_servers::{PressureGauge, RateLimits, Unseal};
use ballast_workers::{AnyAddress, DataPlane, DataPlaneConfig, Inheritance};
use ballastd_config::NodeConfig;
use ballastd_mesh::Mesh;
use ballastd_process::machine;
use tokio::runtime::Handle;
use tokio::sync::{broadcast, watch};

pub mod adopt;
pub mod attach_turn;
pub(crate) mod buffering;
pub mod failback;
pub mod fetched;
mod filter_metrics;
mod follow;
mod geoip;
pub mod ha_view;
mod kernel;
mod kernel_metrics;
pub mod known;
mod lost_addresses;
mod measure;
pub mod measuring;
mod members;
mod metrics;
mod monitor_test;
pub mod old_processes;
mod readiness;
mod records;
mod report;
pub mod revocation_metrics;
mod rule_hits;
pub(crate) mod security;
pub mod share;

pub use follow::{follow, observe, settle};
pub(crate) use measure::field_names;
use records::Records;

/// How long the last access records may take to be written.
const ACCESS_LOG_LIMIT: Duration = Duration::from_secs(5);

/// See the module.
pub struct Traffic {
    /// Serves clients.
    pub plane: DataPlane,
    /// Has the kernel forward packets.
    pub kernel: KernelPlane,
    /// Tells the other traffic nodes of the flows that the kernel has, and hears of theirs.
    pub(crate) flows: FlowExchange,
    /// Finds out which members are up.
    pub prober: Prober,
    /// Finds out who members are that are named by host name.
    pub names: Names,
    /// Watches the discovery sources.
    pub discovery: Arc<ballastd_discovery::Watcher>,
    /// Tells the other traffic nodes of clients and rate limits, and hears of theirs.
    pub sharing: Share,
    /// What is written down and counted of requests.
    pub records: Records,
    /// The node-wide state of HTTP filters.
    pub filters: Arc<Services>,
    /// Where virtual servers listen that declare no address of their own.
    pub any_address: AnyAddress,
    /// Floating addresses that are not on this node and whose connections are dead.
    pub lost_addresses: ArcSwap<BTreeSet<IpAddr>>,
    /// Floating addresses that are about to leave the node, for the old process.
    pub leaving_addresses: broadcast::Sender<Vec<IpAddr>>,
    /// During a takeover, the last status of the old process, which still serves the clients.
    pub inherited_status: ArcSwapOption<NodeStatus>,
    /// The connections of old processes.
    carried_elsewhere: ArcSwap<Vec<old_processes::Carried>>,
    /// Where the active members of pools without failback are stored.
    pub active_members_path: std::path::PathBuf,
    /// This node's part in the service mesh.
    pub mesh: Arc<Mesh>,
    /// The GeoIP databases.
    pub geoip: geoip::NodeGeoip,
    /// The configuration that the planes have applied, with its regions resolved.
    pub snapshot: watch::Sender<Arc<Snapshot>>,
    /// The regions of that configuration as they are declared, which locations compare.
    pub declared_regions: ArcSwap<ballast_model::config::Table<ballast_model::RegionSpec>>,
    rate_limits: Arc<RateLimits>,
    started: Instant,
    /// It was said that addresses come before all flows were heard of.
    lacks_flows: Once,
}

impl Traffic {
    /// Starts threads; nothing is served before [`follow()`] brings a configuration.
    /// Listening sockets that were inherited are gone on with.
    pub fn start(
        config: &NodeConfig,
        identity: &Identity,
        inheritance: Inheritance,
    ) -> Result<Self> {
        let geoip = geoip::NodeGeoip::open(&config.geoip_databases, inheritance.is_held)?;
        // By the node's number nodes don't probe in step.
        let (keys, seed) = (identity.keys(), identity.node_id());
        let is_successor = inheritance.is_held;
        let limit_key = rate_limit_key(keys);
        let rate_limits = Arc::new(RateLimits::new(&limit_key, config.rate_limit_key_max_count));
        let (records, handlers) =
            Records::start(config, identity.node_id(), &rate_limits, inheritance.is_held)?;
        let pin_to_cpus = if config.pin_workers { machine::usable_cpus() } else { Vec::new() };
        let filters = Arc::new(config.filters.services(&config.state_dir));
        let limits = Arc::clone(&rate_limits);
        let limiter: ballast_policy::ClusterLimiter =
            Arc::new(move |key, rate| limits.check_key(key, rate));
        filters.scripts.set_limiter(Arc::clone(&limiter));
        security::start(&filters, limiter, keys, &config.state_dir);
        let active_members_path = failback::path(&config.state_dir);
        let mesh = Arc::new(Mesh::new(keys.clone()));
        let plane = DataPlane::start_with(
            DataPlaneConfig {
                worker_count: config.workers,
                pin_to_cpus,
                any_address: any_address(config),
                connection_max_count: machine::connection_max_count(),
                persistence_key: PersistenceKey::new(&keys.derive_lasting("persistence"))
                    .of_node(seed)
                    .with_active_members(failback::load(&active_members_path)),
                counters: Arc::clone(&records.counters),
                unseal: unseal(keys.clone()),
                pressure: PressureGauge::system(),
                filter_services: Arc::clone(&filters),
                geoip: Arc::clone(&geoip.databases),
                socket_directories: config.unix_socket_directories.as_slice().into(),
                mesh_credentials: Arc::clone(&mesh.ingress),
                mesh_gates: std::collections::BTreeMap::new(),
                on_idle: ballastd_process::memory::collect_on_this_thread,
            },
            handlers,
            inheritance,
        )
        .context("cannot start the data plane threads")?;
        let discovery = Arc::new(ballastd_discovery::Watcher::start(
            keys.clone(),
            plane.pools(),
            &config.state_dir,
            is_successor,
        ));
        // The first configuration is then compiled with the members that the previous process has stored.
        let discovered = Arc::clone(&discovery.members().borrow());
        plane.observe(ballast_balance::Observed { discovered, ..Default::default() });
        let defenses = security::KernelDefenses(Arc::clone(&filters.security), plane.applied());
        let (kernel, flows) = kernel::start(&config.kernel, identity, is_successor, defenses);
        let environment = Environment::new(unseal(keys.clone()), config.monitors.programs());
        let prober = Prober::start(ProberOptions::new(seed), environment, &Handle::current());
        kernel::follow_members(kernel.clone(), prober.events());
        Ok(Self {
            sharing: share::start(plane.pools(), Arc::clone(&rate_limits), flows.clone()),
            plane,
            kernel,
            flows,
            prober,
            names: Names::start(&Handle::current()),
            discovery,
            records,
            filters,
            any_address: any_address(config),
            active_members_path,
            rate_limits,
            geoip,
            mesh,
            snapshot: watch::Sender::default(),
            declared_regions: ArcSwap::default(),
            lost_addresses: ArcSwap::default(),
            leaving_addresses: broadcast::Sender::new(old_processes::CUT_MAX_COUNT),
            inherited_status: ArcSwapOption::empty(),
            carried_elsewhere: ArcSwap::default(),
            started: Instant::now(),
            lacks_flows: Once::new(),
        })
    }

    /// Ends the threads. `has_successor`: the kernel goes on forwarding, for another process.
    pub async fn shutdown(&self, has_successor: bool) {
        self.kernel.shutdown(has_successor).await;
        self.names.shutdown().await;
        self.discovery.stop();
        self.prober.shutdown().await;
        self.plane.shutdown().await;
        let access_log = self.records.access_log.clone();
        let ending = tokio::task::spawn_blocking(move || access_log.shutdown(ACCESS_LOG_LIMIT));
        if ending.await.is_err() {
            tracing::error!("access log shutdown panicked");
        }
    }
}

fn any_address(config: &NodeConfig) -> AnyAddress {
    let default = AnyAddress::default();
    AnyAddress {
        ipv4: config.any_ipv4.unwrap_or(default.ipv4),
        ipv6: config.any_ipv6.unwrap_or(default.ipv6),
    }
}

fn unseal(keys: ClusterKey) -> Unseal {
    Arc::new(move |sealed: &Sealed| keys.open(sealed).map_err(|error| error.to_string()))
}

/// The key of rate limits' keys: the same on every node.
fn rate_limit_key(keys: &ClusterKey) -> [u8; 16] {
    let derived = keys.derive_lasting("rate-limits");
    std::array::from_fn(|at| derived[at])
}

//! What this node says of itself, to its API and to the other nodes.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ballast_api::{
    Applied, AuditExport, Features, MonitorTest, NodeRuleHits, NodeView, RuleHitsQuery, ServerTest,
    TailFeed, TokenUses, WebAnswer, WebRequest,
};
use ballast_clock::now_ms;
use ballast_ha::Ha;
use ballast_model::backup::KeptBackups;
use ballast_model::event::EventBody;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::ha::{HaTransition, MoveReport};
use ballast_model::monitor_test::MemberCheck;
use ballast_model::packets::connections::{Connection, ConnectionFilter};
use ballast_model::packets::{FiveTuple, PacketSample, PacketVerdict};
use ballast_model::plan::Warning;
use ballast_model::server_test::ServerTestReport;
use ballast_model::status::{NodeStatus, PlaneStatus, RaftStatus, UnavailableRoot};
use ballast_model::tail::TailFilter;
use ballast_model::{Config, Kind, NodeRole};
use ballast_raft_store::{Identity, Store};
use ballast_telemetry::process::write_process;
use ballast_telemetry::{FoundRequest, Metrics, RecentQuery, TailReader};
use ballast_timeline::{Ask, Measured};
use ballastd_exports::audit_syslog::ExportStatus;
use ballastd_process::logging;
use ballastd_traffic::measuring::MetricsHistory;
use ballastd_traffic::revocation_metrics::RevocationLists;
use ballastd_traffic::{Traffic, share};
use futures_util::future::BoxFuture;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, mpsc};
use tokio_util::sync::CancellationToken;

use crate::view::file_roots::FileRoots;
use crate::view::metrics::{write_actions, write_clock, write_node, write_state_dir};

pub(crate) mod file_roots;
pub(crate) mod metrics;
pub(crate) mod server_test;
pub(crate) mod web;

/// Events that a slow reader may be behind.
const EVENT_MAX_COUNT: usize = 1_024;

/// Why a witness can't tell of traffic.
const IS_WITNESS: &str = "this node is a witness and carries no traffic";

/// The cause stays in the log, because it can quote `node.toml`.
const UPGRADE_FAULT: &str = "the last reload failed, so the node may not start after a reboot; \
                             fix the cause that its log names, and reload again";

/// Somebody who watches requests.
struct Feed(TailReader);

impl TailFeed for Feed {
    fn next(&mut self) -> BoxFuture<'_, Option<String>> {
        Box::pin(self.0.next())
    }

    fn take_left_out(&self) -> u64 {
        self.0.take_left_out()
    }
}

/// What this node says of itself.
pub(crate) struct View {
    name: String,
    node_id: u64,
    role: NodeRole,
    state_dir: PathBuf,
    started_at_ms: u64,
    /// While the store is open; the store needs the view to open.
    store: Mutex<Option<Store>>,
    traffic: Option<Arc<Traffic>>,
    /// None on a witness.
    ha: Option<Ha>,
    pub(crate) features: Features,
    /// None where nothing is measured for charts.
    measuring: Option<Arc<MetricsHistory>>,
    /// The backups that the node makes by itself, once it has looked for them.
    backups: Mutex<Option<KeptBackups>>,
    pub(crate) audit_export: ExportStatus,
    pub(crate) has_failed_upgrade: AtomicBool,
    /// What is seen to happen here; nothing on a witness.
    events: broadcast::Sender<EventBody>,
    token_uses: TokenUses,
    revocation_lists: RevocationLists,
    file_roots: FileRoots,
}

impl View {
    pub(crate) fn new(
        identity: &Identity,
        state_dir: &Path,
        traffic: Option<Arc<Traffic>>,
        ha: Option<Ha>,
        features: Features,
        measuring: Option<Arc<MetricsHistory>>,
    ) -> Self {
        Self {
            name: identity.node_name().to_owned(),
            node_id: identity.node_id(),
            role: identity.role(),
            state_dir: state_dir.to_owned(),
            started_at_ms: now_ms(),
            store: Mutex::default(),
            backups: Mutex::default(),
            audit_export: ExportStatus::default(),
            has_failed_upgrade: AtomicBool::new(false),
            traffic,
            ha,
            features,
            measuring,
            events: broadcast::channel(EVENT_MAX_COUNT).0,
            token_uses: TokenUses::default(),
            revocation_lists: RevocationLists::default(),
            file_roots: FileRoots::default(),
        }
    }

    /// Gives it the store, or takes it away before that is closed.
    pub(crate) fn attach(&self, store: Option<Store>) {
        *self.store.lock().unwrap_or_else(PoisonError::into_inner) = store;
    }

    /// Has it tell of the backups that the node makes by itself.
    pub(crate) fn tell_backups(&self, kept: KeptBackups) {
        *self.backups.lock().unwrap_or_else(PoisonError::into_inner) = Some(kept);
    }

    fn store(&self) -> Option<Store> {
        self.store.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Brings together what the planes see happen, until `stop`.
    pub(crate) async fn gather_events(self: Arc<Self>, stop: CancellationToken) {
        let (Some(traffic), Some(ha)) = (&self.traffic, &self.ha) else { return };
        let (mut health, mut moves) = (traffic.prober.events(), ha.events());
        loop {
            // Cancel-safe: all branches only wait.
            let event = tokio::select! {
                () = stop.cancelled() => return,
                event = health.recv() => event,
                event = moves.recv() => event,
            };
            let event = match event {
                Ok(event) => event,
                Err(RecvError::Lagged(_)) => EventBody::Lagged,
                Err(RecvError::Closed) => return,
            };
            // No reader is no error.
            let _readers = self.events.send(event);
        }
    }

    /// Checks the root directories of static files until `stop`.
    pub(crate) async fn watch_file_roots(self: Arc<Self>, stop: CancellationToken) {
        let Some(traffic) = &self.traffic else { return };
        let watch = async {
            let (mut seen, mut roots) = (std::sync::Weak::new(), BTreeSet::new());
            loop {
                let snapshot = self.store().map(|store| store.snapshot());
                if let Some(snapshot) = snapshot {
                    if seen.as_ptr() != Arc::as_ptr(&snapshot) {
                        seen = Arc::downgrade(&snapshot);
                        roots = file_roots::configured(&snapshot.state.config);
                    }
                    self.file_roots.refresh(&traffic.filters.directories, roots.clone()).await;
                }
                tokio::time::sleep(file_roots::INTERVAL).await;
            }
        };
        stop.run_until_cancelled(watch).await;
    }

    fn planes_of(&self, raft: &RaftStatus) -> Vec<PlaneStatus> {
        let Some(traffic) = &self.traffic else { return vec![Self::witness_plane(raft)] };
        let mut planes = traffic.planes();
        planes.extend(self.ha.as_ref().map(Ha::plane_status));
        planes
    }

    /// Backups, measurements and upgrades are listed among the planes while they fail.
    fn faults(&self, raft: &RaftStatus) -> impl Iterator<Item = PlaneStatus> + use<> {
        let backup = self.backups().and_then(|kept| kept.fault);
        let measurements = self.measuring.as_ref().and_then(|measuring| measuring.fault());
        let applied_index = raft.applied_index;
        let upgrade = self.has_failed_upgrade.load(Relaxed).then(|| UPGRADE_FAULT.to_owned());
        let all = [("backup", backup), ("measurements", measurements), ("upgrade", upgrade)];
        all.into_iter().filter_map(move |(plane, fault)| {
            Some(PlaneStatus { plane: plane.to_owned(), applied_index, error: Some(fault?) })
        })
    }

    /// A witness carries out the configuration by having it.
    fn witness_plane(raft: &RaftStatus) -> PlaneStatus {
        PlaneStatus { plane: "store".to_owned(), applied_index: raft.applied_index, error: None }
    }
}

impl NodeView for View {
    fn status(&self) -> NodeStatus {
        let raft = self.store().as_ref().map(Store::status).unwrap_or_default();
        let traffic = self.traffic.as_deref();
        if let Some(inherited) = traffic.and_then(|traffic| traffic.inherited_status.load_full()) {
            return NodeStatus::clone(&inherited);
        }
        let mut status = NodeStatus {
            old_processes: traffic.map(Traffic::old_processes).unwrap_or_default(),
            ha: self.ha.as_ref().map(Ha::status),
            geoip_databases: traffic.map(|it| it.geoip.databases.databases()).unwrap_or_default(),
            dns: traffic.map(|t| t.names.statuses()).unwrap_or_default(),
            jwt_providers: traffic.map(Traffic::jwt_providers).unwrap_or_default(),
            certificates: traffic.map(Traffic::certificate_statuses).unwrap_or_default(),
            persistence_tables: traffic.map(Traffic::persistence_tables).unwrap_or_default(),
            share_peers: traffic.map(|t| share::peers(&t.sharing)).unwrap_or_default(),
            kernel: traffic.and_then(Traffic::kernel_status),
            name: self.name.clone(),
            node_id: self.node_id,
            role: self.role,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            started_at_ms: self.started_at_ms,
            planes: self.planes_of(&raft).into_iter().chain(self.faults(&raft)).collect(),
            listeners: traffic.map(|t| t.plane.listener_statuses()).unwrap_or_default(),
            members: traffic.map(Traffic::member_statuses).unwrap_or_default(),
            unavailable_roots: self.file_roots.unavailable(),
            pool_outages: traffic.map(Traffic::pool_outages).unwrap_or_default(),
            pools: traffic.map(Traffic::pool_statuses).unwrap_or_default(),
            virtual_servers: traffic.map(|t| t.plane.virtual_server_statuses()).unwrap_or_default(),
            listener_max_count: traffic.map(|t| t.plane.listener_max_count()),
            sites: traffic.map(|t| t.plane.site_statuses()).unwrap_or_default(),
            raft,
            // Filled in by the features.
            adaptive_pools: Vec::new(),
            bgp: None,
            defenses: Vec::new(),
            gslb: None,
            backup_schedules: Vec::new(),
            discovery: Vec::new(),
            notifiers: Vec::new(),
            scripts: Vec::new(),
            waf_rule_sets: Vec::new(),
        };
        if let Some(store) = self.store() {
            let config = &store.snapshot().state.config;
            ballast_api::note_unassigned_addresses(config, &mut status, |it| {
                self.lacks_address(it)
            });
        }
        self.features.iter().for_each(|feature| feature.report(&mut status));
        status
    }

    fn planes(&self) -> Vec<PlaneStatus> {
        let raft = self.store().as_ref().map(Store::status).unwrap_or_default();
        self.planes_of(&raft).into_iter().chain(self.faults(&raft)).collect()
    }

    fn backups(&self) -> Option<KeptBackups> {
        self.backups.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn audit_export(&self) -> Option<AuditExport> {
        self.audit_export.get()
    }

    fn listens_at(&self, declared: SocketAddr) -> SocketAddr {
        self.traffic.as_ref().map_or(declared, |traffic| traffic.any_address.resolve(declared))
    }

    fn check_roots(&self, roots: BTreeSet<String>) -> Vec<UnavailableRoot> {
        let Some(traffic) = &self.traffic else { return Vec::new() };
        file_roots::check(&traffic.filters.directories, roots)
    }

    fn lacks_address(&self, address: std::net::IpAddr) -> bool {
        // Unlike a listener, this socket is bound without `IP_FREEBIND`.
        let is_missing =
            |error: std::io::Error| error.kind() == std::io::ErrorKind::AddrNotAvailable;
        self.traffic.is_some() && std::net::UdpSocket::bind((address, 0)).is_err_and(is_missing)
    }

    fn warnings(&self, config: &Config, is_edited: &dyn Fn(Kind, &str) -> bool) -> Vec<Warning> {
        let Some(store) = self.traffic.as_ref().and(self.store()) else { return Vec::new() };
        let current = &store.snapshot().state.config;
        ballastd_check_network::warnings::all([current, config], &self.name, is_edited)
    }

    fn wait_applied(&self, index: u64, timeout: Duration) -> BoxFuture<'static, Applied> {
        let store = self.store();
        let traffic = self.traffic.clone();
        let ha = self.ha.clone();
        Box::pin(async move {
            let applied = async {
                let Some(store) = store else { return Applied::default() };
                let mut snapshots = store.watch();
                let reached =
                    snapshots.wait_for(|snapshot| snapshot.index >= index).await.map(drop);
                if reached.is_err() {
                    return Applied::default();
                }
                let (mut errors, mut refused) = match &traffic {
                    Some(traffic) => traffic.wait_applied(index).await,
                    None => (Vec::new(), Vec::new()),
                };
                if let Some(traffic) = &traffic {
                    let told = (&mut errors, &mut refused);
                    traffic.report_unserved(&store.snapshot(), index, told);
                }
                if let Some(ha) = ha {
                    let mut carried_out = ha.applied();
                    // An error means that the plane has ended: then nobody waits for it any more.
                    let _ended = carried_out.wait_for(|at| *at >= index).await.map(drop);
                    errors.extend(ha.plane_status().error);
                }
                Applied { applied: true, errors, refused }
            };
            tokio::time::timeout(timeout, applied).await.unwrap_or_default()
        })
    }

    fn verify_member(&self, pool: String, member: String) -> BoxFuture<'static, ()> {
        let traffic = self.traffic.clone();
        Box::pin(async move {
            if let Some(traffic) = traffic {
                traffic.prober.verify(pool, member).await;
            }
        })
    }

    fn explain(
        &self,
        request: ExplainRequest,
    ) -> BoxFuture<'static, Result<ExplainReport, String>> {
        let told = self.traffic.as_ref().map(|traffic| traffic.explain(request));
        Box::pin(async move {
            let Some(told) = told else {
                return Err(IS_WITNESS.to_owned());
            };
            told.await.ok_or_else(|| "this node does not serve that virtual server".to_owned())
        })
    }

    fn explain_packet(
        &self,
        packet: FiveTuple,
    ) -> BoxFuture<'static, Result<PacketVerdict, String>> {
        let traffic = self.traffic.clone();
        Box::pin(async move {
            let Some(traffic) = traffic else { return Err(IS_WITNESS.to_owned()) };
            let told = tokio::task::spawn_blocking(move || traffic.explain_packet(&packet)).await;
            told.unwrap_or_else(|error| Err(format!("kernel query failed: {error}")))
        })
    }

    fn connections(
        &self,
        filter: ConnectionFilter,
    ) -> BoxFuture<'static, Result<(Vec<Connection>, u64), String>> {
        let traffic = self.traffic.clone();
        Box::pin(async move {
            let Some(traffic) = traffic else { return Err(IS_WITNESS.to_owned()) };
            let listed = tokio::task::spawn_blocking(move || traffic.kernel.connections(&filter));
            listed.await.unwrap_or_else(|error| Err(format!("cannot read the flow table: {error}")))
        })
    }

    fn sample_packets(
        &self,
        uid: &str,
        one_of: u32,
    ) -> Result<mpsc::Receiver<PacketSample>, String> {
        let Some(traffic) = &self.traffic else { return Err(IS_WITNESS.to_owned()) };
        traffic.sample_packets(uid, one_of)
    }

    fn test_server(
        &self,
        test: ServerTest,
    ) -> BoxFuture<'static, Result<ServerTestReport, String>> {
        let is_witness = self.traffic.is_none();
        Box::pin(async move {
            if is_witness {
                return Err(IS_WITNESS.to_owned());
            }
            Ok(server_test::run(test).await)
        })
    }

    fn recent_requests(&self, query: &RecentQuery) -> Option<Vec<FoundRequest>> {
        Some(self.traffic.as_ref()?.records.tail.recent()?.search(query))
    }

    fn test_monitor(&self, test: MonitorTest) -> BoxFuture<'static, Option<Vec<MemberCheck>>> {
        let traffic = self.traffic.clone();
        Box::pin(async move { traffic?.test_monitor(&test.pool, test.monitor).await })
    }

    fn tail(&self, filter: TailFilter) -> Result<Box<dyn TailFeed>, String> {
        let Some(traffic) = &self.traffic else {
            return Err(IS_WITNESS.to_owned());
        };
        let reader = traffic.records.tail.watch(filter).map_err(|error| error.to_string())?;
        Ok(Box::new(Feed(reader)))
    }

    fn metrics(&self) -> String {
        let mut metrics = Metrics::new();
        // Whoever compares clocks takes it for the time of the question.
        write_clock(&mut metrics);
        let status = self.status();
        write_node(&mut metrics, &status);
        write_state_dir(&mut metrics, &self.state_dir);
        self.audit_export.write_metrics(&mut metrics);
        let snapshot = self.store().map(|store| store.snapshot()).unwrap_or_default();
        write_actions(&mut metrics, &snapshot.state.config);
        if let Some(traffic) = &self.traffic {
            traffic.write_metrics(&mut metrics, &status);
            self.revocation_lists.write(&mut metrics, &snapshot.state.config.virtual_servers);
        }
        if let Some(ha) = &self.ha {
            ha.write_metrics(&mut metrics);
        }
        for feature in self.features.iter() {
            feature.write_metrics(&mut metrics, &snapshot.state, &status);
        }
        write_process(&mut metrics);
        metrics.finish()
    }

    fn recent_log(&self) -> String {
        logging::recent()
    }

    fn events(&self) -> broadcast::Receiver<EventBody> {
        self.events.subscribe()
    }

    fn ask(&self, request: WebRequest) -> BoxFuture<'static, Result<WebAnswer, String>> {
        Box::pin(web::ask(request))
    }

    fn rule_hits(&self, query: &RuleHitsQuery) -> NodeRuleHits {
        self.traffic.as_ref().map(|traffic| traffic.rule_hits(query)).unwrap_or_default()
    }

    fn token_uses(&self) -> Option<&TokenUses> {
        Some(&self.token_uses)
    }

    fn ha_timeline(&self) -> Vec<HaTransition> {
        self.ha.as_ref().map(Ha::timeline).unwrap_or_default()
    }

    fn measured(&self, ask: Ask) -> BoxFuture<'static, Result<Measured, String>> {
        match &self.measuring {
            Some(measuring) => measuring.read(ask),
            None => Box::pin(std::future::ready(Err(
                "the metrics history is disabled on this node".to_owned(),
            ))),
        }
    }

    fn move_group(&self, group: String, to: String) -> BoxFuture<'static, MoveReport> {
        let ha = self.ha.clone();
        Box::pin(async move {
            match ha {
                Some(ha) => ha.move_group(&group, &to).await,
                None => {
                    let error = Some("a witness cannot own a traffic group".to_owned());
                    MoveReport { group, to, error, ..MoveReport::default() }
                }
            }
        })
    }
}

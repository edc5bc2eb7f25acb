//! What needs the store, started and stopped as one: replication, API, and the tasks that carry the
//! configuration to the planes. The planes themselves go on without it.
//!
//! Invariant: when it has stopped, nobody of this process holds the store, so that another process can open
//! it; and it can be started again.

use std::net::TcpListener;
use std::sync::Arc;

use anyhow::Result;
use ballast_api::{Api, NodeView as _, TaskGroup};
use ballast_ha::Ha;
use ballast_raft_store::{Identity, Listen, SnapshotPolicy, Store, StoreConfig, StoreFailure};
use ballastd_check_network::known;
use ballastd_config::NodeConfig;
use ballastd_exports::audit_syslog;
use ballastd_traffic::fetched::{jwks, ocsp};
use ballastd_traffic::measuring::MetricsHistory;
use ballastd_traffic::{Traffic, adopt};
use futures_util::FutureExt;

use crate::api_tls::ApiTls;
use crate::assembly::Listeners;
use crate::upgrade::PredecessorChannel;
use crate::upkeep::{alone, backups, exposed_keys, leaving, tickets};
use crate::view::View;

/// What lasts longer than a control plane.
pub(crate) struct Shared {
    pub(crate) config: NodeConfig,
    pub(crate) view: Arc<View>,
    /// None on a witness.
    pub(crate) traffic: Option<Arc<Traffic>>,
    /// None on a witness.
    pub(crate) ha: Option<Ha>,
    /// None on a witness.
    pub(crate) routing: Option<ballastd_routing::Routing>,
    /// None where nothing is measured for charts.
    pub(crate) measuring: Option<Arc<MetricsHistory>>,
    /// What the API is served with.
    pub(crate) tls: Arc<ApiTls>,
    /// Kept, so that no client is refused while nobody accepts.
    pub(crate) listeners: Listeners,
}

/// See the module.
pub(crate) struct ControlPlane {
    shared: Arc<Shared>,
    store: Store,
    /// Carries the configuration, and what is seen of members, to the planes.
    following: TaskGroup,
    /// Serves the API, and what it and the other nodes need. Goes on while clients are let go.
    serving: TaskGroup,
    api: Api,
}

impl ControlPlane {
    /// Opens the store and starts everything over it.
    ///
    /// # Errors
    /// The store can't be opened.
    pub(crate) async fn start(shared: Arc<Shared>, identity: Identity) -> Result<Self> {
        let api_listeners = shared.listeners.api.iter();
        let api_listeners = api_listeners.map(TcpListener::try_clone).collect::<Result<_, _>>()?;
        let store = open_store(&shared, identity).await?;
        shared.view.attach(Some(store.clone()));
        if let Some(ha) = &shared.ha {
            ha.attach(store.clone());
        }
        // A node that the cluster went on without must not take an address, not even until it notices.
        let following = match is_cold_start(&shared) && !store.confirm_membership().await {
            true => TaskGroup::default(),
            false => follow(&shared, &store),
        };
        let (serving, api) = serve(&shared, &store, api_listeners);
        Ok(Self { shared, store, following, serving, api })
    }

    /// The store.
    pub(crate) fn store(&self) -> &Store {
        &self.store
    }

    /// Resolves when the store can't go on.
    pub(crate) async fn failed(&self) -> StoreFailure {
        self.store.failed().await
    }

    /// Tells the process that this one has taken over from of changes.
    pub(crate) fn inform(&mut self, predecessor: &Arc<PredecessorChannel>) {
        let (predecessor, snapshots) = (Arc::clone(predecessor), self.store.watch());
        // That process ends once its clients have.
        self.following.spawn_finite("old process configuration sync", |stop| {
            predecessor.inform(snapshots, stop)
        });
    }

    /// Carries out no further change.
    pub(crate) fn stop_following(&self) {
        self.following.cancel();
    }

    /// Stops everything, and closes the store.
    pub(crate) async fn stop(self) {
        if let Some(ha) = &self.shared.ha {
            ha.detach();
        }
        let store = self.stop_all_but_store().await;
        store.shutdown().await;
    }

    /// Stops what is over the store.
    pub(crate) async fn stop_all_but_store(self) -> Store {
        self.following.cancel();
        self.serving.stop().await;
        self.api.stop().await;
        self.following.stop().await;
        self.shared.view.attach(None);
        self.store
    }
}

/// Whether this traffic node serves nothing yet, neither in this process nor in one that it takes over from.
fn is_cold_start(shared: &Shared) -> bool {
    let is_cold = |ha: &Ha| *ha.applied().borrow() == 0 && ha.live().now_or_never().is_some();
    shared.ha.as_ref().is_some_and(is_cold)
}

async fn open_store(shared: &Shared, identity: Identity) -> Result<Store> {
    let Shared { config, view, traffic, ha, listeners, .. } = shared;
    let store_config = StoreConfig {
        identity,
        state_dir: config.state_dir.clone(),
        listen: Listen::Bound(listeners.cluster.try_clone()?),
        snapshots: SnapshotPolicy::default(),
    };
    let mut peer_routes = ballast_api::peer_router(Arc::<View>::clone(view), &view.features);
    if let Some(ha) = ha {
        peer_routes = peer_routes.merge(ha.peer_router());
    }
    if let Some(traffic) = traffic {
        peer_routes = peer_routes.merge(traffic.sharing.peer_router());
    }
    let store = Store::open(store_config, peer_routes).await?;
    if config.announces_addresses {
        store.announce_addresses(&config.cluster_advertise, config.api_addresses());
    }
    Ok(store)
}

/// Starts what carries the configuration to the planes; nothing on a witness.
fn follow(shared: &Shared, store: &Store) -> TaskGroup {
    let mut group = TaskGroup::default();
    let Some((traffic, ha)) = shared.traffic.as_ref().zip(shared.ha.as_ref()) else { return group };
    group.spawn("XDP attach coordination", |stop| {
        ballastd_traffic::attach_turn::coordinate(traffic, ha.clone(), store.clone(), stop)
    });
    group.spawn("configuration watch", |stop| {
        ballastd_traffic::follow(Arc::clone(traffic), ha.clone(), store.watch(), stop)
    });
    group.spawn_finite("initial member health sync", |stop| {
        adopt::from_peers(store.clone(), Arc::clone(traffic), stop)
    });
    group.spawn_finite("inherited socket cleanup", |stop| {
        ballastd_traffic::settle(Arc::clone(traffic), store.clone(), stop)
    });
    group.spawn("member observation", |stop| ballastd_traffic::observe(Arc::clone(traffic), stop));
    group.spawn("standby tracking", |stop| {
        ballastd_traffic::failback::follow(
            traffic.plane.pools(),
            traffic.active_members_path.clone(),
            stop,
        )
    });
    group.spawn("JWKS refresh", |stop| jwks::follow(traffic.plane.providers(), stop));
    group.spawn("OCSP refresh", |stop| ocsp::follow(traffic.plane.certificates(), stop));
    group
}

/// Starts the API, and what keeps up what it and the other nodes need.
fn serve(shared: &Shared, store: &Store, listeners: Vec<TcpListener>) -> (TaskGroup, Api) {
    let Shared { config, view, traffic, measuring, tls, .. } = shared;
    let mut group = TaskGroup::default();
    if let Some(traffic) = traffic {
        // Clients that are let go still belong to members, and use up rate limits.
        let share = traffic.sharing.clone();
        group.spawn("runtime state sync", |stop| share.run(store.clone(), stop));
        group.spawn("events", |stop| Arc::clone(view).gather_events(stop));
    }
    if let Some(measuring) = measuring {
        let (node, events) = (store.node_name().to_owned(), view.events());
        group.spawn("chart markers", |stop| Arc::clone(measuring).note(node, events, stop));
        group.spawn("metrics history compaction", |stop| Arc::clone(measuring).merge(stop));
    }
    group.spawn("session ticket key rotation", |stop| tickets::rotate(store.clone(), stop));
    group.spawn("exposed key removal", |stop| exposed_keys::remove(store.clone(), stop));
    if let Some(settings) = &config.backup {
        let (settings, view) = (settings.clone(), Arc::clone(view));
        group.spawn("backups", |stop| backups::keep(settings, store.clone(), view, stop));
    }
    group.spawn("network state file", |stop| {
        known::keep(config.state_dir.clone(), store.watch(), stop)
    });
    group.spawn("continue-alone requests", |stop| {
        alone::follow(store.clone(), Arc::clone(view), stop)
    });
    group.spawn("leave requests", |stop| leaving::follow(store.clone(), Arc::clone(view), stop));
    if let Some(receiver) = config.audit_syslog.clone() {
        group.spawn("audit export", |stop| {
            audit_syslog::follow(store.clone(), receiver, view.audit_export.clone(), stop)
        });
    }
    group.spawn("API certificate reload", |stop| Arc::clone(tls).keep_fresh(stop));
    let api = Api::start(
        store.clone(),
        Arc::<View>::clone(view),
        view.features.clone(),
        group.stop_token(),
    );
    view.features.iter().for_each(|feature| feature.spawn(&api.app, &mut group));
    let (tls, router) = (Arc::clone(tls.config()), api.router());
    group.spawn("API server", |stop| async move {
        if let Err(error) = ballast_api::serve(listeners, tls, router, stop).await {
            tracing::error!("API server failed: {:#}", anyhow::Error::from(error));
        }
    });
    (group, api)
}

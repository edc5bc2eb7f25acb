//! Attracts traffic beyond the local network: BGP announcements, and global load balancing by DNS.
//!
//! One task owns both. It has no timer while neither is configured.
//!
//! Invariant: a route is announced only after its address is on the node and its listeners are bound.

use std::io;
use std::net::{IpAddr, Ipv6Addr, TcpListener};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use arc_swap::ArcSwapOption;
use ballast_api::TaskGroup;
use ballast_clock::now_ms;
use ballast_gslb::{Credentials, Gslb, GslbOptions, GslbView};
use ballast_ha::Ha;
use ballast_model::bgp::{BgpStatus, RouteState};
use ballast_model::gslb::ChallengeDelivery;
use ballast_raft_store::Identity;
use ballastd_config::NodeConfig;
use ballastd_traffic::Traffic;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{MissedTickBehavior, interval, sleep};
use tokio_util::sync::CancellationToken;

mod announcer;
mod loopback;
mod serving;

use announcer::Announcer;
pub use announcer::Handover;
use serving::Serving;

const TICK: Duration = Duration::from_millis(100);
/// How long the old process of an upgrade still responds to DNS queries, beside the new one.
const OVERLAP: Duration = Duration::from_secs(1);

/// A handle of the task. Cloning is cheap.
#[derive(Clone)]
pub struct Routing {
    commands: mpsc::Sender<Command>,
    bgp: Arc<ArcSwapOption<BgpStatus>>,
    pub(crate) gslb: GslbView,
}

/// The state for the next process, with the sockets of its BGP sessions followed by the listening sockets.
pub type Transfer = (Handover, Vec<OwnedFd>);

enum Command {
    Withdraw(oneshot::Sender<()>),
    HandOver(oneshot::Sender<Transfer>),
    Adopt(Transfer),
    EndTakeover,
}

struct Task {
    traffic: Arc<Traffic>,
    serving: Arc<Serving>,
    announcer: Announcer,
    gslb: Gslb,
    bgp: Arc<ArcSwapOption<BgpStatus>>,
    /// The previous process still has the sessions and sockets.
    awaits_predecessor: bool,
    /// Is told when all routes are withdrawn.
    withdrawal: Option<oneshot::Sender<()>>,
}

impl Routing {
    /// Starts the task in `tasks`. A successor waits for [`Self::adopt`].
    pub fn start(
        (config, identity, cluster): (&NodeConfig, &Identity, &TcpListener),
        (traffic, ha): (&Arc<Traffic>, &Ha),
        is_successor: bool,
        tasks: &mut TaskGroup,
    ) -> Result<Self> {
        let (chain_pem, key_pem) = identity.node_certificate();
        let own = identity.clone();
        let options = GslbOptions {
            node_id: identity.node_id(),
            credentials: Credentials::new(chain_pem, key_pem)
                .context("cannot read the node's certificate")?,
            active_cas: identity.active_ca_fingerprints(),
            retired_cas: identity.retired_ca_fingerprints(),
            decrypt: Box::new(move |sealed| own.keys().open(sealed).ok()),
            link_address: link_address(cluster)?,
            worker_count: config.workers,
            geoip: Arc::clone(&traffic.geoip.databases),
        };
        let serving =
            Arc::new(Serving::new(Arc::clone(traffic), ha.clone(), &config.name, is_successor));
        let task = Task {
            traffic: Arc::clone(traffic),
            announcer: Announcer::new(Arc::clone(traffic), identity),
            gslb: Gslb::new(options, Arc::<Serving>::clone(&serving), is_successor),
            serving,
            bgp: Arc::default(),
            awaits_predecessor: is_successor,
            withdrawal: None,
        };
        let (commands, receiver) = mpsc::channel(4);
        let routing = Self { commands, bgp: Arc::clone(&task.bgp), gslb: task.gslb.view() };
        tasks.spawn_finite("BGP and global load balancing", |stop| task.run(receiver, stop));
        Ok(routing)
    }

    /// How far the challenges of an ACME order have spread to the locations.
    pub fn challenge_delivery(&self, order_url: &str) -> ChallengeDelivery {
        self.gslb.challenge_delivery(order_url)
    }

    pub(crate) fn bgp_status(&self) -> Option<BgpStatus> {
        self.bgp.load().as_deref().cloned()
    }

    /// Drains and withdraws all routes, because the node stops. Returns when they are gone.
    pub async fn withdraw(&self) {
        self.ask(Command::Withdraw).await;
    }

    /// Gives up the sessions and sockets. None if there are none.
    pub async fn hand_over(&self) -> Option<Transfer> {
        self.ask(Command::HandOver)
            .await
            .filter(|(handover, sockets)| !handover.is_empty() || !sockets.is_empty())
    }

    /// Continues where the previous process has stopped. Only the first call counts.
    pub async fn adopt(&self, transfer: Transfer) {
        // An error means that the task has ended.
        let _ended = self.commands.send(Command::Adopt(transfer)).await;
    }

    /// Tells a successor that its listeners are open, and that nothing is left to adopt.
    pub async fn end_takeover(&self) {
        // An error means that the task has ended.
        let _ended = self.commands.send(Command::EndTakeover).await;
    }

    async fn ask<T>(&self, command: fn(oneshot::Sender<T>) -> Command) -> Option<T> {
        let (reply, response) = oneshot::channel();
        self.commands.send(command(reply)).await.ok()?;
        response.await.ok()
    }
}

impl Task {
    async fn run(mut self, mut commands: mpsc::Receiver<Command>, stop: CancellationToken) {
        let mut snapshots = self.traffic.snapshot.subscribe();
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            let is_used = self.update().await;
            // Cancel-safe: all branches only wait.
            tokio::select! {
                () = stop.cancelled() => return self.announcer.shut_down().await,
                _ = ticks.tick(), if is_used => {}
                Ok(()) = snapshots.changed() => {}
                Some(command) = commands.recv() => match command {
                    Command::Withdraw(done) => {
                        self.serving.stop();
                        self.withdrawal = Some(done);
                    }
                    Command::Adopt((handover, mut sockets)) if self.awaits_predecessor => {
                        self.awaits_predecessor = false;
                        if handover.has_started() {
                            self.serving.assume_ready();
                        }
                        self.gslb.assume_unavailable(&handover.drained_sites, &handover.unreachable_sites);
                        self.announcer.adopt(handover, &mut sockets);
                        self.gslb.inherit(sockets);
                    }
                    Command::Adopt(_) => {}
                    Command::EndTakeover => {
                        if std::mem::take(&mut self.awaits_predecessor) {
                            self.gslb.inherit(Vec::new());
                        }
                        self.serving.end_takeover();
                    }
                    Command::HandOver(reply) => {
                        let (mut handover, mut sockets) = self.announcer.hand_over().await;
                        (handover.drained_sites, handover.unreachable_sites) = self.gslb.unavailable_sites();
                        sockets.extend(self.gslb.hand_over());
                        // An error means that the upgrade has stopped waiting.
                        let _late = reply.send((handover, sockets));
                        stop.run_until_cancelled(sleep(OVERLAP)).await;
                        return;
                    }
                },
            }
        }
    }

    /// Returns whether it needs to be called again without a change of the configuration.
    async fn update(&mut self) -> bool {
        let snapshot = Arc::clone(&self.traffic.snapshot.borrow());
        let config = &snapshot.state.config;
        let is_configured = Gslb::is_used(config)
            || !config.bgp_peers.is_empty()
            || config.traffic_groups.iter().any(|it| it.spec.bgp.is_some());
        if is_configured {
            self.serving.observe();
        }
        let pools = Arc::clone(&self.traffic.plane.pools().borrow());
        let regions = self.traffic.declared_regions.load_full();
        self.gslb.update(&snapshot, &regions, &pools, self.serving.is_ready(), now_ms());
        if !self.awaits_predecessor {
            self.announcer
                .update(&snapshot, &self.serving, &self.gslb, self.serving.ha.is_stale())
                .await;
            let status = self.announcer.status();
            let announced = status.iter().flat_map(|bgp| {
                let routes = bgp.routes.iter().filter(|it| it.state == RouteState::Announced);
                routes.filter(|it| bgp.announces(it.address)).map(|it| it.group.clone())
            });
            self.serving.ha.set_announced(announced.collect());
            self.bgp.store(status.map(Arc::new));
        }
        if let Some(done) = self.withdrawal.take_if(|_| self.announcer.is_silent()) {
            // An error means that the node has stopped waiting.
            let _late = done.send(());
        }
        is_configured || !self.announcer.is_idle()
    }
}

/// Other sites are accepted on all addresses, unless the node is confined to loopback.
fn link_address(cluster: &TcpListener) -> io::Result<IpAddr> {
    let own = cluster.local_addr()?.ip();
    Ok(if own.is_loopback() { own } else { Ipv6Addr::UNSPECIFIED.into() })
}

//! The new process of an upgrade: what it is given, and when it may go on.
//!
//! Invariant: it accepts nobody before it knows of members what the old process knew, and speaks for no
//! traffic group before that process rests.

use std::convert::Infallible;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use ballast_model::format::{FORMAT, PACKETS};
use ballast_model::{Snapshot, Transport};
use ballast_share::UnpackedCounts;
use ballast_upgrade::channel::{pack, say_failed, unpack, unpack_bytes};
use ballast_upgrade::{Channel, Hello, ToNew, ToOld};
use ballast_workers::HandoverSockets;
use ballastd_routing::Routing;
use ballastd_traffic::Traffic;
use ballastd_traffic::known::Known;
use tokio::sync::{Mutex, watch};
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::chain::{Chain, Link};
use super::{moved, shared_tables};
use crate::assembly::Node;

/// How long the groups of the old process may take to be Active here.
const OWN_LIMIT: Duration = Duration::from_millis(1_500);
/// Shortest time between two configurations that the old process is told of.
const CHANGE_INTERVAL: Duration = Duration::from_millis(200);
/// Longest wait for the last word of the old process.
const DONE_LIMIT: Duration = Duration::from_secs(5);

/// The end of the channel to the old process.
pub(crate) struct PredecessorChannel {
    pub(crate) chain: Chain,
    /// The last configuration that was sent. The lock keeps configurations in order.
    last_sent: Mutex<Option<Arc<Snapshot>>>,
    /// The index of the last configuration that it was sent.
    pub(super) sent_index: AtomicU64,
    /// Cancelled when it and all older processes have ended.
    pub(super) ended: CancellationToken,
}

/// What comes with the store.
pub(crate) struct Go {
    /// Up to where the configuration went.
    index: u64,
    pub(crate) known: Known,
    /// What virtual servers listen with.
    sockets: HandoverSockets,
    /// What is known of clients and rate limits, packed.
    learned: Option<OwnedFd>,
    /// The shared tables of scripts, packed.
    tables: Option<OwnedFd>,
}

impl PredecessorChannel {
    /// Introduces itself and takes the sockets in. Needs a tokio runtime.
    ///
    /// # Errors
    /// The two processes do not understand each other.
    pub(crate) async fn greet(
        end: OwnedFd,
        node_id: u64,
        config: &ballastd_config::NodeConfig,
    ) -> Result<(Self, Vec<OwnedFd>)> {
        let upgrade_timeout_ms = config.upgrade_timeout.as_millis().try_into().ok();
        let kernel = Some(super::kernel_settings::of(&config.kernel));
        let own = Hello { upgrade_timeout_ms, kernel, ..super::hello(node_id) };
        let channel = Channel::new(end)?;
        let hello = match channel.receive().await? {
            (ToNew::Hello(hello), _) => hello,
            (other, _) => bail!("expected a greeting from the old process, got {other:?}"),
        };
        own.accepts(&hello).map_err(anyhow::Error::msg)?;
        channel.send(&ToOld::Hello(own), &[]).await?;
        let (mut sockets, mut earlier) = (Vec::new(), Vec::new());
        loop {
            match channel.receive().await? {
                (ToNew::Sockets { .. }, batch) => sockets.extend(batch),
                (ToNew::Earlier(hello), mut ends) => {
                    let end = ends.pop().context("the channel to an older process is missing")?;
                    earlier.push(Link { channel: Channel::new(end)?, hello });
                }
                (ToNew::SocketsDone, _) => break,
                (other, _) => bail!("expected sockets from the old process, got {other:?}"),
            }
        }
        let chain = Chain::new(Link { channel, hello }, earlier);
        let (sent_index, ended) = (AtomicU64::new(0), CancellationToken::new());
        Ok((Self { chain, last_sent: Mutex::default(), sent_index, ended }, sockets))
    }

    /// Says that everything is ready, and waits until the store is free.
    ///
    /// # Errors
    /// The old process goes on by itself.
    pub(crate) async fn wait_for_store(&self) -> Result<Go> {
        self.say(ToOld::Prepared).await?;
        let mut sockets = HandoverSockets::default();
        let (index, mut parcels) = loop {
            match self.hear().await? {
                (ToNew::Sockets { of_manager: false }, batch) => sockets.open.extend(batch),
                (ToNew::Sockets { of_manager: true }, batch) => sockets.kept.extend(batch),
                (ToNew::Go { index }, parcels) => break (index, parcels),
                _ => bail!("the old process did not release the store"),
            }
        };
        let parcel = parcels.pop().context("the old process sent no member state")?;
        let known = tokio::task::spawn_blocking(move || unpack(parcel)).await??;
        Ok(Go { index, known, sockets, learned: parcels.pop(), tables: parcels.pop() })
    }

    /// Accepts clients, then takes the traffic groups over.
    ///
    /// # Errors
    /// The old process goes on by itself.
    pub(crate) async fn take_over(&self, node: &Node, go: Go) -> Result<()> {
        let control = node.control.as_ref().context("the store is not open")?;
        let mut snapshots = control.store().watch();
        // The old process waits for so long, and no longer.
        snapshots.wait_for(|snapshot| snapshot.index >= go.index).await?;
        if let Some(traffic) = &node.shared.traffic {
            traffic.plane.inherit(go.sockets).await;
            if go.index > 0 {
                traffic.wait_applied(go.index).await;
                learn(traffic, go.learned).await;
                shared_tables::receive(traffic, go.tables).await;
                traffic.adopt_from_predecessor(&go.known).await;
            }
        }
        self.say(ToOld::Serving).await?;
        let (ToNew::Own { groups, degraded, is_behind, clients, listeners, misrouted }, _) =
            self.hear().await?
        else {
            bail!("the old process did not release the traffic groups");
        };
        if let Some(ha) = &node.shared.ha {
            let groups = groups.into_iter().map(|group| (group.name, group.is_manual)).collect();
            ha.inherit(ballast_ha::Findings { degraded, is_behind, clients, listeners, misrouted });
            let missing = ha.resume(groups, control.store().snapshot(), OWN_LIMIT).await;
            if !missing.is_empty() {
                bail!("cannot take over traffic groups: {}", missing.join(", "));
            }
        }
        self.say(ToOld::Owning).await?;
        let (traffic, routing) = (node.shared.traffic.as_deref(), node.shared.routing.as_ref());
        if let Some(traffic) = traffic {
            // Not before: should any of the above fail, this process ends, and its connections with it. The one
            // before accepts until it is told, from the same queues.
            traffic.plane.open(Transport::Tcp).await;
        }
        // That nothing comes any more means the same as that it is done.
        if tokio::time::timeout(DONE_LIMIT, self.take_the_rest(traffic, routing)).await.is_err() {
            tracing::warn!("no final handover message from the old process");
        }
        if let Some(traffic) = traffic {
            traffic.records.access_log.follow(false);
            traffic.plane.open(Transport::Udp).await;
            if let Some(routing) = routing {
                routing.end_takeover().await;
            }
            traffic.inherited_status.store(None);
        }
        Ok(())
    }

    /// Takes what the old process has kept to the end.
    async fn take_the_rest(&self, traffic: Option<&Traffic>, routing: Option<&Routing>) {
        let mut routing_sockets = Vec::new();
        loop {
            match (self.hear().await, traffic) {
                (Ok((ToNew::Sockets { .. }, batch)), _) => routing_sockets.extend(batch),
                (Ok((ToNew::Routing, mut parcels)), _) => {
                    let sockets = std::mem::take(&mut routing_sockets);
                    match (parcels.pop().map(unpack), routing) {
                        (Some(Ok(handover)), Some(routing)) => {
                            routing.adopt((handover, sockets)).await;
                        }
                        _ => tracing::warn!(
                            "cannot take over the BGP sessions; they will be established again"
                        ),
                    }
                }
                (Ok((ToNew::Sessions { sessions }, sockets)), Some(traffic)) => {
                    let pairs = sessions.into_iter().zip(sockets);
                    let sessions = pairs.map(|(told, socket)| moved::heard(told, socket));
                    traffic.plane.adopt_sessions(sessions.collect()).await;
                }
                (Ok((ToNew::Done, mut parcels)), Some(traffic)) => {
                    learn(traffic, parcels.pop()).await;
                    return shared_tables::receive(traffic, parcels.pop()).await;
                }
                (Ok((ToNew::Done, _)), None) => return,
                (Ok((other, _)), _) => {
                    return tracing::warn!(
                        "unexpected final handover message from the old process: {other:?}"
                    );
                }
                (Err(error), _) => {
                    return tracing::warn!(
                        "lost the handover channel to the old process: {error:#}"
                    );
                }
            }
        }
    }

    /// Tells the old process of the configuration, now and whenever it changes, until `stop` or its end:
    /// a member that is forced offline, or a virtual server that is deleted, may have connections there.
    pub(crate) async fn inform(
        self: Arc<Self>,
        snapshots: watch::Receiver<Arc<Snapshot>>,
        stop: CancellationToken,
    ) {
        if let Some(Err(error)) = stop.run_until_cancelled(self.tell_changes(snapshots)).await {
            tracing::debug!("stopped sending configuration changes to the old process: {error:#}");
        }
    }

    async fn tell_changes(
        &self,
        mut snapshots: watch::Receiver<Arc<Snapshot>>,
    ) -> Result<Infallible> {
        let mut tellings = interval(CHANGE_INTERVAL);
        tellings.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tellings.tick().await;
            let snapshot = Arc::clone(&snapshots.borrow_and_update());
            let sent = self.pass_on(snapshot).await;
            // If only the nearest process has exited, the next one gets this configuration instead.
            if self.chain.alive().next().is_none() {
                sent?;
            }
            snapshots.changed().await?;
        }
    }

    /// Sends the old process a configuration, without the settings that its version would reject.
    pub(crate) async fn pass_on(&self, snapshot: Arc<Snapshot>) -> Result<()> {
        let mut last_sent = self.last_sent.lock().await;
        self.send_configuration(Arc::clone(last_sent.insert(snapshot))).await
    }

    /// Sends the last configuration again, because the process that got it may have exited without passing it on.
    pub(super) async fn resend(&self) -> Result<()> {
        match &*self.last_sent.lock().await {
            Some(snapshot) => self.send_configuration(Arc::clone(snapshot)).await,
            None => Ok(()),
        }
    }

    async fn send_configuration(&self, snapshot: Arc<Snapshot>) -> Result<()> {
        let Link { channel, hello } = self.chain.current();
        let released = if hello.version.starts_with("0.1.") { 0 } else { PACKETS };
        let (index, format) = (snapshot.index, hello.format.unwrap_or(released));
        let packing = tokio::task::spawn_blocking(move || match format < FORMAT {
            true => anyhow::Ok(pack(&snapshot.state.for_format(format)?)?),
            false => Ok(pack(&snapshot.state)?),
        });
        let packed = packing.await??;
        channel.send(&ToOld::Changed { index }, &[packed.as_fd()]).await?;
        self.sent_index.store(index, Ordering::Relaxed);
        Ok(())
    }

    /// Returns when all old processes have ended. [`Self::count_connections`] must be running.
    pub(crate) async fn outlast(&self) {
        self.ended.cancelled().await;
    }

    /// Says something to the old process.
    pub(crate) async fn say(&self, word: ToOld) -> Result<()> {
        Ok(self.chain.current().channel.send(&word, &[]).await?)
    }

    async fn hear(&self) -> Result<(ToNew, Vec<OwnedFd>)> {
        Ok(self.chain.current().channel.receive().await?)
    }
}

/// Takes in what the old process knows of clients and of rate limits. That it can't be understood costs
/// clients their members, and not the upgrade.
async fn learn(traffic: &Traffic, parcel: Option<OwnedFd>) {
    let Some(parcel) = parcel else { return };
    let share = traffic.sharing.clone();
    let learned =
        tokio::task::spawn_blocking(move || anyhow::Ok(share.unpack(&unpack_bytes(parcel)?)?));
    match learned.await {
        Ok(Ok(UnpackedCounts { record_count, unknown_count, limit_count })) => tracing::info!(
            clients = record_count,
            unknown = unknown_count,
            limits = limit_count,
            "imported persistence entries and rate limit usage from the old process"
        ),
        Ok(Err(error)) => {
            tracing::warn!("cannot decode persistence entries from the old process: {error:#}");
        }
        Err(error) => tracing::error!(%error, "importing persistence entries panicked"),
    }
}

impl PredecessorChannel {
    /// Tells the old process why this one can't go on.
    pub(crate) fn fail(end: impl AsFd, why: &anyhow::Error) {
        say_failed(end, &format!("{why:#}"));
    }
}

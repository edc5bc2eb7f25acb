//! An upgrade: this process starts the program that is on the disk now, gives it every listening socket, lets
//! it have the store and the traffic groups, and ends when its last client has.
//!
//! ```text
//! serving ─► prepared? ─► store closed ─► serving? ─► VRRP rests ─► owning? ─► clients end ─► gone
//!                │                            │                         │
//!                └── no: nothing has changed  └──── no: the new process is killed, everything is taken back
//! ```
//!
//! What the kernel forwards for virtual servers goes on by itself: its program and maps are in a file system, and of the two
//! processes the one that has the store writes to them.
//!
//! Invariant: traffic is served throughout, by this process, the new one, or both; and a new process that does
//! not come up costs nothing but the time in which the configuration could not be changed here.

use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::process::ExitStatus;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use anyhow::Result;
use ballast_api::NodeView as _;
use ballast_model::format::FORMAT;
use ballast_raft_store::identity;
use ballast_upgrade::channel::{DESCRIPTOR_MAX_COUNT, pack, pack_bytes};
use ballast_upgrade::message::OwnedGroup;
use ballast_upgrade::{ChannelError, Hello, Successor, ToNew, ToOld, manager};
use ballastd_process::signals::{SignalEvent, Signals, Stop};
use tokio::time::{Instant, timeout, timeout_at};

use crate::assembly::Node;
use crate::control_plane::ControlPlane;
use crate::upkeep::backups;

mod chain;
mod kernel_settings;
mod lingering;
mod moved;
mod past;
mod predecessor;
pub(crate) mod purges;
mod shared_tables;

pub(crate) use predecessor::PredecessorChannel;

/// How long a new process may take to own the traffic groups that rest meanwhile. Within it their addresses
/// last, and at most intervals no other node has held them for abandoned.
const OWN_LIMIT: Duration = Duration::from_secs(2);
/// How long a process that has hung up may take to end.
const END_LIMIT: Duration = Duration::from_secs(2);
/// Longest time for what is said after the groups are owned.
const DONE_LIMIT: Duration = Duration::from_secs(5);

/// What the service manager shows after an upgrade that failed. The unit's `ExecReload` looks for `upgrade failed`.
const FAILED_STATUS: &str = "serving; the last upgrade failed";

/// What became of an upgrade.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Upgraded {
    /// The new process serves; this one is to end.
    Done,
    /// It does not; this one serves as before.
    Failed,
    /// This one was told to stop meanwhile.
    Stopped(Stop),
}

/// What of clients and rate limits goes along.
#[derive(Clone, Copy, Debug)]
enum Learned {
    All,
    SinceThen,
}

/// Why an upgrade does not go on.
enum Broken {
    Failed(String),
    Stopped(Stop),
}

impl From<ChannelError> for Broken {
    fn from(error: ChannelError) -> Self {
        let mut why = error.to_string();
        if let ChannelError::Io(source) = &error {
            why = format!("{why}: {source}");
        }
        Self::Failed(why)
    }
}

/// The new process, and what is heard meanwhile.
struct Talk<'a> {
    successor: &'a mut Successor,
    signals: &'a mut Signals,
    until: Instant,
    /// Whether the logs were renamed meanwhile.
    reopens_logs: bool,
}

impl Node {
    /// Hands over to a new process.
    pub(crate) async fn upgrade(&mut self, signals: &mut Signals) -> Upgraded {
        // An upgrade that failed may have found no room on the disk; there may be some by now.
        let store = self.take_back().await;
        let Some(line) = &self.line else {
            tracing::error!(
                "`ballastd dev` does not support in-place upgrades; stop it and start it again"
            );
            return Upgraded::Failed;
        };
        if let Err(error) = store {
            tracing::error!(
                "cannot upgrade while the store is unavailable; fix the disk, then reload \
                 again: {error:#}"
            );
            self.report_failed_upgrade();
            return Upgraded::Failed;
        }
        let program = line.program().display().to_string();
        // Before the backup, which may take longer than the service manager waits to hear of an upgrade.
        manager::upgrading();
        let store = self.control.as_ref().map(ControlPlane::store);
        backups::before_upgrade(self.shared.config.backup.as_ref(), store).await;
        let mut successor = match Successor::start(line) {
            Ok(successor) => successor,
            Err(error) => {
                self.report_failed_upgrade();
                tracing::error!(program, %error, "upgrade failed: cannot start the new process");
                return Upgraded::Failed;
            }
        };
        let pid = successor.pid();
        tracing::info!(program, pid, "starting upgrade");
        let until = Instant::now() + self.shared.config.upgrade_timeout;
        let mut talk = Talk { successor: &mut successor, signals, until, reopens_logs: false };
        let broken = match self.hand_over(&mut talk).await {
            Ok(has_channels) => {
                tracing::info!(
                    pid,
                    "the new process is serving; draining the old process's connections"
                );
                if let Some(predecessor) = &self.predecessor {
                    predecessor.chain.announce_successor(has_channels).await;
                }
                self.successor = Some(successor);
                return Upgraded::Done;
            }
            Err(broken) => broken,
        };
        let reopens_logs = talk.reopens_logs;
        successor.kill().await;
        if reopens_logs {
            self.reopen_logs();
        }
        // Where they did not rest, that is nothing to them.
        if let Some(traffic) = &self.shared.traffic {
            traffic.kernel.go_on();
        }
        if let Some(ha) = &self.shared.ha {
            ha.go_on();
        }
        match broken {
            Broken::Stopped(stop) => Upgraded::Stopped(stop),
            Broken::Failed(why) => {
                tracing::error!(pid, why, "upgrade failed; the current process keeps serving");
                if let Err(error) = self.take_back().await {
                    tracing::error!("cannot reopen the store: {error:#}");
                }
                self.report_failed_upgrade();
                Upgraded::Failed
            }
        }
    }

    fn report_failed_upgrade(&self) {
        self.shared.view.has_failed_upgrade.store(true, Relaxed);
        manager::ready(FAILED_STATUS);
    }

    /// Returns whether the new process has also got the channels to the older ones.
    async fn hand_over(&mut self, talk: &mut Talk<'_>) -> Result<bool, Broken> {
        let node_id = match &self.control {
            Some(control) => control.store().node_id(),
            None => return Err(Broken::Failed("the store is not open".to_owned())),
        };
        let hello = hello(node_id);
        talk.say(&ToNew::Hello(hello.clone()), &[]).await?;
        let other = match talk.hear().await? {
            ToOld::Hello(other) => other,
            other => return Err(unexpected(&other)),
        };
        hello.accepts(&other).map_err(Broken::Failed)?;
        if let Some(new) = other.kernel.as_ref().filter(|_| self.shared.traffic.is_some()) {
            kernel_settings::check(&kernel_settings::of(&self.shared.config.kernel), new)
                .map_err(Broken::Failed)?;
        }
        if let Some(timeout_ms) = other.upgrade_timeout_ms {
            // Otherwise a timeout that is too short could be raised only with a restart.
            talk.until = talk.until.max(Instant::now() + Duration::from_millis(timeout_ms));
        }
        let has_channels = self.share_channels(talk, &other).await?;
        let sockets = self.share().map_err(|error| Broken::Failed(error.to_string()))?;
        talk.pass(&sockets, false).await?;
        drop(sockets);
        talk.say(&ToNew::SocketsDone, &[]).await?;
        talk.expect(&ToOld::Prepared).await?;
        if let Some(ha) = &self.shared.ha {
            // The new process would take addresses away that clients of a moment ago still need.
            ha.let_clients_finish().await;
        }

        let (index, members) = self.let_go_of_store().await?;
        if let Some(traffic) = &self.shared.traffic {
            // Virtual servers that were made while the new process prepared itself are among them.
            let sockets = traffic.plane.share().await;
            talk.pass(&sockets.open, false).await?;
            talk.pass(&sockets.kept, true).await?;
        }
        let mut tables = shared_tables::Sender::default();
        let learned = self.pack_state(Learned::All, &mut tables).await;
        let parcels: Vec<_> = learned.iter().chain([&members]).map(AsFd::as_fd).collect();
        talk.say(&ToNew::Go { index }, &parcels).await?;
        talk.expect(&ToOld::Serving).await?;

        let groups = match &self.shared.ha {
            Some(ha) => ha.rest().await.map_err(Broken::Failed)?,
            None => Default::default(),
        };
        let named = groups.into_iter().map(|(name, is_manual)| OwnedGroup { name, is_manual });
        talk.until = Instant::now() + OWN_LIMIT;
        let ballast_ha::Findings { degraded, is_behind, clients, listeners, misrouted } =
            self.shared.ha.as_ref().map(ballast_ha::Ha::findings).unwrap_or_default();
        talk.say(
            &ToNew::Own {
                groups: named.collect(),
                degraded,
                is_behind,
                clients,
                listeners,
                misrouted,
            },
            &[],
        )
        .await?;
        talk.expect(&ToOld::Owning).await?;
        if let Some(ha) = &self.shared.ha {
            ha.depart();
        }
        // From here on the new process is the node, whatever it hears.
        talk.until = Instant::now() + DONE_LIMIT;
        let rest = async {
            self.hand_routing_over(talk).await?;
            self.hand_sessions_over(talk).await?;
            let changes = self.pack_state(Learned::SinceThen, &mut tables).await;
            let changes: Vec<BorrowedFd<'_>> = changes.iter().map(AsFd::as_fd).collect();
            talk.say(&ToNew::Done, &changes).await
        };
        match timeout(DONE_LIMIT, rest).await {
            Ok(Ok(())) => {}
            Ok(Err(Broken::Failed(why))) => {
                tracing::warn!(why, "cannot send the final handover state to the new process");
            }
            Ok(Err(Broken::Stopped(_))) => {}
            Err(_) => {
                tracing::warn!("timed out sending the final handover state to the new process");
            }
        }
        Ok(has_channels)
    }

    /// Gives the new process the channels to the older ones. Returns false if one of the versions does not support that.
    async fn share_channels(&self, talk: &mut Talk<'_>, new: &Hello) -> Result<bool, Broken> {
        let links = self.predecessor.as_ref().and_then(|it| it.chain.shareable_with(new));
        for link in links.iter().flatten() {
            talk.say(&ToNew::Earlier(link.hello.clone()), &[link.channel.as_fd()]).await?;
        }
        Ok(links.is_some())
    }

    /// Passes on the BGP sessions and the DNS sockets. Only now, because a session could not be taken back.
    async fn hand_routing_over(&self, talk: &mut Talk<'_>) -> Result<(), Broken> {
        let Some(routing) = &self.shared.routing else { return Ok(()) };
        let Some((handover, sockets)) = routing.hand_over().await else { return Ok(()) };
        talk.pass(&sockets, false).await?;
        talk.say(&ToNew::Routing, &[pack(&handover)?.as_fd()]).await
    }

    /// Gives the sessions of datagrams away. What can't be said any more ends here, and is written down as
    /// such.
    async fn hand_sessions_over(&self, talk: &mut Talk<'_>) -> Result<(), Broken> {
        let Some(traffic) = &self.shared.traffic else { return Ok(()) };
        traffic.records.access_log.follow(true);
        let mut left = traffic.plane.give_sessions().await;
        let count = left.len();
        while !left.is_empty() {
            let rest = left.split_off(left.len().min(DESCRIPTOR_MAX_COUNT));
            let batch = std::mem::replace(&mut left, rest);
            let sockets: Vec<_> = batch.iter().map(|session| session.socket.as_fd()).collect();
            let sessions = batch.iter().map(|session| moved::told(&session.facts)).collect();
            talk.say(&ToNew::Sessions { sessions }, &sockets).await?;
            batch.into_iter().for_each(|session| session.delivery.confirm());
        }
        tracing::info!(count, "handed over UDP sessions");
        Ok(())
    }

    /// The shared tables, if any, and then [`Self::pack_learned`]. The new process takes them from the end, and versions
    /// without scripts take only the last.
    async fn pack_state(&self, which: Learned, tables: &mut shared_tables::Sender) -> Vec<OwnedFd> {
        let Some(learned) = self.pack_learned(which).await else { return Vec::new() };
        tables.pack(self.shared.traffic.as_deref()).await.into_iter().chain([learned]).collect()
    }

    /// What is known of clients and rate limits; none on a node without traffic, or where it can't be had.
    async fn pack_learned(&self, which: Learned) -> Option<OwnedFd> {
        let share = self.shared.traffic.as_ref()?.sharing.clone();
        let packing = tokio::task::spawn_blocking(move || {
            let (parcel, left_out_count) = match which {
                Learned::All => share.pack(),
                Learned::SinceThen => share.pack_changes(),
            };
            if left_out_count > 0 {
                tracing::warn!(
                    left_out_count,
                    "dropped persistence entries that exceed the upgrade handover limit"
                );
            }
            pack_bytes(&parcel)
        });
        match packing.await {
            Ok(Ok(parcel)) => Some(parcel),
            Ok(Err(error)) => {
                tracing::warn!(%error, "cannot hand over persistence entries; they are lost");
                None
            }
            Err(error) => {
                tracing::error!(
                    %error,
                    "serializing persistence entries for the handover panicked"
                );
                None
            }
        }
    }

    /// Closes the store, and leaves what the kernel forwards alone, which goes on by itself; returns up to where the
    /// configuration went, and what is known of the world.
    async fn let_go_of_store(&mut self) -> Result<(u64, OwnedFd), Broken> {
        let status = serde_json::to_value(self.shared.view.status()).unwrap_or_default();
        let mut index = 0;
        if let Some(control) = self.control.take() {
            let snapshots = control.store().watch();
            control.stop().await;
            // Changes come until then.
            index = snapshots.borrow().index;
        }
        if let Some(traffic) = &self.shared.traffic {
            traffic.kernel.rest().await;
        }
        let mut known = self.shared.traffic.as_ref().map(|it| it.known()).unwrap_or_default();
        known.status = status;
        Ok((index, pack(&known)?))
    }

    /// Opens the store again, where it was closed.
    ///
    /// # Errors
    /// It can't be opened.
    pub(crate) async fn take_back(&mut self) -> Result<()> {
        if self.control.is_some() {
            return Ok(());
        }
        let identity = identity::load(&self.shared.config.state_dir)?;
        let mut control = ControlPlane::start(self.shared.clone(), identity).await?;
        if let Some(predecessor) = &self.predecessor {
            control.inform(predecessor);
        }
        self.control = Some(control);
        Ok(())
    }
}

impl Talk<'_> {
    async fn say(&mut self, word: &ToNew, sockets: &[BorrowedFd<'_>]) -> Result<(), Broken> {
        let saying = self.successor.channel().send(word, sockets);
        match timeout_at(self.until, saying).await {
            Ok(Err(ChannelError::Closed)) => Err(self.ended().await),
            Ok(said) => Ok(said?),
            Err(_) => Err(Broken::Failed(
                "timed out sending a handover message to the new process".to_owned(),
            )),
        }
    }

    /// Gives sockets away, which the service manager may have open, too.
    async fn pass(&mut self, sockets: &[OwnedFd], of_manager: bool) -> Result<(), Broken> {
        for batch in sockets.chunks(DESCRIPTOR_MAX_COUNT) {
            let batch: Vec<BorrowedFd<'_>> = batch.iter().map(AsFd::as_fd).collect();
            self.say(&ToNew::Sockets { of_manager }, &batch).await?;
        }
        Ok(())
    }

    async fn hear(&mut self) -> Result<ToOld, Broken> {
        loop {
            // Cancel-safe: each branch only waits.
            let heard = tokio::select! {
                heard = self.successor.channel().receive::<ToOld>() => heard,
                told = self.signals.next() => match told {
                    SignalEvent::Stop(stop) => return Err(Broken::Stopped(stop)),
                    SignalEvent::Upgrade => {
                        tracing::warn!(
                            "ignoring the upgrade request: an upgrade is already in progress"
                        );
                        continue;
                    }
                    // The new process opens them anew anyway, if it comes to that.
                    SignalEvent::ReopenLogs => {
                        self.reopens_logs = true;
                        continue;
                    }
                },
                () = tokio::time::sleep_until(self.until) => {
                    let why = "timed out waiting for the new process (data_plane.upgrade_timeout_s)";
                    return Err(Broken::Failed(why.to_owned()));
                }
            };
            return match heard {
                Ok((ToOld::Failed { why }, _)) => Err(Broken::Failed(why)),
                Ok((word, _)) => Ok(word),
                Err(ChannelError::Closed) => Err(self.ended().await),
                Err(error) => Err(error.into()),
            };
        }
    }

    async fn expect(&mut self, wanted: &ToOld) -> Result<(), Broken> {
        let heard = self.hear().await?;
        if heard == *wanted { Ok(()) } else { Err(unexpected(&heard)) }
    }

    /// What became of a process that hung up.
    async fn ended(&mut self) -> Broken {
        let ended = timeout(END_LIMIT, self.successor.ended()).await;
        let how = |status: ExitStatus| format!("the new process exited ({status})");
        Broken::Failed(match ended {
            Ok(Ok(status)) => how(status),
            _ => "the new process closed the handover channel".to_owned(),
        })
    }
}

/// How this process introduces itself.
fn hello(node_id: u64) -> Hello {
    let hello = Hello::new(env!("CARGO_PKG_VERSION"), node_id);
    Hello { format: Some(FORMAT), shares_channels: true, ..hello }
}

fn unexpected(word: &ToOld) -> Broken {
    Broken::Failed(format!("unexpected handover message from the new process: {word:?}"))
}

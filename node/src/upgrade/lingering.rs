//! The new process after an upgrade: it counts the connections that old processes still carry.
//!
//! Invariant: an old process is in the status from before the API is served until it has ended.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use ballast_model::status::OldProcess;
use ballast_netlink::abort_connection;
use ballast_upgrade::channel::unpack;
use ballast_upgrade::sockets::{TcpConnections, predecessor_of, tcp_connections};
use ballast_upgrade::{ChannelError, ToNew, ToOld};
use ballastd_traffic::Traffic;
use ballastd_traffic::old_processes::Carried;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, sleep_until};
use tokio_util::sync::CancellationToken;

use super::{PredecessorChannel, purges};

/// Shortest pause between two counts.
const COUNT_INTERVAL: Duration = Duration::from_millis(250);
/// The pause is at least so many times as long as the last count took, which bounds its share of a CPU.
const PAUSE_FACTOR: u32 = 10;
/// So many IPv6 addresses fit into one message.
const CUT_ADDRESS_MAX_COUNT: usize = 1_000;

impl PredecessorChannel {
    /// Enters the old process in the status, so that no drain ends before its first count.
    pub(crate) fn register(&self, traffic: &Traffic) {
        let hello = &self.chain.current().hello;
        let process = OldProcess::new(hello.pid, &hello.version);
        traffic.set_old_processes(vec![Carried::uncounted(process)]);
    }

    /// Keeps the counts up to date until all old processes have ended, or until `stop`.
    pub(crate) async fn count_connections(
        self: Arc<Self>,
        traffic: Arc<Traffic>,
        stop: CancellationToken,
    ) {
        let _has_ended = self.ended.drop_guard_ref();
        let asking = async {
            self.ask_for_counts(&traffic).await;
            while self.chain.advance() {
                // A failure shows in the next receive.
                let _sent = self.resend().await;
                self.ask_for_counts(&traffic).await;
            }
        };
        // Cancel-safe: an unfinished count is of no use.
        tokio::select! {
            () = stop.cancelled() => {}
            () = asking => {}
            () = self.pass_on_cuts(&traffic) => {}
            () = self.read_sockets(&traffic), if self.chain.current().hello.format.is_none() => {}
        }
        traffic.set_old_processes(Vec::new());
    }

    /// Returns when the old process has ended: it has the channel open for as long as it lives. Versions that can't
    /// report never respond. This also receives its cache purges.
    async fn ask_for_counts(&self, traffic: &Traffic) {
        let mut asked = Instant::now();
        let mut due = Some(asked);
        loop {
            // Both are cancel safe.
            let received = tokio::select! {
                received = self.chain.current().channel.receive::<ToNew>() => received,
                () = sleep_until(due.unwrap_or(asked).into()), if due.is_some() => {
                    (asked, due) = (Instant::now(), None);
                    // A failure shows in the next receive.
                    let _asked = self.say(ToOld::Count).await;
                    continue;
                }
            };
            match received {
                Ok((ToNew::Purge, mut parcels)) => {
                    let result = purges::receive(&traffic.filters, parcels.pop()).await;
                    let _sent = self
                        .say(ToOld::Purged { result: result.map_err(|it| it.to_string()) })
                        .await;
                    continue;
                }
                Ok((ToNew::Counted, mut parcels)) => {
                    if let Some(parcel) = parcels.pop()
                        && let Ok(Ok(carried)) = spawn_blocking(move || unpack(parcel)).await
                    {
                        traffic.set_old_processes(carried);
                    }
                }
                Err(ChannelError::Closed | ChannelError::Io(_)) => return,
                Ok(_) | Err(_) => {}
            }
            // The old process may have been busy with a change, which says nothing about the cost of a count.
            let pause = (asked.elapsed() * PAUSE_FACTOR).clamp(COUNT_INTERVAL, 8 * COUNT_INTERVAL);
            due = Some(Instant::now() + pause);
        }
    }

    /// Has the old process close its connections to addresses that leave the node. Never returns.
    async fn pass_on_cuts(&self, traffic: &Traffic) {
        let mut cuts = traffic.leaving_addresses.subscribe();
        loop {
            // If a message is lost, the old process closes them when it notices that the addresses are gone.
            for part in cuts.recv().await.unwrap_or_default().chunks(CUT_ADDRESS_MAX_COUNT) {
                let _sent = self.say(ToOld::Cut { addresses: part.to_vec() }).await;
            }
        }
    }

    /// Counts from the kernel's socket tables. Never returns.
    async fn read_sockets(&self, traffic: &Traffic) {
        let mut scanner = Scanner::default();
        let mut pause = COUNT_INTERVAL;
        loop {
            // Such a process does not confirm changes. It has the pause to apply this one.
            let index = self.sent_index.load(Relaxed);
            sleep(pause).await;
            let started = Instant::now();
            let hello = &self.chain.current().hello;
            let first = OldProcess::new(hello.pid, &hello.version);
            let (pools, lost) = (traffic.plane.pools(), traffic.lost_addresses.load_full());
            let mut moved = std::mem::take(&mut scanner);
            let scanning = spawn_blocking(move || {
                let pools = Arc::clone(&pools.borrow());
                let earlier = |it: &OldProcess| Some(OldProcess::new(predecessor_of(it.pid)?, ""));
                let carried = std::iter::successors(Some(first), earlier).map(|mut process| {
                    match moved.scan(process.pid, &lost) {
                        Ok(connections) => {
                            process.counted_index = index;
                            Carried::of_sockets(process, connections, &pools)
                        }
                        Err(error) => {
                            process.error =
                                Some(format!("cannot read /proc/{}: {error}", process.pid));
                            Carried::uncounted(process)
                        }
                    }
                });
                (carried.collect(), moved)
            });
            if let Ok((carried, used)) = scanning.await {
                traffic.set_old_processes(carried);
                scanner = used;
            }
            pause = COUNT_INTERVAL.max(started.elapsed() * PAUSE_FACTOR);
        }
    }
}

#[derive(Default)]
struct Scanner {
    /// The last result for each process.
    seen: HashMap<u32, TcpConnections>,
    /// Aborting a connection failed, and is not tried again.
    can_not_abort: bool,
}

impl Scanner {
    /// The connections of a process. Aborts those to `lost` addresses, which these versions would keep open; the
    /// process then closes the member's side.
    fn scan(&mut self, pid: u32, lost: &BTreeSet<IpAddr>) -> std::io::Result<&TcpConnections> {
        let connections = self.seen.entry(pid).or_default();
        *connections = tcp_connections(pid, connections)?;
        let mut dead = connections.iter().filter(|(_, it)| lost.contains(&it.local.ip()));
        if !self.can_not_abort
            && let Err(error) =
                dead.try_for_each(|(inode, it)| abort_connection(it.local, it.remote, *inode))
        {
            self.can_not_abort = true;
            tracing::warn!(
                pid,
                %error,
                "cannot close the old process's connections to addresses that have left this node"
            );
        }
        Ok(connections)
    }
}

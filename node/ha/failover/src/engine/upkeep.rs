//! What the VRRP thread needs of the kernel again and again: leases renewed, and devices listed. The kernel does
//! either under a lock for all devices of the machine (RTNL), which others may hold for seconds, such as a network
//! card that is reset. So a thread of its own waits there.
//!
//! ```text
//! VRRP thread ── tasks, one of a kind at a time ──► thread "vrrp-upkeep" ──► netlink
//!      ▲────────── results, and an eventfd ─────────────┘
//! ```
//!
//! Invariant: no lease is renewed without the VRRP thread asking for it, nor once that thread no longer runs.

use std::io;
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};
use std::thread::JoinHandle;
use std::time::Duration;

use ballast_vrrp::Time;

use super::{LEASE, PUBLISH_INTERVAL};
use crate::kernel::{self, Device, Monitor, Netlink};
use crate::mailbox;
use crate::pulse::Pulse;

/// How often addresses are renewed.
pub(super) const RENEW_INTERVAL: Duration = Duration::from_secs(1);
/// How often devices and addresses are listed, without a cause.
const LIST_INTERVAL: Duration = Duration::from_secs(5);
/// Tasks that wait: one of each kind.
const TASK_MAX_COUNT: usize = 2;
/// Priority among real-time threads: below the VRRP thread.
const REALTIME_PRIORITY: i32 = 9;

/// An address as the kernel has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Lease {
    pub(super) device: u32,
    pub(super) address: IpAddr,
    pub(super) prefix_length: u8,
}

/// What is held, by traffic group.
pub(super) type Leases = Vec<(String, Vec<Lease>)>;

enum Task {
    Renew(Leases),
    List { index: Option<u64> },
}

/// What became of a task.
pub(super) enum Outcome {
    /// By traffic group: whether all its addresses were there.
    Renewed(Vec<(String, io::Result<bool>)>),
    /// The devices after the configuration of that index was known.
    Listed { index: Option<u64>, devices: io::Result<Vec<Device>> },
}

/// The VRRP thread's side.
pub(crate) struct Upkeep {
    monitor: Monitor,
    /// None once it is to end.
    tasks: Option<SyncSender<Task>>,
    outcomes: mailbox::Receiver<Outcome>,
    thread: Option<JoinHandle<()>>,
    renewal: Turn,
    list: Turn,
    lists_total: u64,
}

/// When a task is due next, and since when one is under way.
struct Turn {
    due_at: Time,
    asked_at: Option<Time>,
}

impl Upkeep {
    /// Starts the thread. It writes to `wake` when there is an outcome.
    ///
    /// # Errors
    /// What the kernel said.
    pub(crate) fn start(pulse: Arc<Pulse>, wake: &OwnedFd) -> io::Result<Self> {
        let (monitor, netlink) = (Monitor::open()?, Netlink::open()?);
        let wake = wake.try_clone()?;
        let (tasks, task_receiver) = sync_channel(TASK_MAX_COUNT);
        let (outcome_sender, outcomes) = mailbox::new(TASK_MAX_COUNT);
        let thread = std::thread::Builder::new()
            .name("vrrp-upkeep".to_owned())
            .spawn(move || work(netlink, &task_receiver, &outcome_sender, &pulse, &wake))?;
        let now = kernel::monotonic();
        Ok(Self {
            monitor,
            tasks: Some(tasks),
            outcomes,
            thread: Some(thread),
            renewal: Turn { due_at: now, asked_at: None },
            list: Turn { due_at: now, asked_at: None },
            lists_total: 0,
        })
    }

    /// Has leases renewed before it is time.
    pub(super) fn renew_soon(&mut self) {
        self.renewal.due_at = kernel::monotonic();
    }

    /// Has devices listed before it is time; by a list that is begun after this.
    pub(super) fn list_soon(&mut self) {
        self.list.due_at = kernel::monotonic();
    }

    /// Whether a list of devices is under way.
    pub(super) fn is_listing(&self) -> bool {
        self.list.asked_at.is_some()
    }

    /// Has devices listed where the kernel tells of changes, or can't.
    pub(super) fn hear_changes(&mut self) {
        if self.monitor.drain().unwrap_or(true) {
            self.list_soon();
        }
    }

    /// When [`Upkeep::ask`] has something to ask for.
    pub(super) fn next_deadline(&self) -> Option<Time> {
        [&self.renewal, &self.list].into_iter().filter_map(Turn::deadline).min()
    }

    /// Asks for what is due. `index`: of the configuration that is known by now.
    pub(super) fn ask(&mut self, now: Time, index: Option<u64>, leases: impl FnOnce() -> Leases) {
        if self.renewal.begins(now, RENEW_INTERVAL) {
            self.give(Task::Renew(leases()));
        }
        if self.list.begins(now, LIST_INTERVAL) {
            self.lists_total += 1;
            self.give(Task::List { index });
        }
    }

    fn give(&self, task: Task) {
        // There is room for one of each kind. A thread that has ended is noticed by its outcomes.
        let _ended = self.tasks.as_ref().map(|tasks| tasks.try_send(task));
    }

    /// What has been done since.
    ///
    /// # Errors
    /// The thread has ended.
    pub(super) fn next_outcome(&mut self) -> io::Result<Option<Outcome>> {
        let outcome = match self.outcomes.try_recv() {
            Ok(outcome) => outcome,
            Err(TryRecvError::Empty) => return Ok(None),
            Err(TryRecvError::Disconnected) => {
                return Err(io::Error::other("the address lease renewal thread has exited"));
            }
        };
        match &outcome {
            Outcome::Renewed(_) => self.renewal.asked_at = None,
            Outcome::Listed { devices, .. } => {
                self.list.asked_at = None;
                // Without a list everything is news, so that the next notice asks for one.
                self.monitor.note(devices.as_deref().unwrap_or_default());
            }
        }
        Ok(Some(outcome))
    }

    /// What is wrong, in a sentence: others hold the kernel's lock for so long that leases may run out.
    pub(super) fn problem(&self, now: Time) -> Option<String> {
        let waiting = self.renewal.asked_at.map(|asked_at| now.since(asked_at))?;
        (waiting >= LEASE).then(|| {
            format!(
                "the kernel has been busy with network interface changes for {} s, which blocks the renewal of \
                 floating address leases",
                waiting.as_secs()
            )
        })
    }

    /// How often devices were listed.
    pub(super) fn lists_total(&self) -> u64 {
        self.lists_total
    }
}

impl AsFd for Upkeep {
    /// Readable when there are changes to hear.
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.monitor.as_fd()
    }
}

impl Drop for Upkeep {
    /// Waits for what is under way: nothing is renewed any more after this.
    fn drop(&mut self) {
        self.tasks = None;
        if let Some(thread) = self.thread.take() {
            // A panic was an error of the engine, see `next_outcome`.
            let _ended = thread.join();
        }
    }
}

impl Turn {
    fn deadline(&self) -> Option<Time> {
        self.asked_at.is_none().then_some(self.due_at)
    }

    /// Whether it is time; the next one comes after `interval`.
    fn begins(&mut self, now: Time, interval: Duration) -> bool {
        let is_due = self.deadline().is_some_and(|deadline| deadline <= now);
        if is_due {
            *self = Self { due_at: now + interval, asked_at: Some(now) };
        }
        is_due
    }
}

/// The thread, until nobody gives it tasks any more.
fn work(
    mut netlink: Netlink,
    tasks: &Receiver<Task>,
    outcomes: &mailbox::Sender<Outcome>,
    pulse: &Pulse,
    wake: &OwnedFd,
) {
    // Status tells where the VRRP thread may not; this one may no more.
    let _refused = kernel::realtime(REALTIME_PRIORITY);
    while let Ok(task) = tasks.recv() {
        let outcome = match task {
            Task::Renew(leases) => Outcome::Renewed(renew(leases, &mut netlink, pulse)),
            Task::List { index } => Outcome::Listed { index, devices: netlink.devices() },
        };
        // There is room for one of each kind.
        if outcomes.try_send(outcome).is_err() {
            return;
        }
        // It can't overflow: the VRRP thread resets it each time it wakes.
        let _written = rustix::io::write(wake, &1_u64.to_ne_bytes());
    }
}

fn renew(leases: Leases, netlink: &mut Netlink, pulse: &Pulse) -> Vec<(String, io::Result<bool>)> {
    let mut renewed = Vec::with_capacity(leases.len());
    for (group, leases) in leases {
        let mut results = Vec::with_capacity(leases.len());
        for Lease { device, address, prefix_length } in leases {
            // Each may have waited for long.
            if !pulse.is_alive(PUBLISH_INTERVAL) {
                return renewed;
            }
            results.push(netlink.renew_address(device, address, prefix_length, LEASE));
        }
        let were_there = results.into_iter().try_fold(true, |all, one| Ok(all & one?));
        renewed.push((group, were_there));
    }
    renewed
}

#[cfg(test)]
mod tests;

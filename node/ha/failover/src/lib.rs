//! High availability on a node: VRRP on real sockets, floating addresses, timeline.
//!
//! ```text
//! snapshot, readiness, health ──► control task ── commands ──► thread "vrrp" (engine) ──► kernel
//!                                      ▲                            │
//! status, events, timeline ◄───────────┴──── reports, published ◄───┘
//! ```
//!
//! Invariant: who owns an address is decided by VRRP on a thread of its own, which never waits for
//! Raft, the disk or the control runtime.

#![deny(unsafe_code)]

pub mod hooks;
pub mod kernel;
pub mod preflight;
pub mod recordings;

mod clocks;
mod control;
mod engine;
mod epoch;
mod finishing;
mod handover;
mod heartbeat;
mod idle;
mod inherited;
mod leaving;
mod mailbox;
mod management;
mod pulse;
mod serving;
mod standing;
mod status;
mod succession;
mod thread;
mod timeline;
mod tracking;
mod wanted;

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use arc_swap::{ArcSwap, ArcSwapOption};
use ballast_model::Snapshot;
use ballast_model::event::EventBody;
use ballast_model::ha::HaTransition;
use ballast_model::status::{Outcomes, PlaneStatus};
use ballast_raft_store::Store;
use ballast_vrrp::wire::{Signer, SigningKey, Verifier};
use futures_util::future::BoxFuture;
use tokio::sync::{broadcast, mpsc, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use inherited::Findings;
pub use serving::{PoolSight, Unfit};
pub use succession::OwnedGroups;

use control::Judgements;
use engine::{Command, EngineOptions, Published};
use pulse::Pulse;
use thread::Scheduling;
use timeline::Timeline;
use tracking::Seen;

/// Commands that wait for the thread; it takes them many times a second.
const COMMAND_MAX_COUNT: usize = 1_024;
/// Reports that wait for the control task.
const REPORT_MAX_COUNT: usize = 1_024;
/// Events that a slow reader may be behind.
const EVENT_MAX_COUNT: usize = 256;
/// Longest wait for the thread to end, and how often it is looked.
const STOP_LIMIT: Duration = Duration::from_secs(3);
const LOOK_INTERVAL: Duration = Duration::from_millis(5);
/// A thread that has not run for so long is told of.
const SILENCE_TOLD: Duration = Duration::from_secs(1);

/// What high availability is started with.
pub struct HaOptions {
    /// This node's name.
    pub node_name: String,
    /// Its number.
    pub node_id: u64,
    /// Where the timeline and the count of starts are kept.
    pub state_dir: PathBuf,
    /// What advertisements are signed with, and its number: derived from the cluster's key.
    pub advert_key: (u32, [u8; 32]),
    /// What other nodes may sign with as well, while the cluster changes its keys.
    pub other_advert_keys: Vec<(u32, [u8; 32])>,
    /// Another process owns the groups still: nothing is said to other nodes before [`Ha::resume`].
    pub is_successor: bool,
}

/// What high availability asks of the node that it runs on.
pub trait TrafficView: Send + Sync + 'static {
    /// Whether the configuration is carried out and the first health round is done.
    ///
    /// # Errors
    /// What is being waited for, in a sentence.
    fn ready(&self) -> Result<(), String>;

    /// Whether the data plane forwards.
    fn forwarding(&self) -> Forwarding;

    /// Share of a pool's members that are up; none while that is unknown.
    fn pool_up_percent(&self, pool: &str) -> Option<u8>;

    /// Calls `note` with each pool.
    fn pools(&self, _note: &mut dyn FnMut(&str, PoolSight)) {}

    /// Whether a member of the pool accepts a TCP connection. None if the pool has none to try.
    fn reaches(&self, _pool: &str) -> BoxFuture<'static, Option<bool>> {
        Box::pin(std::future::ready(None))
    }

    /// The addresses of up to two members of the pool that are in use, the same ones each time.
    fn some_members(&self, _pool: &str) -> Vec<std::net::SocketAddr> {
        Vec::new()
    }

    /// Syncs flows and persistence more often for a few seconds, because a group is about to move.
    fn sync_faster(&self) {}

    /// The virtual servers that cannot accept clients on some address.
    fn not_listening(&self) -> BTreeSet<String> {
        BTreeSet::new()
    }

    /// A sample of the clients that have completed a TCP handshake since the last call.
    fn take_clients(&self) -> Vec<IpAddr> {
        Vec::new()
    }

    /// The bytes that the proxies have received from clients.
    fn received_bytes_total(&self) -> u64 {
        0
    }

    /// What all clients of each pool have got.
    fn pool_outcomes(&self) -> BTreeMap<String, Outcomes> {
        BTreeMap::new()
    }

    /// The number of client connections that each virtual server has accepted.
    fn accepted_totals(&self) -> BTreeMap<String, u64> {
        BTreeMap::new()
    }

    /// Lets idle clients of these addresses go, and others after their next answer, until what it returns is dropped.
    /// Returns when none is left, after `limit` at most.
    fn quiesce(&self, addresses: Vec<IpAddr>, limit: Duration) -> BoxFuture<'static, Quiet>;

    /// Closes the remaining connections to these addresses. Returns when their clients have been notified.
    fn cut(&self, _addresses: Vec<IpAddr>) -> BoxFuture<'static, ()> {
        Box::pin(std::future::ready(()))
    }

    /// The extra time that [`Self::cut`] may take now, because old processes must close their connections too.
    fn extra_cut_time(&self) -> Duration {
        Duration::ZERO
    }
}

/// Whether the data plane forwards; if not, why, in a sentence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Forwarding {
    /// It does.
    Well,
    /// Workers serve mode `nat` in place of the kernel. That works, but they cannot continue another node's connections.
    /// Holds the cause if a peer is known to forward in the kernel.
    ByWorkers(Option<String>),
    /// So late that another node should, which takes over in order.
    Slow(String),
    /// It does not, and will not: the addresses are given up at once.
    Dead(String),
}

/// Keeps clients of addresses going for as long as it lives.
pub type Quiet = Box<dyn Any + Send + Sync>;

/// Why high availability can't be started.
#[derive(Debug, thiserror::Error)]
pub enum HaError {
    /// The thread can't be started.
    #[error("cannot start the VRRP thread")]
    Thread(#[source] io::Error),
}

/// High availability of one node. Cloning is cheap.
#[derive(Clone)]
pub struct Ha(Arc<Inner>);

pub(crate) struct Inner {
    node_name: String,
    /// In which this process signs.
    epoch: AtomicU32,
    /// In which it signs after a rest; 0 before the first.
    epoch_after_rest: AtomicU32,
    state_dir: PathBuf,
    heard: Mutex<heartbeat::Heard>,
    clocks: Mutex<clocks::Clocks>,
    /// Groups that are being moved on this node's account.
    moving: Mutex<BTreeSet<String>>,
    /// The index that the cluster's configuration had once this node had caught up with it.
    caught_up: OnceLock<u64>,
    /// Whether this process itself has caught up.
    has_reached_cluster: AtomicBool,
    /// The findings of the previous process, and when they were inherited.
    inherited: OnceLock<(Findings, Instant)>,
    /// Why it learns of no change any more.
    store_failure: ArcSwapOption<String>,
    view: Arc<dyn TrafficView>,
    attached: ArcSwapOption<Attached>,
    /// Cancelled once this process speaks for the node.
    is_live: CancellationToken,
    /// Whether the node is stopping.
    is_leaving: AtomicBool,
    commands: mailbox::Sender<Command>,
    pulse: Arc<Pulse>,
    /// Commands that the thread did not take since it last took one.
    refused_count: AtomicU64,
    /// The thread misses something that it was told: it is told everything again.
    is_out_of_step: AtomicBool,
    wake: OwnedFd,
    published: Arc<ArcSwap<Published>>,
    snapshot: ArcSwap<Snapshot>,
    judgements: ArcSwap<Judgements>,
    /// What is seen of gateways and devices.
    seen: Mutex<Seen>,
    /// Locked before `seen`, where both are needed.
    serving: Mutex<serving::Serving>,
    hooks: hooks::Hooks,
    management: management::Management,
    timeline: Mutex<Timeline>,
    events: broadcast::Sender<EventBody>,
    applied: watch::Sender<u64>,
    scheduling: ArcSwap<Scheduling>,
    stop: CancellationToken,
    /// Cancelled once the last report is in the timeline.
    reports_taken: CancellationToken,
    /// What the timeline's file should hold.
    image: watch::Sender<Option<Arc<timeline::Image>>>,
    tasks: TaskTracker,
    thread: Mutex<Option<std::thread::JoinHandle<()>>>,
}

impl Ha {
    /// Starts the thread and the control task. Nothing is owned before [`Ha::apply`]. Needs a tokio
    /// runtime.
    ///
    /// # Errors
    /// See [`HaError`]. A kernel that refuses sockets is no error here: status says so.
    pub fn start(options: HaOptions, view: Arc<dyn TrafficView>) -> Result<Self, HaError> {
        let epoch = epoch::next(&options.state_dir, 0);
        let wake = rustix::event::eventfd(
            0,
            rustix::event::EventfdFlags::NONBLOCK | rustix::event::EventfdFlags::CLOEXEC,
        )
        .map_err(|error| HaError::Thread(error.into()))?;
        let (commands, receiver) = mailbox::new(COMMAND_MAX_COUNT);
        let (reports, report_receiver) = mpsc::channel(REPORT_MAX_COUNT);
        let (recordings, recording_receiver) = mpsc::channel(recordings::WAITING_MAX_COUNT);
        let published = Arc::new(ArcSwap::from_pointee(Published::default()));
        let key = |(id, bytes): &(u32, [u8; 32])| SigningKey::new(*id, bytes);
        let mut verifier = Verifier::new();
        let others = options.other_advert_keys.iter();
        verifier.accept_keys([&options.advert_key].into_iter().chain(others).map(key));
        // What it signed before this start may be played back to it.
        verifier.set_epoch(options.node_id, epoch);
        let pulse = Arc::new(Pulse::new());
        let engine = EngineOptions {
            node_name: options.node_name.clone(),
            commands: receiver,
            pulse: Arc::clone(&pulse),
            wake: wake.try_clone().map_err(HaError::Thread)?,
            reports,
            recordings,
            published: Arc::clone(&published),
            signer: Signer::new(key(&options.advert_key), options.node_id, epoch),
            verifier,
            is_released: false,
        };
        let inner = Arc::new(Inner {
            node_name: options.node_name,
            epoch: AtomicU32::new(epoch),
            epoch_after_rest: AtomicU32::new(0),
            state_dir: options.state_dir.clone(),
            heard: Mutex::default(),
            clocks: Mutex::default(),
            moving: Mutex::default(),
            // What the previous process had caught up with is in the store.
            caught_up: if options.is_successor { OnceLock::from(0) } else { OnceLock::new() },
            has_reached_cluster: AtomicBool::new(false),
            inherited: OnceLock::new(),
            store_failure: ArcSwapOption::empty(),
            view,
            attached: ArcSwapOption::empty(),
            is_live: is_live(options.is_successor),
            is_leaving: AtomicBool::new(false),
            commands,
            pulse,
            refused_count: AtomicU64::new(0),
            is_out_of_step: AtomicBool::new(false),
            wake,
            published,
            snapshot: ArcSwap::from_pointee(Snapshot::default()),
            judgements: ArcSwap::from_pointee(match options.is_successor {
                true => Judgements::resumed(),
                false => Judgements::default(),
            }),
            seen: Mutex::default(),
            serving: Mutex::default(),
            hooks: hooks::Hooks::default(),
            management: management::Management::default(),
            timeline: Mutex::new(Timeline::open(&options.state_dir)),
            events: broadcast::channel(EVENT_MAX_COUNT).0,
            applied: watch::channel(0).0,
            scheduling: ArcSwap::from_pointee(Scheduling::default()),
            stop: CancellationToken::new(),
            reports_taken: CancellationToken::new(),
            image: watch::channel(None).0,
            tasks: TaskTracker::new(),
            thread: Mutex::new(None),
        });
        let for_thread = Arc::clone(&inner);
        let thread = std::thread::Builder::new()
            .name("vrrp".to_owned())
            .spawn(move || thread::run(&for_thread, engine))
            .map_err(HaError::Thread)?;
        *inner.thread.lock().unwrap_or_else(PoisonError::into_inner) = Some(thread);
        inner.tasks.spawn(control::run(Arc::clone(&inner), report_receiver));
        inner.tasks.spawn(control::write_timeline(Arc::clone(&inner)));
        let stop = inner.stop.clone();
        inner.tasks.spawn(recordings::write(options.state_dir, recording_receiver, stop));
        inner.tasks.spawn(tracking::run(Arc::clone(&inner)));
        inner.tasks.spawn(serving::run(Arc::clone(&inner)));
        inner.tasks.spawn(serving::routes::run(Arc::clone(&inner)));
        inner.tasks.spawn(serving::inbound::run(Arc::clone(&inner)));
        inner.tasks.spawn(serving::handshakes::run(Arc::clone(&inner)));
        inner.tasks.spawn(serving::duplicates::run(Arc::clone(&inner)));
        inner.tasks.spawn(serving::packet_size::run(Arc::clone(&inner)));
        Ok(Self(inner))
    }

    /// Gives it the store, once it is open: from then on it talks with the other nodes.
    pub fn attach(&self, store: Store) {
        let attached = Arc::new(Attached { store, stop: self.0.stop.child_token() });
        self.0.attached.store(Some(Arc::clone(&attached)));
        self.0.tasks.spawn(heartbeat::run(Arc::clone(&self.0), Arc::clone(&attached)));
        self.0.tasks.spawn(control::catch_up(Arc::clone(&self.0), attached));
    }

    /// Takes the store away, before it is closed. Traffic groups go on; other nodes hear of them by
    /// advertisements alone until [`Ha::attach`] brings another.
    pub fn detach(&self) {
        if let Some(attached) = self.0.attached.swap(None) {
            attached.stop.cancel();
        }
    }

    /// Has the configuration carried out.
    pub fn apply(&self, snapshot: Arc<Snapshot>) {
        self.0.snapshot.store(Arc::clone(&snapshot));
        // Before any address is added.
        self.0.management.follow(&snapshot.state.config);
        control::judge_all(&self.0);
        self.0.command(Command::Apply(snapshot));
    }

    /// The node learns of no change any more: it goes on with what it knows, and leaves its groups to
    /// nodes that do, where there are any; until it has caught up through another store
    /// ([`Ha::attach`]).
    pub fn store_failed(&self, why: &str) {
        // The first reason is the one.
        if self.0.store_failure.load().is_none() {
            self.0.store_failure.store(Some(Arc::new(why.to_owned())));
        }
    }

    /// Whether the node is missing configuration changes, cannot store them, or is cut off from all other nodes.
    pub fn is_stale(&self) -> bool {
        self.0.is_stale() || self.0.is_cut_off()
    }

    /// Whether it is still too early for this node to take over some traffic group.
    pub fn is_starting(&self) -> bool {
        let starting = Some(ballast_vrrp::Idle::Unable(ballast_vrrp::Unable::Starting));
        *self.0.applied.borrow() == 0
            || self.0.published.load().groups.iter().any(|group| group.view.idle == starting)
    }

    /// The index of the configuration that is carried out.
    pub fn applied(&self) -> watch::Receiver<u64> {
        self.0.applied.subscribe()
    }

    /// What this plane carries out, and what it can't.
    pub fn plane_status(&self) -> PlaneStatus {
        let published = self.0.published.load();
        let scheduling = self.0.scheduling.load();
        let silence = self.0.pulse.silence();
        let is_silent = silence > SILENCE_TOLD && scheduling.problem().is_none();
        let silent = is_silent
            .then(|| format!("the VRRP thread has not run for {} ms", silence.as_millis()));
        let stale = self.0.store_failure.load();
        // The node stays degraded until it has caught up, but the cause ends when the store opens again.
        let is_open = self.0.attached.load().as_ref().is_some_and(|it| !it.store.has_failed());
        let stale = stale.as_ref().filter(|_| !is_open);
        let stale = stale.map(|why| format!("cannot store configuration changes: {why}"));
        let thread = scheduling.problem().map(|problem| problem.to_string());
        let problems = thread.into_iter().chain(silent).chain(stale);
        let problems: Vec<_> = problems.chain(published.problems.iter().cloned()).collect();
        PlaneStatus {
            plane: "ha".to_owned(),
            applied_index: *self.0.applied.borrow(),
            error: (!problems.is_empty()).then(|| problems.join("; ")),
        }
    }

    /// The last transitions, the newest last.
    pub fn timeline(&self) -> Vec<HaTransition> {
        self.0.timeline.lock().unwrap_or_else(PoisonError::into_inner).all()
    }

    /// Follows transitions.
    pub fn events(&self) -> broadcast::Receiver<EventBody> {
        self.0.events.subscribe()
    }

    /// Ends the thread and the tasks; what is held still is given up.
    pub async fn shutdown(&self) {
        self.0.stop.cancel();
        self.0.pulse.ask_for_stop();
        self.0.command(Command::Stop);
        let thread = self.0.thread.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(thread) = thread {
            let until = Instant::now() + STOP_LIMIT;
            let mut looks = tokio::time::interval(LOOK_INTERVAL);
            while !thread.is_finished() && Instant::now() < until {
                looks.tick().await;
            }
            if !thread.is_finished() {
                // The process ends all the same: its addresses go by their lease.
                tracing::error!("the VRRP thread is unresponsive; shutting down without it");
            }
        }
        self.0.tasks.close();
        self.0.tasks.wait().await;
    }
}

/// A store, for as long as it is open.
pub(crate) struct Attached {
    store: Store,
    stop: CancellationToken,
}

fn is_live(is_successor: bool) -> CancellationToken {
    let is_live = CancellationToken::new();
    if !is_successor {
        is_live.cancel();
    }
    is_live
}

impl Inner {
    fn is_stale(&self) -> bool {
        self.store_failure.load().is_some()
            || self.attached.load().as_ref().is_some_and(|it| it.store.missing_index().is_some())
    }

    /// Tells the thread. A full channel means that it does not run, which status shows; it is told
    /// everything again once it does.
    fn command(&self, command: Command) {
        if self.commands.try_send(command).is_err() {
            self.is_out_of_step.store(true, Ordering::Release);
            let is_first = self.refused_count.fetch_add(1, Ordering::Relaxed) == 0;
            if is_first && !self.stop.is_cancelled() {
                tracing::error!("the VRRP thread is not accepting commands");
            }
            return;
        }
        let refused_count = self.refused_count.swap(0, Ordering::Relaxed);
        if refused_count > 0 {
            tracing::warn!(refused_count, "the VRRP thread is accepting commands again");
        }
        // It can't overflow: the thread resets it each time it wakes.
        let _written = rustix::io::write(&self.wake, &1_u64.to_ne_bytes());
    }

    /// Floating addresses that are here now.
    fn held(&self) -> Vec<IpAddr> {
        let published = self.published.load();
        published.groups.iter().flat_map(|group| group.held.iter().copied()).collect()
    }
}

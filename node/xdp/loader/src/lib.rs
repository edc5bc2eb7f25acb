//! The kernel data plane for layer 4: loads the XDP program, fills its maps and reads its events.
//!
//! ```text
//! snapshot, pools ─► image (pure): what the maps should hold ─► changes, in order ─► maps
//!                                                                                     │ read by the program
//! status, explain, sample ◄── counts, events ◄────────────────────────────────────────┘
//! ```
//!
//! Invariant: the node keeps running whatever the kernel rejects. The status says what is missing and how to fix it.

#![deny(unsafe_code)]

pub mod flows;
pub mod preflight;

mod ageing;
mod attach;
mod bpf;
mod cookies;
mod engine;
mod events;
mod explain;
mod forwarding;
mod frames;
mod gate;
mod idle_clients;
mod image;
mod inbox;
mod link;
mod maps;
mod network;
mod obstacles;
mod options;
mod ownership;
mod pins;
mod program;
mod requirements;
mod routes;
mod scheduling;
mod shortfall;
mod signals;
mod store;
mod tally;
mod upkeep;
mod vlan;
mod watch;

use std::collections::HashSet;
use std::fmt;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use ballast_balance::PoolMap;
use ballast_model::Snapshot;
use ballast_model::packets::connections::{Connection, ConnectionFilter};
use ballast_model::packets::{FiveTuple, PacketSample, PacketVerdict};
use ballast_model::status::KernelStatus;
use tokio::sync::{mpsc, oneshot, watch as channel};

pub use attach::turn::{AttachTurn, Coordinator};
use engine::{Engine, Outputs, Vitals};
pub use gate::{ActiveBans, Defenses};
use inbox::{Inbox, Request};
pub use maps::flows::Flows;
pub use options::{Driver, Interfaces, KernelOptions};
pub use requirements::{missing as missing_requirement, version as kernel_version};
pub use shortfall::Shortfall;
pub use store::FlowStore;

/// Timeout for a reply from the control thread, which may be busy filling the maps.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// Timeout for a fresh status. It is short, because the previous status can be returned instead.
const STATUS_LIMIT: Duration = Duration::from_millis(50);

/// A handle to this node's kernel data plane. Cloning is cheap.
#[derive(Clone)]
pub struct KernelPlane(Arc<Inner>);

struct Inner {
    inbox: Arc<Inbox>,
    store: FlowStore,
    applied: channel::Receiver<u64>,
    /// The latest status that the thread has built.
    status: Arc<Mutex<KernelStatus>>,
    vitals: Arc<Mutex<Vitals>>,
    turn: AttachTurn,
    /// Held while the flow table is listed, so that listings use one core at most.
    listing: Mutex<()>,
}

impl fmt::Debug for KernelPlane {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("KernelPlane")
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        // After a shutdown, this request is ignored.
        let (done, _) = oneshot::channel();
        self.inbox.ask(Request::Stop { keeps_serving: false, done });
    }
}

impl KernelPlane {
    /// Starts the control thread. No program is loaded until a virtual server needs it, and no pins are touched before
    /// the first [`apply`](Self::apply). [`status`](Self::status) reports what is missing.
    pub fn start(options: KernelOptions, runtime: &tokio::runtime::Handle) -> Self {
        let (inbox, store) = (Arc::new(Inbox::default()), FlowStore::default());
        let (applied, receiver) = channel::channel(0);
        let status = Arc::default();
        let (vitals, turn) = (Arc::default(), AttachTurn::default());
        let outputs = Outputs {
            store: store.clone(),
            applied,
            status: Arc::clone(&status),
            vitals: Arc::clone(&vitals),
            turn: turn.clone(),
        };
        let engine = Engine::new(options, Arc::clone(&inbox), outputs, runtime.clone());
        let thread = std::thread::Builder::new().name("l4-kernel".to_owned());
        if let Err(error) = thread.spawn(move || engine.run()) {
            tracing::error!(%error, "kernel forwarding is unavailable: cannot start its thread");
        }
        Self(Arc::new(Inner {
            inbox,
            store,
            applied: receiver,
            status,
            vitals,
            turn,
            listing: Mutex::default(),
        }))
    }

    /// Queues a configuration with its pools, and returns immediately. Call it also when only the pools have changed.
    pub fn apply(&self, snapshot: Arc<Snapshot>, pools: PoolMap) {
        self.0.inbox.apply(snapshot, pools);
    }

    /// Keeps these UDP sessions with the user-space workers that own them, even if a virtual server in a kernel mode
    /// has their destination address. This takes effect with the next [`apply`](Self::apply).
    pub fn leave_to_workers(&self, clients: Vec<FiveTuple>) {
        self.0.inbox.leave_to_workers(clients);
    }

    /// Requests an immediate update of the maps because a member came up or went down. Does not block.
    pub fn look_at_members(&self) {
        self.0.inbox.ask(Request::Poll);
    }

    /// The index of the configuration that has been applied, as far as this machine supports it.
    pub fn applied(&self) -> channel::Receiver<u64> {
        self.0.applied.clone()
    }

    /// The state of the data plane, including what is missing. If the thread is busy, this returns the previous status.
    pub fn status(&self) -> KernelStatus {
        // If the reply is late, the next call returns that status.
        let _is_new = self.ask(STATUS_LIMIT, Request::Status);
        self.0.status.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether the XDP program is loaded, which it can be without any virtual server.
    pub fn is_loaded(&self) -> bool {
        self.0.vitals.lock().unwrap_or_else(PoisonError::into_inner).is_loaded
    }

    /// Why another node should own the floating addresses. Returns at once.
    pub fn fault(&self) -> Option<String> {
        self.0.vitals.lock().unwrap_or_else(PoisonError::into_inner).fault.clone()
    }

    /// The virtual server that suffers most from not being forwarded in the kernel, if any. Returns at once.
    pub fn shortfall(&self) -> Option<Shortfall> {
        self.0.vitals.lock().unwrap_or_else(PoisonError::into_inner).shortfall.clone()
    }

    /// The names of the pools in the kernel that this node has no route to. Returns at once.
    pub fn unrouted_pools(&self) -> Arc<HashSet<String>> {
        Arc::clone(&self.0.vitals.lock().unwrap_or_else(PoisonError::into_inner).unrouted_pools)
    }

    /// This node's turn to make changes that reset its NICs.
    pub fn attach_turn(&self) -> &AttachTurn {
        &self.0.turn
    }

    /// Up to `filter.limit` matching connections, and how many match in total. Reads the whole flow table; blocks.
    ///
    /// # Errors
    /// Fails if the flow table cannot be read.
    pub fn connections(&self, filter: &ConnectionFilter) -> Result<(Vec<Connection>, u64), String> {
        let _one_at_a_time = self.0.listing.lock().unwrap_or_else(PoisonError::into_inner);
        let listing = self.ask(ANSWER_LIMIT, Request::Connections);
        let Some(listing) = listing.unwrap_or_else(|| Err(BUSY.to_owned()))? else {
            return Ok((Vec::new(), 0));
        };
        listing.read(filter).map_err(|error| format!("reading the flow table failed: {error}"))
    }

    /// What would happen to a packet with this 5-tuple, either as a first packet or as part of an existing flow. This
    /// does a dry run of the loaded XDP program, and blocks.
    ///
    /// # Errors
    /// Fails if the XDP program cannot be queried.
    pub fn explain(&self, tuple: &FiveTuple) -> Result<PacketVerdict, String> {
        let answer = self.ask(ANSWER_LIMIT, |reply| Request::Explain(*tuple, reply));
        answer.unwrap_or_else(|| Err(BUSY.to_owned()))
    }

    /// Captures one in `of` packets of a virtual server, until the receiver is dropped. Only one capture runs at a
    /// time.
    ///
    /// # Errors
    /// Fails if the capture cannot start.
    pub fn sample(
        &self,
        virtual_server_uid: &str,
        of: u32,
    ) -> Result<mpsc::Receiver<PacketSample>, String> {
        let uid = virtual_server_uid.to_owned();
        let answer = self.ask(ANSWER_LIMIT, |reply| Request::Sample { uid, of, reply });
        answer.unwrap_or_else(|| Err(BUSY.to_owned()))
    }

    /// A handle to the XDP program's flow table.
    pub fn flows(&self) -> FlowStore {
        self.0.store.clone()
    }

    /// Stops writing to the maps, so that another process may take over. The XDP program keeps forwarding with their
    /// current contents. A configuration that arrives in the meantime is applied after [`go_on`](Self::go_on).
    pub async fn rest(&self) {
        let (done, rests) = oneshot::channel();
        self.0.inbox.ask(Request::Pause(done));
        // An error means that the thread has ended.
        let _ended = rests.await;
    }

    /// Takes the maps back in their current state after [`rest`](Self::rest), and writes what has changed since.
    pub fn go_on(&self) {
        self.0.inbox.ask(Request::Resume);
    }

    /// Stops the data plane. With `keeps_serving`, a pinned XDP program keeps running for the next process to take
    /// over.
    pub async fn shutdown(&self, keeps_serving: bool) {
        let (done, ended) = oneshot::channel();
        self.0.inbox.ask(Request::Stop { keeps_serving, done });
        // An error means that the thread had ended.
        let _ended = ended.await;
    }

    /// Sends a request to the thread and waits for the reply. Returns `None` if none arrives in time.
    fn ask<T>(&self, limit: Duration, request: impl FnOnce(SyncSender<T>) -> Request) -> Option<T> {
        let (reply, answer) = sync_channel(1);
        self.0.inbox.ask(request(reply));
        answer.recv_timeout(limit).ok()
    }
}

const BUSY: &str = "the kernel data plane is busy; try again in a few seconds";

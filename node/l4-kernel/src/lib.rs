//! Layer 4 in the kernel: loads the eBPF program, fills its maps, hears from it.
//!
//! ```text
//! snapshot, pools ─► image (pure): what the maps should hold ─► changes, in order ─► maps
//!                                                                                     │ read by the program
//! status, explain, sample ◄── counts, events ◄────────────────────────────────────────┘
//! ```
//!
//! Invariant: whatever the kernel refuses, the node goes on: the status says what is missing and what to do.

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
mod rights;
mod signals;
mod store;
mod tally;
mod upkeep;
mod vlan;
mod watch;
mod ways;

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
use engine::{Engine, Vitals, WaysOut};
pub use gate::{ActiveBans, Defenses};
use inbox::{Inbox, Question};
pub use maps::flows::Flows;
pub use options::{Driver, Interfaces, KernelOptions};
pub use store::FlowStore;

/// Longest wait for an answer of the plane's thread, which may be filling the kernel's tables.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// The same for the status, of which there is one from before.
const STATUS_LIMIT: Duration = Duration::from_millis(50);

/// Layer 4 in the kernel of this node. Cloning is cheap.
#[derive(Clone)]
pub struct KernelPlane(Arc<Inner>);

struct Inner {
    inbox: Arc<Inbox>,
    store: FlowStore,
    applied: channel::Receiver<u64>,
    /// As the thread has put it together last.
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
        // Where it was shut down, nobody hears it.
        let (done, _) = oneshot::channel();
        self.inbox.ask(Question::Stop { keeps_serving: false, done });
    }
}

impl KernelPlane {
    /// Starts it. No program is loaded before a virtual server needs it, and nothing pinned is touched before the first
    /// [`apply`](Self::apply). What is missing is told by [`status`](Self::status).
    pub fn start(options: KernelOptions, runtime: &tokio::runtime::Handle) -> Self {
        let (inbox, store) = (Arc::new(Inbox::default()), FlowStore::default());
        let (applied, receiver) = channel::channel(0);
        let status = Arc::default();
        let (vitals, turn) = (Arc::default(), AttachTurn::default());
        let ways_out = WaysOut {
            store: store.clone(),
            applied,
            status: Arc::clone(&status),
            vitals: Arc::clone(&vitals),
            turn: turn.clone(),
        };
        let engine = Engine::new(options, Arc::clone(&inbox), ways_out, runtime.clone());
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

    /// Has a configuration carried out, with pools that belong to it; also where only pools changed. Returns at once.
    pub fn apply(&self, snapshot: Arc<Snapshot>, pools: PoolMap) {
        self.0.inbox.apply(snapshot, pools);
    }

    /// Has the datagrams of these clients left to the workers that have their sessions, from the next
    /// [`apply`](Self::apply) on, where a virtual server of the kernel has the address that they go to.
    pub fn leave_to_workers(&self, clients: Vec<FiveTuple>) {
        self.0.inbox.leave_to_workers(clients);
    }

    /// Has the kernel know at once that a member came up or went down. Returns at once.
    pub fn look_at_members(&self) {
        self.0.inbox.ask(Question::Look);
    }

    /// The index of the configuration that is carried out, as far as this machine can.
    pub fn applied(&self) -> channel::Receiver<u64> {
        self.0.applied.clone()
    }

    /// What the kernel does, and what is missing; as it was a moment ago, where the thread has more to do.
    pub fn status(&self) -> KernelStatus {
        // Where it does not come in time, it is there the next time.
        let _is_new = self.ask(STATUS_LIMIT, Question::Status);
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

    /// This node's turn to make changes that reset its NICs.
    pub fn attach_turn(&self) -> &AttachTurn {
        &self.0.turn
    }

    /// Up to `filter.limit` matching connections, and how many match in total. Reads the whole flow table; blocks.
    ///
    /// # Errors
    /// Why the table can't be read.
    pub fn connections(&self, filter: &ConnectionFilter) -> Result<(Vec<Connection>, u64), String> {
        let _one_at_a_time = self.0.listing.lock().unwrap_or_else(PoisonError::into_inner);
        let listing = self.ask(ANSWER_LIMIT, Question::Connections);
        let Some(listing) = listing.unwrap_or_else(|| Err(BUSY.to_owned()))? else {
            return Ok((Vec::new(), 0));
        };
        listing.read(filter).map_err(|error| format!("reading the flow table failed: {error}"))
    }

    /// What would become of the first packet with that protocol, these addresses and ports, or of one of a flow that
    /// is known. Asks the program that runs; blocks.
    ///
    /// # Errors
    /// Why it can't be asked.
    pub fn explain(&self, tuple: &FiveTuple) -> Result<PacketVerdict, String> {
        let answer = self.ask(ANSWER_LIMIT, |reply| Question::Explain(*tuple, reply));
        answer.unwrap_or_else(|| Err(BUSY.to_owned()))
    }

    /// Copies one of `of` packets of a virtual server, until the receiver is dropped. One virtual server at a time.
    ///
    /// # Errors
    /// Why there are none.
    pub fn sample(
        &self,
        virtual_server_uid: &str,
        of: u32,
    ) -> Result<mpsc::Receiver<PacketSample>, String> {
        let uid = virtual_server_uid.to_owned();
        let answer = self.ask(ANSWER_LIMIT, |reply| Question::Sample { uid, of, reply });
        answer.unwrap_or_else(|| Err(BUSY.to_owned()))
    }

    /// The flows that the program remembers.
    pub fn flows(&self) -> FlowStore {
        self.0.store.clone()
    }

    /// Stops writing into the maps; the program goes on with what it has. Another process may take it over from then
    /// on. What is applied meanwhile is carried out after [`go_on`](Self::go_on).
    pub async fn rest(&self) {
        let (done, rests) = oneshot::channel();
        self.0.inbox.ask(Question::Rest(done));
        // An error means that the thread has ended.
        let _ended = rests.await;
    }

    /// Takes the maps back after [`rest`](Self::rest), as they are by now, and writes what has changed since.
    pub fn go_on(&self) {
        self.0.inbox.ask(Question::GoOn);
    }

    /// Ends it. `keeps_serving`: the program stays where it is pinned, for the next process to take over.
    pub async fn shutdown(&self, keeps_serving: bool) {
        let (done, ended) = oneshot::channel();
        self.0.inbox.ask(Question::Stop { keeps_serving, done });
        // An error means that the thread had ended.
        let _ended = ended.await;
    }

    /// Asks the thread; none where it does not answer in time.
    fn ask<T>(
        &self,
        limit: Duration,
        question: impl FnOnce(SyncSender<T>) -> Question,
    ) -> Option<T> {
        let (reply, answer) = sync_channel(1);
        self.0.inbox.ask(question(reply));
        answer.recv_timeout(limit).ok()
    }
}

const BUSY: &str = "the kernel data plane is busy; try again in a few seconds";

//! The control thread of the kernel data plane. It handles requests, and keeps the XDP program loaded while a virtual
//! server needs it.
//!
//! ```text
//!           a virtual server needs it             none does, and all flows have ended
//!   Idle ───────────────────────────► Working ──────────────────────────────────────────► Idle
//!                                      │   ▲
//!                                pause ▼   │ resume
//!                                     Paused: another process may take over
//! ```
//! A native XDP program stays attached without virtual servers, because detaching it resets the NIC.
//!
//! Invariant: every failure is reported in the status and retried. The thread keeps running.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use ballast_balance::PoolMap;
use ballast_model::packets::{FiveTuple, PacketSample};
use ballast_model::status::KernelStatus;
use ballast_model::{Message, Snapshot, message};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};

use crate::attach::turn::AttachTurn;
use crate::events::Consumers;
use crate::forwarding::{ApplyContext, Forwarding, LoadError, is_wanted, sweep, unserved};
use crate::inbox::{Inbox, Pending, Request, Sampled};
use crate::options::{Interfaces, KernelOptions};
use crate::pins;
use crate::shortfall::Shortfall;
use crate::store::FlowStore;

/// Interval between attempts to load the XDP program.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Interval between attempts while another process is about to release the XDP program.
const TAKEOVER_INTERVAL: Duration = Duration::from_millis(20);
/// Capacity of the queue of captured packets.
const SAMPLE_MAX_COUNT: usize = 1_024;

/// The status is cached for at least this interval, and for at least `STATUS_SHARE` times as long as it took to build.
const STATUS_INTERVAL: Duration = Duration::from_millis(200);
const STATUS_SHARE: u32 = 20;

/// The state that the thread publishes to other threads.
pub(crate) struct Outputs {
    pub(crate) store: FlowStore,
    pub(crate) applied: watch::Sender<u64>,
    pub(crate) status: Arc<Mutex<KernelStatus>>,
    pub(crate) vitals: Arc<Mutex<Vitals>>,
    pub(crate) turn: AttachTurn,
}

/// State that is read too often to request it from the thread.
#[derive(Debug, Default)]
pub(crate) struct Vitals {
    pub(crate) is_loaded: bool,
    /// Why another node should own the floating addresses.
    pub(crate) fault: Option<String>,
    pub(crate) shortfall: Option<Shortfall>,
    pub(crate) unrouted_pools: Arc<HashSet<String>>,
}

/// The state of the control thread.
pub(crate) struct Engine {
    options: KernelOptions,
    inbox: Arc<Inbox>,
    store: FlowStore,
    applied: watch::Sender<u64>,
    status: Arc<Mutex<KernelStatus>>,
    vitals: Arc<Mutex<Vitals>>,
    turn: AttachTurn,
    /// When the cached status expires.
    status_until: Option<Instant>,
    samples: Arc<Mutex<Option<mpsc::Sender<PacketSample>>>>,
    runtime: Handle,
    configuration: Option<(Arc<Snapshot>, PoolMap)>,
    state: State,
    /// The UDP sessions of user-space workers, held until a program is loaded.
    local: Vec<FiveTuple>,
    /// Whether the pins of a killed process have been cleaned up.
    has_swept: bool,
}

enum State {
    Idle,
    Working(Box<Forwarding>),
    /// Loading failed. Holds the reason and the time of the next attempt.
    Failed(LoadError, Instant),
    /// Another process may take over. A program that is not pinned is kept here.
    Paused(Option<Box<Forwarding>>),
}

impl Engine {
    pub(crate) fn new(
        options: KernelOptions,
        inbox: Arc<Inbox>,
        Outputs { store, applied, status, vitals, turn }: Outputs,
        runtime: Handle,
    ) -> Self {
        Self {
            options,
            inbox,
            store,
            applied,
            status,
            vitals,
            turn,
            status_until: None,
            samples: Arc::default(),
            runtime,
            configuration: None,
            state: State::Idle,
            local: Vec::new(),
            has_swept: false,
        }
    }

    /// Runs until it receives a stop request.
    pub(crate) fn run(mut self) {
        let mut next = None;
        loop {
            let wait = next.map(|next: Instant| next.saturating_duration_since(Instant::now()));
            let Pending { configuration, local, neighbours, requests, .. } = self.inbox.take(wait);
            self.local.extend(local);
            if let Some(configuration) = configuration {
                self.configuration = Some(configuration);
                self.follow();
            }
            if let State::Working(forwarding) = &mut self.state {
                forwarding.seek_neighbours(neighbours);
            }
            for request in requests {
                if self.answer(request) {
                    return;
                }
            }
            next = self.tick();
            self.publish_vitals();
        }
    }

    fn publish_vitals(&self) {
        let vitals = if let State::Working(forwarding) = &self.state {
            let shortfall = forwarding.shortfall.clone();
            let unrouted_pools = Arc::clone(&forwarding.unrouted_pools);
            Vitals { is_loaded: true, fault: forwarding.fault(), shortfall, unrouted_pools }
        } else {
            self.turn.release();
            Vitals { shortfall: self.shortfall_without_program(), ..Vitals::default() }
        };
        *self.vitals.lock().unwrap_or_else(PoisonError::into_inner) = vitals;
    }

    fn shortfall_without_program(&self) -> Option<Shortfall> {
        let State::Failed(LoadError { why, is_transient: false }, _) = &self.state else {
            return None;
        };
        Shortfall::without_program(&self.configuration.as_ref()?.0, why)
    }

    /// Whether the XDP program is to run even without virtual servers.
    fn stays_attached(&self) -> bool {
        let KernelOptions { interfaces, attach_at_start, pin_dir, .. } = &self.options;
        *interfaces != Interfaces::Off
            && (*attach_at_start || pin_dir.as_deref().is_some_and(pins::has_native))
    }

    fn is_starting(&self) -> bool {
        !self.options.is_successor && *self.applied.borrow() == 0
    }

    /// Applies the configuration, as far as this machine supports it.
    fn follow(&mut self) {
        let Some((snapshot, pools)) = self.configuration.clone() else { return };
        self.status_until = None;
        let (is_wanted, is_starting) = (is_wanted(&snapshot), self.is_starting());
        let is_needed = || is_wanted || self.stays_attached();
        match &self.state {
            // The configuration is applied on resume.
            State::Paused(_) => return,
            // Wait for the retry time: an immediate attempt would fail again.
            State::Failed(_, again) if is_needed() && *again > Instant::now() => {}
            State::Idle | State::Failed(..) if is_needed() => self.load(&snapshot, &pools),
            State::Idle | State::Failed(..) => self.stay_idle(),
            State::Working(_) => {}
        }
        if let State::Working(forwarding) = &mut self.state {
            let context = ApplyContext {
                options: &self.options,
                snapshot: &snapshot,
                pools: &pools,
                store: &self.store,
                turn: &self.turn,
                is_starting,
            };
            forwarding.follow(context, &std::mem::take(&mut self.local));
        } else {
            self.store.note_names(None, is_wanted);
        }
        self.publish_applied(snapshot.index);
    }

    /// Publishes the index of the applied configuration, once the XDP program serves it.
    fn publish_applied(&self, index: u64) {
        if matches!(&self.state, State::Working(forwarding) if !forwarding.is_ready()) {
            return;
        }
        // A node that learns of its shortfall only after this could take a traffic group in between.
        self.publish_vitals();
        self.applied.send_if_modified(|applied| std::mem::replace(applied, index) != index);
    }

    /// Stays idle because nothing needs the XDP program, and removes any pins that a killed process left behind.
    fn stay_idle(&mut self) {
        self.state = State::Idle;
        self.local.clear();
        self.sweep();
    }

    /// Removes the XDP program of an earlier process, which would keep forwarding with its last configuration.
    fn sweep(&mut self) {
        self.has_swept = self.has_swept || self.options.pin_dir.as_deref().is_none_or(sweep);
    }

    fn load(&mut self, snapshot: &Snapshot, pools: &PoolMap) {
        if self.options.interfaces == Interfaces::Off {
            self.sweep();
            let why = message!(
                "kernel.disabled",
                "kernel modes are disabled in node.toml (kernel.interfaces)"
            );
            let error = LoadError { why, is_transient: false };
            self.state = State::Failed(error, Instant::now() + RETRY_INTERVAL);
            return;
        }
        self.has_swept = true;
        let consumers = Consumers {
            flows: self.store.clone(),
            inbox: Arc::clone(&self.inbox),
            samples: Arc::clone(&self.samples),
        };
        let context = ApplyContext {
            options: &self.options,
            snapshot,
            pools,
            store: &self.store,
            turn: &self.turn,
            is_starting: self.is_starting(),
        };
        match Forwarding::load(context, consumers, &self.runtime) {
            Ok(forwarding) => self.state = State::Working(Box::new(forwarding)),
            Err(refusal) => self.fail(refusal),
        }
    }

    /// Records the failure and schedules a retry.
    fn fail(&mut self, error: LoadError) {
        let is_known = matches!(&self.state, State::Failed(known, _) if known.why == error.why);
        if !is_known {
            tracing::warn!("kernel forwarding is unavailable: {}", error.why);
        }
        let wait = if error.is_transient { TAKEOVER_INTERVAL } else { RETRY_INTERVAL };
        self.state = State::Failed(error, Instant::now() + wait);
    }

    /// Runs the periodic work that is due, and returns the next deadline, if any.
    fn tick(&mut self) -> Option<Instant> {
        let (snapshot, pools) = self.configuration.clone()?;
        if let State::Failed(_, again) = &self.state {
            if *again > Instant::now() {
                return Some(*again);
            }
            if self.options.interfaces == Interfaces::Off && self.has_swept {
                return None;
            }
            self.follow();
        }
        let is_starting = self.is_starting();
        let State::Working(forwarding) = &mut self.state else { return self.retries_at() };
        let context = ApplyContext {
            options: &self.options,
            snapshot: &snapshot,
            pools: &pools,
            store: &self.store,
            turn: &self.turn,
            is_starting,
        };
        let next = match forwarding.tick(context) {
            Ok(next) => next,
            Err(why) => {
                self.give_up(why);
                self.publish_applied(snapshot.index);
                return self.retries_at();
            }
        };
        let stays_attached = forwarding.stays_attached(context);
        self.end_samples();
        self.publish_applied(snapshot.index);
        if let State::Working(forwarding) = &mut self.state
            && forwarding.image.is_empty()
            && !stays_attached
        {
            tracing::info!("no virtual server uses a kernel mode; unloading the XDP program");
            self.store.set_maps(None);
            if let State::Working(forwarding) = std::mem::replace(&mut self.state, State::Idle) {
                forwarding.end(false);
            }
            self.store.note_names(None, false);
            return None;
        }
        Some(next)
    }

    /// Handles the kernel's rejection of a tail call program. The previous process's program, if any, stays attached.
    fn give_up(&mut self, why: String) {
        self.store.set_maps(None);
        if let State::Working(forwarding) = std::mem::replace(&mut self.state, State::Idle) {
            forwarding.give_up();
        }
        let is_wanted = self.configuration.as_ref().is_some_and(|(it, _)| is_wanted(it));
        self.store.note_names(None, is_wanted);
        self.fail(why.into());
    }

    fn retries_at(&self) -> Option<Instant> {
        match &self.state {
            State::Failed(_, again) => Some(*again),
            _ => None,
        }
    }

    /// Handles a request, and returns whether the thread must exit.
    fn answer(&mut self, request: Request) -> bool {
        match request {
            // Send errors are ignored, because they mean that the caller has timed out.
            Request::Status(reply) => {
                self.renew_status();
                let _given_up = reply.try_send(());
            }
            Request::Explain(tuple, reply) => {
                let answer = match &mut self.state {
                    State::Working(forwarding) => forwarding.explain(&tuple),
                    _ => Err(self.why_not().text),
                };
                let _given_up = reply.try_send(answer);
            }
            Request::Sample { uid, of, reply } => {
                let _given_up = reply.try_send(self.sample(&uid, of));
            }
            Request::Connections(reply) => {
                let listing = match &self.state {
                    State::Working(forwarding) => {
                        Ok(self.configuration.as_ref().map(|(_, pools)| forwarding.listing(pools)))
                    }
                    State::Idle | State::Failed(..) => Ok(None),
                    State::Paused(_) => Err(self.why_not().text),
                };
                let _given_up = reply.try_send(listing);
            }
            Request::Poll => {
                if let State::Working(forwarding) = &mut self.state {
                    forwarding.poll_now();
                }
            }
            Request::Pause(done) => {
                self.pause();
                let _given_up = done.send(());
            }
            Request::Resume => {
                // An upgrade that fails early resumes without a pause.
                if let State::Paused(kept) = &mut self.state {
                    let kept = kept.take();
                    self.state = State::Idle;
                    if let Some(forwarding) = kept {
                        self.store.set_maps(Some(Arc::clone(&forwarding.maps)));
                        self.state = State::Working(forwarding);
                    }
                    self.follow();
                }
            }
            Request::Stop { keeps_serving, done } => {
                self.stop(keeps_serving);
                let _given_up = done.send(());
                return true;
            }
        }
        false
    }

    /// Releases the XDP program for another process. The pinned maps are read again on resume.
    fn pause(&mut self) {
        self.store.set_maps(None);
        self.state = match std::mem::replace(&mut self.state, State::Idle) {
            State::Working(forwarding) if forwarding.is_pinned() => {
                forwarding.end(true);
                State::Paused(None)
            }
            State::Working(forwarding) => State::Paused(Some(forwarding)),
            State::Paused(kept) => State::Paused(kept),
            State::Idle | State::Failed(..) => State::Paused(None),
        };
    }

    fn stop(&mut self, keeps_serving: bool) {
        self.store.set_maps(None);
        match std::mem::replace(&mut self.state, State::Idle) {
            State::Working(forwarding) => forwarding.end(keeps_serving),
            State::Paused(Some(forwarding)) => forwarding.end(true),
            // This process holds no program. Another process may have taken it over.
            State::Paused(None) | State::Idle | State::Failed(..) => {}
        }
    }

    /// Rebuilds the status, unless the cached one is still fresh.
    fn renew_status(&mut self) {
        let now = Instant::now();
        if self.status_until.is_some_and(|until| now < until) {
            return;
        }
        let status = self.status();
        *self.status.lock().unwrap_or_else(PoisonError::into_inner) = status;
        self.status_until = Some(now + STATUS_INTERVAL.max(now.elapsed() * STATUS_SHARE));
    }

    fn status(&mut self) -> KernelStatus {
        let Some((snapshot, _)) = self.configuration.clone() else {
            return KernelStatus::default();
        };
        if let State::Working(forwarding) = &mut self.state {
            return forwarding.status(&snapshot);
        }
        let why = match self.state {
            State::Idle => message!("kernel.not_loaded", "the XDP program is not loaded yet"),
            _ => self.why_not(),
        };
        KernelStatus {
            virtual_servers: unserved(&snapshot, &why),
            problem: is_wanted(&snapshot).then_some(why.text),
            ..KernelStatus::default()
        }
    }

    fn why_not(&self) -> Message {
        match &self.state {
            State::Failed(error, _) => error.why.clone(),
            State::Paused(_) => {
                message!("kernel.handing_over", "another process on this node is taking over")
            }
            State::Idle | State::Working(_) => {
                message!("kernel.not_needed", "no virtual server uses a kernel mode")
            }
        }
    }

    fn sample(&mut self, uid: &str, of: u32) -> Sampled {
        let why_not = self.why_not().text;
        let State::Working(forwarding) = &mut self.state else { return Err(why_not) };
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        if samples.as_ref().is_some_and(|samples| !samples.is_closed()) {
            return Err(
                "another packet capture is in progress; only one can run at a time".to_owned()
            );
        }
        forwarding.sample(Some(uid), of)?;
        let (sender, receiver) = mpsc::channel(SAMPLE_MAX_COUNT);
        *samples = Some(sender);
        Ok(receiver)
    }

    /// Stops the packet capture once its receiver is dropped.
    fn end_samples(&mut self) {
        let State::Working(forwarding) = &mut self.state else { return };
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        let is_over = samples.as_ref().is_none_or(mpsc::Sender::is_closed);
        if is_over && forwarding.is_sampling() {
            *samples = None;
            if let Err(error) = forwarding.sample(None, 1) {
                tracing::debug!(error, "cannot stop packet sampling after the capture ended");
            }
        }
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        self.inbox.close();
    }
}

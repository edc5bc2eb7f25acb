//! Runs BFD sessions on a thread of their own, so that a busy control runtime cannot delay a packet.

use std::io;
use std::time::Duration;

use ballast_model::BfdSettings;
use ballast_model::bgp::BfdState;
use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Handle};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until};

use super::socket::{self, BfdSockets};
use super::{End, PeerSettings};
use crate::bfd::Session;

/// How long a session that was handed over keeps transmitting here.
const OVERLAP: Duration = Duration::from_secs(2);
/// How often a session that is down checks its source address, or tries again to open its sockets.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Datagrams that are read before the timers get a turn.
const READ_MAX_COUNT: usize = 64;

/// A BFD session without its sockets.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Saved {
    settings: BfdSettings,
    session: Session,
    /// RFC 5881 §4: it must not change during a session.
    source_port: Option<u16>,
}

impl Saved {
    pub(super) fn new(settings: BfdSettings) -> Self {
        Self { settings, session: Session::new(settings, rand::random()), source_port: None }
    }
}

/// The thread, which starts with the first session and ends when this is dropped.
pub(super) struct Thread {
    prioritize: fn(),
    running: Option<(Handle, oneshot::Sender<()>)>,
}

/// A running BFD session.
pub(super) struct Detector {
    settings: watch::Sender<BfdSettings>,
    state: watch::Receiver<BfdState>,
    end: oneshot::Sender<(End, oneshot::Sender<Saved>)>,
}

struct Task {
    peer: PeerSettings,
    saved: Saved,
    sockets: Option<BfdSockets>,
    started: Instant,
    state: watch::Sender<BfdState>,
    failures: watch::Sender<u64>,
    has_warned: bool,
}

impl Thread {
    pub(super) fn new(prioritize: fn()) -> Self {
        Self { prioritize, running: None }
    }

    /// Starts a session, which increments `failures` whenever it fails.
    pub(super) fn start(
        &mut self,
        peer: &PeerSettings,
        mut saved: Saved,
        failures: &watch::Sender<u64>,
    ) -> Option<Detector> {
        let runtime = self
            .runtime()
            .inspect_err(|error| tracing::error!(%error, "cannot start the BFD thread"))
            .ok()?;
        let (settings, (publish, state)) =
            (watch::Sender::new(saved.settings), watch::channel(saved.session.state()));
        let (end, ended) = oneshot::channel();
        saved.session.resume(0);
        let task = Task {
            peer: peer.clone(),
            saved,
            sockets: None,
            started: Instant::now(),
            state: publish,
            failures: failures.clone(),
            has_warned: false,
        };
        runtime.spawn(task.run(settings.subscribe(), ended));
        Some(Detector { settings, state, end })
    }

    fn runtime(&mut self) -> io::Result<Handle> {
        if let Some((handle, _)) = &self.running {
            return Ok(handle.clone());
        }
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let (handle, prioritize, (stop, stopped)) =
            (runtime.handle().clone(), self.prioritize, oneshot::channel::<()>());
        std::thread::Builder::new().name("bfd".to_owned()).spawn(move || {
            prioritize();
            runtime.block_on(async {
                let _dropped = stopped.await;
                sleep(OVERLAP).await;
            });
        })?;
        self.running = Some((handle.clone(), stop));
        Ok(handle)
    }
}

impl Detector {
    pub(super) fn state(&self) -> BfdState {
        *self.state.borrow()
    }

    /// Changes the timers. Returns false if the settings need a new session.
    pub(super) fn configure(&self, settings: BfdSettings) -> bool {
        self.settings.borrow().multihop == settings.multihop && self.settings.send(settings).is_ok()
    }

    pub(super) async fn finish(self, end: End) -> Option<Saved> {
        let (reply, saved) = oneshot::channel();
        self.end.send((end, reply)).ok()?;
        saved.await.ok()
    }
}

impl Task {
    async fn run(
        mut self,
        mut settings: watch::Receiver<BfdSettings>,
        mut end: oneshot::Receiver<(End, oneshot::Sender<Saved>)>,
    ) {
        let mut check_at = Instant::now();
        let ended = loop {
            if check_at <= Instant::now() {
                check_at = Instant::now() + CHECK_INTERVAL;
                self.open_sockets();
            }
            self.step();
            let readable = async {
                match &self.sockets {
                    Some(sockets) => sockets.readable().await,
                    None => std::future::pending().await,
                }
            };
            // Cancel-safe: all branches only wait.
            tokio::select! {
                ended = &mut end => break ended,
                Ok(()) = settings.changed() => {
                    self.saved.settings = *settings.borrow();
                    self.saved.session.configure(self.saved.settings);
                }
                () = readable => {}
                () = sleep_until(self.next_poll().min(check_at)) => {}
            }
        };
        let Ok((end, reply)) = ended else { return };
        if end == End::ShutDown {
            self.saved.session.shut_down();
            self.transmit();
        }
        self.sockets.iter_mut().for_each(BfdSockets::stop_receiving);
        // An error means that nobody waits any more.
        let _unwanted = reply.send(self.saved.clone());
        if end == End::HandOver && self.saved.session.state() == BfdState::Up {
            self.overlap().await;
        }
    }

    /// Keeps the router's detection timer from expiring while the next process takes over.
    async fn overlap(&mut self) {
        let until = Instant::now() + OVERLAP;
        while Instant::now() < until {
            self.saved.session.resume(self.now_us());
            self.transmit();
            sleep_until(self.next_poll().min(until)).await;
        }
    }

    fn open_sockets(&mut self) {
        if self.sockets.is_some() && self.saved.session.state() == BfdState::Up {
            return;
        }
        let opened = socket::source_address(&self.peer).and_then(|source| {
            if self.sockets.as_ref().is_none_or(|it| it.source.ip() != source) {
                let (router, multihop) = (self.peer.address.ip(), self.saved.settings.multihop);
                let sockets = BfdSockets::open(source, self.saved.source_port, router, multihop)?;
                (self.saved.source_port, self.sockets) =
                    (Some(sockets.source.port()), Some(sockets));
            }
            Ok(())
        });
        if let Err(error) = &opened
            && !self.has_warned
        {
            tracing::warn!(router = %self.peer.address.ip(), %error, "cannot open the BFD sockets");
        }
        self.has_warned = opened.is_err();
    }

    fn step(&mut self) {
        let (now_us, failure_count) = (self.now_us(), self.saved.session.failure_count());
        let mut buffer = [0; 256];
        // Reading comes first, so that a stall of this thread does not look like a failure of the router.
        for _ in 0..READ_MAX_COUNT {
            let Some(Ok(length)) = self.sockets.as_ref().map(|it| it.receive(&mut buffer)) else {
                break;
            };
            if let Err(reason) = self.saved.session.receive(&buffer[..length], now_us) {
                tracing::debug!(router = %self.peer.address.ip(), ?reason, "discarded a BFD packet");
            }
        }
        self.transmit();
        self.state.send_replace(self.saved.session.state());
        if self.saved.session.failure_count() != failure_count {
            self.failures.send_modify(|count| *count += 1);
        }
    }

    fn transmit(&mut self) {
        let now_us = self.now_us();
        while let Some(packet) = self.saved.session.poll(now_us, rand::random()) {
            self.sockets.iter().for_each(|sockets| sockets.send(&packet.encode()));
        }
    }

    fn now_us(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    fn next_poll(&self) -> Instant {
        let due_us = self.saved.session.next_poll_us();
        due_us.map_or_else(
            || Instant::now() + CHECK_INTERVAL,
            |it| self.started + Duration::from_micros(it),
        )
    }
}

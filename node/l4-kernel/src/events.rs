//! What the program tells: flows that others have to know, members without a hardware address, copies of packets.
//!
//! Invariant: nothing waits here: whoever does not take an event in time loses it.

use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use aya::maps::{MapData, RingBuf};
use ballast_l4_packet::layout::{FlowEvent, NeighbourEvent, SampleEvent, event};
use ballast_model::packets::PacketSample;
use rustix::time::{ClockId, clock_gettime};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::inbox::Inbox;
use crate::maps::raw::value_of;
use crate::store::FlowStore;

/// Events that are taken before other tasks have their turn.
const EVENT_MAX_COUNT: usize = 1_024;

/// How often it is looked for flows, which wake nobody: a fraction of the time in which other nodes are told.
const FLOW_INTERVAL: Duration = Duration::from_millis(20);

/// Who gets what.
#[derive(Clone)]
pub(crate) struct Listeners {
    pub(crate) flows: FlowStore,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) samples: Arc<Mutex<Option<mpsc::Sender<PacketSample>>>>,
}

/// Reads events until the task is aborted.
pub(crate) fn listen(
    runtime: &Handle,
    events: RingBuf<MapData>,
    listeners: Listeners,
) -> io::Result<JoinHandle<()>> {
    let _entered = runtime.enter();
    let mut events = watch(events)?;
    Ok(runtime.spawn(async move {
        loop {
            let is_all = match timeout(FLOW_INTERVAL, events.readable_mut()).await {
                Ok(Ok(mut ready)) => {
                    let is_all = listeners.take_some(ready.get_inner_mut());
                    if is_all {
                        ready.clear_ready();
                    }
                    is_all
                }
                Ok(Err(_)) => return,
                Err(_) => listeners.take_some(events.get_mut()),
            };
            if !is_all {
                tokio::task::yield_now().await;
            }
        }
    }))
}

/// Has the runtime watch the ring buffer. Needs its context.
#[expect(unsafe_code, reason = "the runtime can't know that the descriptor stays open")]
fn watch(events: RingBuf<MapData>) -> io::Result<AsyncFd<RingBuf<MapData>>> {
    // SAFETY: the buffer owns its map's descriptor: it is open, and the same one, until the buffer is dropped, which the
    // AsyncFd does.
    let watched = unsafe { AsyncFd::register_with_interest(events, Interest::READABLE) };
    watched.map_err(io::Error::from)
}

impl Listeners {
    /// Passes events on; whether that was all.
    fn take_some(&self, events: &mut RingBuf<MapData>) -> bool {
        let mut is_all = false;
        for _ in 0..EVENT_MAX_COUNT {
            let Some(told) = events.next() else {
                is_all = true;
                break;
            };
            match value_of::<u32>(&told) {
                Some(event::FLOW) => self.flows.tell(value_of::<FlowEvent>(&told)),
                Some(event::NEIGHBOUR) => {
                    if let Some(NeighbourEvent { interface, address, .. }) = value_of(&told) {
                        self.inbox.seek_neighbour((interface, address.into()));
                    }
                }
                Some(event::SAMPLE) => {
                    value_of::<SampleEvent>(&told).iter().for_each(|told| self.sample(told));
                }
                // Of a program of another version, which is about to be replaced.
                _ => {}
            }
        }
        is_all
    }

    fn sample(&self, told: &SampleEvent) {
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        let copied = (told.copied as usize).min(told.bytes.len());
        let sample = PacketSample {
            at_us: wall_us(told.at_ns),
            length_bytes: told.length,
            bytes: told.bytes[..copied].to_vec(),
        };
        let sent = samples.as_ref().map(|samples| samples.try_send(sample));
        if let Some(Err(mpsc::error::TrySendError::Closed(_))) = sent {
            *samples = None;
        }
    }
}

/// The time of day of a moment that the program has counted from the machine's start, in µs.
fn wall_us(at_ns: u64) -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    let now_ns = now.tv_sec.cast_unsigned() * 1_000_000_000 + now.tv_nsec.cast_unsigned();
    let age_us = now_ns.saturating_sub(at_ns) / 1_000;
    let wall_us = u64::try_from(ballast_clock::since_epoch().as_micros()).unwrap_or(u64::MAX);
    wall_us.saturating_sub(age_us)
}

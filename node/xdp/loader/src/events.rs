//! Reads the XDP program's events: flows to sync, unresolved next hops and captured packets.
//!
//! Invariant: this task never blocks. A consumer that falls behind loses events.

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

/// Maximum number of events to process before yielding to other tasks.
const EVENT_MAX_COUNT: usize = 1_024;

/// Polling interval for flow events, which trigger no wakeup. It is a fraction of the flow sync interval.
const FLOW_INTERVAL: Duration = Duration::from_millis(20);

/// The consumer of each kind of event.
#[derive(Clone)]
pub(crate) struct Consumers {
    pub(crate) flows: FlowStore,
    pub(crate) inbox: Arc<Inbox>,
    pub(crate) samples: Arc<Mutex<Option<mpsc::Sender<PacketSample>>>>,
}

/// Reads events until the task is aborted.
pub(crate) fn listen(
    runtime: &Handle,
    events: RingBuf<MapData>,
    consumers: Consumers,
) -> io::Result<JoinHandle<()>> {
    let _entered = runtime.enter();
    let mut events = watch(events)?;
    Ok(runtime.spawn(async move {
        loop {
            let is_all = match timeout(FLOW_INTERVAL, events.readable_mut()).await {
                Ok(Ok(mut ready)) => {
                    let is_all = consumers.take_some(ready.get_inner_mut());
                    if is_all {
                        ready.clear_ready();
                    }
                    is_all
                }
                Ok(Err(_)) => return,
                Err(_) => consumers.take_some(events.get_mut()),
            };
            if !is_all {
                tokio::task::yield_now().await;
            }
        }
    }))
}

/// Registers the ring buffer with the runtime. Must be called within the runtime's context.
#[expect(unsafe_code, reason = "the runtime can't know that the descriptor stays open")]
fn watch(events: RingBuf<MapData>) -> io::Result<AsyncFd<RingBuf<MapData>>> {
    // SAFETY: the ring buffer owns its map's descriptor, which stays open and unchanged until the `AsyncFd` drops the
    // buffer.
    let watched = unsafe { AsyncFd::register_with_interest(events, Interest::READABLE) };
    watched.map_err(io::Error::from)
}

impl Consumers {
    /// Dispatches a batch of events, and returns whether the ring buffer is now empty.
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
                // The event is from another version of the XDP program, which is about to be replaced.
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

/// Converts a time since boot, in nanoseconds, to Unix time in microseconds.
fn wall_us(at_ns: u64) -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    let now_ns = now.tv_sec.cast_unsigned() * 1_000_000_000 + now.tv_nsec.cast_unsigned();
    let age_us = now_ns.saturating_sub(at_ns) / 1_000;
    let wall_us = u64::try_from(ballast_clock::since_epoch().as_micros()).unwrap_or(u64::MAX);
    wall_us.saturating_sub(age_us)
}

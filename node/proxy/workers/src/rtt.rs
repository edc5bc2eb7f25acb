//! Samples the round-trip times of TCP handshakes, for global load balancing.
//!
//! Invariant: while nobody collects, an accepted connection costs one load. A worker never waits for the lock.

use std::net::{IpAddr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

use crate::tcp_info::rtt_us;

/// Samples between two collections.
const SAMPLE_MAX_COUNT: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct RttSamples {
    has_room: AtomicBool,
    samples: Mutex<Vec<(IpAddr, u32)>>,
}

impl RttSamples {
    pub(crate) fn offer(&self, stream: &TcpStream, client: IpAddr) {
        if self.has_room.load(Relaxed)
            && let Some(rtt_us) = rtt_us(stream)
            && let Ok(mut samples) = self.samples.try_lock()
        {
            samples.push((client, rtt_us));
            self.has_room.store(samples.len() < SAMPLE_MAX_COUNT, Relaxed);
        }
    }

    pub(crate) fn collect(&self, wants_more: bool) -> Vec<(IpAddr, u32)> {
        let mut samples = self.samples.lock().unwrap_or_else(PoisonError::into_inner);
        self.has_room.store(wants_more, Relaxed);
        std::mem::take(&mut samples)
    }
}

//! The timings of a pool's latest attempts, which the learner and the digital twin read.
//!
//! Invariant: each worker writes only its own ring, without a lock. A row holds numbers only: no URL, header, address
//! or body can enter it.

use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicU64, fence};
use std::sync::{Arc, OnceLock};

use ballast_model::{Algorithm, PoolSpec};

use crate::member::Member;
use crate::padded::Padded;
use crate::pool::Pool;

/// Rows of a pool with `record_timings`, for all workers together.
pub const RECORDING_MAX_COUNT: usize = 131_072;
/// Rows per worker if only the learner reads them. It sees a sample of anything faster.
pub(crate) const LEARNING_MAX_COUNT: usize = 1_024;

/// One attempt to get a response from a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timing {
    /// When the member got the request, in µs since the Unix epoch.
    pub start_us: u64,
    /// Time to the first byte of the response, or to the failure, in µs.
    pub took_us: u32,
    /// Time from the first byte to the last, in µs. It is stored with 11 significant bits, as is `queued_us`.
    pub body_us: u32,
    /// Time in the pool's queue before `start_us`, in µs.
    pub queued_us: u32,
    /// The [`Member::id`].
    pub member: u32,
    /// The HTTP status, or one of the constants of this type.
    pub status: u16,
    /// How the member was selected.
    pub basis: Basis,
    /// Whether the request had an earlier attempt.
    pub is_retry: bool,
    /// Whether persistence selected the member.
    pub is_persistent: bool,
    /// Whether this is a TCP connection or UDP session instead of an HTTP request.
    pub is_stream: bool,
}

/// What the `adaptive` algorithm knew when it selected a member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Basis {
    /// The group that the request counts for. None for retries, persistent sessions and other algorithms.
    pub arm: Option<Arm>,
    /// Requests in flight to the member, including this one. 0 if unknown.
    pub load: u16,
}

/// The two groups of requests that the hold-out compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arm {
    /// Balanced by the learned weights.
    Adaptive = 1,
    /// Balanced by plain P2C.
    Holdout = 2,
}

impl Timing {
    /// The member closed the connection or timed out.
    pub const NO_RESPONSE: u16 = 1;
    /// There was no connection to the member.
    pub const UNREACHABLE: u16 = 2;
    /// The member responded with a gRPC status that means a server error.
    pub const CALL_FAILED: u16 = 3;
    /// The pool had no member for the request.
    pub const REJECTED: u16 = 4;
    /// The client left before the response.
    pub const ABANDONED: u16 = 5;
    /// A stream got its first response.
    pub const RESPONDED: u16 = 200;

    /// Whether the member or the pool failed the request.
    pub fn is_failure(&self) -> bool {
        matches!(self.status, Self::NO_RESPONSE..=Self::REJECTED | 429 | 500..)
    }

    /// When the first byte arrived or the attempt failed, in µs since the Unix epoch.
    pub fn end_us(&self) -> u64 {
        self.start_us + u64::from(self.took_us)
    }

    /// The compact form, in which rings and other nodes hold it.
    #[inline]
    pub fn to_words(&self) -> [u64; 3] {
        let flags = self.basis.arm.map_or(0, |arm| arm as u64)
            | u64::from(self.is_retry) << 2
            | u64::from(self.is_persistent) << 3
            | u64::from(self.is_stream) << 4;
        [
            self.start_us << 8 | flags,
            u64::from(self.took_us) << 32
                | u64::from(self.basis.load) << 16
                | u64::from(self.status),
            u64::from(self.member) << 32 | pack(self.queued_us) << 16 | pack(self.body_us),
        ]
    }

    /// The inverse of [`Self::to_words`].
    pub fn from_words([start, result, member]: [u64; 3]) -> Self {
        let arm = [None, Some(Arm::Adaptive), Some(Arm::Holdout), None][(start & 3) as usize];
        Self {
            start_us: start >> 8,
            took_us: (result >> 32) as u32,
            queued_us: unpack((member >> 16) as u16),
            body_us: unpack(member as u16),
            member: (member >> 32) as u32,
            status: result as u16,
            basis: Basis { arm, load: (result >> 16) as u16 },
            is_retry: start & 4 != 0,
            is_persistent: start & 8 != 0,
            is_stream: start & 16 != 0,
        }
    }
}

/// A time as a 5-bit shift and 11 significant bits.
#[inline]
fn pack(time_us: u32) -> u64 {
    let shift = (32 - time_us.leading_zeros()).saturating_sub(11);
    u64::from(shift << 11 | time_us >> shift)
}

fn unpack(bits: u16) -> u32 {
    u32::from(bits & 0x7ff) << (bits >> 11).min(21)
}

impl Member {
    /// Identifies it in recordings. It depends only on the name, so all nodes agree.
    #[inline]
    pub fn id(&self) -> u32 {
        self.hash_seed as u32
    }
}

/// The rings of one pool. They outlive recompilation.
#[derive(Debug)]
pub struct Recorder {
    rings: Box<[Padded<Ring>]>,
    /// Rows per ring.
    capacity: usize,
    /// When it began to record, in µs since the Unix epoch.
    pub since_us: u64,
}

#[derive(Debug, Default)]
struct Ring {
    /// Rows written so far.
    head: AtomicU64,
    /// Allocated with the worker's first row.
    rows: OnceLock<Box<[[AtomicU64; 3]]>>,
}

impl Pool {
    /// Where attempts are to be recorded. None unless the pool learns or has `record_timings`.
    #[inline]
    pub fn recorder(&self) -> Option<&Recorder> {
        self.autopilot().recorder.as_deref()
    }
}

impl Recorder {
    /// The recorder that `spec` needs, which is `kept` if that has the right size.
    pub(crate) fn of(
        spec: &PoolSpec,
        worker_count: usize,
        kept: Option<&Arc<Self>>,
        now_ms: u64,
    ) -> Option<Arc<Self>> {
        let worker_count = worker_count.max(1);
        let capacity = match (spec.record_timings, spec.algorithm) {
            (true, _) => RECORDING_MAX_COUNT / worker_count,
            (false, Algorithm::Adaptive) => LEARNING_MAX_COUNT,
            (false, _) => return None,
        };
        let new = || {
            Arc::new(Self {
                rings: (0..worker_count).map(|_| Padded::default()).collect(),
                capacity,
                since_us: now_ms * 1_000,
            })
        };
        Some(kept.filter(|kept| kept.capacity == capacity).map_or_else(new, Arc::clone))
    }

    /// Adds a row, and returns its number. Only `worker` itself may call this.
    #[inline]
    pub fn record(&self, worker: usize, timing: &Timing) -> u64 {
        let Some(ring) = self.rings.get(worker) else { return 0 };
        let rows =
            ring.rows.get_or_init(|| (0..self.capacity).map(|_| Default::default()).collect());
        let head = ring.head.load(Relaxed);
        // A reader that sees any of the new words also sees the head that made the old row invalid.
        fence(Release);
        for (cell, word) in rows[head as usize % rows.len()].iter().zip(timing.to_words()) {
            cell.store(word, Relaxed);
        }
        ring.head.store(head + 1, Release);
        head
    }

    /// Sets [`Timing::body_us`] of a row, unless it was overwritten. Only `worker` itself may call this.
    pub fn add_body(&self, worker: usize, number: u64, body_us: u32) {
        let ring = self
            .rings
            .get(worker)
            .filter(|ring| ring.head.load(Relaxed) - number <= self.capacity as u64);
        if let Some(rows) = ring.and_then(|ring| ring.rows.get()) {
            rows[number as usize % rows.len()][2].fetch_or(pack(body_us), Relaxed);
        }
    }

    /// The HTTP attempts that started at `since_us` or later, each with its worker, and the time from which they are
    /// complete. That is later than `since_us` if a ring has overflowed, because gaps would hide queueing.
    pub fn timings(&self, mut since_us: u64) -> (Vec<(usize, Timing)>, u64) {
        let mut all = Vec::new();
        for worker in 0..self.rings.len() {
            let mut rows = Vec::new();
            if self.read(worker, 0, self.capacity, &mut rows) > rows.len() as u64 {
                since_us = since_us.max(rows.first().map_or(0, Timing::end_us));
            }
            all.extend(rows.into_iter().filter(|row| !row.is_stream).map(|row| (worker, row)));
        }
        all.retain(|(_, row)| row.start_us >= since_us);
        (all, since_us)
    }

    pub(crate) fn worker_count(&self) -> usize {
        self.rings.len()
    }

    /// Replaces `rows` with the latest rows from number `from` on, and returns the number of the next row.
    pub(crate) fn read(
        &self,
        worker: usize,
        from: u64,
        max_count: usize,
        rows: &mut Vec<Timing>,
    ) -> u64 {
        rows.clear();
        let ring = &self.rings[worker];
        let head = ring.head.load(Acquire);
        let Some(cells) = ring.rows.get() else { return 0 };
        let first = from.max(head.saturating_sub(max_count.min(self.capacity) as u64));
        rows.extend((first..head).map(|number| {
            Timing::from_words(
                cells[number as usize % cells.len()].each_ref().map(|cell| cell.load(Relaxed)),
            )
        }));
        fence(Acquire);
        // The worker may have overwritten the oldest rows meanwhile, and may be writing one more.
        let valid_from = (ring.head.load(Relaxed) + 1).saturating_sub(self.capacity as u64);
        rows.drain(..(valid_from.saturating_sub(first) as usize).min(rows.len()));
        head
    }
}

#[cfg(test)]
mod tests;

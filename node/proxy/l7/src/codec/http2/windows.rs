//! How much a client may send before members have taken it: the windows of a connection's uploads.
//!
//! Who has used up its window waits until it hears that something was taken, so that one window gets through in the
//! time of a round trip, however fast the network. For clients that this holds back the windows become wider, while
//! members take what comes:
//!
//! ```text
//!  SETTINGS ─► client          taken in a round trip ≥ half a window:
//!       ACK ◄─┘ a round trip   four times the window, up to what the uploads may have together
//! ```
//! Invariant: the windows of all uploads come to [`UPLOADS_MAX_BYTES`], or to as many of [`CROWDED_BYTES`]; whatever
//! wider ones may have waiting is lent by the worker, which has [`WORKER_MAX_BYTES`].

use std::cell::Cell;
use std::rc::Rc;

/// What a client may send on a stream before the member has taken it, in bytes, unless it is far away.
pub(crate) const USUAL_BYTES: u32 = 256 * 1024;
/// The same while more than [`WIDE_MAX_COUNT`] uploads share the connection.
pub(crate) const CROWDED_BYTES: u32 = 64 * 1024;
/// Uploads of a connection that are not crowded.
const WIDE_MAX_COUNT: usize = 16;
/// Uploads that are left of too many when windows become wide again: not one fewer, or clients would hear
/// of new windows all the time.
const WIDE_AGAIN_COUNT: usize = WIDE_MAX_COUNT / 2;
/// What the windows of uploads that are not crowded come to, in bytes.
const UPLOADS_MAX_BYTES: u32 = WIDE_MAX_COUNT as u32 * USUAL_BYTES;
/// New uploads that may fill a wide window each before the client hears that it shall not, without taking the
/// others theirs.
const NEWCOMER_COUNT: u32 = 4;
/// What wider windows of a worker's connections may have waiting, in bytes.
const WORKER_MAX_BYTES: u32 = 128 * 1024 * 1024;
/// Clients that are closer get 50 MB/s and more through the usual window, in µs there and back.
const FAR_MIN_US: u64 = 5_000;
/// Longest round trip that is believed, in µs: some confirm when they come to it.
const ROUND_TRIP_MAX_US: u64 = 1_000_000;
/// What is taken of an upload before it is looked at how fast it comes, in bytes.
const WARM_UP_BYTES: u64 = 64 * 1024;
/// How long wider windows may be of no use before they are taken back, in ms.
pub(crate) const UNUSED_MS: u64 = 10_000;

/// What a connection may make us hold: as much as all its streams may send, so that those whose members
/// take nothing leave the others their windows.
pub(crate) fn connection_bytes(stream_max_count: u16, window_bytes: u32) -> u32 {
    u32::from(stream_max_count) * CROWDED_BYTES
        + WIDE_MAX_COUNT as u32 * (USUAL_BYTES - CROWDED_BYTES)
        + lent_bytes(window_bytes)
}

/// What the worker lends for windows of that size.
fn lent_bytes(window_bytes: u32) -> u32 {
    if window_bytes > USUAL_BYTES { NEWCOMER_COUNT * window_bytes } else { 0 }
}

/// What the connections of a worker have been lent, in bytes.
#[derive(Debug, Default)]
pub(crate) struct Lent(Cell<u32>);

/// The windows of a connection.
pub(crate) struct Windows {
    /// What each stream has, or will have once the client has heard of it.
    bytes: u32,
    /// What an upload could use.
    wanted_bytes: u32,
    of_worker: Rc<Lent>,
    lent_bytes: u32,
    /// When the client was told of the first ones.
    start_us: u64,
    /// How long a message takes to the client and back; 0 until that is known.
    round_trip_us: u64,
    /// What members had taken, and when, when it was last looked at how fast it comes.
    mark: Option<(u64, u64)>,
    /// What they will have taken when it is looked at next.
    next_bytes: u64,
    /// What they had taken when it was last asked whether wider windows are of use.
    seen_bytes: u64,
}

impl Windows {
    /// Those that a client is told of at `start_us`, by the worker's clock.
    pub(crate) fn new(of_worker: &Rc<Lent>, start_us: u64) -> Self {
        Self {
            bytes: USUAL_BYTES,
            wanted_bytes: USUAL_BYTES,
            of_worker: Rc::clone(of_worker),
            lent_bytes: 0,
            start_us,
            round_trip_us: 0,
            mark: None,
            next_bytes: WARM_UP_BYTES,
            seen_bytes: 0,
        }
    }

    /// Whether it is not known yet how far away the client is.
    pub(crate) fn is_new(&self) -> bool {
        self.round_trip_us == 0
    }

    /// Notes that the client has confirmed the first ones.
    pub(crate) fn confirmed(&mut self, now_us: u64) {
        self.round_trip_us = now_us.saturating_sub(self.start_us).clamp(1, ROUND_TRIP_MAX_US);
    }

    /// Whether they are wider than usual.
    pub(crate) fn are_wide(&self) -> bool {
        self.bytes > USUAL_BYTES
    }

    /// The window that streams should have, where it is another than they have. `open_count` uploads are
    /// under way, of which members have taken `taken_bytes` in all.
    pub(crate) fn fitting(
        &mut self,
        open_count: usize,
        taken_bytes: u64,
        now_us: impl FnOnce() -> u64,
    ) -> Option<u32> {
        let fitting_bytes = match open_count {
            0 => {
                self.begin_anew(taken_bytes);
                USUAL_BYTES
            }
            _ if open_count > WIDE_MAX_COUNT => CROWDED_BYTES,
            _ if open_count > WIDE_AGAIN_COUNT && self.bytes == CROWDED_BYTES => CROWDED_BYTES,
            _ => {
                let max_bytes = UPLOADS_MAX_BYTES / open_count as u32;
                if taken_bytes >= self.next_bytes && self.round_trip_us >= FAR_MIN_US {
                    self.measure(taken_bytes, now_us(), max_bytes);
                }
                self.wanted_bytes.min(max_bytes)
            }
        };
        (fitting_bytes != self.bytes).then_some(fitting_bytes)
    }

    /// Notes that the client is told of such windows.
    pub(crate) fn told(&mut self, bytes: u32) {
        self.bytes = bytes;
        self.wanted_bytes = bytes.max(USUAL_BYTES);
        self.borrow(lent_bytes(bytes));
    }

    /// Takes wider ones back where they were of no use since this was last asked: others may need what the
    /// worker lends.
    pub(crate) fn rest(&mut self, taken_bytes: u64) {
        if taken_bytes - self.seen_bytes < u64::from(USUAL_BYTES) {
            self.begin_anew(taken_bytes);
        }
        self.seen_bytes = taken_bytes;
    }

    fn begin_anew(&mut self, taken_bytes: u64) {
        self.wanted_bytes = USUAL_BYTES;
        self.mark = None;
        self.next_bytes = taken_bytes + WARM_UP_BYTES;
    }

    /// Looks whether it is the window that holds the client back.
    fn measure(&mut self, taken_bytes: u64, now_us: u64, max_bytes: u32) {
        // So that the next look is a round trip later, if it is.
        self.next_bytes = taken_bytes + u64::from(self.bytes);
        let Some((from_bytes, from_us)) = self.mark.replace((taken_bytes, now_us)) else { return };
        let took_us = now_us.saturating_sub(from_us).max(1);
        let round_trip_bytes = (taken_bytes - from_bytes) * self.round_trip_us / took_us;
        let wider_bytes = self.bytes.saturating_mul(4).min(max_bytes);
        if round_trip_bytes >= u64::from(self.bytes / 2)
            && wider_bytes > self.bytes
            && self.borrow(lent_bytes(wider_bytes))
        {
            self.wanted_bytes = wider_bytes;
        }
    }

    /// Has so much lent from now on; false where the worker does not have it.
    fn borrow(&mut self, bytes: u32) -> bool {
        let of_worker = self.of_worker.0.get() - self.lent_bytes + bytes;
        let may_have = of_worker <= WORKER_MAX_BYTES || bytes <= self.lent_bytes;
        if may_have {
            self.of_worker.0.set(of_worker);
            self.lent_bytes = bytes;
        }
        may_have
    }
}

impl Drop for Windows {
    fn drop(&mut self) {
        self.borrow(0);
    }
}

#[cfg(test)]
mod tests;

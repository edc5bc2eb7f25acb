//! Targets in line for their next probe, and the probes under way.
//!
//! Invariant: probes of targets that are down take at most half the room. One that does not answer keeps its place
//! until it times out: an outage of thousands would hold up the probes of all others.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::future::poll_fn;
use std::task::Poll;

use tokio::task::{AbortHandle, JoinError, JoinSet};
use tokio::time::Instant;

use super::{Done, TargetId};

/// A target's turn: which it is, and the number of the turn.
type Turn = (TargetId, u64);

/// See the module.
pub(super) struct Lines {
    in_flight_max_count: usize,
    /// Of targets that are up, or not known yet.
    present: Line,
    down: Line,
}

struct Line {
    in_flight_max_count: usize,
    due: BinaryHeap<Reverse<(Instant, Turn)>>,
    probes: JoinSet<Done>,
}

impl Lines {
    pub(super) fn new(in_flight_max_count: usize) -> Self {
        let in_flight_max_count = in_flight_max_count.max(1);
        Self {
            in_flight_max_count,
            present: Line::new(in_flight_max_count),
            down: Line::new(in_flight_max_count.div_ceil(2)),
        }
    }

    /// Puts a target in line for that moment.
    pub(super) fn put(&mut self, is_down: bool, at: Instant, turn: Turn) {
        self.line(is_down).due.push(Reverse((at, turn)));
    }

    /// When the next turn is due for which there is room.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.first().map(|(at, _)| at)
    }

    /// The first turn that is due at `now` and for which there is room, and whether its target is down.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<(bool, Turn)> {
        let (_, is_down) = self.first().filter(|(at, _)| *at <= now)?;
        let Reverse((_, turn)) = self.line(is_down).due.pop()?;
        Some((is_down, turn))
    }

    /// Begins the probe that a turn is for.
    pub(super) fn begin(
        &mut self,
        is_down: bool,
        probe: impl Future<Output = Done> + Send + 'static,
    ) -> AbortHandle {
        self.line(is_down).probes.spawn(probe)
    }

    /// The next probe that ends; none while none is under way. Cancel-safe.
    pub(super) async fn next_end(&mut self) -> Option<Result<Done, JoinError>> {
        poll_fn(|cx| {
            let mut is_any_under_way = false;
            for line in [&mut self.present, &mut self.down] {
                match line.probes.poll_join_next(cx) {
                    Poll::Ready(Some(end)) => return Poll::Ready(Some(end)),
                    Poll::Ready(None) => {}
                    Poll::Pending => is_any_under_way = true,
                }
            }
            if is_any_under_way { Poll::Pending } else { Poll::Ready(None) }
        })
        .await
    }

    /// When the first turn is due for which there is room, and whether its target is down.
    fn first(&self) -> Option<(Instant, bool)> {
        if self.present.probes.len() + self.down.probes.len() >= self.in_flight_max_count {
            return None;
        }
        let first = |line: &Line, is_down| Some((line.next_due()?, is_down));
        let firsts = [first(&self.present, false), first(&self.down, true)];
        firsts.into_iter().flatten().min()
    }

    fn line(&mut self, is_down: bool) -> &mut Line {
        if is_down { &mut self.down } else { &mut self.present }
    }
}

impl Line {
    fn new(in_flight_max_count: usize) -> Self {
        Self { in_flight_max_count, due: BinaryHeap::new(), probes: JoinSet::new() }
    }

    fn next_due(&self) -> Option<Instant> {
        if self.probes.len() >= self.in_flight_max_count {
            return None;
        }
        self.due.peek().map(|Reverse((at, _))| *at)
    }
}

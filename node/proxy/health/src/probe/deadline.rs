//! The timeout of a probe.
//!
//! Invariant: time in which this node could not run the probe does not count against the member. Otherwise an overloaded
//! node would mark healthy members as down.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

/// How often the node's own delay is sampled. It is more than the round trips of an HTTPS check, each of which is delayed.
const SAMPLE_COUNT: u32 = 8;
/// A timer that fires this late is on time.
const TOLERANCE: Duration = Duration::from_millis(5);

pub(super) struct Deadline {
    begin: Instant,
    limit: Duration,
    /// The sum of the delays so far.
    extension_us: AtomicU64,
}

impl Deadline {
    pub(super) fn new(begin: Instant, limit: Duration) -> Self {
        Self { begin, limit, extension_us: AtomicU64::new(0) }
    }

    /// When the probe times out, unless the node is delayed further.
    pub(super) fn at(&self) -> Instant {
        self.after(self.limit)
    }

    fn after(&self, time: Duration) -> Instant {
        self.begin + time + Duration::from_micros(self.extension_us.load(Relaxed))
    }

    /// Runs the whole probe, and extends the deadline by the node's delays. Returns `None` on timeout.
    pub(super) async fn enforce<T>(&self, probe: impl Future<Output = T>) -> Option<T> {
        let mut probe = pin!(probe);
        for sample in 1..=SAMPLE_COUNT {
            let due = self.after(self.limit * sample / SAMPLE_COUNT);
            if let Ok(output) = timeout_at(due, probe.as_mut()).await {
                return Some(output);
            }
            let late = due.elapsed();
            if late > TOLERANCE && sample < SAMPLE_COUNT {
                self.extension_us.fetch_add(u64::try_from(late.as_micros()).ok()?, Relaxed);
            }
        }
        None
    }

    /// Runs one step within [`enforce`](Self::enforce), so that the step can report its own timeout.
    pub(super) async fn step<T>(&self, step: impl Future<Output = T>) -> Option<T> {
        let mut step = pin!(step);
        loop {
            let due = self.at();
            match timeout_at(due, step.as_mut()).await {
                Ok(output) => return Some(output),
                Err(_) if self.at() == due => return None,
                Err(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::task::yield_now;
    use tokio::time::advance;

    use super::*;

    const LIMIT: Duration = Duration::from_millis(400);

    #[tokio::test(start_paused = true)]
    async fn a_silent_member_times_out_on_time_and_a_step_sees_it_first() {
        let begin = Instant::now();
        let deadline = Deadline::new(begin, LIMIT);
        assert_eq!(deadline.enforce(deadline.step(pending::<()>())).await, Some(None));
        assert_eq!(begin.elapsed(), LIMIT);
        assert_eq!(Deadline::new(Instant::now(), LIMIT).enforce(pending::<()>()).await, None);
    }

    /// Runs a probe with so many round trips on a node that takes 300 ms to get back to it each time.
    async fn delayed(round_trips: u32) -> Option<()> {
        let probe = tokio::spawn(async move {
            let exchange = async {
                for _ in 0..round_trips {
                    yield_now().await;
                }
            };
            Deadline::new(Instant::now(), LIMIT).enforce(exchange).await
        });
        while !probe.is_finished() {
            advance(Duration::from_millis(300)).await;
        }
        probe.await.unwrap()
    }

    #[tokio::test(start_paused = true)]
    async fn the_nodes_own_delay_does_not_count_but_the_probe_still_ends() {
        assert_eq!(delayed(5).await, Some(()));
        assert_eq!(delayed(1_000).await, None);
    }
}

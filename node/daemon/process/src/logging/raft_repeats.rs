//! Limits the Raft library's errors. While a peer is down, it logs each failed attempt, which buries the failover messages.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tracing::callsite::Identifier;
use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// Each kind of error is logged at most this often.
const INTERVAL: Duration = Duration::from_secs(60);

/// When each of the library's log statements was last written.
#[derive(Default)]
pub(super) struct RaftRepeats(Mutex<HashMap<Identifier, Instant>>);

impl<S: Subscriber> Layer<S> for RaftRepeats {
    fn event_enabled(&self, event: &Event<'_>, _context: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        if !metadata.target().starts_with("openraft") || *metadata.level() != tracing::Level::ERROR
        {
            return true;
        }
        let mut written = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = written.get(&metadata.callsite()).is_none_or(|at| at.elapsed() >= INTERVAL);
        if is_due {
            written.insert(metadata.callsite(), Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use tracing::{error, subscriber};
    use tracing_subscriber::layer::SubscriberExt;

    use super::super::{Recent, recent};
    use super::*;

    #[test]
    fn only_repeats_of_the_same_raft_error_are_dropped() {
        let log = tracing_subscriber::fmt().with_writer(Recent).finish();
        subscriber::with_default(log.with(RaftRepeats::default()), || {
            for _ in 0..3 {
                error!(target: "openraft::core", "vote failed");
                error!(target: "openraft::core", "storage failed");
                error!(target: "ballastd", "reload failed");
            }
        });
        let count = |what| recent().matches(what).count();
        assert_eq!(["vote failed", "storage failed", "reload failed"].map(count), [1, 1, 3]);
    }
}

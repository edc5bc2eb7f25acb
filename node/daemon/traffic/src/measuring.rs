//! Records the metrics history that charts are drawn from.
//!
//! ```text
//! every process           measure ── every 10 s, until it has drained ──┐
//! process with the store  merge, note ──────────────────────────────────┴─► files ─► read
//! ```
//! Invariant: a full or failing disk affects only the charts.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use ballast_clock::now_ms;
use ballast_model::event::EventBody;
use ballast_model::ha::GroupState;
use ballast_model::measurements::{Mark, MarkBody};
use ballast_model::status::Health;
use ballast_timeline::{Ask, Compactor, Measured, Merge, SAMPLE_INTERVAL_S, Timeline};
use ballastd_config::NodeConfig;
use futures_util::future::BoxFuture;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{Semaphore, broadcast};
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval, sleep};
use tokio_util::sync::CancellationToken;

use crate::{Traffic, field_names};

/// The directory of the files, relative to the state directory.
const FOLDER: &str = "measurements";
/// Timeout for writing the last samples during shutdown.
const FINAL_WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of concurrent queries. Others wait.
const READER_MAX_COUNT: usize = 2;
/// Interval between compaction and retention checks.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(60);
/// Compaction works in batches of this many series, with a pause after each, to limit its CPU usage.
const SERIES_PER_BATCH: usize = 16;
const BATCH_PAUSE: Duration = Duration::from_millis(50);
/// The maximum number of members that are tracked as down.
const DOWN_MAX_COUNT: usize = 10_000;

/// Records, compacts and queries this node's metrics history.
pub struct MetricsHistory {
    timeline: Arc<Timeline>,
    readers: Arc<Semaphore>,
    /// Cancelled when another process has taken over.
    departure: CancellationToken,
    /// The current write error, if any.
    fault: Mutex<Option<String>>,
}

impl MetricsHistory {
    /// Returns `None` if `node.toml` disables the history, or its directory cannot be created.
    pub fn open(config: &NodeConfig) -> Option<Arc<Self>> {
        let max_bytes = config.measurements_max_bytes?;
        let folder = config.state_dir.join(FOLDER);
        match Timeline::open(&folder, max_bytes, &field_names()) {
            Ok(timeline) => Some(Arc::new(Self {
                timeline: Arc::new(timeline),
                readers: Arc::new(Semaphore::new(READER_MAX_COUNT)),
                departure: CancellationToken::new(),
                fault: Mutex::default(),
            })),
            Err(error) => {
                let folder = folder.display();
                tracing::error!(
                    %error,
                    %folder,
                    "metrics history is disabled: cannot create its directory"
                );
                None
            }
        }
    }

    /// Takes samples until `stop`, and a final one then.
    pub async fn measure(self: Arc<Self>, traffic: Arc<Traffic>, stop: CancellationToken) {
        let (mut before, mut has_departed) = (Instant::now(), false);
        loop {
            // Cancel-safe: all branches only wait.
            let (departs, is_last) = tokio::select! {
                () = stop.cancelled() => (false, true),
                () = self.departure.cancelled(), if !has_departed => (true, false),
                () = sleep(until_next(now_ms())) => (false, false),
            };
            has_departed |= departs;
            let now = Instant::now();
            let took = now - before;
            before = now;
            let (this, traffic) = (Arc::clone(&self), Arc::clone(&traffic));
            let measuring = spawn_blocking(move || {
                let timeline = &this.timeline;
                let has_successor = this.departure.is_cancelled() && !departs;
                let mut written =
                    timeline.record(now_ms(), took, |take| traffic.measure(has_successor, take));
                if departs {
                    timeline.depart();
                }
                if departs || is_last {
                    written = timeline.flush();
                }
                this.record_write_result(written);
            });
            // A stalled disk must not block the shutdown.
            let given_up = async {
                stop.cancelled().await;
                sleep(FINAL_WRITE_TIMEOUT).await;
            };
            // Cancel-safe: both branches only wait.
            tokio::select! {
                measured = measuring => {
                    if let Err(error) = measured {
                        tracing::error!(%error, "metrics history collection failed");
                    }
                }
                () = given_up => {
                    return tracing::warn!(
                        "timed out writing the metrics history; the latest samples may be lost"
                    );
                }
            }
            if is_last {
                return;
            }
        }
    }

    /// Call this when another process has taken over. From then on, that process records the sampled time (`known_s`).
    pub fn depart(&self) {
        self.departure.cancel();
    }

    /// Compacts and deletes files until `stop`. Only the process that holds the store may run this.
    pub async fn merge(self: Arc<Self>, stop: CancellationToken) {
        let begin = || Compaction { compactor: self.timeline.compactor(), merge: None };
        let mut work = begin();
        let mut ticks = interval(COMPACTION_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while stop.run_until_cancelled(ticks.tick()).await.is_some() {
            loop {
                // Always awaited, so that no other process takes over the files during a batch.
                let batch = spawn_blocking(move || {
                    let done = work.advance(now_ms() / 1_000);
                    (work, done)
                });
                let (back, done) = match batch.await {
                    Ok(ended) => ended,
                    Err(error) => {
                        tracing::error!(%error, "metrics history compaction failed");
                        // Start over. Without retention, the files would fill the disk.
                        (begin(), Ok(true))
                    }
                };
                work = back;
                let is_idle = done.unwrap_or_else(|error| {
                    tracing::warn!(
                        %error,
                        "cannot compact or delete metrics history files; leaving them unchanged"
                    );
                    true
                });
                if is_idle || stop.run_until_cancelled(sleep(BATCH_PAUSE)).await.is_none() {
                    break;
                }
            }
        }
    }

    /// Records chart markers until `stop`: members that go down or recover, and addresses that move to this node.
    pub async fn note(
        self: Arc<Self>,
        node: String,
        mut events: broadcast::Receiver<EventBody>,
        stop: CancellationToken,
    ) {
        let mut down = BTreeSet::new();
        loop {
            let event = match stop.run_until_cancelled(events.recv()).await {
                Some(Ok(event)) => event,
                Some(Err(RecvError::Lagged(_))) => continue,
                Some(Err(RecvError::Closed)) | None => return,
            };
            let Some(mark) = mark_of(event, &node, &mut down) else { continue };
            let timeline = Arc::clone(&self.timeline);
            if let Err(error) = spawn_blocking(move || timeline.mark(mark)).await {
                tracing::error!(%error, "cannot record a chart marker");
            }
        }
    }

    /// Queries the metrics history. Resolves to an error message if it cannot be read.
    pub fn read(&self, ask: Ask) -> BoxFuture<'static, Result<Measured, String>> {
        let (timeline, readers) = (Arc::clone(&self.timeline), Arc::clone(&self.readers));
        Box::pin(async move {
            let turn = readers.acquire_owned().await.map_err(|error| error.to_string())?;
            let reading = spawn_blocking(move || {
                let _turn = turn;
                timeline.read(&ask)
            });
            let read = reading.await.map_err(|error| error.to_string())?;
            read.map_err(|error| format!("cannot read the metrics history: {error}"))
        })
    }

    /// The current write error, if any.
    pub fn fault(&self) -> Option<String> {
        self.fault.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn record_write_result(&self, written: io::Result<()>) {
        let fault = written.err().map(|error| format!("write failed: {error}"));
        let mut told = self.fault.lock().unwrap_or_else(PoisonError::into_inner);
        if *told != fault {
            match &fault {
                Some(fault) => tracing::error!("cannot store the metrics history: {fault}"),
                None => tracing::info!("resumed writing the metrics history"),
            }
            *told = fault;
        }
    }
}

/// The state of compaction.
struct Compaction {
    compactor: Compactor,
    merge: Option<Merge>,
}

impl Compaction {
    /// Runs one batch. Returns whether nothing is left to do for now.
    fn advance(&mut self, now_s: u64) -> io::Result<bool> {
        let merged = self.merge(now_s);
        if matches!(merged, Ok(false)) {
            return merged;
        }
        // Trim even if a merge has failed. Otherwise one bad file would block the deletion of all others.
        let trimmed = self.compactor.trim(now_s);
        merged.and_then(|is_idle| trimmed.map(|()| is_idle))
    }

    fn merge(&mut self, now_s: u64) -> io::Result<bool> {
        let Some(mut merge) = self.merge.take() else {
            self.merge = self.compactor.next_merge(now_s)?;
            return Ok(self.merge.is_none());
        };
        if !merge.advance(SERIES_PER_BATCH)? {
            self.merge = Some(merge);
        } else if merge.lost_bytes() > 0 {
            let (lost_bytes, since_s) = (merge.lost_bytes(), merge.start_s());
            tracing::warn!(lost_bytes, since_s, "discarded corrupted metrics history data");
        }
        Ok(false)
    }
}

/// The time until the end of the current step, or of the next one if less than half a step remains.
fn until_next(now_ms: u64) -> Duration {
    let step_ms = u64::from(SAMPLE_INTERVAL_S) * 1_000;
    let left_ms = step_ms - now_ms % step_ms;
    Duration::from_millis(if left_ms < step_ms / 2 { left_ms + step_ms } else { left_ms })
}

/// The chart marker for an event, if it deserves one. `down` tracks the members that are down, by pool and name.
fn mark_of(event: EventBody, node: &str, down: &mut BTreeSet<(String, String)>) -> Option<Mark> {
    match event {
        EventBody::Ha { transition } => {
            let has_taken_over =
                transition.to == GroupState::Active && transition.from != GroupState::Active;
            has_taken_over.then(|| Mark::of_transition(&transition))
        }
        EventBody::Health { pool, member, health, reason, diagnostic } => {
            let who = (pool.clone(), member.clone());
            let is_news = match health {
                Health::Down => {
                    // Members that are deleted while they are down would otherwise stay in the set forever.
                    if down.len() >= DOWN_MAX_COUNT {
                        down.clear();
                    }
                    down.insert(who)
                }
                // All members come up after a start, which is not worth a marker.
                Health::Up => down.remove(&who),
                Health::Checking | Health::Unmonitored => false,
            };
            let node = node.to_owned();
            let body = MarkBody::Health { node, pool, member, health, reason };
            is_news.then_some(Mark { at_ms: now_ms(), body, diagnostic })
        }
        EventBody::Config { .. } | EventBody::Lagged | EventBody::Leader { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use ballast_timeline::ROOM_MIN_BYTES;

    use super::*;

    #[test]
    fn unreadable_file_does_not_block_retention() {
        let place = tempfile::tempdir().unwrap();
        let timeline = Timeline::open(place.path(), ROOM_MIN_BYTES, &[]).unwrap();
        let hour = |hour: u64| place.path().join(format!("10s/{}.blocks", hour * 3_600));
        // A symlink loop, which cannot be opened.
        symlink(hour(0), hour(0)).unwrap();
        (1..30).for_each(|it| fs::write(hour(it), "x").unwrap());
        let mut work = Compaction { compactor: Arc::new(timeline).compactor(), merge: None };
        assert!(work.advance(30 * 3_600).is_err());
        assert!(!hour(1).exists() && hour(29).exists());
    }

    #[test]
    fn samples_are_aligned_to_step_boundaries() {
        for (now_ms, left_ms) in [(0, 10_000), (2, 9_998), (5_000, 5_000), (5_001, 14_999)] {
            assert_eq!(until_next(20_000 + now_ms), Duration::from_millis(left_ms));
        }
        // The clock was set back slightly during the sleep.
        assert_eq!(until_next(19_999), Duration::from_millis(10_001));
    }

    fn is_marked(member: usize, health: Health, down: &mut BTreeSet<(String, String)>) -> bool {
        let (pool, member, reason) = ("web".to_owned(), member.to_string(), String::new());
        let event = EventBody::Health { pool, member, health, reason, diagnostic: None };
        mark_of(event, "lb1", down).is_some()
    }

    #[test]
    fn a_member_is_marked_when_it_goes_down_and_when_it_is_back() {
        let mut down = BTreeSet::new();
        let seen = [Health::Up, Health::Down, Health::Down, Health::Up, Health::Up];
        let marked = seen.map(|health| is_marked(1, health, &mut down));
        assert_eq!(marked, [false, true, false, true, false]);
    }

    #[test]
    fn members_that_never_recover_do_not_block_new_markers() {
        let mut down = BTreeSet::new();
        let mut members = 0..2 * DOWN_MAX_COUNT;
        assert!(members.all(|member| is_marked(member, Health::Down, &mut down)));
        assert!(down.len() <= DOWN_MAX_COUNT);
    }
}

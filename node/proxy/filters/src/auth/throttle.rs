//! Limits the CPU time and memory that password checks take from traffic.
//!
//! Invariant: each client has at most one check in the node's queue, so one that guesses delays the others by one check.

use std::hash::{BuildHasher, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ballast_telemetry::FailureReason;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::Rejection;

/// Clients are hashed to this many queues.
const QUEUE_COUNT: usize = 256;
/// Maximum number of requests in one queue. A browser sends up to 100 at once.
pub(super) const WAITING_MAX_COUNT: usize = 128;
/// Maximum number of concurrent checks. Nodes with fewer than 16 cores run one for every four cores.
const RUNNING_MAX_COUNT: usize = 4;
const WAIT_MAX: Duration = Duration::from_secs(10);

pub(super) struct Throttle {
    hasher: RandomState,
    queues: Vec<Queue>,
    running: Arc<Semaphore>,
}

struct Queue {
    waiting: Semaphore,
    turn: Arc<Semaphore>,
}

/// Allows one check until it is dropped.
pub(super) type Permit = [OwnedSemaphorePermit; 2];

impl Throttle {
    /// Waits for the turn of `client`. Cancel-safe.
    pub(super) async fn acquire(&self, client: IpAddr) -> Result<Permit, Rejection> {
        let network = match client.to_canonical() {
            IpAddr::V4(address) => u128::from(address.to_bits()),
            IpAddr::V6(address) => address.to_bits() >> 64,
        };
        let queue = &self.queues[self.hasher.hash_one(network) as usize % QUEUE_COUNT];
        let throttled =
            || Rejection::new(429, FailureReason::AuthThrottled).with_header("Retry-After", "1");
        let _place = queue.waiting.try_acquire().map_err(|_| throttled())?;
        let turn = wait_for(&queue.turn).await.ok_or_else(throttled)?;
        let running = wait_for(&self.running).await.ok_or_else(|| {
            let rejection = Rejection::new(503, FailureReason::AuthUnavailable);
            rejection.with_detail("too many password checks are waiting on this node")
        })?;
        Ok([turn, running])
    }
}

async fn wait_for(semaphore: &Arc<Semaphore>) -> Option<OwnedSemaphorePermit> {
    tokio::time::timeout(WAIT_MAX, Arc::clone(semaphore).acquire_owned()).await.ok()?.ok()
}

impl Default for Throttle {
    fn default() -> Self {
        let core_count = std::thread::available_parallelism().map_or(1, usize::from);
        let queue = |_| Queue {
            waiting: Semaphore::new(WAITING_MAX_COUNT),
            turn: Arc::new(Semaphore::new(1)),
        };
        Self {
            hasher: RandomState::new(),
            queues: (0..QUEUE_COUNT).map(queue).collect(),
            running: Arc::new(Semaphore::new((core_count / 4).clamp(1, RUNNING_MAX_COUNT))),
        }
    }
}

impl std::fmt::Debug for Throttle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Throttle").field("running", &self.running).finish_non_exhaustive()
    }
}

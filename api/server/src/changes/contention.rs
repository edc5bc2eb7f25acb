//! Read-modify-write changes of one resource that arrive at the same time.
//!
//! Each node runs them one after the other. Those from different nodes can still conflict, and are retried.
//!
//! Invariant: a request without a precondition never fails with 412. If it runs out of time, it fails with 503.

use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use ballast_model::{Kind, message};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use crate::base::failure::{Answer, Failure};
use crate::context::call::Call;

/// Resources share this many locks.
const LOCK_COUNT: usize = 256;
/// Longest wait for the lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(20);
/// How long conflicts are retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
/// The random pause before a retry grows by this much with each conflict, up to [`PAUSE_MAX`].
const PAUSE_STEP: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// This node's write locks.
pub(crate) struct WriteLocks {
    hasher: RandomState,
    locks: Vec<Arc<Semaphore>>,
}

impl Default for WriteLocks {
    fn default() -> Self {
        let locks = (0..LOCK_COUNT).map(|_| Arc::new(Semaphore::new(1))).collect();
        Self { hasher: RandomState::new(), locks }
    }
}

/// Waits for earlier changes of the resource in the call's path. The lock is held until [`Call::release_work`] or the
/// end of the call, so it is free while the call waits for other nodes. Does nothing if the call holds it already.
pub(crate) async fn lock(call: &Call, kind: Kind) -> Answer<()> {
    let work = || call.work.lock().unwrap_or_else(PoisonError::into_inner);
    if work().is_some() {
        return Ok(());
    }
    let WriteLocks { hasher, locks } = &*call.app.state();
    let index = hasher.hash_one((kind.plural(), call.name())) % LOCK_COUNT as u64;
    let permit = timeout(LOCK_TIMEOUT, Arc::clone(&locks[index as usize]).acquire_owned()).await;
    let permit = permit.map_err(|_| busy())?.map_err(Failure::internal)?;
    *work() = Some(permit);
    Ok(())
}

/// The retries of one change.
pub(crate) struct Retries {
    deadline: Instant,
    count: u32,
}

impl Retries {
    pub(crate) fn new() -> Self {
        Self { deadline: Instant::now() + RETRY_TIMEOUT, count: 0 }
    }

    /// Pauses after a conflict, so that the competing nodes do not collide again.
    pub(crate) async fn back_off(&mut self) -> Answer<()> {
        if Instant::now() >= self.deadline {
            return Err(busy());
        }
        let pause = PAUSE_STEP.saturating_mul(self.count).min(PAUSE_MAX);
        self.count += 1;
        tokio::time::sleep(pause.mul_f64(rand::random())).await;
        Ok(())
    }
}

fn busy() -> Failure {
    Failure::busy(message!(
        "api.write_contention",
        "too many concurrent changes to this resource; nothing was changed, so try again"
    ))
}

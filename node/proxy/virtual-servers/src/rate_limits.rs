//! The rate limits of a node: one table for all its workers.

use std::hash::{BuildHasher, RandomState};
use std::time::Instant;

use ballast_policy::limiter::{Admission, Consumption, LimiterCounts, Rate};
use ballast_policy::{Decision, KeyHasher, Limit, RequestView, SharedLimiter};

/// Clients, or whatever limits go by, that a node keeps count of at once unless it is told otherwise: 2 MiB.
pub const RATE_LIMIT_KEY_COUNT: u32 = 64 * 1024;

/// The rate limits of a node.
#[derive(Debug)]
pub struct RateLimits {
    limiter: SharedLimiter,
    hasher: KeyHasher,
    epoch: Instant,
}

impl RateLimits {
    /// An empty table for so many keys; `key` is the same on all nodes of a cluster, and secret.
    pub fn new(key: &[u8; 16], key_max_count: u32) -> Self {
        Self {
            limiter: SharedLimiter::new(key_max_count as usize),
            hasher: KeyHasher::new(key),
            epoch: Instant::now(),
        }
    }

    /// Appends what was let through since it was last told, see [`SharedLimiter::publish`].
    pub fn publish(&self, from: usize, max_count: usize, out: &mut Vec<Consumption>) -> usize {
        self.limiter.publish(from, max_count, out)
    }

    /// Appends what keys still owe, see [`SharedLimiter::dump`].
    pub fn dump(&self, from: usize, max_count: usize, out: &mut Vec<Consumption>) -> usize {
        self.limiter.dump(from, max_count, self.now_ns(), out)
    }

    /// Counts what another node has let through.
    pub fn absorb(&self, consumption: &Consumption) {
        self.limiter.absorb(consumption, self.now_ns());
    }

    /// Takes in what a key owes on another node, see [`SharedLimiter::merge`].
    pub fn merge(&self, owed: &Consumption) {
        self.limiter.merge(owed, self.now_ns());
    }

    /// What was done so far.
    pub fn counts(&self) -> LimiterCounts {
        self.limiter.counts()
    }

    /// Whether a request passes one of the limits that are decided for it; if so, it is charged. `text` is
    /// used on the way.
    pub fn check<R: RequestView>(
        &self,
        decision: &Decision<'_, '_, R>,
        limit: &Limit,
        text: &mut Vec<u8>,
    ) -> Admission {
        let key = decision.limit_key(limit, &self.hasher, text);
        self.limiter.check(key, limit.rate, self.now_ns())
    }

    /// Like [`check`](Self::check), for a filter's own key. Keys of rules start with a zero byte, so this must not.
    pub fn check_key(&self, key: &[u8], rate: Rate) -> Admission {
        self.limiter.check(self.hasher.hash(key), rate, self.now_ns())
    }

    /// Whether it would pass; nothing is charged.
    pub fn peek<R: RequestView>(&self, decision: &Decision<'_, '_, R>, limit: &Limit) -> Admission {
        let key = decision.limit_key(limit, &self.hasher, &mut Vec::new());
        self.limiter.peek(key, limit.rate, self.now_ns())
    }

    fn now_ns(&self) -> u64 {
        let elapsed_ns = u64::try_from(self.epoch.elapsed().as_nanos()).unwrap_or(u64::MAX / 2);
        elapsed_ns + 1
    }
}

impl Default for RateLimits {
    /// With a key of its own: for a node that shares with nobody.
    fn default() -> Self {
        let draw = || RandomState::new().hash_one(0_u8).to_be_bytes();
        let mut key = [0; 16];
        key[..8].copy_from_slice(&draw());
        key[8..].copy_from_slice(&draw());
        Self::new(&key, RATE_LIMIT_KEY_COUNT)
    }
}

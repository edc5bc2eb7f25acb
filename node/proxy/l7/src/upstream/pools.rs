//! All pools of one worker, by slot.
//!
//! Invariant: a pool that moves to another slot keeps its idle connections.

use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use ballast_virtual_servers::PoolSlot;

use super::{Chosen, MemberStream, SiblingIndexes, WorkerPool};

/// The pools that this worker has sent requests to.
#[derive(Debug, Default)]
pub(crate) struct WorkerPools {
    worker: usize,
    pools: RefCell<HashMap<u64, Rc<WorkerPool>>>,
    pub(crate) siblings: SiblingIndexes,
}

impl WorkerPools {
    /// An empty set for that worker.
    pub(crate) fn new(worker: usize) -> Self {
        Self { worker, ..Self::default() }
    }

    /// This worker's state for the pool in `slot`.
    pub(crate) fn of(&self, slot: &Arc<PoolSlot>) -> Rc<WorkerPool> {
        let mut pools = self.pools.borrow_mut();
        if let Some(pool) = pools.get(&slot.id) {
            return Rc::clone(pool);
        }
        // Remove the former slot's entry, so that the sweep does not close the connections that are carried over.
        let former = slot.former_id.and_then(|id| pools.remove(&id));
        let pool = Rc::new(WorkerPool::new(Arc::clone(slot), self.worker, former.as_deref()));
        pools.insert(slot.id, Rc::clone(&pool));
        pool
    }

    /// Keeps a connection for reuse. If the pool moved to another slot during the request, the connection goes there.
    pub(crate) fn put_idle(
        &self,
        pool: &WorkerPool,
        chosen: &Chosen,
        stream: MemberStream,
        now_ms: u64,
    ) {
        if !pool.slot.is_retired() {
            return pool.put_idle(chosen, stream, now_ms);
        }
        let id = pool.slot.id;
        let is_present = |at: &&Rc<WorkerPool>| at.slot.id == id || at.slot.former_id == Some(id);
        match self.pools.borrow().values().find(is_present) {
            Some(present) => present.put_idle(chosen, stream, now_ms),
            None => stream.close(),
        }
    }

    /// Closes expired idle connections, and forgets retired pools. Returns whether any idle connections remain.
    pub(crate) fn sweep(&self, now_ms: u64, now_unix_ms: u64) -> bool {
        let mut has_idle = false;
        self.siblings.sweep(now_unix_ms);
        self.pools.borrow_mut().retain(|_, pool| {
            if pool.slot.is_retired() {
                // Client connections may still hold a reference to it.
                pool.close_idle();
                return false;
            }
            has_idle |= pool.sweep(now_ms, now_unix_ms);
            true
        });
        has_idle
    }
}

//! The counters of all virtual servers and pools of a node.
//!
//! Invariant: what keeps its uid keeps its counters, whatever else of it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use ballast_model::status::{PoolStatus, VirtualServerStatus};

use crate::counters::VirtualServerCounters;
use crate::pool::PoolCounters;
use crate::rule_hits::RuleHitRegistry;
use crate::site::SiteCounters;

/// The counters of all virtual servers, by uid. Used while compiling and reporting, never on the
/// request path.
#[derive(Debug)]
pub struct CounterRegistry {
    worker_count: usize,
    by_uid: Mutex<BTreeMap<String, Arc<VirtualServerCounters>>>,
    /// By name: what was deleted and made anew goes on.
    pools: Mutex<BTreeMap<String, Arc<PoolCounters>>>,
    /// By name.
    sites: Mutex<BTreeMap<String, Arc<SiteCounters>>>,
    rule_hits: RuleHitRegistry,
}

impl CounterRegistry {
    /// No counters yet; `worker_count` shards each.
    pub fn new(worker_count: usize) -> Self {
        let rule_hits = RuleHitRegistry::new(worker_count);
        Self {
            worker_count,
            by_uid: Mutex::default(),
            pools: Mutex::default(),
            sites: Mutex::default(),
            rule_hits,
        }
    }

    /// The number of workers that count.
    pub fn worker_count(&self) -> usize {
        self.worker_count
    }

    /// The hit counters of policy rules.
    pub fn rule_hits(&self) -> &RuleHitRegistry {
        &self.rule_hits
    }

    /// The counters of the virtual server with that uid; new ones the first time.
    pub fn virtual_server(&self, uid: &str, name: &str) -> Arc<VirtualServerCounters> {
        let mut by_uid = self.lock();
        if let Some(counters) = by_uid.get(uid) {
            return Arc::clone(counters);
        }
        let counters = Arc::new(VirtualServerCounters::new(name, self.worker_count));
        by_uid.insert(uid.to_owned(), Arc::clone(&counters));
        counters
    }

    /// Forgets the virtual servers whose uid is not in `uids`. Whoever still holds their counters
    /// can go on counting.
    pub fn retain(&self, uids: &BTreeSet<&str>) {
        self.lock().retain(|uid, _| uids.contains(uid.as_str()));
    }

    /// Forgets one virtual server.
    pub fn remove(&self, uid: &str) {
        self.lock().remove(uid);
    }

    /// The counters of all, by name.
    pub fn all(&self) -> Vec<Arc<VirtualServerCounters>> {
        let mut all: Vec<_> = self.lock().values().cloned().collect();
        all.sort_by(|a, b| a.name().cmp(b.name()));
        all
    }

    /// What this node reports of all of them, by name.
    pub fn statuses(&self) -> Vec<VirtualServerStatus> {
        self.all().iter().map(|counters| counters.status()).collect()
    }

    /// The counters of the pool of that name; new ones the first time.
    pub fn pool(&self, name: &str) -> Arc<PoolCounters> {
        let mut pools = self.lock_pools();
        let new = || Arc::new(PoolCounters::new(name, self.worker_count));
        Arc::clone(pools.entry(name.to_owned()).or_insert_with(new))
    }

    /// The counters of all pools, by name.
    pub fn pools(&self) -> BTreeMap<String, Arc<PoolCounters>> {
        self.lock_pools().clone()
    }

    /// The pools that have had traffic recently.
    pub fn pool_statuses(&self) -> Vec<PoolStatus> {
        let all =
            self.pools().into_iter().map(|(name, it)| PoolStatus { name, recent: it.recent() });
        all.filter(|it| !it.recent.is_empty()).collect()
    }

    /// Forgets one pool.
    pub fn remove_pool(&self, name: &str) {
        self.lock_pools().remove(name);
    }

    /// New counters for a site. They replace those of an earlier site with that name.
    pub fn add_site(&self, name: &str) -> Arc<SiteCounters> {
        let counters = Arc::new(SiteCounters::new(name, self.worker_count));
        self.lock_sites().insert(name.to_owned(), Arc::clone(&counters));
        counters
    }

    /// Forgets one site.
    pub fn remove_site(&self, name: &str) {
        self.lock_sites().remove(name);
    }

    /// The counters of the sites that have had a request, sorted by name.
    pub fn used_sites(&self) -> Vec<Arc<SiteCounters>> {
        self.lock_sites().values().filter(|site| site.is_used()).cloned().collect()
    }

    /// The number of sites.
    pub fn site_count(&self) -> usize {
        self.lock_sites().len()
    }

    fn lock_sites(&self) -> MutexGuard<'_, BTreeMap<String, Arc<SiteCounters>>> {
        self.sites.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_pools(&self) -> MutexGuard<'_, BTreeMap<String, Arc<PoolCounters>>> {
        self.pools.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Arc<VirtualServerCounters>>> {
        self.by_uid.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests;

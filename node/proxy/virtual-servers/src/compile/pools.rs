//! Keeps the slots of the pools in step with the configuration and with the health of the members.

use std::sync::Arc;

use ballast_balance::{Observed, Pool};
use ballast_model::Config;
use ballast_telemetry::PoolCounters;

use super::Compiler;
use crate::slot::PoolSlot;

impl Compiler {
    /// Recompiles the pools whose members are observed differently than before; returns how many.
    pub fn observe(&mut self, observed: Observed, now_ms: u64) -> usize {
        let compiled = self.pools.observe(observed, now_ms);
        for name in &compiled {
            if let (Some(slot), Some(pool)) = (self.pool_slots.get(name), self.pools.pool(name)) {
                forget_former_members(&self.counters.pool(name), pool);
                slot.store(Arc::clone(pool));
            }
        }
        self.leave_former_slots();
        compiled.len()
    }

    /// Keeps replaced slots up to date for requests in flight, and for virtual servers that could not be compiled since
    /// and still use them.
    pub(super) fn leave_former_slots(&mut self) {
        self.former_slots.retain(|(_, slot)| slot.strong_count() > 0);
        let is_any_kept = self.servers.values().any(|compiled| {
            compiled.error.is_some() || compiled.hosting.as_ref().is_some_and(|it| it.has_errors)
        });
        for (name, slot) in &self.former_slots {
            let Some(slot) = slot.upgrade() else { continue };
            let goes_on = |pool: &&Arc<Pool>| is_gone_on_with(&slot.current().load(), pool);
            if let Some(pool) = self.pools.pool(name).filter(|pool| is_any_kept || goes_on(pool)) {
                slot.store(Arc::clone(pool));
            }
            if !self.is_served_through(&slot) {
                slot.retire();
            }
        }
    }

    /// Whether a virtual server that could not be compiled still uses that slot, so that idle connections to members
    /// must be kept.
    pub(super) fn is_served_through(&self, slot: &Arc<PoolSlot>) -> bool {
        self.servers.values().filter(|compiled| compiled.error.is_some()).any(|compiled| {
            let server = compiled.slot.current().load();
            server.as_ref().is_some_and(|server| Arc::ptr_eq(&server.pool, slot))
        })
    }

    /// Compiles changed pools. If they changed `alone`, they take effect at once, otherwise together with the virtual
    /// servers. Returns whether any pool changed.
    pub(super) fn compile_pools(&mut self, config: &Config, now_ms: u64, alone: bool) -> bool {
        let mut changes = self.pools.prepare(config, now_ms);
        let Self { certificates, member_tls, pools, .. } = self;
        member_tls.secure(config, certificates, pools, &mut changes.compiled);
        let has_changed = !changes.compiled.is_empty() || !changes.removed.is_empty();
        for name in changes.compiled {
            let Some(pool) = self.pools.pool(&name).cloned() else { continue };
            let counters = self.counters.pool(&name);
            forget_former_members(&counters, &pool);
            match self.pool_slots.get(&name) {
                Some(slot) if alone => slot.store(pool),
                former => {
                    let slot = Arc::new(PoolSlot::new(pool, counters).after(former));
                    if let Some(former) = self.pool_slots.insert(name.clone(), slot) {
                        self.former_slots.push((name, Arc::downgrade(&former)));
                    }
                }
            }
        }
        for name in changes.removed {
            if let Some(slot) = self.pool_slots.remove(&name) {
                slot.retire();
            }
            self.counters.remove_pool(&name);
        }
        has_changed
    }

    pub(super) fn default_pool(&mut self, name: &str) -> Option<Arc<PoolSlot>> {
        if !name.is_empty() {
            return self.pool_slots.get(name).cloned();
        }
        let slot = self.placeholder_slot.get_or_insert_with(|| {
            // Counted outside the registry, which feeds the metrics.
            let counters = self.counters.pool("");
            self.counters.remove_pool("");
            Arc::new(PoolSlot::new(self.pools.placeholder(), counters))
        });
        Some(Arc::clone(slot))
    }
}

/// Drops the counters of members that the pool no longer has.
fn forget_former_members(counters: &PoolCounters, pool: &Pool) {
    let members = pool.members().iter().map(|member| &*member.name);
    counters.retain_members(&members.collect());
}

/// Whether the changed pool still has a serving member of the former one. If not, it may be another application, and
/// requests in flight must not go to it.
fn is_gone_on_with(former: &Pool, pool: &Pool) -> bool {
    let members = pool.members().iter();
    let mut serving =
        members.filter(|it| it.state.admin.state() == ballast_model::AdminState::Enabled);
    serving.any(|member| former.index_of(member.key()).is_some())
}

//! The connections that a member inherits when it, or its pool, is renamed.
//!
//! A rename creates a new member, but open connections keep the state of the former one. The new member counts them and
//! passes its administrative state on, so that a drain waits for them and its deadline closes them.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use ballast_model::AdminState;

use super::MemberState;

/// Connections to a member that its own traffic counters do not include.
#[derive(Debug, Default)]
pub(super) struct Inherited {
    /// The former members at the same address. Each one lives only as long as its connections.
    members: Mutex<Vec<Weak<MemberState>>>,
    /// The flows that the kernel still forwards to the member, although no virtual server selects it there any more.
    kernel_flows: AtomicU64,
}

impl MemberState {
    /// Takes over the connections of `former`, a removed member at the same address.
    pub(crate) fn inherit(&self, former: &Arc<Self>) {
        let mut all = former.former_members();
        all.push(Arc::clone(former));
        if self.admin.state() != AdminState::Enabled {
            for former in &all {
                former.admin.set(self.admin.state(), self.admin.drain_until_ms());
            }
        }
        all.iter().for_each(|it| self.pass_cut_off_to(it));
        let mut members = self.inherited.members.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|former| members.iter().all(|it| it.as_ptr() != Arc::as_ptr(former)));
        members.extend(all.iter().map(Arc::downgrade));
    }

    /// The former members that may still have connections.
    pub fn former_members(&self) -> Vec<Arc<Self>> {
        let mut members = self.inherited.members.lock().unwrap_or_else(PoisonError::into_inner);
        members.retain(|it| it.strong_count() > 0);
        members.iter().filter_map(Weak::upgrade).collect()
    }

    /// Sets the number of flows that the kernel forwards to it since it has left the kernel's lookup tables.
    pub fn set_remaining_kernel_flows(&self, count: u64) {
        self.inherited.kernel_flows.store(count, Relaxed);
    }

    /// Its requests and connections in flight, including inherited ones.
    pub(super) fn all_in_flight(&self) -> u64 {
        let own = |it: &Self| it.traffic.in_flight() + it.inherited.kernel_flows.load(Relaxed);
        own(self) + self.former_members().iter().map(|it| own(it)).sum::<u64>()
    }
}

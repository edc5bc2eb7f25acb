//! The status of members, with the connections of both data planes.

use std::collections::HashMap;
use std::sync::Arc;

use ballast_clock::now_ms;
use ballast_model::status::MemberStatus;

use super::Traffic;

impl Traffic {
    /// Every member as this node sees it. `in_flight` includes the flows that the kernel forwards and the connections of
    /// old processes, so that a drain waits for them too.
    pub fn member_statuses(&self) -> Vec<MemberStatus> {
        let mut statuses = self.prober.statuses();
        let pools = Arc::clone(&self.plane.pools().borrow());
        ballast_workers::unix_socket::report_unusable(&pools, &mut statuses);
        for carried in self.carried_elsewhere.load().iter() {
            for status in &mut statuses {
                status.in_flight += carried.in_flight_to(status);
            }
        }
        let Some(kernel) = self.kernel_status() else { return statuses };
        // Each virtual server reports the member's total.
        let members = kernel.virtual_servers.iter().flat_map(|server| &server.members);
        let mut flows: HashMap<_, _> = members
            .filter(|member| member.open_flows > 0)
            .map(|member| ((member.pool.as_str(), member.member.as_str()), member.open_flows))
            .collect();
        // Flows that were cut stay in the table until they expire, but no longer reach the member.
        let now_ms = now_ms();
        for pool in pools.values() {
            for member in pool.members() {
                if member.state.admin.is_cut(now_ms) || member.state.is_reset(now_ms) {
                    flows.remove(&(pool.name(), &*member.name));
                }
            }
        }
        for status in &mut statuses {
            let count = flows.get(&(status.pool.as_str(), status.member.as_str())).copied();
            status.in_flight += count.unwrap_or_default();
        }
        statuses
    }
}

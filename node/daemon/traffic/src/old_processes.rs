//! The connections that old processes still carry after an upgrade. They count as in flight.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use ballast_balance::PoolMap;
use ballast_model::status::{MemberStatus, OldProcess};
use ballast_upgrade::sockets::TcpConnections;
use serde::{Deserialize, Serialize};

use super::Traffic;

/// Cuts that wait to be passed on to the old process. All traffic groups may move at once.
pub(super) const CUT_MAX_COUNT: usize = 256;

/// The connections of one process.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Carried {
    /// The process, as the status shows it.
    pub process: OldProcess,
    /// Requests and connections in flight, by pool and member.
    in_flight: BTreeMap<String, BTreeMap<String, u64>>,
}

impl Carried {
    /// A process whose connections have not been counted.
    pub fn uncounted(process: OldProcess) -> Self {
        Self { process, in_flight: BTreeMap::new() }
    }

    /// Counts from the sockets of a process. They do not show which pool a connection belongs to or whether it is idle,
    /// so each one counts for every member that it may lead to.
    pub fn of_sockets(
        mut process: OldProcess,
        connections: &TcpConnections,
        pools: &PoolMap,
    ) -> Self {
        process.connections = connections.values().filter(|it| it.is_inbound).count() as u64;
        let members = pools.values().flat_map(|pool| {
            pool.members().iter().map(|member| (pool.name(), &*member.name, member.address))
        });
        let outbound = connections.values().filter(|it| !it.is_inbound).map(|it| it.remote);
        let mut carried = Self::uncounted(process);
        carried.count_sockets(&members.collect::<Vec<_>>(), outbound);
        carried
    }

    fn count_sockets(
        &mut self,
        members: &[(&str, &str, SocketAddr)],
        remotes: impl Iterator<Item = SocketAddr>,
    ) {
        let declared: HashSet<_> = members.iter().map(|(_, _, address)| *address).collect();
        // Without a port where no member has it: `translate_port: false` keeps the client's.
        let mut counts = HashMap::<(IpAddr, Option<u16>), u64>::new();
        for remote in remotes {
            let port = declared.contains(&remote).then_some(remote.port());
            *counts.entry((remote.ip(), port)).or_default() += 1;
        }
        for (pool, member, address) in members {
            let ports = [Some(address.port()), None].into_iter();
            self.add(pool, member, ports.filter_map(|it| counts.get(&(address.ip(), it))).sum());
        }
    }

    fn add(&mut self, pool: &str, member: &str, count: u64) {
        if count > 0 {
            let members = self.in_flight.entry(pool.to_owned()).or_default();
            *members.entry(member.to_owned()).or_default() += count;
        }
    }

    /// Its requests and connections in flight to that member.
    pub(super) fn in_flight_to(&self, member: &MemberStatus) -> u64 {
        let count = self.in_flight.get(&member.pool).and_then(|it| it.get(&member.member));
        count.copied().unwrap_or_default()
    }
}

impl Traffic {
    /// The old processes, the most recent first. Read them before the members: counts must not be older than the
    /// `counted_index` that is reported with them.
    pub fn old_processes(&self) -> Vec<OldProcess> {
        self.carried_elsewhere.load().iter().map(|it| it.process.clone()).collect()
    }

    /// Replaces what is known of old processes.
    pub fn set_old_processes(&self, carried: Vec<Carried>) {
        self.plane.set_has_old_processes(!carried.is_empty());
        self.carried_elsewhere.store(Arc::new(carried));
    }

    /// Closes the connections to these addresses, in this process and in those before it.
    pub async fn cut_at(&self, addresses: Vec<IpAddr>) {
        self.plane.cut_at(addresses.iter().copied().collect()).await;
        let _no_old_process = self.leaving_addresses.send(addresses);
    }

    /// The connections of this process and of those before it, for the process that has taken over.
    pub fn carried(&self) -> Vec<Carried> {
        let mut process = OldProcess::new(std::process::id(), env!("CARGO_PKG_VERSION"));
        process.counted_index = self.plane.applied().borrow().index;
        process.connections = self.plane.totals().connections;
        let mut own = Carried::uncounted(process);
        for member in self.prober.statuses() {
            own.add(&member.pool, &member.member, member.in_flight);
        }
        std::iter::once(own).chain(self.carried_elsewhere.load().iter().cloned()).collect()
    }
}

#[cfg(test)]
mod tests;

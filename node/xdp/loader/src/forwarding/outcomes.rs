//! Connects the checks of what clients actually get to the running program: sysctls and TCP handshakes.

use std::collections::HashSet;

use ballast_l4_packet::layout::Counts;
use ballast_model::{Mode, Transport};

use super::Forwarding;
use super::handshakes::{Census, Member, Service};
use super::sysctls::{Family, Needs};
use crate::image::Served;
use crate::maps::ByMember;
use crate::routes::Reachability;
use crate::store::monotonic_s;

impl Forwarding {
    /// Why another node should own the floating addresses.
    pub(crate) fn fault(&self) -> Option<String> {
        self.sysctls.fault()
    }

    /// Works out which sysctls the virtual servers need, and checks them.
    pub(super) fn renew_sysctls(&mut self) {
        let mut needs = Needs::default();
        let mut seen = HashSet::new();
        for served in self.image.served() {
            let spec = &served.resource.spec;
            needs.lookups.extend(spec.addresses.iter().map(|it| Family::of(it.is_ipv4())));
            let is_gateway =
                spec.mode == Mode::Nat && served.left.is_none() && served.part.sources.is_empty();
            let pools = served
                .pools
                .iter()
                .filter(|uid| seen.insert((*uid, served.part.is_ipv4, is_gateway)));
            let members = pools.flat_map(|uid| self.image.pools().members_of(uid));
            let addresses = members.map(|(member, ..)| member.address.ip());
            let mut gateways = HashSet::new();
            for address in addresses.filter(|address| served.part.has(*address)) {
                let family = Family::of(address.is_ipv4());
                needs.lookups.insert(family);
                if let (true, Reachability::Via(route)) =
                    (is_gateway, self.network.routes.to(address))
                {
                    gateways.insert((family, route.interface));
                }
            }
            needs.gateways.extend(gateways.into_iter().filter_map(|(family, interface)| {
                let link = self.network.links.iter().find(|link| link.index == interface)?;
                Some((family, link.name.clone()))
            }));
        }
        self.sysctls.check(&needs);
        self.needed_sysctls = needs;
    }

    /// Evaluates the handshakes that a round has seen, and ejects or readmits members.
    pub(super) fn judge_handshakes(
        &mut self,
        census: Census,
        (services, members): (&[Counts], &ByMember),
    ) {
        let (now_ms, pools) = (ballast_clock::now_ms(), self.image.pools());
        let served = self.image.served().filter(|served| {
            // After a failover, the old owner has only stalled flows left, and no client that could clear them.
            served.left.is_none()
                && !self.is_served_elsewhere(served)
                && served.resource.spec.protocol.transport() == Transport::Tcp
                && services.get(served.index as usize).is_some_and(|counts| counts.flows > 0)
        });
        let services = served.map(|served| {
            let all =
                unique_pools(served).flat_map(|uid| pools.members_of(uid).map(move |it| (uid, it)));
            let up = all.filter(|(_, (member, index, _))| {
                *index != 0
                    && served.part.has(member.address.ip())
                    && member.state.is_available(now_ms)
            });
            let up = up.map(|(pool, (member, index, generation))| {
                let reach = served.part.reach(&served.resource.spec);
                let takes_clients = member.state.admin.takes_new()
                    && reach.has(member.address.ip(), &self.network.routes);
                Member { index, generation, pool, takes_clients, counts: members.of(index) }
            });
            Service {
                index: served.index,
                revision: served.resource.revision,
                packets_out: services.get(served.index as usize).map_or(0, |it| it.packets_out),
                members: up.collect(),
            }
        });
        let before: HashSet<u32> = self.handshakes.ejected().collect();
        let changed =
            self.handshakes.evaluate(census, &services.collect::<Vec<_>>(), monotonic_s());
        for uid in &changed {
            for (member, index, _) in pools.members_of(uid) {
                let (pool, member) = (pools.name_of(uid), &*member.name);
                match (before.contains(&index), self.handshakes.is_ejected(index)) {
                    (false, true) => tracing::warn!(
                        pool,
                        member,
                        "member ejected: TCP handshakes are not completing"
                    ),
                    (true, false) => {
                        tracing::info!(pool, member, "ejected member re-admitted");
                    }
                    _ => {}
                }
            }
        }
        self.ejections_changed.extend(changed);
    }
}

/// The uids of a virtual server's pools. A region may have the virtual server's own pool.
pub(super) fn unique_pools(served: &Served) -> impl Iterator<Item = &str> {
    let uids = served.pools.iter().enumerate();
    uids.filter(|(at, uid)| !served.pools[..*at].contains(uid)).map(|(_, uid)| &**uid)
}

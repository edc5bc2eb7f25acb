//! Combines a site's own reports with this node's probes of it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use ballast_balance::Pool;
use ballast_model::GlobalTarget;
use ballast_model::gslb::{GlobalSiteStatus, SiteLink, TargetState};
use ballast_model::limits::DNS_ADDRESS_MAX_COUNT;
use ballast_model::status::Health;

use crate::link::site_key;
use crate::rtt::SharedRtts;

/// Spillover starts at this percentage of a site's capacity, and is complete at 100.
const SPILL_FROM_PERCENT: u64 = 80;

/// What is known about a site.
#[derive(Clone, Default)]
pub(crate) struct SiteView {
    pub(crate) status: GlobalSiteStatus,
    /// For each virtual server that the site has, whether one of its nodes can serve it.
    pub(crate) virtual_servers: BTreeMap<String, bool>,
    pub(crate) rtts: SharedRtts,
}

/// What the selection needs to know about a target.
#[derive(Clone)]
pub(crate) struct TargetHealth {
    pub(crate) state: TargetState,
    /// The addresses that are up.
    pub(crate) addresses: Vec<IpAddr>,
    /// The addresses for when all sites are down.
    pub(crate) all_addresses: Vec<IpAddr>,
    pub(crate) spill_percent: u8,
    pub(crate) rtts: SharedRtts,
}

impl TargetHealth {
    pub(crate) fn of(
        target: &GlobalTarget,
        site: &SiteView,
        pool: Option<&Pool>,
        now_ms: u64,
    ) -> Self {
        let members = || pool.into_iter().flat_map(Pool::members).filter(|it| it.socket.is_none());
        let up = members().filter(|it| {
            it.weight > 0 && it.state.admin.takes_new() && it.state.is_available(now_ms)
        });
        let min_count = pool.and_then(|it| it.spec().priority_min_members);
        let addresses = preferred(up.map(|it| (it.priority, it.address.ip())).collect(), min_count);
        // The members of a new pool are available before their first check.
        let is_probed = members().any(|it| it.state.health.current() == Health::Up);
        Self {
            state: state(target, site, !addresses.is_empty(), is_probed),
            addresses,
            all_addresses: distinct(members().map(|it| it.address.ip())),
            spill_percent: site.status.spill_percent,
            rtts: site.rtts.clone(),
        }
    }
}

/// The share of its clients that a site gives away. A ramp, because a switch would oscillate with the TTL.
pub(crate) fn spill_percent(connections: u64, capacity: Option<u32>) -> u8 {
    let Some(capacity) = capacity else { return 0 };
    let load_percent = (connections.saturating_mul(100) / u64::from(capacity.max(1))).min(100);
    (load_percent.saturating_sub(SPILL_FROM_PERCENT) * 100 / (100 - SPILL_FROM_PERCENT)) as u8
}

fn state(
    target: &GlobalTarget,
    site: &SiteView,
    has_address: bool,
    is_probed: bool,
) -> TargetState {
    let is_reporting = site.status.reporting_count > 0;
    match target
        .virtual_server
        .as_ref()
        .filter(|_| is_reporting)
        .map(|name| site.virtual_servers.get(site_key(target).as_ref().unwrap_or(name)))
    {
        Some(None) => TargetState::UnknownVirtualServer,
        Some(Some(false)) => TargetState::ReportedDown,
        _ if !has_address => TargetState::PoolDown,
        // A broken link alone proves nothing while probes reach the site.
        _ if site.status.link == SiteLink::Unreachable && !is_probed => TargetState::Unreachable,
        _ if site.status.drained => TargetState::Drained,
        _ => TargetState::Up,
    }
}

/// The addresses of the highest priorities, down to the one that completes `min_count` members.
fn preferred(mut members: Vec<(u32, IpAddr)>, min_count: Option<u32>) -> Vec<IpAddr> {
    members.sort_by_key(|it| Reverse(it.0));
    let last = min_count.and_then(|count| members.get((count as usize).checked_sub(1)?));
    let lowest = last.map_or(0, |it| it.0);
    distinct(members.into_iter().filter(|it| it.0 >= lowest).map(|it| it.1))
}

/// Up to a response's worth of each address family.
fn distinct(addresses: impl Iterator<Item = IpAddr>) -> Vec<IpAddr> {
    let (mut list, mut counts) = (Vec::new(), [0; 2]);
    for address in addresses {
        let count = &mut counts[usize::from(address.is_ipv6())];
        if *count < DNS_ADDRESS_MAX_COUNT && !list.contains(&address) {
            *count += 1;
            list.push(address);
        }
    }
    list
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_members_are_returned_only_while_too_few_others_are_up() {
        let [backup, primary] = [1, 2].map(|last| IpAddr::from([192, 0, 2, last]));
        let members = || vec![(0, backup), (10, primary)];
        assert_eq!(preferred(members(), Some(1)), [primary]);
        assert_eq!(preferred(members(), Some(2)), [primary, backup]);
        assert_eq!(preferred(vec![(0, backup)], Some(1)), [backup]);
    }
}

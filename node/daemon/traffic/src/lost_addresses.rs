//! Closes the proxied connections of floating addresses that have left the node. Their clients' packets go to the new
//! owner, so nothing else would end them before their idle timeout.
//!
//! Invariant: an address counts as lost only while no interface has it. That also holds in an old process, which does
//! not run VRRP.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ballast_ha::Ha;
use ballast_netlink::{Monitor, Netlink};
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::Traffic;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// How long an address may be missing while no other owner is heard. Connections survive a shorter link flap.
const MISSING_LIMIT: Duration = Duration::from_secs(10);

impl Traffic {
    /// Follows the floating addresses until `stop`.
    pub async fn close_at_lost_addresses(self: Arc<Self>, ha: Ha, stop: CancellationToken) {
        let (mut tracker, mut local) = (Tracker::default(), None);
        let mut has_warned = false;
        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while stop.run_until_cancelled(checks.tick()).await.is_some() {
            // Before the interfaces: an address that arrives in between must not look lost.
            let floating = ha.floating_addresses();
            if floating.is_empty() && tracker.0.is_empty() {
                local = None;
                continue;
            }
            let updated = stop.run_until_cancelled(LocalAddresses::update(local.take())).await;
            let present = match updated {
                Some(Ok(updated)) => &local.insert(updated).addresses,
                Some(Err(error)) if !has_warned => {
                    has_warned = true;
                    tracing::warn!(%error, "cannot list the node's addresses to detect lost ones");
                    continue;
                }
                Some(Err(_)) | None => continue,
            };
            let lost = tracker.update(&floating, present, Instant::now());
            self.lost_addresses.store(Arc::new(tracker.lost().collect()));
            if !lost.is_empty() {
                tracing::info!(addresses = ?lost, "closing connections to addresses that have left this node");
                self.plane.cut_at(lost).await;
            }
        }
    }
}

/// The addresses of all interfaces. They are listed again only when the kernel reports a change.
struct LocalAddresses {
    monitor: Monitor,
    addresses: BTreeSet<IpAddr>,
}

impl LocalAddresses {
    async fn update(before: Option<Self>) -> io::Result<Self> {
        let mut monitor = match before {
            Some(mut before) => match before.monitor.drain()? {
                false => return Ok(before),
                true => before.monitor,
            },
            None => Monitor::open()?,
        };
        // It may wait seconds for the kernel's RTNL lock.
        let devices = tokio::task::spawn_blocking(|| Netlink::open()?.devices()).await??;
        monitor.note(&devices);
        let addresses = devices.iter().flat_map(|device| &device.addresses);
        Ok(Self { addresses: addresses.map(|it| it.address).collect(), monitor })
    }
}

/// The state of each floating address, and of those that were removed from the configuration until they are lost.
#[derive(Default)]
struct Tracker(BTreeMap<IpAddr, Presence>);

#[derive(Clone, Copy)]
enum Presence {
    Present,
    Missing { since: Instant, was_present: bool },
    Lost,
}

impl Tracker {
    /// Returns the addresses that were present and are lost as of now. `floating` says which ones have another owner.
    fn update(
        &mut self,
        floating: &BTreeMap<IpAddr, bool>,
        present: &BTreeSet<IpAddr>,
        now: Instant,
    ) -> BTreeSet<IpAddr> {
        for address in floating.keys() {
            self.0.entry(*address).or_insert(Presence::Missing { since: now, was_present: false });
        }
        let mut lost = BTreeSet::new();
        for (address, presence) in &mut self.0 {
            *presence = match *presence {
                _ if present.contains(address) => Presence::Present,
                Presence::Present => Presence::Missing { since: now, was_present: true },
                other => other,
            };
            if let Presence::Missing { since, was_present } = *presence
                && (floating.get(address) == Some(&true) || now - since >= MISSING_LIMIT)
            {
                *presence = Presence::Lost;
                lost.extend(was_present.then_some(*address));
            }
        }
        self.0
            .retain(|address, it| floating.contains_key(address) || !matches!(it, Presence::Lost));
        lost
    }

    fn lost(&self) -> impl Iterator<Item = IpAddr> {
        self.0.iter().filter(|(_, it)| matches!(it, Presence::Lost)).map(|(address, _)| *address)
    }
}

#[cfg(test)]
mod tests;

//! Keeps the addresses of BGP traffic groups on the loopback interface, so that the node accepts their packets.
//!
//! Invariant: addresses are leased, so a process that crashes leaves none behind. Netlink calls can block for seconds,
//! and never delay a withdrawal.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use ballast_model::VirtualAddress;
use ballast_model::bgp::RouteReason;
use ballast_netlink::Netlink;
use tokio::task::{JoinHandle, spawn_blocking};

/// Linux gives the loopback interface this index in every network namespace.
const LOOPBACK: u32 = 1;
const LEASE: Duration = Duration::from_secs(120);
/// This also restores an address that someone has deleted.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(2);
/// How long an address stays after its route is gone, while routers converge.
const LINGER: Duration = Duration::from_secs(2);

/// Whether each address was added.
type Outcomes = Vec<(IpAddr, io::Result<()>)>;

#[derive(Default)]
pub(super) struct Loopback {
    addresses: BTreeMap<IpAddr, Entry>,
    renewed_at: Option<Instant>,
    /// Adds and removes addresses.
    job: Option<JoinHandle<Outcomes>>,
}

struct Entry {
    wanted_at: Instant,
    /// When it was last added or renewed.
    leased_at: Option<Instant>,
    has_failed: bool,
}

impl Loopback {
    /// Works toward `wanted`. Addresses for which `is_urgent` holds are removed without lingering.
    pub(super) async fn update(
        &mut self,
        wanted: BTreeSet<IpAddr>,
        is_urgent: impl Fn(IpAddr) -> bool,
    ) {
        if let Some(job) = self.job.take_if(|it| it.is_finished()) {
            for (address, result) in job.await.unwrap_or_default() {
                self.note(address, &result);
            }
        }
        let now = Instant::now();
        let is_new = wanted.iter().any(|it| !self.addresses.contains_key(it));
        for address in &wanted {
            self.addresses
                .entry(*address)
                .or_insert(Entry { wanted_at: now, leased_at: None, has_failed: false })
                .wanted_at = now;
        }
        self.renewed_at.take_if(|it| is_new || it.elapsed() >= RENEWAL_INTERVAL);
        if self.job.is_some() {
            return;
        }
        let is_over = |address: &IpAddr, it: &mut Entry| {
            !wanted.contains(address) && (now - it.wanted_at >= LINGER || is_urgent(*address))
        };
        let removed: Vec<_> = self.addresses.extract_if(.., is_over).map(|it| it.0).collect();
        if !removed.is_empty() || (self.renewed_at.is_none() && !wanted.is_empty()) {
            self.renewed_at = Some(now);
            self.job = Some(spawn_blocking(move || apply(wanted, &removed)));
        }
    }

    /// Why packets to `address` would not be accepted.
    pub(super) fn obstacle(&self, address: IpAddr) -> Option<RouteReason> {
        let entry = self.addresses.get(&address)?;
        // A renewal that times out changes nothing while the lease lasts.
        let is_leased = entry.leased_at.is_some_and(|it| it.elapsed() < LEASE / 2);
        (!is_leased).then_some(if entry.has_failed {
            RouteReason::AddressFailed
        } else {
            RouteReason::Starting
        })
    }

    /// Takes over the addresses of the previous process.
    pub(super) fn adopt(&mut self, addresses: impl Iterator<Item = IpAddr>) {
        let now = Instant::now();
        self.addresses.extend(
            addresses
                .map(|it| (it, Entry { wanted_at: now, leased_at: Some(now), has_failed: false })),
        );
    }

    pub(super) fn is_empty(&self) -> bool {
        self.addresses.is_empty()
    }

    pub(super) async fn clear(&mut self) {
        if let Some(job) = self.job.take() {
            drop(job.await);
        }
        let removed: Vec<_> = std::mem::take(&mut self.addresses).into_keys().collect();
        if !removed.is_empty() {
            drop(spawn_blocking(move || apply(BTreeSet::new(), &removed)).await);
        }
    }

    fn note(&mut self, address: IpAddr, result: &io::Result<()>) {
        let Some(entry) = self.addresses.get_mut(&address) else { return };
        match result {
            Ok(()) => entry.leased_at = Some(Instant::now()),
            Err(error) if !entry.has_failed => {
                tracing::warn!(%address, %error, "cannot add an address to the loopback interface");
            }
            Err(_) => {}
        }
        entry.has_failed = result.is_err();
    }
}

fn apply(added: BTreeSet<IpAddr>, removed: &[IpAddr]) -> Outcomes {
    let host_length = |address| VirtualAddress::new(address).prefix_length();
    let mut netlink = match Netlink::open() {
        Ok(netlink) => netlink,
        Err(error) => return added.into_iter().map(|it| (it, Err(error.kind().into()))).collect(),
    };
    for address in removed {
        // Otherwise it goes with its lease.
        let _expiring = netlink.remove_address(LOOPBACK, *address, host_length(*address));
    }
    let renew =
        |address| match netlink.renew_address(LOOPBACK, address, host_length(address), LEASE) {
            Ok(true) => (address, Ok(())),
            _ => (address, netlink.add_address(LOOPBACK, address, host_length(address), LEASE)),
        };
    added.into_iter().map(renew).collect()
}

//! Finds other hosts that use a floating address of this node. The clients that they attract never arrive here.
//!
//! Invariant: addresses are probed only while clients may be missing or a duplicate is known, because RFC 5227 §2.1 forbids
//! routine probes.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ballast_model::diagnostic::{HaProblem, Hindrance, NodeHindrance};
use ballast_model::{Config, Diagnostic};
use ballast_vrrp::State;
use ballast_vrrp::announce::MacAddress;
use futures_util::future::join_all;
use tokio::time::{MissedTickBehavior, interval};

use super::Serving;
use super::neighbors::exchange;
use crate::Inner;
use crate::engine::Command;
use crate::kernel::Device;
use crate::tracking::solicit::{self, Reply};

const INTERVAL: Duration = Duration::from_secs(2);
const REPLY_LIMIT: Duration = Duration::from_millis(400);
/// Replies in a row that make a fault. They span more than the 4 s for which a killed owner keeps its addresses.
const FALL_COUNT: u32 = 4;
/// Most addresses that are probed at one turn, besides the known duplicates.
pub(crate) const ADDRESS_MAX_COUNT: usize = 16;

/// The floating addresses for which another host has replied.
#[derive(Debug, Default)]
pub(super) struct Duplicates(BTreeMap<IpAddr, Duplicate>);

#[derive(Debug)]
struct Duplicate {
    group: String,
    mac: MacAddress,
    reply_count: u32,
}

/// A floating address of a group that this node owns.
struct Owned<'a> {
    group: &'a str,
    address: IpAddr,
    device: &'a Device,
}

impl Duplicates {
    /// One problem for each address that a virtual server listens on.
    pub(super) fn problems(&self, config: &Config, node: &str) -> impl Iterator<Item = Diagnostic> {
        self.confirmed().filter_map(move |(address, it)| {
            let listens = |own: &IpAddr| own == address || own.is_unspecified() && own.is_ipv4() == address.is_ipv4();
            let servers = config.virtual_servers.iter().filter(|it| it.spec.addresses.iter().any(listens));
            let virtual_servers: Vec<_> = servers.map(|it| it.name.clone()).collect();
            let error = format!(
                "the host with MAC address {} also uses {address}; remove the address from that host, or if it is another node, check \
                 the network and the firewalls between the nodes",
                written(it.mac)
            );
            let cause = Hindrance::NotRunnable { error }.into();
            let (group, causes) = (it.group.clone(), vec![NodeHindrance { node: node.to_owned(), cause }]);
            let (sites, pools) = Default::default();
            (!virtual_servers.is_empty()).then(|| HaProblem::ClientsCutOff { group, virtual_servers, sites, pools, causes }.into())
        })
    }

    /// The groups that have a duplicate address.
    pub(super) fn groups(&self) -> impl Iterator<Item = &String> {
        self.confirmed().map(|(_, it)| &it.group)
    }

    fn confirmed(&self) -> impl Iterator<Item = (&IpAddr, &Duplicate)> {
        self.0.iter().filter(|it| it.1.reply_count >= FALL_COUNT)
    }

    /// Takes in who has replied for the addresses that were probed. One lost reply does not end a fault.
    fn finish(&mut self, probed: &[&Owned<'_>], replies: &BTreeMap<IpAddr, MacAddress>) {
        let mut before = std::mem::take(&mut self.0);
        for &&Owned { group, address, .. } in probed {
            let known = before.remove(&address);
            let duplicate = match replies.get(&address) {
                Some(&mac) => {
                    let reply_count = known.map_or(1, |it| it.reply_count.saturating_add(1));
                    if reply_count == FALL_COUNT {
                        tracing::warn!(group, %address, mac = written(mac), "another host uses a floating address");
                    }
                    Some(Duplicate { group: group.to_owned(), mac, reply_count })
                }
                None => known
                    .filter(|it| it.reply_count > FALL_COUNT)
                    .map(|it| Duplicate { reply_count: FALL_COUNT, ..it }),
            };
            self.0.extend(duplicate.map(|it| (address, it)));
        }
    }
}

pub(crate) fn written(mac: MacAddress) -> String {
    mac.map(|byte| format!("{byte:02x}")).join(":")
}

impl Inner {
    pub(crate) fn has_duplicate_address(&self) -> bool {
        self.serving().duplicates.groups().next().is_some()
    }
}

/// The addresses for which another host replies, with its MAC address. `devices` are those of this machine.
pub(crate) async fn probe(
    targets: impl Iterator<Item = (&Device, IpAddr)>,
    devices: &[Device],
) -> BTreeMap<IpAddr, MacAddress> {
    let is_foreign = |reply: &Reply| devices.iter().all(|it| it.mac != reply.mac);
    let replies = join_all(targets.map(async |(device, address)| {
        let frame = solicit::probe(device, address).ok()?;
        Some((address, exchange((device, address), &frame, REPLY_LIMIT, is_foreign).await.ok()??))
    }));
    replies.await.into_iter().flatten().collect()
}

/// Runs until the node stops.
pub(crate) async fn run(inner: Arc<Inner>) {
    let (mut ticks, mut skipped_count) = (interval(INTERVAL), 0);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    while inner.stop.run_until_cancelled(ticks.tick()).await.is_some() {
        inner.stop.run_until_cancelled(test(&inner, &mut skipped_count)).await;
    }
}

/// `skipped_count` rotates through the addresses.
async fn test(inner: &Inner, skipped_count: &mut usize) {
    let (published, snapshot) = (inner.published.load_full(), inner.snapshot.load_full());
    // A second VRRP owner is reported as such.
    let groups = published.groups.iter().filter(|it| {
        let group = snapshot.state.config.traffic_groups.get(&it.name);
        it.view.state == State::Active
            && it.unheard.is_none()
            && it.foreign_owner.is_none()
            && group.is_some_and(|it| it.spec.tracking.automatic)
    });
    let mut owned = Vec::new();
    for (group, interface) in
        groups.flat_map(|it| it.layout.interfaces.iter().map(move |one| (it, one)))
    {
        if let Some(device) = published.devices.iter().find(|it| it.index == interface.index) {
            let addresses = interface.addresses.iter();
            owned.extend(addresses.map(|&address| Owned { group: &group.name, address, device }));
        }
    }
    let probed: Vec<_> = {
        let serving = inner.serving();
        let (mut known, others): (Vec<_>, Vec<_>) =
            owned.iter().partition(|it| serving.duplicates.0.contains_key(&it.address));
        if serving.may_miss_clients || serving.inbound.has_suspects() {
            *skipped_count = (*skipped_count + ADDRESS_MAX_COUNT) % others.len().max(1);
            let count = others.len().min(ADDRESS_MAX_COUNT);
            known.extend(others.into_iter().cycle().skip(*skipped_count).take(count));
        }
        known
    };
    let targets = probed.iter().map(|it| (it.device, it.address));
    let replies = probe(targets, &published.devices).await;
    let Serving { duplicates, inbound, .. } = &mut *inner.serving();
    let was_confirmed = duplicates.confirmed().next().is_some();
    duplicates.finish(&probed, &replies);
    // A failover would not help, and would leave this node degraded.
    duplicates.0.values().for_each(|it| inbound.excuse(&it.group));
    // This wins back the neighbors that have learned the other host's MAC address, also after that host is gone.
    if was_confirmed || duplicates.confirmed().next().is_some() {
        inner.command(Command::Announce);
    }
}

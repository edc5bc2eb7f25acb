//! Fills the maps of the XDP program's gate, which enforces bans and lists of server names.
//!
//! Invariant: a ban affects only the addresses and ports that its virtual server really serves.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::net::IpAddr;
use std::{fmt, io};

use ballast_l4_packet::layout::SERVICE_MAX_COUNT;
use ballast_l4_packet::layout::gate::{
    GateCount, GateCounts, HAS_BANS, HAS_NAMES, IS_PROXIED, ban_key,
};
use ballast_l4_packet::server_name::NameRules;
use ballast_model::packets::DropReason;
use ballast_model::{Cidr, Config, VirtualServerSpec};

use crate::image::changes::Prefix;
use crate::image::{listeners, lists};
use crate::maps::gate::{Content, GateMaps};

#[cfg(test)]
mod tests;

/// The XDP program's clock is coarse, so it keeps a ban this much longer. The node removes it on time.
const BAN_SLACK_S: u64 = 3;

/// For each virtual server's UID: the banned networks, and until when in ms since the Unix epoch.
pub type ActiveBans = HashMap<String, Vec<(Cidr, u64)>>;

/// The node's bans and attack statistics.
pub trait Defenses: fmt::Debug + Send + Sync {
    /// Changes whenever [`bans`](Self::bans) does.
    fn version(&self) -> u64;
    /// The active bans.
    fn bans(&self) -> ActiveBans;
    /// The names of the virtual servers whose ports may belong to another process.
    fn unbound(&self) -> Vec<String>;
    /// Adds to a virtual server's connection attempts: not banned, banned, and refused for their server name.
    fn count(&self, uid: &str, attempts: [u64; 3]);
}

/// What the gate's maps follow from.
pub(crate) struct Inputs<'a> {
    pub(crate) config: &'a Config,
    pub(crate) bans: ActiveBans,
    pub(crate) unbound: &'a [String],
    /// What a wildcard address stands for.
    pub(crate) own_addresses: Vec<IpAddr>,
}

/// The virtual servers that have used the gate, by UID. Each keeps its number and counters until it is deleted.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    servers: HashMap<String, (u32, GateCounts)>,
    /// The kernel's counters when they were last read, by number.
    counted: Vec<GateCounts>,
}

impl Gate {
    /// What the maps should hold.
    pub(crate) fn content(&mut self, inputs: &Inputs<'_>) -> Content {
        let (all, mut content) = (&inputs.config.virtual_servers, Content::default());
        let taken: HashSet<u32> = self.servers.values().map(|it| it.0).collect();
        let mut free = (0..SERVICE_MAX_COUNT).filter(|number| !taken.contains(number));
        let mut before = std::mem::take(&mut self.servers);
        for server in all.iter() {
            let (spec, known) = (&server.spec, before.remove(&server.uid));
            let is_served = spec.mode.forwards_packets() || !inputs.unbound.contains(&server.name);
            let bans = inputs.bans.get(&server.uid).filter(|_| is_served);
            let names = spec.packet_settings().server_names.as_ref();
            let flags = bans.map_or(0, |_| HAS_BANS) | names.map_or(0, |_| HAS_NAMES);
            let new = || {
                (flags != 0).then(|| free.next()).flatten().map(|it| (it, GateCounts::default()))
            };
            let Some((number, totals)) = known.or_else(new) else { continue };
            self.servers.insert(server.uid.clone(), (number, totals));
            if flags == 0 || !spec.enabled {
                continue;
            }
            let flags = if spec.mode.forwards_packets() { flags } else { flags | IS_PROXIED };
            for address in addresses(spec, inputs) {
                content
                    .targets
                    .extend(listeners::prefixes(spec, address).map(|it| (it, number | flags)));
            }
            if let Some(bans) = bans {
                let exempt = spec.never_banned().chain(inputs.config.proxy_networks(spec));
                add_bans(&mut content, number, bans, exempt);
            }
            if let Some(names) = names {
                let rules = NameRules::new(&names.allow, &names.deny, names.allows_missing());
                content
                    .names
                    .extend(rules.0.into_iter().map(|(hash, bits)| ([number.into(), hash], bits)));
            }
        }
        content
    }

    /// Reads the counters, and reports what is new.
    pub(crate) fn collect(
        &mut self,
        maps: &GateMaps,
        defenses: Option<&dyn Defenses>,
    ) -> io::Result<()> {
        let end =
            self.servers.values().map(|it| it.0 + 1).fold(self.counted.len() as u32, u32::max);
        let before = std::mem::replace(&mut self.counted, maps.counts(end)?);
        for (uid, (number, totals)) in &mut self.servers {
            let [old, now] = [&before, &self.counted]
                .map(|it| it.get(*number as usize).copied().unwrap_or_default());
            let new: GateCounts = std::array::from_fn(|at| now[at].saturating_sub(old[at]));
            totals.iter_mut().zip(new).for_each(|(total, new)| *total += new);
            let of = |count: GateCount| new[count as usize];
            let attempts = [
                of(GateCount::Syn),
                of(GateCount::BannedSyn),
                of(GateCount::DeniedName) + of(GateCount::MissingName),
            ];
            if let Some(defenses) = defenses.filter(|_| attempts != [0; 3]) {
                defenses.count(uid, attempts);
            }
        }
        Ok(())
    }

    /// A virtual server's number in the maps.
    pub(crate) fn number(&self, uid: &str) -> Option<u32> {
        self.servers.get(uid).map(|it| it.0)
    }

    /// What it has dropped for a virtual server, by reason.
    pub(crate) fn drops(&self, uid: &str) -> BTreeMap<String, u64> {
        let reasons = [
            (DropReason::Banned, GateCount::Banned),
            (DropReason::ServerName, GateCount::DeniedName),
            (DropReason::NoServerName, GateCount::MissingName),
            (DropReason::Unscanned, GateCount::Unscanned),
        ];
        let totals = self.servers.get(uid).map(|it| it.1).unwrap_or_default();
        let drops = reasons.into_iter().map(|(reason, count)| (reason, totals[count as usize]));
        drops
            .filter(|it| it.1 > 0)
            .map(|(reason, count)| (reason.as_str().to_owned(), count))
            .collect()
    }
}

fn add_bans(
    content: &mut Content,
    number: u32,
    bans: &[(Cidr, u64)],
    exempt: impl Iterator<Item = Cidr>,
) {
    let key = |network: Cidr, is_exempt: bool| {
        let Prefix { bits, data } = lists::prefix(0, network);
        Prefix { bits, data: ban_key(number, is_exempt, network.address().is_ipv4(), data.address) }
    };
    let until_s = |until_ms: u64| u32::try_from(until_ms / 1_000 + BAN_SLACK_S).unwrap_or(u32::MAX);
    content.exemptions.extend(exempt.map(|network| (key(network, true), 0)));
    content
        .bans
        .extend(bans.iter().map(|(network, until_ms)| (key(*network, false), until_s(*until_ms))));
}

/// A wildcard does not stand for routed traffic, nor for an address at which another virtual server has the port.
fn addresses(spec: &VirtualServerSpec, inputs: &Inputs<'_>) -> Vec<IpAddr> {
    let (wildcards, mut addresses): (Vec<IpAddr>, Vec<IpAddr>) =
        spec.addresses.iter().partition(|it| it.is_unspecified());
    for wildcard in wildcards {
        let others = inputs.config.virtual_servers.iter().map(|it| &it.spec);
        let rivals =
            others.filter(|it| it.enabled && spec.port_numbers().any(|port| it.has_port(port)));
        let taken: HashSet<&IpAddr> = rivals.flat_map(|it| &it.addresses).collect();
        addresses.extend(
            inputs
                .own_addresses
                .iter()
                .filter(|it| it.is_ipv4() == wildcard.is_ipv4() && !taken.contains(it)),
        );
    }
    addresses
}

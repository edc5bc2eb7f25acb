//! Selects the site for a client.
//!
//! Healthy sites are ranked by region, then by the name's method. Traffic flows down the ranks: each keeps what its
//! capacity allows. That gives every site a share, and rendezvous hashing draws one.

use std::net::IpAddr;

use ballast_geoip::Geoip;
use ballast_model::gslb::{ChoiceReason, DnsExplanation, ExplainedTarget, TargetState};
use ballast_model::limits::DNS_ADDRESS_MAX_COUNT;
use ballast_model::{GlobalMethod, Location};
use smallvec::SmallVec;

use crate::catalog::GlobalName;
use crate::health::TargetHealth;
use crate::rtt::network_of;

/// The share of a network's queries that goes to sites without a measurement, so that they get one.
const EXPLORATION_SHARE: f64 = 0.05;
const EARTH_RADIUS_KM: f64 = 6_371.0;

pub(crate) struct Choice {
    /// The index of the selected target.
    pub(crate) target: Option<usize>,
    pub(crate) addresses: SmallVec<IpAddr, 4>,
    pub(crate) is_all_down: bool,
}

#[derive(Clone, Copy)]
struct Candidate {
    target: usize,
    /// Lower is better. Only weighted targets share a rank.
    rank: (Tier, u64),
    has_rtt: bool,
    weight: f64,
    /// The part of its traffic that the site keeps.
    room: f64,
    share: f64,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Tier {
    InRegion,
    WithoutRegions,
    OtherRegion,
    Drained,
}

/// Most names have few targets, and a larger inline array would be copied for every query.
type Candidates = SmallVec<Candidate, 4>;

/// The selection for one client.
struct Selection<'a> {
    name: &'a GlobalName,
    health: &'a [TargetHealth],
    client: IpAddr,
    location: Option<Location>,
    ipv6: bool,
}

impl GlobalName {
    /// Whether different clients can get different responses for longer than one query.
    pub(crate) fn depends_on_client(&self) -> bool {
        self.resource.spec.sticky || self.ranks_by_client()
    }

    fn ranks_by_client(&self) -> bool {
        self.uses_location() || self.targets.iter().any(|it| !it.regions.is_empty())
    }

    pub(crate) fn choose(&self, geoip: &Geoip, client: IpAddr, ipv6: bool, random: u64) -> Choice {
        let health = self.health.load();
        let selection = Selection::new(self, &health, geoip, client, ipv6);
        selection.choice(selection.draw(&selection.candidates(), random))
    }

    pub(crate) fn explain(&self, geoip: &Geoip, client: IpAddr, ipv6: bool) -> DnsExplanation {
        let (health, spec) = (self.health.load(), &self.resource.spec);
        let selection = Selection::new(self, &health, geoip, client, ipv6);
        let candidates = selection.candidates();
        let chosen = match spec.sticky {
            true => selection.draw(&candidates, 0),
            false => candidates.iter().rev().max_by(|a, b| a.share.total_cmp(&b.share)).copied(),
        };
        let share = |target: usize| match chosen.filter(|_| spec.sticky) {
            Some(chosen) => f64::from(u8::from(chosen.target == target)),
            None => candidates.iter().find(|it| it.target == target).map_or(0.0, |it| it.share),
        };
        let targets =
            spec.targets.iter().zip(health.iter()).enumerate().map(|(at, (target, health))| {
                ExplainedTarget {
                    site: target.site.clone(),
                    state: health.state,
                    region: selection.region(at).and_then(|it| target.regions.get(it).cloned()),
                    distance_km: selection.distance_km(at),
                    rtt_us: selection.rtt_us(at),
                    share_percent: (share(at) * 100.0).round() as u8,
                }
            });
        let choice = selection.choice(chosen);
        DnsExplanation {
            method: spec.method,
            ignored_as_subnet: self.depends_on_client() && self.ignores_subnet(client),
            location: selection.location,
            site: chosen.map(|it| spec.targets[it.target].site.clone()),
            addresses: choice.addresses.to_vec(),
            reason: match chosen {
                Some(chosen) => selection.reason(&candidates, chosen),
                None if choice.is_all_down => ChoiceReason::AllDown,
                None => ChoiceReason::NoAddress,
            },
            targets: targets.collect(),
        }
    }

    fn uses_location(&self) -> bool {
        matches!(self.resource.spec.method, GlobalMethod::Distance | GlobalMethod::Latency)
    }
}

impl<'a> Selection<'a> {
    fn new(
        name: &'a GlobalName,
        health: &'a [TargetHealth],
        geoip: &Geoip,
        client: IpAddr,
        ipv6: bool,
    ) -> Self {
        let location = name.uses_location().then(|| geoip.locate(client)).flatten();
        Self { name, health, client, location, ipv6 }
    }

    /// The healthy targets, best first, with their shares.
    fn candidates(&self) -> Candidates {
        let usable = self.health.iter().enumerate().filter(|(_, health)| health.state.is_healthy());
        let mut candidates: Candidates =
            usable.map(|(at, health)| self.candidate(at, health)).collect();
        // Overload is no reason to use a drained site, or one with weight 0.
        if candidates.iter().any(|it| it.rank.0 != Tier::Drained) {
            candidates.retain(|it| it.rank.0 != Tier::Drained);
        }
        if candidates.iter().any(|it| it.weight > 0.0) {
            candidates.retain(|it| it.weight > 0.0);
        } else {
            candidates.iter_mut().for_each(|it| it.weight = 1.0);
        }
        candidates.sort_by_key(|it| it.rank);
        // Clients prefer IPv6, so the addresses of a standby would take them from a better site that has none.
        let has_family = |it: &Candidate| {
            self.health[it.target].addresses.iter().any(|address| address.is_ipv6() == self.ipv6)
        };
        let mut best = candidates.iter().take_while(|it| it.rank == candidates[0].rank);
        // RFC 7871 §7.4: resolvers cache an empty response for all clients, so it must not depend on the client.
        let is_offered = !self.ipv6 || self.name.ranks_by_client() || best.any(has_family);
        candidates.retain(|it| is_offered && has_family(it));
        distribute(&mut candidates);
        explore(&mut candidates);
        candidates
    }

    fn candidate(&self, at: usize, health: &TargetHealth) -> Candidate {
        let spec = &self.name.resource.spec;
        let tier = match self.region(at) {
            _ if health.state == TargetState::Drained => Tier::Drained,
            Some(_) => Tier::InRegion,
            None if self.name.targets[at].regions.is_empty() => Tier::WithoutRegions,
            None => Tier::OtherRegion,
        };
        let (rtt_us, weight) = (self.rtt_us(at), spec.targets[at].weight);
        // Measured sites come before located ones, and those before the rest. The order breaks ties.
        let metric = rtt_us
            .map(u64::from)
            .or_else(|| Some(1 << 32 | u64::from(self.distance_km(at)?)))
            .unwrap_or(2 << 32);
        let is_weighted = spec.method == GlobalMethod::Weighted;
        Candidate {
            target: at,
            rank: (tier, if is_weighted { 0 } else { metric << 8 | at as u64 }),
            has_rtt: rtt_us.is_some(),
            weight: f64::from(if is_weighted { weight } else { weight.min(1) }),
            room: 1.0 - f64::from(health.spill_percent) / 100.0,
            share: 0.0,
        }
    }

    /// Weighted rendezvous hashing: when a site leaves, only its own sticky clients move.
    fn draw(&self, candidates: &[Candidate], random: u64) -> Option<Candidate> {
        if let Some(only) = candidates.iter().find(|it| it.share >= 1.0) {
            return Some(*only);
        }
        let seed = if self.name.resource.spec.sticky { network_of(self.client) } else { random };
        let score = |it: &Candidate| {
            let uniform = ((mix(seed ^ self.name.targets[it.target].seed) >> 12) as f64 + 0.5)
                / (1_u64 << 52) as f64;
            it.share / -uniform.ln()
        };
        candidates
            .iter()
            .map(|it| (score(it), *it))
            .max_by(|a, b| a.0.total_cmp(&b.0))
            .map(|it| it.1)
    }

    fn choice(&self, chosen: Option<Candidate>) -> Choice {
        let is_all_down = !self.health.iter().any(|it| it.state.is_healthy());
        let fallback = &self.name.resource.spec.fallback_addresses;
        let mut addresses = SmallVec::new();
        let mut add = |list: &[IpAddr]| {
            for address in list.iter().filter(|it| it.is_ipv6() == self.ipv6) {
                if addresses.len() < DNS_ADDRESS_MAX_COUNT && !addresses.contains(address) {
                    addresses.push(*address);
                }
            }
        };
        match chosen {
            Some(chosen) => add(&self.health[chosen.target].addresses),
            // Clients then use the other family, in which a site is up.
            None if !is_all_down => {}
            None if fallback.is_empty() => self.health.iter().for_each(|it| add(&it.all_addresses)),
            None => add(fallback),
        }
        Choice { target: chosen.map(|it| it.target), addresses, is_all_down }
    }

    fn reason(&self, candidates: &[Candidate], chosen: Candidate) -> ChoiceReason {
        let best = candidates.first().copied().unwrap_or(chosen);
        let has_rival =
            candidates.iter().any(|it| it.target != chosen.target && it.rank.0 == chosen.rank.0);
        match chosen.rank.0 {
            Tier::Drained => ChoiceReason::LastResort,
            _ if best.rank != chosen.rank && best.room < 1.0 => ChoiceReason::Spillover,
            Tier::InRegion if !has_rival => ChoiceReason::Region,
            _ if self.name.resource.spec.method == GlobalMethod::Weighted => ChoiceReason::Weight,
            _ if best.has_rtt => ChoiceReason::Latency,
            _ if self.distance_km(chosen.target).is_some() => ChoiceReason::Distance,
            _ => ChoiceReason::Order,
        }
    }

    fn region(&self, target: usize) -> Option<usize> {
        self.name.targets[target].regions.iter().position(|it| it.all.contains(self.client))
    }

    fn distance_km(&self, target: usize) -> Option<u32> {
        let (from, to) = (self.location?, self.name.targets[target].location?);
        let haversine = |degrees: f64| (degrees.to_radians() / 2.0).sin().powi(2);
        let cosines = from.latitude.to_radians().cos() * to.latitude.to_radians().cos();
        let angle = haversine(to.latitude - from.latitude)
            + cosines * haversine(to.longitude - from.longitude);
        Some((2.0 * EARTH_RADIUS_KM * angle.sqrt().min(1.0).asin()).round() as u32)
    }

    fn rtt_us(&self, target: usize) -> Option<u32> {
        let is_used = self.name.resource.spec.method == GlobalMethod::Latency;
        is_used.then(|| self.health[target].rtts.read().get(network_of(self.client))).flatten()
    }
}

/// Lets each rank keep what it has room for. What no site has room for is spread over all of them.
fn distribute(candidates: &mut [Candidate]) {
    let mut remaining = 1.0;
    for rank in candidates.chunk_by_mut(|a, b| a.rank == b.rank) {
        let kept = remaining * rank.iter().map(|it| it.room).fold(0.0, f64::max);
        let total: f64 = rank.iter().map(|it| it.weight * it.room).sum();
        if total > 0.0 {
            rank.iter_mut().for_each(|it| it.share = kept * it.weight * it.room / total);
        }
        remaining -= kept;
    }
    let total: f64 = candidates.iter().map(|it| it.weight).sum();
    candidates.iter_mut().for_each(|it| it.share += remaining * it.weight / total);
}

/// A site is only measured by clients that are sent there.
fn explore(candidates: &mut [Candidate]) {
    let Some(best) = candidates.first().filter(|it| it.has_rtt).copied() else { return };
    let is_unmeasured = |it: &Candidate| !it.has_rtt && it.rank.0 == best.rank.0 && it.room >= 1.0;
    let count = candidates.iter().filter(|it| is_unmeasured(it)).count();
    for candidate in candidates.iter_mut().filter(|_| count > 0) {
        let extra = if is_unmeasured(candidate) { EXPLORATION_SHARE / count as f64 } else { 0.0 };
        candidate.share = candidate.share * (1.0 - EXPLORATION_SHARE) + extra;
    }
}

/// The `SplitMix64` output function. Sticky clients move if it changes.
pub(crate) fn mix(value: u64) -> u64 {
    let value = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let value = (value ^ value >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ value >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ value >> 31
}

#[cfg(test)]
mod tests;

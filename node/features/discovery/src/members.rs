//! The members that one pool has from one service. Pure.
//!
//! Invariant: a listing without a usable instance removes no member, unless the member is in maintenance, is known to have
//! stopped, or has lost its address to another instance.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use ballast_balance::DiscoveredMember;
use ballast_model::discovery::ServiceStatus;
use ballast_model::limits::MEMBER_WEIGHT_MAX;
use ballast_model::{Message, PoolService, message};
use serde::{Deserialize, Serialize};

use crate::listing::{Condition, Instance, Listing, Location, has_tags};
use crate::stored;

/// How much longer a member that has left stays if it has connections, or an operator has taken it out of service.
const HELD_TIME: Duration = Duration::from_secs(3_600);
/// How often those connections are counted.
const BUSY_INTERVAL: Duration = Duration::from_secs(1);

/// Instances whose checks fail within this time of the last one's are kept together with it.
const COMMON_FAILURE_TIME: Duration = Duration::from_secs(15);

/// Two instances that are listed at one address for this long are one server under two names.
const ALIAS_TIME: Duration = Duration::from_secs(30);

/// The instances of all pools, by their address.
pub(crate) type Occupants = BTreeMap<SocketAddr, BTreeSet<String>>;

/// The other instances at the members' addresses. Each has the time when it appeared, until it counts as an alias.
type Aliases = BTreeMap<(SocketAddr, String), Option<Instant>>;

#[derive(Clone, Debug, Default)]
pub(crate) struct Members {
    /// The instances that an operator has taken out of service.
    pub(crate) held: BTreeSet<String>,
    /// Whether a UDP virtual server uses the pool.
    pub(crate) is_udp: bool,
    /// Whether another service of the pool, or the other pool of its rollout, has a healthy instance. None that fails its
    /// checks needs to be kept then.
    pub(crate) has_others: bool,
    /// Whether a healthy pool has replaced this one, so that no instance needs to be kept at all.
    pub(crate) is_replaced: bool,
    /// Whether the entry's tags were edited since the last update. The members that they no longer select then get no drain
    /// time, so that the edit can be judged, and undone, by its effect on clients.
    pub(crate) is_edited: bool,
    present: Vec<DiscoveredMember>,
    /// Each with the end of its drain, oldest first.
    leaving: Vec<(DiscoveredMember, Instant)>,
    aliases: Aliases,
    is_empty: bool,
    ignored: Vec<Message>,
    /// The names that the instances that are not ready would have as members.
    not_ready: Vec<String>,
}

/// What another entry for the same service can start with.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct LastKnown {
    pub(crate) instances: Vec<stored::Instance>,
    /// False if they were only kept.
    pub(crate) is_healthy: bool,
}

impl Members {
    /// Starts with the members of a previous process, or of another pool.
    pub(crate) fn remembered(present: Vec<DiscoveredMember>) -> Self {
        Self { present, ..Self::default() }
    }

    /// Continues the drains that a previous process has started.
    pub(crate) fn with_leaving(self, leaving: Vec<(DiscoveredMember, Instant)>) -> Self {
        Self { leaving, ..self }
    }

    /// Accepts as aliases the `others` that have been members at the same addresses as its own.
    pub(crate) fn with_aliases<'a>(
        mut self,
        others: impl Iterator<Item = &'a DiscoveredMember>,
    ) -> Self {
        let own: BTreeSet<_> = self.present.iter().map(|it| it.address).collect();
        let shared = others.filter(|it| !it.is_leaving && own.contains(&it.address));
        self.aliases.extend(shared.map(|it| ((it.address, it.instance.clone()), None)));
        self
    }

    pub(crate) fn update(&mut self, service: &PoolService, listing: &Listing, now: Instant) {
        let mut found = self.usable(service, listing);
        let condition = |member: &DiscoveredMember| {
            listing.instances.iter().find(|it| it.name == member.instance).map(|it| it.condition)
        };
        let has_stopped = |member: &DiscoveredMember| {
            let instance = listing.instances.iter().find(|it| it.name == member.instance);
            listing.is_complete && instance.is_none_or(|it| it.has_released(member.address))
        };
        self.is_empty = found.is_empty();
        if !self.is_replaced && found.iter().all(|it| self.held.contains(&it.instance)) {
            // When something that all instances depend on fails, their checks fail one after another.
            let drain_time = Duration::from_secs(service.drain_s.into());
            let recent = self.leaving.iter().filter(|(it, until)| {
                it.is_failing
                    && !self.present.is_empty()
                    && !listing.is_complete
                    && now + drain_time < *until + COMMON_FAILURE_TIME
                    && condition(it) == Some(Condition::NotReady)
            });
            let recent: Vec<_> = recent
                .map(|it| DiscoveredMember { is_leaving: false, is_failing: false, ..it.0.clone() })
                .collect();
            let kept = self.present.iter().chain(&recent).filter(|member| {
                found
                    .iter()
                    .all(|it| it.instance != member.instance && it.address != member.address)
                    && condition(member) != Some(Condition::Maintenance)
                    && !(self.has_others && condition(member) == Some(Condition::NotReady))
                    && !has_stopped(member)
                    && !self.has_lost_address(member, service, [listing; 2])
            });
            let kept: Vec<_> = kept.cloned().collect();
            self.is_empty |= !kept.is_empty();
            found.extend(kept);
        }
        // A container that joins a second network still serves on the first.
        let ambiguous = listing.instances.iter().filter(|it| {
            matches!(it.location, Location::Ambiguous)
                && it.condition == Condition::Ready
                && is_selected(service, it)
        });
        for instance in ambiguous.filter(|_| !self.is_replaced) {
            let is_own = |it: &DiscoveredMember| it.instance == instance.name;
            if !found.iter().any(is_own) {
                let own =
                    self.present.iter().find(|it| is_own(it) && instance.occupies(it.address));
                found.extend(own.cloned());
            }
        }
        let addresses: BTreeSet<_> = found.iter().map(|it| it.address).collect();
        let until = now + Duration::from_secs(service.drain_s.into());
        let before = std::mem::replace(&mut self.present, found);
        let is_edited = std::mem::take(&mut self.is_edited);
        self.leaving.extend(before.into_iter().map(|it| {
            let is_failing = is_edited && !self.held.contains(&it.instance);
            (
                DiscoveredMember { is_leaving: true, is_failing, ..it },
                if is_failing { now } else { until },
            )
        }));
        self.leaving.retain_mut(|(it, _)| {
            // Its persistent sessions would fail.
            it.is_failing |=
                condition(it) == Some(Condition::NotReady) && !self.held.contains(&it.instance);
            let is_duplicate =
                |other: &Instance| condition(it).is_some() && is_selected(service, other);
            !has_stopped(it)
                && !addresses.contains(&it.address)
                && !is_reused(it, listing, &self.aliases, is_duplicate)
        });
        let excess_count = self.leaving.len().saturating_sub(service.instance_max_count as usize);
        self.leaving.drain(..excess_count);
    }

    pub(crate) fn add_occupants(&self, occupants: &mut Occupants) {
        for member in &self.present {
            occupants.entry(member.address).or_default().insert(member.instance.clone());
        }
    }

    /// Notes the other instances at the addresses of the members that their source still lists.
    pub(crate) fn note_aliases(&mut self, occupants: &Occupants, now: Instant) {
        if self.is_empty {
            return;
        }
        let before = std::mem::take(&mut self.aliases);
        for member in &self.present {
            let others = occupants.get(&member.address).into_iter().flatten();
            for key in
                others.filter(|it| **it != member.instance).map(|it| (member.address, it.clone()))
            {
                let since = before.get(&key).copied().unwrap_or(Some(now));
                self.aliases.insert(key, since.filter(|it| now - *it < ALIAS_TIME));
            }
        }
    }

    /// Removes the members that `own` no longer lists, and whose address an instance in another listing has.
    pub(crate) fn remove_reused<'a>(
        &mut self,
        (service, own): (&PoolService, &Listing),
        others: &(impl Iterator<Item = &'a Listing> + Clone),
    ) {
        let is_listed =
            |member: &DiscoveredMember| own.instances.iter().any(|it| it.name == member.instance);
        if self.is_empty {
            let mut present = std::mem::take(&mut self.present);
            present.retain(|member| {
                is_listed(member)
                    || !others.clone().any(|it| self.has_lost_address(member, service, [own, it]))
            });
            self.present = present;
        }
        self.leaving.retain(|(member, _)| {
            is_listed(member)
                || !others.clone().any(|it| is_reused(member, it, &self.aliases, |_| false))
        });
    }

    /// Whether an instance in `listing` has taken the address of one of the last members. One that the pool selects has not,
    /// until it is ready: it may be the same server under a new ID.
    fn has_lost_address(
        &self,
        member: &DiscoveredMember,
        service: &PoolService,
        [own, listing]: [&Listing; 2],
    ) -> bool {
        is_reused(member, listing, &self.aliases, |occupant| {
            let mut same =
                own.instances.iter().filter(|it| it.name == occupant.name).chain([occupant]);
            !self.has_others
                && !self.held.contains(&occupant.name)
                && same.any(|it| it.condition == Condition::NotReady && is_selected(service, it))
        })
    }

    /// Removes the `stopped` instances, except those that are ready again in a listing from another node.
    pub(crate) fn remove_stopped(&mut self, stopped: &BTreeSet<String>, listing: Option<&Listing>) {
        let is_kept = |member: &DiscoveredMember| {
            let mut instances = listing.iter().flat_map(|it| &it.instances);
            !stopped.contains(&member.instance)
                || instances
                    .any(|it| it.name == member.instance && it.condition == Condition::Ready)
        };
        self.present.retain(is_kept);
        self.leaving.retain(|it| is_kept(&it.0));
    }

    /// The ready instances that fit into the pool. Notes why the others do not.
    fn usable(&mut self, service: &PoolService, listing: &Listing) -> Vec<DiscoveredMember> {
        let selected = listing.instances.iter().filter(|it| is_selected(service, it));
        let (mut ready, others): (Vec<_>, Vec<_>) =
            selected.partition(|it| it.condition == Condition::Ready);
        let names = others.iter().filter_map(|it| {
            Some(format!("{}@{}", it.name, it.address(service.port, self.is_udp).ok()?))
        });
        self.not_ready = names.take(service.instance_max_count as usize).collect();
        let current: BTreeSet<_> = self.present.iter().map(|it| &it.instance).collect();
        ready.sort_by_key(|it| (!current.contains(&it.name), &it.name));
        let (mut found, mut addresses, max) =
            (Vec::new(), BTreeSet::new(), service.instance_max_count);
        self.ignored.clear();
        for instance in ready {
            let why = match instance.address(service.port, self.is_udp) {
                // Draining one of two members with the same address would not drain the server.
                Ok(address) if addresses.contains(&address) => message!(
                    "discovery.same_address",
                    "another instance has its address {address}; a drain of that one does not cover it, so deregister one of them",
                    address
                ),
                Ok(address) if found.len() < max as usize => {
                    addresses.insert(address);
                    let (name, weight) = (instance.name.clone(), instance.weight);
                    found.push(DiscoveredMember {
                        instance: name,
                        address,
                        weight,
                        is_leaving: false,
                        is_failing: false,
                    });
                    continue;
                }
                Ok(_) => {
                    message!("discovery.too_many", "instance_max_count is {max}; raise it", max)
                }
                Err(why) => why,
            };
            self.ignored.push(message!(
                "discovery.ignored",
                "{instance}: {why}",
                instance = instance.name,
                why
            ));
        }
        // Consul's weights go up to 65,535, so their ratios are kept instead.
        let product = |weight: u16| u64::from(weight) * u64::from(service.weight);
        let highest =
            found.iter().map(|it| product(it.weight)).fold(MEMBER_WEIGHT_MAX.into(), u64::max);
        for member in &mut found {
            let scaled = (product(member.weight) * u64::from(MEMBER_WEIGHT_MAX)).div_ceil(highest);
            member.weight = u16::try_from(scaled).unwrap_or(MEMBER_WEIGHT_MAX);
        }
        found.sort_by(|one, other| one.instance.cmp(&other.instance));
        found
    }

    /// Removes the members whose drain has ended. One that `is_busy` loses its sessions but stays, so that its connections are
    /// still counted and can be closed. Returns when to call this again.
    pub(crate) fn expire(
        &mut self,
        now: Instant,
        is_busy: impl Fn(&DiscoveredMember) -> bool,
    ) -> Option<Instant> {
        let mut next = None::<Instant>;
        self.leaving.retain_mut(|(member, until)| {
            let latest = *until + HELD_TIME;
            let mut end = if self.held.contains(&member.instance) { latest } else { *until };
            // A UDP session moves only when its member is removed.
            if end <= now && !self.is_udp && is_busy(member) {
                (member.is_failing, end) = (true, latest.min(now + BUSY_INTERVAL));
            }
            next = next.into_iter().chain((end > now).then_some(end)).min();
            end > now
        });
        next
    }

    pub(crate) fn has_healthy(&self) -> bool {
        self.has_healthy_except(&BTreeSet::new())
    }

    /// `down` has the addresses that the pool's own checks have marked down.
    pub(crate) fn has_healthy_except(&self, down: &BTreeSet<SocketAddr>) -> bool {
        let serves = |it: &DiscoveredMember| {
            !self.held.contains(&it.instance) && !down.contains(&it.address)
        };
        !self.is_empty && self.present.iter().any(serves)
    }

    pub(crate) fn last_known(&self) -> LastKnown {
        LastKnown {
            instances: self.present.iter().map(stored::instance).collect(),
            is_healthy: self.has_healthy(),
        }
    }

    pub(crate) fn all(&self) -> Vec<DiscoveredMember> {
        self.present.iter().chain(self.leaving.iter().map(|it| &it.0)).cloned().collect()
    }

    pub(crate) fn status(
        &self,
        pool: &str,
        service: &str,
        is_from_earlier_entry: bool,
    ) -> ServiceStatus {
        let weighted = self.all().into_iter().filter(|it| it.weight != 1);
        ServiceStatus {
            pool: pool.to_owned(),
            service: service.to_owned(),
            member_count: self
                .present
                .iter()
                .filter(|it| !self.is_empty || !self.held.contains(&it.instance))
                .count(),
            is_empty: self.is_empty,
            is_from_earlier_entry,
            not_ready: self.not_ready.clone(),
            weights: weighted.map(|it| (it.name(), it.weight)).collect(),
            ignored_count: self.ignored.len(),
            error: self.ignored.first().map(|it| it.text.clone()),
            error_key: self.ignored.first().and_then(|it| it.key.clone()),
        }
    }
}

/// Whether the member's clients would now reach another instance, which may be another team's.
fn is_reused(
    member: &DiscoveredMember,
    listing: &Listing,
    aliases: &Aliases,
    is_exempt: impl Fn(&Instance) -> bool,
) -> bool {
    let is_alias = |it: &Instance| aliases.get(&(member.address, it.name.clone())) == Some(&None);
    let occupants = || listing.instances.iter().filter(|it| it.occupies(member.address));
    // A server that has crashed stays registered in Consul, so only a ready instance shows that it still has the address.
    let holds = |it: &Instance| listing.is_complete || it.condition == Condition::Ready;
    occupants().any(|it| it.name != member.instance && !is_alias(it) && !is_exempt(it))
        && !occupants().any(|it| it.name == member.instance && holds(it))
}

fn is_selected(service: &PoolService, instance: &Instance) -> bool {
    instance.service == service.service && has_tags(&instance.tags, &service.tags)
}

#[cfg(test)]
mod tests;

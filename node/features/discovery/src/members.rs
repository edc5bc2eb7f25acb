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

use crate::listing::{Condition, Instance, Listing, has_tags};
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
            !has_stopped(it)
                && !addresses.contains(&it.address)
                && !is_reused(it, listing, &self.aliases, |_| false)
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
    occupants().any(|it| !is_alias(it) && !is_exempt(it))
        && occupants().all(|it| it.name != member.instance)
}

fn is_selected(service: &PoolService, instance: &Instance) -> bool {
    instance.service == service.service && has_tags(&instance.tags, &service.tags)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::Condition::{Maintenance, NotReady, Ready};
    use crate::listing::Location;

    /// The members after each listing. An instance is its name, the last octet of its address, and its condition. Its
    /// service is the first letter of its name. A member that is leaving has a `-`, or a `!` if it is failing.
    fn after(service: &PoolService, listings: &[&[(&str, u8, Condition)]]) -> (Members, String) {
        let mut members = Members { held: ["a9".to_owned()].into(), ..Members::default() };
        for instances in listings {
            members.update(service, &listing(instances), Instant::now());
        }
        let names = names(&members);
        (members, names)
    }

    fn names(members: &Members) -> String {
        let mark = |it: &DiscoveredMember| match (it.is_leaving, it.is_failing) {
            (_, true) => "!",
            (true, _) => "-",
            _ => "",
        };
        members
            .all()
            .iter()
            .map(|it| format!("{}{}", it.instance, mark(it)))
            .collect::<Vec<_>>()
            .join(" ")
    }

    fn listing(listing: &[(&str, u8, Condition)]) -> Listing {
        let instances = listing.iter().map(|(name, last, condition)| Instance {
            name: (*name).to_owned(),
            service: name[..1].to_owned(),
            tags: Vec::new(),
            condition: *condition,
            weight: u16::from(*last) * 250,
            location: Location::Own([10, 0, 0, *last].into()),
            ips: Vec::new(),
            port: Some(80),
        });
        Listing { instances: instances.collect(), ..Listing::default() }
    }

    const BOTH: &[(&str, u8, Condition)] = &[("a1", 1, Ready), ("a2", 2, Ready), ("b1", 3, Ready)];

    #[test]
    fn an_instance_that_leaves_is_drained_and_then_removed() {
        let service = PoolService::new("s", "a");
        let (mut members, names) = after(&service, &[BOTH, &[("a2", 2, Ready)]]);
        assert_eq!(names, "a2 a1-");
        assert_eq!(after(&service, &[BOTH, &[("a1", 1, NotReady), ("a2", 2, Ready)]]).1, "a2 a1!");
        let end = members.expire(Instant::now(), |_| false).unwrap();
        let mut busy = members.clone();
        assert_eq!(busy.expire(end, |_| true), Some(end + BUSY_INTERVAL));
        assert_eq!(self::names(&busy), "a2 a1!");
        assert_eq!(busy.expire(end + HELD_TIME, |_| true), None);
        assert_eq!((members.expire(end, |_| false), members.all().len()), (None, 1));
        assert_eq!(after(&service, &[BOTH, &[("a2", 2, Ready)], BOTH]).1, "a1 a2");
    }

    #[test]
    fn members_that_an_edit_deselects_lose_their_sessions_at_once() {
        let (mut members, _) = after(&PoolService::new("s", "a"), &[BOTH]);
        members.is_edited = true;
        members.update(&PoolService::new("s", "b"), &listing(BOTH), Instant::now());
        members.expire(Instant::now(), |it| it.instance == "a1");
        assert_eq!(names(&members), "b1 a1!", "open connections are still counted");
    }

    #[test]
    fn the_last_members_are_kept_unless_they_are_in_maintenance() {
        let service = PoolService::new("s", "a");
        let (members, names) = after(&service, &[BOTH, &[]]);
        assert_eq!((&*names, members.is_empty), ("a1 a2", true));
        assert_eq!(
            after(&service, &[BOTH, &[("a1", 1, Maintenance), ("a2", 2, NotReady)]]).1,
            "a2 a1-"
        );
    }

    #[test]
    fn a_failing_instance_is_not_kept_if_another_service_has_healthy_ones() {
        let service = PoolService::new("s", "a");
        let (mut members, _) = after(&service, &[BOTH]);
        members.has_others = true;
        members.update(&service, &listing(&[("a1", 1, NotReady)]), Instant::now());
        assert_eq!(names(&members), "a2 a1!");
    }

    #[test]
    fn an_address_that_another_service_has_taken_gets_no_clients() {
        let service = PoolService::new("s", "a");
        assert_eq!(after(&service, &[BOTH, &[], &[("b2", 1, NotReady)]]).1, "a2");
        assert_eq!(after(&service, &[BOTH, &[("a2", 2, Ready), ("b2", 1, Ready)]]).1, "a2");
        assert_eq!(after(&service, &[BOTH, &[("a3", 1, Ready)]]).1, "a3 a2-");
    }

    #[test]
    fn the_last_member_is_kept_until_a_new_instance_at_its_address_is_ready() {
        let (service, old) = (PoolService::new("s", "a"), &[("a1", 1, Ready)][..]);
        for (new, expected) in [
            (&[("a2", 1, NotReady)][..], "a1"),
            (&[("a2", 1, Ready)], "a2"),
            (&[("a2", 1, Maintenance)], ""),
            (&[("a9", 1, NotReady)], ""),
            (&[("a2", 1, NotReady), ("a3", 3, Ready)], "a3"),
        ] {
            let (mut members, _) = after(&service, &[old, &[], new]);
            let new = listing(new);
            members.remove_reused((&service, &new), &[&new].into_iter());
            assert_eq!(names(&members), expected);
        }
    }

    #[test]
    fn a_service_that_has_shared_the_address_for_some_time_does_not_take_it() {
        let (service, start) = (PoolService::new("s", "a"), Instant::now());
        let occupants = [(([10, 0, 0, 1], 80).into(), ["b1".to_owned()].into())].into();
        for (shared_time, member_count) in [(ALIAS_TIME / 2, 0), (ALIAS_TIME, 1)] {
            let (mut members, _) = after(&service, &[&[("a1", 1, Ready)]]);
            members.note_aliases(&occupants, start);
            members.note_aliases(&occupants, start + shared_time);
            members.update(&service, &listing(&[("b1", 1, Ready)]), start + shared_time);
            assert_eq!(members.all().len(), member_count);
        }
        let both = [("a", "a1"), ("b", "b1")].map(|(service, name)| {
            after(&PoolService::new("s", service), &[&[(name, 1, Ready)]]).0.all()
        });
        let mut reloaded = Members::remembered(both[0].clone()).with_aliases(both.iter().flatten());
        reloaded.update(&service, &listing(&[("b1", 1, Ready)]), start);
        assert_eq!(names(&reloaded), "a1");
    }

    #[test]
    fn a_drained_instance_is_no_reason_to_remove_the_last_other_one_and_outlasts_its_drain_time() {
        let (service, both) = (PoolService::new("s", "a"), [("a1", 1, Ready), ("a9", 9, Ready)]);
        assert_eq!(after(&service, &[&both, &[("a1", 1, NotReady), both[1]]]).1, "a9 a1");
        let (mut members, _) = after(&service, &[&both, &both[..1]]);
        members.expire(Instant::now() + Duration::from_secs(600), |_| false);
        assert_eq!(members.all().len(), 2);
    }

    #[test]
    fn an_instance_that_was_stopped_as_its_source_failed_is_not_kept() {
        let (mut members, _) = after(&PoolService::new("s", "a"), &[BOTH]);
        let stopped = ["a1".to_owned()].into();
        members.remove_stopped(&stopped, Some(&listing(BOTH)));
        assert_eq!(members.all().len(), 2);
        members.remove_stopped(&stopped, None);
        assert_eq!(members.all().iter().map(|it| &*it.instance).collect::<Vec<_>>(), ["a2"]);
    }

    #[test]
    fn a_service_whose_instances_are_all_unusable_counts_as_empty() {
        let (service, mut unusable) = (PoolService::new("s", "a"), listing(BOTH));
        let (mut members, _) = after(&service, &[BOTH]);
        unusable.instances.iter_mut().for_each(|it| it.port = None);
        members.update(&service, &unusable, Instant::now());
        let status = members.status("", "", false);
        assert_eq!((status.is_empty, status.member_count, status.ignored_count), (true, 2, 2));
    }

    #[test]
    fn a_container_without_a_usable_address_is_kept_only_while_it_has_its_old_one() {
        let (service, mut moved) = (PoolService::new("s", "a"), listing(BOTH));
        let (mut members, _) = after(&service, &[BOTH]);
        moved.is_complete = true;
        moved
            .instances
            .iter_mut()
            .for_each(|it| it.location = Location::Unknown(Message::verbatim("none")));
        moved.instances[1].ips = vec![[10, 0, 0, 2].into()];
        members.update(&service, &moved, Instant::now());
        assert_eq!(members.all().iter().map(|it| &*it.instance).collect::<Vec<_>>(), ["a2"]);
    }

    #[test]
    fn instances_that_fail_shortly_before_the_last_one_are_kept_with_it() {
        let service = PoolService::new("s", "a");
        for (delay, expected) in [(Duration::ZERO, "a2 a1"), (COMMON_FAILURE_TIME, "a2 a1!")] {
            let (mut members, _) =
                after(&service, &[BOTH, &[("a1", 1, NotReady), ("a2", 2, Ready)]]);
            let failed = listing(&[("a1", 1, NotReady), ("a2", 2, NotReady)]);
            members.update(&service, &failed, Instant::now() + delay);
            assert_eq!(names(&members), expected);
        }
    }

    #[test]
    fn a_second_instance_at_one_address_is_reported() {
        let (members, names) =
            after(&PoolService::new("s", "a"), &[&[("a1", 1, Ready), ("a2", 1, Ready)]]);
        assert_eq!((&*names, members.status("", "", false).ignored_count), ("a1", 1));
    }

    #[test]
    fn large_weights_keep_their_ratio() {
        let (members, _) =
            after(&PoolService::new("s", "a"), &[&[("a1", 1, Ready), ("a4", 4, Ready)]]);
        assert_eq!(members.all().iter().map(|it| it.weight).collect::<Vec<_>>(), [64, 256]);
    }

    #[test]
    fn current_members_are_preferred_beyond_the_limit() {
        let mut service = PoolService::new("s", "a");
        service.instance_max_count = 1;
        let (members, names) = after(&service, &[&[("a2", 2, Ready)], BOTH]);
        assert_eq!(names, "a2");
        assert_eq!(
            members.status("", "", false).error.unwrap(),
            "a1: instance_max_count is 1; raise it"
        );
    }
}

use super::*;
use crate::listing::Condition::{Maintenance, NotReady, Ready};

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
        let (mut members, _) = after(&service, &[BOTH, &[("a1", 1, NotReady), ("a2", 2, Ready)]]);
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
    let (members, _) = after(&PoolService::new("s", "a"), &[&[("a1", 1, Ready), ("a4", 4, Ready)]]);
    assert_eq!(members.all().iter().map(|it| it.weight).collect::<Vec<_>>(), [64, 256]);
    assert_eq!(members.status("", "", false).weights["a1@10.0.0.1:80"], 64);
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

#[test]
fn a_member_that_joins_a_second_network_stays_but_a_new_container_on_two_does_not_join() {
    let (service, mut joined) =
        (PoolService::new("s", "a"), listing(&[BOTH[0], BOTH[1], ("a3", 3, Ready)]));
    let (mut members, _) = after(&service, &[BOTH]);
    joined.is_complete = true;
    for (instance, last) in joined.instances.iter_mut().zip(1..).skip(1) {
        instance.location = Location::Ambiguous;
        instance.ips = vec![[10, 0, 0, last].into(), [10, 0, 1, last].into()];
    }
    members.update(&service, &joined, Instant::now());
    assert_eq!((&*names(&members), members.status("", "", false).ignored_count), ("a1 a2", 2));
}

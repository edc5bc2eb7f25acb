//! Who keeps a group after a silence, and who begins with a new one.

use super::*;
use crate::input::Contact;

const KEPT: u8 = 129;
const TAKEN: u8 = 128;
const PROOF_US: u64 = 3_000_000;

fn contact(contact: Contact) -> Input {
    Input::Standing(Standing { priority: OWN, may_volunteer: true, contact, ..Standing::default() })
}

/// Backup of an Active with that priority, in contact with the cluster.
fn backup_of(priority: u8) -> Rig {
    let mut rig = Rig::new(v4_only());
    rig.give(Input::LinkUp);
    rig.give(contact(Contact::There));
    rig.hear_priority(priority);
    rig
}

/// The one that served all the time had the lower priority, and lost the group to the one that came back.
#[test]
fn who_took_over_while_it_was_cut_off_gives_in_to_the_owner_that_it_did_not_hear() {
    let mut rig = backup_of(OWN - 11);
    let effects = rig.run(2 * ACTIVE_DOWN_US);
    assert_eq!(reasons(&effects), [Reason::Silence]);
    assert!(sent_priorities(&effects).iter().all(|priority| *priority == TAKEN));
    rig.give(contact(Contact::Lost));
    assert_eq!(sent_priorities(&rig.run(30_000_000)).last(), Some(&TAKEN));
    // Contact is back a moment before the other one is heard.
    rig.give(contact(Contact::There));
    rig.run(INTERVAL_US);
    let effects = rig.hear_priority(OWN - 11);
    assert_eq!(reasons(&effects), [Reason::CutOff]);
    assert_eq!(effects.first(), Some(&Effect::RemoveAddresses(vips_v4())));
}

#[test]
fn an_owner_that_was_cut_off_gives_in_to_the_one_that_took_over() {
    let mut rig = backup_of(OWN - 11);
    rig.give(Input::TakeOver);
    rig.give(contact(Contact::Lost));
    assert_eq!(sent_priorities(&rig.run(INTERVAL_US)), [KEPT], "an operator's move, too");
    assert_eq!(reasons(&rig.hear_priority(OWN - 11)), [Reason::CutOff]);
}

#[test]
fn an_owner_stays_where_neither_had_the_cluster() {
    let mut rig = backup_of(OWN - 11);
    rig.give(Input::TakeOver);
    rig.give(contact(Contact::Lost));
    let effects = rig.pass(50_000).hear_priority(TAKEN);
    assert_eq!((reasons(&effects), sent_priorities(&effects)), (vec![], vec![KEPT]));
}

#[test]
fn who_is_seen_to_have_the_cluster_insists_as_ever() {
    let mut rig = backup_of(OWN - 11);
    rig.run(ACTIVE_DOWN_US + PROOF_US + INTERVAL_US);
    assert_eq!(sent_priorities(&rig.run(INTERVAL_US)), [OWN]);
    assert_eq!(reasons(&rig.hear_priority(OWN - 11)), []);
}

#[test]
fn contact_proves_nothing_while_another_reports_to_own_the_group() {
    let mut rig = backup_of(OWN - 11);
    rig.run(2 * ACTIVE_DOWN_US);
    for _ in 0..PROOF_US / INTERVAL_US + 5 {
        rig.give(Input::Heartbeat(report(2, OWN - 11)));
        assert_eq!(sent_priorities(&rig.run(INTERVAL_US)), [TAKEN]);
    }
}

#[test]
fn a_backup_leaves_an_owner_alone_that_is_only_cut_off() {
    for priority in [KEPT, TAKEN] {
        let mut rig = backup_of(priority);
        for _ in 0..50 {
            assert_eq!(reasons(&rig.run(INTERVAL_US)), []);
            rig.hear_priority(priority);
        }
    }
}

#[test]
fn where_groups_go_back_or_others_share_them_priorities_say_what_they_always_did() {
    let failback = GroupConfig { preempt: Preempt::After { delay_ms: 60_000 }, ..v4_only() };
    let shared = GroupConfig { foreign_routers: vec![[10, 0, 0, 77].into()], ..v4_only() };
    for config in [failback, shared] {
        let mut rig = Rig::new(config);
        rig.give(Input::LinkUp);
        rig.give(contact(Contact::There));
        assert_eq!(sent_priorities(&rig.tick_when_due()), [OWN]);
        rig.give(contact(Contact::Lost));
        assert_eq!(sent_priorities(&rig.run(INTERVAL_US)), [OWN]);
    }
}

#[test]
fn a_foreign_router_that_was_never_heard_gets_three_default_intervals() {
    let config = GroupConfig { foreign_routers: vec![[10, 0, 0, 77].into()], ..v4_only() };
    let mut rig = Rig::backup(config);
    assert_eq!(reasons(&rig.run(3_000_000)), []);
    assert_eq!(reasons(&rig.run(500_000)), [Reason::NobodyHeard]);
}

fn later(begin_after_ms: u32) -> Input {
    Input::Standing(Standing { priority: OWN, begin_after_ms, ..Standing::default() })
}

/// Whoever learned of it first took it, and kept it.
#[test]
fn a_new_group_is_left_to_the_preferred_node_for_a_moment() {
    let mut rig = Rig::new(v4_only());
    rig.give(Input::LinkUp);
    rig.give(later(1_000));
    assert_eq!(reasons(&rig.run(ACTIVE_DOWN_US + 999_000)), []);
    assert_eq!(reasons(&rig.run(1_000)), [Reason::NobodyHeard]);
}

#[test]
fn a_group_that_had_an_owner_is_taken_over_without_that_moment() {
    let mut rig = Rig::new(v4_only());
    rig.give(Input::LinkUp);
    rig.give(later(1_000));
    rig.hear_priority(220);
    assert_eq!(reasons(&rig.run(ACTIVE_DOWN_US)), [Reason::Silence]);
    // Nor does it come back with the link.
    rig.give(Input::LinkDown);
    rig.give(Input::LinkUp);
    assert_eq!(reasons(&rig.run(ACTIVE_DOWN_US)), [Reason::NobodyHeard]);
}

#[test]
fn a_survivor_takes_the_group_from_a_dropped_node_but_not_from_another_survivor() {
    for (rival, expected) in [(254, vec![Reason::PeerDegraded]), (255, vec![])] {
        let mut rig = backup_of(rival);
        rig.give(contact(Contact::Survivor));
        let mut effects = Vec::new();
        for _ in 0..10 {
            effects.extend(rig.hear_priority(rival));
            effects.extend(rig.run(INTERVAL_US));
        }
        assert_eq!(reasons(&effects), expected);
        assert!(sent_priorities(&effects).iter().all(|priority| *priority == 255));
    }
}

use std::collections::HashMap;
use std::sync::Barrier;
use std::sync::atomic::AtomicBool;
use std::thread;

use ballast_l4_packet::layout::Address;
use ballast_l4_packet::packet::protocol::UDP;
use proptest::prelude::*;

use super::*;
use crate::program::OBJECT;

pub(crate) fn table(flow_count: u32) -> Flows {
    let mut loader = EbpfLoader::new();
    Flows::prepare(&mut loader, flow_count);
    Flows::of(&mut loader.load(OBJECT).expect("making maps takes root and BPF")).unwrap()
}

fn key(number: u32) -> FlowKey {
    FlowKey { source: Address::ipv4(number), source_port: number as u16, ..FlowKey::default() }
}

fn flow(member: u32) -> Flow {
    Flow { member, ..Flow::default() }
}

/// All flows, by a whole pass.
fn passed(table: &Flows, protocol: u8) -> Vec<(FlowKey, Flow)> {
    let (mut pass, mut all) = (Pass::new(protocol), Vec::new());
    loop {
        if pass.step(table, |key, flow| all.push((*key, *flow))).unwrap() {
            return all;
        }
    }
}

fn mark_count(table: &Flows) -> usize {
    (1..table.buckets.count()).filter(|at| table.bucket(*at).overflows()).count()
}

#[test]
fn it_holds_what_a_hash_map_would() {
    let table = table(20);
    let step = (0..8_u8, prop::sample::select(vec![TCP, UDP]), 0..60_u32, any::<u32>());
    proptest!(ProptestConfig::with_cases(32), |(steps in prop::collection::vec(step, 300))| {
        let mut model = HashMap::new();
        for (what, protocol, number, member) in steps {
            let (key, is_new) = (key(number), what < 2);
            if what < 5 {
                let is_entered = !is_new || !model.contains_key(&(protocol, key));
                prop_assert_eq!(table.enter(protocol, &key, &flow(member), is_new), is_entered);
                model.extend(is_entered.then_some(((protocol, key), flow(member))));
            } else if what < 7 {
                prop_assert_eq!(table.take(protocol, &key).unwrap(), model.remove(&(protocol, key)));
            } else {
                let all = passed(&table, protocol);
                prop_assert_eq!(all.len(), model.keys().filter(|(of, _)| *of == protocol).count());
                prop_assert!(all.iter().all(|(key, flow)| model[&(protocol, *key)] == *flow));
            }
            prop_assert_eq!(table.get(protocol, &key).unwrap(), model.get(&(protocol, key)).copied());
        }
        for ((protocol, key), flow) in model {
            prop_assert_eq!(table.get(protocol, &key).unwrap(), Some(flow));
            table.take(protocol, &key).unwrap();
        }
        prop_assert_eq!([passed(&table, TCP), passed(&table, UDP)], [[], []]);
        prop_assert_eq!(mark_count(&table), 0);
    });
}

#[test]
fn none_is_forgotten_of_as_many_as_it_was_made_for_while_they_come_and_go() {
    let count = 65_536;
    let table = table(count);
    assert_eq!(table.max_count(), count);
    for number in 0..3 * count {
        assert!(table.enter(TCP, &key(number), &flow(number), true));
        if let Some(old) = number.checked_sub(count) {
            assert_eq!(table.get(TCP, &key(old)).unwrap(), Some(flow(old)));
            table.take(TCP, &key(old)).unwrap();
        }
    }
    assert_eq!(passed(&table, TCP).len(), count as usize);
}

#[test]
fn a_flood_takes_no_slot_from_a_silent_flow_and_nothing_from_the_other_protocol() {
    let table = table(1_000);
    assert!(table.enter(UDP, &key(0), &flow(1), true));
    (0..1_000).for_each(|number| assert!(table.enter(TCP, &key(number), &flow(1), true)));
    for number in 1..3 * OVERFLOW_MIN_COUNT {
        assert!(table.enter(UDP, &key(number), &flow(2), true));
    }
    assert_eq!(table.get(UDP, &key(0)).unwrap(), Some(flow(1)));
    assert_eq!(passed(&table, TCP).len(), 1_000);
}

/// The key of a member's direction is a port that a client has taken.
#[test]
fn one_thread_gets_a_key_that_several_ask_for() {
    let (table, start, count) = (table(7_000), Barrier::new(3), 8_000);
    let claim = |thread: u32| -> Vec<u32> {
        let is_won = |number: &u32| {
            if number.is_multiple_of(16) {
                start.wait();
            }
            table.enter(TCP, &key(*number), &flow(thread), true)
        };
        (0..count).filter(is_won).collect()
    };
    let won = thread::scope(|scope| {
        [0, 1, 2].map(|thread| scope.spawn(move || claim(thread))).map(|it| it.join().unwrap())
    });
    let mut winners = HashMap::new();
    for (thread, numbers) in (0..).zip(won) {
        for number in numbers {
            assert_eq!(winners.insert(number, thread), None, "{number} was given twice");
            assert_eq!(table.get(TCP, &key(number)).unwrap(), Some(flow(thread)));
        }
    }
    assert_eq!(passed(&table, TCP).len(), winners.len());
    // Who meets another one in a bucket gives up, so all of them may.
    assert!(winners.len() > count as usize * 9 / 10, "{}", winners.len());
}

#[test]
fn passes_hide_no_flow_that_overflows_meanwhile() {
    let (table, is_over) = (table(WAY_COUNT), AtomicBool::new(false));
    (0..100).for_each(|number| assert!(table.enter(TCP, &key(number), &flow(0), true)));
    let overflowed =
        (0..100).map(key).filter(|key| table.in_slot(table.shape.place(TCP, key), key).is_none());
    overflowed.for_each(|key| assert!(table.take(TCP, &key).unwrap().is_some()));
    let hidden_count = thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(SeqCst) {
                passed(&table, TCP);
            }
        });
        let is_hidden = |number: &u32| {
            let key = key(*number);
            table.enter(TCP, &key, &flow(1), true);
            let is_hidden = (0..3).any(|_| !table.get(TCP, &key).is_ok_and(|it| it.is_some()));
            table.take(TCP, &key).is_err() || is_hidden
        };
        let count = (100..20_000).filter(is_hidden).count();
        is_over.store(true, SeqCst);
        count
    });
    assert_eq!(hidden_count, 0);
}

#[test]
fn single_fields_are_changed_in_slots_and_in_the_overflow() {
    let table = table(64);
    let mut before = Flow { state: 1, flags: flow_flags::FIN_SEEN, mode: 2, ..flow(7) };
    before.return_hop.interface = 3;
    let mut after = Flow { flags: before.flags | flow_flags::SYNCED, ..before };
    after.return_hop.interface = 0;
    for number in 1..200 {
        assert!(table.enter(TCP, &key(number), &before, true));
        table.forget_return_hop(TCP, &key(number));
        assert_eq!(table.mark_synced(TCP, &key(number)), Some(after));
    }
    assert!(mark_count(&table) > 0);
    assert_eq!(table.mark_synced(TCP, &key(200)), None);
}

use std::collections::HashSet;
use std::mem::discriminant;

use super::*;

const LAYOUTS: [Layout; 3] = [Layout::Pair, Layout::Witness, Layout::Bgp];

#[test]
fn a_seed_determines_its_schedule() {
    let schedule = |seed| Schedule::generate(seed, Layout::Pair, 20);
    assert_eq!(schedule(7), schedule(7));
    assert_ne!(schedule(7), schedule(8));
}

#[test]
fn a_schedule_has_the_requested_number_of_faults() {
    for count in 0..30 {
        assert_eq!(Schedule::generate(1, Layout::Bgp, count).fault_count(), count);
    }
}

/// Checks that the steps can be executed, and returns the most faults that are active together.
fn replay(schedule: &Schedule) -> usize {
    let (mut active, mut most, mut is_paused) = (Vec::<Fault>::new(), 0, false);
    for step in &schedule.steps {
        match step.event {
            Event::Inject(fault) => {
                assert!(
                    !active.iter().any(|it| it.conflicts_with(fault)),
                    "{fault:?} with {active:?}"
                );
                active.push(fault);
            }
            Event::Heal(fault) => {
                active.remove(active.iter().position(|it| *it == fault).expect("it is active"));
            }
            Event::Act(action @ (Action::Replace(_) | Action::Resume)) => {
                assert_eq!((active.len(), is_paused), (0, action == Action::Resume));
                is_paused = false;
            }
            Event::Act(action) => {
                assert!(!active.iter().any(|it| it.prevents(action)));
                assert!(!(is_paused && action.lasts()));
                is_paused |= action.lasts();
            }
            Event::Recover | Event::AwaitHealth => assert_eq!(active, []),
        }
        most = most.max(active.len());
    }
    assert_eq!((active.len(), is_paused), (0, false));
    most
}

#[test]
fn faults_overlap_without_conflicts_and_are_all_healed() {
    for layout in LAYOUTS {
        let most = (0..200).map(|seed| replay(&Schedule::generate(seed, layout, 20))).max();
        assert_eq!(most, Some(OVERLAP_MAX_COUNT));
    }
    replay(&Schedule::short(1_000));
}

#[test]
fn every_kind_of_fault_and_action_occurs() {
    for layout in LAYOUTS {
        let (mut nodes, mut members, mut partitions, mut actions) =
            (HashSet::new(), HashSet::new(), HashSet::new(), HashSet::new());
        for step in Schedule::generate(1, layout, 500).steps {
            match step.event {
                Event::Inject(Fault::Node(_, fault)) => nodes.insert(discriminant(&fault)),
                Event::Inject(Fault::Member(_, fault)) => members.insert(discriminant(&fault)),
                Event::Inject(Fault::Partition { segment, from, to, is_one_way }) => {
                    assert_ne!(from, to);
                    partitions.insert((segment.interface(), is_one_way))
                }
                Event::Act(action) => actions.insert(discriminant(&action)),
                _ => false,
            };
        }
        let action_count = if layout == Layout::Bgp { 8 } else { 9 };
        assert_eq!(
            [nodes.len(), members.len(), partitions.len(), actions.len()],
            [9, 4, 6, action_count]
        );
    }
}

//! Priority groups, the panic threshold, slow start and ejected members.

use std::collections::VecDeque;

use ballast_model::{DnsMember, DnsRecord, OutlierEjection};

use super::*;
use crate::eject::Attempt;
use crate::observed::{Observed, ResolvedMember};

fn grouped(priorities: &[u32], min_members: u32) -> PoolSpec {
    let mut spec = spec(Algorithm::RoundRobin, &vec![1; priorities.len()]);
    for (member, priority) in spec.members.iter_mut().zip(priorities) {
        member.priority = *priority;
    }
    spec.priority_min_members = Some(min_members);
    spec
}

fn who_serves(pool: &Pool) -> Vec<usize> {
    let counts = Picker::new(1).counts(pool, 400);
    (0..counts.len()).filter(|index| counts[*index] > 0).collect()
}

#[test]
fn lower_groups_join_while_fewer_than_the_least_number_can_serve() {
    for algorithm in ALGORITHMS {
        let spec = PoolSpec { algorithm, ..grouped(&[5, 10, 10, 5, 1, 10], 2) };
        let pool = compile(spec);
        assert_eq!(who_serves(&pool), [1, 2, 5], "{algorithm:?}");
        set_health(&pool, 1, Health::Down);
        assert_eq!(who_serves(&pool), [2, 5], "{algorithm:?}: two are enough");
        set_health(&pool, 5, Health::Down);
        assert_eq!(who_serves(&pool), [0, 2, 3], "{algorithm:?}");
        set_health(&pool, 0, Health::Down);
        set_health(&pool, 3, Health::Down);
        assert_eq!(who_serves(&pool), [2, 4], "{algorithm:?}");
        set_health(&pool, 1, Health::Up);
        assert_eq!(who_serves(&pool), [1, 2], "{algorithm:?}");
    }
}

#[test]
fn a_retry_may_go_to_a_lower_group() {
    let pool = compile(grouped(&[10, 1], 1));
    let mut picker = Picker::new(1);
    assert_eq!(picker.pick(&pool), Ok(0));
    let input = PickInput { exclude: &[0], ..picker.input() };
    assert_eq!(pool.pick(&mut picker.state, &input).unwrap().index, 1);
}

#[test]
fn without_a_least_number_priorities_are_not_looked_at() {
    let spec = PoolSpec { priority_min_members: None, ..grouped(&[10, 1], 1) };
    assert_eq!(who_serves(&compile(spec)), [0, 1]);
}

/// RFC 2782: the host with the lowest priority in its record that can be reached is the one to ask.
#[test]
fn hosts_of_a_service_that_are_backups_serve_while_no_other_can() {
    let service =
        || DnsMember { record: DnsRecord::Srv, port: None, ..DnsMember::new("_x._tcp.a.test", 1) };
    let serving = |priority_min_members, down: &[usize]| {
        let mut spec = spec(Algorithm::RoundRobin, &[1]);
        spec.members[0].priority = 7;
        spec.dns_members = vec![service(), DnsMember::new("b.test", 80)];
        spec.priority_min_members = priority_min_members;
        let edit = Edit::put(AnyDraft::Pool(Draft::new("pool", spec)), "uid");
        let mut registry = PoolRegistry::new(2, PersistenceKey::new(&[3; 32]), || 0);
        registry.reconcile(&Config::default().edited(&[edit], 1, 1).unwrap(), 0);
        let at = |last: u8, priority, leaving| ResolvedMember {
            address: ([10, 0, 1, last], 80).into(),
            weight: 1,
            priority,
            leaving,
        };
        let names = BTreeMap::from([
            (
                ("_x._tcp.a.test".to_owned(), None),
                vec![at(1, 1, false), at(2, 0, false), at(3, 2, true)],
            ),
            (("b.test".to_owned(), Some(80)), vec![at(4, 0, false)]),
        ]);
        let resolved = Arc::new(BTreeMap::from([("pool".to_owned(), Arc::new(names))]));
        registry.observe(Observed { resolved, ..Observed::default() }, 0);
        let pool = registry.pool("pool").unwrap();
        down.iter().for_each(|index| set_health(pool, *index, Health::Down));
        who_serves(pool)
    };
    assert_eq!(serving(None, &[]), [0, 1, 4], "all but the backup and the one that has left");
    assert_eq!(serving(None, &[0, 4]), [1]);
    assert_eq!(serving(None, &[0, 1, 4]), [2]);
    assert_eq!(serving(Some(1), &[]), [0], "priorities as declared");
    assert_eq!(serving(Some(4_096), &[]), [0, 1, 2, 4], "who wants all of them says so");
}

#[test]
fn too_few_up_is_a_panic_at_the_threshold_and_not_before() {
    for algorithm in ALGORITHMS {
        let mut spec = spec(algorithm, &[1; 4]);
        spec.panic_threshold_percent = Some(50);
        let pool = compile(spec);
        set_health(&pool, 0, Health::Down);
        set_health(&pool, 1, Health::Down);
        assert_eq!(who_serves(&pool), [2, 3], "{algorithm:?}: half is not below half");
        set_health(&pool, 2, Health::Down);
        assert_eq!(who_serves(&pool), [0, 1, 2, 3], "{algorithm:?}");
        set_health(&pool, 1, Health::Checking);
        assert_eq!(who_serves(&pool), [3], "{algorithm:?}: not all are known");
    }
}

#[test]
fn a_group_that_is_up_serves_where_most_members_are_down() {
    for algorithm in ALGORITHMS {
        let mut spec = PoolSpec { algorithm, ..grouped(&[10, 10, 10, 10, 1, 1], 1) };
        spec.panic_threshold_percent = Some(50);
        let pool = compile(spec);
        (0..4).for_each(|index| set_health(&pool, index, Health::Down));
        assert_eq!(who_serves(&pool), [4, 5], "{algorithm:?}");
        set_health(&pool, 4, Health::Down);
        assert_eq!(who_serves(&pool), [5], "{algorithm:?}: half is not below half");
        set_health(&pool, 5, Health::Down);
        assert_eq!(who_serves(&pool), [0, 1, 2, 3, 4, 5], "{algorithm:?}");
        set_health(&pool, 0, Health::Up);
        assert_eq!(
            who_serves(&pool),
            [0, 1, 2, 3],
            "{algorithm:?}: too few in each group, but one in the first"
        );
    }
}

#[test]
fn who_is_on_trial_does_not_keep_a_lower_group_out() {
    let mut spec = grouped(&[10, 1], 1);
    spec.outlier_ejection = Some(OutlierEjection { max_ejected_percent: 50, ..Default::default() });
    let pool = compile(spec);
    let mut picker = Picker::new(1);
    let attempt = Attempt { worker: 0, took_us: 1_000, failed: true, now_ms: 1_000 };
    (0..5).for_each(|_| drop(pool.observe(&pool.members()[0], attempt)));
    let now_ms = 1_000 + 30_000;
    let mut pick = || {
        let input = PickInput { now_ms, ..picker.input() };
        let picked = pool.pick(&mut picker.state, &input).unwrap();
        (picked.index, picked.begin(0))
    };
    let first: Vec<_> = (0..2).map(|_| pick()).collect();
    assert!(first.iter().any(|(index, _)| *index == 0), "it is tried");
    let others: Vec<_> = (0..20).map(|_| pick().0).collect();
    assert_eq!(others, [1; 20], "while the answer is out, the other group serves");
}

#[test]
fn a_member_that_came_up_gets_a_growing_share() {
    for algorithm in ALGORITHMS {
        let spec = PoolSpec { slow_start_s: 100, ..spec(algorithm, &[1; 4]) };
        let pool = compile(spec);
        let share = |now_ms: u64| {
            let mut picker = Picker::new(9);
            let picks = (0..4_000).filter(|_| {
                let input = PickInput { now_ms, ..picker.input() };
                pool.pick(&mut picker.state, &input).unwrap().index == 3
            });
            picks.count()
        };
        let whole = share(1_000);
        set_health(&pool, 3, Health::Down);
        let since_ms = 1_000_000;
        let report = HealthReport { health: Health::Up, since_ms, ..HealthReport::default() };
        pool.members()[3].state.set_health(report);
        let shares = [0, 25, 50, 99, 100].map(|age_s| share(since_ms + age_s * 1_000));
        assert!(shares[..4].is_sorted(), "{algorithm:?}: {shares:?}");
        assert!((20..200).contains(&shares[0]), "{algorithm:?}: {shares:?}");
        let half = shares[2];
        assert!((whole / 3..whole * 3 / 4).contains(&half), "{algorithm:?}: {shares:?}");
        assert!(shares[4].abs_diff(whole) < 120, "{algorithm:?}: {shares:?} {whole}");
    }
}

/// It has the least load of all, and got whatever looked at it until it was as loaded as the others.
#[test]
fn a_member_that_came_up_is_not_flooded_while_many_others_are_busy() {
    for algorithm in [Algorithm::LeastConnections, Algorithm::LeastTime] {
        let pool = compile(PoolSpec { slow_start_s: 100, ..spec(algorithm, &[1; 50]) });
        set_health(&pool, 7, Health::Down);
        let report =
            HealthReport { health: Health::Up, since_ms: 50_000, ..HealthReport::default() };
        pool.members()[7].state.set_health(report);
        let mut picker = Picker::new(3);
        let mut in_flight = VecDeque::new();
        // What a member has under way, as a part of the others' mean.
        let mut relative = |now_ms| {
            let mut sum = 0;
            for round in 0..20_000 {
                let input = PickInput { now_ms, ..picker.input() };
                let picked = pool.pick(&mut picker.state, &input).unwrap();
                let attempt = Attempt { worker: 0, took_us: 1_000, failed: false, now_ms };
                drop(pool.observe(picked.member, attempt));
                in_flight.push_back(picked.begin(0));
                if in_flight.len() > 1_000 {
                    in_flight.pop_front();
                }
                if round >= 10_000 {
                    sum += pool.members()[7].state.traffic.in_flight();
                }
            }
            f64::from(u32::try_from(sum).unwrap()) / 10_000.0 / (1_000.0 / 50.0)
        };
        let parts = [0, 25, 50, 75, 100].map(|age_s| relative(50_000 + age_s * 1_000));
        assert!((0.01..0.12).contains(&parts[0]), "{algorithm:?}: {parts:?}");
        assert!((0.15..0.35).contains(&parts[1]), "{algorithm:?}: {parts:?}");
        assert!((0.4..0.6).contains(&parts[2]), "{algorithm:?}: {parts:?}");
        assert!((0.65..0.85).contains(&parts[3]), "{algorithm:?}: {parts:?}");
        assert!((0.9..1.1).contains(&parts[4]), "{algorithm:?}: {parts:?}");
    }
}

#[test]
fn keys_come_over_once_while_a_share_grows() {
    let spec = PoolSpec { slow_start_s: 100, ..spec(Algorithm::ConsistentHash, &[1; 4]) };
    let pool = compile(spec);
    set_health(&pool, 2, Health::Down);
    let report = HealthReport { health: Health::Up, since_ms: 50_000, ..HealthReport::default() };
    pool.members()[2].state.set_health(report);
    let homes = |now_ms| -> Vec<u32> {
        let home = |i: u32| {
            let client = IpAddr::V4(Ipv4Addr::from(i.wrapping_mul(0x9e37_79b9)));
            let input = PickInput { client, now_ms, ..Picker::new(i.into()).input() };
            pool.pick(&mut PickState::default(), &input).unwrap().index
        };
        (0..2_000).map(home).collect()
    };
    let mut before = homes(50_000);
    for now_s in [60, 75, 90, 120, 150] {
        let after = homes(now_s * 1_000);
        let moved = before.iter().zip(&after).filter(|(before, after)| before != after);
        assert!(moved.clone().all(|(_, after)| *after == 2));
        assert!(moved.count() > 0);
        before = after;
    }
}

#[test]
fn members_that_all_came_up_a_moment_ago_serve() {
    for algorithm in ALGORITHMS {
        let pool = compile(PoolSpec { slow_start_s: 3_600, ..spec(algorithm, &[1; 2]) });
        for index in 0..2 {
            set_health(&pool, index, Health::Down);
            let report =
                HealthReport { health: Health::Up, since_ms: 1_000, ..HealthReport::default() };
            pool.members()[index].state.set_health(report);
        }
        assert_eq!(who_serves(&pool), [0, 1], "{algorithm:?}");
    }
}

#[test]
fn ejected_members_are_not_chosen_until_their_time_is_over() {
    for algorithm in ALGORITHMS {
        let pool = pool(algorithm, &[1, 1, 1]);
        pool.members()[1].state.eject(
            500,
            1_000,
            9_000,
            &ballast_model::Message::verbatim("it failed"),
        );
        assert_eq!(who_serves(&pool), [0, 2], "{algorithm:?}");
        let persistent = Some(pool.members()[1].key());
        let mut picker = Picker::new(1);
        let input = PickInput { persistent, ..picker.input() };
        assert_ne!(pool.pick(&mut picker.state, &input).unwrap().index, 1);
        let later = PickInput { now_ms: 1_500, persistent, ..picker.input() };
        assert_eq!(pool.pick(&mut picker.state, &later).unwrap().index, 1);
    }
}

#[test]
fn first_fills_each_member_before_it_uses_the_next_and_never_a_backup() {
    let mut spec = PoolSpec { algorithm: Algorithm::First, ..grouped(&[1, 0, 1], 1) };
    spec.members.iter_mut().for_each(|it| it.connection_limit = Some(1));
    let (pool, mut picker) = (compile(spec), Picker::new(1));
    let mut held = Vec::new();
    for expected in [0, 2] {
        assert_eq!(picker.pick(&pool), Ok(expected));
        held.push(pool.members()[expected as usize].state.begin(0).unwrap());
    }
    assert_eq!(picker.pick(&pool), Err(NoMember::AllBusy));
    held.clear();
    assert_eq!(who_serves(&pool), [0]);
}

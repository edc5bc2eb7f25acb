//! The learner with hand-fed results. `ballast-twin` tests it with queueing members.

use ballast_model::adaptive::WeightCause;
use ballast_model::status::Health;
use ballast_model::{AdminState, MemberSpec};

use super::*;
use crate::hash::mix;
use crate::pick::tests::pool_of;
use crate::{Arm, HealthReport, PickInput, PickState, WHOLE_SHARE};

/// An otherwise idle pool of four members that gets 500 requests per second.
struct Bed {
    pool: Arc<Pool>,
    state: PickState,
    now_ms: u64,
}

impl Bed {
    fn new(settings: AdaptiveSettings) -> Self {
        let members = (1..=4).map(|last| MemberSpec::new(([10, 0, 0, last], 80).into())).collect();
        let spec = PoolSpec {
            algorithm: Algorithm::Adaptive,
            adaptive: Some(settings),
            members,
            ..PoolSpec::default()
        };
        Self { pool: pool_of(spec), state: PickState::default(), now_ms: 1_000_000 }
    }

    /// Returns each member's share as a multiple of its configured share. `respond` gives a time in ms and a status.
    fn run(&mut self, seconds: u64, respond: impl Fn(u32, Option<Arm>) -> (f64, u16)) -> [f64; 4] {
        let mut shares = [0.0; 4];
        for _ in 0..seconds * 500 {
            self.now_ms += 2;
            let (now_ms, random) = (self.now_ms, mix(self.now_ms));
            let input = PickInput {
                client: [0; 4].into(),
                key: None,
                random,
                now_ms,
                persistent: None,
                exclude: &[],
            };
            let picked = self.pool.pick(&mut self.state, &input).unwrap();
            let basis = picked.begin(0).unwrap().basis;
            let (time_ms, status) = respond(picked.index, basis.arm);
            let took_us = (time_ms * (700 + mix(random) % 600) as f64) as u32;
            let row =
                Timing { took_us, status, basis, member: picked.member.id(), ..Timing::default() };
            self.pool.recorder().unwrap().record(0, &row);
            shares[picked.index as usize] += 4.0 / (seconds * 500) as f64;
            if now_ms.is_multiple_of(LEARN_INTERVAL_MS) {
                self.pool.learn(now_ms);
            }
        }
        shares
    }

    fn state(&self) -> AdaptiveState {
        self.pool.learned().unwrap().state
    }

    fn cause(&self, index: usize) -> WeightCause {
        self.pool.learned().unwrap().members[index].cause
    }
}

fn first(time_ms: f64, status: u16) -> impl Fn(u32, Option<Arm>) -> (f64, u16) {
    move |index, _| if index == 0 { (time_ms, status) } else { (20.0, 200) }
}

#[test]
fn a_member_that_fails_fast_in_any_way_is_avoided_and_returns_when_it_recovers() {
    for status in [500, 503, 429, 404, Timing::UNREACHABLE, Timing::CALL_FAILED] {
        let mut bed = Bed::new(AdaptiveSettings::default());
        bed.run(1, first(0.5, status));
        let share = bed.run(10, first(0.5, status))[0];
        assert!((0.015..0.09).contains(&share), "{status}: {share}");
        assert_eq!(bed.cause(0), WeightCause::Failing);
        bed.run(15, first(20.0, 200));
        assert!(bed.run(5, first(20.0, 200))[0] > 0.8, "{status}");
    }
}

#[test]
fn a_pool_that_fails_as_a_whole_keeps_its_weights() {
    let mut bed = Bed::new(AdaptiveSettings::default());
    let shares = bed.run(10, |_, _| (1.0, 503));
    assert!(shares.iter().all(|share| (0.9..1.1).contains(share)), "{shares:?}");
}

#[test]
fn a_slightly_slower_member_of_an_idle_pool_is_not_starved() {
    let mut bed = Bed::new(AdaptiveSettings::default());
    let share = bed.run(20, first(26.0, 200))[0];
    assert!((0.25..0.9).contains(&share), "{share}");
}

#[test]
fn shares_stay_within_their_bounds() {
    let settings = AdaptiveSettings {
        min_share_percent: 30,
        max_share_percent: 150,
        ..AdaptiveSettings::default()
    };
    assert!((0.27..0.4).contains(&Bed::new(settings).run(20, first(500.0, 200))[0]));
    assert!((1.3..1.55).contains(&Bed::new(settings).run(20, first(1.0, 200))[0]));
}

#[test]
fn advice_names_the_slow_member_but_moves_no_traffic() {
    let mut bed =
        Bed::new(AdaptiveSettings { mode: AdaptiveMode::Advise, ..AdaptiveSettings::default() });
    assert!(bed.run(20, first(54.0, 200))[0] > 0.9);
    let summary = bed.pool.learned().unwrap().members.remove(0).summary;
    assert_eq!(
        summary,
        "would get about 0.4 × its share: 2.6 × slower than the median since 00:16 UTC"
    );
    assert!(bed.pool.shares(bed.now_ms, |_| false).parts.iter().all(|part| *part == WHOLE_SHARE));
}

#[test]
fn a_frozen_pool_keeps_its_weights_but_reports_a_failing_member() {
    let mut bed = Bed::new(AdaptiveSettings { frozen: true, ..AdaptiveSettings::default() });
    assert!(bed.run(10, first(0.5, 500))[0] > 0.9);
    let member = bed.pool.learned().unwrap().members.remove(0);
    assert_eq!(
        (member.cause, member.weight, member.error_percent),
        (WeightCause::Failing, 1.0, 100.0)
    );
}

#[test]
fn weights_that_do_worse_than_the_control_group_are_reverted() {
    let mut bed = Bed::new(AdaptiveSettings::default());
    bed.run(20, |_, arm| (if arm == Some(Arm::Adaptive) { 30.0 } else { 20.0 }, 200));
    assert_eq!(bed.state(), AdaptiveState::Worse);
    let before = bed.pool.learned().unwrap();
    bed.run(10, |_, arm| (if arm == Some(Arm::Adaptive) { 30.0 } else { 20.0 }, 200));
    let after = bed.pool.learned().unwrap();
    assert!(after.holdout.request_count > before.holdout.request_count + 3_000, "{after:?}");
}

#[test]
fn a_pool_without_gain_reverts_until_a_member_changes() {
    let mut bed = Bed::new(AdaptiveSettings::default());
    bed.run(90, first(20.0, 200));
    assert_eq!(bed.state(), AdaptiveState::NoGain);
    bed.run(1, first(0.5, 500));
    assert!(bed.state().is_active());
    bed.run(15, first(0.5, 500));
    assert_eq!(bed.state(), AdaptiveState::Gain);
}

#[test]
fn load_reports_move_traffic_away_without_a_gain_in_latency() {
    let mut bed = Bed::new(AdaptiveSettings::default());
    let pool = Arc::clone(&bed.pool);
    let respond = |index: u32, _| {
        pool.members()[index as usize]
            .state
            .traffic
            .report_load(0, if index == 0 { 0.9 } else { 0.4 });
        (20.0, 200)
    };
    bed.run(90, respond);
    let share = bed.run(10, respond)[0];
    assert!((0.1..0.5).contains(&share), "{share}");
    assert_eq!((bed.cause(0), bed.state()), (WeightCause::Loaded, AdaptiveState::Measuring));
}

#[test]
fn kernel_tables_follow_the_duration_of_health_checks_in_small_steps() {
    let pool = Bed::new(AdaptiveSettings::default()).pool;
    let mut parts = pool.shares(0, |_| false).parts;
    for second in 20..50 {
        for (member, index) in pool.members().iter().zip(0..) {
            let took_us =
                if index == 0 { 80_000 } else { 20_000 } + mix(second * 4 + index) % 2_000;
            let (reason, last_probe_us) = (String::new(), Some(took_us));
            member.state.set_health(HealthReport {
                health: Health::Up,
                reason,
                failure: None,
                since_ms: 0,
                last_probe_us,
            });
        }
        let changes = pool.member_changes();
        pool.learn(second * 1_000);
        let before = std::mem::replace(&mut parts, pool.shares(second * 1_000, |_| false).parts);
        assert!(before[0].abs_diff(parts[0]) <= 2);
        assert_eq!(before != parts, pool.member_changes() > changes);
    }
    assert!((4..=5).contains(&parts[0]) && parts[1..] == [WHOLE_SHARE; 3], "{parts:?}");
    assert!(pool.learned().unwrap().from_health_checks);
}

#[test]
fn avoiding_a_member_that_returns_only_404_counts_as_a_gain() {
    let mut bed = Bed::new(AdaptiveSettings::default());
    bed.run(120, first(0.5, 404));
    assert_eq!(bed.state(), AdaptiveState::Gain);
}

#[test]
fn the_upper_bound_sends_nothing_to_failing_members() {
    let mut bed = Bed::new(AdaptiveSettings::default());
    let respond = |index, _| if index == 0 { (20.0, 200) } else { (0.5, 500) };
    bed.run(5, respond);
    assert!(bed.run(10, respond)[0] > 3.7);
}

#[test]
fn one_persistent_client_does_not_discredit_its_member() {
    let mut bed = Bed::new(AdaptiveSettings::default());
    for status in [429, 500, 404].repeat(5) {
        let row = Timing {
            status,
            member: bed.pool.members()[0].id(),
            is_persistent: true,
            ..Timing::default()
        };
        (0..300).for_each(|_| _ = bed.pool.recorder().unwrap().record(0, &row));
        assert!(bed.run(1, first(20.0, 200))[0] > 0.7);
    }
}

#[test]
fn a_member_that_returns_starts_with_a_clean_record() {
    let mut bed = Bed::new(AdaptiveSettings::default());
    bed.run(5, first(0.5, 500));
    for state in [AdminState::Draining, AdminState::Enabled] {
        bed.pool.members()[0].state.admin.set(state, None);
        bed.now_ms += 1_000;
        bed.pool.learn(bed.now_ms);
    }
    assert_eq!(bed.cause(0), WeightCause::Unmeasured);
}

#[test]
fn a_member_whose_requests_only_time_out_is_stalled_unless_long_requests_are_usual() {
    for (long_ms, cause) in [(20.0, WeightCause::Stalled), (60_000.0, WeightCause::Failing)] {
        let mut bed = Bed::new(AdaptiveSettings::default());
        bed.run(1, |_, _| (long_ms, 200));
        bed.run(20, first(20.0, 200));
        bed.run(10, first(3_000.0, Timing::NO_RESPONSE));
        assert_eq!(bed.cause(0), cause);
    }
}

#[test]
fn errors_that_all_members_share_single_out_none() {
    let (mut bed, count) = (Bed::new(AdaptiveSettings::default()), std::cell::Cell::new(0));
    for _ in 0..60 {
        bed.run(1, |_, _| {
            (20.0, if mix(count.replace(count.get() + 1)).is_multiple_of(10) { 500 } else { 200 })
        });
        assert!((0..4).all(|index| bed.cause(index) != WeightCause::Failing));
    }
}

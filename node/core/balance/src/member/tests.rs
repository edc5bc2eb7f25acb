use std::mem::offset_of;

use ballast_model::AdminState;
use ballast_model::status::Health;

use super::shard::Shard;
use super::*;
use crate::persistence::PersistenceKey;
use crate::persistence::identity::PoolIdentity;

fn state() -> Arc<MemberState> {
    let pool = PoolIdentity::new(&Arc::new(PersistenceKey::new(&[1; 32])), "uid");
    let identity = MemberIdentity::new(&Arc::new(pool), &Arc::from("m1"));
    let report = HealthReport { health: Health::Up, ..HealthReport::default() };
    Arc::new(MemberState::new(2, identity, Arc::new(PoolQueue::new(|| 0)), report))
}

#[test]
fn guard_counts_until_dropped_also_on_another_thread() {
    let state = state();
    let first = state.begin(0).unwrap();
    let second = state.begin(1).unwrap();
    let beyond = state.begin(7).unwrap();
    assert_eq!((state.traffic.in_flight(), state.traffic.requests_total()), (3, 3));
    std::thread::spawn(move || drop(first)).join().unwrap();
    second.count_failure();
    drop((second, beyond));
    assert_eq!(
        (state.traffic.in_flight(), state.traffic.requests_total(), state.traffic.failures_total()),
        (0, 3, 1)
    );
}

#[test]
fn admin_state_and_deadline_decide_who_is_taken() {
    let state = state();
    let taken = |state: &MemberState, now_ms| {
        (state.admin.takes_new(), state.admin.takes_persistent(now_ms), state.admin.is_cut(now_ms))
    };
    assert_eq!(taken(&state, 5), (true, true, false));
    state.admin.set(AdminState::Disabled, None);
    assert_eq!(taken(&state, 5), (false, true, false));
    state.admin.set(AdminState::Draining, Some(10));
    assert_eq!(taken(&state, 9), (false, true, false));
    assert_eq!(taken(&state, 10), (false, false, true));
    state.admin.set(AdminState::Draining, None);
    assert_eq!(taken(&state, u64::MAX - 1), (false, true, false));
    state.admin.set(AdminState::ForcedOffline, None);
    assert_eq!(taken(&state, 5), (false, false, true));
    state.admin.set(AdminState::Enabled, None);
    assert_eq!(taken(&state, 5), (true, true, false));
}

/// Processors fetch two lines of 64 bytes together.
#[test]
fn what_a_choice_reads_of_a_member_lies_together() {
    let first = offset_of!(MemberState, limit);
    assert_eq!(first % 128, 0);
    assert!(offset_of!(MemberState, identity) <= first + 128);
}

#[test]
fn shards_share_no_cache_line() {
    assert_eq!(size_of::<Padded<Shard>>() % 128, 0);
}

#[test]
fn failures_in_a_row_end_with_one_that_did_not_fail() {
    let state = state();
    let end = |worker, fails| {
        let guard = state.begin(worker).unwrap();
        if fails {
            guard.count_failure();
        }
    };
    end(0, false);
    assert_eq!(state.traffic.failures_in_row(), 0);
    let waits = state.begin(0);
    for count in 1..=3 {
        end(0, true);
        assert_eq!(state.traffic.failures_in_row(), count, "one that is under way is neither");
    }
    end(1, true);
    assert_eq!(state.traffic.failures_in_row(), 4, "of all workers");
    end(1, false);
    assert_eq!(state.traffic.failures_in_row(), 0);
    end(1, true);
    assert_eq!(state.traffic.failures_in_row(), 4);
    drop(waits);
    assert_eq!(state.traffic.failures_in_row(), 0);
}

use super::*;

/// Records the heartbeats of a worker that never sleeps.
fn beats(heartbeats: &Heartbeats, worker: usize, late_ms: &[u64]) {
    let late = late_ms.iter().map(|late_ms| Duration::from_millis(*late_ms));
    late.for_each(|late| heartbeats.beat(worker, late, false));
}

#[test]
fn a_worker_that_was_kept_for_seconds_once_has_no_backlog() {
    let heartbeats = Heartbeats::new(2);
    beats(&heartbeats, 1, &[0, 0, 60_000]);
    assert_eq!(heartbeats.backlog_ms(), 0);
    assert!(heartbeats.lag_ms() > 0, "it is told of all the same");
    beats(&heartbeats, 1, &[2_000, 0]);
    assert_eq!(heartbeats.backlog_ms(), 0);
}

#[test]
fn one_that_is_late_again_and_again_has() {
    let heartbeats = Heartbeats::new(2);
    beats(&heartbeats, 0, &[0, 0, 0]);
    beats(&heartbeats, 1, &[700, 600, 900]);
    assert_eq!(heartbeats.backlog_ms(), 600, "of the worker that is worst off");
    beats(&heartbeats, 1, &[20]);
    assert_eq!(heartbeats.backlog_ms(), 20, "it has caught up");
}

#[test]
fn one_that_waits_for_its_turn_again_and_again_has_none_while_it_gets_done() {
    let heartbeats = Heartbeats::new(1);
    for _ in 0..10 {
        heartbeats.beat(0, Duration::from_secs(1), true);
    }
    assert_eq!(heartbeats.backlog_ms(), 0);
    beats(&heartbeats, 0, &[900, 1_000, 800]);
    assert_eq!(heartbeats.backlog_ms(), 800);
}

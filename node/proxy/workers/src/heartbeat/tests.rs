use super::*;

/// Records the heartbeats of a worker that never sleeps.
fn beats(heartbeats: &Heartbeats, worker: usize, late_ms: &[u64]) {
    let late = late_ms.iter().map(|late_ms| Duration::from_millis(*late_ms));
    late.for_each(|late| heartbeats.beat(worker, late, false));
}

#[test]
fn single_long_delay_is_not_a_backlog() {
    let heartbeats = Heartbeats::new(2);
    beats(&heartbeats, 1, &[0, 0, 60_000]);
    assert_eq!(heartbeats.backlog_ms(), 0);
    assert!(heartbeats.lag_ms() > 0, "it is told of all the same");
    beats(&heartbeats, 1, &[2_000, 0]);
    assert_eq!(heartbeats.backlog_ms(), 0);
}

#[test]
fn repeatedly_late_worker_has_a_backlog() {
    let heartbeats = Heartbeats::new(2);
    beats(&heartbeats, 0, &[0, 0, 0]);
    beats(&heartbeats, 1, &[700, 600, 900]);
    assert_eq!(heartbeats.backlog_ms(), 600, "of the worker that is worst off");
    beats(&heartbeats, 1, &[20]);
    assert_eq!(heartbeats.backlog_ms(), 20, "it has caught up");
}

#[test]
fn late_worker_has_no_backlog_while_it_still_sleeps() {
    let heartbeats = Heartbeats::new(1);
    for _ in 0..10 {
        heartbeats.beat(0, Duration::from_secs(1), true);
    }
    assert_eq!(heartbeats.backlog_ms(), 0);
    beats(&heartbeats, 0, &[900, 1_000, 800]);
    assert_eq!(heartbeats.backlog_ms(), 800);
}

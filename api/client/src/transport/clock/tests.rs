use super::*;

/// Simulates a request every 1.7 s, each taking 40 ms, to a server whose clock is `ahead_ms` ahead.
fn observe_responses(clock: &mut Clock, from_ms: i64, ahead_ms: i64, count: i64) {
    for i in 0..count {
        let asked_ms = from_ms + i * 1_700;
        let server_ms = asked_ms + 20 + ahead_ms;
        clock.observe(server_ms - server_ms.rem_euclid(SECOND_MS), asked_ms, asked_ms + 40);
    }
}

#[test]
fn more_responses_narrow_the_offset_estimate() {
    for ahead_ms in [0, 333, 600_000, -600_123] {
        let mut clock = Clock::default();
        observe_responses(&mut clock, 1_000_000, ahead_ms, 1);
        assert!((clock.ahead_ms() - ahead_ms).abs() <= 540, "{ahead_ms}: {clock:?}");
        observe_responses(&mut clock, 1_001_700, ahead_ms, 20);
        assert!((clock.ahead_ms() - ahead_ms).abs() <= 100, "{ahead_ms}: {clock:?}");
    }
}

#[test]
fn estimate_follows_a_clock_step_immediately() {
    let mut clock = Clock::default();
    observe_responses(&mut clock, 0, 0, 20);
    observe_responses(&mut clock, 100_000, 90_000, 1);
    assert!((clock.ahead_ms() - 90_000).abs() <= 540, "{clock:?}");
}

#[test]
fn offset_is_zero_before_the_first_response() {
    assert_eq!(Clock::default().ahead_ms(), 0);
}

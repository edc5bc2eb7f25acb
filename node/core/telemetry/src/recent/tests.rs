use super::*;

/// The window after these numbers of good and failed responses, one pair for each interval.
fn after(intervals: &[(u64, u64)]) -> (u64, u64) {
    let (mut now, mut totals) = (Instant::now(), Outcomes::default());
    let mut window = ResponseWindow::new(now);
    for (good, failed) in intervals {
        now += SAMPLE_INTERVAL;
        totals.count += good + failed;
        totals.failed_count += failed;
        window.sample(now, totals);
        assert!(window.0.len() <= 13);
    }
    let recent = window.recent(now, totals);
    (recent.count, recent.failed_count)
}

#[test]
fn with_much_traffic_the_last_ten_seconds_count() {
    assert_eq!(after(&[(1_000, 0), (1_000, 0), (0, 50), (0, 50)]), (100, 100));
    assert_eq!(after(&[(1_000, 0), (1_000, 0), (0, 50)]), (1_050, 50));
}

#[test]
fn with_little_traffic_the_window_grows_to_a_minute() {
    assert_eq!(after(&[(0, 1); 100]), (12, 12));
    assert_eq!(after(&[(0, 4); 100]), (20, 20));
}

#[test]
fn errors_expire_without_traffic() {
    let idle = |count| [vec![(0, 50)], vec![(0, 0); count]].concat();
    assert_eq!(after(&idle(5)), (50, 50));
    assert_eq!(after(&idle(13)), (0, 0));
}

#[test]
fn outcomes_are_stale_after_an_interval_without_any() {
    let (start, totals) = (Instant::now(), Outcomes::new(50, 50));
    let mut window = ResponseWindow::new(start);
    window.sample(start + SAMPLE_INTERVAL, totals);
    assert!(!window.recent(start + SAMPLE_INTERVAL, totals).is_stale);
    assert!(window.recent(start + 2 * SAMPLE_INTERVAL, totals).is_stale);
    assert!(!window.recent(start + 2 * SAMPLE_INTERVAL, Outcomes::new(51, 50)).is_stale);
}

#[test]
fn successes_from_before_an_outage_do_not_dilute_it() {
    assert_eq!(after(&[(9, 0), (9, 0), (0, 4), (0, 4), (0, 4)]), (12, 12));
    assert_eq!(after(&[(9, 0), (9, 0), (0, 4), (0, 4)]), (26, 8));
}

#[test]
fn the_latest_outcomes_are_those_of_the_last_interval() {
    let start = Instant::now();
    let mut window = ResponseWindow::new(start);
    window.sample(start + SAMPLE_INTERVAL, Outcomes::new(5, 5));
    let recent = window.recent(start + 2 * SAMPLE_INTERVAL, Outcomes::new(9, 6));
    assert_eq!((recent.count, recent.latest_count, recent.latest_failed_count), (9, 4, 1));
}

#[test]
fn a_trickle_of_failures_widens_the_window_and_an_old_burst_does_not() {
    assert_eq!(after(&[(9, 1); 100]), (50, 5));
    // Too small a share, and no current failure.
    assert_eq!(after(&[(99, 1); 100]), (200, 2));
    assert_eq!(after(&[vec![(9, 1); 9], vec![(10, 0); 2]].concat()), (20, 0));
    assert_eq!(after(&[(0, 10), (10, 0), (10, 0), (9, 1)]), (20, 1));
}

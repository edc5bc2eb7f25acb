use super::*;

const MINUTE: u64 = 60 * 1_000;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

#[test]
fn scales_end_at_round_numbers() {
    for (most, is_whole, ticks) in [
        (0.0, false, vec![0.0, 1.0]),
        (1.0, false, vec![0.0, 0.5, 1.0]),
        (1.0, true, vec![0.0, 1.0]),
        (212.0, false, vec![0.0, 100.0, 200.0, 300.0]),
        (300.0, false, vec![0.0, 100.0, 200.0, 300.0]),
        (6_001.0, false, vec![0.0, 5_000.0, 10_000.0]),
    ] {
        let scale = Scale::linear(most, is_whole);
        assert_eq!(scale.ticks, ticks, "{most}");
        assert_eq!((scale.y(0.0), scale.y(ticks[ticks.len() - 1])), (HEIGHT, 0.0), "{most}");
    }
}

#[test]
fn duration_scale_keeps_small_values_readable_next_to_a_peak() {
    let narrow = Scale::of_times(2_100.0, 9_400.0);
    assert_eq!(narrow.ticks, [2_000.0, 5_000.0, 10_000.0]);
    let wide = Scale::of_times(900.0, 30_000_000.0);
    assert_eq!(wide.ticks, [1e3, 1e4, 1e5, 1e6, 1e7]);
    let (low, high) = (wide.y(1_000.0), wide.y(2_000.0));
    assert!(low - high > 5.0, "1 and 2 ms stay apart: {low} {high}");
    for (least, most) in [(0.0, 0.0), (5_000.0, 5_000.0), (9e9, 9e9)] {
        let scale = Scale::of_times(least, most);
        assert!(scale.ticks.len() >= 2, "{scale:?}");
        assert!((0.0..=HEIGHT).contains(&scale.y(most)), "{scale:?}");
    }
}

#[test]
fn lines_have_gaps_where_data_is_missing() {
    let scale = Scale::linear(100.0, false);
    let values = [Some(0.0), Some(100.0), None, Some(50.0), None];
    assert_eq!(line(&scale, &values, false), "M0 100.0H0.5L1.5 0.0H2M3 50.0H3.5H4");
    let area = "M0 100V100.0H0.5L1.5 0.0H2V100ZM3 100V50.0H3.5H4V100Z";
    assert_eq!(line(&scale, &values, true), area);
    assert_eq!(line(&scale, &values[..2], false), "M0 100.0H0.5L1.5 0.0H2");
    assert_eq!(line(&scale, &[], true), "");
}

#[test]
fn pending_steps_are_not_gaps() {
    assert_eq!(gaps(&[false, false, true, false, true, false]), "M0 0H2V100H0ZM3 0H4V100H3Z");
    assert_eq!(gaps(&[true, false, false, false, false]), "M1 0H5V100H1Z");
    assert_eq!(gaps(&[]), "");
}

#[test]
fn time_ticks_are_round_in_local_time() {
    // 2026-12-01T00:00:00Z.
    let start = 1_796_083_200_000;
    let here = |_: u64| (HOUR + HOUR / 2).cast_signed();
    let times = time_ticks(start, start + HOUR, 7, &here);
    let minutes: Vec<_> = times.iter().map(|(at_ms, _)| (at_ms - start) / MINUTE).collect();
    assert_eq!(minutes, [0, 10, 20, 30, 40, 50]);
    let days = time_ticks(start, start + 2 * DAY, 3, &here);
    assert!(days.iter().all(|(_, is_midnight)| *is_midnight), "{days:?}");
    assert_eq!(days[0].0, start + DAY - HOUR - HOUR / 2);
}

#[test]
fn midnight_ticks_follow_daylight_saving_time() {
    // Berlin, 2026-10-25T01:00:00Z: from 2 h ahead of UTC to 1 h.
    let change = 1_792_890_000_000;
    let berlin = |at_ms: u64| HOUR.cast_signed() * if at_ms < change { 2 } else { 1 };
    let days = time_ticks(change - 2 * DAY, change + 2 * DAY, 5, &berlin);
    let hours: Vec<_> = days.iter().map(|(at_ms, _)| at_ms / HOUR % 24).collect();
    assert_eq!(hours, [22, 22, 23, 23]);
    assert!(days.iter().all(|(_, is_midnight)| *is_midnight));
}

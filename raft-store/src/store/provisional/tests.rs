use super::left_by_clock_ms;

#[test]
fn clock_skew_never_extends_the_confirmation_period() {
    assert_eq!(left_by_clock_ms(1_000, 500, 1_200), 300);
    assert_eq!(left_by_clock_ms(1_000, 500, 9_000), 0);
    assert_eq!(left_by_clock_ms(1_000, 500, 0), 500);
    assert_eq!(left_by_clock_ms(u64::MAX, 500, 0), 500);
}

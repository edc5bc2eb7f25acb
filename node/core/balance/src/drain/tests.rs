use super::*;

const MINUTES_10_MS: u64 = 600_000;
const SPAN_MS: u64 = 30_000;
/// When the node that is asked writes the drain, by its own clock.
const WRITTEN_AT_MS: u64 = 5_000_000;

fn learned(at_ms: u64, is_news: bool) -> Learned {
    Learned { at_ms, written_at_ms: WRITTEN_AT_MS, is_news }
}

#[test]
fn the_span_is_the_same_whatever_the_clocks_say() {
    for at_ms in [WRITTEN_AT_MS - MINUTES_10_MS, WRITTEN_AT_MS, WRITTEN_AT_MS + MINUTES_10_MS] {
        let own = DrainDeadline::default().own(WRITTEN_AT_MS + SPAN_MS, learned(at_ms, true));
        assert_eq!(own, at_ms + SPAN_MS);
    }
}

#[test]
fn another_edit_of_the_pool_does_not_begin_the_span_anew() {
    let deadline = DrainDeadline::default();
    let told = WRITTEN_AT_MS + SPAN_MS;
    let own = deadline.own(told, learned(1_000_000, true));
    let edited = Learned { at_ms: 1_020_000, written_at_ms: WRITTEN_AT_MS + 20_000, is_news: true };
    assert_eq!(deadline.own(told, edited), own);
    // Another drain does.
    assert_eq!(deadline.own(told + 40_000, edited), 1_020_000 + 50_000);
}

#[test]
fn after_a_start_the_rest_of_the_span_is_left_and_never_more_than_all_of_it() {
    let own = |at_ms| {
        DrainDeadline::default().own(WRITTEN_AT_MS + SPAN_MS, learned(at_ms, false)) - at_ms
    };
    assert_eq!(own(WRITTEN_AT_MS + 20_000), 10_000);
    assert_eq!(own(WRITTEN_AT_MS - MINUTES_10_MS), SPAN_MS);
    assert_eq!(own(WRITTEN_AT_MS + SPAN_MS + 1), 0);
}

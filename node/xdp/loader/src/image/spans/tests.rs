use proptest::prelude::*;

use super::*;

#[test]
fn adjacent_free_spans_are_merged() {
    let mut spans = Spans::new(0..10);
    let [a, b, c] = [3, 3, 4].map(|count| spans.take(count).unwrap());
    assert_eq!(spans.take(1), None);
    for span in [a, c, b] {
        spans.release(span);
    }
    assert_eq!(spans.take(10), Some(Span { at: 0, count: 10 }));
}

#[test]
fn specific_span_can_be_claimed_only_once() {
    let mut spans = Spans::new(0..10);
    assert!(spans.claim(Span { at: 4, count: 2 }));
    assert!(!spans.claim(Span { at: 5, count: 1 }) && !spans.claim(Span { at: 9, count: 2 }));
    assert_eq!(spans.take(5), None);
    assert_eq!(spans.take(4), Some(Span { at: 0, count: 4 }));
    assert_eq!(spans.take(4), Some(Span { at: 6, count: 4 }));
}

proptest! {
    #[test]
    fn allocated_spans_never_overlap(steps in prop::collection::vec((1_u32..9, any::<bool>()), 1..60)) {
        let mut spans = Spans::new(1..64);
        let mut held: Vec<Span> = Vec::new();
        for (count, gives_back) in steps {
            if gives_back && !held.is_empty() {
                spans.release(held.swap_remove(count as usize % held.len()));
            } else if let Some(span) = spans.take(count) {
                let is_apart = |other: &Span| {
                    span.at + span.count <= other.at || other.at + other.count <= span.at
                };
                prop_assert!(held.iter().all(is_apart));
                held.push(span);
            }
        }
        held.into_iter().for_each(|span| spans.release(span));
        prop_assert_eq!(spans.take(63), Some(Span { at: 1, count: 63 }));
    }
}

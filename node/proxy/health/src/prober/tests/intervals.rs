//! The interval in each state of a member, on virtual time.

use super::*;

/// The times between the probes of the member on port 1.
fn gaps(fixture: &Fixture) -> Vec<u64> {
    fixture.probed(1).windows(2).map(|pair| pair[1] - pair[0]).collect()
}

#[tokio::test(start_paused = true)]
async fn interval_depends_on_whether_the_member_is_up_changing_or_down() {
    let mut fixture = Fixture::new(8);
    fixture
        .put_monitor("m", |spec| {
            (spec.transition_interval_ms, spec.down_interval_ms) = (Some(100), Some(10_000));
        })
        .await;
    fixture.put_pool("p", &["m"], 1..=1).await;
    fixture.pass(500).await;
    fixture.set_failing(1, true);
    fixture.pass(1_000).await;
    assert_eq!(fixture.health("p", 0), Health::Down);
    fixture.set_failing(1, false);
    fixture.pass(14_000).await;
    assert_eq!(fixture.health("p", 0), Health::Up);
    let (gaps, expected) = (gaps(&fixture), [1_000, 100, 100, 10_000, 100, 1_000]);
    let fits = |(gap, wanted): (&u64, u64)| gap.abs_diff(wanted) <= wanted / 10 + 1;
    assert!(gaps.len() >= expected.len() && gaps.iter().zip(expected).all(fits), "{gaps:?}");
}

#[tokio::test(start_paused = true)]
async fn probe_that_outlasts_the_interval_delays_the_next_one() {
    let mut fixture = Fixture::new(8);
    fixture.members.silent_from.store(1, SeqCst);
    fixture.put_monitor("m", |spec| spec.interval_ms = 100).await;
    fixture.put_pool("p", &["m"], 1..=1).await;
    fixture.pass(3_500).await;
    let gaps = gaps(&fixture);
    assert!(gaps.len() == 3 && gaps.iter().all(|gap| gap.abs_diff(SILENCE_MS) <= 2), "{gaps:?}");
    assert_eq!(fixture.members.most_under_way.load(SeqCst), 1);
}

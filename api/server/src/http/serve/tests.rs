use ballast_net::source::Shares;

use super::*;

#[tokio::test(start_paused = true)]
async fn connection_is_idle_once_nothing_was_under_way_for_long() {
    let under_way = Arc::new(watch::Sender::new(UnderWay::default()));
    let started = tokio::time::Instant::now();
    let ended = tokio::spawn(idle(under_way.subscribe(), READ_TIMEOUT));
    let stream = Counted::new(&under_way);
    // tidy: on virtual time, which passes at once.
    tokio::time::sleep(10 * H2_IDLE_TIMEOUT).await;
    assert!(!ended.is_finished(), "a stream of events is under way");
    drop(stream);
    ended.await.unwrap();
    assert_eq!(started.elapsed(), 11 * H2_IDLE_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn connection_that_never_asks_is_idle() {
    let under_way = watch::Sender::new(UnderWay::default());
    let started = tokio::time::Instant::now();
    idle(under_way.subscribe(), READ_TIMEOUT).await;
    assert_eq!(started.elapsed(), H2_IDLE_TIMEOUT);
}

#[tokio::test(start_paused = true)]
async fn connection_whose_answers_are_read_goes_on_and_ends_once_they_are_not() {
    let under_way = Arc::new(watch::Sender::new(UnderWay::default()));
    let started = tokio::time::Instant::now();
    let ended = tokio::spawn(idle(under_way.subscribe(), READ_TIMEOUT));
    let stream = Counted::new(&under_way).answered();
    for _ in 0..10 {
        // tidy: on virtual time, which passes at once.
        tokio::time::sleep(READ_TIMEOUT / 2).await;
        stream.is_read();
    }
    assert!(!ended.is_finished());
    ended.await.unwrap();
    assert_eq!(started.elapsed(), 6 * READ_TIMEOUT);
}

#[test]
fn few_sources_leave_room_for_others() {
    let shares = Shares::default();
    let mut held = Vec::new();
    for source in 0..16_u8 {
        let source = [192, 0, 2, source].into();
        while let Some(share) =
            shares.take(source, per_source_max_count(CONNECTION_MAX_COUNT - held.len()))
        {
            held.push(share);
        }
    }
    assert!(CONNECTION_MAX_COUNT - held.len() > 100, "{} are held", held.len());
    let next = per_source_max_count(CONNECTION_MAX_COUNT - held.len());
    assert!(next > 10, "who comes next may have {next}");
}

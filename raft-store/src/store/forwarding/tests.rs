use std::cell::RefCell;

use ballast_model::{Command, Origin};
use tokio::time::{Instant, sleep, sleep_until};

use super::*;

/// Returns the sent batches as (ms, leader, edit count). Edits arrive as (ms, leader); a request takes `answer_ms`.
async fn groups(arrivals: &[(u64, u64)], answer_ms: u64) -> Vec<(u128, u64, usize)> {
    let command = Command::new(Origin::default(), 1, CommandBody::Edit { edits: Vec::new() });
    let command = EncodedCommand::encode(&command).unwrap();
    let (started, sent) = (Instant::now(), RefCell::new(Vec::new()));
    let (sender, receiver) = queue();
    let arriving = async move {
        for &(at_ms, leader) in arrivals {
            sleep_until(started + Duration::from_millis(at_ms)).await;
            let queued = Queued { leader, command: command.clone(), answer: oneshot::channel().0 };
            assert!(sender.send(queued).await.is_ok());
        }
        // tidy: the clock is paused, so no real time passes.
        sleep(Duration::from_secs(1)).await;
    };
    let sending = in_groups(receiver, |group| {
        assert!(group.iter().all(|queued| queued.leader == group[0].leader));
        sent.borrow_mut().push((started.elapsed().as_millis(), group[0].leader, group.len()));
        // tidy: simulates the leader's response time on the paused clock.
        sleep(Duration::from_millis(answer_ms))
    });
    tokio::join!(arriving, sending);
    sent.into_inner()
}

#[tokio::test(start_paused = true)]
async fn edit_is_sent_immediately_when_no_request_is_in_flight() {
    assert_eq!(groups(&[(0, 1), (10, 1)], 5).await, [(0, 1, 1), (10, 1, 1)]);
}

#[tokio::test(start_paused = true)]
async fn edits_queued_during_a_request_are_batched_when_it_completes() {
    assert_eq!(groups(&[(0, 1), (4, 1), (4, 1), (4, 1)], 5).await, [(0, 1, 1), (5, 1, 3)]);
}

#[tokio::test(start_paused = true)]
async fn stalled_request_does_not_block_later_edits() {
    assert_eq!(groups(&[(0, 1), (10, 1), (11, 1)], 60_000).await, [(0, 1, 1), (12, 1, 2)]);
}

#[tokio::test(start_paused = true)]
async fn edits_for_different_leaders_are_sent_separately() {
    let arrivals = [(0, 1), (10, 1), (11, 2), (11, 2)];
    assert_eq!(groups(&arrivals, 60_000).await, [(0, 1, 1), (12, 1, 1), (12, 2, 2)]);
}

#[tokio::test(start_paused = true)]
async fn batches_are_bounded_and_no_edit_is_dropped() {
    let sent = groups(&[(0, 1); 3 * GROUP_MAX_COUNT], 60_000).await;
    assert!(sent.iter().all(|(_, _, count)| *count <= GROUP_MAX_COUNT), "{sent:?}");
    assert_eq!(sent.iter().map(|(_, _, count)| count).sum::<usize>(), 3 * GROUP_MAX_COUNT);
}

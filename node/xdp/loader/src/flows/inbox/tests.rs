use super::*;

fn flow(number: u32) -> SyncedFlow {
    let (source_port, destination_port) = ((number >> 16) as u16, number as u16);
    let key = FlowKey { source_port, destination_port, ..FlowKey::default() };
    SyncedFlow { protocol: 6, key, seen_s: 0, live: None }
}

#[test]
fn queued_flows_are_retried_when_names_change_and_then_expire() {
    let mut inbox = Inbox::default();
    inbox.take_waiting(5, 100);
    inbox.wait(2, flow(1), 100);
    inbox.wait(2, flow(2), 110);
    assert_eq!(inbox.take_waiting(5, 120), [], "the names are the same");
    inbox.forget(6, &flow(2).key);
    assert_eq!(inbox.take_waiting(6, 120), [(flow(1), 100)]);
    inbox.wait_on((flow(1), 100));
    assert_eq!(inbox.take_waiting(7, 101 + WAITING_MAX_S), []);
    assert_eq!(inbox.counts.unknown_count, 1);
}

#[test]
fn queue_overflow_requests_a_full_sync_when_names_change() {
    let mut inbox = Inbox::default();
    inbox.take_waiting(5, 0);
    (0..=WAITING_MAX_COUNT as u32).for_each(|number| inbox.wait(2, flow(number), 0));
    assert_eq!(inbox.counts.unknown_count, 1);
    inbox.note(2, Progress::Done);
    assert!(!inbox.has_all_of(2, 5));
    assert!(!inbox.lacks_some_of(2), "it would have no room again");
    assert_eq!(inbox.take_waiting(6, 1).len(), WAITING_MAX_COUNT);
    assert!(inbox.lacks_some_of(2) && !inbox.lacks_some_of(3));
    inbox.note(2, Progress::None);
    assert!(inbox.lacks_some_of(2), "it has yet to hear of it");
    inbox.note(2, Progress::Partial);
    assert!(!inbox.lacks_some_of(2));
}

#[test]
fn full_sync_is_complete_when_the_peer_reports_done() {
    let mut inbox = Inbox::default();
    inbox.note(2, Progress::Partial);
    inbox.note(2, Progress::None);
    assert!(!inbox.has_all_of(2, 0));
    inbox.note(2, Progress::Done);
    inbox.note(2, Progress::None);
    assert!(inbox.has_all_of(2, 0) && !inbox.has_all_of(3, 0));
    inbox.wait(2, flow(1), 0);
    assert!(inbox.has_all_of(2, 0) && !inbox.has_all_of(2, 1), "what waits may be known by now");
    inbox.note(2, Progress::Partial);
    assert!(!inbox.has_all_of(2, 0), "it begins anew");
}

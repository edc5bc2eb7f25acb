use super::*;

#[test]
fn a_message_counts_once_for_each_process_that_sends_it() {
    let mut inbox = Inbox::default();
    assert!(inbox.is_new(1, 7, 1));
    assert!(!inbox.is_new(1, 7, 1), "sent again");
    assert!(inbox.is_new(1, 7, 2));
    assert!(!inbox.is_new(1, 7, 1));
    assert!(inbox.is_new(2, 7, 1), "another node");
    assert!(inbox.is_new(1, 8, 1), "it has started again");
}

#[test]
fn a_node_is_asked_for_everything_when_a_pool_that_it_told_of_is_known() {
    let mut inbox = Inbox::default();
    let of = |known: &'static str| move |uid: &str| uid == known;
    assert!(inbox.is_new(1, 7, 1));
    inbox.lack(1, "a");
    inbox.lack(1, "b");
    assert!(!inbox.wants_all(1, of("c")));
    assert!(!inbox.wants_all(2, of("a")), "another node");
    assert!(inbox.wants_all(1, of("a")));
    assert!(!inbox.is_new(1, 7, 1) && inbox.wants_all(1, of("c")), "the answer was lost");
    assert!(inbox.is_new(1, 7, 2) && !inbox.wants_all(1, of("a")), "it has the answer");
}

#[test]
fn pools_that_are_never_known_take_no_more_than_their_room() {
    let mut inbox = Inbox::default();
    for number in 0..=LACKING_MAX_COUNT {
        inbox.lack(1, &number.to_string());
        inbox.lack(1, &number.to_string());
    }
    assert_eq!(inbox.0[&1].lacking.len(), LACKING_MAX_COUNT);
    assert!(!inbox.wants_all(1, |uid| uid == "0"), "the oldest");
    assert!(inbox.wants_all(1, |uid| uid == "1"));
}

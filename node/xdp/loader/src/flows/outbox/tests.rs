use ballast_l4_packet::layout::FlowKey;

use super::super::wire::SyncMessage;
use super::*;

const NOW_S: u32 = 100;

fn flows(count: usize) -> Vec<SyncedFlow> {
    let flow = SyncedFlow { protocol: 6, key: FlowKey::default(), seen_s: 1, live: None };
    vec![flow; count]
}

/// Outboxes for node 2, whose process 5 has completed a full sync.
fn settled() -> Outboxes {
    let mut outboxes = Outboxes::default();
    outboxes.follow(&BTreeSet::from([2]));
    assert_eq!(next(&mut outboxes, 5, None), (Progress::Done, 0));
    outboxes.get_mut(2).unwrap().confirm();
    outboxes
}

/// The progress and flow count of the next message to node 2. `walk` is the position of the full sync after it.
fn next(outboxes: &mut Outboxes, process: u64, walk: Option<FlowCursor>) -> (Progress, usize) {
    let outbox = outboxes.get_mut(2).unwrap();
    let part = match outbox.begin(process, NOW_S) {
        Next::Again(part) => part,
        Next::Draft(draft) => {
            let walk = walk.filter(|_| draft.walk.is_some());
            outbox.finish(draft, walk)
        }
    };
    let part = SyncMessage::decode(&part, NOW_S).unwrap();
    assert_eq!(part.process, process);
    (part.progress, part.flows.len())
}

#[test]
fn flows_are_retransmitted_only_until_confirmed() {
    let mut outboxes = settled();
    let position = outboxes.push(flows(3));
    assert!(!outboxes.has_told(2, position) && outboxes.has_told(2, position - 3));
    assert_eq!(next(&mut outboxes, 5, None), (Progress::None, 3));
    outboxes.push(flows(2));
    assert_eq!(next(&mut outboxes, 5, None), (Progress::None, 3), "again");
    assert!(!outboxes.has_told(2, position));
    assert_eq!(outboxes.counts(2).pending_count, 5);
    outboxes.get_mut(2).unwrap().confirm();
    assert!(outboxes.has_told(2, position) && !outboxes.has_told(2, position + 2));
    assert_eq!(next(&mut outboxes, 5, None), (Progress::None, 2));
    outboxes.get_mut(2).unwrap().confirm();
    assert!(!outboxes.get_mut(2).unwrap().has_more(5));
    assert_eq!(outboxes.counts(2).told_count, 5);
    assert!(outboxes.has_told(9, u64::MAX), "there is no such node");
}

#[test]
fn new_peer_process_gets_a_full_sync_instead_of_pending_flows() {
    let mut outboxes = settled();
    outboxes.push(flows(3));
    assert_eq!(next(&mut outboxes, 5, None), (Progress::None, 3));
    outboxes.push(flows(2));
    assert!(outboxes.get_mut(2).unwrap().has_more(6));
    let rest = Some(FlowCursor { map: 1, position: 9 });
    assert_eq!(next(&mut outboxes, 6, rest), (Progress::Partial, 0));
    outboxes.get_mut(2).unwrap().confirm();
    assert!(!outboxes.has_told(2, 0), "everything is under way");
    outboxes.push(flows(1));
    assert_eq!(next(&mut outboxes, 6, None), (Progress::Done, 1));
}

#[test]
fn queue_overflow_drops_pending_flows_and_starts_a_full_sync() {
    let mut outboxes = settled();
    outboxes.push(flows(PENDING_MAX_COUNT));
    assert_eq!(outboxes.counts(2).pending_count, PENDING_MAX_COUNT as u64);
    outboxes.push(flows(1));
    assert_eq!((outboxes.counts(2).pending_count, outboxes.counts(2).full_count), (0, 2));
    assert_eq!(next(&mut outboxes, 5, None), (Progress::Done, 0));
}

#[test]
fn full_sync_restarts_if_requested_while_a_draft_is_open() {
    let mut outboxes = settled();
    let outbox = outboxes.get_mut(2).unwrap();
    outbox.start_full_sync();
    let Next::Draft(draft) = outbox.begin(5, NOW_S) else { panic!("nothing was sent") };
    outbox.start_full_sync();
    let part = SyncMessage::decode(&outbox.finish(draft, None), NOW_S).unwrap();
    assert_eq!(part.progress, Progress::Partial);
    outbox.confirm();
    assert_eq!(next(&mut outboxes, 5, None), (Progress::Done, 0));
}

use super::*;

const EPOCH: u32 = 7;

fn flow(flags: u8, seen_s: u32, epoch: u32) -> FlowEvent {
    let flow = Flow { flags, seen_s, epoch, state: flow_state::OPEN, ..Flow::default() };
    FlowEvent { protocol: 6, flow, ..FlowEvent::default() }
}

/// Starts a scan if one is due, and finishes it immediately.
fn read(refresh: &mut Refresh, names_version: u64, now_s: u32) -> Option<Round> {
    let round = refresh.round(names_version, now_s);
    refresh.advance(None);
    round
}

#[test]
fn flows_are_scanned_every_minute_and_after_lost_events() {
    let mut refresh = Refresh::default();
    assert!(read(&mut refresh, 1, 1_000).is_some());
    assert_eq!(read(&mut refresh, 1, 1_000 + REFRESH_S - 1), None);
    let round = refresh.round(1, 1_000 + REFRESH_S).unwrap();
    let further = FlowCursor { map: 1, position: 5 };
    refresh.advance(Some(further));
    assert_eq!(refresh.round(2, 5_000), Some(Round { cursor: further, ..round }), "to its end");
    refresh.advance(None);
    refresh.note_loss();
    let told = flow(flow_flags::SYNCED, 3, EPOCH);
    assert!(!round.concerns(&told, EPOCH));
    assert!(read(&mut refresh, 1, 1_070).unwrap().concerns(&told, EPOCH), "also silent ones");
}

#[test]
fn flow_is_refreshed_while_this_node_forwards_it() {
    let mut refresh = Refresh::default();
    read(&mut refresh, 1, 1_000);
    let round = read(&mut refresh, 1, 1_060).unwrap();
    assert!(round.concerns(&flow(flow_flags::SYNCED, 1_000, EPOCH), EPOCH));
    assert!(!round.concerns(&flow(flow_flags::SYNCED, 999, EPOCH), EPOCH), "silent since then");
    assert!(!round.concerns(&flow(flow_flags::FROM_PEER, 1_050, EPOCH), EPOCH));
    assert!(!round.concerns(&flow(flow_flags::LOCAL | flow_flags::SYNCED, 1_050, EPOCH), EPOCH));
    assert!(!round.concerns(&flow(0, 1_050, EPOCH - 1), EPOCH), "others' tables are the same");
    let mut closed = flow(flow_flags::SYNCED, 1_050, EPOCH);
    closed.flow.state = flow_state::CLOSED;
    assert!(!round.concerns(&closed, EPOCH));
}

/// Otherwise a `dr` connection that is idle while its pool changes would move to another member after a failover.
#[test]
fn idle_flows_are_synced_once_after_a_lookup_table_change() {
    let mut refresh = Refresh::default();
    read(&mut refresh, 1, 1_000);
    let silent = flow(0, 10, EPOCH - 1);
    assert!(read(&mut refresh, 2, 1_060).unwrap().concerns(&silent, EPOCH));
    assert!(!read(&mut refresh, 2, 1_120).unwrap().concerns(&silent, EPOCH));
    assert!(is_in_full_sync(&silent, EPOCH));
    let mut forged = silent;
    forged.flow.state = flow_state::OPENING;
    assert!(!is_in_full_sync(&forged, EPOCH), "its client has not answered");
    assert!(is_in_full_sync(&FlowEvent { protocol: UDP, ..forged }, EPOCH));
    assert!(!is_in_full_sync(&flow(0, 10, EPOCH), EPOCH), "their own table gives its member");
    assert!(is_in_full_sync(&flow(flow_flags::FROM_PEER, 10, 0), EPOCH));
}

use std::cell::Cell;

use ballast_l4_packet::layout::Address;

use super::*;
use crate::maps::flows::tests::table;

fn lasting(state: u8, flags: u8) -> u32 {
    let service = Service { idle_s: 3_600, unanswered_s: 30, ..Service::default() };
    idle_timeout_s(&Flow { state, flags, ..Flow::default() }, &service, || true)
}

#[test]
fn idle_timeout_depends_on_flow_state() {
    assert_eq!(lasting(flow_state::OPENING, 0), 30);
    assert_eq!(lasting(flow_state::OPEN, 0), 3_600);
    assert_eq!(lasting(flow_state::CLOSING, 0), CLOSING_S);
    assert_eq!((lasting(flow_state::CLOSED, 0), lasting(flow_state::CONNECTING, 0)), (10, 10));
}

#[test]
fn nat_flow_half_closed_by_the_client_keeps_the_full_idle_timeout() {
    let closing = |flags| lasting(flow_state::CLOSING, flags | flow_flags::FIN_SEEN);
    assert_eq!(closing(flow_flags::TRANSLATED), 3_600);
    // The member has sent its FIN and the client may be gone, or the member's FIN bypasses the node.
    assert_eq!(closing(flow_flags::TRANSLATED | flow_flags::TO_CLIENT), CLOSING_S);
    assert_eq!(closing(0), CLOSING_S);
    // Clients give up on a member that is down.
    let (state, flags) = (flow_state::CLOSING, flow_flags::TRANSLATED | flow_flags::FIN_SEEN);
    let service = Service { idle_s: 3_600, ..Service::default() };
    assert_eq!(
        idle_timeout_s(&Flow { state, flags, ..Flow::default() }, &service, || false),
        CLOSING_S
    );
}

#[test]
fn peer_and_worker_flows_have_longer_timeouts() {
    assert_eq!(lasting(flow_state::OPEN, flow_flags::FROM_PEER), 3_600 + PEER_GRACE_S);
    assert_eq!(lasting(flow_state::OPENING, flow_flags::LOCAL), 3_600);
}

#[test]
fn large_table_is_scanned_less_often_unless_nearly_full_or_awaited() {
    let pauses = [100, 40_000, 60_000].map(|count| pause(count, 65_536, false));
    assert_eq!(pauses, [PAUSE, LONG_PAUSE, PAUSE]);
    assert_eq!(pause(40_000, 65_536, true), PAUSE);
}

/// Inserts both directions of a client's flow, and returns them.
fn enter(flows: &Flows, seen_s: u32) -> [(FlowKey, Flow); 2] {
    let key =
        FlowKey { source: Address::ipv4(7), destination: Address::ipv4(10), ..FlowKey::default() };
    let translated_key = FlowKey { destination: Address::ipv4(21), ..key };
    let flow = Flow { translated_key, seen_s, flags: flow_flags::TRANSLATED, ..Flow::default() };
    let both = [(key, flow), reverse(&key, &flow)];
    assert!(both.iter().all(|(key, flow)| flows.enter(TCP, key, flow, false)));
    both
}

#[test]
fn flow_is_removed_only_when_both_directions_have_expired() {
    let flows = table(64);
    let [(key, flow), (answer, answering)] = enter(&flows, 1);
    assert!(flows.enter(TCP, &answer, &Flow { seen_s: 2, ..answering }, false));
    assert_eq!(end(&flows, TCP, &key, |flow| flow.seen_s < 2).unwrap(), None);
    assert_eq!(flows.get(TCP, &key).unwrap(), Some(flow));
    let removed = end(&flows, TCP, &key, |_| true).unwrap().unwrap();
    assert_eq!(removed.map(|it| it.map(|(key, _)| key)), [Some(key), Some(answer)]);
    assert_eq!(end(&flows, TCP, &answer, |_| true).unwrap(), Some([None; 2]));
}

#[test]
fn new_flow_survives_port_reuse_at_any_point_during_removal() {
    let flows = table(64);
    for (direction, moment) in
        [0, 1].into_iter().flat_map(|it| (0..5).map(move |moment| (it, moment)))
    {
        let (key, _) = enter(&flows, 1)[direction];
        let (look_count, new) = (Cell::new(0), Cell::new(None));
        let is_over = |flow: &Flow| {
            if look_count.replace(look_count.get() + 1) == moment {
                new.set(Some(enter(&flows, 100)));
            }
            flow.seen_s < 100
        };
        // A round first checks the copy that it has read.
        assert!(is_over(&Flow::default()));
        end(&flows, TCP, &key, is_over).unwrap();
        for (key, flow) in new.get().expect("there are so many moments") {
            assert_eq!(flows.get(TCP, &key).unwrap(), Some(flow), "{direction}, {moment}");
        }
    }
}

#[test]
fn open_connections_are_synced_once_and_datagram_flows_after_a_table_change() {
    let synced = |protocol, state, flags, epoch| {
        needs_sync(protocol, &Flow { state, flags, epoch, ..Flow::default() }, || 7)
    };
    assert!(synced(TCP, flow_state::OPEN, 0, 7));
    assert!(!synced(TCP, flow_state::OPENING, 0, 6), "it may be forged");
    for flags in [flow_flags::SYNCED, flow_flags::FROM_PEER, flow_flags::LOCAL] {
        assert!(!synced(TCP, flow_state::OPEN, flags, 6));
    }
    for (protocol, state) in [(UDP, flow_state::OPEN), (TCP, flow_state::CLOSING)] {
        assert_eq!([6, 7].map(|epoch| synced(protocol, state, 0, epoch)), [true, false]);
    }
}

#[test]
fn a_closing_flow_whose_end_is_not_seen_is_in_flight_only_while_packets_pass() {
    let closing = |flags, seen_s| {
        is_in_flight(&Flow { state: flow_state::CLOSING, flags, seen_s, ..Flow::default() }, 100)
    };
    assert!(closing(0, 99) && closing(flow_flags::TRANSLATED, 0));
    assert!(!closing(0, 90) && !closing(flow_flags::TRANSLATED | flow_flags::FROM_PEER, 90));
}

use proptest::prelude::*;

use super::*;

const NOW_S: u32 = 1_000_000;

fn address(is_ipv4: bool, bytes: [u8; 16]) -> Address {
    match is_ipv4 {
        true => Address::ipv4(u32::from_ne_bytes([bytes[0], bytes[1], bytes[2], bytes[3]])),
        false => Address::from_octets(bytes),
    }
}

prop_compose! {
    fn any_live_flow(is_ipv4: bool)(
        service in "[a-z0-9-]{0,40}",
        member in any::<(bool, [u8; 4], [u8; 16], u16)>(),
        state in prop::sample::select(vec![flow_state::OPENING, flow_state::OPEN, flow_state::CLOSING]),
        mode in mode::NAT..=mode::GUE_TUNNEL,
        translation in any::<Option<([u8; 16], u16, u16)>>(),
        splice in any::<Option<(u32, u32, i8)>>(),
    ) -> LiveFlow {
        let (is_ipv4_member, ipv4, ipv6, port) = member;
        let ip = if is_ipv4_member { IpAddr::from(ipv4) } else { IpAddr::from(ipv6) };
        LiveFlow {
            service: service.into(),
            member: SocketAddr::new(ip, port),
            state,
            mode,
            translation: translation.map(|(source, source_port, member_port)| {
                Translation { source: address(is_ipv4, source), source_port, member_port }
            }),
            splice: splice.map(|(sequence_delta, timestamp_delta, window_shift)| {
                Splice { sequence_delta, timestamp_delta, window_shift }
            }),
        }
    }
}

fn any_flow() -> impl Strategy<Value = SyncedFlow> {
    any::<bool>().prop_flat_map(|is_ipv4| {
        let live = prop::option::of(any_live_flow(is_ipv4));
        (any::<(bool, [u8; 16], [u8; 16], u16, u16)>(), 0..=NOW_S, live).prop_map(
            move |((is_udp, source, destination, source_port, destination_port), seen_s, live)| {
                let source = address(is_ipv4, source);
                let destination = address(is_ipv4, destination);
                let key = FlowKey { source, destination, source_port, destination_port };
                SyncedFlow { protocol: if is_udp { UDP } else { TCP }, key, seen_s, live }
            },
        )
    })
}

fn written(flows: &[SyncedFlow], progress: Progress) -> Arc<[u8]> {
    let mut writer = MessageWriter::new(NOW_S);
    flows.iter().for_each(|flow| writer.push(flow));
    assert_eq!(writer.flow_count(), flows.len());
    writer.finish(7, progress)
}

fn flow(client: u32) -> SyncedFlow {
    let source = Address::from_octets([0xfd; 16]);
    let mut octets = [0xfd; 16];
    octets[12..].copy_from_slice(&client.to_be_bytes());
    let member = SocketAddr::new(octets.into(), 80);
    let translation = Translation { source, source_port: 1, member_port: 2 };
    let splice = Splice { sequence_delta: 1, timestamp_delta: 2, window_shift: -3 };
    let live = LiveFlow {
        service: format!("{client:0255}").into(),
        member,
        state: flow_state::OPEN,
        mode: mode::NAT,
        translation: Some(translation),
        splice: Some(splice),
    };
    let key = FlowKey { source, destination: source, source_port: 3, destination_port: 4 };
    SyncedFlow { protocol: TCP, key, seen_s: 5, live: Some(live) }
}

#[test]
fn writer_fills_a_message_up_to_the_size_limit() {
    let mut writer = MessageWriter::new(NOW_S);
    let mut count = 0;
    while writer.room_count() > 0 {
        writer.push(&flow(count));
        count += 1;
    }
    let part = writer.finish(7, Progress::None);
    assert!(part.len() <= PART_MAX_BYTES, "{}", part.len());
    assert!(part.len() + FLOW_MAX_BYTES + HEAD_BYTES > PART_MAX_BYTES, "{}", part.len());
    assert_eq!(SyncMessage::decode(&part, NOW_S).map(|part| part.flows.len()), Ok(count as usize));
}

#[test]
fn names_are_encoded_once_per_message() {
    let one = written(&[flow(1)], Progress::None);
    let two = written(&[flow(1), flow(1)], Progress::None);
    assert!(two.len() < one.len() + 100, "{} and {}", one.len(), two.len());
}

#[test]
fn unknown_version_and_invalid_values_are_rejected() {
    let mut bytes = written(&[], Progress::Done).to_vec();
    assert!(SyncMessage::decode(&bytes, NOW_S).is_ok());
    bytes[1] = 3;
    assert!(matches!(SyncMessage::decode(&bytes, NOW_S), Err(FlowWireError::Unknown(_))));
    bytes[0] = 2;
    assert_eq!(SyncMessage::decode(&bytes, NOW_S), Err(FlowWireError::UnknownVersion(2)));
    assert_eq!(SyncMessage::decode(&[], NOW_S), Err(FlowWireError::Short));
    let mut closed = flow(1);
    closed.live.as_mut().unwrap().state = flow_state::CLOSED;
    let told = written(&[closed], Progress::None);
    assert!(matches!(SyncMessage::decode(&told, NOW_S), Err(FlowWireError::Unknown(_))));
}

proptest! {
    #[test]
    fn messages_round_trip(
        flows in prop::collection::vec(any_flow(), 0..20),
        progress in prop::sample::select(vec![Progress::None, Progress::Partial, Progress::Done]),
    ) {
        let bytes = written(&flows, progress);
        prop_assert_eq!(SyncMessage::decode(&bytes, NOW_S), Ok(SyncMessage { process: 7, progress, flows, has_persistence: true }));
    }

    #[test]
    fn decoding_arbitrary_bytes_never_panics(
        mut bytes in prop::collection::vec(any::<u8>(), 0..300),
    ) {
        let _either = SyncMessage::decode(&bytes, NOW_S);
        if let [version, progress, ..] = &mut *bytes {
            (*version, *progress) = (VERSION, *progress % 3);
        }
        let _either = SyncMessage::decode(&bytes, NOW_S);
    }

    #[test]
    fn truncated_or_corrupted_message_never_panics(
        flows in prop::collection::vec(any_flow(), 1..5),
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
    ) {
        let mut bytes = written(&flows, Progress::None).to_vec();
        let at = at.index(bytes.len());
        prop_assert!(SyncMessage::decode(&bytes[..at], NOW_S).is_err());
        bytes[at] = byte;
        let _either = SyncMessage::decode(&bytes, NOW_S);
    }
}

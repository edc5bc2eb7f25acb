use super::*;

const GUIDE: &str = include_str!("../../../../../docs/packets.md");

#[test]
fn the_manual_lists_every_reason() {
    for reason in DropReason::ALL {
        let row = format!("| `{}` | {} |", reason.as_str(), reason.meaning());
        assert!(GUIDE.contains(&row), "docs/packets.md lacks {row}");
    }
}

#[test]
fn reasons_are_found_by_their_names() {
    let names: Vec<_> = DropReason::ALL.iter().map(|reason| reason.as_str()).collect();
    // The kernel's counters and the metrics depend on this order and these names.
    let expected = "no_member denied packet_rate flow_rate malformed fragment budget too_big no_route no_port \
                    bad_cookie asking no_room banned server_name no_server_name unscanned";
    assert_eq!(names.join(" "), expected);
    for reason in DropReason::ALL {
        assert_eq!(DropReason::from_name(reason.as_str()), Some(*reason));
    }
    assert_eq!(DropReason::from_name("odd"), None);
}

#[test]
fn verdict_names_the_member_and_the_reason() {
    let forwarded = PacketVerdict {
        fate: PacketFate::Forwarded,
        pool: Some("web".to_owned()),
        member: Some("m1".to_owned()),
        slot: Some(7),
        ..PacketVerdict::default()
    };
    let expected =
        "forwarded to member m1 of pool web: the flow hashes to slot 7 of the pool's lookup table";
    assert_eq!(forwarded.to_string(), expected);
    let becomes = FiveTuple {
        transport: Transport::Tcp,
        source: "192.0.2.7:1025".parse().unwrap(),
        destination: "10.0.0.1:80".parse().unwrap(),
    };
    let known = PacketVerdict {
        is_known_flow: true,
        region: Some("eu".to_owned()),
        becomes: Some(becomes),
        ..forwarded
    };
    let expected = "forwarded to member m1 of pool web at 10.0.0.1:80, from 192.0.2.7:1025: an existing flow stays \
        on its member; clients in region eu use this pool";
    assert_eq!(known.to_string(), expected);
    let dropped = |reason: &str| {
        let drop = Some(reason.to_owned());
        PacketVerdict { fate: PacketFate::Dropped, drop, ..PacketVerdict::default() }.to_string()
    };
    assert!(dropped("no_port").starts_with("dropped as no_port: The `source_addresses`"));
    assert!(dropped("newer").ends_with("unknown to this version"));
}

#[test]
fn packet_samples_round_trip_as_base64() {
    let sample = PacketSample { at_us: 5, length_bytes: 60, bytes: vec![0, 255, 7] };
    let text = serde_json::to_string(&sample).unwrap();
    assert!(text.contains(r#""bytes":"AP8H""#), "{text}");
    assert_eq!(serde_json::from_str::<PacketSample>(&text).unwrap(), sample);
}

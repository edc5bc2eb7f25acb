use proptest::prelude::*;

use super::*;

/// An IPv4 frame with a VLAN tag, the identification 7, and this field of flags and offset.
fn ipv4(flags: u16, options: &[u8], content: &[u8]) -> Vec<u8> {
    let mut header = [&[0; IPV4_BYTES][..], options].concat();
    header[0] = 0x40 | (header.len() / 4) as u8;
    let length = (header.len() + content.len()) as u16;
    set(&mut header, 2, length);
    set(&mut header, 4, 7);
    set(&mut header, 6, flags);
    [&[0; 12][..], &[0x81, 0, 0, 5, 8, 0], &header, content].concat()
}

#[test]
fn a_fragment_is_split_again_at_its_own_offset() {
    let content: Vec<u8> = (0..=u8::MAX).cycle().take(1_480).collect();
    let frames = split(&ipv4(MORE_FRAGMENTS | 185, &[], &content), 1_400, &mut Ids(0)).unwrap();
    let fields = |frame: &Vec<u8>| [2, 4, 6].map(|at| number(frame, 18 + at).unwrap());
    let expected = [[1_396, 7, MORE_FRAGMENTS | 185], [124, 7, MORE_FRAGMENTS | (185 + 172)]];
    assert_eq!(frames.iter().map(fields).collect::<Vec<_>>(), expected);
    assert_eq!([&frames[0][38..], &frames[1][38..]].concat(), content);
}

#[test]
fn only_copied_options_are_repeated() {
    let (record_route, router_alert) = ([7, 3, 4, 1], [0x94, 4, 0, 0]);
    let frame = ipv4(0, &[record_route, router_alert].concat(), &[9; 100]);
    let frames = split(&frame, 100, &mut Ids(0)).unwrap();
    assert_eq!(frames[0][38..46], [record_route, router_alert].concat());
    assert_eq!(frames[1][38..46], [[1; 4], router_alert].concat());
}

#[test]
fn each_outer_packet_of_a_tunnel_gets_its_own_identification() {
    let (frame, mut ids) = (ipv4(DONT_FRAGMENT, &[], &[9; 1_500]), Ids(40));
    for id in [41, 42] {
        let frames = split(&frame, 1_500, &mut ids).unwrap();
        let fields: Vec<_> = frames.iter().map(|it| (number(it, 22), number(it, 24))).collect();
        assert_eq!(fields, [(Some(id), Some(MORE_FRAGMENTS)), (Some(id), Some(185))]);
    }
}

#[test]
fn an_outer_ipv6_packet_gets_a_fragment_header() {
    let mut header = [0; IPV6_BYTES];
    set(&mut header, 4, 1_500);
    header[6] = 4;
    let frame = [&[0; 12][..], &[0x86, 0xdd], &header, &[9; 1_500]].concat();
    let frames = split(&frame, 1_500, &mut Ids(0)).unwrap();
    assert_eq!(frames.iter().map(|it| number(it, 18).unwrap()).collect::<Vec<_>>(), [1_456, 60]);
    assert!(frames.iter().all(|frame| frame[20] == FRAGMENT_HEADER));
    assert_eq!(frames[0][54..62], [4, 0, 0, 1, 0, 0, 0, 1]);
    assert_eq!(frames[1][54..62], [4, 0, 5, 168, 0, 0, 0, 1]);
}

proptest! {
    #[test]
    fn damaged_packets_give_fragments_that_fit_or_nothing(
        damage in prop::collection::vec((12..80_usize, any::<u8>()), 0..8),
        length in 0..400_usize,
        mtu in 0..200_usize,
    ) {
        let mut frame = ipv4(0, &[1; 40], &[9; 300]);
        damage.into_iter().for_each(|(at, byte)| frame[at] = byte);
        frame.truncate(length.max(100) * 2);
        for fragment in split(&frame, mtu, &mut Ids(0)).unwrap_or_default() {
            prop_assert!(fragment.len() <= 22 + mtu);
        }
    }
}

use core::hash::Hasher;
use core::net::IpAddr;
use std::hash::DefaultHasher;
use std::vec::Vec;

use proptest::prelude::*;

use super::*;
use crate::layout::Address;

const KEY: [u64; 2] = [0x0706_0504_0302_0100, 0x0f0e_0d0c_0b0a_0908];
const STEP: u32 = 27_000_001;

fn address(text: &str) -> Address {
    text.parse::<IpAddr>().unwrap().into()
}

fn flow(source: &str, source_port: u16, destination: &str) -> FlowKey {
    FlowKey {
        source: address(source),
        destination: address(destination),
        source_port: source_port.to_be(),
        destination_port: 443_u16.to_be(),
    }
}

fn ipv4() -> FlowKey {
    flow("198.51.100.7", 50_123, "192.0.2.1")
}

fn ipv6() -> FlowKey {
    flow("2001:db8:7::1", 50_123, "2001:db8::1")
}

fn flows() -> impl Strategy<Value = FlowKey> {
    let ipv4 = any::<([u8; 4], [u8; 4])>().prop_map(|(source, destination)| {
        (Address::from(IpAddr::from(source)), Address::from(IpAddr::from(destination)))
    });
    let ipv6 = any::<([u8; 15], [u8; 15])>().prop_map(|(source, destination)| {
        let global = |rest: [u8; 15]| {
            let mut octets = [0x20; 16];
            octets[1..].copy_from_slice(&rest);
            Address::from_octets(octets)
        };
        (global(source), global(destination))
    });
    (prop_oneof![ipv4, ipv6], any::<(u16, u16)>()).prop_map(
        |((source, destination), (source_port, destination_port))| FlowKey {
            source,
            destination,
            source_port,
            destination_port,
        },
    )
}

/// Reference implementation of SipHash that follows the paper, with the given numbers of rounds.
fn siphash(rounds: (usize, usize), key: &[u64; 2], bytes: &[u8]) -> u64 {
    let mut v = [
        key[0] ^ 0x736f_6d65_7073_6575,
        key[1] ^ 0x646f_7261_6e64_6f6d,
        key[0] ^ 0x6c79_6765_6e65_7261,
        key[1] ^ 0x7465_6462_7974_6573,
    ];
    let mix = |v: &mut [u64; 4], count: usize| {
        for _ in 0..count {
            for (to, from, turn) in [(0, 1, 13), (2, 3, 16), (0, 3, 21), (2, 1, 17)] {
                v[to] = v[to].wrapping_add(v[from]);
                v[from] = v[from].rotate_left(turn) ^ v[to];
                if turn == 13 || turn == 17 {
                    v[to] = v[to].rotate_left(32);
                }
            }
        }
    };
    let mut padded = bytes.to_vec();
    padded.resize(bytes.len() / 8 * 8 + 7, 0);
    padded.push(bytes.len() as u8);
    for word in padded.as_chunks::<8>().0 {
        let word = u64::from_le_bytes(*word);
        v[3] ^= word;
        mix(&mut v, rounds.0);
        v[0] ^= word;
    }
    v[2] ^= 0xff;
    mix(&mut v, rounds.1);
    v[0] ^ v[1] ^ v[2] ^ v[3]
}

/// The paper's test vector is for SipHash-2-4. The standard library uses SipHash-1-3 with an all-zero key.
#[test]
fn reference_siphash_matches_known_test_vectors() {
    let bytes: Vec<u8> = (0..15).collect();
    assert_eq!(siphash((2, 4), &KEY, &bytes), 0xa129_ca61_49be_45e5);
    let mut hasher = DefaultHasher::new();
    hasher.write(&bytes);
    assert_eq!(siphash((1, 3), &[0; 2], &bytes), hasher.finish());
}

#[test]
fn hash_is_siphash_of_the_bytes_on_the_wire() {
    let ports = [50_123_u16.to_be_bytes(), 443_u16.to_be_bytes()].concat();
    let rest = [&ports[..], &STEP.to_le_bytes(), &[5]].concat();
    let ipv4_bytes = [&[198, 51, 100, 7, 192, 0, 2, 1][..], &rest].concat();
    assert_eq!(hash(&KEY, &ipv4(), STEP, 5), siphash((1, 3), &KEY, &ipv4_bytes));
    let flow = ipv6();
    let ipv6_bytes = [&flow.source.octets()[..], &flow.destination.octets(), &rest].concat();
    assert_eq!(hash(&KEY, &flow, STEP, 5), siphash((1, 3), &KEY, &ipv6_bytes));
}

#[test]
fn cookie_is_valid_for_two_time_steps() {
    for flow in [ipv4(), ipv6()] {
        let cookie = make(&KEY, &flow, 1_000, Some(1_460), STEP);
        let is_good = |step| check(&KEY, &flow, 1_001, cookie.wrapping_add(1), step).is_some();
        assert!(is_good(STEP) && is_good(STEP + 1));
        // Another node's clock may be a little behind.
        assert!(is_good(STEP - 1));
        // The two low bits repeat every four steps.
        for far in [2, 3, 4, 5, 8, 1 << 20] {
            assert!(!is_good(STEP + far) && !is_good(STEP - far), "{far} steps away");
        }
    }
    assert_eq!(step(64 * u64::from(STEP) + 63), STEP);
}

#[test]
fn cookie_is_valid_for_only_one_connection() {
    let cookie = make(&KEY, &ipv4(), 1_000, Some(1_460), STEP).wrapping_add(1);
    let is_good =
        |key: &[u64; 2], flow, sequence| check(key, &flow, sequence, cookie, STEP).is_some();
    assert!(is_good(&KEY, ipv4(), 1_001));
    assert!(!is_good(&[KEY[0], KEY[1] ^ 1], ipv4(), 1_001));
    assert!(!is_good(&KEY, flow("198.51.100.8", 50_123, "192.0.2.1"), 1_001));
    assert!(!is_good(&KEY, flow("198.51.100.7", 50_124, "192.0.2.1"), 1_001));
    assert!(!is_good(&KEY, flow("198.51.100.7", 50_123, "192.0.2.2"), 1_001));
    assert!(!is_good(&KEY, ipv4(), 1_002));
    assert!(!is_good(&KEY, ipv4(), 999));
}

#[test]
fn guessed_cookies_are_refused() {
    let mut guess = 1_u32;
    for _ in 0..50_000 {
        guess = guess.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
        assert_eq!(check(&KEY, &ipv4(), 1_001, guess, STEP), None);
    }
}

/// If the final ACK was lost, the next segment is a window probe with the sequence number of the SYN.
#[test]
fn cookie_is_accepted_in_a_window_probe() {
    for client_sequence in [0, 1, 1_000, u32::MAX] {
        let cookie = make(&KEY, &ipv4(), client_sequence, None, STEP).wrapping_add(1);
        let answer = check(&KEY, &ipv4(), client_sequence, cookie, STEP);
        assert_eq!(answer, Some(Answer { client_sequence, mss: 512 }));
    }
}

#[test]
fn clients_never_get_more_than_their_mss() {
    let known = |flow: &FlowKey, mss| {
        let cookie = make(&KEY, flow, 7, mss, STEP);
        check(&KEY, flow, 8, cookie.wrapping_add(1), STEP).unwrap().mss
    };
    assert_eq!(known(&ipv4(), Some(1_460)), 1_460);
    assert_eq!(known(&ipv4(), Some(1_452)), 1_420);
    assert_eq!(known(&ipv4(), Some(u16::MAX)), 8_960);
    assert_eq!(known(&ipv6(), Some(1_440)), 1_440);
    assert_eq!(known(&ipv6(), None), 1_220);
    for mss in 88..10_000 {
        for flow in [ipv4(), ipv6()] {
            assert!(known(&flow, Some(mss)) <= mss, "{mss}");
        }
    }
}

#[test]
fn exactly_three_16_bit_values_answer_a_challenge() {
    for flow in [ipv4(), ipv6()] {
        let right = (0..=0xffff).filter(|number| is_answered(&KEY, &flow, *number, STEP));
        assert_eq!(right.count(), 3);
    }
}

#[test]
fn challenge_is_valid_for_two_time_steps() {
    let number = wrong_acknowledgement(&KEY, &ipv6(), 77, STEP);
    let good: Vec<u32> =
        (STEP - 9..STEP + 9).filter(|step| is_answered(&KEY, &ipv6(), number, *step)).collect();
    assert_eq!(good, [STEP - 1, STEP, STEP + 1]);
}

#[test]
fn timestamp_encodes_options_like_linux() {
    let client = SynOptions {
        window_scale: Some(9),
        has_sack: true,
        timestamps: Some(Timestamps { value: 5, echo: 0 }),
        ..SynOptions::default()
    };
    let sent = |client: &SynOptions, has_ecn| {
        offer(client, 1_460, has_ecn, 0x1234_5678).timestamps.unwrap().value
    };
    assert_eq!(sent(&client, false), 0x1234_5640 | 0b01_1001);
    assert_eq!(sent(&client, true), 0x1234_5640 | 0b11_1001);
    let plain = SynOptions { window_scale: None, has_sack: false, ..client };
    assert_eq!(sent(&plain, false), 0x1234_5640 | 0b00_1111);
}

/// Without timestamps only the cookie comes back, so the SYN-ACK must not offer options that the member would not get.
#[test]
fn only_mss_is_offered_without_timestamps() {
    let client =
        SynOptions { mss: Some(1_460), window_scale: Some(7), has_sack: true, timestamps: None };
    let only_mss = SynOptions { mss: Some(1_400), ..SynOptions::default() };
    assert_eq!(offer(&client, 1_400, true, 0), only_mss);
    assert_eq!(
        request(1_400, None),
        Request { options: only_mss, has_ecn: false, window_shift: 0 }
    );
}

proptest! {
    #[test]
    fn any_node_recovers_the_client_isn_from_a_cookie(
        key: [u64; 2],
        flow in flows(),
        client_sequence: u32,
        mss in prop::option::of(88_u16..),
        step: u32,
        later in 0_u32..2,
    ) {
        let cookie = make(&key, &flow, client_sequence, mss, step);
        let [sequence, acknowledgement] = [client_sequence, cookie].map(|of| of.wrapping_add(1));
        let answer = check(&key, &flow, sequence, acknowledgement, step.wrapping_add(later));
        prop_assert_eq!(answer.map(|answer| answer.client_sequence), Some(client_sequence));
    }

    /// A client rejects any acknowledgment number up to its ISN, and firewalls drop one that is more than a window
    /// behind.
    #[test]
    fn challenge_is_unacceptable_to_the_client_but_within_one_window(
        key: [u64; 2],
        flow in flows(),
        client_sequence: u32,
        step: u32,
        later in 0_u32..2,
    ) {
        let number = wrong_acknowledgement(&key, &flow, client_sequence, step);
        prop_assert!(client_sequence.wrapping_sub(number) <= 0xffff);
        prop_assert!(is_answered(&key, &flow, number, step.wrapping_add(later)));
    }

    /// The SYN to the member has the same options as the client's SYN.
    #[test]
    fn options_round_trip_through_the_timestamp(
        window_scale in prop::option::of(0_u8..=14),
        has_sack: bool,
        has_ecn: bool,
        value in prop_oneof![Just(0), any::<u32>()],
        clock_ms: u32,
        waited_ms in 0_u32..10_000,
    ) {
        let timestamps = Some(Timestamps { value, echo: 0 });
        let client = SynOptions { mss: Some(1_460), window_scale, has_sack, timestamps };
        let offered = offer(&client, 1_440, has_ecn, clock_ms);
        prop_assert_eq!(offered.window_scale.is_some(), window_scale.is_some());
        prop_assert_eq!(offered.has_sack, has_sack);
        let sent = offered.timestamps.unwrap();
        prop_assert_eq!(sent.echo, value);

        let later = value.wrapping_add(waited_ms);
        let asked = request(1_460, Some(Timestamps { value: later, echo: sent.value }));
        let timestamps = Some(Timestamps { value: later, echo: 0 });
        prop_assert_eq!(asked.options, SynOptions { timestamps, ..client });
        prop_assert_eq!(asked.has_ecn, has_ecn);
        let told = offered.window_scale.unwrap_or(0) as i8;
        prop_assert_eq!(asked.window_shift, -told);

        let again = offer(&client, 1_440, has_ecn, clock_ms.wrapping_add(waited_ms));
        let passed = again.timestamps.unwrap().value.wrapping_sub(sent.value);
        prop_assert!(passed <= waited_ms + 63, "it went back");
    }
}

#[test]
fn later_ack_of_an_echo_connection_is_not_a_valid_cookie() {
    let (key, flow) = ([1, 2], FlowKey::default());
    let cookie = make(&key, &flow, 100, None, 8);
    for count in 1..10_000 {
        assert_eq!(check(&key, &flow, 101 + count, cookie.wrapping_add(1 + count), 8), None);
    }
}

use std::vec::Vec;

use proptest::prelude::*;

use super::*;
use crate::checksum::changed;

/// The SYN options that Linux, Windows and macOS send.
const LINUX: [u8; 20] = [2, 4, 5, 0xb4, 4, 2, 8, 10, 0, 0, 3, 0xe8, 0, 0, 0, 0, 1, 3, 3, 7];
const WINDOWS: [u8; 12] = [2, 4, 5, 0xb4, 1, 3, 3, 8, 1, 1, 4, 2];
const MACOS: [u8; 24] =
    [2, 4, 5, 0xb4, 1, 3, 3, 6, 1, 1, 8, 10, 0, 0, 3, 0xe8, 0, 0, 0, 0, 4, 2, 0, 0];

/// A frame that contains only TCP options.
struct Bytes(Vec<u8>);

impl Frame for Bytes {
    fn interface(&self) -> u32 {
        0
    }

    fn length(&self) -> usize {
        self.0.len()
    }

    fn bytes<const N: usize>(&self, at: usize) -> Option<&[u8; N]> {
        self.0.get(at..)?.first_chunk()
    }

    fn bytes_mut<const N: usize>(&mut self, at: usize) -> Option<&mut [u8; N]> {
        self.0.get_mut(at..)?.first_chunk_mut()
    }

    fn grow_head(&mut self, _: i32) -> bool {
        false
    }

    fn grow_tail(&mut self, _: i32) -> bool {
        false
    }

    fn sum(&self, at: usize, length: usize) -> Option<u16> {
        let pairs = self.0.get(at..at + length)?.chunks(2);
        let add = |sum: Sum, pair: &[u8]| {
            sum.add_u16(u16::from_ne_bytes([pair[0], *pair.get(1).unwrap_or(&0)]))
        };
        Some(pairs.fold(Sum::default(), add).fold())
    }
}

fn read_all(bytes: &[u8]) -> SynOptions {
    read(&Bytes(bytes.to_vec()), 0, bytes.len())
}

/// Translates the options, and asserts that the incremental checksum is correct.
fn translated(bytes: &[u8], length: usize, by: &Deltas) -> Vec<u8> {
    let mut frame = Bytes(bytes.to_vec());
    let checksum = |frame: &Bytes| !frame.sum(0, bytes.len()).unwrap();
    let before = checksum(&frame);
    let change = translate(&mut frame, 0, length, by);
    assert_eq!(changed(before, change), checksum(&frame), "{bytes:?}");
    frame.0
}

#[test]
fn syn_options_of_common_clients_are_parsed() {
    let timestamps = Some(Timestamps { value: 1_000, echo: 0 });
    let linux = SynOptions { mss: Some(1_460), window_scale: Some(7), has_sack: true, timestamps };
    assert_eq!(read_all(&LINUX), linux);
    assert_eq!(read_all(&WINDOWS), SynOptions { window_scale: Some(8), timestamps: None, ..linux });
    assert_eq!(read_all(&MACOS), SynOptions { window_scale: Some(6), ..linux });
    assert_eq!(read_all(&[]), SynOptions::default());
}

#[test]
fn options_are_parsed_at_the_given_offset() {
    let frame = Bytes([&[2, 4, 9, 9][..], &LINUX, &[3, 3, 9]].concat());
    assert_eq!(read(&frame, 4, LINUX.len()), read_all(&LINUX));
}

/// An option counts only if it ends within the given length, even if the frame continues.
#[test]
fn truncated_options_are_ignored() {
    for length in 0..=LINUX.len() {
        for frame in [Bytes(LINUX.to_vec()), Bytes(LINUX[..length].to_vec())] {
            let options = read(&frame, 0, length);
            assert_eq!(options.mss.is_some(), length >= 4, "{length}");
            assert_eq!(options.has_sack, length >= 6, "{length}");
            assert_eq!(options.timestamps.is_some(), length >= 16, "{length}");
            assert_eq!(options.window_scale.is_some(), length >= 20, "{length}");
        }
    }
}

#[test]
fn window_scale_is_clamped_to_14() {
    assert_eq!(read_all(&[3, 3, 14, 0]).window_scale, Some(14));
    assert_eq!(read_all(&[3, 3, 15, 0]).window_scale, Some(14));
    assert_eq!(read_all(&[3, 3, 255, 0]).window_scale, Some(14));
}

#[test]
fn zero_is_a_valid_timestamp_but_not_a_valid_mss() {
    let options = read_all(&[8, 10, 0, 0, 0, 0, 0, 0, 0, 0, 2, 4, 0, 0]);
    assert_eq!(options.timestamps, Some(Timestamps::default()));
    assert_eq!(options.mss, None);
}

#[test]
fn unknown_options_and_wrong_lengths_are_skipped() {
    // TCP Fast Open, then an MSS option of length 3 and a SACK-permitted option of length 4.
    let bytes = [34, 2, 2, 3, 9, 4, 4, 0, 0, 3, 3, 5];
    let only_scale = SynOptions { window_scale: Some(5), ..SynOptions::default() };
    assert_eq!(read_all(&bytes), only_scale);
    // Parsing stops at a length below 2, and at End of Option List.
    assert_eq!(read_all(&[34, 0, 3, 3, 5, 0]), SynOptions::default());
    assert_eq!(read_all(&[34, 1, 3, 3, 5, 0]), SynOptions::default());
    assert_eq!(read_all(&[0, 3, 3, 5]), SynOptions::default());
}

#[test]
fn option_is_found_after_maximum_nop_padding() {
    let mut bytes = [1; MAX_BYTES];
    bytes[37..].copy_from_slice(&[3, 3, 9]);
    assert_eq!(read_all(&bytes).window_scale, Some(9));
}

#[test]
fn timestamps_and_sack_blocks_are_translated() {
    let times = |value: u32, echo: u32| [value.to_be_bytes(), echo.to_be_bytes()].concat();
    let block = |first: u32, last: u32| [first.to_be_bytes(), last.to_be_bytes()].concat();
    let packet = |times: Vec<u8>, blocks: [Vec<u8>; 3]| {
        [&[1, 1, 8, 10][..], &times, &[1, 1, 5, 26], &blocks.concat()].concat()
    };
    let by = Deltas { value: 0, echo: 0_u32.wrapping_sub(500), sack: 0_u32.wrapping_sub(1_000) };
    let from_client =
        packet(times(7, 900), [block(1_500, 2_000), block(3_000, 4_000), block(999, 1_001)]);
    let to_member =
        packet(times(7, 400), [block(500, 1_000), block(2_000, 3_000), block(u32::MAX, 1)]);
    assert_eq!(from_client.len(), MAX_BYTES);
    assert_eq!(translated(&from_client, MAX_BYTES, &by), to_member);

    let by = Deltas { value: 500, ..Deltas::default() };
    let mut from_member = [&[1, 1, 8, 10][..], &times(400, 7)].concat();
    from_member = translated(&from_member, 12, &by);
    assert_eq!(from_member, [&[1, 1, 8, 10][..], &times(900, 7)].concat());
}

#[test]
fn echo_of_zero_stays_zero() {
    let by = Deltas { value: 1, echo: 5, sack: 0 };
    let bytes = [8, 10, 0, 0, 0, 0, 0, 0, 0, 0];
    assert_eq!(translated(&bytes, 10, &by), [8, 10, 0, 0, 0, 1, 0, 0, 0, 0]);
}

#[test]
fn rescaled_window_rounds_down_and_saturates() {
    assert_eq!(window(500, 0), 500);
    assert_eq!(window(500, 3), 4_000);
    assert_eq!(window(500, 8), 0xffff);
    assert_eq!(window(u16::MAX, 14), 0xffff);
    assert_eq!(window(64_240, -7), 501);
    assert_eq!(window(127, -7), 0);
}

/// An arbitrary option, usually of a known kind and with a valid length.
fn any_option() -> impl Strategy<Value = Vec<u8>> {
    let of = |kind: u8, length: usize| {
        prop::collection::vec(any::<u8>(), length)
            .prop_map(move |content| [&[kind, length as u8 + 2][..], &content].concat())
    };
    prop_oneof![
        3 => Just(Vec::from([1])),
        3 => of(8, 8),
        2 => of(5, 8),
        2 => of(5, 24),
        1 => of(5, 7),
        1 => of(2, 2),
        1 => of(3, 1),
        1 => of(4, 0),
        1 => prop::collection::vec(any::<u8>(), 1..5),
    ]
}

fn any_options() -> impl Strategy<Value = Vec<u8>> {
    prop::collection::vec(any_option(), 0..10).prop_map(|options| {
        let mut bytes = options.concat();
        bytes.truncate(MAX_BYTES);
        bytes
    })
}

fn syn_options() -> impl Strategy<Value = SynOptions> {
    let timestamps = prop::option::of(any::<(u32, u32)>())
        .prop_map(|times| times.map(|(value, echo)| Timestamps { value, echo }));
    let scale = prop::option::of(0_u8..=MAX_WINDOW_SCALE);
    (prop::option::of(1_u16..), scale, any::<bool>(), timestamps).prop_map(
        |(mss, window_scale, has_sack, timestamps)| SynOptions {
            mss,
            window_scale,
            has_sack,
            timestamps,
        },
    )
}

proptest! {
    #[test]
    fn syn_options_round_trip(options in syn_options()) {
        prop_assert_eq!(read_all(&write(&options)), options);
    }

    /// The checksum stays correct at any option alignment, and translation is reversible.
    #[test]
    fn translation_can_be_undone(bytes in any_options(), length in 0..=MAX_BYTES, by: [u32; 3]) {
        let [value, echo, sack] = by;
        let there = translated(&bytes, length, &Deltas { value, echo: 0, sack });
        let back = Deltas {
            value: value.wrapping_neg(),
            echo: 0,
            sack: sack.wrapping_neg(),
        };
        prop_assert_eq!(translated(&there, length, &back), &bytes[..]);
        translated(&bytes, length, &Deltas { value, echo, sack });
    }

    #[test]
    fn arbitrary_option_bytes_never_panic(bytes: [u8; MAX_BYTES], at in 0..50_usize, length in 0..80_usize) {
        let mut frame = Bytes(bytes.to_vec());
        read(&frame, at, length);
        translate(&mut frame, at, length, &Deltas { value: 1, echo: 2, sack: 3 });
    }
}

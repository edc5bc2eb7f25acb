use proptest::prelude::*;

use super::*;

/// Values like those of counters and gauges: mostly similar, with occasional large jumps.
fn values() -> impl Strategy<Value = Vec<u64>> {
    prop::collection::vec(prop_oneof![Just(0_u64), 990..1_010_u64, 0..=VALUE_MAX], 0..400)
}

proptest! {
    #[test]
    fn column_round_trips(values in values(), after in any::<u8>()) {
        let mut bytes = Vec::new();
        put_column(&values, &mut bytes);
        bytes.push(after);
        let mut rest = &bytes[..];
        prop_assert_eq!(take_column(&mut rest, values.len()), Some(values));
        prop_assert_eq!(rest, [after]);
    }

    #[test]
    fn arbitrary_bytes_decode_to_the_requested_count_or_fail(
        bytes in prop::collection::vec(any::<u8>(), 0..200),
        count in 0..500_usize,
    ) {
        if let Some(values) = take_column(&mut &bytes[..], count) {
            prop_assert_eq!(values.len(), count);
        }
    }
}

#[test]
fn slowly_changing_values_encode_compactly() {
    let bytes = |values: &[u64]| {
        let mut bytes = Vec::new();
        put_column(values, &mut bytes);
        bytes.len()
    };
    assert_eq!(bytes(&[0; 360]), 2);
    assert_eq!(bytes(&[7; 360]), 3);
    let noisy: Vec<u64> = (0..360).map(|step| 1_000 + step * 7 % 30).collect();
    assert!(bytes(&noisy) <= 362, "{}", bytes(&noisy));
}

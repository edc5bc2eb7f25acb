use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

fn record(kind: u8, content: &[u8], padding: u8) -> Vec<u8> {
    let mut record = header(kind, content.len() as u16).to_vec();
    record[6] = padding;
    record.extend(content);
    record.resize(record.len() + usize::from(padding), 0xff);
    record
}

fn decode(input: &[u8], step: usize) -> Result<(Vec<u8>, Decoder), RecordError> {
    let (mut output, mut decoder) = (Vec::new(), Decoder::default());
    for chunk in input.to_vec().chunks_mut(step) {
        let count = decoder.decode(chunk)?;
        output.extend(&chunk[..count]);
    }
    Ok((output, decoder))
}

#[test]
fn a_pair_never_spans_records() {
    let mut variables = Variables::default();
    variables.set("A", b"b");
    variables.set("B", vec![b'x'; 65_529]);
    let long = [&b"\x01\x80\0\xff\xf9B"[..], &[b'x'; 65_529]].concat();
    let expected = [
        record(BEGIN_REQUEST, &RESPONDER, 0),
        record(PARAMS, b"\x01\x01Ab", 0),
        record(PARAMS, &long, 0),
        record(PARAMS, b"", 0),
    ];
    assert!(encode_head(&variables).unwrap() == expected.concat());
    variables.set("B", vec![b'x'; 65_530]);
    assert_eq!(encode_head(&variables), Err(Refusal::TooLarge));
}

#[test]
fn a_response_is_the_same_however_it_is_split_and_ends_only_with_its_last_record() {
    let input = [
        record(STDOUT, b"one ", 3),
        record(STDERR, b"warning\n", 0),
        record(STDOUT, b"two", 0),
        record(STDOUT, b"", 0),
        record(END_REQUEST, &[0, 0, 0, 255, 0, 1, 1, 1], 0),
    ]
    .concat();
    for step in 1..=input.len() {
        let (output, decoder) = decode(&input, step).unwrap();
        assert_eq!((&output[..], decoder.stderr()), (&b"one two"[..], &b"warning"[..]));
        assert!(decoder.is_done());
        assert!(!decode(&input[..step - 1], 5).unwrap().1.is_done());
    }
}

#[test]
fn error_output_is_bounded() {
    let input = record(STDERR, &[b'x'; 60_000], 0).repeat(3);
    assert_eq!(decode(&input, 1_000).unwrap().1.stderr().len(), STDERR_MAX_BYTES);
}

#[test]
fn other_protocols_and_rejections_are_errors() {
    assert_eq!(decode(b"HTTP/1.1 400 Bad Request\r\n", 3).unwrap_err(), RecordError::Malformed);
    assert_eq!(decode(&record(END_REQUEST, b"", 0), 3).unwrap_err(), RecordError::Malformed);
    for step in 1..=16 {
        let overloaded = record(END_REQUEST, &[0, 0, 0, 0, 2, 0, 0, 0], 0);
        assert_eq!(decode(&overloaded, step).unwrap_err(), RecordError::Rejected(2));
    }
}

proptest! {
    #[test]
    fn arbitrary_records_decode_the_same_in_any_steps(
        records in vec((2_u8..8, vec(0_u8..3, 0..10), 0_u8..4), 0..5),
        step in 1_usize..20,
    ) {
        let input: Vec<u8> = records.iter().flat_map(|it| record(it.0, &it.1, it.2)).collect();
        let result = |step| decode(&input, step).map(|(output, decoder)| (output, decoder.is_done()));
        prop_assert_eq!(result(step), result(usize::MAX));
    }
}

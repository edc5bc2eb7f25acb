use ballast_http::Headers;
use proptest::prelude::*;

use super::head::{self, SectionLimits};
use super::request::{Part, RequestReader};
use super::*;

const LIMITS: SectionLimits = SectionLimits { max_bytes: 64 * 1024, max_count: 128 };

fn decoded(section: &[u8]) -> Result<Headers, RequestFault> {
    let mut fields = Headers::new();
    head::decode(section, LIMITS, [&mut Vec::new(), &mut Vec::new()], &mut fields).map(|()| fields)
}

#[test]
fn the_example_of_rfc_9204_is_decoded() {
    assert_eq!(decoded(b"\0\0\x51\x0b/index.html").unwrap().lines(), b":path: /index.html\r\n");
}

#[test]
fn short_references_stop_at_the_limits() {
    let repeated = |byte: u8| [vec![0, 0], vec![byte; 60_000]].concat();
    // `age: 0`, and an empty cookie.
    assert_eq!(decoded(&repeated(0xc2)).err(), Some(RequestFault::TooLarge));
    assert!(decoded(&repeated(0xc5)).unwrap().is_empty());
}

#[test]
fn a_long_header_frame_is_refused_when_it_is_declared() {
    let mut input = vec![1];
    frame::put_varint(&mut input, (1 << 62) - 1);
    assert_eq!(RequestReader::new(1_024).next(&mut input.into()), Err(RequestFault::TooLarge));
}

#[test]
fn the_encoder_finds_names_and_values_of_the_static_table() {
    for (index, (name, value)) in static_table::ENTRIES.iter().enumerate() {
        let known = static_table::of_response_name(name.to_uppercase().as_bytes());
        assert!(known.clone().all(|other| static_table::ENTRIES[other].0 == *name), "{name}");
        let mut section = Vec::new();
        qpack::put_field(&mut section, name.as_bytes(), value.as_bytes());
        assert_eq!(section.len() <= 2, known.contains(&index), "{name}: {value}");
    }
}

proptest! {
    #[test]
    fn encoded_fields_arrive_however_they_are_cut(
        fields in prop::collection::vec(("X-[A-Za-z]{0,200}|Date|Content-Type", "[!-~]{0,300}"), 0..20),
        piece_bytes in 1_usize..50,
    ) {
        let mut frame = Vec::new();
        head::encode(&mut frame, None, fields.iter().map(|(n, v)| (n.as_bytes(), v.as_bytes())));
        let mut reader = RequestReader::new(1 << 20);
        let mut parts = frame.chunks(piece_bytes).filter_map(|it| reader.next(&mut it.to_vec().into()).unwrap());
        let Some(Part::Head(section)) = parts.next() else { panic!("no head") };
        let lines: String = fields.iter().map(|(n, v)| format!("{}: {v}\r\n", n.to_lowercase())).collect();
        prop_assert_eq!(decoded(&section).unwrap().lines().to_vec(), lines.into_bytes());
    }
}

//! Parses ORCA load reports (`xds.data.orca.v3.OrcaLoadReport`) in response headers and gRPC trailers.
//!
//! Invariant: a malformed, oversized or implausible report is ignored.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use prost::encoding::{DecodeContext, WireType, decode_key, double, skip_field};
use serde_json::Value;

const HEADER: &[u8] = b"endpoint-load-metrics";
const REPORT_MAX_BYTES: usize = 4_096;
/// Utilization may exceed 1 when a member bursts beyond its quota. Larger values count as this.
const UTILIZATION_MAX: f64 = 10.0;
/// The fields that are used, in order of preference: their name, JSON name and protobuf number.
const FIELDS: [(&str, &str, u32); 2] = [
    ("application_utilization", "applicationUtilization", 9),
    ("cpu_utilization", "cpuUtilization", 1),
];

type Values = [Option<f64>; FIELDS.len()];

/// Whether a header with this name holds a load report.
#[inline]
pub fn is_header(name: &[u8]) -> bool {
    name.split_at_checked(HEADER.len()).is_some_and(|(start, suffix)| {
        start.eq_ignore_ascii_case(HEADER)
            && [&b""[..], b"-bin", b"-json"].iter().any(|it| suffix.eq_ignore_ascii_case(it))
    })
}

/// The utilization in the value of such a header, where 1 means fully used.
pub fn utilization(value: &[u8]) -> Option<f64> {
    let text = str::from_utf8(value).ok().filter(|text| text.len() <= REPORT_MAX_BYTES)?.trim();
    let values = match text.split_once(' ') {
        Some(("TEXT", rest)) => parse_text(rest),
        Some(("JSON", rest)) => parse_json(rest)?,
        Some(("BIN", rest)) => parse_binary(rest)?,
        _ if text.starts_with('{') => parse_json(text)?,
        _ if text.contains('_') => parse_text(text),
        _ => parse_binary(text)?,
    };
    // In protobuf, 0 is the same as a missing field.
    values
        .into_iter()
        .flatten()
        .find(|it| it.is_finite() && *it > 0.0)
        .map(|it| it.min(UTILIZATION_MAX))
}

fn parse_text(text: &str) -> Values {
    FIELDS.map(|(name, ..)| {
        let mut pairs = text.split(',').filter_map(|pair| pair.split_once(['=', ':']));
        pairs.find(|(key, _)| key.trim() == name)?.1.trim().parse().ok()
    })
}

fn parse_json(text: &str) -> Option<Values> {
    let report: Value = serde_json::from_str(text).ok()?;
    Some(FIELDS.map(|(name, json_name, _)| report.get(name).or(report.get(json_name))?.as_f64()))
}

fn parse_binary(text: &str) -> Option<Values> {
    let bytes = STANDARD_NO_PAD.decode(text.trim().trim_end_matches('=')).ok()?;
    let (mut rest, mut values) = (&bytes[..], Values::default());
    while !rest.is_empty() {
        let (number, wire_type) = decode_key(&mut rest).ok()?;
        let context = DecodeContext::default();
        match FIELDS.iter().position(|it| it.2 == number && wire_type == WireType::SixtyFourBit) {
            Some(at) => double::merge(wire_type, values[at].insert(0.0), &mut rest, context),
            None => skip_field(wire_type, number, &mut rest, context),
        }
        .ok()?;
    }
    Some(values)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn every_format_gives_the_application_utilization_or_else_that_of_the_cpu() {
        let double =
            |number: u8, value: f64| [&[number << 3 | 1][..], &value.to_le_bytes()].concat();
        // With a map entry (field 8) and a varint (field 3) to skip.
        let message =
            [double(1, 0.25), vec![0x42, 2, 0x0a, 0, 0x18, 0x96, 1], double(9, 0.5)].concat();
        let binary = base64::engine::general_purpose::STANDARD.encode(message);
        for (value, expected) in [
            ("TEXT cpu_utilization=0.3, mem_utilization=0.8", 0.3),
            (
                "TEXT named_metrics.cpu_utilization=0.9,application_utilization:0.4,cpu_utilization=0.1",
                0.4,
            ),
            ("TEXT application_utilization=0, cpu_utilization=0.2", 0.2),
            ("cpu_utilization=0.7", 0.7),
            (r#"JSON {"cpu_utilization": 0.6, "named_metrics": {"queue": 3}}"#, 0.6),
            (r#"{"applicationUtilization": 1.5}"#, 1.5),
            ("TEXT cpu_utilization=1e308", UTILIZATION_MAX),
            (&format!("BIN {binary}"), 0.5),
            (&binary, 0.5),
        ] {
            assert_eq!(utilization(value.as_bytes()), Some(expected), "{value}");
        }
    }

    #[test]
    fn implausible_reports_are_ignored() {
        let long = format!("TEXT cpu_utilization=0.5,{}", "a=1,".repeat(2_000));
        for value in [
            "",
            "TEXT cpu_utilization=NaN",
            "TEXT cpu_utilization=-1",
            "TEXT cpu_utilization=inf",
            "JSON [",
            "BIN CQ",
            &long,
        ] {
            assert_eq!(utilization(value.as_bytes()), None, "{value}");
        }
        assert!(is_header(b"Endpoint-Load-Metrics-Bin") && !is_header(b"endpoint-load-metrics-x"));
    }

    proptest! {
        #[test]
        fn any_message_gives_nothing_or_a_bounded_value(bytes: Vec<u8>) {
            for value in [STANDARD_NO_PAD.encode(&bytes).into_bytes(), bytes] {
                prop_assert!(utilization(&value).is_none_or(|it| it > 0.0 && it <= UTILIZATION_MAX));
            }
        }
    }
}

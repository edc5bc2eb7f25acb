use serde_json::json;

use super::*;
use crate::base::resource::Spec as _;

fn spec(ports: &[u16], ranges: &[&str]) -> Result<VirtualServerSpec, String> {
    let document = json!({
        "protocol": "tcp", "addresses": ["192.0.2.1", "2001:db8::1"], "ports": ports, "port_ranges": ranges,
        "pool": "p",
    });
    serde_json::from_value(document).map_err(|error| error.to_string())
}

fn faults(ports: &[u16], ranges: &[&str]) -> Vec<String> {
    let mut errors = FieldErrors::default();
    spec(ports, ranges).unwrap().validate(&mut errors);
    errors.into_vec().iter().map(|error| format!("{} {}", error.pointer, error.code)).collect()
}

#[test]
fn range_expands_to_each_of_its_ports() {
    let spec = spec(&[443], &["8000-8002"]).unwrap();
    assert_eq!(spec.port_numbers().collect::<Vec<_>>(), [443, 8000, 8001, 8002]);
    assert_eq!((spec.listeners().count(), spec.listener_count()), (8, 8));
    assert!(spec.listener_spans().flat_map(ListenerSpan::listeners).eq(spec.listeners()));
    let texts: Vec<_> = spec.listener_spans().map(|span| span.to_string()).collect();
    assert_eq!(
        texts,
        ["192.0.2.1:443", "192.0.2.1:8000-8002", "[2001:db8::1]:443", "[2001:db8::1]:8000-8002"]
    );
    assert_eq!(serde_json::to_value(&spec).unwrap()["port_ranges"], json!(["8000-8002"]));
}

#[test]
fn invalid_range_error_explains_the_expected_form() {
    for (text, why) in [
        ("8000", "must be a port range such as"),
        ("8000-+9", "must be a port range such as"),
        ("1-70000", "must be a port range such as"),
        ("0-9", "must be within 1 to 65535"),
        ("9-8", "did you mean 8-9?"),
    ] {
        let said = spec(&[], &[text]).unwrap_err();
        assert!(said.contains(why), "{text}: {said}");
    }
}

#[test]
fn ports_must_be_unique_and_within_limits() {
    assert_eq!(faults(&[], &["1-9", "10-65"]), Vec::<String>::new());
    assert_eq!(faults(&[], &[]), ["/ports out_of_range"]);
    assert_eq!(faults(&[8], &["1-9"]), ["/ports/0 duplicate"]);
    assert_eq!(faults(&[], &["1-9", "9-10"]), ["/port_ranges/1 duplicate"]);
    assert_eq!(faults(&[], &["1-30000"]), ["/port_ranges out_of_range"]);
    let all = spec(&[], &["1-65535"]).unwrap();
    assert_eq!(all.listeners().count(), 2 * RANGE_PORT_MAX_COUNT);
}

#[test]
fn http_cannot_disable_port_translation() {
    let mut spec = spec(&[80], &[]).unwrap();
    spec.translate_port = false;
    for (protocol, count) in [(Protocol::Tcp, 0), (Protocol::Http, 1)] {
        let mut errors = FieldErrors::default();
        spec.protocol = protocol;
        spec.validate(&mut errors);
        let errors = errors.into_vec();
        assert_eq!(errors.iter().filter(|it| it.pointer == "/translate_port").count(), count);
    }
}

#[test]
fn prefixes_cover_exactly_the_ports_of_a_range() {
    for (first, last, most) in [
        (1, u16::MAX, 1),
        (1, 1, 1),
        (80, 81, 1),
        (1, 65_534, 30),
        (1_000, 1_999, 9),
        (32_768, u16::MAX, 1),
    ] {
        let range = PortRange::new(first, last).unwrap();
        let prefixes: Vec<_> = range.prefixes().collect();
        assert!(prefixes.len() <= most, "{range}: {prefixes:?}");
        let is_in = |port: u16| {
            let shares_bits = |(start, length): &(u16, u8)| {
                (port ^ start).checked_shr(16 - u32::from(*length)).unwrap_or(0) == 0
            };
            prefixes.iter().any(shares_bits)
        };
        assert!((1..=u16::MAX).all(|port| is_in(port) == range.ports().contains(&port)), "{range}");
    }
}

#[test]
fn workers_listen_only_in_proxy_mode_or_in_nat_mode_with_few_ports() {
    let mut all = spec(&[], &["1-65535"]).unwrap();
    let mut few = spec(&[80], &["8000-8009"]).unwrap();
    for (mode, expected) in [
        (Mode::Proxy, [true, true]),
        (Mode::Nat, [false, true]),
        (Mode::Dr, [false, false]),
        (Mode::Tunnel, [false, false]),
    ] {
        (all.mode, few.mode) = (mode, mode);
        assert_eq!([&all, &few].map(VirtualServerSpec::is_listened_for), expected, "{mode:?}");
    }
    assert_eq!((all.listener_count(), all.listener_cost()), (2 * 65_535, 2));
    assert!(all.has_port(1) && few.has_port(8009) && !few.has_port(81));
}

use super::*;

fn tuple(transport: Transport, source: &str, destination: &str) -> FiveTuple {
    FiveTuple {
        transport,
        source: source.parse().unwrap(),
        destination: destination.parse().unwrap(),
    }
}

#[test]
fn generated_packets_have_valid_checksums() {
    let tuples = [
        tuple(Transport::Tcp, "203.0.113.9:4000", "192.0.2.10:443"),
        tuple(Transport::Udp, "203.0.113.9:4000", "192.0.2.10:53"),
        tuple(Transport::Tcp, "[2001:db8::9]:4000", "[2001:db8::1]:443"),
        tuple(Transport::Udp, "[2001:db8::9]:4000", "[2001:db8::1]:53"),
    ];
    for tuple in tuples {
        let packet = packet(&tuple).unwrap();
        let ip_bytes = if tuple.source.is_ipv4() { IPV4_BYTES } else { IPV6_BYTES };
        let (header, rest) = packet[ETHERNET_BYTES..].split_at(ip_bytes);
        assert!(tuple.source.is_ipv6() || folded(header) == 0xffff);
        let (source, destination) = (tuple.source.ip(), tuple.destination.ip());
        assert_eq!(with_addresses(rest, protocol(tuple.transport), source, destination), 0xffff);
        assert_eq!(translated(&packet, &tuple), None, "nothing has changed");
    }
}

#[test]
fn translated_tuple_is_parsed_from_the_output_packet() {
    let (before, after) = (
        tuple(Transport::Tcp, "203.0.113.9:4000", "192.0.2.10:443"),
        tuple(Transport::Tcp, "10.0.0.1:1025", "10.0.0.2:8443"),
    );
    assert_eq!(translated(&packet(&after).unwrap(), &before), Some(after));
    let mixed = tuple(Transport::Tcp, "203.0.113.9:4000", "[2001:db8::1]:443");
    assert!(packet(&mixed).is_err());
}

#[test]
fn drop_reasons_line_up_with_the_api_model() {
    // The gate counts the rest.
    assert_eq!(DropReason::Banned as usize, ballast_l4_packet::layout::DROP_COUNT);
}

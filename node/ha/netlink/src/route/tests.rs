use super::*;

fn attribute(kind: u16, value: &[u8]) -> Vec<u8> {
    let length = u16::try_from(4 + value.len()).unwrap();
    let mut bytes = [length.to_ne_bytes(), kind.to_ne_bytes()].concat();
    bytes.extend(value);
    bytes.resize(bytes.len().next_multiple_of(4), 0);
    bytes
}

fn told(family: i32, kind: u8, attributes: &[Vec<u8>]) -> Vec<u8> {
    let mut bytes = vec![0; ROUTE_HEADER_BYTES];
    bytes[0] = u8::try_from(family).unwrap();
    bytes[7] = kind;
    bytes.extend(attributes.concat());
    bytes
}

#[test]
fn all_attributes_of_a_gateway_route_are_parsed() {
    let body = told(
        libc::AF_INET,
        libc::RTN_UNICAST,
        &[
            attribute(libc::RTA_OIF, &3_u32.to_ne_bytes()),
            attribute(libc::RTA_GATEWAY, &[192, 0, 2, 1]),
            attribute(libc::RTA_PREFSRC, &[192, 0, 2, 9]),
            attribute(libc::RTA_METRICS, &attribute(METRIC_MTU, &1_400_u32.to_ne_bytes())),
        ],
    );
    let expected = Route {
        interface: 3,
        gateway: Some([192, 0, 2, 1].into()),
        source: Some([192, 0, 2, 9].into()),
        mtu: Some(1_400),
        is_local: false,
    };
    assert_eq!(route(&body), Some(expected));
}

#[test]
fn ipv4_route_may_have_an_ipv6_next_hop() {
    let neighbour: std::net::Ipv6Addr = "fe80::1".parse().unwrap();
    let family = u16::try_from(libc::AF_INET6).unwrap().to_ne_bytes();
    let via = [&family[..], &neighbour.octets()[..]].concat();
    let body = told(libc::AF_INET, libc::RTN_UNICAST, &[attribute(libc::RTA_VIA, &via)]);
    assert_eq!(route(&body).unwrap().gateway, Some(neighbour.into()));
}

#[test]
fn batched_lookup_returns_a_route_for_every_address() {
    let addresses: Vec<IpAddr> = (1..=200).map(|last| IpAddr::from([127, 0, 0, last])).collect();
    let mut netlink = Netlink::open().unwrap();
    let routes = netlink.routes_to(&addresses).unwrap();
    assert_eq!(routes.len(), addresses.len());
    assert!(routes.iter().all(|route| route.as_ref().is_ok_and(|route| route.is_local)));
}

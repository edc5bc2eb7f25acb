use super::*;

/// RFC 5737: no machine has it.
const FOREIGN: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 77));
const OWN: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 77));
const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

#[tokio::test]
async fn the_first_address_that_the_node_has_is_used_and_never_an_unlisted_one() {
    let listener = std::net::TcpListener::bind((LOCALHOST, 0)).unwrap();
    let member = listener.local_addr().unwrap();
    for (sources, expected) in [
        (&[FOREIGN, OWN, LOCALHOST][..], Some(OWN)),
        (&[], Some(LOCALHOST)),
        (&[Ipv6Addr::LOCALHOST.into()], Some(LOCALHOST)),
        (&[FOREIGN], None),
    ] {
        let tcp = connect_tcp(member, sources).await.and_then(|it| it.local_addr());
        let udp = connect_udp(member, sources).and_then(|it| it.local_addr());
        for local in [tcp, udp] {
            assert_eq!(local.as_ref().ok().map(SocketAddr::ip), expected, "{sources:?}");
            assert_eq!(local.is_err_and(|error| is_missing(&error)), expected.is_none());
        }
    }
}

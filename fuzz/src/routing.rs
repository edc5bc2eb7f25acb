//! What routers and resolvers send: BGP, BFD and DNS.

use std::net::Ipv4Addr;
use std::sync::LazyLock;

use ballast_bgp::bfd;
use ballast_bgp::session::{Parameters, Session};
use ballast_gslb::{Catalog, Query};
use ballast_model::{AnyDraft, BfdSettings, Config, Edit, Kind};
use serde_json::json;

/// Datagrams of 24 bytes, 10 ms apart. Whatever the session then sends is a valid packet.
pub fn bfd(data: &[u8]) {
    let mut session = bfd::Session::new(BfdSettings::default(), 1);
    for (step, datagram) in (0..).zip(data.chunks(24)) {
        let before = session.clone();
        if session.receive(datagram, step * 10_000).is_err() {
            assert_eq!(session, before);
        }
        while let Some(packet) = session.poll(step * 10_000, 0) {
            assert_eq!(bfd::Packet::decode(&packet.encode()), Ok(packet));
        }
    }
}

/// A router's stream. Where it is cut makes no difference.
pub fn bgp(data: &[u8]) {
    let Some((cut, stream)) = crate::cut_at(data) else { return };
    let address = Ipv4Addr::new(192, 0, 2, 2);
    let parameters = Parameters {
        local_asn: 65_001,
        remote_asn: 65_000,
        router_id: address,
        hold_time_s: 30,
        local_address: address.into(),
    };
    let [mut whole, mut split] = [0; 2].map(|now_ms| Session::start(parameters, now_ms));
    whole.receive(stream, 0);
    split.receive(&stream[..cut], 0);
    split.receive(&stream[cut..], 0);
    assert_eq!(
        (whole.state(), whole.end(), whole.output()),
        (split.state(), split.end(), split.output())
    );
}

/// A query. Its response fits in a datagram, has its ID, and gets no response itself.
pub fn dns(data: &[u8]) {
    static CATALOG: LazyLock<Catalog> = LazyLock::new(|| {
        let servers = json!([{ "host": "ns.g.test", "addresses": ["192.0.2.53"] }]);
        let zone = json!({ "name": "g", "spec": { "domain": "g.test", "addresses": ["192.0.2.53"], "name_servers": servers } });
        let edit =
            Edit::put(AnyDraft::from_value(Kind::DnsZone, zone).expect("it is a zone"), "uid");
        Catalog::default().compile(&Config::default().edited(&[edit], 1, 1).expect("it is valid"))
    });
    let (source, listener) = ([198, 51, 100, 1].into(), ([192, 0, 2, 53], 53).into());
    let query = Query { bytes: data, source, listener, is_udp: true, is_limited: false, random: 0 };
    let (mut response, mut echo) = (Vec::new(), Vec::new());
    CATALOG.respond(&query, &mut response);
    assert!(response.is_empty() || (response.len() <= 1_232 && response[..2] == data[..2]));
    CATALOG.respond(&Query { bytes: &response, ..query }, &mut echo);
    assert!(echo.is_empty());
}

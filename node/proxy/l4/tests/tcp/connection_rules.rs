//! Allow and deny rules, with clients at several loopback addresses.

use std::io;
use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use ballast_model::{AcceptProxyProtocol, AnyDraft, ConnectionRule, Draft, Edit, RegionSpec};
use rustix::thread::{CapabilitySet, capabilities};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream, UdpSocket};
use tokio::time::{interval, timeout};

use crate::site::{Server, Site, echo, member, within};
use crate::udp::{named, udp};

fn rules(rules: Value) -> Vec<ConnectionRule> {
    serde_json::from_value(rules).unwrap()
}

async fn site() -> (Site, Server) {
    let mut site = Site::new();
    let (address, server) = echo().await;
    site.put_pool(|pool| pool.members = vec![member(address)]).await;
    (site, server)
}

async fn connect(last: u8, listen: SocketAddr) -> io::Result<TcpStream> {
    let socket = TcpSocket::new_v4()?;
    socket.bind(([127, 0, 0, last], 0).into())?;
    socket.connect(listen).await
}

/// A connection from `127.0.0.last` that has reached the member, after sending `header`.
async fn served(last: u8, listen: SocketAddr, header: &str) -> Option<TcpStream> {
    within(async {
        let mut client = connect(last, listen).await.ok()?;
        client.write_all(format!("{header}!").as_bytes()).await.ok()?;
        client.read_u8().await.ok().map(|_| client)
    })
    .await
}

async fn put_region(site: &mut Site, region: RegionSpec) {
    site.edit(Edit::put(AnyDraft::Region(Draft::new("office", region)), "uid-office")).await;
}

#[tokio::test]
async fn first_matching_rule_decides_and_regions_apply_as_they_change() {
    let (mut site, _echo) = site().await;
    put_region(&mut site, RegionSpec::new(vec!["127.0.0.0/30".parse().unwrap()])).await;
    let list = rules(json!([
        { "action": "deny", "sources": ["127.0.0.3"] },
        { "action": "allow", "regions": ["office"], "sources": ["127.0.0.8"] },
        { "action": "deny" },
    ]));
    let listen = site.put_server(|spec| spec.connection_rules = list).await;
    for (last, is_served) in [(3, false), (2, true), (8, true), (9, false)] {
        assert_eq!(served(last, listen, "").await.is_some(), is_served, "{last}");
    }
    site.until_reason("connection_denied").await;

    let mut open = served(2, listen, "").await.unwrap();
    put_region(&mut site, RegionSpec::new(vec!["127.0.0.9".parse().unwrap()])).await;
    assert!(served(9, listen, "").await.is_some());
    assert!(served(2, listen, "").await.is_none());
    open.write_u8(7).await.unwrap();
    assert_eq!(within(open.read_u8()).await.unwrap(), 7, "open connections continue");
}

#[tokio::test]
async fn temporary_ban_ends_by_itself() {
    let (mut site, _echo) = site().await;
    let now_ms = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64;
    let (mut region, until_ms) = (RegionSpec::new(Vec::new()), now_ms() + 1_000);
    region.add("127.0.0.2".parse().unwrap(), Some(until_ms));
    put_region(&mut site, region).await;
    let list = rules(json!([{ "action": "deny", "regions": ["office"] }]));
    let listen = site.put_server(|spec| spec.connection_rules = list).await;
    let mut attempts = interval(Duration::from_millis(50));
    within(async {
        while served(2, listen, "").await.is_none() {
            attempts.tick().await;
        }
    })
    .await;
    assert!(now_ms() >= until_ms);
}

#[tokio::test]
async fn allowed_clients_can_skip_source_limits() {
    let (mut site, _echo) = site().await;
    let list =
        rules(json!([{ "action": "allow", "sources": ["127.0.0.2"], "skip_source_limits": true }]));
    let listen = site
        .put_server(|spec| {
            spec.connection_rules = list;
            spec.source_limits.connection_max_count = Some(1);
        })
        .await;
    let _open = [served(2, listen, "").await.unwrap(), served(3, listen, "").await.unwrap()];
    assert!(served(2, listen, "").await.is_some());
    assert!(served(3, listen, "").await.is_none());
}

#[tokio::test]
async fn rules_apply_to_the_address_in_the_proxy_header() {
    let (mut site, _echo) = site().await;
    let list =
        rules(json!([{ "action": "allow", "sources": ["192.0.2.7"] }, { "action": "deny" }]));
    let trusted = AcceptProxyProtocol::from(vec!["127.0.0.2".parse().unwrap()]);
    let listen = site
        .put_server(|spec| {
            (spec.connection_rules, spec.accept_proxy_protocol) = (list, Some(trusted));
        })
        .await;
    assert!(served(2, listen, "PROXY TCP4 192.0.2.7 192.0.2.1 1 2\r\n").await.is_some());
    assert!(served(2, listen, "PROXY TCP4 192.0.2.8 192.0.2.1 1 2\r\n").await.is_none());
    assert!(served(2, listen, "PROXY UNKNOWN\r\n").await.is_none());
    assert!(served(3, listen, "PROXY TCP4 192.0.2.7 192.0.2.1 1 2\r\n").await.is_none());
}

#[tokio::test]
async fn dropped_client_is_not_notified_if_the_node_has_the_capability() {
    let (mut site, _echo) = site().await;
    let listen =
        site.put_server(|spec| spec.connection_rules = rules(json!([{ "action": "drop" }]))).await;
    let client = connect(2, listen).await;
    assert_eq!(site.records().await[0]["reason"], "connection_dropped");
    let read = async { client?.read_u8().await };
    if capabilities(None).unwrap().effective.contains(CapabilitySet::NET_ADMIN) {
        assert!(timeout(Duration::from_millis(200), read).await.is_err());
    } else {
        assert_eq!(within(read).await.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    }
}

#[tokio::test]
async fn denied_udp_client_gets_no_session() {
    let mut site = Site::new();
    let (address, _member) = named("127.0.0.1:0", "one", 1).await;
    site.put_pool(|pool| pool.members = vec![member(address)]).await;
    let listen = site
        .put_server(|spec| {
            udp(|_| {})(spec);
            spec.connection_rules = rules(json!([{ "action": "deny", "sources": ["127.0.0.3"] }]));
        })
        .await;
    let denied = UdpSocket::bind("127.0.0.3:0").await.unwrap();
    denied.send_to(b"?", listen).await.unwrap();
    site.until_reason("connection_denied").await;
    let allowed = UdpSocket::bind("127.0.0.2:0").await.unwrap();
    allowed.send_to(b"?", listen).await.unwrap();
    within(allowed.recv(&mut [0; 64])).await.unwrap();
    assert!(denied.try_recv(&mut [0; 64]).is_err());
}

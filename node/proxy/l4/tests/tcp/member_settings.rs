//! Source addresses and member opt-outs, for TCP and UDP.

use std::net::IpAddr;

use ballast_model::{PoolSetting, PoolTls, ProxyProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};

use crate::site::{Site, member, within};
use crate::udp;

const SOURCE: [u8; 4] = [127, 0, 0, 77];
const OF_ANOTHER_NODE: [u8; 4] = [192, 0, 2, 77];

#[tokio::test]
async fn tcp_uses_the_source_address_and_the_members_opt_outs() {
    let mut site = Site::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    site.put_pool(|pool| {
        pool.members = vec![member(listener.local_addr().unwrap())];
        pool.members[0].opt_out = vec![PoolSetting::Tls, PoolSetting::SendProxyProtocol];
        pool.tls = Some(PoolTls { verify: false, ..PoolTls::default() });
        pool.send_proxy_protocol = Some(ProxyProtocolVersion::V2);
        pool.source_addresses = vec![OF_ANOTHER_NODE.into(), SOURCE.into()];
    })
    .await;
    let mut client = TcpStream::connect(site.put_server(|_| {}).await).await.unwrap();
    client.write_all(b"x").await.unwrap();
    let (mut stream, peer) = within(listener.accept()).await.unwrap();
    assert_eq!(peer.ip(), IpAddr::from(SOURCE));
    assert_eq!(within(stream.read_u8()).await.unwrap(), b'x');
}

#[tokio::test]
async fn udp_uses_the_source_address_and_the_members_opt_outs() {
    let mut site = Site::new();
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let from = |source: [u8; 4]| {
        move |pool: &mut ballast_model::PoolSpec| {
            pool.members = vec![member(address)];
            pool.members[0].opt_out = vec![PoolSetting::SendProxyProtocol];
            pool.send_proxy_protocol = Some(ProxyProtocolVersion::V2);
            pool.source_addresses = vec![source.into()];
        }
    };
    site.put_pool(from(SOURCE)).await;
    let listen = site.put_server(udp::udp(|_| {})).await;
    let first = udp::client(listen).await;
    first.send(b"x").await.unwrap();
    let mut buffer = [0; 64];
    let (count, peer) = within(socket.recv_from(&mut buffer)).await.unwrap();
    assert_eq!((peer.ip(), &buffer[..count]), (IpAddr::from(SOURCE), &b"x"[..]));

    site.put_pool(from(OF_ANOTHER_NODE)).await;
    udp::client(listen).await.send(b"x").await.unwrap();
    site.until_member(0, |member| {
        member.last_error.as_ref().is_some_and(|error| error.text.contains("source_addresses"))
    })
    .await;
}

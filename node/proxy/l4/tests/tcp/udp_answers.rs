//! How long a session waits for its member's first answer, and senders that get none.

use ballast_model::ProxyProtocolVersion;
use tokio::net::UdpSocket;

use crate::site::{Site, member, within};
use crate::udp::{answer, client, udp};

async fn received(socket: &UdpSocket) -> (Vec<u8>, std::net::SocketAddr) {
    let mut datagram = [0; 100];
    let (count, from) = within(socket.recv_from(&mut datagram)).await.unwrap();
    (datagram[..count].to_vec(), from)
}

/// Whoever approves a login by telephone takes longer than what a session may be silent for.
#[tokio::test]
async fn first_answer_may_take_as_long_as_was_declared() {
    let mut site = Site::new();
    let slow = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = slow.local_addr().unwrap();
    site.put_pool(|pool| pool.members = vec![member(address)]).await;
    let listen = site
        .put_server(udp(|spec| {
            spec.udp.idle_timeout_ms = 100;
            spec.udp.first_answer_timeout_ms = Some(60_000);
        }))
        .await;
    let (patient, answered) = (client(listen).await, client(listen).await);
    patient.send(b"wait").await.unwrap();
    let (_, patient_session) = received(&slow).await;
    answered.send(b"x").await.unwrap();
    let (_, other_session) = received(&slow).await;
    slow.send_to(b"y", other_session).await.unwrap();
    assert_eq!(answer(&answered).await, "y");
    // The session that began later has ended by its silence.
    site.until_status(|status| status.requests_total == 1).await;
    patient.send(b"again").await.unwrap();
    assert_eq!(received(&slow).await, (b"again".to_vec(), patient_session), "the same session");
    slow.send_to(b"late", patient_session).await.unwrap();
    assert_eq!(answer(&patient).await, "late");
}

/// One busy sender of syslog kept one member for ever.
#[tokio::test]
async fn datagrams_that_are_never_answered_are_spread_one_by_one() {
    let mut site = Site::new();
    let sockets = [
        UdpSocket::bind("127.0.0.1:0").await.unwrap(),
        UdpSocket::bind("127.0.0.1:0").await.unwrap(),
    ];
    let members = sockets.each_ref().map(|socket| member(socket.local_addr().unwrap()));
    site.put_pool(|pool| {
        pool.members = members.to_vec();
        pool.send_proxy_protocol = Some(ProxyProtocolVersion::V2);
    })
    .await;
    let listen = site.put_server(udp(|_| {})).await;
    let sender = client(listen).await;
    sender.send(b"x").await.unwrap();
    // Whoever has a session already is spread as well.
    site.until_status(|status| status.received_bytes_total == 1).await;
    site.put_server(udp(|spec| spec.udp.responses = Some(0))).await;
    for _ in 0..10 {
        sender.send(b"y").await.unwrap();
    }
    for socket in &sockets {
        let mut count = 0;
        while count < 5 {
            let (datagram, _) = received(socket).await;
            assert!(datagram.starts_with(b"\r\n\r\n\0\r\nQUIT\n\x21\x12"));
            count += usize::from(datagram.ends_with(b"y"));
        }
    }
    let status = site.until_status(|status| status.requests_total == 10).await;
    assert_eq!((status.failures_total, status.connections_total), (0, 11));
}

//! Datagrams: members that are gone without a word, and ways that are narrow.

use std::os::fd::AsRawFd;

use ballast_model::status::Health;
use ballast_test_kit::namespace::{Namespace, ip};
use tokio::net::UdpSocket;

use crate::site::{Site, member, within};
use crate::udp::{answer, ask_patiently, client, named, udp};

/// Each datagram of the client kept the session going, and nothing tells of a host that is gone.
#[tokio::test]
async fn client_that_keeps_sending_is_served_by_another_member_once_its_own_is_gone() {
    for is_deleted in [false, true] {
        let mut site = Site::new();
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let first = socket.local_addr().unwrap();
        site.put_pool(|pool| pool.members = vec![member(first)]).await;
        let listen = site.put_server(udp(|_| {})).await;
        let client = client(listen).await;
        client.send(b"x").await.unwrap();
        let (_, peer) = within(socket.recv_from(&mut [0; 8])).await.unwrap();
        socket.send_to(b"once", peer).await.unwrap();
        assert_eq!(answer(&client).await, "once");

        let (second, _second) = named("127.0.0.1:0", "second", 1).await;
        site.put_pool(|pool| {
            pool.members = vec![member(second)];
            if !is_deleted {
                pool.members.push(member(first));
            }
        })
        .await;
        if !is_deleted {
            site.set_health(1, Health::Down);
        }
        assert!(ask_patiently(&client, "x").await.starts_with("second "));
        site.until_reason("member_offline").await;
    }
}

/// Joins two namespaces by a link for datagrams of so many bytes; addresses end as `hosts` say.
fn join(network: u8, mtu: u32, ends: [(&Namespace, u8); 2]) {
    let [(here, _), (there, _)] = ends;
    here.enter();
    let there = format!("/proc/{}/fd/{}", std::process::id(), there.0.as_raw_fd());
    ip(&format!("link add to{network} mtu {mtu} type veth peer name at{network} mtu {mtu}"));
    ip(&format!("link set at{network} netns {there}"));
    for ((namespace, host), device) in ends.into_iter().zip(["to", "at"]) {
        namespace.enter();
        let device = format!("{device}{network}");
        ip(&format!("address add 10.0.{network}.{host}/24 dev {device}"));
        ip(&format!("address add fd00:{network}::{host}/64 dev {device} nodad"));
        ip(&format!("link set {device} up"));
    }
}

/// What the router had to say of it was taken for a failure of the member, and ended the session.
#[tokio::test]
async fn datagrams_that_are_too_large_for_the_way_go_in_fragments() {
    let (node, router, host) = (Namespace::new(), Namespace::new(), Namespace::new());
    join(1, 1_500, [(&node, 1), (&router, 2)]);
    join(2, 1_400, [(&router, 2), (&host, 1)]);
    router.enter();
    for setting in ["ipv4/ip_forward", "ipv6/conf/all/forwarding"] {
        std::fs::write(format!("/proc/sys/net/{setting}"), "1").unwrap();
    }
    for (namespace, other, own) in [(&node, 2, 1), (&host, 1, 2)] {
        namespace.enter();
        ip(&format!("route add 10.0.{other}.0/24 via 10.0.{own}.2"));
        ip(&format!("route add fd00:{other}::/64 via fd00:{own}::2"));
    }
    for at in ["10.0.2.1:0", "[fd00:2::1]:0"] {
        host.enter();
        let (address, _member) = named(at, "m", 1).await;
        node.enter();
        let mut site = Site::new();
        site.put_pool(|pool| pool.members = vec![member(address)]).await;
        let listen = site.put_server(udp(|_| {})).await;
        let client = client(listen).await;
        let before = ask_patiently(&client, "").await;
        let question = "q".repeat(1_450);
        for _ in 0..3 {
            // By IPv6 the first is lost: only who sends makes fragments (RFC 8200 §4.5).
            let mut answer = ask_patiently(&client, &question).await;
            while answer == before {
                // To one of the first questions, if several were asked.
                answer = ask_patiently(&client, &question).await;
            }
            assert_eq!(answer, format!("{before}{question}"), "from the same port");
        }
        assert_eq!(site.member_status(0).failures_total, 0);
    }
}

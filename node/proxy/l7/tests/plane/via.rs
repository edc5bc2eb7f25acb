//! Which way requests have come, and those that come back.

use ballast_model::{AnyDraft, Draft, Edit, MemberSpec, PoolSpec, Protocol, VirtualServerSpec};
use ballast_telemetry::FailureReason;

use crate::harness::*;
use crate::http2_client::Client;

fn via(text: &str) -> Vec<&str> {
    text.lines().filter_map(|line| line.strip_prefix("Via: ")).collect()
}

#[tokio::test]
async fn each_request_says_which_way_it_has_come() {
    let origin = Origin::echo().await;
    let mut site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    let first = client.get("/").await.text();
    let [own] = via(&first)[..] else { panic!("{first}") };
    let name = own.strip_prefix("1.1 ").expect("the version that came");
    assert!(name.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-'), "{name}");
    let came = "GET / HTTP/1.1\r\nHost: site\r\nVia: 1.0 fred\r\nConnection: via\r\n\r\n";
    assert_eq!(via(&client.ask(came).await.text()), [format!("1.0 fred, {own}")]);
    let by_http2 = Client::connect(&site).await.get("/").await.text();
    assert_eq!(via(&by_http2), [format!("2.0 {name}")]);
    let old = "GET / HTTP/1.0\r\nHost: site\r\nConnection: keep-alive\r\n\r\n";
    assert_eq!(via(&client.ask(old).await.text()), [format!("1.0 {name}")]);

    site.server.http.via = false;
    site.apply().await;
    let text = client.ask(came).await.text();
    assert_eq!(via(&text), ["1.0 fred"], "as it came");
    assert!(text.contains(&format!("\r\nCDN-Loop: {name}\r\n")), "{text}");
}

#[tokio::test]
async fn a_request_that_comes_back_is_answered_at_its_first_return() {
    for is_told in [true, false] {
        let mut site = Site::start_with(&[], |server, _| server.http.via = is_told).await;
        site.pool.members = vec![MemberSpec::new(site.address)];
        site.apply().await;
        let answer = site.connect().await.get("/").await;
        assert_eq!(
            (answer.status(), answer.text()),
            (508, "508 Loop Detected: request_loop\n".to_owned())
        );
        site.failed(FailureReason::RequestLoop, 1).await;
        site.served(2).await;
    }
}

/// Another virtual server of the same cluster, whose pool has that member.
fn second(address: std::net::SocketAddr, member: std::net::SocketAddr) -> [Edit; 2] {
    let pool = PoolSpec { members: vec![MemberSpec::new(member)], ..PoolSpec::default() };
    let server = VirtualServerSpec::new(Protocol::Http, address, "second");
    [
        Edit::put(AnyDraft::Pool(Draft::new("second", pool)), "second-pool-uid"),
        Edit::put(AnyDraft::VirtualServer(Draft::new("second", server)), "second-uid"),
    ]
}

#[tokio::test]
async fn virtual_servers_may_stand_behind_each_other_but_not_in_a_circle() {
    let origin = Origin::echo().await;
    let between = vacant();
    let mut site = Site::start(&[between]).await;
    site.edit(&second(between, origin.address));
    site.wait_applied().await;
    let answer = site.connect().await.get("/").await;
    assert_eq!(answer.status(), 200);
    assert_eq!(via(&answer.text())[0].split(", ").count(), 2, "{}", answer.text());
    site.edit(&second(between, site.address));
    site.wait_applied().await;
    assert_eq!(site.connect().await.get("/").await.status(), 508);
    site.failed(FailureReason::RequestLoop, 1).await;
}

/// As nginx does, and gateways of many frameworks.
#[tokio::test]
async fn an_application_may_ask_another_one_through_the_same_virtual_server() {
    let address = vacant();
    let origin = Origin::start(move |_, mut io| async move {
        while let Some(request) = io.message().await {
            let answer = match request.head.strip_prefix("GET /shop ") {
                Some(rest) => {
                    Io::connect(address).await.ask(&format!("GET /stock {rest}")).await.text()
                }
                None => format!("stock {}", request.field("via").unwrap_or_default()),
            };
            io.send(ok(&answer)).await;
        }
    })
    .await;
    let site = Site::start_with(&[origin.address], |server, _| {
        (server.addresses, server.ports) = (vec![address.ip()], vec![address.port()]);
    })
    .await;
    let answer = Io::connect(address).await.get("/shop").await.text();
    assert_eq!(answer.matches("1.1 ").count(), 2, "{answer}");
    assert_eq!(site.totals().failures_total(), 0);
}

#[tokio::test]
async fn what_to_upgrade_to_is_told_with_a_426_alone() {
    let origin = Origin::answering(|request| {
        let status = if request.head.contains("/old") { "426 Upgrade Required" } else { "200 OK" };
        format!("HTTP/1.1 {status}\r\nUpgrade: TLS/1.2\r\nConnection: upgrade\r\nContent-Length: 0\r\n\r\n")
    })
    .await;
    let site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    let answer = client.get("/old").await;
    assert_eq!((answer.status(), answer.field("upgrade")), (426, Some("TLS/1.2")));
    assert_eq!(answer.field("connection"), Some("upgrade"), "{}", answer.head);
    assert_eq!(client.get("/").await.field("upgrade"), None);
    assert_eq!(Client::connect(&site).await.get("/old").await.status, 426);
}

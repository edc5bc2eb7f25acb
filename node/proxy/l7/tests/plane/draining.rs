//! Members that are drained: who belongs to them stays until the deadline, and finds another one then.

use std::time::{SystemTime, UNIX_EPOCH};

use ballast_model::AdminState;
use ballast_telemetry::FailureReason;

use crate::harness::*;

fn now_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}

/// Asks as the client of that cookie; who answers, and the cookie that it has then.
async fn ask(client: &mut Io, cookie: &mut String) -> String {
    let request = format!("GET / HTTP/1.1\r\nHost: a\r\nCookie: {cookie}\r\n\r\n");
    let answer = client.ask(&request).await;
    if let Some(new) = answer.field("set-cookie") {
        *cookie = new.split(';').next().unwrap().to_owned();
    }
    answer.text()
}

#[tokio::test]
async fn persistent_clients_keep_a_draining_member_until_its_deadline_and_move_then() {
    let (one, two) = (Origin::answering(|_| ok("0")).await, Origin::answering(|_| ok("1")).await);
    let mut site = Site::start_with(&[one.address, two.address], |server, _| {
        server.persistence = serde_json::from_str(r#"{"type": "cookie"}"#).unwrap();
    })
    .await;
    let (mut client, mut cookie) = (site.connect().await, String::new());
    let home = ask(&mut client, &mut cookie).await;
    let other = if home == "0" { "1" } else { "0" };
    let drain = async |site: &mut Site, until_ms| {
        let member = &mut site.pool.members[home.parse::<usize>().unwrap()];
        member.admin_state = AdminState::Draining;
        member.drain_until_ms = Some(until_ms);
        site.apply().await;
    };
    drain(&mut site, now_ms() + 3_600_000).await;
    for _ in 0..10 {
        assert_eq!(ask(&mut client, &mut cookie).await, home, "it belongs there");
        assert_eq!(site.connect().await.get("/").await.text(), other, "nobody new goes there");
    }
    let deadline_ms = now_ms() + 300;
    drain(&mut site, deadline_ms).await;
    soon(async { while ask(&mut client, &mut cookie).await == home {} }).await;
    assert!(now_ms() >= deadline_ms, "it moved before the deadline");
    for _ in 0..10 {
        assert_eq!(ask(&mut client, &mut cookie).await, other);
    }
    assert_eq!(site.totals().failures_total(), 0);
}

#[tokio::test]
async fn an_event_stream_is_cut_after_the_drain_deadline() {
    let origin = Origin::start(|_, mut io| async move {
        io.head().await;
        io.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n5\r\ndata:\r\n").await;
        io.rest().await;
    })
    .await;
    let mut site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    client.send("GET /events HTTP/1.1\r\nHost: a\r\n\r\n").await;
    client.head().await.unwrap();
    assert_eq!(client.chunk().await.unwrap(), b"data:");

    let member = &mut site.pool.members[0];
    member.admin_state = AdminState::Draining;
    // The grace period of 10 s ends in half a second.
    let deadline_ms = now_ms() - 9_500;
    member.drain_until_ms = Some(deadline_ms);
    site.apply().await;
    site.failed(FailureReason::MemberOffline, 1).await;
    assert!(now_ms() >= deadline_ms + 10_000, "it was cut within the grace period");
    assert!(client.rest().await.is_empty(), "the response must not look complete");
}

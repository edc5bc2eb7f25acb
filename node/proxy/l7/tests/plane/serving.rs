//! Which members can serve: priority groups, slow start, and what happens where too few are up.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use ballast_balance::HealthReport;
use ballast_model::explain::ExplainRequest;
use ballast_model::status::Health;
use ballast_model::{AdminState, MemberSpec};
use ballast_telemetry::FailureReason;

use crate::harness::*;

/// Origins that answer with their numbers.
async fn numbered(count: usize) -> Vec<Origin> {
    let mut origins = Vec::new();
    for number in 0..count {
        origins.push(Origin::answering(move |_| ok(&number.to_string())).await);
    }
    origins
}

fn addresses(origins: &[Origin]) -> Vec<SocketAddr> {
    origins.iter().map(|origin| origin.address).collect()
}

/// What monitors would say.
fn set_health(site: &Site, index: usize, health: Health) {
    let pools = site.plane.pools();
    let pools = pools.borrow();
    let report = HealthReport { health, ..HealthReport::default() };
    pools["origin"].members()[index].state.set_health(report);
}

/// How often which member answers so many requests of one connection; all must be answered 200.
async fn shares(site: &Site, count: usize) -> BTreeMap<String, usize> {
    let mut client = site.connect().await;
    let mut shares = BTreeMap::new();
    for _ in 0..count {
        let answer = client.get("/").await;
        assert_eq!(answer.status(), 200, "{}", answer.text());
        *shares.entry(answer.text()).or_default() += 1;
    }
    shares
}

async fn serving(site: &Site) -> String {
    shares(site, 12).await.into_keys().collect()
}

#[tokio::test]
async fn lower_priorities_serve_only_while_too_few_of_the_higher_can() {
    let origins = numbered(4).await;
    let site = Site::start_with(&addresses(&origins), |_, pool| {
        pool.priority_min_members = Some(2);
        for (member, priority) in pool.members.iter_mut().zip([5, 5, 5, 1]) {
            member.priority = priority;
        }
    })
    .await;
    assert_eq!(serving(&site).await, "012");
    set_health(&site, 0, Health::Down);
    assert_eq!(serving(&site).await, "12", "two are enough");
    set_health(&site, 1, Health::Down);
    assert_eq!(serving(&site).await, "23", "one is not");
    set_health(&site, 0, Health::Up);
    assert_eq!(serving(&site).await, "02");
}

#[tokio::test]
async fn member_that_is_added_begins_with_a_part_of_its_share() {
    let origins = numbered(3).await;
    let mut site = Site::start_with(&addresses(&origins[..2]), |_, pool| {
        pool.slow_start_s = 3_600;
    })
    .await;
    assert_eq!(serving(&site).await, "01", "who is there from the beginning has its share");
    site.pool.members.push(MemberSpec::new(origins[2].address));
    site.apply().await;
    let part = shares(&site, 240).await.remove("2").unwrap_or_default();
    // A sixteenth of its share of 80 are 5; that it is more than 30 by chance is out of the question.
    assert!(part <= 30, "{part}");
    site.pool.slow_start_s = 0;
    site.apply().await;
    assert_eq!(shares(&site, 240).await["2"], 80);
}

#[tokio::test]
async fn health_is_ignored_below_the_panic_threshold() {
    let origins = numbered(4).await;
    let mut site = Site::start_with(&addresses(&origins), |_, pool| {
        pool.panic_threshold_percent = Some(50);
    })
    .await;
    set_health(&site, 0, Health::Down);
    set_health(&site, 1, Health::Down);
    assert_eq!(serving(&site).await, "23", "half of them are enough");
    set_health(&site, 2, Health::Down);
    assert_eq!(serving(&site).await, "0123", "fewer are not");
    site.pool.panic_threshold_percent = None;
    site.apply().await;
    // Compiling anew a pool without monitors takes what was said of its members back.
    (0..3).for_each(|index| set_health(&site, index, Health::Down));
    assert_eq!(serving(&site).await, "3");
}

#[tokio::test]
async fn pool_fails_open_or_not_where_all_are_down() {
    let origins = numbered(2).await;
    for fail_open in [false, true] {
        let site =
            Site::start_with(&addresses(&origins), |_, pool| pool.fail_open = fail_open).await;
        (0..2).for_each(|index| set_health(&site, index, Health::Down));
        if fail_open {
            assert_eq!(serving(&site).await, "01");
        } else {
            assert_eq!(site.connect().await.get("/").await.status(), 503);
            site.failed(FailureReason::NoMember, 1).await;
        }
    }
}

#[tokio::test]
async fn tunnels_streams_and_waiting_requests_leave_a_member_that_goes_down() {
    // It starts each response, or does not, and then falls silent.
    let dying = Origin::start(|_, mut io| async move {
        let head = io.head().await.unwrap();
        if head.contains("/chat") {
            io.send("HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n").await;
        } else if head.contains("/events") {
            io.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n").await;
        }
        std::future::pending::<()>().await;
    })
    .await;
    let backup = Origin::answering(|_| ok("backup")).await;
    let site = Site::start_with(&[dying.address, backup.address], |_, pool| {
        pool.on_member_down = ballast_model::OnMemberDown::Reset;
        pool.priority_min_members = Some(1);
        pool.members[0].priority = 1;
    })
    .await;
    let mut clients = Vec::new();
    for request in [
        "GET /chat HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n",
        "GET /events HTTP/1.1\r\nHost: a\r\n\r\n",
        "GET /slow HTTP/1.1\r\nHost: a\r\n\r\n",
        "POST /slow HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n",
    ] {
        let mut client = site.connect().await;
        client.send(request).await;
        clients.push(client);
    }
    let [tunnel, stream, get, post] = &mut clients[..] else { unreachable!() };
    assert!(tunnel.head().await.unwrap().starts_with("HTTP/1.1 101 "));
    assert!(stream.head().await.unwrap().starts_with("HTTP/1.1 200 "));
    until(|| dying.connections() == 4).await;
    set_health(&site, 0, Health::Down);
    assert!(tunnel.rest().await.is_empty());
    assert!(!stream.rest().await.ends_with(b"0\r\n\r\n"), "the stream must not look complete");
    assert_eq!(get.message().await.unwrap().text(), "backup", "it is safe to retry");
    assert_eq!(post.message().await.unwrap().status(), 502);
    site.failed(FailureReason::MemberDown, 3).await;
}

#[tokio::test]
async fn rules_follow_the_number_of_available_members() {
    let origins = numbered(3).await;
    let mut site = Site::start(&addresses(&origins)).await;
    crate::policy::declare(
        &mut site,
        r#"[{"name": "none", "when": {"pool_down": {"pool": "origin"}}, "action": {"respond": {"status": 521}}},
            {"name": "few", "when": {"pool_down": {"pool": "origin", "min_members": 2}},
             "action": {"respond": {"status": 522}}}]"#,
    );
    site.server.policies = vec!["rules".to_owned()];
    site.pool.fail_open = true;
    site.pool.members[2].admin_state = AdminState::Disabled;
    site.apply().await;
    let mut client = site.connect().await;
    let mut status = async || client.ask("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await.status();
    let explain = async || site.explain(ExplainRequest::new("site", "a", "/")).await.unwrap();
    assert_eq!(status().await, 200);
    assert!(format!("{:?}", explain().await.steps).contains("has at least 2 available members"));
    set_health(&site, 0, Health::Down);
    assert_eq!(status().await, 522);
    set_health(&site, 1, Health::Down);
    assert_eq!((status().await, explain().await.status), (521, Some(521)));
    set_health(&site, 0, Health::Up);
    assert_eq!(status().await, 522);
}

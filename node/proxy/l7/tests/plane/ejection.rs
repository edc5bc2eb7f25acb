//! Members that serve badly, and are left out for it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use ballast_model::status::{Health, MemberStatus};
use ballast_model::{Algorithm, OutlierEjection};
use ballast_telemetry::FailureReason;

use crate::harness::*;

const UNAVAILABLE: &str = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\n\r\n";

fn ejection(consecutive_failures: u32) -> OutlierEjection {
    OutlierEjection { consecutive_failures, ..OutlierEjection::default() }
}

fn unix_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as u64
}

fn status(site: &Site, index: usize) -> MemberStatus {
    let pools = site.plane.pools();
    let pools = pools.borrow();
    pools["origin"].members()[index].status("origin", unix_ms())
}

#[tokio::test]
async fn member_that_answers_503_is_ejected_after_as_many_as_may_be_and_no_more() {
    let bad = Origin::answering(|_| UNAVAILABLE.to_owned()).await;
    let good = Origin::echo().await;
    let site = Site::start_with(&[bad.address, good.address], |_, pool| {
        pool.outlier_ejection = Some(ejection(3));
    })
    .await;
    let mut client = site.connect().await;
    let mut failed = 0;
    for _ in 0..40 {
        failed += u32::from(client.get("/").await.status() == 503);
    }
    assert_eq!(failed, 3);
    let status = status(&site, 0);
    assert_eq!(status.health, Health::Down);
    assert!(status.reason.starts_with("ejected until "), "{}", status.reason);
    assert!(status.reason.ends_with(" UTC: 3 consecutive failures"));
}

#[tokio::test]
async fn member_that_refuses_is_ejected_and_costs_no_more_attempts() {
    let good = Origin::echo().await;
    let site = Site::start_with(&[vacant(), good.address], |_, pool| {
        pool.outlier_ejection = Some(ejection(2));
    })
    .await;
    let mut client = site.connect().await;
    for _ in 0..20 {
        assert_eq!(client.get("/").await.status(), 200);
    }
    assert_eq!((status(&site, 0).requests_total, status(&site, 0).failures_total), (2, 2));
}

#[tokio::test]
async fn the_only_member_is_never_ejected() {
    let bad = Origin::answering(|_| UNAVAILABLE.to_owned()).await;
    let site = Site::start_with(&[bad.address], |_, pool| {
        pool.outlier_ejection = Some(ejection(1));
    })
    .await;
    let mut client = site.connect().await;
    for _ in 0..10 {
        assert_eq!(client.get("/").await.status(), 503);
    }
    assert_eq!(site.totals().failures_for(FailureReason::NoMember), 0);
    assert_eq!(status(&site, 0).health, Health::Unmonitored);
}

#[tokio::test]
async fn a_success_in_between_is_a_new_beginning() {
    let bad = Origin::answering(|request| {
        if request.head.starts_with("GET /bad") { UNAVAILABLE.to_owned() } else { ok("") }
    })
    .await;
    let site = Site::start_with(&[bad.address, vacant()], |_, pool| {
        pool.outlier_ejection = Some(ejection(3));
        pool.members[1].weight = 0;
    })
    .await;
    let mut client = site.connect().await;
    for _ in 0..5 {
        for target in ["/bad", "/bad", "/"] {
            client.get(target).await;
        }
    }
    assert_eq!(status(&site, 0).health, Health::Unmonitored);
}

/// Sends requests until the first member is ejected; why it was.
async fn until_ejected(site: &Site) -> String {
    let mut client = site.connect().await;
    let mut pace = tokio::time::interval(Duration::from_millis(2));
    soon(async {
        loop {
            pace.tick().await;
            client.get("/").await;
            let status = status(site, 0);
            if status.health == Health::Down {
                return status.reason;
            }
        }
    })
    .await
}

/// The members are compared every second; failures in a row are not looked at.
fn comparison() -> OutlierEjection {
    OutlierEjection { interval_ms: 1_000, min_requests: 10, ..ejection(0) }
}

/// The causes of ejections so far, with how many there were.
fn causes(site: &Site) -> Vec<(&'static str, u64)> {
    let pools = site.plane.pools();
    let pools = pools.borrow();
    let ejections = pools["origin"].ejections().filter(|(_, count)| *count > 0);
    ejections.map(|(cause, count)| (cause.as_str(), count)).collect()
}

#[tokio::test]
async fn member_that_fails_more_often_than_the_others_is_ejected() {
    let count = AtomicUsize::new(0);
    let every_other = move || count.fetch_add(1, Relaxed).is_multiple_of(2);
    let bad =
        Origin::answering(move |_| if every_other() { UNAVAILABLE.to_owned() } else { ok("") });
    let (bad, good, other) = (bad.await, Origin::echo().await, Origin::echo().await);
    let site = Site::start_with(&[bad.address, good.address, other.address], |_, pool| {
        let success_rate_deviations_percent = 100;
        pool.outlier_ejection =
            Some(OutlierEjection { success_rate_deviations_percent, ..comparison() });
    })
    .await;
    let reason = until_ejected(&site).await;
    assert!(reason.contains("success rate is "), "{reason}");
    assert_eq!(causes(&site), [("success_rate", 1)]);
    let asked = status(&site, 0).requests_total;
    let mut client = site.connect().await;
    for _ in 0..20 {
        assert_eq!(client.get("/").await.status(), 200);
    }
    assert_eq!(status(&site, 0).requests_total, asked);
}

#[tokio::test]
async fn member_that_is_slower_than_the_others_is_ejected() {
    let slow = Origin::start(|_, mut io| async move {
        while io.message().await.is_some() {
            // Slow is what this origin is; nothing is waited for.
            let delay = Duration::from_millis(50);
            let _slow = tokio::time::timeout(delay, std::future::pending::<()>()).await;
            if io.try_send(ok("")).await.is_err() {
                return;
            }
        }
    })
    .await;
    let (good, other) = (Origin::echo().await, Origin::echo().await);
    let site = Site::start_with(&[slow.address, good.address, other.address], |_, pool| {
        pool.outlier_ejection =
            Some(OutlierEjection { latency_percent: Some(500), ..comparison() });
    })
    .await;
    let reason = until_ejected(&site).await;
    assert!(reason.contains("time to first byte is "), "{reason}");
    assert_eq!(causes(&site), [("latency", 1)]);
}

const HALF_AN_UPLOAD: &str = "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 8\r\n\r\nhalf";

/// It counted as the member's, which `peak_ewma` then avoided for minutes.
#[tokio::test]
async fn what_a_client_takes_to_send_is_not_its_members_time() {
    let origin = Origin::echo().await;
    let site =
        Site::start_with(&[origin.address], |_, pool| pool.algorithm = Algorithm::PeakEwma).await;
    let mut client = site.connect().await;
    client.send(HALF_AN_UPLOAD).await;
    // Slow is what this client is; nothing is waited for.
    let _slow =
        tokio::time::timeout(Duration::from_millis(300), std::future::pending::<()>()).await;
    let waits_since = Instant::now();
    client.send("rest").await;
    assert_eq!(client.message().await.expect("an answer").status(), 200);
    let waited = waits_since.elapsed();
    let pools = site.plane.pools();
    let state = Arc::clone(&pools.borrow()["origin"].members()[0].state);
    let took_us =
        state.traffic.latency_us(Algorithm::PeakEwma, unix_ms()).expect("it was measured");
    assert!(u128::from(took_us) <= waited.as_micros(), "{took_us} µs of {waited:?}");
}

/// It got nothing else until the upload had ended.
#[tokio::test]
async fn slow_upload_does_not_keep_others_from_a_member_on_trial() {
    let bad = Origin::answering(|_| UNAVAILABLE.to_owned()).await;
    let good = Origin::echo().await;
    let site = Site::start_with(&[bad.address, good.address], |_, pool| {
        pool.outlier_ejection = Some(OutlierEjection { base_ejection_ms: 100, ..ejection(1) });
    })
    .await;
    until_ejected(&site).await;
    let asked = || status(&site, 0).requests_total;
    let before = asked();
    let mut uploads = Vec::new();
    let mut pace = tokio::time::interval(Duration::from_millis(10));
    soon(async {
        while asked() == before {
            let mut client = site.connect().await;
            client.send(HALF_AN_UPLOAD).await;
            uploads.push(client);
            pace.tick().await;
        }
    })
    .await;
    let mut client = site.connect().await;
    soon(async {
        while asked() == before + 1 {
            client.get("/").await;
            pace.tick().await;
        }
    })
    .await;
}

#[tokio::test]
async fn no_more_members_are_ejected_than_may_be_however_many_fail() {
    let mut origins = vec![Origin::echo().await];
    for _ in 0..4 {
        origins.push(Origin::answering(|_| UNAVAILABLE.to_owned()).await);
    }
    let members: Vec<_> = origins.iter().map(|origin| origin.address).collect();
    let site = Site::start_with(&members, |_, pool| {
        pool.outlier_ejection = Some(OutlierEjection { max_ejected_percent: 40, ..ejection(1) });
    })
    .await;
    let mut client = site.connect().await;
    let mut statuses = Vec::new();
    for _ in 0..30 {
        statuses.push(client.get("/").await.status());
    }
    // Two of five.
    assert_eq!(causes(&site), [("consecutive_failures", 2)]);
    let down = (0..5).filter(|index| status(&site, *index).health == Health::Down).count();
    assert_eq!((down, status(&site, 0).health), (2, Health::Unmonitored));
    let failed = statuses[15..].iter().filter(|status| **status == 503).count();
    assert_eq!(failed, 10, "of the three that are left two fail: {statuses:?}");
}

/// A member that closes for lack of a body, as nginx does by `client_body_timeout`.
async fn impatient() -> Origin {
    Origin::start(|_, mut io| async move {
        io.head().await;
        io.exactly(4).await;
        // The client sends no more.
        let more = tokio::time::timeout(Duration::from_millis(1_500), io.exactly_or_end(1)).await;
        assert!(more.is_err());
    })
    .await
}

#[tokio::test]
async fn members_are_not_blamed_for_clients_that_send_half_a_request() {
    let members = [impatient().await, impatient().await];
    let site = Site::start_with(&[members[0].address, members[1].address], |_, pool| {
        pool.outlier_ejection = Some(ejection(1));
    })
    .await;
    let mut clients = Vec::new();
    for method in ["POST", "PUT", "POST", "PUT"] {
        let mut client = site.connect().await;
        client
            .send(format!("{method} / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nhalf"))
            .await;
        clients.push(client);
    }
    for mut client in clients {
        assert_eq!(client.message().await.expect("an answer").status(), 408);
    }
    site.failed(FailureReason::BodyTimeout, 4).await;
    for index in 0..2 {
        assert_eq!(status(&site, index).health, Health::Unmonitored);
    }
}

//! What pools record of their attempts, and load reports.

use ballast_balance::Timing;
use ballast_model::Algorithm;
use bytes::Bytes;

use crate::harness::*;
use crate::http2_client::Client;
use crate::http2_grpc::call;

fn recorded(site: &Site) -> Vec<Timing> {
    let pool = site.plane.pools().borrow()["origin"].clone();
    let mut timings: Vec<_> =
        pool.recorder().unwrap().timings(0).0.into_iter().map(|(_, it)| it).collect();
    timings.sort_by_key(|it| it.start_us);
    timings
}

/// The utilization that the learner has taken from the member's reports.
fn utilization_percent(site: &Site) -> Option<f64> {
    let pool = site.plane.pools().borrow()["origin"].clone();
    pool.learn(1_000_000);
    pool.learned().unwrap().members[0].utilization_percent
}

#[tokio::test]
async fn failed_attempts_retries_and_rejections_are_recorded() {
    let good = Origin::echo().await;
    let site = Site::start_with(&[vacant(), good.address], |_, pool| {
        (pool.record_timings, pool.priority_min_members, pool.members[0].priority) =
            (true, Some(1), 1);
    })
    .await;
    assert_eq!(site.connect().await.get("/").await.status(), 200);
    let rows: Vec<_> = recorded(&site).iter().map(|it| (it.status, it.is_retry)).collect();
    assert_eq!(rows, [(Timing::UNREACHABLE, false), (200, true)]);

    let site = Site::start_with(&[], |_, pool| pool.record_timings = true).await;
    assert_eq!(site.connect().await.get("/").await.status(), 503);
    assert_eq!(recorded(&site)[0].status, Timing::REJECTED);
}

#[tokio::test]
async fn only_an_adaptive_pool_takes_load_reports_out_of_responses() {
    let response = "HTTP/1.1 200 OK\r\nEndpoint-Load-Metrics: TEXT cpu_utilization=0.5\r\nContent-Length: 0\r\n\r\n";
    let origin = Origin::answering(|_| response.to_owned()).await;
    let site = Site::start(&[origin.address]).await;
    assert!(site.connect().await.get("/").await.field("endpoint-load-metrics").is_some());
    let site =
        Site::start_with(&[origin.address], |_, pool| pool.algorithm = Algorithm::Adaptive).await;
    assert_eq!(site.connect().await.get("/").await.field("endpoint-load-metrics"), None);
    assert_eq!(utilization_percent(&site), Some(50.0));
}

#[tokio::test]
async fn grpc_calls_report_load_in_trailers_and_fail_with_status_200() {
    let head = "HTTP/1.1 200 OK\r\nContent-Type: application/grpc\r\n";
    for (rest, status, utilization) in [
        (
            "Transfer-Encoding: chunked\r\n\r\n0\r\nGrpc-Status: 0\r\nEndpoint-Load-Metrics-Bin: CQAAAAAAANA/\r\n\r\n",
            200,
            Some(25.0),
        ),
        ("Grpc-Status: 14\r\nContent-Length: 0\r\n\r\n", Timing::CALL_FAILED, None),
    ] {
        let origin = Origin::answering(move |_| format!("{head}{rest}")).await;
        let site =
            Site::start_with(&[origin.address], |_, pool| pool.algorithm = Algorithm::Adaptive)
                .await;
        let mut client = Client::connect(&site).await;
        let (response, mut send) = client.begin(call(None), false).await;
        send.send_data(Bytes::new(), true).unwrap();
        let trailers = soon(soon(response).await.unwrap().into_body().trailers()).await.unwrap();
        assert!(!trailers.unwrap_or_default().contains_key("endpoint-load-metrics-bin"));
        site.served(1).await;
        assert_eq!((recorded(&site)[0].status, utilization_percent(&site)), (status, utilization));
    }
}

#[tokio::test]
async fn a_body_that_follows_its_head_is_recorded() {
    let (release, released) = tokio::sync::watch::channel(false);
    let origin = Origin::start(move |_, mut io| {
        let mut released = released.clone();
        async move {
            io.head().await;
            io.send("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\no").await;
            released.changed().await.unwrap();
            io.send("k").await;
        }
    })
    .await;
    let site = Site::start_with(&[origin.address], |_, pool| pool.record_timings = true).await;
    let mut client = site.connect().await;
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
    client.head().await.unwrap();
    assert_eq!(recorded(&site)[0].body_us, 0);
    release.send(true).unwrap();
    site.served(1).await;
    assert!(recorded(&site)[0].body_us > 0);
}

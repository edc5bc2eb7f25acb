//! HTTP/2 to members: requests that get no stream, connections that end, and members that fall silent.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use ballast_l7::codec::http2::frames::{FrameScanner, PREFACE, kind};
use ballast_model::{MemberProtocol, PoolHttp2};
use ballast_telemetry::FailureReason as R;
use bytes::Bytes;
use h2::server::Builder;
use http::Response;
use tokio::sync::Semaphore;

use crate::harness::*;
use crate::http2_client::{self, Client, Raw};
use crate::http2_origin::{self, answer};

async fn site(origin: &Origin, settings: PoolHttp2, response_ms: u64) -> Site {
    Site::start_with(&[origin.address], |server, pool| {
        server.http.response_timeout_ms = response_ms;
        pool.protocol = MemberProtocol::Http2;
        pool.http2 = settings;
        pool.connect_timeout_ms = 200;
    })
    .await
}

fn member_failures(site: &Site) -> u64 {
    let pools = site.plane.pools();
    let pools = pools.borrow();
    pools["origin"].members()[0].status("origin", 0).failures_total
}

#[tokio::test]
async fn lack_of_streams_is_not_held_against_the_member() {
    let gate = Arc::new(Semaphore::new(0));
    let waiting = Arc::new(AtomicUsize::new(0));
    let (held, seen) = (Arc::clone(&gate), Arc::clone(&waiting));
    let origin = http2_origin::start(None, Builder::new(), move |_, (_, respond)| {
        let (gate, waiting) = (Arc::clone(&held), Arc::clone(&seen));
        async move {
            waiting.fetch_add(1, Ordering::SeqCst);
            gate.acquire().await.unwrap().forget();
            answer(respond, Response::new(()), b"", None).await;
        }
    })
    .await;
    let settings =
        PoolHttp2 { connection_max_count: 1, stream_max_count: 1, ..PoolHttp2::default() };
    let site = site(&origin, settings, 20_000).await;
    // Both by one worker: each has connections of its own.
    let mut client = Client::connect(&site).await;
    let first = client.begin(http2_client::get("/"), true).await.0;
    until(|| waiting.load(Ordering::SeqCst) == 1).await;
    let refused = client.get("/").await;
    assert_eq!(refused.status, 503);
    assert_eq!(refused.text(), "503 Service Unavailable: queue_timeout\n");
    site.failed(R::QueueTimeout, 1).await;
    assert_eq!(member_failures(&site), 0);
    gate.add_permits(2);
    assert_eq!(soon(first).await.unwrap().status(), 200);
    assert_eq!(client.get("/").await.status, 200);
}

#[tokio::test]
async fn who_waits_for_a_stream_gets_one_of_a_new_connection_once_the_old_one_is_closed() {
    let gate = Arc::new(Semaphore::new(0));
    let held = Arc::clone(&gate);
    let origin = Origin::start(move |number, io: Io| {
        let gate = Arc::clone(&held);
        async move {
            let mut connection = h2::server::handshake(io.stream).await.unwrap();
            while let Some(Ok((_, respond))) = connection.accept().await {
                if number == 0 {
                    // One more is not wanted, while the first takes its time.
                    connection.graceful_shutdown();
                }
                let gate = Arc::clone(&gate);
                tokio::spawn(async move {
                    if number == 0 {
                        gate.acquire().await.unwrap().forget();
                    }
                    answer(respond, Response::new(()), b"", None).await;
                });
            }
        }
    })
    .await;
    let settings =
        PoolHttp2 { connection_max_count: 1, stream_max_count: 1, ..PoolHttp2::default() };
    let mut site = site(&origin, settings, 20_000).await;
    site.pool.connect_timeout_ms = 20_000;
    site.apply().await;
    let mut client = Client::connect(&site).await;
    let first = client.begin(http2_client::get("/"), true).await.0;
    assert_eq!(client.get("/").await.status, 200, "while the first has its stream still");
    assert_eq!(origin.connections(), 2);
    gate.add_permits(1);
    assert_eq!(soon(first).await.unwrap().status(), 200);
}

#[tokio::test]
async fn a_silent_connection_is_left_however_short_the_waits_are() {
    // Its first connection greets, takes everything and says nothing more.
    let origin = Origin::start(|number, mut io: Io| async move {
        if number == 0 {
            io.send([0, 0, 0, 4, 0, 0, 0, 0, 0]).await;
            io.rest().await;
            return;
        }
        let mut connection = h2::server::handshake(io.stream).await.unwrap();
        while let Some(Ok((_, respond))) = connection.accept().await {
            tokio::spawn(answer(respond, Response::new(()), b"", None));
        }
    })
    .await;
    let site = site(&origin, PoolHttp2::default(), 300).await;
    let mut client = site.connect().await;
    let begin = std::time::Instant::now();
    let mut late_count = 0;
    while client.get("/").await.status() == 504 {
        late_count += 1;
        assert!(late_count < 10, "the connection is used on");
    }
    assert!(begin.elapsed() >= Duration::from_secs(1), "one slow answer is no silence");
    assert_eq!(origin.connections(), 2);
    site.failed(R::ResponseTimeout, late_count).await;
}

/// How many requests there are in what a client has sent.
fn request_count(bytes: &[u8]) -> usize {
    let mut count = 0;
    FrameScanner::from_client()
        .advance(bytes, |frame| count += usize::from(frame.kind == kind::HEADERS));
    count
}

#[tokio::test]
async fn a_burst_on_a_new_connection_loses_no_request() {
    let origin = Origin::start(|number, io: Io| async move {
        // How many it allows is told once as many ask.
        let (mut bytes, mut seen_count) = (vec![0; 64 * 1024], 0);
        let mut looks = tokio::time::interval(Duration::from_millis(5));
        while number == 0 && seen_count < 100 {
            looks.tick().await;
            let length = io.stream.peek(&mut bytes).await.unwrap();
            seen_count = request_count(&bytes[..length]);
        }
        let mut builder = Builder::new();
        let Ok(mut connection) =
            builder.max_concurrent_streams(100).handshake::<_, Bytes>(io.stream).await
        else {
            return;
        };
        while let Some(Ok((_, respond))) = connection.accept().await {
            tokio::spawn(answer(respond, Response::new(()), b"", None));
        }
    })
    .await;
    let site = site(&origin, PoolHttp2::default(), 20_000).await;
    let mut client = Client::connect(&site).await;
    let mut responses = Vec::new();
    for _ in 0..120 {
        responses.push(client.begin(http2_client::get("/"), true).await.0);
    }
    for response in responses {
        assert_eq!(soon(response).await.unwrap().status(), 200);
    }
    assert_eq!(site.totals().failures_total(), 0);
}

#[tokio::test]
async fn an_only_member_that_refuses_a_stream_is_asked_again() {
    let asked = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&asked);
    let origin = http2_origin::start(None, Builder::new(), move |_, (_, mut respond)| {
        let is_refused = count.fetch_add(1, Ordering::SeqCst) == 0;
        async move {
            if is_refused {
                return respond.send_reset(h2::Reason::REFUSED_STREAM);
            }
            answer(respond, Response::new(()), b"", None).await;
        }
    })
    .await;
    let site = site(&origin, PoolHttp2::default(), 20_000).await;
    assert_eq!(site.connect().await.get("/").await.status(), 200);
    assert_eq!(asked.load(Ordering::SeqCst), 2);
    assert_eq!(site.totals().failures_total(), 0);
}

#[tokio::test]
async fn clients_that_leave_cost_others_on_the_connection_nothing() {
    const LEAVING: usize = 120;
    let (asked, has_answered) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicBool::new(false)));
    let (ask_count, answered) = (Arc::clone(&asked), Arc::clone(&has_answered));
    let origin = Origin::start(move |_, io: Io| {
        let (asked, answered) = (Arc::clone(&ask_count), Arc::clone(&answered));
        async move {
            let (mut raw, mut left) = (Raw { io }, Vec::new());
            raw.io.exactly(PREFACE.len()).await;
            raw.send(kind::SETTINGS, 0, 0, b"").await;
            while let Some(frame) = raw.next().await {
                if frame.kind == kind::RST_STREAM {
                    left.push(frame.stream);
                } else if frame.kind == kind::HEADERS
                    && asked.fetch_add(1, Ordering::SeqCst) > LEAVING
                {
                    // The last one and the first: status 200 (RFC 7541, appendix A).
                    for stream in [frame.stream, 1] {
                        raw.send(kind::HEADERS, 0x5, stream, &[0x88]).await;
                    }
                }
                if left.len() < LEAVING {
                    continue;
                }
                // It was answering them, and has not heard of it yet.
                for _ in 0..20 {
                    for stream in &left {
                        raw.send(kind::DATA, 0, *stream, b"x").await;
                    }
                    raw.send(kind::PING, 0, 0, &[0; 8]).await;
                    raw.next_of(kind::PING).await;
                }
                left.clear();
                answered.store(true, Ordering::SeqCst);
            }
        }
    })
    .await;
    let site = site(&origin, PoolHttp2::default(), 20_000).await;
    let mut client = Client::connect(&site).await;
    let first = client.begin(http2_client::get("/"), true).await.0;
    until(|| asked.load(Ordering::SeqCst) == 1).await;
    let mut leaving = Vec::new();
    for _ in 0..LEAVING {
        leaving.push(client.begin(http2_client::get("/"), true).await);
    }
    until(|| asked.load(Ordering::SeqCst) == 1 + LEAVING).await;
    drop(leaving);
    until(|| has_answered.load(Ordering::SeqCst)).await;
    assert_eq!(client.get("/").await.status, 200);
    assert_eq!(soon(first).await.unwrap().status(), 200);
    assert_eq!(origin.connections(), 1);
}

#[tokio::test]
async fn a_member_that_sends_empty_frames_loses_no_request() {
    let origin = http2_origin::start(None, Builder::new(), |_, (_, mut respond)| async move {
        let mut send = respond.send_response(Response::new(()), false).unwrap();
        send.send_data(Bytes::new(), false).unwrap();
        send.send_data(Bytes::from_static(b"x"), true).unwrap();
    })
    .await;
    let site = site(&origin, PoolHttp2::default(), 20_000).await;
    let mut client = site.connect().await;
    for n in 0..120 {
        assert_eq!(client.get("/").await.text(), "x", "{n}");
    }
    assert_eq!(site.totals().failures_total(), 0);
}

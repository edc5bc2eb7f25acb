//! The last answer of a connection: that it is told to be the last one, and that the client gets it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ballast_model::MemberProtocol;
use ballast_telemetry::FailureReason;
use bytes::Bytes;
use h2::server::Builder;
use http::{HeaderValue, Method, Response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpSocket;
use tokio::sync::{Notify, mpsc};

use crate::harness::*;
use crate::http2_client::{self, Client, GET, QUIET, Raw};
use crate::http2_origin;
use crate::tls::make_https;

/// As browsers and most libraries do it: the whole request first, then the answer.
#[tokio::test]
async fn a_client_that_sends_all_of_a_body_too_large_gets_its_413() {
    let origin = Origin::echo().await;
    let site = Site::start_with(&[origin.address], |server, _| {
        server.http.body_max_bytes = Some(1_000);
    })
    .await;
    let length = 24 * 1024 * 1024;
    let mut client = site.connect().await;
    client.send(format!("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: {length}\r\n\r\n")).await;
    let piece = vec![b'x'; 1024 * 1024];
    for _ in 0..length / piece.len() {
        client.send(&piece).await;
    }
    let answer = client.message().await.expect("an answer");
    assert_eq!((answer.status(), answer.field("connection")), (413, Some("close")));
    site.failed(FailureReason::BodyTooLarge, 1).await;
    drop(client);
    site.has_open(0).await;
}

#[tokio::test]
async fn a_client_that_falls_silent_after_its_last_answer_is_not_waited_for_long() {
    let origin = Origin::echo().await;
    let site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    let begin = Instant::now();
    assert_eq!(client.ask("GET / HTTP/1.1\r\nHost: a b\r\n\r\n").await.status(), 400);
    site.has_open(0).await;
    let took = begin.elapsed();
    assert!((Duration::from_secs(4)..Duration::from_secs(8)).contains(&took), "{took:?}");
    client.stream.shutdown().await.ok();
}

/// RFC 9112 §9.6.
#[tokio::test]
async fn an_answer_that_does_not_wait_for_the_body_says_that_the_connection_ends() {
    for status in ["302 Found", "404 Not Found"] {
        let origin = Origin::start(move |_, mut io| async move {
            io.head().await;
            io.send(format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n")).await;
            io.rest().await;
        })
        .await;
        let site = Site::start(&[origin.address]).await;
        let mut client = site.connect().await;
        client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nhalf").await;
        let answer = client.message().await.expect("an answer");
        assert_eq!(answer.field("connection"), Some("close"), "{status}");
        assert!(client.rest().await.is_empty());
    }
}

/// Closing at once would reset the connection when the client's next frame comes, and lose what is on its way.
#[tokio::test]
async fn a_client_that_reads_slowly_gets_all_of_the_last_answer_over_http2() {
    let origin = Origin::answering(|_| ok(&"x".repeat(60_000))).await;
    let site = Site::start_with(&[origin.address], |server, _| {
        server.http.http2_limits.request_max_count = 1;
    })
    .await;
    // One that never answers the PING is given 2 s before the connection is closed.
    for (answers, quiet) in [(true, QUIET), (false, Duration::from_secs(3))] {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(4_096).unwrap();
        let mut raw = Raw { io: Io::new(soon(socket.connect(site.address)).await.unwrap()) };
        raw.io.send(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await;
        raw.send(0x4, 0, 0, b"").await;
        raw.headers(1, 0x1, &GET).await;
        let ping = raw.next_of(0x6).await.unwrap();
        if answers {
            raw.send(0x6, 0x1, 0, &ping.payload).await;
        }
        tokio::time::timeout(quiet, site.has_open(0)).await.expect_err("it has not read all");
        let mut body_bytes = 0;
        while let Some(frame) = raw.next().await {
            if frame.kind == 0x0 {
                body_bytes += frame.payload.len();
                raw.send(0x8, 0, 0, &(frame.payload.len() as u32).to_be_bytes()).await;
            }
        }
        assert_eq!(body_bytes, 60_000, "{answers}");
        drop(raw);
        site.has_open(0).await;
    }
    assert_eq!(site.totals().failures_total(), 0);
}

/// Says that it takes a body before it reads it, and then what came.
async fn hasty() -> Origin {
    Origin::start(|_, mut io| async move {
        let head = io.head().await.unwrap();
        io.send(ok("taken")).await;
        let body = io.body(&head).await;
        while io.message().await.is_some() {
            io.send(ok(&format!("{} bytes", body.len()))).await;
        }
    })
    .await
}

#[tokio::test]
async fn a_member_that_accepts_a_body_before_it_has_it_gets_it_whole() {
    let origin = hasty().await;
    let site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 9000004\r\n\r\nhalf").await;
    assert_eq!(client.message().await.expect("an answer").text(), "taken");
    client.send(vec![b'x'; 9_000_000]).await;
    assert_eq!(client.get("/").await.text(), "9000004 bytes");
    assert_eq!((origin.connections(), site.totals().failures_total()), (1, 0));
}

#[tokio::test]
async fn the_same_goes_for_a_stream_of_http_2() {
    let origin = hasty().await;
    let site = Site::start(&[origin.address]).await;
    let mut client = Client::connect(&site).await;
    let mut upload = http2_client::request(Method::POST, "/");
    upload.headers_mut().insert("content-length", HeaderValue::from_static("9000000"));
    let (response, mut stream) = client.begin(upload, false).await;
    assert_eq!(http2_client::read(response).await.expect("an answer").text(), "taken");
    let body = Bytes::from(vec![b'x'; 9_000_000]);
    soon(http2_client::send_all(&mut stream, body, true)).await.expect("an open stream");
    site.served(1).await;
    assert_eq!(client.get("/").await.text(), "9000000 bytes");
    assert_eq!((origin.connections(), site.totals().failures_total()), (1, 0));
}

#[tokio::test]
async fn a_client_is_not_waited_for_where_its_member_has_closed_after_the_answer() {
    let origin = Origin::start(|_, mut io| async move {
        io.head().await;
        io.exactly(4).await;
        io.send(ok("enough")).await;
    })
    .await;
    let site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nhalf").await;
    assert_eq!(client.message().await.expect("an answer").text(), "enough");
    assert!(client.rest().await.is_empty());
    site.served(1).await;
    assert_eq!(site.totals().failures_total(), 0);
}

#[tokio::test]
async fn a_client_that_leaves_with_its_answer_has_not_failed() {
    let origin = hasty().await;
    let site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    client.send("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nhalf").await;
    assert_eq!(client.message().await.expect("an answer").text(), "taken");
    drop(client);
    site.served(1).await;
    assert_eq!(site.totals().failures_total(), 0);
}

#[tokio::test]
async fn a_member_of_http_2_that_accepts_a_body_early_gets_it_too_unless_it_wants_no_more() {
    let (tell, mut told) = mpsc::channel(1);
    let origin = http2_origin::start(None, Builder::new(), move |_, (request, respond)| {
        let tell = tell.clone();
        async move {
            let reads = request.uri().path() == "/read";
            http2_origin::answer(respond, Response::new(()), b"taken", None).await;
            if reads {
                let (body, _) = http2_origin::read_all(request.into_body()).await;
                tell.send(body.len()).await.unwrap();
            }
        }
    })
    .await;
    let site = Site::start_with(&[origin.address], |_, pool| {
        pool.protocol = MemberProtocol::Http2;
    })
    .await;
    for target in ["/read", "/drop"] {
        let mut client = site.connect().await;
        let head = format!("POST {target} HTTP/1.1\r\nHost: a\r\nContent-Length: 1000004\r\n\r\n");
        client.send(format!("{head}half")).await;
        assert!(client.message().await.expect("an answer").text().contains("taken"));
        if target == "/read" {
            client.send(vec![b'x'; 1_000_000]).await;
            assert_eq!(soon(told.recv()).await, Some(1_000_004));
        } else {
            assert!(client.rest().await.is_empty());
        }
    }
}

/// Answers with so many bytes when it is told to; the first is told that it was asked.
async fn prompted(length: usize) -> (Origin, Arc<Notify>, Arc<Notify>) {
    let (asked, go) = (Arc::<Notify>::default(), Arc::<Notify>::default());
    let signals = (Arc::clone(&asked), Arc::clone(&go));
    let origin = Origin::start(move |_, mut io| {
        let (asked, go) = signals.clone();
        async move {
            io.message().await;
            asked.notify_one();
            go.notified().await;
            io.send(ok(&"x".repeat(length))).await;
        }
    })
    .await;
    (origin, asked, go)
}

#[tokio::test]
async fn an_empty_line_behind_the_last_request_does_not_cost_its_answer() {
    let (origin, asked, go) = prompted(5).await;
    let site = Site::start(&[origin.address]).await;
    let mut client = site.connect().await;
    client
        .send("POST / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nContent-Length: 2\r\n\r\nhi")
        .await;
    soon(asked.notified()).await;
    client.send("\r\n").await;
    go.notify_one();
    assert_eq!(client.message().await.expect("an answer").text(), "xxxxx");
    assert_eq!(soon(client.stream.read(&mut [0])).await.expect("a proper end"), 0);
}

#[tokio::test]
async fn a_client_that_has_ended_tls_after_its_last_request_gets_all_of_the_answer() {
    let length = 100_000;
    let (origin, asked, go) = prompted(length).await;
    let mut site = Site::start(&[origin.address]).await;
    let trust = make_https(&mut site).await;
    let socket = TcpSocket::new_v4().unwrap();
    // So that the end of the answer waits on the other side.
    socket.set_recv_buffer_size(16 * 1024).unwrap();
    let mut client = trust.handshake(soon(socket.connect(site.address)).await.unwrap()).await;
    client.send("GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").await;
    soon(asked.notified()).await;
    client.stream.shutdown().await.unwrap();
    go.notify_one();
    site.served(1).await;
    site.has_open(0).await;
    assert_eq!(client.message().await.expect("an answer").body.len(), length);
}

/// A stream that is reset along with the answer costs some clients the answer.
#[tokio::test]
async fn a_client_of_http2_that_is_answered_while_it_sends_is_heard_out() {
    let origin = Origin::start(|_, mut io| async move {
        io.head().await;
        io.send("HTTP/1.1 403 Forbidden\r\nContent-Length: 2\r\n\r\nno").await;
        io.rest().await;
    })
    .await;
    let site = Site::start(&[origin.address]).await;
    let mut client = Client::connect(&site).await;
    let (response, mut stream) =
        client.begin(http2_client::request(Method::POST, "/"), false).await;
    http2_client::send_all(&mut stream, Bytes::from_static(b"half"), false).await.unwrap();
    let answer = http2_client::read(response).await.unwrap();
    assert_eq!((answer.status, answer.text().as_str()), (403, "no"));
    assert_eq!(client.get("/").await.status, 403);
    http2_client::send_all(&mut stream, Bytes::from_static(b"all"), true).await.unwrap();
}

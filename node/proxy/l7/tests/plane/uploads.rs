//! Request bodies that members cannot take as they come: without a length, while busy, or after an early response.

use std::sync::Arc;
use std::time::Duration;

use ballast_model::MemberProtocol;
use ballast_telemetry::FailureReason;
use bytes::Bytes;
use http::{Method, Response};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;

use crate::harness::*;
use crate::http2_client::{self, Client};
use crate::http2_origin;
use crate::policy::declare;

const BUFFERED_MAX_BYTES: usize = 64 * 1024;
/// More than the socket buffers between a client and a member can hold.
const LARGE_BYTES: usize = 16 * 1024 * 1024;
const CHUNKED: &str = "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n";

/// A member that responds with the request's `Content-Length` and the number of bytes that it has read.
async fn measuring(protocol: MemberProtocol) -> Origin {
    if protocol == MemberProtocol::Http1 {
        return Origin::answering(|request| {
            let length = request.field("content-length");
            assert_ne!(length.is_some(), request.field("transfer-encoding").is_some());
            ok(&format!("{} {}", length.unwrap_or("none"), request.body.len()))
        })
        .await;
    }
    http2_origin::start(None, h2::server::Builder::new(), |_, (request, respond)| async move {
        let (head, body) = request.into_parts();
        let length = head.headers.get("content-length").map_or("none", |it| it.to_str().unwrap());
        let text = format!("{length} {}", http2_origin::read_all(body).await.0.len());
        http2_origin::answer(respond, Response::new(()), text.as_bytes(), None).await;
    })
    .await
}

async fn buffering_site(origin: &Origin, protocol: MemberProtocol) -> Site {
    Site::start_with(&[origin.address], |server, pool| {
        server.http.buffering.request_max_bytes = Some(BUFFERED_MAX_BYTES as u32);
        pool.protocol = protocol;
    })
    .await
}

#[tokio::test]
async fn a_buffered_body_is_sent_with_its_length() {
    for protocol in [MemberProtocol::Http1, MemberProtocol::Http2] {
        let origin = measuring(protocol).await;
        let site = buffering_site(&origin, protocol).await;
        let (mut http1, mut http2) = (site.connect().await, Client::connect(&site).await);
        for bytes in [0, 6, BUFFERED_MAX_BYTES, BUFFERED_MAX_BYTES + 1] {
            let expected = match bytes <= BUFFERED_MAX_BYTES {
                true => format!("{bytes} {bytes}"),
                false => format!("none {bytes}"),
            };
            let body = "x".repeat(bytes);
            let chunk = if bytes == 0 { String::new() } else { format!("{bytes:x}\r\n{body}\r\n") };
            let response = http1.ask(&format!("{CHUNKED}{chunk}0\r\n\r\n")).await;
            assert_eq!(response.text(), expected, "HTTP/1.1 to {protocol:?}");

            let (response, mut stream) =
                http2.begin(http2_client::request(Method::POST, "/"), false).await;
            stream.send_data(body.into(), true).unwrap();
            let response = http2_client::read(response).await.unwrap();
            // A body that has ended before its head is read counts as no body.
            let is_bodyless = bytes == 0 && response.text() == "none 0";
            assert!(
                response.text() == expected || is_bodyless,
                "HTTP/2 to {protocol:?}: {}",
                response.text()
            );
        }
    }
}

#[tokio::test]
async fn a_buffered_body_with_trailers_stays_chunked() {
    let origin =
        Origin::answering(|request| ok(&format!("{} {:?}", request.text(), request.trailer))).await;
    let site = buffering_site(&origin, MemberProtocol::Http1).await;
    let request = format!("{CHUNKED}2\r\nok\r\n0\r\nX-Sum: 1\r\n\r\n");
    assert_eq!(site.connect().await.ask(&request).await.text(), r#"ok ["X-Sum: 1"]"#);
}

/// Reads a request head, and nothing of its body.
async fn read_head(stream: &mut TcpStream) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(stream.read_u8().await.unwrap().into());
    }
    head
}

async fn read_large_body(stream: &mut TcpStream) {
    let read = tokio::io::copy(&mut stream.take(LARGE_BYTES as u64), &mut tokio::io::sink()).await;
    assert_eq!(read.unwrap(), LARGE_BYTES as u64);
}

/// Uploads [`LARGE_BYTES`], and reads responses meanwhile. Returns the final status, and the number of 102s before it.
async fn upload_large(site: &Site) -> (u16, usize) {
    let (reader, mut writer) = site.connect().await.stream.into_split();
    let sending = tokio::spawn(async move {
        let head = format!("PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: {LARGE_BYTES}\r\n\r\n");
        writer.write_all(head.as_bytes()).await.unwrap();
        // It fails if the request times out.
        let _sent = writer.write_all(&vec![b'x'; LARGE_BYTES]).await;
        std::future::pending::<()>().await;
    });
    let mut client = Io::new(tokio::io::join(reader, tokio::io::sink()));
    let mut progress_count = 0;
    loop {
        match client.message().await.expect("a response").status() {
            102 => progress_count += 1,
            status => {
                sending.abort();
                return (status, progress_count);
            }
        }
    }
}

#[tokio::test]
async fn a_member_that_does_not_read_has_the_response_timeout() {
    let reads = Arc::new(Notify::new());
    let notified = Arc::clone(&reads);
    let origin = Origin::start(move |_, mut io: Io| {
        let reads = Arc::clone(&notified);
        async move {
            if read_head(&mut io.stream).await.starts_with("PUT /silent ") {
                std::future::pending::<()>().await;
            }
            reads.notified().await;
            read_large_body(&mut io.stream).await;
            io.send(ok("stored")).await;
        }
    })
    .await;
    let site = Site::start_with(&[origin.address], |server, _| {
        (server.http.body_idle_timeout_ms, server.http.response_timeout_ms) = (1_500, 600_000);
    })
    .await;
    let outlast_body_timeout = async {
        until(|| origin.connections() == 1).await;
        // Silent clients serve as the clock: after two of them, the upload has outlasted the body timeout.
        for _ in 0..2 {
            let mut silent = site.connect().await;
            silent.send("PUT /silent HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n").await;
            assert_eq!(silent.message().await.unwrap().status(), 408);
        }
        reads.notify_one();
    };
    assert_eq!(tokio::join!(upload_large(&site), outlast_body_timeout).0, (200, 0));
    site.failed(FailureReason::BodyTimeout, 2).await;

    let site = Site::start_with(&[origin.address], |server, _| {
        (server.http.body_idle_timeout_ms, server.http.response_timeout_ms) = (600_000, 200);
    })
    .await;
    assert_eq!(upload_large(&site).await, (504, 0));
    site.failed(FailureReason::ResponseTimeout, 1).await;
}

#[tokio::test]
async fn a_102_restarts_the_response_timeout() {
    const REPORT_COUNT: usize = 20;
    let run = async |reads_first: bool| {
        let origin = Origin::start(move |_, mut io: Io| async move {
            read_head(&mut io.stream).await;
            if reads_first {
                read_large_body(&mut io.stream).await;
            }
            // Longer than the timeout in all, and more often than other interim responses are forwarded.
            let mut pace = tokio::time::interval(Duration::from_millis(250));
            for _ in 0..REPORT_COUNT {
                pace.tick().await;
                io.send("HTTP/1.1 102 Processing\r\n\r\n").await;
            }
            if !reads_first {
                read_large_body(&mut io.stream).await;
            }
            io.send(ok("done")).await;
        })
        .await;
        let site = Site::start_with(&[origin.address], |server, _| {
            server.http.response_timeout_ms = 3_500;
        })
        .await;
        let (status, progress_count) = upload_large(&site).await;
        assert_eq!(status, 200, "reads first: {reads_first}");
        assert!(progress_count >= 16, "{progress_count}");
    };
    tokio::join!(run(true), run(false));
}

/// Java 17's `HttpClient` does not look at a response until it has sent its whole request.
#[tokio::test]
async fn an_http2_upload_can_finish_after_an_early_response() {
    let origin = Origin::start(|_, mut io| async move {
        io.head().await;
        io.send("HTTP/1.1 413 Content Too Large\r\nContent-Length: 2\r\n\r\nno").await;
        std::future::pending::<()>().await;
    })
    .await;
    let mut site = Site::start(&[origin.address]).await;
    declare(
        &mut site,
        r#"[{"name": "own", "when": {"path": {"prefix": "/own"}}, "action": {"respond": {"status": 401}}}]"#,
    );
    site.server.policies = vec!["rules".to_owned()];
    let body = Bytes::from(letters(3_000_000));
    for (path, status) in [("/member", 413), ("/own", 401), ("/limit", 413)] {
        site.server.http.body_max_bytes = (path == "/limit").then_some(100_000);
        site.apply().await;
        let mut client = Client::connect(&site).await;
        let mut request = http2_client::request(Method::POST, path);
        request.headers_mut().insert("content-length", body.len().into());
        let (response, mut stream) = client.begin(request, false).await;
        soon(http2_client::send_all(&mut stream, body.clone(), true)).await.expect(path);
        assert_eq!(http2_client::read(response).await.expect(path).status, status, "{path}");
    }
}

//! Compression and substitution.

use ballast_model::MemberProtocol;
use bytes::Bytes;
use http::{HeaderMap, Response};

use super::*;
use crate::http2_client::{self, Client};
use crate::{http2_grpc, http2_origin};

/// Serves `page` with the tag `"1"`.
async fn origin(page: String) -> Origin {
    Origin::answering(move |request| {
        let headers = "Content-Type: text/html\r\nETag: \"1\"\r\n";
        if request.field("if-none-match") == Some("\"1\"") {
            "HTTP/1.1 304 Not Modified\r\nETag: \"1\"\r\n\r\n".to_owned()
        } else if request.field("range").is_some() {
            let range = format!("Content-Range: bytes 0-1999/{}\r\n", page.len());
            response(206, &format!("{headers}{range}"), &page[..2_000])
        } else if request.head.starts_with("HEAD") {
            response(200, headers, &page).replace(&page, "")
        } else {
            response(200, headers, &page)
        }
    })
    .await
}

#[tokio::test]
async fn curl_decodes_every_coding_of_a_substituted_page() {
    let page = page(400_000);
    let origin = origin(page.clone()).await;
    let filters = json!({
        "compression": {"algorithms": ["gzip", "deflate", "brotli", "zstd"]},
        "substitution": {"replacements": [{"find": "old", "replace": "newer"}]},
    });
    let mut site = site_with(&origin, filters).await;
    for (coding, version, buffered_bytes) in [
        ("gzip", "--http1.1", None),
        ("deflate", "--http1.0", None),
        ("zstd", "--http2-prior-knowledge", None),
        ("br", "--http1.1", Some(1 << 20)),
    ] {
        site.server.http.buffering.response_max_bytes = buffered_bytes;
        site.apply().await;
        let mut curl = std::process::Command::new("curl");
        curl.args(["-sSi", "--noproxy", "*", "--compressed", version, "-H"]);
        curl.args([format!("Accept-Encoding: {coding}"), format!("http://{}/", site.address)]);
        let output = soon(tokio::task::spawn_blocking(move || curl.output())).await.unwrap();
        let output = output.expect("install the package curl");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8(output.stdout).unwrap();
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        assert!(head.to_lowercase().contains(&format!("content-encoding: {coding}")), "{head}");
        assert!(body == page.replace("old", "newer"), "{coding}");
    }
}

#[tokio::test]
async fn head_ranges_and_revalidation_keep_both_connections_usable() {
    let page = page(20_000);
    let origin = origin(page.clone()).await;
    let site = site_with(&origin, json!({"compression": {}})).await;
    let (tag, vary) = (("etag", Some("\"1~gzip\"")), ("vary", Some("Accept-Encoding")));
    let compressed = [tag, vary, ("content-encoding", Some("gzip")), ("content-length", None)];
    for mut client in Speaker::each(&site).await {
        let whole = client.ask(&get("/", GZIP)).await;
        assert_fields(&whole, 200, &compressed);
        assert_eq!(gunzip(&whole.body), page);
        let head = ask_for_head(&mut client, &request("HEAD", "/", GZIP)).await;
        assert_fields(&head, 200, &compressed);
        let conditional = get("/", &format!("{GZIP}If-None-Match: \"1~gzip\"\r\n"));
        assert_fields(&ask_for_head(&mut client, &conditional).await, 304, &[tag, vary]);
        let part = client.ask(&get("/", &format!("{GZIP}Range: bytes=0-1999\r\n"))).await;
        assert_eq!((part.status(), &*part.text()), (206, &page[..2_000]));
        let plain = client.get("/").await;
        assert_fields(&plain, 200, &[vary, ("content-length", Some("20000"))]);
        assert_eq!(plain.text(), page);
    }
    assert!(origin.connections() <= 2, "one for each worker");
}

#[tokio::test]
async fn a_compressed_event_arrives_before_the_next_is_sent() {
    const HEAD: &str =
        "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n";
    let (origin, mut requests) = manual_origin().await;
    let filters = json!({"compression": {"content_types": ["text/event-stream"]}, "cache": {}});
    let site = site_with(&origin, filters).await;
    let (mut one, mut two) = (site.connect().await, Client::connect(&site).await);
    one.send(get("/", GZIP)).await;
    let mut to_one = soon(requests.recv()).await.unwrap();
    to_one.send(HEAD).await;
    assert!(one.head().await.unwrap().contains("Content-Encoding: gzip"));
    let mut events = http2_client::get("/");
    events.headers_mut().insert("accept-encoding", "gzip".parse().unwrap());
    let (response, _stream) = two.begin(events, true).await;
    let mut to_two = soon(requests.recv()).await.unwrap();
    to_two.send(HEAD).await;
    let mut body = soon(response).await.unwrap().into_body();
    let (mut first, mut second) = (Vec::new(), Vec::new());
    for event in ["data: 1\n\n", "data: 2\n\n", "data: 3\n\n"] {
        for member in [&mut to_one, &mut to_two] {
            member.send(format!("9\r\n{event}\r\n")).await;
        }
        while !gunzip(&first).ends_with(event) {
            first.extend(one.chunk().await.unwrap());
        }
        while !gunzip(&second).ends_with(event) {
            second.extend(soon(body.data()).await.unwrap().unwrap());
        }
    }
}

#[tokio::test]
async fn a_truncated_response_does_not_look_complete() {
    let (origin, mut requests) = manual_origin().await;
    let site = site_with(&origin, json!({"compression": {}})).await;
    let mut client = site.connect().await;
    client.send(get("/", GZIP)).await;
    let mut member = soon(requests.recv()).await.unwrap();
    member
        .send("HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: 9000\r\n\r\npart")
        .await;
    assert!(client.head().await.unwrap().contains("Content-Encoding: gzip"));
    drop(member);
    assert!(!client.rest().await.ends_with(b"\r\n0\r\n\r\n"));
    site.failed(ballast_telemetry::FailureReason::UpstreamClosedEarly, 1).await;
}

#[tokio::test]
async fn grpc_calls_pass_unchanged() {
    let origin = http2_origin::start(None, h2::server::Builder::new(), |_, exchange| async move {
        let (message, _) = http2_origin::read_all(exchange.0.into_body()).await;
        let mut head = Response::builder().header("content-type", "application/grpc");
        let mut trailers = None;
        if message.is_empty() {
            head = head.header("grpc-status", "5");
        } else {
            trailers.insert(HeaderMap::new()).insert("grpc-status", 0.into());
        }
        http2_origin::answer(exchange.1, head.body(()).unwrap(), &message, trailers).await;
    })
    .await;
    let filters = json!({"compression": {"content_types": ["application/*"]}, "cache": {}});
    let mut site = site_with(&origin, filters).await;
    site.pool.protocol = MemberProtocol::Http2;
    site.apply().await;
    let (mut client, message) = (Client::connect(&site).await, Bytes::from(letters(200_000)));
    let mut call = http2_grpc::call(None);
    call.headers_mut().insert("accept-encoding", "gzip".parse().unwrap());
    let answer = client.ask(call, &message).await.unwrap();
    assert!(answer.body == message && answer.trailers.unwrap()["grpc-status"] == "0");
    // A status without messages must end the stream with its HEADERS frame.
    let response = soon(client.begin(http2_grpc::call(None), true).await.0).await.unwrap();
    assert!(response.headers()["grpc-status"] == "5" && response.body().is_end_stream());
}

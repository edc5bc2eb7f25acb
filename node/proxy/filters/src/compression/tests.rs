use std::cell::RefCell;
use std::io::Read;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::task::{Poll, Waker};

use ballast_http::{BodyError, BodyEvent, BodySource};
use ballast_telemetry::Metrics;
use serde_json::{Value, json};

use super::*;
use crate::testing::{TestHost, chunks, compile, get, read};
use crate::{FilterSet, Services};

const CODINGS: [&str; 4] = ["gzip", "deflate", "br", "zstd"];
const GZIP: (&str, &str) = ("Accept-Encoding", "gzip");

type Event = Result<BodyEvent, BodyError>;

/// Text that compresses to about half its size.
pub(crate) fn text(length: usize) -> Vec<u8> {
    let word = |i: u32| format!("item {} ", i.wrapping_mul(2_654_435_761) >> 18).into_bytes();
    (0..).flat_map(word).take(length).collect()
}

pub(crate) fn html(body: impl Into<Body>) -> Response {
    Response::new(200).with_header("Content-Type", "text/html").with_body(body)
}

/// Decodes as much of `data` as is complete. gzip and deflate are checked with another implementation.
pub(crate) fn decode(coding: &str, data: &[u8]) -> Vec<u8> {
    let mut content = Vec::with_capacity(1 << 20);
    let mut reader: Box<dyn Read> = match coding {
        "gzip" => Box::new(flate2::read::GzDecoder::new(data)),
        "deflate" => Box::new(flate2::read::ZlibDecoder::new(data)),
        "br" => Box::new(brotli::Decompressor::new(data, 4096)),
        _ => {
            let mut output = zstd_safe::OutBuffer::around(&mut content);
            let mut input = zstd_safe::InBuffer::around(data);
            zstd_safe::DCtx::create().decompress_stream(&mut output, &mut input).unwrap();
            return content;
        }
    };
    let _ = reader.read_to_end(&mut content);
    content
}

pub(crate) async fn encode(coding: &str, content: &[u8]) -> Vec<u8> {
    let response = run(&all(), &[("Accept-Encoding", coding)], html(content.to_vec())).await;
    read(response.body).await.unwrap()
}

/// A body that is pending until the test sends an event.
pub(crate) fn live_body() -> (SyncSender<Event>, Body) {
    struct Live(Receiver<Event>);
    impl BodySource for Live {
        fn poll_event(&mut self, _cx: &mut std::task::Context<'_>) -> Poll<Event> {
            self.0.try_recv().map_or(Poll::Pending, Poll::Ready)
        }
    }
    let (sender, receiver) = sync_channel(8);
    (sender, Body::new(Live(receiver), None))
}

/// The data that `body` yields before it is pending, ends or fails.
pub(crate) fn ready_data(body: &mut Body) -> Vec<u8> {
    let mut cx = std::task::Context::from_waker(Waker::noop());
    let mut content = Vec::new();
    while let Poll::Ready(Ok(BodyEvent::Data(data))) = body.poll_event(&mut cx) {
        content.extend_from_slice(&data);
    }
    content
}

fn filters(settings: &Value) -> FilterSet {
    compile(json!({"compression": settings}), &Services::default())
}

fn all() -> FilterSet {
    filters(&json!({"algorithms": CODINGS, "min_bytes": 0}))
}

fn host(response: Response) -> TestHost {
    let (host, response) = (TestHost::default(), RefCell::new(Some(response)));
    host.respond(move |_, _| std::future::ready(Ok(response.take().unwrap())));
    host
}

async fn run(set: &FilterSet, headers: &[(&str, &str)], response: Response) -> Response {
    host(response).run(set, get("/", headers)).await.0
}

#[tokio::test]
async fn every_coding_round_trips_also_after_an_abandoned_response() {
    let content = text(300_000);
    for coding in CODINGS {
        let accept = [("Accept-Encoding", coding)];
        let mut abandoned = run(&all(), &accept, html(content.clone())).await;
        abandoned.body.next_event().await.unwrap();
        drop(abandoned);
        let parts = chunks(content.chunks(7_001).map(<[u8]>::to_vec));
        for body in [parts, content.clone().into()] {
            let Response { head, body } = run(&all(), &accept, html(body)).await;
            assert_eq!(head.headers.get_str("content-encoding"), Some(coding));
            assert_eq!(body.length(), None);
            let compressed = read(body).await.unwrap();
            assert!(compressed.len() < content.len() * 2 / 3, "{coding}: {}", compressed.len());
            assert!(decode(coding, &compressed) == content, "{coding}");
        }
    }
}

#[tokio::test]
async fn each_event_of_a_stream_can_be_decoded_at_once() {
    for (coding, level) in [("gzip", 1), ("gzip", 6), ("br", 1), ("br", 4), ("zstd", 1)] {
        let types = ["text/event-stream"];
        let set =
            filters(&json!({"content_types": types, "gzip_level": level, "brotli_level": level}));
        let (sender, body) = live_body();
        let stream = Response::new(200).with_header("Content-Type", types[0]).with_body(body);
        let mut body = run(&set, &[("Accept-Encoding", coding)], stream).await.body;
        let (mut sent, mut received) = (String::new(), ready_data(&mut body));
        for event in ["data: 1\n\n", "data: two\n\n", "data: last\n\n"] {
            sender.send(Ok(BodyEvent::Data(event.into()))).unwrap();
            if event.contains("last") {
                sender.send(Err(BodyError::Incomplete)).unwrap();
            }
            sent += event;
            received.extend(ready_data(&mut body));
            assert_eq!(decode(coding, &received), sent.as_bytes(), "{coding} {level}");
        }
        assert_eq!(body.next_event().await, Err(BodyError::Incomplete));
    }
}

#[tokio::test]
async fn trailers_follow_the_compressed_data_without_digests() {
    let (sender, body) = live_body();
    let trailers = Headers::from_iter([("Content-Digest", "x"), ("Server-Timing", "db")]);
    for event in [BodyEvent::Data("abc".into()), BodyEvent::Trailers(trailers), BodyEvent::End] {
        sender.send(Ok(event)).unwrap();
    }
    let mut body = run(&all(), &[GZIP], html(body)).await.body;
    let Ok(BodyEvent::Data(data)) = body.next_event().await else { panic!("no data") };
    assert_eq!(decode("gzip", &data), b"abc");
    let trailers = Headers::from_iter([("Server-Timing", "db")]);
    assert_eq!(body.next_event().await, Ok(BodyEvent::Trailers(trailers)));
    assert_eq!(body.next_event().await, Ok(BodyEvent::End));
}

#[tokio::test]
async fn a_source_that_never_waits_still_gives_other_connections_a_turn() {
    let mut body = run(&all(), &[GZIP], html(vec![b'a'; 1 << 20])).await.body;
    assert!(decode("gzip", &ready_data(&mut body)).len() <= 256 * 1024);
}

#[tokio::test]
async fn unchanged_responses_have_vary_if_another_request_could_be_compressed() {
    let page = || html(text(2_000));
    let typed = |name| Response::new(200).with_header("Content-Type", name).with_body(text(2_000));
    let mut partial = page();
    partial.head.status = 206;
    for (case, request, response, has_vary) in [
        ("not accepted", vec![], page(), true),
        ("small", vec![GZIP], html(text(1_023)), true),
        ("partial", vec![GZIP], partial, true),
        ("request forbids", vec![GZIP, ("Cache-Control", "no-transform")], page(), true),
        (
            "forbidden",
            vec![GZIP],
            page().with_header("Cache-Control", "public, No-Transform"),
            false,
        ),
        ("encoded", vec![GZIP], page().with_header("Content-Encoding", "br"), false),
        ("image", vec![GZIP], typed("image/png"), false),
        ("event stream", vec![GZIP], typed("text/event-stream"), false),
    ] {
        let (mut expected, length) = (response.head.headers.clone(), response.body.length());
        if has_vary {
            expected.append("Vary", "Accept-Encoding");
        }
        let response = run(&filters(&json!({})), &request, response).await;
        assert_eq!((response.head.headers, response.body.length()), (expected, length), "{case}");
    }
}

#[tokio::test]
async fn head_gets_the_same_headers_as_get() {
    let page = |body| {
        let response = html(body).with_header("ETag", "W/\"1\"").with_header("Vary", "Cookie");
        response.with_header("Accept-Ranges", "bytes").with_header("Content-MD5", "x")
    };
    let full = run(&all(), &[GZIP], page(Body::from("abc"))).await.head.headers;
    let expected = "Content-Type: text/html\r\nVary: Cookie, Accept-Encoding\r\n\
                    Content-Encoding: gzip\r\nETag: W/\"1~gzip\"\r\n";
    assert_eq!(full.lines(), expected.as_bytes());
    let request = RequestHead { method: Method::HEAD, ..get("/", &[GZIP]) };
    let response = host(page(Body::omitted(Some(3)))).run(&all(), request).await.0;
    assert_eq!((response.head.headers, response.body.length()), (full, None));
}

#[tokio::test]
async fn a_304_confirms_the_variant_that_the_client_has_and_can_read() {
    for (accepted, cached, forwarded, confirmed) in [
        ("gzip", r#""a,b~gzip""#, r#""a,b""#, r#""a,b~gzip""#),
        ("gzip, br", r#""x", W/"a,b~br""#, r#""x", W/"a,b""#, r#""a,b~br""#),
        ("gzip", r#""a,b""#, r#""a,b""#, r#""a,b""#),
        ("identity", r#""a,b~gzip", "a,b""#, r#""a,b~gzip", "a,b""#, r#""a,b""#),
    ] {
        let host = host(Response::new(304).with_header("ETag", r#""a,b""#));
        let request = get("/", &[("Accept-Encoding", accepted), ("If-None-Match", cached)]);
        let headers = host.run(&all(), request).await.0.head.headers;
        assert_eq!(host.sent.borrow()[0].1.headers.get_str("if-none-match"), Some(forwarded));
        assert_eq!(headers.get_str("etag"), Some(confirmed));
        assert_eq!(headers.get_str("vary"), Some("Accept-Encoding"));
    }
}

#[tokio::test]
async fn a_compressed_tag_works_for_updates_but_not_for_ranges() {
    let host = TestHost::default();
    let headers = [("If-Match", "\"1~br\""), ("If-Range", "\"1~br\""), ("Range", "bytes=5-")];
    host.run(&all(), get("/", &headers)).await;
    let expected = b"Host: shop.example.test\r\nIf-Match: \"1\"\r\n";
    assert_eq!(host.sent.borrow()[0].1.headers.lines(), expected);
}

#[tokio::test]
async fn bytes_are_counted_and_a_lack_of_memory_skips_compression() {
    let services = Services::default();
    let set = compile(json!({"compression": {}}), &services);
    let (response, log) = host(html(text(5_000))).run(&set, get("/", &[GZIP])).await;
    let length = read(response.body).await.unwrap().len();
    assert_eq!(log.compression, "gzip");

    let short = host(html(text(5_000)));
    short.has_memory.set(false);
    let (response, log) = short.run(&set, get("/", &[GZIP])).await;
    assert!(!response.head.headers.contains("content-encoding"));
    assert_eq!((response.body.length(), log.compression), (Some(5_000), ""));
    assert!(log.detail.contains("memory"));

    let mut metrics = Metrics::new();
    services.compression.write_metrics(&mut metrics);
    let metrics = metrics.finish();
    for line in [
        "ballast_compression_input_bytes_total{coding=\"gzip\"} 5000\n",
        &format!("ballast_compression_output_bytes_total{{coding=\"gzip\"}} {length}\n"),
        "ballast_compression_skipped_total 1\n",
    ] {
        assert!(metrics.contains(line), "{line} is not in {metrics}");
    }
}

async fn decompress(coding: &str, data: &[u8], max_bytes: usize) -> Result<Vec<u8>, BodyError> {
    let set = filters(&json!({"decompress": true, "decompress_max_bytes": max_bytes}));
    let body = chunks(data.chunks(997).map(<[u8]>::to_vec));
    let response = html(body).with_header("Content-Encoding", coding).with_header("ETag", "\"1\"");
    let Response { head, body } = run(&set, &[], response).await;
    let expected = b"Content-Type: text/html\r\nVary: Accept-Encoding\r\nETag: \"1~identity\"\r\n";
    assert_eq!(head.headers.lines(), expected);
    read(body).await
}

#[tokio::test]
async fn decompression_is_bounded_and_detects_damage() {
    let content = [text(50_000), vec![b'a'; 212_144]].concat();
    for coding in CODINGS {
        let data = encode(coding, &content).await;
        assert!(decompress(coding, &data, content.len()).await.unwrap() == content, "{coding}");
        assert_eq!(decompress(coding, b"", 1024).await.unwrap(), b"");
        let error = async |data, max| decompress(coding, data, max).await.unwrap_err().to_string();
        assert!(error(&data, content.len() - 1).await.contains("exceeds"), "{coding}");
        assert!(error(&data[..data.len() - 1], 1 << 20).await.contains("truncated"), "{coding}");
        let garbage = [&data[..], b"this is not compressed"].concat();
        assert!(error(&garbage, 1 << 20).await.starts_with("cannot decompress"), "{coding}");
    }
}

#[tokio::test]
async fn concatenated_streams_are_decompressed_and_accepted_codings_pass_through() {
    for coding in ["gzip", "zstd"] {
        let data = [encode(coding, b"one ").await, encode(coding, b"two").await].concat();
        assert_eq!(decompress(coding, &data, 1024).await.unwrap(), b"one two");
        let response = html(data.clone()).with_header("Content-Encoding", coding);
        let set = filters(&json!({"decompress": true}));
        let response = run(&set, &[("Accept-Encoding", coding)], response).await;
        assert_eq!(response.head.headers.get_str("vary"), Some("Accept-Encoding"));
        assert_eq!(read(response.body).await.unwrap(), data);
    }
}

#[tokio::test]
async fn a_proxy_gets_compression_only_if_a_condition_matches() {
    let (via, auth) = (("Via", "1.1 cdn"), ("Authorization", "Basic YTpi"));
    let (past, future) = ("Sun, 13 Sep 2020 12:26:40 GMT", "Fri, 01 Jan 2100 00:00:00 GMT");
    for (proxied, request, (name, value), expected) in [
        (json!([]), &[GZIP][..], ("A", "b"), true),
        (json!([]), &[GZIP, via], ("A", "b"), false),
        (json!(["any"]), &[GZIP, via], ("A", "b"), true),
        (json!(["auth"]), &[GZIP, via], ("A", "b"), false),
        (json!(["auth"]), &[GZIP, via, auth], ("A", "b"), true),
        (json!(["no_store", "private"]), &[GZIP, via], ("Cache-Control", "a, Private"), true),
        (json!(["no_store", "private"]), &[GZIP, via], ("Cache-Control", "no-cache"), false),
        (json!(["no_cache"]), &[GZIP, via], ("Cache-Control", "no-cache"), true),
        (json!(["expired"]), &[GZIP, via], ("Expires", past), true),
        (json!(["expired"]), &[GZIP, via], ("Expires", future), false),
        (json!(["expired"]), &[GZIP, via], ("A", "b"), false),
        (json!(["no_etag"]), &[GZIP, via], ("ETag", "\"1\""), false),
        (json!(["no_last_modified"]), &[GZIP, via], ("ETag", "\"1\""), true),
    ] {
        let set = filters(&json!({"proxied": proxied}));
        let head = run(&set, request, html(text(2_000)).with_header(name, value)).await.head;
        assert_eq!(head.headers.contains("content-encoding"), expected, "{proxied} {value}");
        assert_eq!(head.headers.get_str("vary"), Some("Accept-Encoding"));
    }
}

//! Streams in which nothing is said for a long time.

use ballast_model::MemberProtocol;
use ballast_telemetry::FailureReason;
use bytes::Bytes;
use h2::server::Builder;
use http::{HeaderMap, HeaderValue, Response};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::harness::*;
use crate::http2_client::{Client, QUIET};
use crate::http2_grpc::call;
use crate::http2_origin;

/// Far less than the silence of these streams, in ms.
const BODY_IDLE_MS: u64 = 100;

#[tokio::test]
async fn events_may_come_long_after_each_other() {
    let (go, wait) = watch::channel(false);
    // The second says that it ends with its connection, the third sends nothing at first but its header.
    let heads = [
        "Transfer-Encoding: chunked\r\n\r\n3\r\none\r\n",
        "\r\none",
        "Transfer-Encoding: chunked\r\n\r\n",
    ];
    for head in heads {
        go.send_replace(false);
        let wait = wait.clone();
        let origin = Origin::start(move |_, mut io| {
            let mut wait = wait.clone();
            async move {
                io.head().await;
                io.send(format!("HTTP/1.1 200 OK\r\n{head}")).await;
                wait.wait_for(|go| *go).await.unwrap();
                let is_chunked = head.contains("chunked");
                io.send(if is_chunked { "3\r\ntwo\r\n0\r\n\r\n" } else { "two" }).await;
            }
        })
        .await;
        let site = Site::start_with(&[origin.address], |server, _| {
            server.http.body_idle_timeout_ms = BODY_IDLE_MS;
        })
        .await;
        let mut client = site.connect().await;
        client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
        client.head().await.unwrap();
        if head.contains("one") {
            assert_eq!(client.chunk().await.unwrap(), b"one");
        }
        assert!(timeout(QUIET, client.chunk()).await.is_err(), "{head}");
        go.send_replace(true);
        assert_eq!(client.chunk().await.unwrap(), b"two");
        assert_eq!(client.chunk().await, None);
        site.served(1).await;
        assert_eq!(site.totals().failures_total(), 0);
    }
}

#[tokio::test]
async fn a_stream_that_is_silent_for_longer_than_it_may_is_given_up() {
    let origin = Origin::start(|_, mut io| async move {
        io.head().await;
        io.send("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\none\r\n").await;
        io.rest().await;
    })
    .await;
    let site = Site::start_with(&[origin.address], |server, _| {
        server.http.response_idle_timeout_ms = Some(BODY_IDLE_MS);
    })
    .await;
    let mut client = site.connect().await;
    client.send("GET / HTTP/1.1\r\nHost: a\r\n\r\n").await;
    client.head().await.unwrap();
    assert_eq!(client.rest().await, b"3\r\none\r\n");
    site.failed(FailureReason::ResponseBodyTimeout, 1).await;
}

/// Says each message that it is sent, and nothing before the first.
async fn echo() -> Origin {
    http2_origin::start(None, Builder::new(), |_, (request, mut respond)| async move {
        let mut body = request.into_body();
        let Some(Ok(mut piece)) = body.data().await else { return };
        let mut send = respond.send_response(Response::new(()), false).unwrap();
        loop {
            let _ended = body.flow_control().release_capacity(piece.len());
            if piece == "reset" {
                return send.send_reset(h2::Reason::CANCEL);
            }
            if send.send_data(piece, false).is_err() {
                return;
            }
            match body.data().await {
                Some(Ok(next)) => piece = next,
                _ => break,
            }
        }
        let mut trailers = HeaderMap::new();
        trailers.insert("grpc-status", HeaderValue::from_static("0"));
        let _gone = send.send_trailers(trailers);
    })
    .await
}

async fn grpc_site(origin: &Origin, answer_idle_ms: Option<u64>) -> Site {
    Site::start_with(&[origin.address], |server, pool| {
        server.http.body_idle_timeout_ms = BODY_IDLE_MS;
        server.http.response_idle_timeout_ms = answer_idle_ms;
        pool.protocol = MemberProtocol::Http2;
    })
    .await
}

#[tokio::test]
async fn calls_live_while_both_sides_are_silent() {
    let origin = echo().await;
    let site = grpc_site(&origin, None).await;
    let mut client = Client::connect(&site).await;
    let (mut response, mut send) = client.begin(call(None), false).await;
    assert!(timeout(QUIET, &mut response).await.is_err(), "nothing was said yet");
    send.send_data(Bytes::from_static(b"one"), false).unwrap();
    let mut body = soon(response).await.unwrap().into_body();
    assert_eq!(soon(body.data()).await.unwrap().unwrap(), "one");
    assert!(timeout(QUIET, body.data()).await.is_err());
    send.send_data(Bytes::from_static(b"two"), true).unwrap();
    assert_eq!(soon(body.data()).await.unwrap().unwrap(), "two");
    while let Some(rest) = soon(body.data()).await {
        assert!(rest.unwrap().is_empty());
    }
    assert_eq!(soon(body.trailers()).await.unwrap().unwrap()["grpc-status"], "0");
    site.served(1).await;
    assert_eq!(site.totals().failures_total(), 0);
}

#[tokio::test]
async fn a_call_that_must_end_in_its_middle_ends_by_a_status() {
    let origin = echo().await;
    for (word, answer_idle_ms, reason) in [
        ("", Some(BODY_IDLE_MS), FailureReason::IdleTimeout),
        ("reset", None, FailureReason::UpstreamClosedEarly),
    ] {
        let site = grpc_site(&origin, answer_idle_ms).await;
        let mut client = Client::connect(&site).await;
        let (response, mut send) = client.begin(call(None), false).await;
        send.send_data(Bytes::from_static(b"one"), false).unwrap();
        let mut body = soon(response).await.unwrap().into_body();
        assert_eq!(soon(body.data()).await.unwrap().unwrap(), "one");
        if !word.is_empty() {
            send.send_data(Bytes::from(word), false).unwrap();
        }
        while let Some(rest) = soon(body.data()).await {
            assert!(rest.unwrap().is_empty());
        }
        let trailers = soon(body.trailers()).await.unwrap().unwrap();
        assert_eq!(trailers["grpc-status"], "14", "UNAVAILABLE: clients may ask again");
        assert_eq!(trailers["grpc-message"], reason.code());
        site.failed(reason, 1).await;
    }
}

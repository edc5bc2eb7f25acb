use std::future::poll_fn;
use std::time::Duration;

use h2::SendStream;
use http::{HeaderValue, Request};
use tokio::time::timeout;

use super::*;
use crate::codec::http2::frames::kind;

fn data(length: u32, flags: u8) -> Frame {
    Frame { length, kind: kind::DATA, flags, stream: 1, code: 0 }
}

#[test]
fn short_frames_are_put_together_at_the_limit_and_not_below() {
    let inflows = Inflows::default();
    for _ in 1..SHORT_MAX_COUNT {
        inflows.came(data(SHORT_BYTES - 1, 0));
    }
    inflows.came(data(SHORT_BYTES, 0));
    inflows.came(data(0, flag::END_STREAM));
    assert!(!inflows.is_full() && !inflows.gather());
    inflows.came(data(300, flag::PADDED));
    assert!(inflows.is_full() && inflows.gather());
    assert!(!inflows.is_full() && !inflows.gather());
}

#[test]
fn what_was_read_does_not_count() {
    let inflows = Inflows::default();
    for _ in 0..10 * SHORT_MAX_COUNT {
        inflows.came(data(1, 0));
        inflows.read(&Bytes::from_static(b"x"));
        assert!(!inflows.is_full());
    }
}

/// A request whose body is sent by who holds the first, and read from the other.
async fn upload(inflows: &Rc<Inflows>) -> (SendStream<Bytes>, Inflow) {
    let (ours, theirs) = tokio::io::duplex(64 * 1024);
    let client = async {
        let (mut send, connection) = h2::client::handshake(theirs).await.unwrap();
        tokio::spawn(connection);
        let (response, body) = send.send_request(Request::new(()), false).unwrap();
        tokio::spawn(response);
        body
    };
    let (body, server) = tokio::join!(client, h2::server::handshake(ours));
    let mut server = server.unwrap();
    let (request, respond) = server.accept().await.unwrap().unwrap();
    tokio::spawn(async move {
        let _held = respond;
        while server.accept().await.is_some() {}
    });
    (body, Inflow::new(inflows, request.into_body()))
}

fn gather(inflows: &Inflows) {
    inflows.short_count.set(SHORT_MAX_COUNT);
    assert!(inflows.gather());
}

#[tokio::test]
async fn who_waits_is_told_and_reads_what_came_in_its_order() {
    let inflows = Rc::<Inflows>::default();
    let (mut send, mut inflow) = upload(&inflows).await;
    let test = async {
        // The reader waits first; that others looked after its stream does not keep it from being told.
        let (piece, ()) = tokio::join!(biased; poll_fn(|cx| inflow.poll_data(cx)), async {
            gather(&inflows);
            send.send_data(Bytes::from_static(b"a"), false).unwrap();
        });
        assert_eq!(piece.unwrap().unwrap(), "a");
        for piece in ["b", "c", "d"] {
            send.send_data(Bytes::from_static(piece.as_bytes()), false).unwrap();
        }
        let trailers = HeaderMap::from_iter([(http::header::ETAG, HeaderValue::from_static("e"))]);
        send.send_trailers(trailers.clone()).unwrap();
        while inflow.waiting.borrow().gathered != "bcd" {
            tokio::task::yield_now().await;
            gather(&inflows);
        }
        assert!(!inflow.is_end_stream());
        assert_eq!(poll_fn(|cx| inflow.poll_data(cx)).await.unwrap().unwrap(), "bcd");
        assert_eq!(inflows.open_count(), 1);
        assert!(poll_fn(|cx| inflow.poll_data(cx)).await.is_none());
        assert_eq!(inflows.open_count(), 0);
        assert_eq!(poll_fn(|cx| inflow.poll_trailers(cx)).await.unwrap(), Some(trailers));
        inflow.release(4).unwrap();
    };
    timeout(Duration::from_secs(20), test).await.unwrap();
}

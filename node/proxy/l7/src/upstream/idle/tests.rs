use tokio::net::{TcpListener, TcpStream};

use super::*;

const TIMEOUT_MS: u64 = 50_000;

/// A connection as it is kept, and the member's end of it.
async fn pair() -> (MemberStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (MemberStream::Plain(stream), listener.accept().await.unwrap().0)
}

/// What `take` says of a request that can't be sent again: for how long its connection was idle.
fn take_single(idle: &mut IdleConnections, now_ms: u64) -> Option<u64> {
    idle.take(now_ms, TIMEOUT_MS, false).map(|(_, idle_ms)| idle_ms)
}

#[tokio::test]
async fn a_request_that_cannot_be_sent_again_gets_a_connection_that_was_used_a_moment_ago() {
    let mut idle = IdleConnections::default();
    for (now_ms, taken) in [(1_000, Some(1_000)), (1_001, None)] {
        let (stream, _member) = pair().await;
        idle.put(stream, 0);
        assert_eq!(take_single(&mut idle, now_ms), taken);
    }
    let (stream, _member) = pair().await;
    idle.put(stream, 0);
    let (_, idle_ms) = idle.take(40_000, TIMEOUT_MS, true).expect("others can be sent again");
    assert_eq!(idle_ms, 40_000);
}

#[tokio::test]
async fn how_soon_a_member_closes_is_learned() {
    let mut idle = IdleConnections::default();
    let (mut stream, member) = pair().await;
    drop(member);
    if let MemberStream::Plain(stream) = &mut stream {
        stream.readable().await.unwrap();
    }
    idle.put(stream, 0);
    assert_eq!(take_single(&mut idle, 100), None, "it is closed");
    for (now_ms, taken) in [(80, Some(80)), (81, None)] {
        let (stream, _member) = pair().await;
        idle.put(stream, 0);
        assert_eq!(take_single(&mut idle, now_ms), taken);
    }
}

/// A member that is restarted closes all connections, however short they were idle.
#[tokio::test]
async fn what_was_learned_is_unlearned_where_connections_last() {
    let mut idle = IdleConnections::default();
    idle.was_closed(0);
    let (first, _member) = pair().await;
    idle.put(first, 0);
    assert_eq!(take_single(&mut idle, 100), None);
    let (second, _member) = pair().await;
    idle.put(second, 100);
    assert_eq!(take_single(&mut idle, 200), Some(100), "the first has lasted for 200 ms");
}

#[tokio::test]
async fn connections_that_are_needed_are_no_surplus() {
    let mut idle = IdleConnections::default();
    let mut members = Vec::new();
    for since_ms in [0, 1, 500, 501] {
        let (stream, member) = pair().await;
        members.push(member);
        idle.put(stream, since_ms);
    }
    for (now_ms, count) in [(999, 4), (1_001, 2), (1_500, 1), (9_000, 1)] {
        assert!(idle.sweep(now_ms, TIMEOUT_MS, 1));
        assert_eq!(idle.connections.len(), count, "after {now_ms} ms");
    }
}

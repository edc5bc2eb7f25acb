use std::future::Future;

use ballast_model::StatusRange;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;

mod http2;
mod kinds;
mod secure;

fn http_monitor(timeout_ms: u64, expect_body: Option<&str>) -> MonitorSpec {
    let http = HttpProbe {
        expect_status: vec![
            StatusRange { first: 200, last: 299 },
            StatusRange { first: 304, last: 304 },
        ],
        expect_body: expect_body.map(str::to_owned),
        ..HttpProbe::default()
    };
    MonitorSpec { http: Some(http), timeout_ms, ..MonitorSpec::new(MonitorKind::Http) }
}

/// Probes a member that answers its one connection with `serve`.
async fn probed<F: Future<Output = ()> + Send + 'static>(
    monitor: &MonitorSpec,
    serve: impl FnOnce(TcpStream) -> F + Send + 'static,
) -> (Probe, SocketAddr) {
    probed_by(&Link::default(), monitor, serve).await
}

async fn probed_by<F: Future<Output = ()> + Send + 'static>(
    link: &Link,
    monitor: &MonitorSpec,
    serve: impl FnOnce(TcpStream) -> F + Send + 'static,
) -> (Probe, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let server = tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        serve(stream).await;
    });
    let Outcome::Found(probe) = probe(address, link, monitor).await else { panic!("not tried") };
    server.abort();
    (probe, address)
}

async fn answered(monitor: &MonitorSpec, response: impl AsRef<[u8]> + Send + 'static) -> Probe {
    answered_by(&Link::default(), monitor, response).await
}

async fn answered_by(
    link: &Link,
    monitor: &MonitorSpec,
    response: impl AsRef<[u8]> + Send + 'static,
) -> Probe {
    let (probe, _) = probed_by(link, monitor, |mut stream| async move {
        let mut request = [0; 4_096];
        assert!(stream.read(&mut request).await.unwrap() > 0);
        // The probe may have seen enough before all is sent.
        let _cut_off = stream.write_all(response.as_ref()).await;
        let _cut_off = stream.shutdown().await;
        while stream.read(&mut request).await.is_ok_and(|count| count > 0) {}
    })
    .await;
    probe
}

#[tokio::test]
async fn tcp_probe_needs_a_connection_only() {
    let monitor = MonitorSpec::new(MonitorKind::Tcp);
    let (probe, _) = probed(&monitor, |stream| async move { drop(stream) }).await;
    assert!(probe.passed && probe.facts.starts_with("connected after "), "{}", probe.facts);
}

#[tokio::test]
async fn refusal_names_who_refused() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    drop(listener);
    let monitor = MonitorSpec::new(MonitorKind::Tcp);
    let Outcome::Found(probe) = probe(address, &Link::default(), &monitor).await else {
        panic!("not tried")
    };
    assert!(!probe.passed);
    assert_eq!(probe.facts, format!("connection refused by {address}"));
}

#[tokio::test]
async fn good_status_is_good() {
    let probe = answered(&http_monitor(5_000, None), "HTTP/1.1 204 No Content\r\n\r\n").await;
    assert!(probe.passed && probe.facts.starts_with("HTTP 204 after "), "{}", probe.facts);
}

#[tokio::test]
async fn bad_status_is_told_with_what_was_expected() {
    let probe = answered(&http_monitor(5_000, None), "HTTP/1.1 503 Busy\r\n\r\n").await;
    assert!(!probe.passed);
    assert!(probe.facts.starts_with("HTTP 503 after "), "{}", probe.facts);
    assert!(probe.facts.ends_with(" ms; expected 200-299, 304"), "{}", probe.facts);
}

#[tokio::test]
async fn interim_responses_are_passed_over() {
    let text = "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 200 OK\r\n\r\n";
    assert!(answered(&http_monitor(5_000, None), text).await.passed);
    let endless = "HTTP/1.1 100 Continue\r\n\r\n".repeat(100);
    assert!(!answered(&http_monitor(5_000, None), endless).await.passed);
}

#[tokio::test]
async fn an_answer_that_clients_would_not_get_is_a_fault_where_they_ask_too() {
    const CHUNKED: &str = "Transfer-Encoding: chunked\r\n";
    let link = |accepts_repeated_length| {
        let reading = Reading::AsTraffic { accepts_repeated_length };
        Link { reading, ..Link::default() }
    };
    let monitor = http_monitor(5_000, Some("ok"));
    let twice = format!("HTTP/1.1 200 OK\r\n{CHUNKED}{CHUNKED}\r\n2\r\nok\r\n0\r\n\r\n");
    let own_port = answered(&monitor, twice.clone()).await;
    assert!(own_port.passed, "nobody else is answered there: {}", own_port.facts);
    let repeated = answered_by(&link(true), &monitor, twice.clone()).await;
    assert!(repeated.passed, "{}", repeated.facts);
    for (response, rule) in [
        (twice, "Transfer-Encoding lists chunked more than once"),
        (
            "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nok".to_owned(),
            "multiple Content-Length headers",
        ),
        ("HTTP/1.1 200 OK\nContent-Length: 2\n\nok".to_owned(), "line ends in a bare LF"),
        (
            format!("HTTP/1.1 200 OK\r\n{CHUNKED}\r\n2\r\nnox"),
            "chunk size line or chunk data does not end in CRLF",
        ),
        ("220 mail.example ESMTP\r\n".to_owned(), "malformed request line or status line"),
    ] {
        let probe = answered_by(&link(false), &monitor, response).await;
        assert!(!probe.passed && probe.facts.ends_with(rule), "{}", probe.facts);
    }
    for good in [
        "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200\r\nContent-Length: 2\r\n\r\nok".to_owned(),
        "HTTP/1.2 200 OK\r\n\r\nok".to_owned(),
        format!("HTTP/1.1 200 OK\r\n{CHUNKED}\r\n2 ;a\r\nok\r\n0\r\n\r\n"),
    ] {
        let probe = answered_by(&link(false), &monitor, good).await;
        assert!(probe.passed, "{}", probe.facts);
    }
}

#[tokio::test]
async fn body_is_searched_however_it_is_framed() {
    let monitor = http_monitor(5_000, Some("all is well"));
    for good in [
        "HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\nall is well!",
        "HTTP/1.1 200 OK\r\n\r\nyes, all is well",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n6\r\nall is\r\n5\r\n well\r\n0\r\n\r\n",
    ] {
        let probe = answered(&monitor, good).await;
        assert!(probe.passed, "{}", probe.facts);
    }
    for bad in [
        "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nbad, all is well",
        "HTTP/1.1 200 OK\r\n\r\nnothing is well",
    ] {
        let probe = answered(&monitor, bad).await;
        assert!(probe.facts.contains("body does not contain \"all is well\""), "{}", probe.facts);
    }
}

#[tokio::test]
async fn text_beyond_64_kib_does_not_count() {
    for (padding, passes) in [(BODY_MAX_BYTES - 2, true), (BODY_MAX_BYTES - 1, false)] {
        let body = format!("HTTP/1.1 200 OK\r\n\r\n{}ok", "x".repeat(padding));
        let probe = answered(&http_monitor(5_000, Some("ok")), body).await;
        assert_eq!(probe.passed, passes, "{}", probe.facts);
    }
}

#[tokio::test]
async fn endless_header_is_a_fault() {
    let text = format!("HTTP/1.1 200 OK\r\nx: {}", "y".repeat(2 * HEAD_MAX_BYTES));
    let probe = answered(&http_monitor(5_000, None), text).await;
    assert!(probe.facts.contains("headers exceed"), "{}", probe.facts);
}

#[tokio::test]
async fn other_protocols_are_told_apart_from_silence() {
    let monitor = http_monitor(5_000, None);
    let other = answered(&monitor, "SSH-2.0-OpenSSH_9.2\r\n").await;
    assert!(other.facts.contains("invalid HTTP/1.1 response from"), "{}", other.facts);
    let nothing = answered(&monitor, "").await;
    assert!(nothing.facts.ends_with("closed the connection without a response"));
    let half = answered(&monitor, "HTTP/1.1 200 OK\r\n").await;
    assert!(half.facts.ends_with("closed the connection before the response header was complete"));
    let monitor = http_monitor(5_000, Some("ok"));
    let short = answered(&monitor, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nabc").await;
    assert!(short.facts.ends_with("before the response was complete"), "{}", short.facts);
}

#[tokio::test]
async fn silence_ends_at_the_timeout() {
    let (probe, address) = probed(&http_monitor(50, None), |stream| async move {
        std::future::pending::<()>().await;
        drop(stream);
    })
    .await;
    assert!(!probe.passed);
    assert_eq!(probe.facts, format!("no complete response from {address} within 50 ms"));
    assert!(probe.took_us >= 50_000);
}

#[tokio::test]
async fn reset_is_told() {
    let (probe, _) = probed(&http_monitor(5_000, None), |mut stream| async move {
        let mut first = [0; 1];
        // Closing with unread bytes resets the connection.
        stream.read_exact(&mut first).await.unwrap();
    })
    .await;
    assert!(probe.facts.starts_with("connection reset by "), "{}", probe.facts);
}

#[test]
fn want_of_descriptors_is_not_the_members_fault() {
    assert!(is_shortage(&io::Error::from_raw_os_error(24), ([127, 0, 0, 1], 80).into()));
    assert!(!is_shortage(&io::ErrorKind::ConnectionRefused.into(), ([127, 0, 0, 1], 80).into()));
}

#[tokio::test]
async fn member_that_wants_a_header_first_gets_one_of_the_check_itself() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    for version in [ProxyProtocolVersion::V1, ProxyProtocolVersion::V2] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let answer = async {
            let (mut stream, own) = listener.accept().await.unwrap();
            let expected = match version {
                ProxyProtocolVersion::V1 => {
                    let (from, to) = (own.port(), address.port());
                    format!("PROXY TCP4 127.0.0.1 127.0.0.1 {from} {to}\r\n").into_bytes()
                }
                ProxyProtocolVersion::V2 => version.local_header().to_vec(),
            };
            let mut header = vec![0; expected.len()];
            stream.read_exact(&mut header).await.unwrap();
            assert_eq!(header, expected);
            let mut request = [0; 4];
            stream.read_exact(&mut request).await.unwrap();
            assert_eq!(&request, b"GET ");
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await.unwrap();
            stream
        };
        let monitor = MonitorSpec::new(MonitorKind::Http);
        let link = Link { proxy_protocol: Some(version), ..Link::default() };
        let (outcome, _stream) = tokio::join!(probe(address, &link, &monitor), answer);
        let Outcome::Found(probe) = outcome else { panic!("not tried") };
        assert!(probe.passed, "{}", probe.facts);
    }
}

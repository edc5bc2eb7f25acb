//! The phases of the filter interface, with test filters between real sockets.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ballast_filters::{Buffered, Environment, Filter, Flow, Overflow, RunsFor, Upstream};
use ballast_http::{BodyError, BodyEvent, BodySource, HeadersRef, RequestHead};
use ballast_model::{FilterName, MemberSpec};
use ballast_telemetry::VirtualServerCounters;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::codec::http1::{Connection, parse_request};
use crate::exchange::{Received, accept};
use crate::server::http1::tests::session_with;

#[derive(Debug)]
enum Probe {
    /// Uppercases both bodies, and counts the bytes that it has seen.
    Shout(Arc<AtomicUsize>),
    /// Buffers up to 8 bytes of the request, and rejects `evil`.
    Inspect(Overflow),
    /// Responds with the response to a subrequest.
    Fetch,
    /// Declares a longer response body than it has.
    Truncate,
    BadTarget,
    Close,
}

struct Uppercase(Body, Arc<AtomicUsize>);

impl BodySource for Uppercase {
    fn poll_event(
        &mut self,
        cx: &mut std::task::Context<'_>,
    ) -> Poll<Result<BodyEvent, BodyError>> {
        self.0.poll_event(cx).map_ok(|event| match event {
            BodyEvent::Data(data) => {
                self.1.fetch_add(data.len(), Ordering::SeqCst);
                BodyEvent::Data(data.to_ascii_uppercase().into())
            }
            event => event,
        })
    }
}

impl Filter for Probe {
    type Settings = ();
    type State = ();
    const RUNS_FOR: RunsFor = RunsFor::All;

    fn new((): &(), _environment: &Environment<'_>) -> Result<Self, String> {
        Err("not registered".to_owned())
    }

    fn depends_on(&self, (): &(), _: &RequestHead, _: &mut ballast_filters::Dependencies) {}

    async fn request_head(
        &self,
        (): &mut (),
        cx: &Context<'_>,
        head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        match self {
            Self::Fetch => {
                let head = RequestHead::new(ballast_http::Method::POST, "sub", "/sub");
                let request = ballast_http::Request { head, body: "ping".into() };
                return Ok(Flow::Respond(cx.fetch(Upstream::Same, request, 20_000).await.unwrap()));
            }
            Self::BadTarget => head.target = b"/ HTTP/1.1\r\nX: y".to_vec(),
            Self::Close => return Ok(Flow::Close),
            _ => {}
        }
        Ok(Flow::Continue)
    }

    async fn request_body(
        &self,
        (): &mut (),
        cx: &Context<'_>,
        request: &mut ballast_http::Request,
    ) -> Result<Flow, Rejection> {
        match self {
            Self::Shout(seen) => {
                request.body = Body::new(Uppercase(request.body.take(), Arc::clone(seen)), None);
            }
            Self::Inspect(overflow) => {
                let buffered = cx.buffer(&mut request.body, 8, *overflow).await?;
                if buffered == Buffered::Whole("evil".into()) {
                    return Err(Rejection::new(403, FailureReason::PolicyDenied));
                }
            }
            _ => {}
        }
        Ok(Flow::Continue)
    }

    async fn response_body(
        &self,
        (): &mut (),
        _cx: &Context<'_>,
        response: &mut Response,
    ) -> Result<Flow, Rejection> {
        let length = response.body.length();
        match self {
            Self::Shout(seen) => {
                response.body =
                    Body::new(Uppercase(response.body.take(), Arc::clone(seen)), length);
            }
            Self::Truncate => {
                response.body =
                    Body::new(Uppercase(response.body.take(), Arc::default()), Some(99));
            }
            _ => {}
        }
        Ok(Flow::Continue)
    }
}

/// Runs one exchange with `filter`. `client` and `member` play the two peers.
async fn run(
    filter: &Probe,
    head: &str,
    client: impl AsyncFnOnce(&mut DuplexStream),
    member: impl AsyncFnOnce(TcpListener),
) -> (Ending, Record) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let members = vec![MemberSpec::new(listener.local_addr().unwrap())];
    let session = session_with(VirtualServerCounters::new("a", 1).shard(0), members);
    let (ours, mut theirs) = duplex(1_024);
    let (mut connection, mut record) =
        (Connection::new(ours, &session.worker.buffers), Record::default());
    let (input, mut fields) = (&mut connection.peer.input, Vec::new());
    input.push(head.as_bytes());
    let (mut length, count) = (head.len(), head.lines().count() - 2);
    let parsed = &parse_request(input, &mut length, count, &session.server, &mut fields).unwrap();
    let (raw, server) = (head.as_bytes(), &*session.server);
    let headers = HeadersRef { bytes: raw, fields: &fields };
    let mut request = accept(&session, &mut record, Received { parsed, headers }).unwrap();
    let inbound = Inbound {
        server,
        listener: server,
        client: &session.facts,
        source: session.peer.ip(),
        raw,
        head: parsed,
        fields: &fields,
    };
    request.filters = Some(Box::new(PendingFilters {
        chain: Chain::of(FilterName::Cors, filter),
        sets: Vec::new(),
        client: inbound.for_filters(RequestHead::default(), session.peer, session.local),
        destination: Destination::Pool("p".into()),
    }));
    connection.begin_request(length, parsed.body, false);
    let exchange = async {
        let ending = Exchange::new(&session, &mut connection, &mut record).run(&mut request).await;
        drop(connection);
        ending
    };
    let all = async { tokio::join!(exchange, client(&mut theirs), member(listener)).0 };
    (tokio::time::timeout(std::time::Duration::from_secs(60), all).await.unwrap(), record)
}

/// Reads until the input ends in `end`.
async fn read_until(stream: &mut (impl AsyncReadExt + Unpin), end: &str) -> String {
    let mut text = Vec::new();
    while !text.ends_with(end.as_bytes()) {
        text.push(stream.read_u8().await.unwrap_or_else(|_| panic!("{}", text.escape_ascii())));
    }
    String::from_utf8(text).unwrap()
}

/// Reads a request up to `end`, and responds with `hello`.
async fn serve(listener: TcpListener, end: &str) -> String {
    let mut stream = listener.accept().await.unwrap().0;
    let request = read_until(&mut stream, end).await;
    stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello").await.unwrap();
    request
}

const GET: &str = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
const CHUNKED: &str =
    "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nExpect: 100-continue\r\n\r\n";

#[tokio::test]
async fn both_bodies_are_transformed_and_framed_by_their_new_length() {
    let (ending, _) = run(
        &Probe::Shout(Arc::default()),
        "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\n",
        async |client| {
            client.write_all(b"abc").await.unwrap();
            assert!(read_until(client, "HELLO").await.contains("Content-Length: 5"));
        },
        async |member| {
            let request = serve(member, "3\r\nABC\r\n0\r\n\r\n").await;
            assert!(
                request.contains("Transfer-Encoding: chunked")
                    && !request.contains("Content-Length")
            );
        },
    )
    .await;
    assert!(matches!(ending, Ending::KeepAlive));
}

#[tokio::test]
async fn a_slow_client_slows_the_filter_down() {
    const BYTES: usize = 4 * 1024 * 1024;
    let seen = Arc::<AtomicUsize>::default();
    let client = async |client: &mut DuplexStream| {
        read_until(client, "\r\n\r\n").await;
        let mut part = [0; 1_024];
        for read_bytes in (0..BYTES).step_by(part.len()) {
            client.read_exact(&mut part).await.unwrap();
            assert_eq!(part, [b'X'; 1_024]);
            assert!(seen.load(Ordering::SeqCst) < read_bytes + 64 * 1024);
        }
    };
    let member = async |listener: TcpListener| {
        let mut stream: TcpStream = listener.accept().await.unwrap().0;
        read_until(&mut stream, "\r\n\r\n").await;
        let response =
            format!("HTTP/1.1 200 OK\r\nContent-Length: {BYTES}\r\n\r\n{}", "x".repeat(BYTES));
        stream.write_all(response.as_bytes()).await.unwrap();
    };
    run(&Probe::Shout(Arc::clone(&seen)), GET, client, member).await;
}

/// Waits for `100 Continue`, sends `body` in one chunk, and expects `status`.
async fn upload(client: &mut DuplexStream, body: &str, status: u16) {
    read_until(client, "100 Continue\r\n\r\n").await;
    client.write_all(format!("{:x}\r\n{body}\r\n0\r\n\r\n", body.len()).as_bytes()).await.unwrap();
    assert!(read_until(client, "\r\n").await.starts_with(&format!("HTTP/1.1 {status} ")));
}

#[tokio::test]
async fn a_filter_sees_the_whole_request_body_before_the_member_gets_anything() {
    let filter = Probe::Inspect(Overflow::Reject(413));
    let member = async |member| {
        let request = serve(member, "good").await;
        assert!(request.contains("Content-Length: 4") && !request.contains("Expect"), "{request}");
    };
    run(&filter, CHUNKED, async |client| upload(client, "good", 200).await, member).await;
    for (body, status) in [("evil", 403), ("nine byte", 413)] {
        let client = async |client: &mut _| upload(client, body, status).await;
        let (_, record) = run(&filter, CHUNKED, client, async |_| {}).await;
        assert_eq!(record.attempt_count, 0);
    }
}

#[tokio::test]
async fn a_body_above_the_limit_can_be_streamed_instead() {
    let member = async |member| drop(serve(member, "9\r\nnine byte\r\n0\r\n\r\n").await);
    let client = async |client: &mut _| upload(client, "nine byte", 200).await;
    run(&Probe::Inspect(Overflow::Stream), CHUNKED, client, member).await;
}

#[tokio::test]
async fn a_filter_can_respond_with_the_response_to_a_subrequest() {
    let member = async |member| {
        let expected = "POST /sub HTTP/1.1\r\nHost: sub\r\nContent-Length: 4\r\n\r\nping";
        assert_eq!(serve(member, "ping").await, expected);
    };
    let client = async |client: &mut _| drop(read_until(client, "\r\n\r\nhello").await);
    let (_, record) = run(&Probe::Fetch, GET, client, member).await;
    assert_eq!((record.status, record.attempt_count), (200, 0));
}

#[tokio::test]
async fn an_invalid_result_of_a_filter_fails_the_request() {
    let client = async |client: &mut _| drop(read_until(client, "filter_failed\n").await);
    assert_eq!(run(&Probe::BadTarget, GET, client, async |_| {}).await.1.status, 500);
    let member = async |member| drop(serve(member, "\r\n\r\n").await);
    assert_eq!(run(&Probe::Truncate, GET, client, member).await.1.status, 502);
}

#[tokio::test]
async fn a_filter_can_close_without_a_response() {
    let client = async |client: &mut DuplexStream| assert!(client.read_u8().await.is_err());
    assert!(matches!(run(&Probe::Close, GET, client, async |_| {}).await.0, Ending::Abort));
}

//! Visits to a site as browsers make them: a new TLS connection, and then requests with cookies for files of many sizes.
//!
//! Invariant: every visit runs to its end, so each proxy gets the same mix of handshakes and sizes, however fast it is.

use std::cell::Cell;
use std::fmt::Write;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ballast_test_support::http3::Connector;
use clap::{Args, ValueEnum};
use futures_util::future::try_join_all;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::{Outcome, Target, ask, tls};

pub(crate) const HOST_COUNT: usize = 200;
/// The files of a page: the name, the size in bytes, and how many of 20 requests are for it.
pub(crate) const FILES: [(&str, usize, usize); 5] = [
    ("cart.json", 600, 8),
    ("icon.svg", 4_000, 6),
    ("style.css", 15_000, 4),
    ("photo.webp", 45_000, 1),
    ("bundle.js", 120_000, 1),
];
const VISIT_REQUEST_COUNT: usize = 100;
/// The requests in flight, in all, and on one HTTP/2 or HTTP/3 connection.
const IN_FLIGHT_COUNT: usize = 32;
const STREAM_COUNT: usize = 8;
/// Chromium's flow control windows, in bytes.
const STREAM_WINDOW: u32 = 6 << 20;
const CONNECTION_WINDOW: u32 = 15 << 20;

pub(crate) const HEADERS: [(&str, &str); 11] = [
    ("sec-ch-ua-platform", "\"Windows\""),
    (
        "user-agent",
        "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36",
    ),
    ("sec-ch-ua", "\"Chromium\";v=\"140\", \"Not=A?Brand\";v=\"24\", \"Google Chrome\";v=\"140\""),
    ("sec-ch-ua-mobile", "?0"),
    ("accept", "image/avif,image/webp,image/apng,image/svg+xml,image/*,*/*;q=0.8"),
    ("sec-fetch-site", "same-origin"),
    ("sec-fetch-mode", "no-cors"),
    ("sec-fetch-dest", "image"),
    ("accept-encoding", "gzip, deflate, br, zstd"),
    ("accept-language", "en-US,en;q=0.9,de;q=0.8"),
    ("priority", "u=1, i"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Protocol {
    Http1,
    Http2,
    Http3,
}

/// What to send.
#[derive(Debug, Args)]
pub(crate) struct Options {
    #[command(flatten)]
    target: Target,
    #[arg(long, ignore_case = true)]
    protocol: Protocol,
    /// For how long new visits begin. With 0, there is one visit, with one request at a time.
    #[arg(long)]
    seconds: u64,
}

pub(crate) fn host(number: usize) -> String {
    format!("shop-{}.bench.test", number % HOST_COUNT)
}

/// Fails at the first response with a wrong status or length.
pub(super) async fn run(options: &Options) -> Result<Outcome> {
    let Options { target: Target { address, ca }, protocol, seconds } = options;
    let ca = ca.as_ref().context("visits need --ca")?;
    let quic = Connector::new(*address, "", &std::fs::read_to_string(ca)?, false)?;
    let mut config = Arc::unwrap_or_clone(tls::client(ca, false)?);
    let (alpn, stream_count) =
        if *protocol == Protocol::Http1 { ("http/1.1", 1) } else { ("h2", STREAM_COUNT) };
    let (stream_count, in_flight_count) =
        if *seconds == 0 { (1, 1) } else { (stream_count, IN_FLIGHT_COUNT) };
    config.alpn_protocols = vec![alpn.into()];
    let tls = TlsConnector::from(Arc::new(config));
    let connect = async |visit: &Visit| {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        anyhow::Ok(tls.connect(visit.host.clone().try_into()?, stream).await?)
    };
    let (began, visit_count) = (Instant::now(), Cell::new(0));
    let browse = async |_| {
        while visit_count.get() == 0 || began.elapsed() < Duration::from_secs(*seconds) {
            let visit = Visit::new(visit_count.replace(visit_count.get() + 1));
            match protocol {
                Protocol::Http1 => visit.over_http1(connect(&visit).await?).await?,
                Protocol::Http2 => visit.over_http2(connect(&visit).await?, stream_count).await?,
                Protocol::Http3 => visit.over_http3(quic.clone(), stream_count).await?,
            }
        }
        anyhow::Ok(())
    };
    try_join_all((0..in_flight_count / stream_count).map(browse)).await?;
    let requests = (visit_count.get() * VISIT_REQUEST_COUNT) as u64;
    Ok(Outcome { requests, duration_s: began.elapsed().as_secs_f64(), ..Outcome::default() })
}

struct Visit {
    host: String,
    referer: String,
    cookies: String,
    sent_count: Cell<usize>,
}

impl Visit {
    fn new(number: usize) -> Self {
        let (host, id) =
            (host(number * 37), (number as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        Self {
            referer: format!("https://{host}/products/{number}?utm_source=newsletter"),
            cookies: format!(
                "_ga=GA1.1.{id}; _ga_7QX2=GS2.1.s{id}$o12$g1$j60$l0$h0; consent=necessary%2Cstatistics; \
                 session={id:016x}{id:016X}{id:016x}{id:016X}; csrftoken={id:016X}{id:016x}"
            ),
            host,
            sent_count: Cell::new(0),
        }
    }

    /// The target of the next request, and the size of its response.
    fn next(&self) -> Option<(String, usize)> {
        let number = self.sent_count.replace(self.sent_count.get() + 1);
        let mut page = FILES.iter().flat_map(|it| std::iter::repeat_n(it, it.2));
        // A step that shares no factor with 20 mixes the sizes.
        let (name, bytes, _) =
            page.nth(number * 7 % 20).filter(|_| number < VISIT_REQUEST_COUNT)?;
        Some((format!("/assets/{name}?v={number:08x}"), *bytes))
    }

    /// Over HTTP/2 and HTTP/3, browsers send each cookie as a separate field.
    fn headers(&self, protocol: Protocol) -> impl Iterator<Item = (&str, &str)> {
        let cookies =
            self.cookies.splitn(if protocol == Protocol::Http1 { 1 } else { usize::MAX }, "; ");
        HEADERS
            .into_iter()
            .chain([("referer", self.referer.as_str())])
            .chain(cookies.map(|it| ("cookie", it)))
    }

    async fn over_http1(&self, mut stream: TlsStream<TcpStream>) -> Result<()> {
        let (mut headers, mut response) =
            (format!("Host: {}\r\nConnection: keep-alive\r\n", self.host), Vec::new());
        for (name, value) in self.headers(Protocol::Http1) {
            write!(headers, "{name}: {value}\r\n")?;
        }
        while let Some((target, bytes)) = self.next() {
            let status = ask(
                &mut stream,
                format!("GET {target} HTTP/1.1\r\n{headers}\r\n").as_bytes(),
                &mut response,
            )
            .await?;
            response.truncate(response.len().saturating_sub(bytes));
            check(&target, status, response.ends_with(b"\r\n\r\n"))?;
        }
        Ok(())
    }

    async fn over_http2(&self, stream: TlsStream<TcpStream>, stream_count: usize) -> Result<()> {
        let mut builder = h2::client::Builder::new();
        builder
            .initial_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW);
        let (client, connection) = builder.handshake::<_, &[u8]>(stream).await?;
        tokio::spawn(connection);
        let template = self
            .headers(Protocol::Http2)
            .fold(http::Request::builder(), |it, (name, value)| it.header(name, value))
            .body(())?;
        let fetch = async |_| {
            while let Some((target, bytes)) = self.next() {
                let mut request = template.clone();
                *request.uri_mut() = format!("https://{}{target}", self.host).parse()?;
                let mut response =
                    client.clone().ready().await?.send_request(request, true)?.0.await?;
                let mut received = 0;
                // A visit is smaller than the windows, so they need no update.
                while let Some(data) = response.body_mut().data().await {
                    received += data?.len();
                }
                check(&target, response.status().as_u16(), received == bytes)?;
            }
            Ok(())
        };
        try_join_all((0..stream_count).map(fetch)).await.map(drop)
    }

    async fn over_http3(&self, mut connector: Connector, stream_count: usize) -> Result<()> {
        connector.name.clone_from(&self.host);
        let (client, headers) =
            (connector.connect().await?, self.headers(Protocol::Http3).collect::<Vec<_>>());
        let fetch = async |_| {
            while let Some((target, bytes)) = self.next() {
                let response = client.send(&client.head("GET", &target, &headers)).await?;
                check(&target, response.status, response.body.len() == bytes)?;
            }
            Ok(())
        };
        try_join_all((0..stream_count).map(fetch)).await.map(drop)
    }
}

fn check(target: &str, status: u16, has_length: bool) -> Result<()> {
    ensure!(status == 200, "{target} got status {status}");
    ensure!(has_length, "{target} got a body of the wrong length");
    Ok(())
}

//! The members: an application that records its requests, and an authentication service.
//!
//! Invariant: the application is honest with caches. A page depends on a header that the client chose only if the
//! response says so, or if Ballast has told the application that it checked that header.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Write;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use anyhow::Result;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;

use crate::scenario::USERS;

pub(crate) const MODIFIED: &str = "Mon, 01 Jan 2024 00:00:00 GMT";
/// The request header with which a client numbers its requests.
pub(crate) const CASE: &str = "x-case";

/// The request header that asks for a body of several slices.
pub(crate) const LARGE: &str = "x-large";

/// A request as a member got it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Received {
    pub(crate) pool: &'static str,
    pub(crate) method: String,
    pub(crate) target: String,
    /// The values of a repeated header are joined.
    pub(crate) headers: BTreeMap<String, String>,
    pub(crate) body: Bytes,
}

type Response = hyper::Response<Full<Bytes>>;

/// One member for each pool. They stop with the runtime.
pub(crate) struct Members {
    pub(crate) addresses: Vec<(&'static str, SocketAddr)>,
    received: Arc<Mutex<Vec<Received>>>,
}

impl Members {
    pub(crate) async fn start() -> Result<Self> {
        let mut members = Self { addresses: Vec::new(), received: Arc::default() };
        for pool in ["a", "b", "auth", "mirror"] {
            let (listener, received) =
                (TcpListener::bind("127.0.0.1:0").await?, Arc::clone(&members.received));
            members.addresses.push((pool, listener.local_addr()?));
            tokio::spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    let received = Arc::clone(&received);
                    let service =
                        service_fn(move |request| serve(pool, request, Arc::clone(&received)));
                    tokio::spawn(
                        hyper::server::conn::http1::Builder::new()
                            .serve_connection(TokioIo::new(stream), service),
                    );
                }
            });
        }
        Ok(members)
    }

    /// Takes the requests that were recorded, and returns those that the client numbered `case`.
    pub(crate) fn take(&self, case: &str) -> Vec<Received> {
        let mut received =
            std::mem::take(&mut *self.received.lock().expect("no member has panicked"));
        received.retain(|request| request.header(CASE) == case);
        received
    }
}

async fn serve(
    pool: &'static str,
    request: hyper::Request<Incoming>,
    received: Arc<Mutex<Vec<Received>>>,
) -> Result<Response, Infallible> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.map(http_body_util::Collected::to_bytes).unwrap_or_default();
    let (method, target) = (head.method.to_string(), head.uri.to_string());
    let request =
        Received { pool, method, target, headers: crate::client::joined(&head.headers), body };
    let response = if pool == "auth" { authenticate(&request) } else { application(&request) };
    // Copies arrive at any time.
    if pool != "mirror" {
        received.lock().expect("no member has panicked").push(request);
    }
    Ok(response)
}

impl Received {
    fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    fn cookie(&self, name: &str) -> &str {
        let mut pairs = self.header("cookie").split("; ").filter_map(|pair| pair.split_once('='));
        pairs.find(|(other, _)| *other == name).map_or("", |(_, value)| value)
    }
}

fn response(status: u16, headers: &[(&str, &str)], body: Vec<u8>) -> Response {
    let headers = headers.iter().filter(|(_, value)| !value.is_empty());
    let builder = headers.fold(hyper::Response::builder().status(status), |it, (name, value)| {
        it.header(*name, *value)
    });
    builder.body(body.into()).expect("valid headers")
}

/// Admits a script's request by its token, and all others by their session cookie.
fn authenticate(request: &Received) -> Response {
    let user = match request.target.as_str() {
        "/token" => request.header("x-token").trim_start_matches("token-"),
        _ => request.cookie("session"),
    };
    match USERS.contains(&user) {
        true => response(
            200,
            &[("X-User", user), ("X-Role", "staff"), ("X-Checked", "session")],
            Vec::new(),
        ),
        false => response(401, &[("WWW-Authenticate", "Session")], b"sign in".into()),
    }
}

/// The last segment of the path decides how the response may be cached, and what it depends on.
fn application(request: &Received) -> Response {
    let path = request.target.split('?').next().unwrap_or_default();
    let kind = path.rsplit('/').next().unwrap_or_default();
    let (status, control) = match kind {
        "public" => (200, "public, max-age=600"),
        "private" => (200, "private, max-age=600"),
        "plain" => (200, ""),
        "missing" => (404, "max-age=600"),
        "moved" => (302, "max-age=600"),
        "error" => (500, ""),
        _ => (200, "max-age=600"),
    };
    let mut facts =
        vec![request.pool, request.header("host"), &request.target, request.header("x-tag")];
    if kind != "public" {
        facts.extend(["x-user", "x-role", "authorization"].map(|name| request.header(name)));
        facts.push(match request.header("x-checked") {
            "1" => request.header("x-token"),
            "jwt" => request.cookie("jwt"),
            "session" => request.cookie("session"),
            _ => "",
        });
    }
    match kind {
        "plain" | "private" => facts.push(request.cookie("session")),
        "vary" => facts.push(request.header("x-lang")),
        _ => {}
    }
    let is_large = request.headers.contains_key(LARGE);
    let mut body =
        format!("<p>{facts:?}</p>{}", "<p>the old text</p>".repeat(if is_large { 150 } else { 8 }))
            .into_bytes();
    let is_zipped = kind == "zipped" && request.header("accept-encoding").contains("gzip");
    if is_zipped {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        body = encoder.write_all(&body).and_then(|()| encoder.finish()).expect("memory");
    }
    let mut hasher = DefaultHasher::new();
    body.hash(&mut hasher);
    let (tag, location) =
        (format!("\"{:x}\"", hasher.finish()), format!("http://{}/next", request.header("host")));
    let mut headers = vec![
        ("X-Pool", request.pool),
        // Tests read it where a filter has replaced `ETag`.
        ("X-Original-Tag", &tag),
        ("ETag", &tag),
        ("Accept-Ranges", if is_large { "bytes" } else { "" }),
        ("Last-Modified", MODIFIED),
        ("Cache-Control", control),
        ("Location", if status == 302 { &location } else { "" }),
        (
            "Vary",
            if kind == "vary" {
                "X-Lang"
            } else if kind == "zipped" {
                "Accept-Encoding"
            } else {
                ""
            },
        ),
    ];
    let is_read = status == 200 && ["GET", "HEAD"].contains(&request.method.as_str());
    let is_current = match request.header("if-none-match") {
        "" => request.header("if-modified-since") == MODIFIED,
        tags => tags.contains(&tag),
    };
    if is_read && is_current {
        return response(304, &headers, Vec::new());
    }
    headers.extend([
        ("Content-Type", "text/html"),
        ("Content-Encoding", if is_zipped { "gzip" } else { "" }),
    ]);
    let bounds = request.header("range").strip_prefix("bytes=").and_then(|it| it.split_once('-'));
    let bounds =
        bounds.and_then(|(first, last)| first.parse::<usize>().ok().zip(last.parse().ok()));
    let is_same = ["", &tag, MODIFIED].contains(&request.header("if-range"));
    if is_read
        && is_same
        && let Some((first, last)) = bounds
        && let Some(part) = body.get(first..=last)
    {
        let range = format!("bytes {first}-{last}/{}", body.len());
        headers.push(("Content-Range", &range));
        return response(206, &headers, part.to_vec());
    }
    response(status, &headers, body)
}

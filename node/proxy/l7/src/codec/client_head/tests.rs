use http::{HeaderMap, Request};

use super::*;
use crate::codec::http2::body::{Sender, decode_trailers};

/// The regular fields as text, and the head.
fn written(
    request: http::request::Builder,
    is_end: bool,
) -> Result<(String, ClientHead), Malformed> {
    let (parts, ()) = request.body(()).unwrap().into_parts();
    let head = ClientHead::decode(&parts, is_end, false, Headers::new(), || [7; 16])?;
    Ok((String::from_utf8(head.fields.lines().to_vec()).unwrap(), head))
}

#[test]
fn a_head_holds_what_the_request_said_and_one_length() {
    let request = Request::builder().uri("https://a.test/x?y").header("x-a", "b c");
    let (text, head) = written(request, true).unwrap();
    assert_eq!(text, ":method: GET\r\n:path: /x?y\r\nhost: a.test\r\nx-a: b c\r\n");
    assert_eq!((head.headers().fields.len(), head.body), (2, BodyLength::None));
    assert_eq!(head.size_bytes(), "GET /x?y HTTP/1.1\r\nhost: a.test\r\nx-a: b c\r\n\r\n".len());
    let request = Request::post("https://a.test/").header("content-length", "12");
    assert_eq!(written(request, false).unwrap().1.body, BodyLength::Exact(12));
    assert_eq!(
        written(Request::post("https://a.test/"), false).unwrap().1.body,
        BodyLength::Chunked
    );
}

#[test]
fn cookies_become_one_field() {
    let request = Request::get("http://a/").header("cookie", "a=1").header("cookie", "b=2; c=3");
    let (text, head) = written(request, true).unwrap();
    assert!(text.contains("\r\ncookie: a=1; b=2; c=3\r\n"), "{text}");
    assert_eq!(head.headers().fields.len(), 2);
}

#[test]
fn what_says_two_things_or_none_is_malformed() {
    let base = || Request::get("http://a/");
    for request in [
        base().header("host", "b"),
        base().header("host", "a").header("host", "a"),
        base().header("connection", "close"),
        base().header("keep-alive", "1"),
        base().header("proxy-connection", "close"),
        base().header("transfer-encoding", "chunked"),
        base().header("upgrade", "websocket"),
        base().header("te", "gzip"),
        base().header("te", "trailers, gzip"),
        base().header("content-length", "+1"),
        base().header("content-length", "1, 1"),
        base().header("content-length", "1").header("content-length", "1"),
        base().header("x-a", " b"),
        base().header("x-a", "b\t"),
        Request::get("ftp://a/"),
        Request::get("/without-a-host"),
        Request::get("http://a").method("OPTIONS").uri("a"),
    ] {
        let request = request.body(()).unwrap();
        let text = format!("{request:?}");
        let (parts, ()) = request.into_parts();
        let refused = ClientHead::decode(&parts, true, false, Headers::new(), || [0; 16]);
        assert!(refused.is_err(), "{text}");
    }
    assert!(written(base().header("host", "A"), true).is_ok(), "hosts are alike in any case");
    let is_taken =
        |uri: &str, host: &str| written(Request::get(uri).header("host", host), true).is_ok();
    assert!(is_taken("https://a/", "a:443") && is_taken("http://a:80/", "a"));
    assert!(!is_taken("http://a/", "a:443") && !is_taken("https://a:8443/", "a"));
}

#[test]
fn a_connect_with_a_protocol_becomes_an_upgrade() {
    let protocol = Protocol::from_static("websocket");
    let request = || Request::connect("http://a/chat").extension(protocol.clone());
    let (text, head) = written(request().header("sec-websocket-version", "13"), false).unwrap();
    assert!(text.starts_with(":method: GET\r\n:path: /chat\r\nhost: a\r\n"), "{text}");
    assert!(text.contains("\r\nupgrade: websocket\r\n"), "{text}");
    assert!(text.contains("\r\nsec-websocket-key: BwcHBwcHBwcHBwcHBwcHBw==\r\n"), "{text}");
    assert_eq!(head.body, BodyLength::UntilClose);
    assert_eq!(head.accept, Some(accept_of(b"BwcHBwcHBwcHBwcHBwcHBw==")));
    assert!(written(request().header("sec-websocket-key", "x"), false).is_err());
    assert!(written(request().header("content-length", "0"), false).is_err());
}

#[test]
fn the_accept_value_is_that_of_the_rfc() {
    // RFC 6455 §1.3.
    assert_eq!(&accept_of(b"dGhlIHNhbXBsZSBub25jZQ=="), b"s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
}

#[test]
fn trailers_that_frame_a_message_are_malformed() {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", HeaderValue::from_static("0"));
    assert_eq!(decode_trailers(&trailers, Sender::Client).unwrap().lines(), b"grpc-status: 0\r\n");
    for name in ["content-length", "host", "te", "trailer", "transfer-encoding", "upgrade"] {
        let mut trailers = HeaderMap::new();
        trailers.insert(name, HeaderValue::from_static("1"));
        assert!(decode_trailers(&trailers, Sender::Client).is_err(), "{name}");
    }
}

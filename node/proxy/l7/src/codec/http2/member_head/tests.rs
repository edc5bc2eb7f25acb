use ballast_http::RequestHead;
use http::header::{CONNECTION, HOST};

use super::*;

fn head(method: Method, target: &str, fields: &[(&str, &str)]) -> RequestHead {
    RequestHead { method, target: target.into(), headers: fields.iter().copied().collect() }
}

fn outgoing(head: &RequestHead, body: BodyLength) -> OutgoingRequest<'_> {
    OutgoingRequest { head, body, upgrade: None, takes_trailers: false }
}

fn encode(head: &RequestHead, body: BodyLength) -> Result<Request<()>, Unsendable> {
    encode_request(&outgoing(head, body), true, false).map(|(request, _)| request)
}

#[test]
fn a_request_head_becomes_pseudo_fields_and_fields() {
    let fields =
        [("Host", "a.test:8443"), ("X-Odd", "\u{e4}"), ("Cookie", "a=1"), ("Cookie", "b=2")];
    let head = head(Method::POST, "/a?b", &fields);
    let outgoing =
        OutgoingRequest { takes_trailers: true, ..outgoing(&head, BodyLength::Exact(3)) };
    let (request, _) = encode_request(&outgoing, true, false).unwrap();
    assert_eq!(request.method(), Method::POST);
    assert_eq!(request.uri(), "https://a.test:8443/a?b");
    assert_eq!(request.headers()[TE], "trailers");
    assert_eq!(request.headers()[CONTENT_LENGTH], "3");
    assert_eq!(request.headers().get_all("cookie").iter().count(), 2);
    assert!(!request.headers().contains_key(CONNECTION) && !request.headers().contains_key(HOST));
}

#[test]
fn a_streamed_body_has_no_framing_field() {
    let request = encode(&head(Method::PUT, "/", &[("Host", "a")]), BodyLength::Chunked).unwrap();
    assert!(request.headers().is_empty());
}

#[test]
fn asterisk_form_target_is_encoded() {
    let request = encode(&head(Method::OPTIONS, "*", &[("Host", "a")]), BodyLength::None).unwrap();
    assert_eq!(request.uri().path(), "*");
}

#[test]
fn invalid_target_or_host_is_rejected() {
    let fault = |target, fields: &[_]| {
        encode(&head(Method::GET, target, fields), BodyLength::None).unwrap_err().0
    };
    assert_eq!(fault("/<a>", &[("Host", "a")]), "invalid request target");
    assert_eq!(fault("/", &[("Host", "a b")]), "missing or invalid host");
    assert_eq!(fault("/", &[]), "missing or invalid host");
}

fn decode(
    status: u16,
    fields: &[(&str, &str)],
    requested: Requested,
    has_ended: bool,
) -> Result<(String, ParsedResponse), Malformed> {
    let mut response = http::Response::builder().status(status);
    for (name, value) in fields {
        response = response.header(*name, *value);
    }
    let (parts, mut headers) = (response.body(()).unwrap().into_parts().0, Headers::new());
    let head = decode_response(&parts, &requested, has_ended, &mut headers)?;
    Ok((String::from_utf8(headers.lines().to_vec()).unwrap(), head))
}

#[test]
fn framing_headers_are_removed_from_responses() {
    let decode = |fields: &[_], has_ended| {
        let (text, head) = decode(200, fields, Requested::default(), has_ended).unwrap();
        (text, head.body)
    };
    let smuggled = [("transfer-encoding", "chunked"), ("connection", "close"), ("x", "y")];
    assert_eq!(decode(&smuggled, false), ("x: y\r\n".to_owned(), BodyLength::Chunked));
    assert_eq!(decode(&[("content-length", "5")], false), (String::new(), BodyLength::Exact(5)));
    let expected = ("grpc-status: 5\r\n".to_owned(), BodyLength::Exact(0));
    assert_eq!(decode(&[("grpc-status", "5")], true), expected);
}

#[test]
fn head_204_and_304_responses_have_no_body() {
    let decode = |status, fields: &[_], is_head| {
        decode(status, fields, Requested { is_head, accept: None }, true).unwrap().1
    };
    for (status, is_head) in [(204, false), (304, false), (200, true)] {
        assert_eq!(decode(status, &[], is_head).body, BodyLength::None);
    }
    let head = decode(200, &[("content-length", "9")], true);
    assert_eq!((head.content_length, head.body), (Some(9), BodyLength::None));
    assert_eq!(decode(204, &[("content-length", "0")], false).content_length, None);
}

#[test]
fn websocket_becomes_an_extended_connect_without_its_key() {
    let fields = [
        ("Host", "a"),
        ("Sec-WebSocket-Version", "13"),
        ("Sec-WebSocket-Key", "dGhlIHNhbXBsZSBub25jZQ=="),
    ];
    let connect = |fields| {
        encode_request(&outgoing(&head(Method::GET, "/chat", fields), BodyLength::None), true, true)
    };
    let (request, accept) = connect(&fields).unwrap();
    assert_eq!(request.method(), Method::CONNECT);
    assert_eq!(request.uri(), "https://a/chat");
    assert_eq!(request.extensions().get::<Protocol>().map(Protocol::as_str), Some("websocket"));
    assert_eq!(request.headers().len(), 1, "{:?}", request.headers());
    assert_eq!(&accept.unwrap(), b"s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");

    let requested = Requested { is_head: false, accept };
    let (text, head) = decode(200, &[("sec-websocket-accept", "no")], requested, false).unwrap();
    assert_eq!(head.status, 101);
    assert_eq!(
        text,
        "upgrade: websocket\r\nsec-websocket-accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n"
    );
    assert!(decode(101, &[], requested, false).is_err());
    assert!(connect(&fields[..2]).is_err());
}

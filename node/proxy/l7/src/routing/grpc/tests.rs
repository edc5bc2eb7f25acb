use ballast_telemetry::FailureReason;

use super::*;
use crate::codec::request::{ParsedRequest, RequestLimits};
use crate::server::refusal::encode;

fn form(lines: &str) -> GrpcForm {
    let text = format!("POST / HTTP/1.1\r\nHost: a\r\n{lines}\r\n\r\n");
    let limits =
        RequestLimits { header_max_count: 64, uri_max_bytes: 1_000, body_max_bytes: u64::MAX };
    let (count, mut fields) = (lines.lines().count() + 1, Vec::new());
    ParsedRequest::parse(text.as_bytes(), count, &limits, &mut fields).unwrap();
    GrpcForm::of(text.as_bytes(), &fields)
}

#[test]
fn a_client_is_answered_in_the_form_that_it_speaks() {
    for native in ["application/grpc", "application/grpc+proto", "application/grpc-x"] {
        assert_eq!(form(&format!("Content-Type: {native}")), GrpcForm::Native);
    }
    for web in WEB_TYPES {
        assert_eq!(form(&format!("Content-Type: {web}")), GrpcForm::Web(web));
        let loud = web.to_ascii_uppercase();
        assert_eq!(form(&format!("content-type: {loud}; a=b")), GrpcForm::Web(web));
    }
    let other = "Content-Type: application/grpc-web-text+cbor";
    assert_eq!(form(other), GrpcForm::Web("application/grpc-web-text"));
}

#[test]
fn a_client_that_takes_text_alone_gets_text() {
    let bytes = "Content-Type: application/grpc-web+proto\r\nAccept: ";
    let text = form(&format!("{bytes}application/grpc-web-text"));
    assert_eq!(text, GrpcForm::Web("application/grpc-web-text"));
    assert_eq!(form(&format!("{bytes}*/*")), GrpcForm::Web("application/grpc-web+proto"));
}

#[test]
fn the_status_is_the_last_frame_of_the_content() {
    let failure = FailureReason::ConnectRefused.into();
    let written = |media_type| {
        let response = GrpcForm::Web(media_type).response(failure);
        String::from_utf8_lossy(&encode(response, true)).into_owned()
    };
    let fields = "grpc-status: 14\r\ngrpc-message: connect_refused\r\n";
    let frame = [&[0x80, 0, 0, 0, fields.len() as u8], fields.as_bytes()].concat();
    assert_eq!(last_frame(failure), frame);
    let head = |media_type, length| {
        format!("HTTP/1.1 200 OK\r\nContent-Type: {media_type}\r\nContent-Length: {length}\r\n\r\n")
    };
    let plain = written("application/grpc-web+proto");
    assert!(plain.starts_with(&head("application/grpc-web+proto", frame.len())), "{plain}");
    let text = STANDARD.encode(&frame);
    let expected = head("application/grpc-web-text", text.len()) + &text;
    assert_eq!(written("application/grpc-web-text"), expected);
}

//! How clients of gRPC are told that a call has failed: by status 200, and a status of its own.
//!
//! ```text
//! gRPC          in the header, where there is no content ("Trailers-Only"), else in the trailer section
//! gRPC-Web      in the last frame of the content: what browsers can read of other origins
//! gRPC-Web-Text the same, in base64
//! ```
//! Invariant: a client gets one status, in the form that it speaks.

use ballast_http::{Field, FieldName, Headers, Response, list};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::session::failure::Failure;

/// The types of gRPC-Web, in lower case: each is the answer to itself.
const WEB_TYPES: [&str; 8] = [
    "application/grpc-web",
    "application/grpc-web+json",
    "application/grpc-web+proto",
    "application/grpc-web+thrift",
    "application/grpc-web-text",
    "application/grpc-web-text+json",
    "application/grpc-web-text+proto",
    "application/grpc-web-text+thrift",
];
const TEXT_PREFIX: &str = "application/grpc-web-text";
/// What marks a frame that holds trailer fields and not a message (PROTOCOL-WEB of gRPC).
const TRAILER_FRAME: u8 = 0x80;

/// The form in which a client speaks gRPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GrpcForm {
    /// That of HTTP/2.
    Native,
    /// gRPC-Web, with the type of answers.
    Web(&'static str),
}

impl GrpcForm {
    /// Of a request with those fields that is a call.
    pub(crate) fn of(raw: &[u8], fields: &[Field]) -> Self {
        let value_of = |name: &[u8]| {
            let is_it = |field: &&Field| {
                field.name == FieldName::Other && field.name_of(raw).eq_ignore_ascii_case(name)
            };
            fields.iter().find(is_it).map(|field| field.value.of_head(raw)).unwrap_or_default()
        };
        let Some(asked) = web_type(value_of(b"content-type")) else { return Self::Native };
        // Clients that can't take bytes say so there.
        Self::Web(list(value_of(b"accept")).find_map(web_type).unwrap_or(asked))
    }

    /// The response for a call that fails before any response has been sent.
    pub(crate) fn response(self, failure: Failure) -> Response {
        let Self::Web(media_type) = self else {
            let mut response = Response::new(200).with_header("Content-Type", "application/grpc");
            response.head.headers.extend_from(status_fields(failure).view(), |_| true);
            return response;
        };
        let mut content = last_frame(failure);
        if media_type.starts_with(TEXT_PREFIX) {
            content = STANDARD.encode(content).into_bytes();
        }
        Response::new(200).with_header("Content-Type", media_type).with_body(content)
    }
}

/// The fields that report `failure`, in the head or as trailers.
pub(crate) fn status_fields(failure: Failure) -> Headers {
    let status = failure.grpc_status().to_string();
    Headers::from_iter([("Grpc-Status", status.as_str()), ("Grpc-Message", failure.reason.code())])
}

fn last_frame(failure: Failure) -> Vec<u8> {
    let (status, message) = (failure.grpc_status(), failure.reason.code());
    let fields = format!("grpc-status: {status}\r\ngrpc-message: {message}\r\n");
    let mut frame = vec![TRAILER_FRAME];
    frame.extend_from_slice(&(fields.len() as u32).to_be_bytes());
    frame.extend_from_slice(fields.as_bytes());
    frame
}

/// The type of gRPC-Web that a value names, whatever its parameters.
fn web_type(value: &[u8]) -> Option<&'static str> {
    let name = value.split(|byte| *byte == b';').next().unwrap_or_default().trim_ascii();
    let rest_behind = |prefix: &str| {
        let (start, rest) = name.split_at_checked(prefix.len())?;
        start.eq_ignore_ascii_case(prefix.as_bytes()).then_some(rest)
    };
    rest_behind(WEB_TYPES[0])?;
    let known = WEB_TYPES.iter().find(|known| name.eq_ignore_ascii_case(known.as_bytes()));
    // Else with messages of a kind that nobody knows here.
    let is_of = |prefix: &&str| rest_behind(prefix).is_some_and(|rest| rest.starts_with(b"+"));
    known.copied().or_else(|| [TEXT_PREFIX, WEB_TYPES[0]].into_iter().find(is_of))
}

#[cfg(test)]
mod tests;

//! Reads the beginning of a body for inspection, and decompresses it. The body itself is forwarded unchanged.

use ballast_http::{Body, BodyEvent, Headers, Method, Response, ResponseHead};
use ballast_telemetry::FailureReason;
use ballast_waf::Transaction;
use bytes::Bytes;

use crate::buffer::Cut;
use crate::context::Reservation;
use crate::transform::decoder::decompress;
use crate::transform::negotiation::ContentEncoding;
use crate::{Context, Need, Rejection};

#[derive(Default)]
pub(super) struct Content {
    pub(super) bytes: Bytes,
    pub(super) is_whole: bool,
    pub(super) lacks_memory: bool,
    /// Why it cannot be decompressed.
    pub(super) error: Option<&'static str>,
    memory: Vec<Reservation>,
}

/// In `block` mode, a lack of memory must not let a body pass uninspected.
pub(super) fn need(transaction: &Transaction) -> Need {
    if transaction.is_detection_only() { Need::Optional } else { Need::Required }
}

/// Reads up to `max_bytes`. With [`Need::Required`], a lack of memory is an error.
pub(super) async fn read(
    cx: &Context<'_>,
    headers: &Headers,
    body: &mut Body,
    max_bytes: usize,
    need: Need,
) -> Result<Content, Rejection> {
    let content = read_available(cx, headers, body, max_bytes, need).await?;
    if content.lacks_memory && need == Need::Required {
        let detail = "waf cannot inspect the body: buffering memory is exhausted";
        return Err(Rejection::new(503, FailureReason::Overload).with_detail(detail));
    }
    Ok(content)
}

async fn read_available(
    cx: &Context<'_>,
    headers: &Headers,
    body: &mut Body,
    max_bytes: usize,
    need: Need,
) -> Result<Content, Rejection> {
    let (bytes, cut) = cx.peek(body, max_bytes, need).await?;
    let mut content = Content {
        bytes,
        is_whole: cut.is_none(),
        lacks_memory: cut == Some(Cut::Memory),
        ..Content::default()
    };
    let coding = match ContentEncoding::parse(headers) {
        ContentEncoding::Identity => return Ok(content),
        // The decoder skips the bodies of `HEAD` exchanges.
        ContentEncoding::Known(coding) if cx.client.request.method != Method::HEAD => coding,
        _ => return Ok(Content { error: Some("unsupported Content-Encoding"), ..content }),
    };
    let (mut copy, mut plain) = (Response::new(200).with_body(content.bytes.clone()), Vec::new());
    content.lacks_memory |= decompress(cx, &mut copy, coding, u64::MAX, need).is_err();
    while plain.len() <= max_bytes && !content.lacks_memory {
        match copy.body.next_event().await {
            Ok(BodyEvent::Data(data)) => {
                content.lacks_memory =
                    cx.reserve(data.len(), need).map(|it| content.memory.push(it)).is_none();
                plain.extend_from_slice(&data);
            }
            end => {
                content.error =
                    (end.is_err() && content.is_whole).then_some("invalid compressed data");
                break;
            }
        }
    }
    content.is_whole &= plain.len() <= max_bytes && !content.lacks_memory;
    plain.truncate(max_bytes);
    Ok(Content { bytes: plain.into(), ..content })
}

/// Whether a response has a body that rules can read. Event streams are not among them.
pub(super) fn is_text(cx: &Context<'_>, head: &ResponseHead) -> bool {
    let content_type = head.headers.get_str("content-type").unwrap_or_default();
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    let known = ["text/plain", "text/html", "text/xml", "application/xml", "application/json"];
    known.iter().any(|it| it.eq_ignore_ascii_case(media_type))
        && cx.client.request.method != Method::HEAD
        && !matches!(head.status, 204 | 304)
}

//! Reads a whole body into memory, for filters that cannot work on a stream.
//!
//! Invariant: a body that is not buffered is either rejected, or passed on complete with the cause in the access log.

use std::collections::VecDeque;
use std::task::Poll;

use ballast_http::{Body, BodyError, BodyEvent, BodySource};
use ballast_telemetry::FailureReason;
use bytes::Bytes;

use crate::context::{Context, Need, Reservation};
use crate::filter::Rejection;

/// The smallest amount that is reserved at a time, in bytes.
const STEP_BYTES: usize = 16 * 1024;

/// What happens to a body that exceeds the limit, or that does not fit the worker's buffering memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overflow {
    /// The request fails: with this status above the limit, and with 503 when memory is short.
    Reject(u16),
    /// The body is streamed unchanged, and the access log says so.
    Stream,
}

/// The result of [`Context::buffer`].
#[derive(Debug, PartialEq, Eq)]
#[must_use]
pub enum Buffered {
    /// The whole content.
    Whole(Bytes),
    /// The body exceeds the limit. Only with [`Overflow::Stream`].
    TooLarge,
    /// The worker's buffering memory is short. Only with [`Overflow::Stream`].
    OutOfMemory,
}

/// Why only the beginning of a body was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    Limit,
    Memory,
}

impl Context<'_> {
    /// Reads up to `max_bytes` of `body`. Afterward `body` still yields everything, so it can be forwarded.
    ///
    /// # Errors
    /// The body is incomplete, or `overflow` rejects it.
    pub async fn buffer(
        &self,
        body: &mut Body,
        max_bytes: usize,
        overflow: Overflow,
    ) -> Result<Buffered, Rejection> {
        if body.length().is_some_and(|length| length > max_bytes as u64) {
            return self.overflow(overflow, Some(max_bytes));
        }
        match self.peek(body, max_bytes, Need::Required).await? {
            (content, None) => Ok(Buffered::Whole(content)),
            (_, Some(cut)) => self.overflow(overflow, (cut == Cut::Limit).then_some(max_bytes)),
        }
    }

    /// Reads the first `max_bytes` of `body`, which afterward still yields everything.
    pub(crate) async fn peek(
        &self,
        body: &mut Body,
        max_bytes: usize,
        need: Need,
    ) -> Result<(Bytes, Option<Cut>), Rejection> {
        let whole_bytes =
            body.length().and_then(|it| usize::try_from(it).ok()).unwrap_or(usize::MAX);
        let (mut content, mut reservations) = (Vec::new(), Vec::new());
        let mut events = VecDeque::new();
        let exceeded = loop {
            let mut data = match body.next_event().await {
                Ok(BodyEvent::Data(data)) => data,
                Ok(BodyEvent::End) => break None,
                Ok(trailers) => {
                    events.push_back(trailers);
                    continue;
                }
                Err(error) => {
                    let rejection = Rejection::new(502, FailureReason::FilterFailed);
                    return Err(rejection.with_detail(error.to_string()));
                }
            };
            let needed = (content.len() + data.len()).min(max_bytes);
            if needed > content.capacity() {
                let capacity = (content.capacity() * 2)
                    .max(STEP_BYTES)
                    .min(whole_bytes)
                    .clamp(needed, max_bytes);
                if let Some(reservation) = self.reserve(capacity - content.capacity(), need) {
                    reservations.push(reservation);
                    content.reserve_exact(capacity - content.len());
                }
            }
            let has_memory = needed <= content.capacity();
            if has_memory {
                content.extend_from_slice(&data.split_to(needed - content.len()));
            }
            if !data.is_empty() {
                events.push_back(BodyEvent::Data(data));
                break Some(if has_memory { Cut::Limit } else { Cut::Memory });
            }
        };
        let content = Bytes::from(content);
        // Trailers need a framing without a length.
        let is_plain = exceeded.is_none() && events.is_empty();
        let length = if is_plain { Some(content.len() as u64) } else { body.length() };
        events.push_front(BodyEvent::Data(content.clone()));
        *body =
            Body::new(Replay { events, rest: body.take(), _reservations: reservations }, length);
        Ok((content, exceeded))
    }

    /// `limit` is the limit that was exceeded, or `None` if memory is short.
    fn overflow(&self, overflow: Overflow, limit: Option<usize>) -> Result<Buffered, Rejection> {
        let filter = self.current.get().map_or("filter", |name| name.as_str());
        let detail = match limit {
            Some(limit) => format!("{filter} cannot inspect a body of more than {limit} bytes"),
            None => format!("{filter} cannot inspect the body: buffering memory is exhausted"),
        };
        let (status, reason) = match (overflow, limit) {
            (Overflow::Stream, _) => {
                self.skipped.replace(detail);
                return Ok(limit.map_or(Buffered::OutOfMemory, |_| Buffered::TooLarge));
            }
            (Overflow::Reject(413), Some(_)) => (413, FailureReason::BodyTooLarge),
            (Overflow::Reject(status), Some(_)) => (status, FailureReason::FilterFailed),
            (Overflow::Reject(_), None) => (503, FailureReason::Overload),
        };
        Err(Rejection::new(status, reason).with_detail(detail))
    }
}

/// Yields the events that were read, and then the rest of the body.
struct Replay {
    events: VecDeque<BodyEvent>,
    rest: Body,
    _reservations: Vec<Reservation>,
}

impl BodySource for Replay {
    fn poll_event(
        &mut self,
        cx: &mut std::task::Context<'_>,
    ) -> Poll<Result<BodyEvent, BodyError>> {
        match self.events.pop_front() {
            Some(event) => Poll::Ready(Ok(event)),
            None => self.rest.poll_event(cx),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHost, chunks, get, read};

    #[tokio::test]
    async fn a_body_within_the_limit_is_whole_and_gets_a_length() {
        let host = TestHost::default();
        let cx = host.context(get("/", &[]));
        let mut body = chunks(["ab", "", "cd"]);
        let buffered = cx.buffer(&mut body, 4, Overflow::Reject(413)).await.unwrap();
        assert_eq!((buffered, body.length()), (Buffered::Whole("abcd".into()), Some(4)));
        assert_eq!(read(body).await.unwrap(), b"abcd");
    }

    #[tokio::test]
    async fn a_larger_body_is_rejected_or_streamed_complete_and_logged() {
        let host = TestHost::default();
        let cx = host.context(get("/", &[]));
        let rejected = cx.buffer(&mut chunks(["ab", "cd"]), 3, Overflow::Reject(413)).await;
        assert_eq!(rejected.unwrap_err().reason, FailureReason::BodyTooLarge);
        let mut body = chunks(["ab", "cd", "ef"]);
        assert_eq!(cx.buffer(&mut body, 3, Overflow::Stream).await.unwrap(), Buffered::TooLarge);
        assert_eq!(read(body).await.unwrap(), b"abcdef");
        assert!(cx.skipped.borrow().contains("more than 3 bytes"));
    }

    #[tokio::test]
    async fn a_body_is_rejected_with_503_when_memory_is_short() {
        let host = TestHost::default();
        host.has_memory.set(false);
        let cx = host.context(get("/", &[]));
        let rejected = cx.buffer(&mut chunks(["ab"]), 100, Overflow::Reject(413)).await;
        assert_eq!(rejected.unwrap_err().status, 503);
    }
}

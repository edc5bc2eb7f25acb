//! Limits how fast a body is transferred.
//!
//! Invariant: a body that pauses earns no credit beyond one slice, so it cannot make up for the pause with a burst.

use std::pin::Pin;
use std::task::{self, Poll, ready};
use std::time::Duration;

use ballast_http::{
    Body, BodyError, BodyEvent, BodySource, Method, Request, RequestHead, Response,
};
use ballast_model::spec::filters::bandwidth::Bandwidth;
use bytes::Bytes;
use tokio::time::{Instant, Sleep, sleep_until};

use crate::{Context, Dependencies, Environment, Filter, Flow, Rejection, RunsFor};

/// A slice is what may be sent at once. Shorter ones would cost more timers, and longer ones would make bursts.
const SLICES_PER_S: u32 = 20;

#[derive(Debug)]
pub(crate) struct BandwidthFilter(Bandwidth);

impl BandwidthFilter {
    fn limit(&self, body: &mut Body, bytes_per_s: Option<u64>) {
        let (length, free_bytes) = (body.length(), self.0.after_bytes);
        if let Some(bytes_per_s) = bytes_per_s.filter(|_| length.is_none_or(|it| it > free_bytes)) {
            let due = Box::pin(sleep_until(Instant::now()));
            let (source, held) = (body.take(), Bytes::new());
            *body = Body::new(Paced { source, held, free_bytes, bytes_per_s, due }, length);
        }
    }
}

impl Filter for BandwidthFilter {
    type Settings = Bandwidth;
    type State = ();
    const RUNS_FOR: RunsFor = RunsFor::Admitted;

    fn new(settings: &Bandwidth, _environment: &Environment<'_>) -> Result<Self, String> {
        Ok(Self(settings.clone()))
    }

    fn depends_on(&self, (): &(), _head: &RequestHead, _record: &mut Dependencies) {}

    async fn request_head(
        &self,
        (): &mut (),
        cx: &Context<'_>,
        _head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        let limits =
            [("request", self.0.upload_bytes_per_s), ("response", self.0.download_bytes_per_s)];
        for (side, rate) in limits {
            if let Some(rate) = rate {
                cx.explain(|| format!("limits the {side} body to {rate} bytes per second"));
            }
        }
        Ok(Flow::Continue)
    }

    async fn request_body(
        &self,
        (): &mut (),
        _cx: &Context<'_>,
        request: &mut Request,
    ) -> Result<Flow, Rejection> {
        self.limit(&mut request.body, self.0.upload_bytes_per_s);
        Ok(Flow::Continue)
    }

    async fn response_body(
        &self,
        (): &mut (),
        cx: &Context<'_>,
        response: &mut Response,
    ) -> Result<Flow, Rejection> {
        if cx.client.request.method != Method::HEAD && !matches!(response.head.status, 204 | 304) {
            self.limit(&mut response.body, self.0.download_bytes_per_s);
        }
        Ok(Flow::Continue)
    }
}

struct Paced {
    source: Body,
    /// Data that was read and is not yet due.
    held: Bytes,
    free_bytes: u64,
    bytes_per_s: u64,
    /// When the next slice may be sent.
    due: Pin<Box<Sleep>>,
}

impl BodySource for Paced {
    fn poll_event(&mut self, cx: &mut task::Context<'_>) -> Poll<Result<BodyEvent, BodyError>> {
        if self.held.is_empty() {
            match ready!(self.source.poll_event(cx))? {
                BodyEvent::Data(data) if !data.is_empty() => self.held = data,
                other => return Poll::Ready(Ok(other)),
            }
        }
        let held_bytes = self.held.len() as u64;
        let count = if self.free_bytes > 0 {
            let count = held_bytes.min(self.free_bytes);
            self.free_bytes -= count;
            count
        } else {
            let now = Instant::now();
            if self.due.deadline() > now {
                ready!(self.due.as_mut().poll(cx));
            }
            let count = held_bytes.min(self.bytes_per_s / u64::from(SLICES_PER_S));
            let earliest = now.checked_sub(Duration::from_secs(1) / SLICES_PER_S).unwrap_or(now);
            let pause = Duration::from_secs_f64(count as f64 / self.bytes_per_s as f64);
            let next = self.due.deadline().max(earliest) + pause;
            self.due.as_mut().reset(next);
            count
        };
        Poll::Ready(Ok(BodyEvent::Data(self.held.split_to(count as usize))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time on a paused clock at which each part of a body of 100,000 bytes arrives, with the total so far.
    async fn arrivals(after_bytes: u64, pause: Duration) -> Vec<(Duration, usize)> {
        let settings =
            serde_json::json!({"download_bytes_per_s": 10_000, "after_bytes": after_bytes});
        let filter = BandwidthFilter(serde_json::from_value(settings).unwrap());
        let (mut body, mut all, mut total) = (Body::from(vec![7; 100_000]), Vec::new(), 0);
        filter.limit(&mut body, filter.0.download_bytes_per_s);
        assert_eq!(body.length(), Some(100_000));
        tokio::time::sleep(pause).await;
        let start = Instant::now();
        while let BodyEvent::Data(data) = body.next_event().await.unwrap() {
            total += data.len();
            all.push((start.elapsed(), total));
        }
        all
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_keeps_to_its_rate_after_the_free_bytes_and_after_a_pause() {
        for (after_bytes, pause_s) in [(0, 0), (40_000, 0), (0, 60)] {
            let all = arrivals(after_bytes, Duration::from_secs(pause_s)).await;
            for (time, total) in &all {
                let allowed = after_bytes as f64 + 10_000.0 * time.as_secs_f64() + 1_000.0;
                assert!(*total as f64 <= allowed, "{total} bytes after {time:?}");
            }
            let (time, total) = all[all.len() - 1];
            assert_eq!(total, 100_000);
            assert!(time.as_secs_f64() <= (100_000 - after_bytes) as f64 / 10_000.0, "{time:?}");
        }
    }
}

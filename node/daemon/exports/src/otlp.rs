//! Sends spans to a collector of OpenTelemetry: OTLP over HTTP, binary protobuf, in batches.
//!
//! Invariant: whatever the collector does, traffic goes on: spans that it does not take in time are dropped
//! and counted, and what waits is bounded.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use ballast_model::pem::text_of;
use ballast_telemetry::otlp::{Origin, SpanBatch, SpanTotals, export_request};
use ballastd_config::OtlpConfig;
use ballastd_outbound::{HttpClient, HttpError, without_secrets};
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::{HeaderMap, Method};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

/// Spans in one message.
const BATCH_SPAN_COUNT: u64 = 512;
/// How long spans wait for others.
const BATCH_INTERVAL: Duration = Duration::from_secs(1);
/// How long the collector may take.
const SEND_LIMIT: Duration = Duration::from_secs(10);
/// The same for the last message of a node that stops.
const LAST_SEND_LIMIT: Duration = Duration::from_secs(1);
/// How often a message is sent where the collector says that it may be sent again, or is not there.
const TRY_COUNT: u32 = 3;
/// First pause between two tries; twice as long each time.
const PAUSE: Duration = Duration::from_millis(500);
/// Most of an answer that is read, in bytes.
const ANSWER_MAX_BYTES: usize = 64 * 1024;
/// Most header fields in the file.
const HEADER_MAX_COUNT: usize = 32;

/// A collector, ready to be sent to.
pub struct Collector {
    client: HttpClient,
    /// For the log.
    url: String,
    headers: HeaderMap,
    origin: Origin,
}

/// Why a message was not taken.
#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error(transparent)]
    Http(#[from] HttpError),
    #[error("the request timed out")]
    Timeout,
}

impl SendError {
    /// Whether the same message may be sent again ("Failures" of the OTLP specification).
    fn is_passing(&self) -> bool {
        match self {
            Self::Http(HttpError::Status(status)) => matches!(status.as_u16(), 429 | 502..=504),
            Self::Http(_) | Self::Timeout => true,
        }
    }
}

impl Collector {
    /// Reads the files that the configuration names.
    pub fn new(config: &OtlpConfig, origin: Origin) -> Result<Self> {
        let scheme = config.endpoint.split(':').next().unwrap_or_default();
        let ca_pem = match &config.ca_file {
            Some(path) if scheme.eq_ignore_ascii_case("https") => {
                let file = std::fs::read(path).context("tracing.otlp_ca_file")?;
                Some(text_of(&file).into_owned())
            }
            _ => None,
        };
        let client = HttpClient::new(&config.endpoint, ca_pem.as_deref());
        let client = client.map_err(|error| {
            let setting = match (&error, &ca_pem) {
                (HttpError::Authorities(_), Some(_)) => "tracing.otlp_ca_file",
                _ => "tracing.otlp_endpoint",
            };
            anyhow::Error::from(error).context(setting)
        })?;
        let headers = match &config.headers_file {
            Some(path) => headers(path).context("tracing.otlp_headers_file")?,
            None => HeaderMap::new(),
        };
        let url = without_secrets(&config.endpoint);
        Ok(Self { client, url, headers, origin })
    }

    /// Sends spans until `stop`, and then what is left.
    pub async fn follow(
        self,
        mut queue: mpsc::Receiver<SpanBatch>,
        totals: Arc<SpanTotals>,
        stop: CancellationToken,
    ) {
        let mut was_well = true;
        loop {
            // Cancel-safe: what is not received stays in the queue.
            let first = tokio::select! {
                () = stop.cancelled() => break,
                first = queue.recv() => match first {
                    Some(first) => first,
                    None => return,
                },
            };
            let batch = collect(first, &mut queue, &stop).await;
            let span_count = batch.iter().map(|spans| spans.span_count).sum();
            // Cancel-safe: a message that is given up counts as lost.
            let sent = tokio::select! {
                sent = self.send(&batch) => sent,
                () = stop.cancelled() => Err(SendError::Timeout),
            };
            let is_well = sent.is_ok();
            match sent {
                Ok(()) => totals.count_exported(span_count),
                Err(error) => {
                    totals.count_dropped(span_count);
                    // The first failure of several; the others are counted.
                    if was_well {
                        tracing::warn!(%error, url = %self.url, "cannot export spans");
                    }
                }
            }
            was_well = is_well;
        }
        self.send_rest(&mut queue, &totals).await;
    }

    async fn send_rest(&self, queue: &mut mpsc::Receiver<SpanBatch>, totals: &SpanTotals) {
        let mut rest = Vec::new();
        while let Ok(spans) = queue.try_recv() {
            rest.push(spans);
        }
        if rest.is_empty() {
            return;
        }
        let span_count = rest.iter().map(|spans| spans.span_count).sum();
        match timeout(LAST_SEND_LIMIT, self.post(&rest)).await {
            Ok(Ok(())) => totals.count_exported(span_count),
            _ => totals.count_dropped(span_count),
        }
    }

    async fn send(&self, batch: &[SpanBatch]) -> Result<(), SendError> {
        let mut pause = PAUSE;
        for _ in 1..TRY_COUNT {
            match timeout(SEND_LIMIT, self.post(batch)).await.unwrap_or(Err(SendError::Timeout)) {
                Err(error) if error.is_passing() => {}
                ended => return ended,
            }
            sleep(pause).await;
            pause *= 2;
        }
        timeout(SEND_LIMIT, self.post(batch)).await.unwrap_or(Err(SendError::Timeout))
    }

    async fn post(&self, batch: &[SpanBatch]) -> Result<(), SendError> {
        let message = export_request(&self.origin, batch.iter().map(|spans| &spans.bytes[..]));
        let mut request = self.client.request(Method::POST, message);
        let protobuf = HeaderValue::from_static("application/x-protobuf");
        request.headers_mut().insert(CONTENT_TYPE, protobuf);
        for (name, value) in &self.headers {
            request.headers_mut().insert(name, value.clone());
        }
        Ok(self.client.deliver(request, ANSWER_MAX_BYTES).await?)
    }
}

/// Waits a moment for more.
async fn collect(
    first: SpanBatch,
    queue: &mut mpsc::Receiver<SpanBatch>,
    stop: &CancellationToken,
) -> Vec<SpanBatch> {
    let deadline = Instant::now() + BATCH_INTERVAL;
    let mut span_count = first.span_count;
    let mut batch = vec![first];
    while span_count < BATCH_SPAN_COUNT && !stop.is_cancelled() {
        // Cancel-safe: what is not received stays in the queue.
        let next = tokio::select! {
            next = timeout_at(deadline, queue.recv()) => next,
            () = stop.cancelled() => break,
        };
        let Ok(Some(spans)) = next else { break };
        span_count += spans.span_count;
        batch.push(spans);
    }
    batch
}

/// Header fields, one a line.
pub fn headers(path: &Path) -> Result<HeaderMap> {
    let text = std::fs::read_to_string(path)?;
    let mut headers = HeaderMap::new();
    for (line, number) in text.lines().zip(1..) {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        // What stands there is secret: errors tell the line's number alone.
        let Some((name, value)) = line.split_once(':') else { bail!("line {number} has no colon") };
        let (Ok(name), Ok(mut value)) =
            (name.trim().parse::<HeaderName>(), HeaderValue::from_bytes(value.trim().as_bytes()))
        else {
            bail!("line {number} is not a valid HTTP header");
        };
        value.set_sensitive(true);
        headers.insert(name, value);
        if headers.len() > HEADER_MAX_COUNT {
            bail!("has more than {HEADER_MAX_COUNT} headers");
        }
    }
    Ok(headers)
}

#[cfg(test)]
mod tests;

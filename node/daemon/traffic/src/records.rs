//! What is written down and counted of requests.

use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result};
use ballast_l4::{TcpHandlers, UdpHandlers};
use ballast_l7::{BufferingTotals, HttpHandlers, MirrorTotals};
use ballast_quic::QuicNode;
use ballast_telemetry::otlp::{SpanBatch, SpanSink, SpanTotals};
use ballast_telemetry::{AccessLog, CounterRegistry, Tail};
use ballast_virtual_servers::RateLimits;
use ballast_workers::Handlers;
use ballastd_config::NodeConfig;
use tokio::sync::mpsc;

/// See the module.
pub struct Records {
    pub access_log: AccessLog,
    /// What is served, as it is served.
    pub tail: Tail,
    /// The counters of virtual servers, sites and pools.
    pub counters: Arc<CounterRegistry>,
    pub(super) mirrors: Arc<MirrorTotals>,
    pub(super) buffering: Arc<BufferingTotals>,
    pub(super) quic: Arc<QuicNode>,
    spans: Option<Spans>,
}

/// Spans of requests, where they are to be sent.
struct Spans {
    totals: Arc<SpanTotals>,
    /// Until somebody takes it.
    queue: Mutex<Option<mpsc::Receiver<SpanBatch>>>,
}

impl Records {
    /// Opens the access log; also gives the handlers of all protocols, which write here.
    ///
    /// # Errors
    /// The access log can't be written.
    pub fn start(
        config: &NodeConfig,
        node_id: u64,
        rate_limits: &Arc<RateLimits>,
        is_log_held: bool,
    ) -> Result<(Self, Handlers)> {
        let access_log =
            AccessLog::start_with(config.access_log.clone()).context("log.access_log")?;
        // The old process rotates it until it has handed over.
        access_log.follow(is_log_held);
        let tail = Tail::keeping(config.recent_request_count, config.workers);
        let quic = Arc::new(QuicNode::new(node_id));
        let http = HttpHandlers::new(access_log.clone())
            .with_quic(Arc::clone(&quic))
            .with_buffering(config.buffering_max_bytes)
            .with_rate_limits(Arc::clone(rate_limits))
            .with_tail(tail.clone());
        let (http, spans) = match config.otlp {
            Some(_) => {
                let (sink, queue, totals) = SpanSink::new();
                (http.with_spans(sink), Some(Spans { totals, queue: Mutex::new(Some(queue)) }))
            }
            None => (http, None),
        };
        let records = Self {
            access_log: access_log.clone(),
            tail: tail.clone(),
            counters: Arc::new(CounterRegistry::new(config.workers)),
            mirrors: http.mirror_totals(),
            buffering: http.buffering_totals(),
            quic,
            spans,
        };
        let tcp = TcpHandlers::new(access_log.clone()).with_tail(tail.clone());
        let udp = UdpHandlers::new(access_log).with_tail(tail);
        let handlers = Handlers::default()
            .with_streams(Arc::new(http))
            .with_streams(Arc::new(tcp))
            .with_datagrams(Arc::new(udp));
        Ok((records, handlers))
    }

    /// Spans that were recorded and what becomes of them, where they are to be sent; once.
    pub fn take_spans(&self) -> Option<(mpsc::Receiver<SpanBatch>, Arc<SpanTotals>)> {
        let Spans { totals, queue } = self.spans.as_ref()?;
        let queue = queue.lock().unwrap_or_else(PoisonError::into_inner).take()?;
        Some((queue, Arc::clone(totals)))
    }

    /// Spans that were exported, and those that were dropped.
    pub(super) fn span_totals(&self) -> (u64, u64) {
        self.spans.as_ref().map_or((0, 0), |spans| spans.totals.totals())
    }
}

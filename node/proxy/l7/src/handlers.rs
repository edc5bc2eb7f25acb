//! Connects the HTTP data plane to the workers.

use std::io;
use std::rc::Rc;
use std::sync::Arc;

use ballast_clock::now_ms;
use ballast_model::Protocol;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_quic::{Endpoint, QuicNode};
use ballast_telemetry::otlp::SpanSink;
use ballast_telemetry::{AccessLog, Tail};
use ballast_virtual_servers::{PressureLevel, RateLimits, VirtualServer};
use ballast_workers::{
    Connection, ConnectionHandler, ConnectionTask, DatagramListener, HandlerFactory, Refused,
    WorkerContext,
};

use crate::explain::{self, DryRunner};
use crate::server::{self, refusal};
use crate::session::buffering::{Budget, BufferingTotals, WORKER_MAX_BYTES};
use crate::session::worker::HttpWorker;
use crate::upstream::mirror::{MirrorTotals, Mirrors};

/// Creates the HTTP handler for each worker.
#[derive(Clone, Debug)]
pub struct HttpHandlers {
    access_log: AccessLog,
    rate_limits: Arc<RateLimits>,
    mirror_totals: Arc<MirrorTotals>,
    tail: Tail,
    spans: SpanSink,
    buffering_max_bytes: Option<usize>,
    buffering_totals: Arc<BufferingTotals>,
    quic: Arc<QuicNode>,
}

impl HttpHandlers {
    /// Handlers that write to `access_log`.
    pub fn new(access_log: AccessLog) -> Self {
        Self {
            access_log,
            rate_limits: Arc::default(),
            mirror_totals: Arc::default(),
            tail: Tail::default(),
            spans: SpanSink::default(),
            buffering_max_bytes: None,
            buffering_totals: Arc::default(),
            quic: Arc::default(),
        }
    }

    /// Sets each worker's memory limit for buffered messages. The default is 64 MiB.
    #[must_use]
    pub fn with_buffering(self, max_bytes: usize) -> Self {
        Self { buffering_max_bytes: Some(max_bytes), ..self }
    }

    /// The buffering counters of all workers.
    pub fn buffering_totals(&self) -> Arc<BufferingTotals> {
        Arc::clone(&self.buffering_totals)
    }

    /// Sets the sink for the spans of traced requests.
    #[must_use]
    pub fn with_spans(self, spans: SpanSink) -> Self {
        Self { spans, ..self }
    }

    /// Sets the shared rate limits.
    #[must_use]
    pub fn with_rate_limits(self, rate_limits: Arc<RateLimits>) -> Self {
        Self { rate_limits, ..self }
    }

    /// Sets the node's QUIC identity and counters.
    #[must_use]
    pub fn with_quic(self, quic: Arc<QuicNode>) -> Self {
        Self { quic, ..self }
    }

    /// Sets the shared live tail.
    #[must_use]
    pub fn with_tail(self, tail: Tail) -> Self {
        Self { tail, ..self }
    }

    /// The counters of mirrored requests.
    pub fn mirror_totals(&self) -> Arc<MirrorTotals> {
        Arc::clone(&self.mirror_totals)
    }
}

impl HandlerFactory for HttpHandlers {
    fn protocols(&self) -> &'static [Protocol] {
        &[Protocol::Http, Protocol::Https]
    }

    fn build(&self, worker: &Rc<WorkerContext>) -> Rc<dyn ConnectionHandler> {
        let mut http = HttpWorker::new(Rc::clone(worker), &self.access_log);
        http.rate_limits = Arc::clone(&self.rate_limits);
        http.mirrors = Mirrors::new(Arc::clone(&self.mirror_totals));
        http.tail = self.tail.clone();
        http.spans = self.spans.clone();
        http.quic_node = Arc::clone(&self.quic);
        http.budget = Budget::new(
            self.buffering_max_bytes.unwrap_or(WORKER_MAX_BYTES),
            Arc::clone(&self.buffering_totals),
        );
        Rc::new(http)
    }

    fn explain(
        &self,
        server: &VirtualServer,
        request: &ExplainRequest,
        pressure: &PressureLevel,
    ) -> Option<ExplainReport> {
        let runner = DryRunner { limits: &self.rate_limits, pressure, now_ms: now_ms() };
        Some(explain::explain(server, request, runner))
    }
}

impl ConnectionHandler for HttpWorker {
    fn serve(self: Rc<Self>, connection: Connection) -> ConnectionTask {
        server::serve(self, connection)
    }

    fn serve_quic(self: Rc<Self>, listener: DatagramListener) -> io::Result<ConnectionTask> {
        let endpoint = match self.quic.get() {
            Some(endpoint) => endpoint,
            None => {
                let endpoint = Endpoint::new(Arc::clone(&self.quic_node), self.context.index)?;
                self.quic.get_or_init(|| endpoint)
            }
        };
        Rc::clone(endpoint).listen(listener, self)
    }

    fn refuse(&self, refused: &Refused, may_tell: bool) -> Option<Vec<u8>> {
        refusal::words(self, refused, may_tell)
    }

    fn tick(&self) -> bool {
        let clock = &self.context.clock;
        self.flush_log();
        let has_spare = self.buffers.trim() | self.quic.get().is_some_and(|quic| quic.tick());
        self.pools.sweep(clock.coarse_ms(), clock.coarse_unix_ms()) | has_spare
    }
}

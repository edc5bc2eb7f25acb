//! What the HTTP connections of one worker share: buffers, idle member connections, scratch space.
//!
//! Invariant: nothing here is borrowed across an `await`.

use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

use ballast_http::{Field, Headers, RequestHead};
use ballast_policy::Scratch;
use ballast_quic::{Endpoint, QuicNode};
use ballast_telemetry::otlp::SpanSink;
use ballast_telemetry::{AccessLog, AccessLogWriter, AccessRecord, Tail};
use ballast_virtual_servers::RateLimits;
use ballast_workers::WorkerContext;
use futures_util::future::LocalBoxFuture;
use tokio::task::JoinSet;

use super::buffering::Budget;
use super::date::{DateCache, DateText};
use crate::codec::http2::windows::Lent;
use crate::io::buffer::BufferPool;
use crate::io::spares::Spares;
use crate::upstream::WorkerPools;
use crate::upstream::mirror::Mirrors;

/// The most background tasks that filters may run on one worker.
const TASK_MAX_COUNT: usize = 1_024;

/// Scratch space for evaluating rules. It grows as needed, and is reused.
#[derive(Debug, Default)]
pub(crate) struct PolicyScratch {
    pub(crate) evaluation: Scratch,
    pub(crate) text: Vec<u8>,
}

/// What the HTTP connections of one worker share.
#[derive(Debug)]
pub(crate) struct HttpWorker {
    pub(crate) context: Rc<WorkerContext>,
    pub(crate) buffers: Rc<BufferPool>,
    pub(crate) pools: WorkerPools,
    /// The fields of the head that is being processed.
    pub(crate) fields: RefCell<Vec<Field>>,
    /// The fields that are being added to a response.
    pub(crate) added: RefCell<Headers>,
    pub(crate) policy: RefCell<PolicyScratch>,
    pub(crate) rate_limits: Arc<RateLimits>,
    pub(crate) mirrors: Mirrors,
    pub(crate) tail: Tail,
    pub(crate) spans: SpanSink,
    pub(crate) quic_node: Arc<QuicNode>,
    /// Created with the first HTTP/3 listener.
    pub(crate) quic: OnceCell<Rc<Endpoint>>,
    /// The memory for buffered messages.
    pub(crate) budget: Budget,
    date: DateCache,
    /// The budget for enlarged flow-control windows, which HTTP/2 clients with high latency get.
    pub(crate) lent_windows: Rc<Lent>,
    pub(crate) heads: Spares<Box<RequestHead>>,
    /// For the copy of the client's head that filters get.
    pub(crate) originals: Spares<RequestHead>,
    pub(crate) headers: Spares<Headers>,
    texts: Spares<Vec<u8>>,
    tasks: RefCell<JoinSet<()>>,
    access_log: RefCell<AccessLogWriter>,
}

impl HttpWorker {
    pub(crate) fn new(context: Rc<WorkerContext>, access_log: &AccessLog) -> Self {
        let worker_index = context.index;
        Self {
            context,
            buffers: Rc::default(),
            pools: WorkerPools::new(worker_index),
            fields: RefCell::default(),
            added: RefCell::default(),
            policy: RefCell::default(),
            rate_limits: Arc::default(),
            mirrors: Mirrors::default(),
            tail: Tail::default(),
            spans: SpanSink::default(),
            quic_node: Arc::default(),
            quic: OnceCell::new(),
            budget: Budget::default(),
            date: DateCache::default(),
            lent_windows: Rc::default(),
            heads: Spares::default(),
            originals: Spares::default(),
            headers: Spares::default(),
            texts: Spares::default(),
            tasks: RefCell::default(),
            access_log: RefCell::new(access_log.writer()),
        }
    }

    /// Whether the access log is enabled.
    pub(crate) fn keeps_log(&self) -> bool {
        self.access_log.borrow().is_on()
    }

    /// Writes a record to the access log.
    pub(crate) fn log(&self, record: &AccessRecord<'_>) {
        self.access_log.borrow_mut().record(record);
    }

    pub(crate) fn flush_log(&self) {
        self.access_log.borrow_mut().flush();
    }

    /// The current value for `Date`.
    pub(crate) fn date(&self) -> DateText {
        self.date.at(self.context.clock.coarse_unix_ms())
    }

    /// Runs a filter's background task. Returns false if there are too many.
    pub(crate) fn spawn(&self, task: LocalBoxFuture<'static, ()>) -> bool {
        let mut tasks = self.tasks.borrow_mut();
        while tasks.try_join_next().is_some() {}
        let has_room = tasks.len() < TASK_MAX_COUNT;
        if has_room {
            tasks.spawn_local(task);
        }
        has_room
    }

    /// An empty buffer for a short string.
    pub(crate) fn take_text(&self) -> Vec<u8> {
        self.texts.take()
    }

    /// Returns a string buffer for reuse.
    pub(crate) fn give_text(&self, text: Vec<u8>) {
        self.texts.give(text);
    }
}

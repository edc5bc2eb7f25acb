//! The cost and errors of a script.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use arc_swap::ArcSwapOption;
use ballast_model::script::{HandlerStatus, ScriptError, ScriptStatus};

use crate::exchange::Handler;
use crate::failure::{Cause, Failure};

const SHARD_COUNT: usize = 16;
/// How long a script counts as failing after an error, in ms.
const FAILING_MS: u64 = 60_000;

static THREAD_COUNT: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static SHARD: usize = THREAD_COUNT.fetch_add(1, Relaxed) % SHARD_COUNT;
}

/// The calls and nanoseconds of each handler. Workers do not share its cache lines.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Shard([[AtomicU64; 2]; Handler::ALL.len()]);

#[derive(Debug, Default)]
pub(crate) struct Stats {
    shards: [Shard; SHARD_COUNT],
    errors: [AtomicU64; Cause::ALL.len()],
    last_error: ArcSwapOption<ScriptError>,
}

impl Stats {
    pub(crate) fn count_call(&self, handler: Handler, time: Duration) {
        let [calls, time_ns] = &self.shards[SHARD.with(|shard| *shard)].0[handler as usize];
        calls.fetch_add(1, Relaxed);
        time_ns.fetch_add(time.as_nanos() as u64, Relaxed);
    }

    pub(crate) fn count_failure(&self, failure: &Failure) {
        self.errors[failure.cause as usize].fetch_add(1, Relaxed);
        self.last_error.store(Some(Arc::new(failure.report(ballast_clock::now_ms()))));
    }

    pub(crate) fn forget_last_error(&self) {
        self.last_error.store(None);
    }

    pub(crate) fn status(&self, handlers: impl Iterator<Item = Handler>) -> ScriptStatus {
        let mut status = ScriptStatus::default();
        for handler in handlers {
            let shards = || self.shards.iter().map(|shard| &shard.0[handler as usize]);
            let mut cost = HandlerStatus::default();
            cost.handler = handler.name().to_owned();
            cost.calls_total = shards().map(|[calls, _]| calls.load(Relaxed)).sum();
            cost.time_total_ns = shards().map(|[_, time_ns]| time_ns.load(Relaxed)).sum();
            status.handlers.push(cost);
        }
        let errors = |it: Cause| (it.as_str().to_owned(), self.errors[it as usize].load(Relaxed));
        status.errors_total = Cause::ALL.map(errors).into();
        status.last_error = self.last_error.load().as_deref().cloned();
        let is_recent = |error: &ScriptError| ballast_clock::now_ms() < error.at_ms + FAILING_MS;
        status.is_failing = status.last_error.as_ref().is_some_and(is_recent);
        status
    }
}

//! Feeds a pool's recorder and learner: the timing of each attempt, and the load reports of members.
//!
//! Invariant: a pool that neither records nor learns pays one check per attempt.

use ballast_balance::{Basis, Recorder, Timing, load_report};
use ballast_http::Field;
use ballast_workers::WorkerContext;

use crate::session::record::Record;
use crate::upstream::{Chosen, WorkerPool};

/// Records an attempt that ends now. `status` is an HTTP status or one of [`Timing`]'s constants, and the worker's
/// clock has just been read. Returns the row, and when it was written.
#[inline]
pub(super) fn record_attempt(
    worker: &WorkerContext,
    record: &Record,
    (chosen, basis): (&Chosen, Basis),
    begin_us: u64,
    status: u16,
) -> Option<(u64, u64)> {
    let recorder = chosen.pool.recorder()?;
    let status = match record.grpc_status {
        // UNKNOWN, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, INTERNAL, UNAVAILABLE and DATA_LOSS.
        Some(2 | 4 | 8 | 13..=15) if status == 200 => Timing::CALL_FAILED,
        // Other codes may be the caller's fault, as a 4xx status may.
        Some(1..) if status == 200 => 400,
        _ => status,
    };
    let is_retry = record.attempt_count > record.stale_count + 1;
    let queued_us = if is_retry {
        begin_us.saturating_sub(record.head_us)
    } else {
        record.queue_us.unwrap_or(0)
    };
    let (member, is_persistent) = (chosen.member.id(), chosen.is_persistent);
    let number = add(
        worker,
        recorder,
        (begin_us, queued_us),
        Timing { member, status, basis, is_retry, is_persistent, ..Timing::default() },
    );
    Some((number, worker.clock.coarse_us()))
}

/// Adds the time that a response's body took to the row that [`record_attempt`] returned. A member may be busy with a
/// request long after its first byte.
pub(super) fn record_body(worker: &WorkerContext, chosen: &Chosen, (number, head_us): (u64, u64)) {
    if let Some(recorder) = chosen.pool.recorder() {
        let body_us = worker.clock.now_us().saturating_sub(head_us);
        recorder.add_body(worker.index, number, u32::try_from(body_us).unwrap_or(u32::MAX));
    }
}

/// Records an attempt that ends without a response.
#[cold]
pub(super) fn record_failure(
    worker: &WorkerContext,
    record: &Record,
    attempt: (&Chosen, Basis),
    begin_us: u64,
    status: u16,
) {
    worker.clock.now_us();
    record_attempt(worker, record, attempt, begin_us, status);
}

/// Records a request for which the pool had no member.
#[cold]
pub(super) fn record_rejection(worker: &WorkerContext, record: &Record, pool: &WorkerPool) {
    pool.with_pool(|pool| {
        let Some(recorder) = pool.recorder() else { return };
        let times = (worker.clock.now_us(), record.queue_us.unwrap_or(0));
        add(worker, recorder, times, Timing { status: Timing::REJECTED, ..Timing::default() });
    });
}

#[inline]
fn add(
    worker: &WorkerContext,
    recorder: &Recorder,
    (begin_us, queued_us): (u64, u64),
    timing: Timing,
) -> u64 {
    let narrow = |time_us: u64| u32::try_from(time_us).unwrap_or(u32::MAX);
    let (start_us, took_us) =
        (worker.clock.unix_us(begin_us), narrow(worker.clock.coarse_us().saturating_sub(begin_us)));
    recorder
        .record(worker.index, &Timing { start_us, took_us, queued_us: narrow(queued_us), ..timing })
}

/// Passes the load report in a response head to the learner, and removes it, because it is not meant for clients.
pub(super) fn take_load_report(
    worker: &WorkerContext,
    chosen: &Chosen,
    raw: &[u8],
    fields: &mut Vec<Field>,
) {
    fields.retain(|field| {
        let is_report = load_report::is_header(field.name_of(raw));
        if is_report && let Some(utilization) = load_report::utilization(field.value.of_head(raw)) {
            chosen.member.state.traffic.report_load(worker.index, utilization);
        }
        !is_report
    });
}

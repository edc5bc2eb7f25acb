//! Counts the cancellations and control frames of an HTTP/3 connection against `http2_limits`.

use ballast_model::Http2Limits;

use crate::codec::http3::{Violation, code};

/// The time in which the limits apply, in ms.
const PERIOD_MS: u64 = 10_000;
/// Control frames that each request allows in addition: browsers send priority updates and padding with them.
const FRAMES_PER_REQUEST: u32 = 2;

/// The counts of the current period.
#[derive(Debug, Default)]
pub(super) struct Counts {
    until_ms: u64,
    /// A cancellation stops the response, resets the request, or both. So each of the two has the whole limit.
    stopped: u32,
    reset: u32,
    control_frames: u32,
    requests: u32,
}

impl Counts {
    pub(super) fn add_request(&mut self) {
        self.requests = self.requests.saturating_add(1);
    }

    /// Adds streams that the client has stopped and reset, and its control frames.
    pub(super) fn add(
        &mut self,
        [stopped, reset, control_frames]: [u32; 3],
        limits: &Http2Limits,
        now_ms: u64,
    ) -> Result<(), Violation> {
        if now_ms >= self.until_ms {
            *self = Self { until_ms: now_ms + PERIOD_MS, ..Self::default() };
        }
        self.stopped = self.stopped.saturating_add(stopped);
        self.reset = self.reset.saturating_add(reset);
        self.control_frames = self.control_frames.saturating_add(control_frames);
        if self.stopped.max(self.reset) > limits.reset_max_count {
            return Err(Violation::new(code::EXCESSIVE_LOAD, &"too many canceled requests"));
        }
        let allowed = self.requests.saturating_mul(FRAMES_PER_REQUEST);
        if self.control_frames.saturating_sub(allowed) > limits.control_frame_max_count {
            return Err(Violation::new(code::EXCESSIVE_LOAD, &"too many control frames"));
        }
        Ok(())
    }
}

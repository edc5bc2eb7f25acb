//! Whether a virtual server's clients still connect while another node cannot. One that does, such as an uptime check,
//! does not show that the others can.

use std::time::Instant;

/// The share of the usual connections that must still arrive.
const SHARE_MIN: f64 = 0.25;
/// The weight of the latest test in the usual rate.
const SMOOTHING: f64 = 0.2;

/// What is known of the connections that a virtual server accepts.
#[derive(Debug, Default)]
pub(super) struct Clients {
    /// The connections that had been accepted at the last mark, and when that was.
    marked: Option<(u64, Instant)>,
    usual_per_s: Option<f64>,
}

impl Clients {
    /// Starts counting from here. If the time since the last mark `is_usual`, it updates the usual rate.
    pub(super) fn mark(&mut self, accepted_total: u64, now: Instant, is_usual: bool) {
        if let Some(rate) = self.rate_per_s(accepted_total, now).filter(|_| is_usual) {
            let usual = self.usual_per_s.get_or_insert(rate);
            *usual += (rate - *usual) * SMOOTHING;
        }
        self.marked = Some((accepted_total, now));
    }

    /// Whether enough connections have been accepted since the last mark.
    pub(super) fn get_through(&self, accepted_total: u64, now: Instant) -> bool {
        match self.rate_per_s(accepted_total, now) {
            Some(rate) => rate > 0.0 && rate >= self.usual_per_s.unwrap_or_default() * SHARE_MIN,
            None => accepted_total > 0,
        }
    }

    fn rate_per_s(&self, accepted_total: u64, now: Instant) -> Option<f64> {
        let (total, at) = self.marked?;
        let length_s = now.duration_since(at).as_secs_f64().max(0.001);
        Some(accepted_total.saturating_sub(total) as f64 / length_s)
    }
}

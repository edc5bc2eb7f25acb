//! Keeps the bans and the security statistics up to date.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ballast_clock::now_ms;
use ballast_security::SecurityStore;
use tokio_util::sync::CancellationToken;

/// How soon a new ban takes effect, and how soon the very first one does.
pub(crate) const INTERVAL: Duration = Duration::from_millis(100);

pub(crate) const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// How often statistics are sampled and automatic bans are saved.
pub(crate) const SAMPLE_INTERVAL: Duration = Duration::from_secs(5);

/// Runs until `stop`.
pub(crate) async fn maintain(security: Arc<SecurityStore>, stop: CancellationToken) {
    let (mut sampled_at, mut is_failing) = (Instant::now(), false);
    while !stop.is_cancelled() {
        let interval = if security.bans.is_used() { INTERVAL } else { IDLE_INTERVAL };
        stop.run_until_cancelled(tokio::time::sleep(interval)).await;
        security.bans.refresh(now_ms());
        if sampled_at.elapsed() < SAMPLE_INTERVAL && !stop.is_cancelled() {
            continue;
        }
        sampled_at = Instant::now();
        security.sample(now_ms());
        let bans = Arc::clone(&security.bans);
        if bans.is_used()
            && let Ok(saved) = tokio::task::spawn_blocking(move || bans.save(now_ms())).await
        {
            if let (Err(error), false) = (&saved, is_failing) {
                tracing::warn!("cannot save the bans: {error}");
            }
            is_failing = saved.is_err();
        }
    }
}

//! Waits with a deadline.

use std::time::Duration;

use tokio::time::{interval, timeout};

/// How long a test waits for something that should happen at once, even on a busy machine.
pub const PATIENCE: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Awaits `future`, and panics after [`PATIENCE`].
pub async fn soon<F: Future>(future: F) -> F::Output {
    timeout(PATIENCE, future).await.expect("it did not happen in time")
}

/// Polls until `holds` returns true, and panics after [`PATIENCE`].
pub async fn until(mut holds: impl FnMut() -> bool) {
    until_some(move || holds().then_some(())).await;
}

/// Polls until `poll` returns a value, and panics after [`PATIENCE`].
pub async fn until_some<T>(mut poll: impl FnMut() -> Option<T>) -> T {
    let mut ticks = interval(POLL_INTERVAL);
    soon(async move {
        loop {
            if let Some(value) = poll() {
                return value;
            }
            ticks.tick().await;
        }
    })
    .await
}

//! Slows the periodic checks down while the configuration has nothing that depends on them.

use std::time::Duration;

use crate::Inner;

/// The longest pause. The checks still run occasionally, to discard the state of deleted groups.
const PAUSE: Duration = Duration::from_secs(5);

impl Inner {
    /// Waits for `tick`, after a pause if failover is unused. Returns false if the node stops. Cancel-safe if `tick` is.
    pub(crate) async fn next_round(&self, tick: impl Future) -> bool {
        let waiting = async {
            self.pause_while_unused().await;
            tick.await;
        };
        self.stop.run_until_cancelled(waiting).await.is_some()
    }

    /// Returns as soon as a traffic group or a global site exists.
    pub(crate) async fn pause_while_unused(&self) {
        let is_used = || {
            let snapshot = self.snapshot.load();
            let config = &snapshot.state.config;
            // Without nodes, the configuration has not been loaded yet.
            config.nodes.is_empty()
                || !config.traffic_groups.is_empty()
                || !config.global_sites.is_empty()
        };
        if !is_used() {
            let mut applied = self.applied.subscribe();
            drop(tokio::time::timeout(PAUSE, applied.wait_for(|_| is_used())).await);
        }
    }
}

//! A node that stops: its groups go to others before it lets go, where others can take them.
//!
//! Invariant: addresses are here until another node is heard to own them, or until a standby has had enough
//! time to take them over. The last owner keeps them while it drains.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use ballast_vrrp::State;
use tokio::time::{Instant, interval, sleep, timeout};

use crate::engine::{Command, LINGER_MAX_TIME, LINGER_MIN_TIME};
use crate::{Ha, Inner};

/// Longest wait for the thread to let go.
const RELEASE_LIMIT: Duration = Duration::from_secs(2);
/// What another node may need beyond an interval, in which it hears of it and waits its skew.
const TAKEN_SLACK: Duration = Duration::from_millis(200);
/// Longest wait for others, however long intervals are.
const TAKEN_LIMIT_MAX: Duration = Duration::from_secs(2);
/// How often it is looked whether others have taken over.
const LOOK_INTERVAL: Duration = Duration::from_millis(5);

impl Ha {
    /// Lets clients go for `limit`, has others take every group over, and gives up with priority 0 what
    /// nobody took, addresses first. If nobody else can take them, they stay until [`Self::release_after`].
    pub async fn release_all(&self, limit: Duration) {
        self.0.is_leaving.store(true, Relaxed);
        let addresses = self.0.held();
        let mut quiet = None;
        if !addresses.is_empty() {
            quiet = Some(self.0.view.quiesce(addresses, limit).await);
            self.0.let_others_take_over().await;
        }
        self.let_clients_finish().await;
        drop(quiet);
        if !self.0.is_last_owner() {
            self.release().await;
        }
    }

    /// Releases the groups that [`Self::release_all`] has kept, once the data plane has `drained`. Requests get as much
    /// time as in a planned failover.
    pub async fn release_after(&self, drained: impl Future<Output = ()>) {
        if self.0.pulse.must_release() {
            return;
        }
        if timeout(LINGER_MAX_TIME, drained).await.is_err() {
            tracing::warn!(
                waited_s = LINGER_MAX_TIME.as_secs(),
                "connections are still open; closing those to floating addresses"
            );
        }
        // The last responses are still in flight, and a node that has started meanwhile may be taking over.
        sleep(LINGER_MIN_TIME).await;
        self.let_clients_finish().await;
        self.release().await;
    }

    async fn release(&self) {
        let addresses = self.0.held();
        if !addresses.is_empty() {
            // Without the addresses, a client that only waits for a response could not be notified.
            let _late = timeout(RELEASE_LIMIT, self.0.cut(addresses)).await;
        }
        self.0.pulse.ask_for_release();
        let (done, released) = std::sync::mpsc::sync_channel(1);
        self.0.command(Command::Release { done });
        let waited = tokio::task::spawn_blocking(move || released.recv_timeout(RELEASE_LIMIT));
        if !matches!(waited.await, Ok(Ok(()))) {
            tracing::warn!("timed out waiting for the VRRP thread to release the traffic groups");
        }
    }

    /// Waits while clients of a move finish what they have begun here, or reach the owner before through this node. A
    /// process that ends, or hands over to another, does so after this.
    pub async fn let_clients_finish(&self) {
        let until = Instant::now() + LINGER_MAX_TIME + TAKEN_SLACK;
        let mut looks = interval(LOOK_INTERVAL);
        let is_moving =
            || self.0.published.load().groups.iter().any(|group| group.lingers || group.relays);
        while is_moving() && Instant::now() < until {
            looks.tick().await;
        }
    }
}

impl Inner {
    async fn let_others_take_over(&self) {
        // A node that has just started can take over before its first heartbeat arrives, so silence is no reason to skip this.
        if self.heartbeat_statuses().is_empty() {
            return;
        }
        let until = Instant::now() + self.taken_limit();
        self.command(Command::Leave);
        let mut looks = interval(LOOK_INTERVAL);
        while self.owns_any() && Instant::now() < until {
            looks.tick().await;
        }
    }

    fn taken_limit(&self) -> Duration {
        let snapshot = self.snapshot.load();
        let published = self.published.load();
        let owned = published.groups.iter().filter(|group| group.view.state == State::Active);
        let intervals = owned.filter_map(|group| {
            let group = snapshot.state.config.traffic_groups.get(&group.name)?;
            Some(Duration::from_millis(group.spec.advert_interval_ms.into()))
        });
        (intervals.max().unwrap_or_default() + TAKEN_SLACK).min(TAKEN_LIMIT_MAX)
    }

    /// Whether this node owns groups, and no other node or router is waiting to take over any of them.
    fn is_last_owner(&self) -> bool {
        let (snapshot, published) = (self.snapshot.load(), self.published.load());
        let mut owned = published.groups.iter().filter(|group| group.view.state == State::Active);
        self.owns_any()
            && owned.all(|group| {
                let spec = snapshot.state.config.traffic_groups.get(&group.name).map(|it| &it.spec);
                // Any router on the network can be the standby of an unsigned group.
                spec.is_some_and(|it| it.is_signed() && it.foreign_routers.is_empty())
                    && !self.has_standby(&group.name)
            })
    }

    fn owns_any(&self) -> bool {
        self.published.load().groups.iter().any(|group| group.view.state == State::Active)
    }
}

//! One process of a node takes its traffic groups over from another: mastership does not move, addresses
//! stay where they are, and nobody on the network is told of anything.
//!
//! Invariant: at most one of the two processes speaks for a group. The one that rests does not; it departs
//! when the other says that it owns the groups, or goes on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use ballast_model::Snapshot;
use ballast_vrrp::State;
use tokio::time::{Instant, interval};

use crate::engine::Command;
use crate::{Ha, epoch};

/// Longest wait for the thread to rest.
const REST_LIMIT: Duration = Duration::from_secs(1);
/// How often it is looked whether groups are owned.
const LOOK_INTERVAL: Duration = Duration::from_millis(2);

/// Groups that are Active, each with whether an operator moved it here.
pub type OwnedGroups = BTreeMap<String, bool>;

impl Ha {
    /// Stops sending and renewing, and takes nothing away; returns the groups that are Active here. Their
    /// addresses last for some seconds, and other nodes wait for three intervals: within that time another
    /// process takes over ([`Ha::resume`]), or this one goes on ([`Ha::go_on`]).
    ///
    /// # Errors
    /// The thread does not run, in a sentence; it may rest or not, and should be told to go on.
    pub async fn rest(&self) -> Result<OwnedGroups, String> {
        // Should it go on, others have heard the new process by then, and nobody of before it any more. On the
        // disk already, for then there is no time to lose.
        let state_dir = self.0.state_dir.clone();
        let current = self.0.epoch.load(Relaxed);
        let reserved = tokio::task::spawn_blocking(move || epoch::next(&state_dir, current)).await;
        let epoch = reserved.map_err(|error| format!("cannot reserve a VRRP epoch: {error}"))?;
        self.0.epoch_after_rest.store(epoch, Relaxed);
        let (done, resting) = std::sync::mpsc::sync_channel(1);
        self.0.command(Command::Rest { done });
        let rested = tokio::task::spawn_blocking(move || resting.recv_timeout(REST_LIMIT)).await;
        if !matches!(rested, Ok(Ok(()))) {
            return Err("timed out waiting for the VRRP thread to pause".to_owned());
        }
        let published = self.0.published.load();
        let active = published.groups.iter().filter(|group| group.view.state == State::Active);
        Ok(active.map(|group| (group.name.clone(), group.view.is_manual)).collect())
    }

    /// Returns once this process speaks for the node.
    pub async fn live(&self) {
        self.0.is_live.cancelled().await;
    }

    /// Goes on after a rest.
    pub fn go_on(&self) {
        let epoch = self.0.epoch_after_rest.load(Relaxed);
        if epoch > 0 {
            self.0.epoch.store(epoch, Relaxed);
            self.0.command(Command::GoOn { epoch });
        }
    }

    /// Ends the thread after a rest, with addresses and devices left as they are.
    pub fn depart(&self) {
        self.0.hooks.depart();
        self.0.command(Command::Depart);
    }

    /// Carries `snapshot` out with these groups owned from the beginning, and speaks for the node from now
    /// on. Returns when each of them is Active, or after `limit` with those that are not.
    pub async fn resume(
        &self,
        groups: OwnedGroups,
        snapshot: Arc<Snapshot>,
        limit: Duration,
    ) -> Vec<String> {
        let index = snapshot.index;
        let wanted: Vec<String> = groups.keys().cloned().collect();
        self.0.command(Command::Assume(groups));
        if index > 0 {
            self.apply(snapshot);
        }
        if let Some((findings, _)) = self.0.inherited.get() {
            self.0.assume_worked(&findings.clients, &findings.listeners);
        }
        self.0.is_live.cancel();
        let until = Instant::now() + limit;
        let mut looks = interval(LOOK_INTERVAL);
        loop {
            looks.tick().await;
            let published = self.0.published.load();
            let is_active = |name: &String| {
                let mut groups = published.groups.iter();
                groups.any(|group| group.name == *name && group.view.state == State::Active)
            };
            let missing: Vec<_> = wanted.iter().filter(|name| !is_active(name)).cloned().collect();
            if missing.is_empty() || Instant::now() >= until {
                return missing;
            }
        }
    }
}

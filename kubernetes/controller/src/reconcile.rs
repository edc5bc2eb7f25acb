//! The main loop. A standby keeps its copy of the objects current, and the leader also applies it.

use std::time::Duration;

use anyhow::Result;
use ballast_kubernetes::{Settings, class_events, unconfirmed};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::lease::Election;
use crate::observe::Observation;
use crate::options::Options;
use crate::report::{self, Report};
use crate::watch::Watched;
use crate::{RETRY_INTERVAL, health, sync};

/// How often refused settings are tried again.
const RESYNC_INTERVAL: Duration = Duration::from_secs(60);
/// How long Ballast can be unreachable before Gateways stop claiming to be programmed. Failing over takes less.
const UNCONFIRMED_AFTER: Duration = Duration::from_secs(10);

pub(crate) struct Reconciler {
    settings: Settings,
    watched: Watched,
    observed: watch::Receiver<Observation>,
    reports: watch::Sender<Report>,
    health: health::Shared,
    failure: Option<String>,
}

impl Reconciler {
    /// Returns once all objects have been listed.
    pub(crate) async fn new(
        settings: Settings,
        client: kube::Client,
        observed: watch::Receiver<Observation>,
        health: health::Shared,
    ) -> Self {
        let watched = Watched::start(&client, settings.uses_node_ports, &health).await;
        Self { settings, watched, observed, reports: report::start(client), health, failure: None }
    }

    pub(crate) async fn run(
        &mut self,
        options: &Options,
        election: Option<&Election>,
    ) -> Result<()> {
        let Some(election) = election else { return self.lead(options).await };
        loop {
            tokio::select! {
                () = election.won() => tracing::info!("this replica is now the leader"),
                never = self.stand_by() => never,
            }
            tokio::select! {
                biased;
                () = election.lost() => tracing::warn!("this replica is no longer the leader"),
                result = self.lead(options) => return result,
            }
            self.health.send_modify(|it| it.is_synced = None);
        }
    }

    async fn stand_by(&mut self) -> ! {
        loop {
            let result = self.observed.borrow_and_update().clone();
            let is_failing = result.is_err();
            self.publish(result.map(|_| Report::default()));
            let pause = if is_failing { RETRY_INTERVAL } else { RESYNC_INTERVAL };
            let _due = timeout_at(Instant::now() + pause, self.changed()).await;
        }
    }

    async fn lead(&mut self, options: &Options) -> Result<()> {
        let (mut ballast, mut resync_at) =
            (sync::Ballast::new(options, self.health.clone())?, Instant::now());
        loop {
            let (started, observed) = (Instant::now(), self.observed.borrow_and_update().clone());
            if started >= resync_at {
                ballast.forget();
                resync_at = started + RESYNC_INTERVAL;
            }
            let result = match observed {
                Ok(observed) => ballast
                    .sync(&self.watched.cluster, observed)
                    .await
                    .map_err(|error| error.to_string()),
                Err(why) => Err(why),
            };
            let is_synced = result.is_ok();
            self.health.send_modify(|it| {
                (it.is_synced, it.sync_duration) = (Some(is_synced), started.elapsed());
                it.sync_error = result.as_ref().err().cloned();
                it.failure_count += u32::from(!is_synced);
            });
            self.publish(result);
            if !is_synced {
                resync_at = Instant::now() + RETRY_INTERVAL;
                while timeout_at(resync_at, self.changed()).await.is_ok() {}
            }
            let _due = timeout_at(resync_at, self.changed()).await;
        }
    }

    async fn changed(&mut self) {
        // The end of the term is noticed in this task, which must not starve under a stream of changes.
        tokio::task::yield_now().await;
        tokio::select! {
            () = self.watched.changed() => {}
            _ = self.observed.changed() => {}
        }
    }

    fn publish(&mut self, result: Result<Report, String>) {
        let result = result.map_err(|why| {
            let text = format!("cannot update Ballast, which keeps its last configuration: {why}");
            // Messages have durations, and each new text would be a new event.
            let words = |text: &str| text.replace(|it: char| !it.is_alphabetic(), "");
            self.failure.clone().filter(|last| words(last) == words(&text)).unwrap_or(text)
        });
        match (std::mem::replace(&mut self.failure, result.as_ref().err().cloned()), &result) {
            (Some(_), Ok(_)) => tracing::info!("Ballast can be updated again"),
            (last, Err(text)) if last.as_ref() != Some(text) => tracing::error!("{text}"),
            _ => {}
        }
        self.reports.send_replace(result.unwrap_or_else(|text| {
            let (cluster, now) = (&self.watched.cluster, crate::now().to_string());
            let why = "the controller cannot reach Ballast, which may be down; see the events of the GatewayClass";
            let health = self.health.borrow();
            // A leader that cannot reach Ballast steps down. If no replica can, the standbys must report it.
            let is_unseen = (health.is_synced.is_some() || health.is_lease_vacant)
                && health.unusable_since.is_some_and(|it| it.elapsed() >= UNCONFIRMED_AFTER);
            let statuses = if is_unseen { unconfirmed(cluster, &self.settings, why, &now) } else { Vec::new() };
            (statuses, class_events(cluster, &self.settings, "SyncFailed", &text))
        }));
    }
}

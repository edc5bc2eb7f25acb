//! Leader election on a Kubernetes Lease.
//!
//! Invariant: a leader that cannot renew stops before another replica may start, so a stale copy of the objects never
//! overwrites a newer configuration. No clocks are compared. (`kube-lease-manager` keeps leading when it is cut off.)

use std::time::Duration;

use anyhow::Result;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::{Api, PostParams};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use crate::health;

const DURATION_S: u8 = 10;
/// How long a renewal entitles the leader to write.
const TERM: Duration = Duration::from_secs(7);
const INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) struct Election {
    api: Api<Lease>,
    name: String,
    identity: String,
    /// This replica leads until then.
    until: watch::Sender<Instant>,
}

impl Election {
    pub(crate) fn new(client: kube::Client, name: &str) -> Self {
        let (host, start) = (
            std::env::var("HOSTNAME").unwrap_or_default(),
            ballast_clock::since_epoch().subsec_nanos(),
        );
        Self {
            api: Api::default_namespaced(client),
            name: name.into(),
            identity: format!("{host}_{start:x}"),
            until: watch::Sender::new(Instant::now()),
        }
    }

    /// Returns once this replica leads.
    pub(crate) async fn won(&self) {
        _ = self.until.subscribe().wait_for(|it| *it > Instant::now()).await;
    }

    /// Returns once it no longer does.
    pub(crate) async fn lost(&self) {
        let remaining = || self.until.borrow().checked_duration_since(Instant::now());
        while let Some(duration) = remaining() {
            sleep(duration).await;
        }
    }

    pub(crate) async fn run(&self, health: &health::Shared) -> ! {
        let (mut seen, mut is_failing) = ((None, Instant::now()), false);
        loop {
            let result = timeout(REQUEST_TIMEOUT, self.campaign(&mut seen, health))
                .await
                .map_err(Into::into)
                .flatten();
            if let Err(error) = &result {
                health.send_modify(|it| it.kubernetes_failed_at = Some(Instant::now().into()));
                if !is_failing {
                    tracing::warn!("cannot use the Lease {}, will retry: {error}", self.name);
                }
            }
            is_failing = result.is_err();
            sleep(INTERVAL).await;
        }
    }

    /// `seen` is the Lease's version, and since when it has been that.
    async fn campaign(
        &self,
        seen: &mut (Option<String>, Instant),
        health: &health::Shared,
    ) -> Result<()> {
        let started = Instant::now();
        let mut lease = self.api.get_opt(&self.name).await?.unwrap_or_default();
        if seen.0 != lease.metadata.resource_version {
            *seen = (lease.metadata.resource_version.clone(), Instant::now());
        }
        let is_expired = seen.1.elapsed().as_secs() >= DURATION_S.into();
        health.send_modify(|it| it.is_lease_vacant = is_expired);
        let may_lead =
            match lease.spec.and_then(|it| it.holder_identity).filter(|it| !it.is_empty()) {
                // Another replica may be able to reach Ballast.
                Some(holder) if holder == self.identity => health.borrow().is_ballast_usable,
                Some(_) if !is_expired => false,
                _ => health.borrow().problem().is_none(),
            };
        if !may_lead {
            return Ok(());
        }
        lease.metadata.name = Some(self.name.clone());
        lease.spec = Some(LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: Some(DURATION_S.into()),
            renew_time: Some(MicroTime(crate::now())),
            ..LeaseSpec::default()
        });
        let written = match seen.0 {
            Some(_) => self.api.replace(&self.name, &PostParams::default(), &lease).await,
            None => self.api.create(&PostParams::default(), &lease).await,
        };
        if !matches!(&written, Err(kube::Error::Api(status)) if status.code == 409) {
            written?;
            self.until.send_replace(started + TERM);
        }
        Ok(())
    }

    /// Lets another replica take over at once. If this fails, the Lease expires.
    pub(crate) async fn resign(&self) {
        let release = async {
            let mut lease = self.api.get(&self.name).await.ok()?;
            lease.spec.as_mut()?.holder_identity.take_if(|it| *it == self.identity)?;
            self.api.replace(&self.name, &PostParams::default(), &lease).await.ok()
        };
        _ = timeout(REQUEST_TIMEOUT, release).await;
    }
}

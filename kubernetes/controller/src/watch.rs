//! Keeps a copy of the Kubernetes objects.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use ballast_kubernetes::{Cluster, Id, Kind};
use futures_util::StreamExt;
use kube::api::{Api, DynamicObject};
use kube::runtime::watcher::{self, Event};
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::health;

/// Watches are renewed this often, which reveals an API server that has silently failed.
pub(crate) const TIMEOUT_S: u32 = 20;
const QUEUE_MAX_COUNT: usize = 4_096;
/// Most status changes are the controller's own, so they are checked in batches.
const STATUS_DELAY: Duration = Duration::from_millis(500);
/// How often a missing CRD is looked for.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(10);

enum Change {
    Put(Value),
    Delete(Id),
    /// A list is complete, and had these objects.
    Listed(BTreeSet<Id>),
}

pub(crate) struct Watched {
    pub(crate) cluster: Cluster,
    changes: mpsc::Receiver<(Kind, Change)>,
    unlisted: BTreeSet<Kind>,
}

impl Watched {
    /// Returns once all kinds have been listed.
    pub(crate) async fn start(
        client: &kube::Client,
        needs_nodes: bool,
        health: &health::Shared,
    ) -> Self {
        let unlisted: BTreeSet<_> =
            Kind::ALL.iter().copied().filter(|it| needs_nodes || *it != Kind::Node).collect();
        let (sender, changes) = mpsc::channel(QUEUE_MAX_COUNT);
        for kind in &unlisted {
            tokio::spawn(watch(
                Api::all_with(client.clone(), &crate::api_resource(*kind)),
                *kind,
                sender.clone(),
                health.clone(),
            ));
        }
        let mut watched = Self { cluster: Cluster::default(), changes, unlisted };
        while !watched.unlisted.is_empty() {
            watched.changed().await;
        }
        health.send_modify(|it| it.is_listed = true);
        tracing::info!("all Kubernetes objects are listed");
        watched
    }

    /// Waits until a new translation is needed. Cancel-safe.
    pub(crate) async fn changed(&mut self) {
        if !self.receive().await {
            _ = tokio::time::timeout(STATUS_DELAY, async { while !self.receive().await {} }).await;
        }
    }

    /// Waits for a change, applies all that are queued, and returns whether one may affect traffic.
    async fn receive(&mut self) -> bool {
        let (mut changes, mut is_urgent) = (Vec::new(), false);
        self.changes.recv_many(&mut changes, QUEUE_MAX_COUNT).await;
        for (kind, change) in changes {
            is_urgent |= !matches!(change, Change::Put(_));
            match change {
                Change::Put(object) => {
                    let id = Id::of(kind, &object);
                    match self.cluster.put(kind, object) {
                        Ok(matters) => is_urgent |= matters,
                        Err(error) => tracing::warn!("cannot read {id}: {error}"),
                    }
                }
                Change::Delete(id) => self.cluster.remove(&id),
                Change::Listed(ids) => {
                    self.cluster.retain(kind, |it| ids.contains(it));
                    self.unlisted.remove(&kind);
                }
            }
        }
        is_urgent
    }
}

async fn watch(
    api: Api<DynamicObject>,
    kind: Kind,
    changes: mpsc::Sender<(Kind, Change)>,
    health: health::Shared,
) -> Option<()> {
    let field_selector = (kind == Kind::Secret).then(|| "type!=helm.sh/release.v1".to_owned());
    let mut events = watcher::watcher(
        api,
        watcher::Config { field_selector, timeout: Some(TIMEOUT_S), ..watcher::Config::default() },
    )
    .boxed();
    let (mut listed, mut was_listed, mut is_failing) = (BTreeSet::new(), false, false);
    let to_json = |mut object: DynamicObject| {
        object.metadata.managed_fields = None;
        json!(object)
    };
    loop {
        let change = match events.next().await? {
            Ok(Event::Init) => {
                listed.clear();
                continue;
            }
            Ok(Event::InitApply(object)) => {
                let object = to_json(object);
                listed.insert(Id::of(kind, &object));
                Change::Put(object)
            }
            Ok(Event::InitDone) => Change::Listed(std::mem::take(&mut listed)),
            Ok(Event::Apply(object)) => Change::Put(to_json(object)),
            Ok(Event::Delete(object)) => Change::Delete(Id::of(kind, &to_json(object))),
            Err(watcher::Error::InitialListFailed(kube::Error::Api(status)))
                if status.code == 404 =>
            {
                if was_listed {
                    tokio::time::sleep(DISCOVERY_INTERVAL).await;
                    continue;
                }
                tracing::warn!("{kind:?} {} is not installed", kind.api()[1]);
                Change::Listed(BTreeSet::new())
            }
            // The version has been compacted, and the watcher lists again.
            Err(watcher::Error::WatchError(status)) if status.code == 410 => continue,
            Err(error) => {
                health.send_modify(|it| it.kubernetes_failed_at = Some(Instant::now()));
                if !std::mem::replace(&mut is_failing, true) {
                    tracing::warn!("cannot watch {kind:?}, will retry: {error}");
                }
                tokio::time::sleep(crate::RETRY_INTERVAL).await;
                continue;
            }
        };
        (was_listed, is_failing) = (was_listed || matches!(change, Change::Listed(_)), false);
        changes.send((kind, change)).await.ok()?;
    }
}

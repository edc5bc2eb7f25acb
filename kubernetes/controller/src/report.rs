//! Writes statuses and events. It runs beside the sync, so that a slow API server delays no traffic change.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use ballast_kubernetes::{CONTROLLER, Event, Id, StatusUpdate};
use futures_util::{StreamExt, stream};
use kube::api::{
    Api, ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams,
};
use serde_json::json;
use tokio::sync::watch;

const PARALLEL_COUNT: usize = 8;
/// Kubernetes deletes events after an hour.
const EVENT_INTERVAL: Duration = Duration::from_secs(30 * 60);

pub(crate) type Report = (Vec<StatusUpdate>, BTreeSet<Event>);

/// Only the latest report is written.
pub(crate) fn start(client: kube::Client) -> watch::Sender<Report> {
    let (sender, mut reports) = watch::channel(Report::default());
    tokio::spawn(async move {
        let (mut sent, mut written) =
            (BTreeMap::<Event, Instant>::new(), HashMap::<Id, String>::new());
        while reports.changed().await.is_ok() {
            let (statuses, events) = reports.borrow_and_update().clone();
            let (count, client, known) = (statuses.len(), &client, &written);
            // A version that was already written has a successor, which the watch will bring.
            let results = stream::iter(statuses).map(|it| async move {
                let is_done = known.get(&it.id) == Some(&it.resource_version)
                    || write_status(client, &it).await;
                is_done.then_some((it.id, it.resource_version))
            });
            written = results
                .buffer_unordered(PARALLEL_COUNT)
                .filter_map(std::future::ready)
                .collect()
                .await;
            sent.retain(|event, at| events.contains(event) && at.elapsed() < EVENT_INTERVAL);
            for event in events {
                if !sent.contains_key(&event) && write_event(client, &event).await {
                    sent.insert(event, Instant::now());
                }
            }
            if written.len() < count {
                tokio::time::sleep(crate::RETRY_INTERVAL).await;
                reports.mark_changed();
            }
        }
    });
    sender
}

/// Returns false if it should be retried.
async fn write_status(
    client: &kube::Client,
    StatusUpdate { id, resource_version, status }: &StatusUpdate,
) -> bool {
    let api: Api<DynamicObject> = match id.namespace.as_str() {
        "" => Api::all_with(client.clone(), &crate::api_resource(id.kind)),
        namespace => Api::namespaced_with(client.clone(), namespace, &crate::api_resource(id.kind)),
    };
    let patch =
        Patch::Merge(json!({"metadata": {"resourceVersion": resource_version}, "status": status}));
    match api.patch_status(&id.name, &PatchParams::default(), &patch).await {
        Ok(_) => true,
        Err(kube::Error::Api(status)) if matches!(status.code, 404 | 409) => true,
        Err(error) => {
            tracing::warn!("cannot write the status of {id}: {error}");
            matches!(error, kube::Error::Api(status) if status.code == 422)
        }
    }
}

async fn write_event(client: &kube::Client, Event { id, uid, reason, message }: &Event) -> bool {
    tracing::warn!(reason, "{id}: {message}");
    let (events, target) = (
        ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "Event")),
        crate::api_resource(id.kind),
    );
    let mut event = DynamicObject::new("", &events).data(json!({
        "type": "Warning", "reason": reason, "message": message, "source": {"component": CONTROLLER},
        "count": 1, "firstTimestamp": crate::now(), "lastTimestamp": crate::now(),
        "involvedObject": {
            "apiVersion": target.api_version, "kind": target.kind, "namespace": id.namespace, "name": id.name, "uid": uid,
        },
    }));
    (event.metadata.name, event.metadata.generate_name) = (None, Some("ballast-".into()));
    let namespace = if id.namespace.is_empty() { "default" } else { &id.namespace };
    let created = Api::namespaced_with(client.clone(), namespace, &events)
        .create(&PostParams::default(), &event)
        .await;
    created.inspect_err(|error| tracing::warn!("cannot create an event for {id}: {error}")).is_ok()
}

//! Events: collected in a bounded ring, streamed as server-sent events, resumed by identifier.
//!
//! Changes of the configuration are everybody's; health and leader are as this node sees them, and
//! of traffic groups it tells its own part.
//! Identifiers grow by one from the time at which the process started, in µs, so that one that was
//! given out by an earlier process, or by another node, is recognised: its reader is told to read
//! everything anew.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::header;
use axum::response::IntoResponse;
use ballast_clock::now_ms;
use ballast_model::event::EventBody;
use ballast_model::{Scope, Snapshot};
use ballast_raft_store::Change;
use bytes::Bytes;
use futures_util::stream;
use tokio::sync::OwnedSemaphorePermit;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Interval, MissedTickBehavior, interval};

use crate::accounts::recovery;
use crate::base::failure::{Answer, Failure};
use crate::changes::released::Release;
use crate::context::app::App;
use crate::context::call::Call;
use crate::context::event_hub::{Hub, Reader};
use crate::context::grant::Grant;
use crate::peers::reports::leader_name;
use crate::scope;

/// How often a comment is sent, so that nobody takes the stream for dead.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);
/// How often it is looked who the leader is.
const LEADER_INTERVAL: Duration = Duration::from_millis(500);
/// What can be asked for.
const KINDS: &[&str] = &["config", "ha", "health", "leader"];

/// Collects events until the API stops.
pub(crate) async fn collect(app: Arc<App>) {
    let mut changes = app.store.changes();
    let mut seen = app.node.events();
    let mut leader_interval = interval(LEADER_INTERVAL);
    leader_interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut leader = leader_name(&app);
    let mut node_is_there = true;
    let mut recovery = None;
    loop {
        tokio::select! {
            () = app.shutdown.cancelled() => return,
            change = changes.recv() => match change {
                Ok(change) => publish_change(&app.events, &change),
                Err(RecvError::Lagged(_)) => app.events.publish(now_ms(), EventBody::Lagged),
                Err(RecvError::Closed) => return,
            },
            event = seen.recv(), if node_is_there => match event {
                Ok(body) => app.events.publish(now_ms(), body),
                Err(RecvError::Lagged(_)) => app.events.publish(now_ms(), EventBody::Lagged),
                Err(RecvError::Closed) => node_is_there = false,
            },
            _ = leader_interval.tick() => {
                recovery::announce(&app, &mut recovery);
                let present = leader_name(&app);
                if present != leader {
                    leader.clone_from(&present);
                    app.events.publish(now_ms(), EventBody::Leader { leader: present });
                }
            }
        }
    }
}

fn publish_change(hub: &Hub, change: &Change) {
    if change.changed.is_empty() {
        return;
    }
    let (index, changed, origin) = (change.index, change.changed.clone(), change.origin.clone());
    hub.publish(change.at_ms, EventBody::Config { index, changed, origin });
}

/// `GET /events`.
pub(crate) fn stream(call: &Call) -> Answer {
    let kinds = kinds(call)?;
    let after = match call.header("last-event-id").or(call.parameter("last_event_id")) {
        None | Some("") => None,
        // What is no identifier of ours can't be resumed after.
        Some(id) => Some(id.parse().unwrap_or(u64::MAX)),
    };
    let permit = Arc::clone(&call.app.event_streams)
        .try_acquire_owned()
        .map_err(|_| Failure::too_many_streams())?;
    let mut keep_alive = interval(KEEP_ALIVE_INTERVAL);
    keep_alive.reset();
    let reader = call.app.events.read(after, now_ms());
    let reader = Stream {
        app: Arc::clone(&call.app),
        scope: call.scope().clone(),
        known: call.app.snapshot(),
        kinds,
        release: Release::of(&call.headers),
        keep_alive,
        preamble: Some(preamble(reader.seen_id)),
        reader,
        _permit: permit,
    };
    let grant = Grant::of(call);
    let body =
        Body::from_stream(stream::unfold((reader, grant), |(mut reader, mut grant)| async move {
            let bytes = grant.guard(reader.next()).await?;
            Some((Ok::<_, Infallible>(bytes), (reader, grant)))
        }));
    let headers =
        [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-store")];
    Ok((headers, body).into_response())
}

/// What is sent at once, so that the client sees the stream open, and knows where to go on if it breaks before
/// anything has happened.
fn preamble(seen_id: Option<u64>) -> Bytes {
    match seen_id {
        Some(id) => format!("retry: 1000\nid: {id}\n\n").into(),
        None => Bytes::from_static(b"retry: 1000\n\n"),
    }
}

fn kinds(call: &Call) -> Answer<Vec<String>> {
    let Some(list) = call.parameter("kinds") else { return Ok(Vec::new()) };
    let kinds: Vec<String> = list.split(',').map(|kind| kind.trim().to_owned()).collect();
    match kinds.iter().find(|kind| !KINDS.contains(&kind.as_str())) {
        None => Ok(kinds),
        Some(unknown) => Err(Failure::not_one_of("kinds", unknown, &KINDS.join(", "))),
    }
}

/// One open stream.
struct Stream {
    app: Arc<App>,
    /// What the reader is limited to.
    scope: Scope,
    /// The configuration at the last event, in which a resource is that was deleted since.
    known: Arc<Snapshot>,
    kinds: Vec<String>,
    /// The released client that reads the stream, if it is one.
    release: Option<&'static Release>,
    reader: Reader,
    keep_alive: Interval,
    preamble: Option<Bytes>,
    _permit: OwnedSemaphorePermit,
}

impl Stream {
    /// The next bytes to send; none when the stream ends.
    async fn next(&mut self) -> Option<Bytes> {
        if let Some(preamble) = self.preamble.take() {
            return Some(preamble);
        }
        loop {
            let event = match self.reader.missed.pop_front() {
                Some(event) => event,
                None => tokio::select! {
                    () = self.app.shutdown.cancelled() => return None,
                    _ = self.keep_alive.tick() => {
                        return Some(Bytes::from_static(b": alive\n\n"));
                    }
                    event = self.reader.live.recv() => match event {
                        Ok(event) => event,
                        Err(RecvError::Lagged(_)) => {
                            self.app.events.lagged(self.app.events.newest_id(), now_ms())
                        }
                        Err(RecvError::Closed) => return None,
                    },
                },
            };
            // Snapshots come before their events.
            let now = self.app.snapshot();
            let configs = [&self.known.state.config, &now.state.config];
            let event = scope::limit_event(&self.scope, configs, event);
            self.known = now;
            let Some(event) = event else { continue };
            let kind = event.body.kind();
            let is_wanted = self.kinds.is_empty()
                || event.body == EventBody::Lagged
                || self.kinds.iter().any(|wanted| wanted == kind);
            if is_wanted {
                let data = match self.release {
                    Some(release) => release.event(&event),
                    None => serde_json::to_string(&*event).ok(),
                };
                let Some(data) = data else { continue };
                return Some(format!("id: {}\nevent: {kind}\ndata: {data}\n\n", event.id).into());
            }
        }
    }
}

#[cfg(test)]
mod tests;

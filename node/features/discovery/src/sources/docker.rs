//! Watches Docker or Podman. Each event leads to a new list of all containers, so a missed event loses nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use ballast_model::{DiscoverySourceSpec, Message, Resource};
use http_body_util::BodyExt;
use serde_json::Value;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::endpoint::{Endpoint, encoded};
use super::{InUse, Outlet, QUERY_PAUSE, RETRY_PAUSE};
use crate::listing::Listing;

mod container;
mod kept;

use container::Container;
use kept::Kept;

/// The longest time between two lists. This finds an engine that hangs.
const LIST_INTERVAL: Duration = Duration::from_secs(5);
/// How long a container that was asked to stop, and is still running, gets no new clients.
const STOP_TIME: Duration = Duration::from_secs(120);
/// SIGINT, SIGQUIT, SIGKILL, SIGTERM, and SIGWINCH, which stops Apache.
const STOP_SIGNALS: [&str; 5] = ["2", "3", "9", "15", "28"];
/// Docker's names for the exit and the removal of a container, and Podman's.
const END_EVENTS: [&str; 4] = ["die", "destroy", "died", "remove"];
const STOPPING_MAX_COUNT: usize = 4_096;
const EVENT_MAX_BYTES: usize = 1 << 20;

/// What the events have shown.
#[derive(Default)]
struct Events {
    changed: Notify,
    /// When each container was asked to stop, by its ID. Docker lists it as running until it has exited.
    stopping: Mutex<BTreeMap<String, Instant>>,
    /// The IDs of the containers that have exited or were removed.
    ended: Mutex<BTreeSet<String>>,
}

pub(super) async fn watch(
    endpoint: &Endpoint,
    source: &Resource<DiscoverySourceSpec>,
    members: InUse,
    outlet: &Outlet,
) -> Infallible {
    let events = Events::default();
    let follow = async {
        // After a reload or an edit of the source, only earlier events show which containers are stopping.
        let (mut has_gap, mut needs_earlier) = (false, true);
        loop {
            // Where a proxy refuses the stream, this loop causes a list at every attempt.
            has_gap = events.follow(endpoint, has_gap, &mut needs_earlier).await.is_none();
            sleep(RETRY_PAUSE).await;
        }
    };
    let list = async {
        // Docker sends the earlier events right after it has opened the stream.
        if timeout(RETRY_PAUSE, events.changed.notified()).await.is_ok() {
            sleep(QUERY_PAUSE).await;
        }
        let members = members.borrow().clone();
        let (mut names, mut kept, mut follows_event) = (
            BTreeMap::new(),
            Kept::new(members.into_iter().map(|it| (it.instance, it.address))),
            false,
        );
        loop {
            let result = list(endpoint, source, &events, &mut names).await;
            let (mut stopped, ended) = (BTreeSet::new(), events.ended_of(&names));
            match &result {
                Ok(listing) if listing.is_complete => kept = Kept::of(listing),
                // An empty list removes no member, so only events and probes show that the containers have gone. Events
                // count for nothing else, because a container may have started again during a gap in them.
                Ok(_) => {
                    kept.require_connections();
                    stopped.extend(kept.probe().await.into_iter().chain(ended));
                }
                Err(_) => {
                    stopped.extend(kept.probe().await);
                    stopped.extend(events.stopping_of(&names));
                }
            }
            // Docker sends some events before its list shows the change, so each is followed by a second list.
            let is_settled = result.is_ok() && !follows_event && !kept.is_probing();
            let pause = if is_settled { LIST_INTERVAL } else { RETRY_PAUSE };
            outlet.stopped.send_replace(stopped);
            outlet.send(result);
            sleep(QUERY_PAUSE).await;
            follows_event = timeout(pause, events.changed.notified()).await.is_ok();
        }
    };
    // Neither ends.
    tokio::select! {
        never = follow => never,
        never = list => never,
    }
}

/// If it finds any, `names` gets the instance name of each container, by its ID.
async fn list(
    endpoint: &Endpoint,
    source: &Resource<DiscoverySourceSpec>,
    events: &Events,
    names: &mut BTreeMap<String, String>,
) -> Result<Listing, Message> {
    let (all, _) =
        endpoint.get::<Vec<Container>>("/containers/json?all=true", Duration::ZERO).await?;
    // Podman's list does not show the health. A container that has just started is in this second list.
    let target =
        format!("/containers/json?filters={}", encoded(r#"{"health":["starting","unhealthy"]}"#));
    let (unhealthy, _) = endpoint.get::<Vec<Container>>(&target, Duration::ZERO).await?;
    let host = endpoint.host_address().await?;
    let mut stopping = events.stopping.lock().unwrap_or_else(PoisonError::into_inner);
    stopping.retain(|_, at| at.elapsed() < STOP_TIME);
    // Each machine can have a container network with the same addresses.
    let is_local = host.is_loopback() || !source.spec.published_ports;
    let mut listing = Listing { is_complete: !all.is_empty(), is_local, ..Listing::default() };
    for container in &all {
        let is_fit = !stopping.contains_key(&container.id)
            && unhealthy.iter().all(|it| it.id != container.id);
        let owner = container.network_owner(&all);
        container.add_to(
            &mut listing,
            source,
            (owner.location(&source.spec, host), owner.ips()),
            is_fit,
        );
    }
    if listing.is_complete {
        *names = all.iter().map(|it| (it.id.clone(), it.instance_name())).collect();
    }
    Ok(listing)
}

impl Events {
    /// Reads the stream of events. Returns none if it breaks, and so leaves a gap.
    async fn follow(
        &self,
        endpoint: &Endpoint,
        has_gap: bool,
        needs_earlier: &mut bool,
    ) -> Option<()> {
        let since_s = (ballast_clock::now_ms() / 1_000).saturating_sub(STOP_TIME.as_secs());
        let since = if *needs_earlier { format!("&since={since_s}") } else { String::new() };
        let target =
            format!("/events?filters={}{since}", encoded(r#"{"type":["container","network"]}"#));
        let opened = timeout(LIST_INTERVAL, endpoint.open(&target)).await;
        // A container that was stopped may have started again unseen, as it does when the engine restarts.
        if has_gap && matches!(opened, Ok(Ok(_))) {
            self.stopping.lock().unwrap_or_else(PoisonError::into_inner).clear();
        }
        self.changed.notify_one();
        let ((mut response, _connection), mut pending) = (opened.ok()?.ok()?, Vec::new());
        *needs_earlier = false;
        while pending.len() < EVENT_MAX_BYTES {
            // A connection that has died without a trace is replaced.
            let Ok(frame) = timeout(LIST_INTERVAL * 12, response.body_mut().frame()).await else {
                return Some(());
            };
            pending.extend_from_slice(frame?.ok()?.data_ref()?);
            while let Some(end) = pending.iter().position(|it| *it == b'\n') {
                self.note(&serde_json::from_slice(&pending[..end]).unwrap_or_default());
                pending.drain(..=end);
            }
        }
        None
    }

    /// Those of `names` whose containers were asked to stop.
    fn stopping_of(&self, names: &BTreeMap<String, String>) -> BTreeSet<String> {
        let stopping = self.stopping.lock().unwrap_or_else(PoisonError::into_inner);
        stopping.keys().filter_map(|id| names.get(id)).cloned().collect()
    }

    /// Those of `names` whose containers have ended. It forgets all others.
    fn ended_of(&self, names: &BTreeMap<String, String>) -> BTreeSet<String> {
        let mut ended = self.ended.lock().unwrap_or_else(PoisonError::into_inner);
        ended.retain(|id| names.contains_key(id));
        ended.iter().filter_map(|id| names.get(id)).cloned().collect()
    }

    fn note(&self, event: &Value) {
        let (action, actor) = (event["Action"].as_str().unwrap_or_default(), &event["Actor"]);
        let id: String = actor["ID"].as_str().unwrap_or_default().chars().take(64).collect();
        let is_stop =
            actor["Attributes"]["signal"].as_str().is_some_and(|it| STOP_SIGNALS.contains(&it));
        let mut stopping = self.stopping.lock().unwrap_or_else(PoisonError::into_inner);
        let mut ended = self.ended.lock().unwrap_or_else(PoisonError::into_inner);
        if action == "start" {
            ended.remove(&id);
        } else if END_EVENTS.contains(&action) && ended.len() < STOPPING_MAX_COUNT {
            ended.insert(id.clone());
        }
        match action {
            "kill" if is_stop && stopping.len() < STOPPING_MAX_COUNT => {
                stopping.insert(id, Instant::now());
            }
            "start" | "destroy" => {
                stopping.remove(&id);
            }
            // Every health check causes these.
            _ if action.starts_with("exec") => return,
            _ => {}
        }
        self.changed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_stop_signal_takes_a_running_container_out() {
        let events = Events::default();
        for (action, signal, count) in
            [("kill", "1", 0), ("kill", "15", 1), ("die", "", 1), ("start", "", 0)]
        {
            events.note(&json!({ "Action": action, "Actor": { "ID": "a", "Attributes": { "signal": signal } } }));
            assert_eq!(events.stopping.lock().unwrap().len(), count, "{action} {signal}");
        }
    }
}

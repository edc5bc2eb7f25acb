//! `GET /tail`: records of requests as they are made on all traffic nodes, as server-sent events.
//!
//! ```text
//!   this node's feed ──────────────────────────┐
//!   other nodes' feeds ── asked in turns ──────┴─► Stream ─► client
//!                         (peer.rs, sessions)
//! ```
//! Invariant: nobody waits for the reader: what it can't take is left out where it is made, counted, and
//! the reader is told how much.

use std::convert::Infallible;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use axum::body::Body;
use axum::http::header;
use axum::response::IntoResponse;
use ballast_model::tail::{
    ANY_REASON, RATE_DEFAULT_PER_S, RATE_MAX_PER_S, TEXT_MAX_BYTES, TailFilter,
};
use ballast_model::{Message, Scope, message};
use ballast_telemetry::FailureReason;
use bytes::Bytes;
use futures_util::stream;
use serde_json::json;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Interval, MissedTickBehavior, interval, sleep};

use crate::base::crypto::random_id;
use crate::base::failure::{Answer, Failure, chain};
use crate::base::node::TailFeed;
use crate::context::app::App;
use crate::context::call::Call;
use crate::context::grant::Grant;
use crate::peers::protocol::{TailAsk, peer_tail};
use crate::scope::limit_record;

/// How often the reader is told what was left out.
const TELL_INTERVAL: Duration = Duration::from_secs(1);
/// How many of those intervals there are between two keep-alive comments.
const KEEP_ALIVE_TICKS: u32 = 15;
/// How long another node may take to answer, besides the time that it waits for records.
const PEER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a node that does not answer is left alone.
const PEER_PAUSE: Duration = Duration::from_secs(2);
/// Events of other nodes on their way to the reader.
const MERGED_MAX_COUNT: usize = 256;
/// How many streams the accounts with one scope can open through a node, so that they leave some for others.
const SCOPE_STREAM_MAX_COUNT: usize = 4;

/// The scope of each stream that is open through this node.
#[derive(Default)]
struct OpenStreams(Mutex<Vec<Weak<Scope>>>);

impl OpenStreams {
    /// Counts a stream of `scope` until the result is dropped.
    fn add(&self, scope: &Scope) -> Answer<Arc<Scope>> {
        let mut open = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|it| it.strong_count() > 0);
        let count = open.iter().filter_map(Weak::upgrade).filter(|it| **it == *scope).count();
        if !scope.is_unlimited() && count >= SCOPE_STREAM_MAX_COUNT {
            return Err(Failure::busy(message!(
                "api.too_many_own_tails",
                "your scope already has {count} live tails open on this node; close one first",
                count
            )));
        }
        let scope = Arc::new(scope.clone());
        open.push(Arc::downgrade(&scope));
        Ok(scope)
    }
}

/// `GET /tail`.
pub(crate) fn stream(call: &Call) -> Answer {
    let filter = filter(call)?;
    let own = own_frontend(call.scope(), &call.app, &filter);
    if own.is_none() && !call.scope().is_unlimited() {
        let why = message!(
            "scope.frontend_required",
            "must name a virtual server in your scope, unless site names a site in it"
        );
        return Err(Failure::parameter("virtual_server", why));
    }
    let app = &call.app;
    let nodes = traffic_nodes(call)?;
    let scope = app.state::<OpenStreams>().add(call.scope())?;
    let permit = Arc::clone(&app.event_streams)
        .try_acquire_owned()
        .map_err(|_| Failure::too_many_streams())?;
    let own_name = app.store.node_name().to_owned();
    let own_id = app.store.node_id();
    let feed = match nodes.iter().any(|(_, id)| *id == own_id) {
        true => Some(
            app.node.tail(filter.clone()).map_err(|why| Failure::busy(Message::verbatim(why)))?,
        ),
        false => None,
    };
    let (sender, others) = mpsc::channel(MERGED_MAX_COUNT);
    let mut followers = JoinSet::new();
    for (name, id) in nodes.into_iter().filter(|(_, id)| *id != own_id) {
        let scope = call.scope().clone();
        let follow = Follow { app: Arc::clone(app), scope, name, id, session: random_id() };
        followers.spawn(follow.run(filter.clone(), sender.clone()));
    }
    let mut tick = interval(TELL_INTERVAL);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    tick.reset();
    let grant = Grant::of(call).for_server(own);
    let reader = Stream {
        app: Arc::clone(app),
        scope,
        own_name,
        feed,
        others,
        _followers: followers,
        _sender: sender,
        tick,
        tick_count: 0,
        preamble: Some(Bytes::from_static(b"retry: 1000\n\n")),
        _permit: permit,
    };
    let body =
        Body::from_stream(stream::unfold((reader, grant), |(mut reader, mut grant)| async move {
            let bytes = grant.guard(reader.next()).await?;
            Some((Ok::<_, Infallible>(bytes), (reader, grant)))
        }));
    let headers =
        [(header::CONTENT_TYPE, "text/event-stream"), (header::CACHE_CONTROL, "no-store")];
    Ok((headers, body).into_response())
}

/// A parameter that is compared with a field of a record.
pub(super) fn text(call: &Call, name: &str) -> Answer<Option<String>> {
    match call.parameter(name) {
        None | Some("") => Ok(None),
        Some(text) if text.len() <= TEXT_MAX_BYTES => Ok(Some(text.to_owned())),
        Some(_) => Err(Failure::parameter(
            name,
            message!("api.too_long", "must not exceed {max} bytes", max = TEXT_MAX_BYTES),
        )),
    }
}

pub(super) fn filter(call: &Call) -> Answer<TailFilter> {
    let text = |name: &str| text(call, name);
    let status = text("status")?.map(|text| text.parse()).transpose();
    let reason = text("reason")?;
    if let Some(value) = reason.as_deref().filter(|it| *it != ANY_REASON)
        && !FailureReason::ALL.iter().any(|known| known.code() == value)
    {
        let why = message!(
            "api.unknown_failure_reason",
            "must be a failure reason, such as no_member, or any (got {value:?})",
            value
        );
        return Err(Failure::parameter("reason", why));
    }
    let (rate, most) = (u64::from(RATE_DEFAULT_PER_S), u64::from(RATE_MAX_PER_S));
    Ok(TailFilter {
        virtual_server: text("virtual_server")?,
        site: text("site")?,
        pool: text("pool")?,
        member: text("member")?,
        status: status.map_err(|_| {
            Failure::parameter(
                "status",
                message!(
                    "api.invalid_status_filter",
                    "must be a status code, class or range, such as 503, 5xx or 400-499, or none"
                ),
            )
        })?,
        reason,
        path_prefix: text("path_prefix")?,
        client: call.client_network()?,
        min_duration_ms: call.number("min_duration_ms", 0, 0, u64::from(u32::MAX))?,
        // In range by the check.
        rate_max_per_s: call.number("rate_max_per_s", rate, 1, most)? as u32,
    })
}

/// The account's site or virtual server that everything that passes the filter was sent to.
fn own_frontend(scope: &Scope, app: &App, filter: &TailFilter) -> Option<String> {
    let mut named = filter
        .site
        .as_deref()
        .map(ballast_model::spec::site::key)
        .into_iter()
        .chain(filter.virtual_server.clone());
    named.find(|key| crate::scope::owns_frontend(scope, &app.snapshot().state.config, key))
}

/// The traffic nodes that are wanted, by name and number: those that are given, or all.
pub(crate) fn traffic_nodes(call: &Call) -> Answer<Vec<(String, u64)>> {
    let snapshot = call.app.snapshot();
    let all = snapshot.state.config.nodes.iter();
    let mut nodes: Vec<_> = all
        .filter(|node| node.spec.role == ballast_model::NodeRole::Traffic)
        .map(|node| (node.name.clone(), node.spec.node_id))
        .collect();
    if let Some(wanted) = call.parameter("node").filter(|wanted| !wanted.is_empty()) {
        nodes.retain(|(name, _)| name == wanted);
        if nodes.is_empty() {
            return Err(Failure::parameter(
                "node",
                message!(
                    "api.not_a_traffic_node",
                    "must name a traffic node (got {wanted:?})",
                    wanted
                ),
            ));
        }
    }
    Ok(nodes)
}

/// An event of the stream.
enum Told {
    Record(String),
    LeftOut(u64),
    Unreachable(String),
}

impl Told {
    fn record(app: &App, scope: &Scope, record: String) -> Self {
        Self::Record(limit_record(scope, &app.snapshot().state.config, record))
    }

    /// As it is sent. What a record is made of is JSON in one line.
    fn bytes(&self, node: &str) -> Bytes {
        let node = json!(node);
        let text = match self {
            Self::Record(record) => {
                let rest = record.strip_prefix('{').unwrap_or(record);
                format!("event: record\ndata: {{\"node\":{node},{rest}\n\n")
            }
            Self::LeftOut(count) => {
                let told = json!({ "node": node, "left_out_count": count });
                format!("event: left_out\ndata: {told}\n\n")
            }
            Self::Unreachable(why) => {
                let told = json!({ "node": node, "why": why });
                format!("event: unreachable\ndata: {told}\n\n")
            }
        };
        text.into()
    }
}

/// Follows another node.
struct Follow {
    app: Arc<App>,
    scope: Scope,
    name: String,
    id: u64,
    session: String,
}

impl Follow {
    /// Ends with the reader.
    async fn run(self, filter: TailFilter, events: mpsc::Sender<Bytes>) {
        let ask = TailAsk { session: self.session.clone(), filter };
        let mut is_told = false;
        loop {
            let asked = peer_tail(&self.app.store, self.id, &ask, PEER_TIMEOUT).await;
            let told = match asked {
                Ok(batch) => {
                    is_told = false;
                    let left_out =
                        (batch.left_out_count > 0).then_some(Told::LeftOut(batch.left_out_count));
                    let error = batch.error.map(Told::Unreachable);
                    let is_refused = error.is_some();
                    let record = |record| Told::record(&self.app, &self.scope, record);
                    for told in batch.records.into_iter().map(record).chain(left_out).chain(error) {
                        if events.send(told.bytes(&self.name)).await.is_err() {
                            return;
                        }
                    }
                    if !is_refused {
                        continue;
                    }
                    None
                }
                Err(error) => Some(Told::Unreachable(chain(&error))),
            };
            if let Some(told) = told.filter(|_| !is_told)
                && events.send(told.bytes(&self.name)).await.is_err()
            {
                return;
            }
            is_told = true;
            sleep(PEER_PAUSE).await;
        }
    }
}

/// One open stream.
struct Stream {
    app: Arc<App>,
    scope: Arc<Scope>,
    own_name: String,
    /// None where this node's records are not wanted.
    feed: Option<Box<dyn TailFeed>>,
    others: mpsc::Receiver<Bytes>,
    /// End when this is dropped.
    _followers: JoinSet<()>,
    /// So that `others` does not end where there are none.
    _sender: mpsc::Sender<Bytes>,
    tick: Interval,
    tick_count: u32,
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
            let has_feed = self.feed.is_some();
            let feed = &mut self.feed;
            let own = async {
                match feed {
                    Some(feed) => feed.next().await,
                    None => None,
                }
            };
            // Cancel-safe: all branches only wait.
            tokio::select! {
                () = self.app.shutdown.cancelled() => return None,
                record = own, if has_feed => {
                    return Some(Told::record(&self.app, &self.scope, record?).bytes(&self.own_name));
                }
                event = self.others.recv() => return event,
                _ = self.tick.tick() => {}
            }
            self.tick_count += 1;
            let left_out_count = self.feed.as_ref().map_or(0, |feed| feed.take_left_out());
            if left_out_count > 0 {
                return Some(Told::LeftOut(left_out_count).bytes(&self.own_name));
            }
            if self.tick_count >= KEEP_ALIVE_TICKS {
                self.tick_count = 0;
                return Some(Bytes::from_static(b": alive\n\n"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_scope_cannot_take_all_streams() {
        let scope = |label: &str| serde_json::from_value::<Scope>(json!([label])).unwrap();
        let (open, web) = (OpenStreams::default(), scope("team=web"));
        let mut held: Vec<_> =
            (0..=SCOPE_STREAM_MAX_COUNT).filter_map(|_| open.add(&web).ok()).collect();
        assert_eq!(held.len(), SCOPE_STREAM_MAX_COUNT);
        assert!(open.add(&scope("team=db")).is_ok());
        held.pop();
        assert!(open.add(&web).is_ok());
    }
}

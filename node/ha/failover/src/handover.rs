//! Moving a group on purpose: the new owner is there before the old one lets go.
//!
//! ```text
//! owner:   idle clients go ─► "hand over" ─► asks ─────────────┐            hears it, lets go once clients have finished
//! target:                                    └─► "take over" ─► adds, advertises, announces
//! ```
//!
//! Invariant: as long as the target has not answered that it owns the group, the owner keeps it. Once it
//! has, the owner lets go, heard or not: two owners would divide the clients.

use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};

use axum::extract::State as Extract;
use axum::routing::post;
use axum::{Json, Router};
use ballast_model::ha::MoveReport;
use ballast_model::{Diagnostic, Message, MessageKey, message};
use ballast_vrrp::announce::MacAddress;
use ballast_vrrp::{NodeId, State};
use serde::{Deserialize, Serialize};

use crate::engine::{Command, LINGER_MAX_TIME, Neighbour, PeerInterface};
use crate::finishing::{self, CLIENTS_FINISHED};
use crate::heartbeat::{self, HEARTBEAT};
use crate::serving::{self, SERVES};
use crate::{Ha, Inner};

/// Path below `/peer/v1/`.
const TAKE_OVER: &str = "ha/take-over";
/// How long clients' idle connections are given to end before a move.
const QUIESCE_LIMIT: Duration = Duration::from_secs(1);
/// How long the new owner may take.
const TAKE_OVER_LIMIT: Duration = Duration::from_secs(2);
/// How long the old owner may take to hear the new one.
const LET_GO_LIMIT: Duration = Duration::from_secs(1);
/// How often it is looked whether it has happened.
const LOOK_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Debug, Serialize, Deserialize)]
struct TakeOver {
    group: String,
    /// The owner, who asks; none from nodes of older versions.
    #[serde(default)]
    from: Option<Owner>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Owner {
    node_id: NodeId,
    /// Where it is reached on the group's segment.
    mac: MacAddress,
    /// Its interfaces, if the group has several there.
    #[serde(default)]
    interfaces: Vec<PeerInterface>,
}

#[derive(Debug, Serialize, Deserialize)]
struct TookOver {
    /// Why not.
    error: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    error_key: Option<Box<MessageKey>>,
}

impl Ha {
    /// The routes that other nodes call, below `/peer/v1/`.
    pub fn peer_router(&self) -> Router {
        Router::new()
            .route(&format!("/{TAKE_OVER}"), post(take_over))
            .route(&format!("/{CLIENTS_FINISHED}"), post(finishing::handle_clients_finished))
            .route(&format!("/{HEARTBEAT}"), post(heartbeat::report))
            .route(&format!("/{SERVES}"), post(serving::respond))
            .route(&format!("/{}", serving::inbound::CONNECTS), post(serving::inbound::respond))
            .route(
                &format!("/{}", serving::handshakes::CLIENTS),
                post(serving::handshakes::respond),
            )
            .route(&format!("/{}", serving::target::REACHES), post(serving::target::respond))
            .with_state(Arc::clone(&self.0))
    }

    /// Moves a group that this node owns to the node `to`, or takes it over where that is this node.
    /// What went wrong is in the report; the owner then is who it was.
    pub async fn move_group(&self, group: &str, to: &str) -> MoveReport {
        let inner = &self.0;
        let owns = inner.state_of(group) == Some(State::Active);
        let mut report = MoveReport {
            group: group.to_owned(),
            from: owns.then(|| inner.node_name.clone()),
            to: to.to_owned(),
            ..MoveReport::default()
        };
        let Some(_moving) = Moving::begin(inner, group) else {
            (report.error, report.error_key) = error_parts(Err(message!(
                "failover.in_progress",
                "a planned failover of this traffic group is already in progress"
            )));
            return report;
        };
        let moved = if to == inner.node_name {
            let started = Instant::now();
            let taken = inner.take_over(group, None).await;
            report.moved_ms = millis(started);
            taken
        } else if owns {
            inner.hand_over(group, to, &mut report).await
        } else {
            Err(message!(
                "failover.not_owner",
                "node {node} is not the owner of the traffic group",
                node = inner.node_name
            ))
        };
        (report.error, report.error_key) = error_parts(moved);
        report
    }
}

impl Inner {
    async fn hand_over(
        &self,
        group: &str,
        to: &str,
        report: &mut MoveReport,
    ) -> Result<(), Message> {
        let snapshot = self.snapshot.load_full();
        let target = snapshot.state.config.nodes.get(to);
        let unknown = || message!("failover.no_such_node", "node {to} does not exist", to);
        let target_id = target.ok_or_else(unknown)?.spec.node_id;
        let attached = self
            .attached
            .load_full()
            .ok_or_else(|| message!("failover.node_starting", "this node is starting"))?;
        let store = &attached.store;
        let refusal = |error: Message| {
            message!("failover.refused", "node {to} cannot take over: {error}", to, error)
        };
        if let Some(hindrance) = serving::target::test(self, store, group, target_id).await {
            return Err(refusal(Diagnostic::from(hindrance).to_message()));
        }
        let started = Instant::now();
        // Until all is done: who connects meanwhile is told to come again, too.
        let _quiet = self.view.quiesce(self.held_of(group), QUIESCE_LIMIT).await;
        report.quiesced_ms = millis(started);
        let started = Instant::now();
        let was_manual = self.is_manual(group);
        self.command(Command::HandOver { group: group.to_owned(), to: target_id });
        let published = self.published.load_full();
        let from = published.groups.iter().find(|it| it.name == group).map(|it| Owner {
            node_id: store.node_id(),
            mac: it.mac,
            interfaces: PeerInterface::list(&it.layout),
        });
        let ask = TakeOver { group: group.to_owned(), from };
        let asked = store.peers().call::<_, TookOver>(target_id, TAKE_OVER, &ask, TAKE_OVER_LIMIT);
        let answer = asked.await;
        let refused = match &answer {
            Ok(TookOver { error: Some(error), error_key }) => {
                Some(refusal(Message::from_parts(error, error_key.clone())))
            }
            Err(error) if error.is_certainly_not_sent() => Some(message!(
                "failover.unreachable",
                "cannot reach node {to}: {error}",
                to,
                error = error.to_message()
            )),
            _ => None,
        };
        if let Some(refused) = refused {
            if was_manual && self.state_of(group) == Some(State::Active) {
                // It was moved here, and stays as if nobody had asked.
                self.command(Command::TakeOver { group: group.to_owned(), from: None });
            }
            return Err(refused);
        }
        let is_gone = self.is_let_go(group).await;
        report.moved_ms = millis(started);
        match answer {
            _ if is_gone => Ok(()),
            // It may have got the question: then it is heard sooner or later, or nobody took over.
            Err(error) => Err(message!(
                "failover.unconfirmed",
                "node {to} did not confirm the takeover: {error}",
                to,
                error = error.to_message()
            )),
            Ok(_) => {
                tracing::warn!(
                    group,
                    to,
                    "no VRRP advertisements received from the new owner; check the network between the nodes"
                );
                self.command(Command::StepDown { group: group.to_owned() });
                let is_gone = self.is_let_go(group).await;
                is_gone.then_some(()).ok_or_else(|| {
                    message!(
                        "failover.not_released",
                        "node {to} has taken over, but this node has not released the traffic group",
                        to
                    )
                })
            }
        }
    }

    async fn is_let_go(&self, group: &str) -> bool {
        self.wait_for(group, LET_GO_LIMIT, |state| state != Some(State::Active)).await
    }

    fn is_manual(&self, group: &str) -> bool {
        let published = self.published.load();
        published.groups.iter().any(|running| running.name == group && running.view.is_manual)
    }

    async fn take_over(&self, group: &str, from: Option<Owner>) -> Result<(), Message> {
        let unable = {
            let judgements = self.judgements.load();
            let judgement = judgements.groups.get(group).ok_or_else(|| {
                message!("failover.not_in_group", "the node is not part of this traffic group")
            })?;
            judgement.unable.clone()
        };
        let published = self.published.load_full();
        let running = published.groups.iter().find(|running| running.name == group);
        if let Some(why) = unable.or_else(|| running?.layout.faults().next()) {
            return Err(why.to_string().into());
        }
        let from = from.map(|Owner { node_id, mac, interfaces }| {
            (node_id, Neighbour { mac, interfaces, linger_time: LINGER_MAX_TIME })
        });
        self.command(Command::TakeOver { group: group.to_owned(), from });
        if self.wait_for(group, TAKE_OVER_LIMIT, |state| state == Some(State::Active)).await {
            return Ok(());
        }
        let published = self.published.load();
        let running = published.groups.iter().find(|running| running.name == group);
        Err(match running {
            None => {
                message!("failover.not_running", "the traffic group is not running on that node")
            }
            Some(running) => {
                let why = running.missing.as_deref().map(Message::from);
                why.unwrap_or_else(|| {
                    let state = &running.view.state;
                    message!("failover.state_unchanged", "the node remains in state {state}", state)
                })
            }
        })
    }

    pub(crate) fn state_of(&self, group: &str) -> Option<State> {
        let published = self.published.load();
        published.groups.iter().find(|running| running.name == group).map(|g| g.view.state)
    }

    fn held_of(&self, group: &str) -> Vec<std::net::IpAddr> {
        let published = self.published.load();
        let running = published.groups.iter().find(|running| running.name == group);
        running.map(|running| running.held.clone()).unwrap_or_default()
    }

    async fn wait_for(
        &self,
        group: &str,
        limit: Duration,
        is_reached: impl Fn(Option<State>) -> bool,
    ) -> bool {
        let started = Instant::now();
        let mut looks = tokio::time::interval(LOOK_INTERVAL);
        while started.elapsed() < limit {
            looks.tick().await;
            if is_reached(self.state_of(group)) {
                return true;
            }
        }
        false
    }
}

/// A group that is being moved: one move at a time.
struct Moving<'a> {
    inner: &'a Inner,
    group: &'a str,
}

impl<'a> Moving<'a> {
    fn begin(inner: &'a Inner, group: &'a str) -> Option<Self> {
        let mut moving = inner.moving.lock().unwrap_or_else(PoisonError::into_inner);
        moving.insert(group.to_owned()).then_some(Self { inner, group })
    }
}

impl Drop for Moving<'_> {
    fn drop(&mut self) {
        let mut moving = self.inner.moving.lock().unwrap_or_else(PoisonError::into_inner);
        moving.remove(self.group);
    }
}

async fn take_over(
    Extract(inner): Extract<Arc<Inner>>,
    Json(ask): Json<TakeOver>,
) -> Json<TookOver> {
    let (error, error_key) = error_parts(inner.take_over(&ask.group, ask.from).await);
    Json(TookOver { error, error_key })
}

/// The `error` and `error_key` fields of a result.
fn error_parts(result: Result<(), Message>) -> (Option<String>, Option<Box<MessageKey>>) {
    match result {
        Ok(()) => (None, None),
        Err(error) => (Some(error.text), error.key),
    }
}

fn millis(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}

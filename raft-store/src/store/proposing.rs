//! Proposing a command and reading linearizably, on the leader or through it.
//!
//! Invariant: a command without an idempotency key is handed to Raft at most once.

use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use ballast_model::message::MessageKey;
use ballast_model::{Command, FieldErrors, Message, Outcome, Rejection, Snapshot, message};
use bytes::Bytes;
use openraft::ServerState;
use openraft::error::{CheckIsLeaderError, ClientWriteError, RaftError};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, timeout};

use super::status::leads_with_quorum;
use super::{ProposeError, Store};
use crate::raft::EncodedCommand;
use crate::transport::network::time_for;
use crate::transport::{PROPOSAL_MAX_BYTES, READ_INDEX};

/// How long to look for a leader with a quorum. An election takes one to two seconds, two in a row
/// seldom more than three.
const LEADER_WAIT: Duration = Duration::from_secs(5);
/// How long the leader waits for a command to be committed and applied, and how much longer for its size and that
/// of those before it.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);
const SLOWEST_BYTES_PER_S: usize = 512 * 1024;
/// How long one may go on with a command that may be repeated.
const REPEAT_FOR: Duration = Duration::from_secs(25);
/// How long a former leader may take to answer once another leads.
const LAST_ANSWER_WAIT: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(50);
/// How long to wait until what the leader has applied is applied here too.
const APPLIED_WAIT: Duration = Duration::from_secs(2);
/// How long a quorum may take to confirm who leads.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);
/// Commands above this size are checked on a thread that may take its time, and those with more edits written down there.
const INLINE_MAX_BYTES: usize = 64 * 1024;
const INLINE_MAX_COUNT: usize = 64;

/// What the leader answers to a command.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub(super) enum Answer {
    Done {
        outcome: Outcome,
    },
    /// Certainly not done, for it is not the leader.
    NotLeader,
    /// Certainly not done, for it has no quorum.
    NoQuorum(Reason),
    /// Certainly not done, for the cluster could not decide on anything afterwards.
    QuorumAtRisk(Reason),
    Unknown,
    Stopped,
}

/// What the leader answers to a question for the read index.
#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "answer", rename_all = "snake_case")]
pub(super) enum ReadAnswer {
    Index { index: u64 },
    NotLeader,
    NoQuorum(Reason),
    Stopped,
}

/// Why the leader declined a request. Older nodes send and read only the text.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Reason {
    why: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    why_key: Option<Box<MessageKey>>,
}

impl From<Message> for Reason {
    fn from(message: Message) -> Self {
        Self { why: message.text, why_key: message.key }
    }
}

impl From<Reason> for Message {
    fn from(reason: Reason) -> Self {
        Self::from_parts(reason.why, reason.why_key)
    }
}

/// A command as the log would hold it: written down, and read again as every node will read it.
#[derive(Clone)]
pub struct Proposal {
    command: Arc<Command>,
    encoded: EncodedCommand,
    /// Where it was found to be good.
    rehearsed_on: Option<Arc<Snapshot>>,
}

impl Proposal {
    /// Writes a command down. What of it has to be sealed must be.
    ///
    /// # Errors
    /// It could not be read again: an entry that can't be read stops every node for good.
    pub async fn prepare(command: Arc<Command>) -> Result<Self, Rejection> {
        if command.body.edits().len() <= INLINE_MAX_COUNT {
            return Self::of(&command);
        }
        let preparing = tokio::task::spawn_blocking(move || Self::of(&command));
        preparing.await.unwrap_or_else(|error| Err(unusable(&error)))
    }

    fn of(command: &Command) -> Result<Self, Rejection> {
        let mut encoded = EncodedCommand::encode(command).map_err(|error| unusable(&error))?;
        let command = encoded.decode().map_err(|error| unusable(&error))?;
        Ok(Self { command, encoded, rehearsed_on: None })
    }

    /// Reads what another node has sent.
    ///
    /// # Errors
    /// Why it can't be read.
    pub(super) async fn receive(body: Bytes) -> Result<Self, String> {
        let is_small = body.len() <= INLINE_MAX_BYTES;
        let read = move || {
            let mut encoded: EncodedCommand = serde_json::from_slice(&body)?;
            let command = encoded.decode()?;
            Ok(Self { command, encoded, rehearsed_on: None })
        };
        let read: Result<Self, serde_json::Error> = match is_small {
            true => read(),
            false => tokio::task::spawn_blocking(read).await.map_err(|error| error.to_string())?,
        };
        read.map_err(|error| error.to_string())
    }

    /// Notes that nothing was wrong with it when it was rehearsed on `snapshot`. It is not rehearsed again while that is
    /// the newest.
    #[must_use]
    pub fn rehearsed_on(self, snapshot: Arc<Snapshot>) -> Self {
        Self { rehearsed_on: Some(snapshot), ..self }
    }
}

impl Store {
    pub(super) async fn propose_command(
        &self,
        proposal: &Proposal,
    ) -> Result<Outcome, ProposeError> {
        let bytes = proposal.encoded.len_bytes();
        if bytes > PROPOSAL_MAX_BYTES {
            return Err(ProposeError::TooLarge { bytes, max: PROPOSAL_MAX_BYTES });
        }
        let may_repeat = proposal.command.idempotency.is_some();
        let started = Instant::now();
        let mut is_open = false;
        loop {
            let mut why = None;
            match self.propose_once(proposal).await {
                Answer::Done { outcome } => {
                    self.wait_for_outcome(&outcome).await;
                    return Ok(outcome);
                }
                Answer::QuorumAtRisk(why) => {
                    return Err(ProposeError::QuorumAtRisk { why: why.into() });
                }
                Answer::Unknown if !may_repeat => return Err(ProposeError::Unknown),
                Answer::Unknown => is_open = true,
                Answer::Stopped => return Err(self.why_stopped()),
                Answer::NotLeader => {}
                Answer::NoQuorum(said) => why = Some(said.into()),
            }
            let has_waited = if is_open {
                started.elapsed() > REPEAT_FOR
            } else {
                self.has_waited_for_leader(started)
            };
            if has_waited {
                return Err(if is_open {
                    ProposeError::Unknown
                } else {
                    ProposeError::NoQuorum { why: why.unwrap_or_else(|| self.why_no_quorum()) }
                });
            }
            tokio::select! {
                () = tokio::time::sleep(PAUSE) => {}
                () = self.0.stop.cancelled() => return Err(ProposeError::Stopped),
            }
        }
    }

    async fn propose_once(&self, proposal: &Proposal) -> Answer {
        let metrics = self.metrics();
        if metrics.running_state.is_err() || self.has_ended() {
            return Answer::Stopped;
        }
        match metrics.current_leader {
            Some(leader) if leader == self.node_id() => self.propose_here(proposal.clone()).await,
            Some(leader) => self.forward(leader, proposal).await,
            None => Answer::NotLeader,
        }
    }

    /// Whether this process no longer speaks for its node.
    pub(super) fn has_ended(&self) -> bool {
        self.0.stop.is_cancelled() || self.0.contact.starts.is_copied()
    }

    /// Proposes on this node, if it leads.
    pub(super) async fn propose_here(&self, proposal: Proposal) -> Answer {
        let Proposal { command, encoded, rehearsed_on } = proposal;
        let metrics = self.metrics();
        if metrics.state != ServerState::Leader || self.has_ended() {
            return Answer::NotLeader;
        }
        if !leads_with_quorum(&metrics) {
            return Answer::NoQuorum(self.why_no_quorum().into());
        }
        let newest = self.snapshot();
        let is_rehearsed = rehearsed_on.is_some_and(|snapshot| Arc::ptr_eq(&snapshot, &newest));
        drop(newest);
        if !is_rehearsed && self.rejection(&command, &encoded).await.is_some() {
            // What is applied here may lag behind what was acknowledged, or another may lead by
            // now: a refusal counts only when a quorum has confirmed this leader.
            match self.read_index_here().await {
                ReadAnswer::Index { .. } => {}
                ReadAnswer::NotLeader => return Answer::NotLeader,
                ReadAnswer::NoQuorum(why) => return Answer::NoQuorum(why),
                ReadAnswer::Stopped => return Answer::Stopped,
            }
            if let Some(rejection) = self.rejection(&command, &encoded).await {
                return Answer::Done { outcome: Outcome::Rejected { rejection } };
            }
        }
        if let Some(why) = self.quorum_risk(&command.body).await {
            return Answer::QuorumAtRisk(why.into());
        }
        let writing = Writing::begin(&self.0.writing_bytes, encoded.len_bytes());
        let limit = COMMIT_TIMEOUT + time_for(writing.with_others, SLOWEST_BYTES_PER_S);
        match timeout(limit, self.0.raft.client_write(encoded)).await {
            Ok(Ok(written)) => match written.data {
                Some(outcome) => Answer::Done { outcome },
                None => Answer::Unknown,
            },
            // Raft says so only before it takes the command, or when the entry was overwritten.
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_)))) => Answer::NotLeader,
            Ok(Err(error)) => {
                tracing::warn!(%error, "outcome of the write is unknown");
                Answer::Unknown
            }
            Err(_) => Answer::Unknown,
        }
    }

    /// Why the command would be rejected as things stand here.
    async fn rejection(
        &self,
        command: &Arc<Command>,
        encoded: &EncodedCommand,
    ) -> Option<Rejection> {
        let snapshot = self.snapshot();
        if encoded.len_bytes() <= INLINE_MAX_BYTES {
            return snapshot.state.check(command).err();
        }
        let command = Arc::clone(command);
        let checking = tokio::task::spawn_blocking(move || snapshot.state.check(&command).err());
        checking.await.unwrap_or_else(|error| Some(unusable(&error)))
    }

    async fn forward(&self, leader: u64, proposal: &Proposal) -> Answer {
        // Cancel-safe: what is cancelled is over.
        tokio::select! {
            answer = self.forward_to_leader(leader, &proposal.command.body, &proposal.encoded) => answer,
            () = self.lead_is_lost(leader) => Answer::Unknown,
        }
    }

    /// Resolves once a node has not led with a quorum for as long as a command may take; soon where another leads.
    async fn lead_is_lost(&self, leader: u64) {
        let mut led_at = Instant::now();
        loop {
            tokio::time::sleep(PAUSE).await;
            let now_leading = self.metrics().current_leader;
            if now_leading == Some(leader) && self.0.contact.leader_has_quorum() {
                led_at = Instant::now();
            }
            let is_replaced = now_leading.is_some_and(|other| other != leader);
            if led_at.elapsed() > if is_replaced { LAST_ANSWER_WAIT } else { COMMIT_TIMEOUT } {
                return;
            }
        }
    }

    /// Lets a caller who goes on to read here find what it wrote.
    async fn wait_for_outcome(&self, outcome: &Outcome) {
        if let Outcome::Applied { index, .. } | Outcome::Replayed { index } = outcome {
            self.wait_applied(*index, APPLIED_WAIT).await;
        }
    }

    /// Whether `index` was applied here in time.
    pub(super) async fn wait_applied(&self, index: u64, within: Duration) -> bool {
        let mut snapshots = self.watch();
        let applied = snapshots.wait_for(|snapshot| snapshot.index >= index);
        matches!(timeout(within, applied).await, Ok(Ok(_)))
    }

    pub(super) async fn barrier(&self) -> Result<u64, ProposeError> {
        let started = Instant::now();
        loop {
            let mut why = None;
            match self.read_index().await {
                ReadAnswer::Index { index } => {
                    let applied = self.wait_applied(index, COMMIT_TIMEOUT).await;
                    return if applied { Ok(index) } else { Err(ProposeError::Unknown) };
                }
                ReadAnswer::Stopped if self.has_failed() || self.has_ended() => {
                    return Err(self.why_stopped());
                }
                // It is the leader's store that has stopped.
                ReadAnswer::Stopped | ReadAnswer::NotLeader => {}
                ReadAnswer::NoQuorum(said) => why = Some(said.into()),
            }
            if self.has_waited_for_leader(started) {
                let why = why.unwrap_or_else(|| self.why_no_quorum());
                return Err(ProposeError::NoQuorum { why });
            }
            tokio::select! {
                () = tokio::time::sleep(PAUSE) => {}
                () = self.0.stop.cancelled() => return Err(ProposeError::Stopped),
            }
        }
    }

    /// Whether looking for a leader any longer is in vain; at once where there has been none for
    /// long.
    fn has_waited_for_leader(&self, started: Instant) -> bool {
        started.elapsed() > LEADER_WAIT || self.0.contact.without_quorum() > LEADER_WAIT
    }

    async fn read_index(&self) -> ReadAnswer {
        let metrics = self.metrics();
        if metrics.running_state.is_err() || self.has_ended() {
            return ReadAnswer::Stopped;
        }
        match metrics.current_leader {
            Some(leader) if leader == self.node_id() => self.read_index_here().await,
            Some(leader) => {
                let asked = self.0.peers.call_path(leader, READ_INDEX, &(), CONFIRM_TIMEOUT).await;
                asked.unwrap_or(ReadAnswer::NotLeader)
            }
            None => ReadAnswer::NotLeader,
        }
    }

    /// The index up to which a linearizable read must have been applied, if this node leads; it has
    /// been applied here on return.
    pub(super) async fn read_index_here(&self) -> ReadAnswer {
        let no_quorum = || ReadAnswer::NoQuorum(self.why_no_quorum().into());
        match timeout(CONFIRM_TIMEOUT, self.0.raft.ensure_linearizable()).await {
            Ok(Ok(read)) => ReadAnswer::Index { index: read.map_or(0, |read| read.index) },
            Ok(Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(_)))) => {
                ReadAnswer::NotLeader
            }
            Ok(Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_)))) | Err(_) => {
                no_quorum()
            }
            Ok(Err(RaftError::Fatal(_))) => ReadAnswer::Stopped,
        }
    }
}

/// A command on its way into the log.
struct Writing<'a> {
    bytes: usize,
    /// With those that are on their way already: it has to wait for them.
    with_others: usize,
    all: &'a AtomicUsize,
}

impl<'a> Writing<'a> {
    fn begin(all: &'a AtomicUsize, bytes: usize) -> Self {
        Self { bytes, with_others: all.fetch_add(bytes, Ordering::Relaxed) + bytes, all }
    }
}

impl Drop for Writing<'_> {
    fn drop(&mut self) {
        self.all.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Refuses a command that can't be read or judged.
pub(super) fn unusable(error: &dyn Display) -> Rejection {
    let mut errors = FieldErrors::default();
    errors.here("unusable", message!("store.unusable", "cannot be stored: {error}", error));
    Rejection::Invalid { errors: errors.into_vec() }
}

#[cfg(test)]
mod tests;

//! openraft's messages, carried by [`Peers`].
//!
//! ```text
//! append ──────────────────────────────────────────────────────► answer     (a connection of its own)
//!        └─ beat ─► answer ─ beat ─► answer ─ beat ─► …                      (spare connections)
//! ```
//!
//! A beat is an extra heartbeat beside an append that has no response yet. Ordinary heartbeats get beats too: on a congested
//! link, TCP's retransmissions can hold up one connection for longer than the election timeout.
//!
//! Invariant: an entry of any accepted size gets through, however slow the link, and the other node hears of its
//! leader meanwhile. openraft gives up on an append after one heartbeat interval and sends it again, with what was
//! written since: what was sent goes on in the background, and the repetition waits for the same answer.

#![expect(clippy::result_large_err, reason = "openraft decides what its errors hold")]

use std::io;
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use openraft::BasicNode;
use openraft::error::{
    Fatal, InstallSnapshotError, NetworkError, RPCError, RaftError, RemoteError, Unreachable,
};
use openraft::network::{Backoff, RPCOption, RaftNetwork, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, InstallSnapshotRequest, InstallSnapshotResponse,
    VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio_util::task::AbortOnDropHandle;

use super::client::{PeerError, Peers};
use super::{APPEND, APPEND_COMPRESSED, SNAPSHOT, VOTE};
use crate::compressed;
use crate::raft::{LogId, SnapshotMeta, TypeConfig, Vote, command_bytes};
use crate::storage::flushes::Flushes;

/// Connections to a follower that are kept open for beats. Once a link is congested, a handshake takes too long.
const SPARE_CONNECTION_COUNT: usize = 6;
/// How long an append may take, and how much longer for its size: the slowest link that is fast enough.
const APPEND_TIMEOUT: Duration = Duration::from_secs(1);
const SLOWEST_BYTES_PER_S: usize = 32 * 1024;
/// Pause before a beat.
const BEAT_PAUSE: Duration = Duration::from_millis(150);
/// How long a beat may take. It allows for a handshake on a congested link, and a timeout costs the beat's connection.
const BEAT_TIMEOUT: Duration = Duration::from_secs(3);
/// Beats without a response in a row after which an append is given up, and sent again.
const BEAT_MISSED_MAX_COUNT: u32 = 3;
/// Pauses before the next attempt to reach a node that can't be reached. Short ones: a node that
/// comes back campaigns where it hears nothing for an election timeout.
const BACKOFF_MS: [u64; 4] = [50, 100, 200, 400];

type Error<E = openraft::error::Infallible> = RPCError<u64, BasicNode, RaftError<u64, E>>;

/// Makes a [`PeerNetwork`] for each node.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) peers: Peers,
    /// Of this node's log.
    pub(crate) flushes: Flushes,
}

/// The way to one node.
pub(crate) struct PeerNetwork {
    node_id: u64,
    peers: Peers,
    flushes: Flushes,
    append: Option<Append>,
    /// Whether an append was started before. openraft makes a network for the single heartbeat that confirms a read,
    /// which needs neither beats nor spare connections.
    is_replication: bool,
    /// The task that last opened spare connections.
    spares: Option<AbortOnDropHandle<()>>,
}

/// An append that is on its way.
struct Append {
    of: AppendKey,
    answer: Exchange,
    /// What the other node hears of its leader meanwhile.
    beat: Option<Exchange>,
    beats_missed_count: u32,
}

/// A call that goes on while nobody waits for it, and ends when nobody will.
struct Exchange(JoinHandle<Result<Bytes, PeerError>>);

impl Exchange {
    fn start(peers: &Peers, node_id: u64, body: Bytes, timeout: Duration) -> Self {
        let peers = peers.clone();
        Self(tokio::spawn(async move { peers.exchange(node_id, APPEND, body, timeout).await }))
    }

    /// Sends a beat after each pause, until one has a result.
    fn start_beats(peers: &Peers, node_id: u64, body: Bytes) -> Self {
        let peers = peers.clone();
        Self(tokio::spawn(async move {
            let mut beats = FuturesUnordered::new();
            loop {
                tokio::select! {
                    () = tokio::time::sleep(BEAT_PAUSE) => {
                        beats.push(peers.spawn_exchange(node_id, APPEND, body.clone(), BEAT_TIMEOUT));
                    }
                    Some(Ok(Some(answer))) = beats.next() => return answer,
                }
            }
        }))
    }

    /// Sends an append compressed.
    fn start_compressed(
        peers: &Peers,
        node_id: u64,
        rpc: AppendEntriesRequest<TypeConfig>,
        timeout: Duration,
    ) -> Self {
        let peers = peers.clone();
        Self(tokio::spawn(async move {
            let body = tokio::task::spawn_blocking(move || compressed::encode(&rpc)).await;
            let body = body.map_err(io::Error::other).flatten();
            let body = body.map_err(|e| PeerError::Format { node_id, why: e.to_string() })?;
            peers.exchange(node_id, APPEND_COMPRESSED, body.into(), timeout).await
        }))
    }

    /// The answer; the call goes on where this is cancelled.
    async fn answer(&mut self) -> Result<Result<Bytes, PeerError>, NetworkError> {
        (&mut self.0).await.map_err(|e| NetworkError::new(&e))
    }
}

impl Drop for Exchange {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// What tells appends apart.
struct AppendKey {
    vote: Vote,
    previous: Option<LogId>,
    last: Option<LogId>,
}

impl AppendKey {
    /// Whether its entries are the first of those, or all: more have come since, and it need not begin anew for them.
    fn begins(&self, other: &Self) -> bool {
        let is_same_place = (self.vote, self.previous) == (other.vote, other.previous);
        is_same_place && self.last.is_some() == other.last.is_some() && self.last <= other.last
    }
}

/// The part of a snapshot's chunk that is sent as JSON, before the bytes.
#[derive(Serialize, Deserialize)]
struct ChunkHead {
    vote: Vote,
    meta: SnapshotMeta,
    offset: u64,
    done: bool,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = PeerNetwork;

    async fn new_client(&mut self, node_id: u64, node: &BasicNode) -> PeerNetwork {
        // The membership has the address that the node joined with; it may have moved since.
        self.peers.learn_new(node_id, &node.addr);
        PeerNetwork::new(node_id, self.peers.clone(), self.flushes.clone())
    }
}

impl RaftNetwork<TypeConfig> for PeerNetwork {
    async fn append_entries(
        &mut self,
        rpc: AppendEntriesRequest<TypeConfig>,
        _option: RPCOption,
    ) -> Result<AppendEntriesResponse<u64>, Error> {
        // Others may have been quicker to write an entry than this node.
        if let Some(committed) = rpc.leader_commit {
            let flushed = self.flushes.reached(committed.index).await;
            flushed.map_err(|e| NetworkError::new(&e))?;
        }
        // What is committed meanwhile is told beside entries on their way, which would have to begin anew.
        let is_under_way = |append: &Append| append.of.last.is_some() && append.of.vote == rpc.vote;
        if rpc.entries.is_empty() && self.append.as_ref().is_some_and(is_under_way) {
            let body = to_json(&rpc)?;
            return self
                .read(self.peers.exchange(self.node_id, APPEND, body, APPEND_TIMEOUT).await);
        }
        let of = AppendKey {
            vote: rpc.vote,
            previous: rpc.prev_log_id,
            last: rpc.entries.last().map(|entry| entry.log_id),
        };
        let mut append = match self.append.take() {
            Some(append) if append.of.begins(&of) => append,
            _ => self.start_append(of, &rpc)?,
        };
        let is_replication = std::mem::replace(&mut self.is_replication, true);
        // An answered beat tells openraft which entry the node has, so there must be one.
        if is_replication && rpc.prev_log_id.is_some() && append.beat.is_none() {
            append.beat = Some(self.start_beat(&rpc)?);
        }
        // Cancelled here by openraft's timeout, it stays where it is for the next call.
        let Append { answer, beat, .. } = self.append.insert(append);
        let beat = async {
            match beat {
                Some(beat) => beat.answer().await,
                None => std::future::pending().await,
            }
        };
        // Cancel-safe: calls go on by themselves.
        let (answer, is_beat) = tokio::select! {
            biased;
            answer = answer.answer() => (answer, false),
            answer = beat => (answer, true),
        };
        if is_replication && matches!(answer, Ok(Ok(_))) {
            self.keep_spares();
        }
        if !is_beat {
            let sent = self.append.take().and_then(|append| append.of.last);
            let is_all = sent == rpc.entries.last().map(|entry| entry.log_id);
            return Ok(match self.read(answer?)? {
                AppendEntriesResponse::Success if !is_all => {
                    AppendEntriesResponse::PartialSuccess(sent)
                }
                other => other,
            });
        }
        self.end_beat(matches!(answer, Ok(Ok(_))));
        match self.read(answer?)? {
            // It follows, and has what it had: openraft goes on with the rest, which is on its way.
            AppendEntriesResponse::Success => {
                Ok(AppendEntriesResponse::PartialSuccess(rpc.prev_log_id))
            }
            other => {
                self.append = None;
                Ok(other)
            }
        }
    }

    async fn install_snapshot(
        &mut self,
        rpc: InstallSnapshotRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<InstallSnapshotResponse<u64>, Error<InstallSnapshotError>> {
        let body = encode_chunk(rpc).map_err(|e| NetworkError::new(&e))?;
        let answer = self.peers.exchange(self.node_id, SNAPSHOT, body, option.hard_ttl()).await;
        self.read(answer)
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<u64>,
        option: RPCOption,
    ) -> Result<VoteResponse<u64>, Error> {
        let body = to_json(&rpc)?;
        let answer = self.peers.exchange(self.node_id, VOTE, body, option.hard_ttl()).await;
        self.read(answer)
    }

    fn backoff(&self) -> Backoff {
        let longest = BACKOFF_MS.last().copied().into_iter().cycle();
        Backoff::new(BACKOFF_MS.into_iter().chain(longest).map(Duration::from_millis))
    }
}

impl PeerNetwork {
    fn new(node_id: u64, peers: Peers, flushes: Flushes) -> Self {
        Self { node_id, peers, flushes, append: None, is_replication: false, spares: None }
    }

    /// Opens connections in the background if too few are idle.
    fn keep_spares(&mut self) {
        if self.spares.as_ref().is_some_and(|task| !task.is_finished()) {
            return;
        }
        let missing = SPARE_CONNECTION_COUNT.saturating_sub(self.peers.idle_count(self.node_id));
        if missing > 0 {
            let (peers, node_id) = (self.peers.clone(), self.node_id);
            let task = tokio::spawn(async move { peers.open_idle(node_id, missing).await });
            self.spares = Some(AbortOnDropHandle::new(task));
        }
    }

    fn start_append(
        &self,
        of: AppendKey,
        rpc: &AppendEntriesRequest<TypeConfig>,
    ) -> Result<Append, NetworkError> {
        let (peers, node_id) = (&self.peers, self.node_id);
        let timeout = |bytes| APPEND_TIMEOUT + time_for(bytes, SLOWEST_BYTES_PER_S);
        let bytes = rpc.entries.iter().map(command_bytes).sum();
        let answer = if bytes >= compressed::MIN_BYTES && peers.takes_bulk(node_id) {
            let entries = rpc.entries.clone();
            let rpc = AppendEntriesRequest { entries, ..*rpc };
            Exchange::start_compressed(peers, node_id, rpc, timeout(bytes))
        } else {
            let body = to_json(rpc)?;
            let bytes = body.len();
            Exchange::start(peers, node_id, body, timeout(bytes))
        };
        Ok(Append { of, answer, beat: None, beats_missed_count: 0 })
    }

    /// An append without entries, after a pause.
    fn start_beat(&self, rpc: &AppendEntriesRequest<TypeConfig>) -> Result<Exchange, NetworkError> {
        let beat = AppendEntriesRequest::<TypeConfig> {
            vote: rpc.vote,
            prev_log_id: rpc.prev_log_id,
            entries: Vec::new(),
            leader_commit: None,
        };
        let body = to_json(&beat)?;
        Ok(Exchange::start_beats(&self.peers, self.node_id, body))
    }

    /// Makes room for the next beat. An append to a node that answers none is given up.
    fn end_beat(&mut self, is_answered: bool) {
        let Some(append) = &mut self.append else { return };
        append.beat = None;
        append.beats_missed_count = if is_answered { 0 } else { append.beats_missed_count + 1 };
        if append.beats_missed_count > BEAT_MISSED_MAX_COUNT {
            self.append = None;
        }
    }

    fn read<T, E>(&self, answer: Result<Bytes, PeerError>) -> Result<T, Error<E>>
    where
        T: DeserializeOwned,
        E: std::error::Error + DeserializeOwned,
    {
        let answer = match answer {
            Ok(answer) => answer,
            Err(error @ (PeerError::Unreachable { .. } | PeerError::UnknownNode(_))) => {
                return Err(Unreachable::new(&error).into());
            }
            Err(error @ PeerError::Refused { .. }) => return Err(Unreachable::new(&error).into()),
            Err(error) => return Err(NetworkError::new(&error).into()),
        };
        let answer: Result<T, RaftError<u64, E>> =
            serde_json::from_slice(&answer).map_err(|e| NetworkError::new(&e))?;
        if answer.is_ok() {
            self.peers.heard_replica(self.node_id);
        }
        answer.map_err(|error| match error {
            RaftError::Fatal(Fatal::Stopped) => Unreachable::new(&Fatal::<u64>::Stopped).into(),
            error => RemoteError::new(self.node_id, error).into(),
        })
    }
}

/// How long so many bytes take at so many a second.
pub(crate) fn time_for(bytes: usize, bytes_per_s: usize) -> Duration {
    Duration::from_millis(
        u64::try_from(bytes.saturating_mul(1_000) / bytes_per_s).unwrap_or(u64::MAX),
    )
}

fn to_json(message: &impl Serialize) -> Result<Bytes, NetworkError> {
    serde_json::to_vec(message).map(Bytes::from).map_err(|e| NetworkError::new(&e))
}

fn encode_chunk(rpc: InstallSnapshotRequest<TypeConfig>) -> Result<Bytes, serde_json::Error> {
    let head = ChunkHead { vote: rpc.vote, meta: rpc.meta, offset: rpc.offset, done: rpc.done };
    let head = serde_json::to_vec(&head)?;
    let mut body = BytesMut::with_capacity(4 + head.len() + rpc.data.len());
    body.put_u32(u32::try_from(head.len()).unwrap_or(u32::MAX));
    body.put_slice(&head);
    body.put_slice(&rpc.data);
    Ok(body.freeze())
}

/// Reads a chunk of a snapshot; none where it is not one.
pub(crate) fn decode_chunk(body: &[u8]) -> Option<InstallSnapshotRequest<TypeConfig>> {
    let (length, rest) = body.split_first_chunk::<4>()?;
    let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
    let (head, data) = rest.split_at_checked(length)?;
    let head: ChunkHead = serde_json::from_slice(head).ok()?;
    Some(InstallSnapshotRequest {
        vote: head.vote,
        meta: head.meta,
        offset: head.offset,
        data: data.to_vec(),
        done: head.done,
    })
}

#[cfg(test)]
mod tests;

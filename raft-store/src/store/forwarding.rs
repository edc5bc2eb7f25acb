//! Forwards commands to the leader. Small edits that arrive at about the same time are batched into one request.
//!
//! ```text
//! edit ─┐            no request in flight: immediately
//! edit ─┼─► queue ─► otherwise: when the last one completes, or after 2 ms ─► leader ─► one result per edit
//! edit ─┘
//! ```
//!
//! Invariant: a command is retried only if the leader definitely did not accept it.

use std::time::Duration;

use ballast_model::{CommandBody, Outcome};
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use serde::de::DeserializeOwned;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::proposing::{Answer, unusable};
use super::{PeerError, Store};
use crate::raft::EncodedCommand;
use crate::transport::{PROPOSE, PROPOSE_MANY};

/// Timeout for the leader's response. Callers give up earlier if that node loses leadership.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(180);
/// How long an edit waits for others to batch with while a request is in flight.
const GATHER_TIME: Duration = Duration::from_millis(2);
/// Maximum number of edits in one request.
pub(super) const GROUP_MAX_COUNT: usize = 128;
/// Larger edits are sent separately, because every result in a batch waits for the slowest edit.
const GROUPED_MAX_BYTES: usize = 16 * 1024;

/// An edit that is waiting to be sent.
pub(super) struct Queued {
    leader: u64,
    command: EncodedCommand,
    answer: oneshot::Sender<Answer>,
}

/// Creates the queue between proposers and [`Store::forward_queued`].
pub(super) fn queue() -> (mpsc::Sender<Queued>, mpsc::Receiver<Queued>) {
    mpsc::channel(GROUP_MAX_COUNT)
}

impl Store {
    /// Forwards a command and returns the leader's response. Cancel-safe, but the command may still take effect.
    pub(super) async fn forward_to_leader(
        &self,
        leader: u64,
        body: &CommandBody,
        command: &EncodedCommand,
    ) -> Answer {
        if !matches!(body, CommandBody::Edit { .. }) || command.len_bytes() > GROUPED_MAX_BYTES {
            return self.send_one(leader, command).await;
        }
        let (answer, answered) = oneshot::channel();
        let queued = Queued { leader, command: command.clone(), answer };
        if self.0.forwarding.send(queued).await.is_err() {
            return Answer::Stopped;
        }
        answered.await.unwrap_or(Answer::Unknown)
    }

    /// Sends queued edits until the store stops.
    pub(super) async fn forward_queued(self, queue: mpsc::Receiver<Queued>) {
        let forwarding = in_groups(queue, |group| self.forward_group(group));
        self.0.stop.run_until_cancelled(forwarding).await;
    }

    async fn forward_group(&self, group: Vec<Queued>) {
        let Some(leader) = group.first().map(|queued| queued.leader) else { return };
        let (commands, mut callers): (Vec<_>, Vec<_>) =
            group.into_iter().map(|queued| (queued.command, queued.answer)).unzip();
        let given_up = async {
            for caller in &mut callers {
                caller.closed().await;
            }
        };
        // Cancel-safe: the request is canceled only when no caller is waiting for it.
        let answers = tokio::select! {
            answers = self.send_all(leader, &commands) => answers,
            () = given_up => return,
        };
        for (caller, answer) in callers.into_iter().zip(answers) {
            // This caller may have given up, even if the others have not.
            let _ = caller.send(answer);
        }
    }

    /// Sends the commands and returns one response for each, in the same order.
    async fn send_all(&self, leader: u64, commands: &[EncodedCommand]) -> Vec<Answer> {
        if commands.len() == 1 || !self.0.peers.takes_bulk(leader) {
            return join_all(commands.iter().map(|command| self.send_one(leader, command))).await;
        }
        let texts: Vec<&str> = commands.iter().map(EncodedCommand::as_str).collect();
        let body = format!("[{}]", texts.join(","));
        let answers = self.exchange(leader, PROPOSE_MANY, body.into()).await;
        answers.unwrap_or_else(|error| commands.iter().map(|_| answer_of(&error)).collect())
    }

    async fn send_one(&self, leader: u64, command: &EncodedCommand) -> Answer {
        let answer = self.exchange(leader, PROPOSE, command.as_str().to_owned().into()).await;
        answer.unwrap_or_else(|error| answer_of(&error))
    }

    async fn exchange<T: DeserializeOwned>(
        &self,
        leader: u64,
        path: &str,
        body: Bytes,
    ) -> Result<T, PeerError> {
        let answer = self.0.peers.exchange(leader, path, body, FORWARD_TIMEOUT).await?;
        serde_json::from_slice(&answer)
            .map_err(|error| PeerError::Format { node_id: leader, why: error.to_string() })
    }
}

/// Maps a failed request to the result for each command in it.
fn answer_of(error: &PeerError) -> Answer {
    match error {
        _ if error.is_certainly_not_sent() => Answer::NotLeader,
        // The leader runs an older version and cannot parse the command, so it is not in the log.
        PeerError::Refused { status: 400, .. } => {
            Answer::Done { outcome: Outcome::Rejected { rejection: unusable(error) } }
        }
        PeerError::Refused { .. } => Answer::NotLeader,
        _ => {
            tracing::warn!(%error, "outcome of a forwarded write is unknown");
            Answer::Unknown
        }
    }
}

/// Calls `send` with batches of queued edits, each for a single leader. Returns when the queue is closed.
async fn in_groups<F: Future<Output = ()>>(
    mut queue: mpsc::Receiver<Queued>,
    send: impl Fn(Vec<Queued>) -> F,
) {
    let mut in_flight = FuturesUnordered::new();
    loop {
        // Cancel-safe: requests continue in `in_flight`, and `recv` loses no message.
        let first = tokio::select! {
            Some(()) = in_flight.next() => continue,
            first = queue.recv() => first,
        };
        let Some(first) = first else { return };
        let answered = async { while in_flight.next().await.is_some() {} };
        // A slow request delays the next batch by at most `GATHER_TIME`.
        let _late = timeout(GATHER_TIME, answered).await;
        let mut group = vec![first];
        while group.len() < GROUP_MAX_COUNT
            && let Ok(next) = queue.try_recv()
        {
            if next.leader != group[0].leader {
                in_flight.push(send(std::mem::take(&mut group)));
            }
            group.push(next);
        }
        in_flight.push(send(group));
    }
}

#[cfg(test)]
mod tests;

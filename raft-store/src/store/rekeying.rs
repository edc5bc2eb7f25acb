//! Rotation of the cluster's keys: the work of each node and of the leader (see `ballast_model::key_change`).
//!
//! Invariant: a node reports a step only once that step is in effect, so no node uses keys that another would reject.

use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::command::TicketKey;
use ballast_model::key_change::{KeyChange, KeyStep, NewKeys, Resealed};
use ballast_model::{Command, CommandBody, Origin, Outcome, Snapshot, State};
use tokio::time::{MissedTickBehavior, interval};

use super::status::leads_with_quorum;
use super::{ProposeError, Store};
use crate::envelope::seal_for;
use crate::identity::IdentityError;
use crate::identity::authority::Authority;
use crate::keys::{ClusterKey, KEY_BYTES, random_bytes, random_id};

/// Interval at which the leader checks whether it must advance a rotation.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Delay before retrying after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Maximum number of resources whose secrets are re-encrypted in one entry.
const RESEAL_MAX_COUNT: usize = 100;

impl Store {
    /// Starts rotating the cluster's key and CA, or continues a rotation in progress. Each node takes its steps
    /// automatically, and restarts for each one.
    ///
    /// # Errors
    /// See [`ProposeError`].
    pub async fn change_keys(&self, origin: Origin) -> Result<Outcome, ProposeError> {
        self.propose(Command::new(origin, now_ms(), CommandBody::BeginKeyChange)).await
    }

    /// Completes when a due rotation step has been written to disk, so that a restart would put it into effect.
    pub(super) async fn wait_for_new_keys(&self) {
        let mut snapshots = self.watch();
        loop {
            let due = {
                let seen = snapshots.wait_for(|snapshot| self.due_step(snapshot).is_some()).await;
                seen.ok().and_then(|snapshot| self.due_step(&snapshot))
            };
            let Some((keys, step)) = due else { return std::future::pending().await };
            match self.identity().take_key_step(&keys, step) {
                Ok(()) => return,
                Err(error) => {
                    tracing::error!(%error, ?step, "cannot perform this node's key rotation step");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    fn due_step(&self, snapshot: &Snapshot) -> Option<(NewKeys, KeyStep)> {
        let (keys, step) = snapshot.state.key_step_of(self.node_id())?;
        // After a restart, the applied state may lag behind the steps that this node has taken.
        let is_due = self.identity().key_step() < (keys.key_id, step);
        is_due.then(|| (keys.clone(), step))
    }

    /// Reports each rotation step to the cluster once it is in effect in this process.
    pub(super) async fn report_key_steps(self) {
        let mut snapshots = self.watch();
        loop {
            let unreported =
                snapshots.wait_for(|snapshot| self.unreported_step(snapshot).is_some());
            let unreported = async { unreported.await.is_ok() };
            if self.0.stop.run_until_cancelled(unreported).await != Some(true) {
                return;
            }
            let Some(step) = self.unreported_step(&self.snapshot()) else { continue };
            if let Err(why) = self.report_key_step(step).await {
                tracing::warn!(
                    why,
                    ?step,
                    "cannot report this node's key rotation progress to the cluster yet"
                );
                self.0.stop.run_until_cancelled(tokio::time::sleep(RETRY_DELAY)).await;
            }
        }
    }

    fn unreported_step(&self, snapshot: &Snapshot) -> Option<KeyStep> {
        let State { config, cluster, .. } = &snapshot.state;
        let change = cluster.key_change.as_ref()?;
        let node_id = self.node_id();
        config.nodes.iter().find(|node| node.spec.node_id == node_id)?;
        let (key_id, step) = self.identity().key_step();
        let has_new = change.keys.as_ref().is_some_and(|keys| keys.key_id == key_id);
        let step = if has_new { step } else { KeyStep::Announce };
        (change.reached.get(&node_id) < Some(&step)).then_some(step)
    }

    async fn report_key_step(&self, step: KeyStep) -> Result<(), String> {
        let public_key = match step {
            KeyStep::Announce => {
                let key = self.identity().envelope_public_key();
                Some(key.map_err(|error| error.to_string())?)
            }
            KeyStep::Know | KeyStep::Use | KeyStep::Forget => None,
        };
        let body = CommandBody::NoteKeyStep { node_id: self.node_id(), step, public_key };
        self.propose_as_node(body).await
    }

    async fn propose_as_node(&self, body: CommandBody) -> Result<(), String> {
        let origin = Origin { actor: format!("node/{}", self.node_name()), ..Origin::default() };
        match self.propose(Command::new(origin, now_ms(), body)).await {
            Ok(Outcome::Applied { .. } | Outcome::Replayed { .. }) => Ok(()),
            Ok(Outcome::Rejected { rejection }) => Err(rejection.in_full()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Performs the cluster-wide parts of a rotation, whenever this node is the leader.
    pub(super) async fn lead_key_change(self) {
        let mut ticks = interval(POLL_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut snapshots = self.watch();
        loop {
            let due = async {
                drop(snapshots.wait_for(|it| it.state.cluster.key_change.is_some()).await);
                ticks.tick().await;
            };
            if self.0.stop.run_until_cancelled(due).await.is_none() {
                return;
            }
            let snapshot = self.snapshot();
            if snapshot.state.cluster.key_change.is_none() || !leads_with_quorum(&self.metrics()) {
                continue;
            }
            let done = match self.key_command(&snapshot.state) {
                Ok(None) => continue,
                Ok(Some(body)) => self.propose_as_node(body).await,
                Err(error) => Err(error.to_string()),
            };
            if let Err(why) = done {
                tracing::warn!(why, "cannot advance the cluster key rotation yet");
                self.0.stop.run_until_cancelled(tokio::time::sleep(RETRY_DELAY)).await;
            }
        }
    }

    fn key_command(&self, state: &State) -> Result<Option<CommandBody>, IdentityError> {
        let Some(change) = &state.cluster.key_change else { return Ok(None) };
        match (&change.keys, state.key_step()) {
            (None, Some(KeyStep::Know)) => {
                let keys = new_keys(state, change, self.keys().id() + 1)?;
                Ok(Some(CommandBody::SetNewKeys { keys }))
            }
            (Some(keys), Some(KeyStep::Forget)) if state.has_old_seals(keys.key_id) => {
                Ok(Some(reseal(state, self.keys())))
            }
            _ => Ok(None),
        }
    }
}

fn new_keys(state: &State, change: &KeyChange, key_id: u32) -> Result<NewKeys, IdentityError> {
    let bytes = random_bytes::<KEY_BYTES>();
    let authority = Authority::generate(&state.cluster.name)?;
    // A node that was removed after announcing its public key must not receive the new keys.
    let is_member = |node_id: u64| {
        let mut nodes = state.config.nodes.iter();
        nodes.any(|node| node.spec.node_id == node_id)
    };
    let members = change.public_keys.iter().filter(|(node_id, _)| is_member(**node_id));
    let sealed_for = |(node_id, public_key): (&u64, &String)| {
        let envelope = seal_for(*node_id, public_key, &bytes);
        let why = format!(
            "node {node_id} has not announced a valid public key for encrypting the new keys"
        );
        envelope.ok_or(IdentityError::Certificate(why))
    };
    Ok(NewKeys {
        key_id,
        ca_certificate_pem: authority.ca_pem().to_owned(),
        ca_key_sealed: ClusterKey::of(key_id, bytes).seal(authority.private_key_pem().as_bytes()),
        envelopes: members.map(sealed_for).collect::<Result<_, _>>()?,
    })
}

/// Builds the next command to retire the old key: re-encrypts resource secrets, then rotates the session ticket key.
fn reseal(state: &State, keys: &ClusterKey) -> CommandBody {
    let mut resources = Vec::new();
    state.config.visit_sealed(|kind, name, revision, old| {
        if old.key_id != keys.id() && resources.len() < RESEAL_MAX_COUNT {
            // A secret that cannot be decrypted is useless. Store an empty one so that the rotation can finish.
            let sealed = keys.seal(&keys.open(old).unwrap_or_default());
            resources.push(Resealed { kind, name: name.to_owned(), revision, sealed });
        }
    });
    if !resources.is_empty() {
        return CommandBody::Reseal { resources };
    }
    let key = TicketKey {
        id: random_id(),
        secret_sealed: keys.seal(&random_bytes::<KEY_BYTES>()),
        created_at_ms: now_ms(),
    };
    let after = state.cluster.ticket_keys.first().map(|newest| newest.id.clone());
    CommandBody::RotateTicketKey { key, after }
}

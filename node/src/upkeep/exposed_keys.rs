//! Takes private keys out of the configuration that earlier versions stored with the chain of their
//! certificate, for every viewer to read.
//!
//! Invariant: that is an edit which every version reads, so that all nodes come to the same state.

use std::time::Duration;

use ballast_clock::now_ms;
use ballast_model::pem::holds_private_key;
use ballast_model::{AnyDraft, Command, CommandBody, Config, Edit, Origin, Outcome, Precondition};
use ballast_raft_store::Store;
use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

/// How often it is looked whether there are any.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// Proposes chains without keys while there are others and this node leads, until `stop`.
pub(crate) async fn remove(store: Store, stop: CancellationToken) {
    let mut looks = interval(LOOK_INTERVAL);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut seen = None;
    while stop.run_until_cancelled(looks.tick()).await.is_some() {
        let status = store.status();
        if status.leader_id != Some(store.node_id()) || !status.has_quorum {
            continue;
        }
        let config = store.snapshot().state.config.clone();
        if seen.as_ref().is_some_and(|seen| config.certificates.is_same(seen)) {
            continue;
        }
        let mut is_done = true;
        for edit in edits(&config) {
            is_done &= propose(&store, edit).await;
        }
        seen = is_done.then_some(config.certificates);
    }
}

/// Whether there is an answer.
async fn propose(store: &Store, edit: Edit) -> bool {
    let name = edit.name.clone();
    let actor = format!("node/{}", store.node_name());
    let command = Command {
        origin: Origin { actor, ..Origin::default() },
        at_ms: now_ms(),
        idempotency: None,
        note: None,
        body: CommandBody::Edit { edits: vec![edit] },
    };
    match store.propose(command).await {
        Ok(Outcome::Rejected { rejection }) => {
            let why = rejection.in_full();
            tracing::warn!(certificate = name, why, "cannot remove a private key from chain_pem");
        }
        Ok(_) => tracing::warn!(
            certificate = name,
            "removed a private key from chain_pem, where every viewer could read it; replace \
             the key"
        ),
        Err(error) => {
            tracing::debug!(%error, "cannot remove a private key from chain_pem yet; retrying");
            return false;
        }
    }
    true
}

/// The edits that leave nothing but certificates in `chain_pem`.
fn edits(config: &Config) -> Vec<Edit> {
    let certificates = config.certificates.iter();
    let with_key = certificates.filter(|it| holds_private_key(&it.spec.chain_pem));
    let edits = with_key.map(|certificate| {
        let mut draft = certificate.to_draft();
        draft.spec.chain_pem = certificate.spec.public_chain_pem().into_owned();
        let as_seen = Precondition::Revision(certificate.revision);
        Edit::put(AnyDraft::Certificate(draft), &certificate.uid).only_if(as_seen)
    });
    edits.collect()
}

#[cfg(test)]
mod tests;

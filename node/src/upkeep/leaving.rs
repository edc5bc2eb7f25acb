//! Permanently removes this node from its cluster when `ballastd leave` requests it on the same machine.
//!
//! ```text
//! hand over its addresses ─► remove it from the cluster ─► drain its clients ─► exit
//! ```
//!
//! Invariant: the node is removed only after other nodes have taken over its addresses. If it cannot leave, its
//! previous availability is restored.

use std::sync::Arc;
use std::time::Duration;

use ballast_api::NodeView;
use ballast_clock::now_ms;
use ballast_model::ha::GroupState;
use ballast_model::{
    AnyDraft, Availability, Command, CommandBody, Edit, Kind, Message, NodeRole, Origin, Outcome,
    Precondition, ResourceRef,
};
use ballast_raft_store::Store;
use ballast_raft_store::identity::Leaving;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::view::View;

/// Interval between checks for a leave request.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for other nodes to take over the addresses.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(30);

/// Waits for a leave request and applies it, until `stop`.
pub(crate) async fn follow(store: Store, view: Arc<View>, stop: CancellationToken) {
    let mut polls = interval(POLL_INTERVAL);
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // Cancel-safe: both branches only wait.
        tokio::select! {
            () = stop.cancelled() => return,
            _ = polls.tick() => {}
        }
        if !matches!(store.identity().leaving(), Some(Leaving::Asked | Leaving::Underway { .. })) {
            continue;
        }
        match stop.run_until_cancelled(leave(&store, &view)).await {
            None => return,
            // The node shuts down when its store reports the removal.
            Some(Ok(())) => return stop.cancelled().await,
            Some(Err(why)) => {
                tracing::warn!(why, "cannot leave the cluster as requested");
                note(&store, &Leaving::Refused { why });
            }
        }
    }
}

async fn leave(store: &Store, view: &View) -> Result<(), String> {
    store.read_barrier().await.map_err(|error| error.to_string())?;
    let snapshot = store.snapshot();
    let config = &snapshot.state.config;
    let mut nodes = config.nodes.iter();
    let Some(node) = nodes.find(|node| node.spec.node_id == store.node_id()) else {
        return Ok(());
    };
    if config.nodes.len() == 1 {
        return Err("it is the only node in the cluster; to shut down the cluster, stop ballastd"
            .to_owned());
    }
    let referrers = config.referrers(&ResourceRef { kind: Kind::Node, name: node.name.clone() });
    if !referrers.is_empty() {
        let names: Vec<_> = referrers.iter().map(|it| Message::from(it).to_string()).collect();
        return Err(format!(
            "it is still listed in `nodes` of {}; remove it there first",
            names.join(", ")
        ));
    }
    tracing::info!("leaving the cluster as requested");
    let availability = match store.identity().leaving() {
        // It was already leaving before this restart, and had entered maintenance for that.
        Some(Leaving::Underway { availability, .. }) => availability,
        _ => node.spec.availability,
    };
    let step = |step: &str| {
        note(store, &Leaving::Underway { step: step.to_owned(), availability });
    };
    if node.spec.role == NodeRole::Traffic {
        step("moving this node's floating addresses to other nodes");
        // In maintenance, it keeps the groups that no other node can take.
        set_availability(store, Availability::Maintenance).await?;
        if let Err(why) = hand_over(view).await {
            restore_availability(store, availability).await;
            return Err(why);
        }
    }
    step("removing this node from the cluster");
    let removed = store.remove_node(&node.name, origin(store)).await;
    let why = match removed {
        Ok(Outcome::Applied { .. } | Outcome::Replayed { .. }) => return Ok(()),
        Ok(Outcome::Rejected { rejection }) => rejection.in_full(),
        Err(error) => error.to_string(),
    };
    if node.spec.role == NodeRole::Traffic {
        restore_availability(store, availability).await;
    }
    Err(why)
}

/// Waits until this node owns no traffic group.
async fn hand_over(view: &View) -> Result<(), String> {
    let deadline = Instant::now() + HAND_OVER_TIMEOUT;
    let mut polls = interval(POLL_INTERVAL);
    loop {
        polls.tick().await;
        let ha = view.status().ha;
        let groups = ha.iter().flat_map(|ha| &ha.groups);
        let owned = groups.filter(|group| group.state == GroupState::Active);
        let owned: Vec<_> = owned.map(|group| group.group.as_str()).collect();
        if owned.is_empty() {
            return Ok(());
        }
        if Instant::now() > deadline {
            return Err(format!(
                "no other node has taken over traffic group {}; run `ballastctl ha status` to \
                 see why",
                owned.join(", ")
            ));
        }
    }
}

async fn restore_availability(store: &Store, availability: Availability) {
    if let Err(why) = set_availability(store, availability).await {
        tracing::warn!(
            why,
            "cannot take this node out of maintenance; run `ballastctl ha available`"
        );
    }
}

async fn set_availability(store: &Store, availability: Availability) -> Result<(), String> {
    let snapshot = store.snapshot();
    let Some(node) = snapshot.state.config.nodes.get(store.node_name()) else { return Ok(()) };
    let mut draft = node.to_draft();
    draft.spec.availability = availability;
    if draft.is_as(node) {
        return Ok(());
    }
    let edit = Edit::put(AnyDraft::Node(draft), &*node.uid);
    let edits = vec![edit.only_if(Precondition::Revision(node.revision))];
    let command = Command::new(origin(store), now_ms(), CommandBody::Edit { edits });
    match store.propose(command).await {
        Ok(Outcome::Applied { .. } | Outcome::Replayed { .. }) => Ok(()),
        Ok(Outcome::Rejected { rejection }) => Err(rejection.in_full()),
        Err(error) => Err(error.to_string()),
    }
}

fn origin(store: &Store) -> Origin {
    Origin { actor: format!("node/{}", store.node_name()), ..Origin::default() }
}

/// Reports progress to `ballastd leave`.
pub(crate) fn note(store: &Store, now: &Leaving) {
    if let Err(error) = store.identity().note_leaving(now) {
        tracing::warn!(%error, "cannot report progress to `ballastd leave`");
    }
}

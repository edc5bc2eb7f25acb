//! Member state changes without a quorum: they take effect on this node at once, and enter the log later.
//!
//! Invariant: the same scope checks and preconditions apply as with a quorum, and the response names every node that does
//! not have the change.

use std::sync::Arc;
use std::time::Duration;

use ballast_model::state::DownMembers;
use ballast_model::status::{Health, NodeStatus};
use ballast_model::{CommandBody, Edit, EditAction, MemberState, NodeRole};
use ballast_raft_store::PendingError;

use super::{Done, Rehearsal, Wishes, owners, rehearsed};
use crate::base::failure::{Answer, Failure};
use crate::context::app::App;
use crate::context::call::Call;
use crate::peers::reports::reports;
use crate::scope;

/// How long the data plane may take to have the change, unless the caller says.
const EFFECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Interval between checks whether the data plane has the change.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Interval between updates of the store's view of member health.
const HEALTH_INTERVAL: Duration = Duration::from_secs(1);

/// The pool, the member and its new state, if `edits` do nothing but set that.
pub(super) fn member_edit(edits: &[Edit]) -> Option<(&str, &str, MemberState)> {
    match edits {
        [Edit { name, action: EditAction::SetMember { member, state }, .. }] => {
            Some((name, member, *state))
        }
        _ => None,
    }
}

/// Makes `edits` on this node alone, if they set one member's state and there is no quorum. None: they go to the log.
pub(super) async fn edit(call: &Call, edits: &[Edit]) -> Answer<Option<Done>> {
    let Some((pool, member, state)) = member_edit(edits) else { return Ok(None) };
    let (app, wishes) = (&call.app, Wishes::of(call)?);
    if !app.store.changes_members_locally().await? {
        return Ok(None);
    }
    let command = call.command(CommandBody::Edit { edits: edits.to_vec() })?;
    let snapshot = app.snapshot();
    let rehearsal = rehearsed(&snapshot, &command);
    let (scope, config) = (call.scope(), &snapshot.state.config);
    let after = match &rehearsal {
        Rehearsal::Changes(state) => Some(&state.config),
        Rehearsal::Nothing | Rehearsal::Refused(_) | Rehearsal::Replayed(_) => None,
    };
    scope::check(scope, config, &command.body, after)?;
    let own = app.node.status();
    if matches!(rehearsal, Rehearsal::Changes(_) | Rehearsal::Nothing) {
        owners::check_serves(config, pool, &own)?;
    }
    match rehearsal {
        Rehearsal::Refused(rejection) => {
            return Err(super::refused_for(scope, config, edits, rejection, &[]));
        }
        Rehearsal::Replayed(index) => {
            return Ok(Some(Done {
                replayed: true,
                ..Done::unwritten(snapshot.state.clone(), index)
            }));
        }
        Rehearsal::Changes(state) if wishes.dry_run => {
            let done = Done::unwritten(state, snapshot.index);
            return Ok(Some(Done { compared_with: Some(Arc::clone(&snapshot)), ..done }));
        }
        Rehearsal::Nothing if wishes.dry_run => {
            return Ok(Some(Done::unwritten(snapshot.state.clone(), snapshot.index)));
        }
        // Also where nothing changes here: the other side may have enabled the member.
        Rehearsal::Changes(_) | Rehearsal::Nothing => {}
    }
    app.store.set_down_members(down_members(own));
    app.store.set_member_locally(&command).await.map_err(|error| not_stored(&error))?;
    let snapshot = app.snapshot();
    let mut done = Done::at(&snapshot, snapshot.index);
    // Even unasked: the index has not changed, so a caller could not wait for it afterwards.
    let timeout = wishes.wait.unwrap_or(EFFECT_TIMEOUT);
    if tokio::time::timeout(timeout, in_effect(app, pool, member, state)).await.is_err() {
        done.not_applied.push(format!("{}=timeout", app.store.node_name()));
    }
    let config = &snapshot.state.config;
    let reports = reports(app, config).await;
    let has_change = |node: &NodeStatus| {
        let mut changes = node.raft.pending_members.iter();
        let pending = changes.find(|it| it.pool == pool && it.member == member);
        let applied = node.members.iter().find(|it| it.pool == pool && it.member == member);
        let found = pending.map(|it| it.admin_state).or(applied.map(|it| it.admin_state));
        node.name == app.store.node_name() || found == Some(state.admin_state)
    };
    owners::check_updated(config, pool, &reports, has_change)?;
    for node in reports.iter().filter(|it| it.role == NodeRole::Traffic) {
        let reason = match &node.status {
            Some(status) if has_change(status) => continue,
            Some(status) if status.raft.disk.is_some_and(|disk| disk.full) => "disk_full",
            Some(_) => "no_quorum",
            None => "unreachable",
        };
        done.not_applied.push(format!("{}={reason}", node.name));
    }
    Ok(Some(done))
}

/// Tells the store which members are down while changes are pending, until the API stops.
pub(crate) async fn report_health(app: Arc<App>) {
    let reporting = async {
        loop {
            if app.store.has_pending_changes() {
                app.store.set_down_members(down_members(app.node.status()));
            }
            tokio::time::sleep(HEALTH_INTERVAL).await;
        }
    };
    app.shutdown.run_until_cancelled(reporting).await;
}

fn down_members(node: NodeStatus) -> DownMembers {
    let mut down = DownMembers::new();
    for member in node.members.into_iter().filter(|it| it.health == Health::Down) {
        down.entry(member.pool).or_default().insert(member.member);
    }
    down
}

/// Resolves once this node's planes have the member in that state.
async fn in_effect(app: &App, pool: &str, member: &str, state: MemberState) {
    let is_outdated = || {
        let mut members = app.node.status().members.into_iter();
        members
            .any(|it| it.pool == pool && it.member == member && it.admin_state != state.admin_state)
    };
    while is_outdated() && !app.shutdown.is_cancelled() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn not_stored(error: &PendingError) -> Failure {
    Failure::new(
        503,
        "no_quorum",
        "The configuration is read-only",
        crate::base::failure::with_causes(error.to_message(), error),
    )
}

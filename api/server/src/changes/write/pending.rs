//! Member state changes and incident actions without a quorum: they take effect on this node at once, and enter the log later.
//!
//! Invariant: the same scope checks and preconditions apply as with a quorum, and the response names every node that does
//! not have the change.

use std::sync::Arc;
use std::time::Duration;

use ballast_model::incident::{ActionChange, ActionType};
use ballast_model::state::DownMembers;
use ballast_model::status::{Health, NodeReport, NodeStatus};
use ballast_model::{Command, CommandBody, Edit, EditAction, MemberState, NodeRole};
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
fn member_edit(edits: &[Edit]) -> Option<(&str, &str, MemberState)> {
    match edits {
        [Edit { name, action: EditAction::SetMember { member, state }, .. }] => {
            Some((name, member, *state))
        }
        _ => None,
    }
}

/// Makes `edits` on this node alone, if they set one member's state or incident actions, and there is no quorum. None:
/// they go to the log.
pub(super) async fn edit(call: &Call, edits: &[Edit]) -> Answer<Option<Done>> {
    let member = member_edit(edits);
    let action = edits.first().filter(|it| matches!(it.action, EditAction::SetAction(_)));
    if member.is_none() && action.is_none() {
        return Ok(None);
    }
    let (app, wishes) = (&call.app, Wishes::of(call)?);
    if !app.store.changes_members_locally().await? || action.is_some_and(|it| needs_quorum(app, it))
    {
        return Ok(None);
    }
    let command = call.command(CommandBody::Edit { edits: edits.to_vec() })?;
    let snapshot = app.snapshot();
    let rehearsal = rehearsed(&snapshot, &command);
    let (scope, config) = (call.scope(), &snapshot.state.config);
    let after = match &rehearsal {
        Ok(Rehearsal::Changes(state)) => Some(&state.config),
        _ => None,
    };
    scope::check(scope, config, &command.body, after)?;
    let own = app.node.status();
    if let Some((pool, ..)) = member
        && matches!(rehearsal, Ok(Rehearsal::Changes(_) | Rehearsal::Nothing))
    {
        owners::check_serves(config, pool, &own)?;
    }
    match rehearsal.map_err(|rejection| super::refused_for(scope, config, edits, rejection, &[]))? {
        Rehearsal::Replayed(index) => {
            return Ok(Some(Done {
                replayed: true,
                ..Done::unwritten(snapshot.state.clone(), index)
            }));
        }
        Rehearsal::Changes(state) if wishes.dry_run => {
            let done = Done::unwritten(*state, snapshot.index);
            return Ok(Some(Done { compared_with: Some(Arc::clone(&snapshot)), ..done }));
        }
        Rehearsal::Nothing if wishes.dry_run || member.is_none() => {
            return Ok(Some(Done::unwritten(snapshot.state.clone(), snapshot.index)));
        }
        // Also where nothing changes here: the other side may have enabled the member.
        Rehearsal::Changes(_) | Rehearsal::Nothing => {}
    }
    let Some(member) = member else { return set_actions(app, &command).await.map(Some) };
    app.store.set_down_members(down_members(own));
    // Even unasked: the index has not changed, so a caller could not wait for it afterwards.
    let timeout = wishes.wait.unwrap_or(EFFECT_TIMEOUT);
    set_member(app, &command, member, timeout).await.map(Some)
}

/// If both sides of a partition took the other node offline, the merge would leave no node for the traffic groups.
fn needs_quorum(app: &App, edit: &Edit) -> bool {
    matches!(&edit.action, EditAction::SetAction(ActionChange::Start(it)) if it.action == ActionType::Offline)
        && edit.name != app.store.node_name()
}

async fn set_actions(app: &App, command: &Command) -> Answer<Done> {
    app.store.set_actions_locally(command).await.map_err(|error| not_stored(&error))?;
    let snapshot = app.snapshot();
    let reports = reports(app, &snapshot.state.config).await;
    let has_change = |node: &NodeStatus| {
        let mut edits = command.body.edits().iter();
        node.name == app.store.node_name()
            || edits.all(|edit| node.raft.pending_actions.contains(&edit.resource()))
    };
    if let Some(edit) = command.body.edits().first() {
        owners::check_action_updated(
            &snapshot.state.config,
            &edit.resource(),
            &reports,
            has_change,
        )?;
    }
    let not_applied = lacking(&reports, has_change);
    Ok(Done { not_applied, ..Done::at(&snapshot, snapshot.index) })
}

async fn set_member(
    app: &App,
    command: &Command,
    (pool, member, state): (&str, &str, MemberState),
    timeout: Duration,
) -> Answer<Done> {
    app.store.set_member_locally(command).await.map_err(|error| not_stored(&error))?;
    let snapshot = app.snapshot();
    let mut done = Done::at(&snapshot, snapshot.index);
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
    done.not_applied.extend(lacking(&reports, has_change));
    Ok(done)
}

/// The traffic nodes that do not have a change, each with the reason.
fn lacking(reports: &[NodeReport], has_change: impl Fn(&NodeStatus) -> bool) -> Vec<String> {
    let entry = |node: &NodeReport| {
        let reason = match &node.status {
            Some(status) if has_change(status) => return None,
            Some(status) if status.raft.disk.is_some_and(|disk| disk.full) => "disk_full",
            Some(_) => "no_quorum",
            None => "unreachable",
        };
        Some(format!("{}={reason}", node.name))
    };
    reports.iter().filter(|it| it.role == NodeRole::Traffic).filter_map(entry).collect()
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

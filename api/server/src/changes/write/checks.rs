//! The checks that follow a rehearsal. Writes, dry runs and plans share them, so a plan is refused if its apply would be.

use std::sync::Arc;

use axum::http::Method;
use ballast_model::{Command, CommandBody, Config, FieldError, Problem, Snapshot, State, message};

use super::{Rehearsal, Rehearsed, refused_for, rehearse_on};
use crate::base::controlled;
use crate::base::failure::{Answer, Failure};
use crate::changes::warnings::mesh::has_workload;
use crate::changes::{capacity, released};
use crate::context::call::Call;
use crate::scope;

/// Returns the configuration that `body` would produce from `snapshot`. It does not need a quorum.
pub(crate) async fn planned(
    call: &Call,
    snapshot: &Arc<Snapshot>,
    body: CommandBody,
    faults: &[FieldError],
) -> Answer<Config> {
    let command = Arc::new(Command { idempotency: None, ..call.command(body)? });
    let rehearsed = rehearse_on(snapshot, usize::MAX, &command).await?;
    Ok(match run(call, &snapshot.state, &command.body, rehearsed, faults).await? {
        Rehearsal::Changes(state) => state.config,
        Rehearsal::Nothing | Rehearsal::Replayed(_) => snapshot.state.config.clone(),
    })
}

/// Returns the rehearsal if the caller may make the change. Otherwise, the error includes the earlier `faults`.
pub(super) async fn run(
    call: &Call,
    before: &State,
    body: &CommandBody,
    rehearsed: Rehearsed,
    faults: &[FieldError],
) -> Answer<Rehearsal> {
    let (scope, config, edits) = (call.scope(), &before.config, body.edits());
    let refused = |rejection| refused_for(scope, config, edits, rejection, faults);
    let after = match &rehearsed {
        Ok(Rehearsal::Changes(state)) => Some(&state.config),
        _ => None,
    };
    scope::check_command(scope, before, body, after)?;
    // A read-only token may make a plan that another token applies.
    let token = call.caller.as_ref().and_then(|caller| caller.token.as_ref());
    if let Some(token) = token.filter(|_| call.route.id != "plan") {
        scope::check_no_escalation(token, config, body, after)?;
    }
    if let Some(after) = after {
        scope::check_new_identities(scope, &call.app.store, [config, after], edits).await?;
        capacity::check(&call.app, config, after).await?;
        released::check_write(call, edits, config, after)?;
        call.app.features.check_change(before, after)?;
        // These bring back what an earlier version may have accepted.
        if !matches!(call.route.id.as_str(), "restore" | "roll_back") {
            if call.route.method != Method::PATCH {
                controlled::check_label_kept(config, edits)?;
            }
            check_first_pools(before, after)?;
            after.check_newer_rules(config, edits).map_err(refused)?;
        }
    }
    let rehearsal = rehearsed.map_err(refused)?;
    if !faults.is_empty() {
        return Err(Problem::invalid(faults.to_vec()).into());
    }
    Ok(rehearsal)
}

/// Refuses to put an empty pool before the one that serves a mesh service's calls. They would fail until the sidecars had moved.
fn check_first_pools(before: &State, after: &Config) -> Answer<()> {
    for service in after.mesh_services.iter() {
        let old =
            before.config.mesh_services.get(&service.name).and_then(|it| it.spec.pools.first());
        if let Some((old, new)) = old.zip(service.spec.pools.first())
            && old != new
            && service.spec.pools.contains(old)
            && has_workload(before, old)
            && !has_workload(before, new)
        {
            let detail = message!(
                "mesh.first_pool_empty",
                "calls to mesh service {service} would fail, because its new first pool {new} has no healthy workload; list that pool \
                 after {old} and start a sidecar with --pool {new} first, or remove {old} from the service to rename it; \
                 to take a change back, use a rollback",
                service = service.name,
                old,
                new
            );
            return Err(Failure::new(409, "not_able", "The pool has no workload", detail));
        }
    }
    Ok(())
}

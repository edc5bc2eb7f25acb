//! Drains, enables and revokes workloads.
//!
//! Invariant: unless it is forced, a drain leaves each pool of the workload with another one that takes calls.

use std::time::Duration;

use ballast_api::base::failure::{Answer, Failure};
use ballast_api::changes::write;
use ballast_api::context::app::App;
use ballast_api::context::call::Call;
use ballast_clock::now_ms;
use ballast_model::mesh::{MeshChange, Workload};
use ballast_model::{State, message};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::{change, service, status, substitutes, takes_calls, workload, workloads};

/// How long an enable waits for the workload's health checks.
const CHECK_LIMIT: Duration = Duration::from_secs(10);

/// Held from the check of a drain until it is stored, so that two drains do not rely on each other's workload.
static DRAINING: Mutex<()> = Mutex::const_new(());

pub(super) async fn revoke(call: &Call) -> Answer {
    record_unknown(call).await?;
    let snapshot = call.fresh_snapshot().await?;
    let workload = workload(call, &snapshot)?;
    let revocation = |it: &Workload| MeshChange::Revoke {
        service: it.service.clone(),
        workload: it.name.clone(),
    };
    let response = change(call, revocation(workload)).await?;
    // Whoever controls the machine may have kept its earlier keys.
    for earlier in predecessors(&snapshot.state, workload) {
        crate::runtime::propose(&call.app.store, revocation(earlier)).await?;
    }
    check_owners(&call.app, workload).await?;
    check_successor(&snapshot.state, workload)?;
    Ok(response)
}

fn predecessors<'a>(state: &'a State, workload: &Workload) -> Vec<&'a Workload> {
    let own = state.mesh.find(&workload.service, &workload.name);
    own.map(|(id, it)| state.mesh.predecessors(id, it)).unwrap_or_default()
}

/// Fails if `workload` has stopped, and its machine probably runs another one, which the operator may have meant.
fn check_successor(state: &State, workload: &Workload) -> Answer<()> {
    let own = state.mesh.find(&workload.service, &workload.name);
    // For some seconds after a machine has enrolled again, its former entry may still count as running.
    let heir = state.mesh.workloads.values().map(|it| &**it).find(|it| {
        it.service == workload.service
            && it.state().is_running()
            && it.enrolled_at_ms > workload.enrolled_at_ms
            && it.registration.address.is_some_and(|it| workload.registration.address == Some(it))
    });
    let namesake = own.and_then(|(id, it)| state.mesh.namesake(id, it));
    let Some(other) = namesake.or(heir.filter(|_| workload.state().is_running())) else {
        return Ok(());
    };
    let detail = message!(
        "mesh.workload_replaced",
        "the change is stored, but {name} had already stopped; its machine may now run {other}, so also run the command for {other} if you meant that machine",
        name = workload.name,
        other = other.name
    );
    Err(Failure::new(409, "workload_replaced", "The workload has another name", detail))
}

/// If the workload in the path is one that the registry lacks, adds it as revoked.
async fn record_unknown(call: &Call) -> Answer<()> {
    let (seen, snapshot) = (call.fresh_snapshot().await?, call.app.snapshot());
    let (service, name) = (service(call, &seen)?, call.path_part("workload"));
    if workload(call, &seen).is_ok() || !call.scope().owns(&service.labels) {
        return Ok(());
    }
    let reports = status::reports(&call.app, &snapshot.state.config, |_| false).await;
    let found = workloads::unknown(&snapshot.state, &reports)
        .find(|it| it.service == service.name && it.name() == name);
    if let Some(it) = found {
        let change =
            MeshChange::add_revoked(it.id.clone(), it.service.clone(), it.name(), now_ms());
        crate::runtime::propose(&call.app.store, change).await?;
    }
    Ok(())
}

pub(super) async fn set_drained(call: &Call, drained: bool) -> Answer {
    let draining = DRAINING.lock().await;
    let snapshot = call.fresh_snapshot().await?;
    let workload = workload(call, &snapshot)?;
    let set = |drained| MeshChange::SetDrained {
        service: workload.service.clone(),
        workload: workload.name.clone(),
        drained,
    };
    let is_guarded = drained && !call.flag("force")? && takes_calls(workload);
    if is_guarded {
        substitutes::check(&call.app, &snapshot.state, workload).await?;
    }
    let response = change(call, set(drained)).await?;
    // Another node may have drained the substitute meanwhile.
    if is_guarded
        && let Err(failure) =
            substitutes::check(&call.app, &call.app.snapshot().state, workload).await
    {
        crate::runtime::propose(&call.app.store, set(false)).await?;
        return Err(failure);
    }
    drop(draining);
    // A machine that returns to a snapshot starts with one of its earlier entries.
    for earlier in
        predecessors(&snapshot.state, workload).into_iter().filter(|it| it.drained != drained)
    {
        let (service, workload) = (earlier.service.clone(), earlier.name.clone());
        crate::runtime::propose(
            &call.app.store,
            MeshChange::SetDrained { service, workload, drained },
        )
        .await?;
    }
    if !drained {
        wait_for_checks(&call.app, workload).await;
    }
    check_owners(&call.app, workload).await?;
    check_successor(&snapshot.state, workload)?;
    Ok(response)
}

/// Waits until an enabled workload has new health results, so that a script can drain the next one at once.
async fn wait_for_checks(app: &App, workload: &Workload) {
    let mut snapshots = app.store.watch();
    let checked = snapshots.wait_for(|it| {
        let found = it.state.mesh.find(&workload.service, &workload.name);
        found.is_none_or(|(_, it)| !it.is_out_of_service() || !it.state().is_running())
    });
    // The status says what it is still waiting for.
    let _late = timeout(CHECK_LIMIT, checked).await;
}

/// Fails if a node that sends requests to `workload` cannot know of a change to it.
async fn check_owners(app: &App, workload: &Workload) -> Answer<()> {
    let snapshot = app.snapshot();
    let pools: Vec<_> =
        workload.registered_pools(&snapshot.state.config).map(|it| it.pool.clone()).collect();
    let owners = write::silent_owners(app, &pools).await;
    if owners.is_empty() {
        return Ok(());
    }
    let detail = message!(
        "mesh.owner_not_updated",
        "the change is stored, but has not reached {owners}, which sends requests to the workload; reconnect that node, or power it off",
        owners = owners.join(", ")
    );
    let title = "The change did not reach a node that gets the traffic";
    Err(Failure::new(424, "owner_not_updated", title, detail))
}

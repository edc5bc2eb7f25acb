//! On the leader: lets the new CA of a rotation issue certificates, once every node and running workload trusts it.

use std::time::Duration;

use ballast_api::context::app::App;
use ballast_clock::now_ms;
use ballast_mesh::Authorities;
use ballast_model::{Command, Origin, Outcome, Snapshot};
use tokio::time::sleep;

use crate::api::ca::Current;

const INTERVAL: Duration = Duration::from_secs(1);

/// Runs until it is canceled. It sleeps while no rotation is at that step.
pub(crate) async fn run(app: &App) {
    let mut snapshots = app.store.watch();
    let revision = |it: &Snapshot| it.state.config.mesh().map(|it| it.revision);
    let mut settled = None;
    while snapshots.wait_for(|it| revision(it) != settled).await.is_ok() {
        let snapshot = app.snapshot();
        let seen = revision(&snapshot);
        let current = Current::of(app, snapshot).ok();
        match current.filter(|it| it.authorities.is_rotating() && !it.authorities.has_switched()) {
            Some(current) => {
                if app.store.status().leader_id == Some(app.store.node_id()) {
                    switch_if_ready(app, current).await;
                }
                sleep(INTERVAL).await;
            }
            None => settled = seen,
        }
    }
}

async fn switch_if_ready(app: &App, current: Current) {
    let rotation = current.rotation(app).await;
    if !rotation.is_some_and(|it| it.waiting_nodes.is_empty() && it.waiting_workloads.is_empty()) {
        return;
    }
    let origin = Origin { actor: format!("node/{}", app.store.node_name()), ..Origin::default() };
    let mut command = Command::new(origin, now_ms(), current.step(app, Authorities::switch));
    command.note = Some("the new CA issues the certificates".to_owned());
    // The next turn tries again.
    match app.store.propose(command).await {
        Ok(Outcome::Rejected { rejection }) => {
            tracing::warn!(%rejection, "cannot switch to the mesh's new CA");
        }
        Ok(_) => tracing::info!("switched to the mesh's new CA"),
        Err(error) => tracing::warn!(%error, "cannot switch to the mesh's new CA"),
    }
}

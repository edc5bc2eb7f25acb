//! Checks that other workloads would take the calls of one that is drained.
//!
//! Invariant: passing its own health checks is not enough. A workload counts only if nothing shows that calls to it fail.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use ballast_api::base::failure::{Answer, Failure};
use ballast_api::context::app::App;
use ballast_model::mesh::Workload;
use ballast_model::status::Health;
use ballast_model::{State, message};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{status, takes_calls, workloads};
use crate::ServiceMesh;

/// Long enough for the retransmission of a lost SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Most workloads of a pool that are tried.
const PROBE_MAX_COUNT: usize = 32;

/// Fails if `workload` is the last one that works in one of its pools.
pub(super) async fn check(app: &App, state: &State, workload: &Workload) -> Answer<()> {
    let (reports, nodes) = tokio::join!(
        status::reports(app, &state.config, |_| false),
        ballast_api::peers::reports::reports(app, &state.config)
    );
    let sidecars = || reports.iter().flat_map(|it| &it.1).flat_map(|it| &it.sidecars);
    let members = nodes.iter().flat_map(|it| &it.status).flat_map(|it| &it.members);
    let by_nodes = members.filter(|it| it.health == Health::Down).map(|it| (&it.pool, &it.member));
    let by_sidecars = sidecars().flat_map(|it| &it.1.ejected).map(|it| (&it.0, &it.1));
    let ejected: BTreeSet<_> = by_nodes.chain(by_sidecars).collect();
    let refused = workloads::revoked_earlier(&reports);
    // Sidecars need not accept connections from a witness, which relies on what is reported of a standby instead.
    let can_probe = app.features.get::<ServiceMesh>().node.is_some();
    let others = state.mesh.workloads.iter().filter(|(id, it)| {
        let is_reported = || sidecars().any(|it| it.0 == **id && it.1.health_reason.is_some());
        it.service == workload.service
            && it.name != workload.name
            && takes_calls(it)
            && it.registration.fault.is_none()
            && !refused.contains(id)
            && (can_probe || !(it.registration.standby && is_reported()))
    });
    let others: Vec<_> = others.map(|it| it.1).collect();
    let pools: Vec<_> = workload.memberships(&state.config).map(|it| it.pool).collect();
    for pool in pools {
        let serving = others.iter().filter(|it| !ejected.contains(&(pool, &it.name)));
        let memberships = serving.flat_map(|it| it.memberships(&state.config));
        let addresses: Vec<_> =
            memberships.filter(|it| it.pool == pool).filter_map(|it| it.address).collect();
        if addresses.is_empty() || can_probe && !is_any_open(addresses).await {
            let detail = message!(
                "mesh.last_workload",
                "{name} is the last healthy workload in pool {pool}, so calls would fail; set force to drain it anyway",
                name = workload.name,
                pool
            );
            return Err(Failure::new(409, "not_able", "Last healthy workload", detail));
        }
    }
    Ok(())
}

async fn is_any_open(addresses: Vec<SocketAddr>) -> bool {
    let connect = |address| timeout(CONNECT_TIMEOUT, TcpStream::connect(address));
    let mut probes: FuturesUnordered<_> =
        addresses.into_iter().take(PROBE_MAX_COUNT).map(connect).collect();
    while let Some(result) = probes.next().await {
        if matches!(result, Ok(Ok(_))) {
            return true;
        }
    }
    false
}

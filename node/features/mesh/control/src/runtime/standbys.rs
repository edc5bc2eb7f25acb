//! Tests the ports of the standby workloads and replicas that are connected to this node.
//!
//! A standby gets no calls, so a firewall in front of it would otherwise go unnoticed until a failover.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use ballast_mesh::protocol::SidecarStatus;
use ballast_model::mesh::WorkloadState;
use futures_util::StreamExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::Mesh;

const INTERVAL: Duration = Duration::from_secs(10);
/// Long enough for two retransmissions of a lost SYN.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// Maximum workloads that are tested at once.
const PROBE_MAX_COUNT: usize = 256;

/// Runs until it is dropped.
pub(super) async fn watch(mesh: &Mesh) {
    loop {
        sleep(INTERVAL).await;
        let standbys: Vec<_> = {
            let observed = mesh.observed();
            let all = observed
                .sidecars
                .iter()
                .filter(|(_, it)| it.status.standby || it.status.role_reason.is_some());
            all.map(|(id, it)| ((id.clone(), it.session), addresses(&it.status))).collect()
        };
        let probes = futures_util::stream::iter(standbys)
            .map(|(key, addresses)| async move { (key, first_unreachable(addresses).await) });
        let results: BTreeMap<_, _> = probes.buffer_unordered(PROBE_MAX_COUNT).collect().await;
        for (id, sidecar) in &mut mesh.observed().sidecars {
            sidecar.unreachable = results.get(&(id.clone(), sidecar.session)).copied().flatten();
        }
    }
}

/// The mTLS ports that would get calls after a failover.
fn addresses(status: &SidecarStatus) -> Vec<SocketAddr> {
    let main = status
        .address
        .filter(|_| status.state == Some(WorkloadState::Healthy) || status.role_reason.is_some());
    let further = main
        .into_iter()
        .flat_map(|main| status.ports.values().map(move |it| SocketAddr::new(main.ip(), it.port)));
    main.into_iter().chain(further).collect()
}

async fn first_unreachable(addresses: Vec<SocketAddr>) -> Option<SocketAddr> {
    for address in addresses {
        if !matches!(timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await, Ok(Ok(_))) {
            return Some(address);
        }
    }
    None
}

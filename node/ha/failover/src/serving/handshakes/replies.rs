//! Looks up how this node and the others would reply to a client.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::State as Extract;
use ballast_netlink::Netlink;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;

use super::CLIENT_MAX_COUNT;
use crate::Inner;

/// Path below `/peer/v1/`.
pub(crate) const CLIENTS: &str = "ha/clients";
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// Where a node sends its replies to a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NextHop {
    None,
    Client,
    Gateway(IpAddr),
}

/// What a node knows of a client.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Acquaintance {
    pub(super) is_known: bool,
    pub(super) next_hop: NextHop,
}

impl Acquaintance {
    pub(super) fn is_alternative_to(self, own: NextHop) -> bool {
        self.next_hop != NextHop::None && self.next_hop != own
    }
}

/// The next hop for each client. Empty if the kernel does not respond.
pub(super) async fn next_hops(inner: &Inner, clients: Vec<IpAddr>) -> Vec<NextHop> {
    let by_source = [false, true].map(|it| inner.gateway_by_source(it));
    let look_up = move || {
        let routes = Netlink::open().ok()?.routes_to(&clients).ok()?;
        let hops = clients.iter().zip(routes).map(|(client, route)| {
            match by_source[usize::from(client.is_ipv6())]
                .map(Some)
                .or(route.ok().map(|it| it.gateway))
            {
                None => NextHop::None,
                Some(gateway) => gateway.map_or(NextHop::Client, NextHop::Gateway),
            }
        });
        Some(hops.collect())
    };
    spawn_blocking(look_up).await.ok().flatten().unwrap_or_default()
}

/// What the nodes that respond know of these clients, by node ID.
pub(super) async fn ask(inner: &Inner, clients: &[IpAddr]) -> Vec<(u64, Vec<Acquaintance>)> {
    let Some(attached) = inner.attached.load_full() else { return Vec::new() };
    let (peers, clients) = (attached.store.peers(), clients.to_vec());
    let calls = inner.peer_ids().into_iter().filter(|id| inner.hears(*id)).map(async |id| {
        let call = peers.call::<_, Vec<Acquaintance>>(id, CLIENTS, &clients, ASK_TIMEOUT);
        let theirs = attached.stop.run_until_cancelled(call).await?.ok()?;
        (theirs.len() == clients.len()).then_some((id, theirs))
    });
    join_all(calls).await.into_iter().flatten().collect()
}

/// Tells another node whether this one has served these clients, and how it would reply to them.
pub(crate) async fn respond(
    Extract(inner): Extract<Arc<Inner>>,
    Json(mut clients): Json<Vec<IpAddr>>,
) -> Json<Vec<Acquaintance>> {
    clients.truncate(CLIENT_MAX_COUNT);
    let hops = next_hops(&inner, clients.clone()).await;
    let attempts = &inner.serving().attempts;
    let of = |(client, next_hop)| Acquaintance { is_known: attempts.knows(client), next_hop };
    Json(clients.into_iter().zip(hops).map(of).collect())
}

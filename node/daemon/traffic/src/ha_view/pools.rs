//! Whether this node can serve a pool, for the comparison with the other nodes.

use std::net::SocketAddr;
use std::time::Duration;

use ballast_balance::{NoMember, Pool};
use ballast_ha::PoolSight;
use ballast_workers::source::connect_tcp;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rand::seq::IndexedRandom;
use tokio::time::timeout;

/// How many members one probe tries at once.
const TRIED_MAX_COUNT: usize = 4;
/// Ends before the first retransmission of a SYN, which the next probe takes the place of.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(900);

pub(super) fn sight(pool: &Pool, now_ms: u64) -> PoolSight {
    let traffic = || pool.members().iter().map(|it| &it.state.traffic);
    PoolSight {
        is_down: match pool.why_unserved(now_ms) {
            None => false,
            // An operator has caused this. What counts is whether the members would work here when they are enabled again.
            Some(NoMember::AllDisabled) => {
                !pool.members().iter().any(|it| it.state.is_available(now_ms))
            }
            Some(NoMember::NoMembers) => pool.spec().has_discovery(),
            Some(_) => true,
        },
        requests_total: traffic().map(|it| it.requests_total()).sum(),
        is_busy: traffic().any(|it| it.in_flight() > 0),
        responded_at_ms: traffic().map(|it| it.responded_at_ms()).max().unwrap_or_default(),
    }
}

/// Two members to ping. Those that are in use come first.
pub(super) fn some_members(pool: &Pool) -> Vec<SocketAddr> {
    let now_ms = ballast_clock::now_ms();
    let with = |is_available: bool| {
        let enabled =
            pool.members().iter().filter(|it| it.socket.is_none() && it.state.admin.takes_new());
        enabled.filter(move |it| it.state.is_available(now_ms) == is_available)
    };
    with(true).chain(with(false)).take(2).map(|it| it.address).collect()
}

/// Whether a member accepts a TCP connection. None if there is none to try. A node that has no free port does not reach it.
pub(super) async fn reaches(pool: &Pool) -> Option<bool> {
    let now_ms = ballast_clock::now_ms();
    let mut members: Vec<_> =
        pool.members().iter().filter(|it| it.state.admin.takes_new()).collect();
    if members.iter().any(|it| it.state.is_available(now_ms)) {
        members.retain(|it| it.state.is_available(now_ms));
    }
    if members.iter().any(|it| it.socket.is_some()) {
        return None;
    }
    let tried: Vec<_> =
        members.sample(&mut rand::rng(), TRIED_MAX_COUNT).map(|it| it.address).collect();
    let sources = &pool.spec().source_addresses;
    let mut attempts: FuturesUnordered<_> = tried
        .into_iter()
        .map(|address| async move {
            Some(matches!(timeout(CONNECT_TIMEOUT, connect_tcp(address, sources)).await, Ok(Ok(_))))
        })
        .collect();
    let mut result = None;
    while result != Some(true)
        && let Some(found) = attempts.next().await
    {
        result = result.max(found);
    }
    result
}

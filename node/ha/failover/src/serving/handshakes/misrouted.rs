//! Blames this node's routes for clients that get no reply, if another node would reply to them another way.

use std::net::IpAddr;
use std::sync::PoisonError;

use ballast_model::diagnostic::Hindrance;
use ballast_telemetry::ClientSample;

use super::replies::{Acquaintance, NextHop, ask, next_hops};
use crate::Inner;

/// Looks for a route fault, or for the end of the known one. Returns whether there is one.
pub(super) async fn review(inner: &Inner, waiting: &[IpAddr], accepted: &[IpAddr]) -> bool {
    let known = inner.serving().misrouted.clone();
    if known.is_empty() {
        compare_routes(inner, waiting).await;
    } else if has_recovered(inner, known, accepted).await {
        inner.serving().misrouted.clear();
        inner.seen.lock().unwrap_or_else(PoisonError::into_inner).misrouted = [None, None];
    }
    !inner.serving().misrouted.is_empty()
}

/// Asks the other nodes about the clients that wait, or about those that the previous process has blamed its routes for.
async fn compare_routes(inner: &Inner, waiting: &[IpAddr]) {
    let inherited = inner.inherited_misrouted();
    let clients = if waiting.is_empty() { &inherited } else { waiting };
    if clients.is_empty() {
        return;
    }
    let (own, others) = tokio::join!(next_hops(inner, clients.to_vec()), ask(inner, clients));
    let (unanswered, are_most) = {
        let attempts = &mut inner.serving().attempts;
        for (_, theirs) in &others {
            let known = clients.iter().zip(theirs).filter(|it| it.1.is_known);
            attempts.vouch(&known.map(|it| *it.0).collect());
        }
        (attempts.unanswered(), attempts.are_most(&attempts.unanswered()))
    };
    let has_failed = |client: &IpAddr| {
        inherited.contains(client) || unanswered.iter().any(|it| it.client.ip() == *client)
    };
    for (node, theirs) in others {
        let routes = clients.iter().copied().zip(own.iter().copied()).zip(theirs);
        let (differing, same): (Vec<_>, Vec<_>) = routes
            .filter(|((client, _), _)| has_failed(client))
            .partition(|((_, own), theirs)| theirs.is_alternative_to(*own));
        // A blackhole route for a few clients is probably meant to block them.
        let is_meant = !are_most
            && inherited.is_empty()
            && differing.iter().all(|((_, own), _)| *own == NextHop::None);
        if differing.len() > same.len() && !is_meant {
            let fault = Hindrance::RepliesMisrouted { other: inner.named(node) };
            inner.serving().misrouted = differing.iter().map(|it| it.0).collect();
            let mut seen = inner.seen.lock().unwrap_or_else(PoisonError::into_inner);
            for ((client, _), _) in differing {
                seen.misrouted[usize::from(client.is_ipv6())] = Some(fault.clone());
            }
            return;
        }
    }
}

/// Whether one of the clients has connected, the route has changed, or the other nodes now have the same one.
async fn has_recovered(inner: &Inner, known: Vec<(IpAddr, NextHop)>, accepted: &[IpAddr]) -> bool {
    let (clients, before): (Vec<_>, Vec<_>) = known.into_iter().unzip();
    let (own, others) = tokio::join!(next_hops(inner, clients.clone()), ask(inner, &clients));
    let differs = |theirs: &[Acquaintance]| {
        theirs.iter().zip(&before).any(|(theirs, own)| theirs.next_hop != *own)
    };
    clients.iter().any(|it| accepted.contains(&ClientSample::identify(*it)))
        || !own.is_empty() && own != before
        || !others.is_empty() && !others.iter().any(|it| differs(&it.1))
}

impl Inner {
    /// The clients of the current route fault.
    pub(crate) fn misrouted_clients(&self) -> Vec<IpAddr> {
        self.serving().misrouted.iter().map(|it| it.0).collect()
    }
}

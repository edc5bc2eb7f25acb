//! Waits until all locations respond to the challenges of an order, because the CA's request can reach any of them.

use std::sync::Arc;
use std::time::Duration;

use ballast_api::peers::gather::gather;
use ballast_model::gslb::ChallengeDelivery;
use ballast_model::issuance::Order;
use ballast_model::{ChallengeType, Config, Message, message};
use tokio::time::{Instant, sleep};

use super::Context;

/// Returns how far the challenges of the order with a given URL have spread, as seen by this node.
pub type Deliveries = Arc<dyn Fn(&str) -> ChallengeDelivery + Send + Sync>;

/// The leader asks the traffic nodes here, because it can be a witness, which has no links to other locations.
pub(crate) const PEER_PATH: &str = "acme/delivery";

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for a location that cannot respond. During a rollout, it soon can.
const UNABLE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for a location that has not confirmed the challenges.
const PENDING_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for the tls-alpn-01 orders of other locations.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(6 * 60);

/// Returns a hint for a failed validation if some locations do not respond. The order continues, because
/// the CA may not reach those.
pub(super) async fn until_delivered(context: &Context, order: &Order) -> Option<Message> {
    let started = Instant::now();
    let mut turn_started = started;
    while is_shared(&context.store.snapshot().state.config, order) {
        let delivery = survey(context, &order.url).await;
        if delivery.is_queued && started.elapsed() < QUEUE_TIMEOUT {
            turn_started = Instant::now();
        }
        let timeout = match delivery.is_served && delivery.pending.is_empty() {
            true if delivery.unable.is_empty() => break,
            true => UNABLE_TIMEOUT,
            false => PENDING_TIMEOUT,
        };
        if turn_started.elapsed() >= timeout {
            let locations: Vec<_> = delivery.pending.union(&delivery.unable).collect();
            tracing::info!(
                ?locations,
                url = order.url,
                "starting ACME validation although not all locations serve the challenge"
            );
            // The certificate's team may not be allowed to see the locations, so only the log names them.
            return Some(message!(
                "acme.hint_locations",
                "Not every location responded to the challenge. Each must be connected (see `ballastctl gslb \
                 status`), run this version, and have the names in a DNS zone or an automatic certificate"
            ));
        }
        sleep(POLL_INTERVAL).await;
    }
    None
}

fn is_shared(config: &Config, order: &Order) -> bool {
    let has_locations = order.challenge != ChallengeType::Dns01
        && config.global_sites.iter().any(|it| it.spec.is_cluster());
    order.challenges.iter().any(|it| has_locations || config.serves_dns_challenge(&it.name))
}

/// Combines what the reachable traffic nodes see.
async fn survey(context: &Context, url: &str) -> ChallengeDelivery {
    let local = context.deliveries.as_ref().map(|it| it(url)).unwrap_or_default();
    let nodes = gather(&context.store, (PEER_PATH, &url), PEER_TIMEOUT, Ok(local)).await;
    let all = nodes.into_iter().filter_map(|it| it.1.ok()).reduce(|mut all, node| {
        all.is_served &= node.is_served;
        all.is_queued |= node.is_queued;
        all.pending.extend(node.pending);
        all.unable.extend(node.unable);
        all
    });
    all.unwrap_or_default()
}

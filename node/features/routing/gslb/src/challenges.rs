//! Shares ACME challenges between locations, because a CA's request can reach any of them.
//!
//! ```text
//! report: open orders ──► every node: data plane and TXT records ──► report: orders served ──► the CA may validate
//! ```
//! Invariant: a node responds for another location only for a name in one of its own zones or automatic certificates. A
//! location therefore cannot obtain a certificate for just any name that points to this cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arc_swap::ArcSwap;
use aws_lc_rs::digest::{SHA256, digest};
use ballast_model::issuance::Challenge;
use ballast_model::limits::{ACME_ANSWER_MAX_BYTES, ACME_ORDER_MAX_COUNT};
use ballast_model::spec::dns_zone::{ZoneRecord, ZoneRecordType};
use ballast_model::{ChallengeType, Config, Snapshot, State};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};
use tokio::sync::oneshot;
use tokio::sync::oneshot::error::TryRecvError;

use crate::digest::hash;
use crate::link::LocalNode;
use crate::records::Records;

/// Keeps a report within one frame. Further orders are shared when earlier ones have ended.
const CHALLENGE_MAX_COUNT: usize = 512;
/// After this long, an order goes to the end of the queue, so that a stuck location blocks no other.
const TURN_MAX_MS: u64 = 5 * 60 * 1_000;

/// What a node reports about ACME orders.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct OrderReport {
    /// The orders of its own cluster.
    pub(crate) open: Vec<SharedOrder>,
    /// The orders of all locations that it responds to, by ID. The value is false if it declines some of the names.
    pub(crate) served: BTreeMap<u64, bool>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SharedOrder {
    /// The hash of its URL.
    pub(crate) id: u64,
    /// A name can present only one tls-alpn-01 proof at a time. Every node presents that of the lowest rank.
    rank: u64,
    kind: ChallengeType,
    challenges: Vec<Challenge>,
}

/// The challenges that this node responds to.
#[derive(Default)]
pub(crate) struct Exchange {
    /// The log index and the orders that `responses` are for.
    index: u64,
    own: Vec<SharedOrder>,
    remote: Vec<SharedOrder>,
    responses: Responses,
    /// Completes when the data plane has `responses.proxied`.
    applying: Option<oneshot::Receiver<()>>,
}

#[derive(Default)]
struct Responses {
    /// The http-01 and tls-alpn-01 challenges of other locations. The data plane knows this cluster's from the log.
    proxied: Vec<(ChallengeType, Challenge)>,
    records: Arc<Records>,
    served: BTreeMap<u64, bool>,
}

impl Exchange {
    /// Responds to the orders of this cluster and the `remote` ones, and returns what to report.
    pub(crate) fn update(
        &mut self,
        (snapshot, now_ms): (&Snapshot, u64),
        mut remote: Vec<SharedOrder>,
        node: &dyn LocalNode,
        records: &ArcSwap<Records>,
    ) -> OrderReport {
        let is_idle = self.index == snapshot.index && self.own.is_empty();
        let is_used = crate::Gslb::is_used(&snapshot.state.config);
        let own =
            if is_used && !is_idle { open_orders(&snapshot.state, now_ms) } else { Vec::new() };
        // Each node of a location reports the same orders.
        remote.sort_by_key(|it| (it.id, it.rank));
        remote.dedup_by_key(|it| it.id);
        if (self.index, &self.own, &self.remote) != (snapshot.index, &own, &remote) {
            let responses = Responses::new(&snapshot.state.config, &own, &remote);
            if responses.proxied != self.responses.proxied {
                self.applying = Some(node.serve_challenges(responses.proxied.clone()));
            }
            records.store(Arc::clone(&responses.records));
            (self.index, self.own, self.remote, self.responses) =
                (snapshot.index, own, remote, responses);
        }
        match self.applying.as_mut().map(oneshot::Receiver::try_recv) {
            Some(Ok(())) => self.applying = None,
            Some(Err(TryRecvError::Closed)) => {
                self.applying = Some(node.serve_challenges(self.responses.proxied.clone()));
            }
            Some(Err(TryRecvError::Empty)) | None => {}
        }
        let served =
            if self.applying.is_none() { self.responses.served.clone() } else { BTreeMap::new() };
        OrderReport { open: self.own.clone(), served }
    }

    /// Whether an open order waits for an earlier one.
    pub(crate) fn is_queued(&self, id: u64) -> bool {
        !self.responses.served.contains_key(&id)
    }
}

impl Responses {
    fn new(config: &Config, own: &[SharedOrder], remote: &[SharedOrder]) -> Self {
        let certified = std::cell::LazyCell::new(|| {
            let sources = config.certificates.iter().filter_map(|it| it.spec.acme.as_ref());
            sources.flat_map(|it| &it.names).map(String::as_str).collect::<BTreeSet<_>>()
        });
        let is_shared = |name: &str| {
            config.dns_zones.iter().any(|it| it.spec.contains(name))
                || certified.contains(name)
                || name
                    .split_once('.')
                    .is_some_and(|it| certified.contains(&*format!("*.{}", it.1)))
        };
        let mut orders: Vec<_> =
            own.iter().map(|it| (it, true)).chain(remote.iter().map(|it| (it, false))).collect();
        orders.sort_by_key(|(order, _)| (order.rank, order.id));
        let (mut responses, mut records, mut taken) =
            (Self::default(), Records::default(), BTreeSet::new());
        for (order, is_own) in orders {
            let (mut is_complete, mut is_queued) = (true, false);
            for challenge in &order.challenges {
                match order.kind {
                    ChallengeType::Dns01 if config.serves_dns_challenge(&challenge.name) => {
                        records.insert(&record(challenge));
                    }
                    ChallengeType::Dns01 => is_complete = false,
                    _ if !is_own && !is_shared(&challenge.name) => is_complete = false,
                    ChallengeType::TlsAlpn01 if !taken.insert(&challenge.name) => is_queued = true,
                    _ if is_own => {}
                    kind => responses.proxied.push((kind, challenge.clone())),
                }
            }
            if !is_queued {
                responses.served.insert(order.id, is_complete);
            }
        }
        Self { records: Arc::new(records), ..responses }
    }
}

/// Drops the orders that are malformed or exceed the limits.
pub(crate) fn limit(orders: &mut Vec<SharedOrder>) {
    let is_valid = |text: &String| {
        text.len() <= ACME_ANSWER_MAX_BYTES
            && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.:".contains(&it))
    };
    let mut count = 0;
    orders.truncate(ACME_ORDER_MAX_COUNT);
    orders.retain(|order| {
        count += order.challenges.len();
        count <= CHALLENGE_MAX_COUNT
            && order
                .challenges
                .iter()
                .all(|it| is_valid(&it.name) && is_valid(&it.key_authorization))
    });
}

fn open_orders(state: &State, now_ms: u64) -> Vec<SharedOrder> {
    let orders = state.orders().filter_map(|(name, _)| {
        let task = state.issuance_task(name)?;
        let order = task.order?;
        let mut challenges = order.challenges.clone();
        challenges.retain(|it| {
            order.challenge != ChallengeType::Dns01 || state.config.serves_dns_challenge(&it.name)
        });
        // An order that waits for a retry gives up its turn.
        let due_at_ms = state.issuance_due_at_ms(&task, now_ms);
        let started_ms = order.begun_at_ms.max(due_at_ms);
        let is_active = due_at_ms <= now_ms && now_ms.saturating_sub(started_ms) < TURN_MAX_MS;
        let rank = if is_active { started_ms } else { u64::MAX };
        Some(SharedOrder { id: hash(&order.url), rank, kind: order.challenge, challenges })
    });
    let mut orders: Vec<_> = orders.filter(|it| !it.challenges.is_empty()).collect();
    orders.sort_by_key(|it| (it.rank, it.id));
    limit(&mut orders);
    orders
}

/// RFC 8555 §8.4. It must not be cached, because another location's order can add a record at any time.
fn record(challenge: &Challenge) -> ZoneRecord {
    ZoneRecord {
        domain: format!("_acme-challenge.{}", challenge.name),
        kind: ZoneRecordType::Txt,
        value: URL_SAFE_NO_PAD.encode(digest(&SHA256, challenge.key_authorization.as_bytes())),
        ttl_s: 0,
    }
}

#[cfg(test)]
mod tests;

//! What clients got, and when that is a problem. The status and the metrics both use this verdict.

use serde::{Deserialize, Serialize};

/// With this many outcomes in its window, a node has steady traffic.
const BUSY_MIN_COUNT: u64 = 20;
/// For each kind of trouble, the share of failures in percent, and the number from which they are significant.
const LEVELS: [(Trouble, u64, u64); 2] = [(Trouble::Failing, 75, 10), (Trouble::Degraded, 5, 5)];

/// The outcomes of the last 10 to 60 s, depending on traffic. Refusals that the configuration intends, quick cancellations
/// and 503s for lack of a member are not failures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Outcomes {
    /// Requests, or connections for `tcp` and `udp`.
    pub count: u64,
    /// Those that got a 5xx status, were cut short or refused, or whose client gave up waiting.
    pub failed_count: u64,
    /// Whether the node has had no traffic for at least 5 s, so that all of these are older.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_stale: bool,
    /// The part of `count` from the last 5 to 10 s.
    #[serde(default)]
    pub latest_count: u64,
    /// The part of `failed_count` from the last 5 to 10 s.
    #[serde(default)]
    pub latest_failed_count: u64,
}

/// How badly something fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// At least 5% of the outcomes are failures.
    Degraded,
    /// At least 75% are.
    Failing,
}

/// The verdict on the outcomes of several nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict<'a> {
    /// How bad it is.
    pub trouble: Trouble,
    /// The sum over the nodes where it is that bad.
    pub outcomes: Outcomes,
    /// Those nodes, or none if all nodes with traffic are affected.
    pub nodes: Vec<&'a str>,
}

/// The recent outcomes of a pool on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PoolStatus {
    /// The pool.
    pub name: String,
    /// What its clients got.
    pub recent: Outcomes,
}

impl Outcomes {
    /// Outcomes that are current.
    pub fn new(count: u64, failed_count: u64) -> Self {
        Self { count, failed_count, ..Self::default() }
    }

    /// Whether these alone make the verdict [`Trouble::Failing`].
    pub fn is_failing(&self) -> bool {
        Self::judge(&[("", *self)]).is_some_and(|it| it.trouble == Trouble::Failing)
    }

    /// Whether nothing was counted.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// The verdict on the outcomes of each node, or none if all is well. One node is enough, however little of the traffic
    /// it has.
    pub fn judge<'a>(by_node: &[(&'a str, Self)]) -> Option<Verdict<'a>> {
        // After a failover, the old owner's failures say nothing about what clients get now.
        let has_moved = by_node.iter().any(|(_, it)| !it.is_stale && it.count >= BUSY_MIN_COUNT);
        let active =
            || by_node.iter().filter(|(_, it)| !(it.is_empty() || has_moved && it.is_stale));
        LEVELS.into_iter().find_map(|(trouble, min_percent, min_count)| {
            let (mut outcomes, mut nodes) = (Self::default(), Vec::new());
            for (node, own) in active() {
                if own.failed_count.saturating_mul(100) >= own.count.saturating_mul(min_percent) {
                    outcomes.count = outcomes.count.saturating_add(own.count);
                    outcomes.failed_count = outcomes.failed_count.saturating_add(own.failed_count);
                    nodes.push(*node);
                }
            }
            if nodes.len() == active().count() {
                nodes.clear();
            }
            (outcomes.failed_count >= min_count).then_some(Verdict { trouble, outcomes, nodes })
        })
    }
}

//! The metrics history, as time series for charts: `GET /measurements`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::base::resource::ResourceRef;
use crate::diagnostic::Diagnostic;
use crate::report::ha::HaTransition;
use crate::report::status::Health;

/// The shortest step, in ms. Every step is a multiple of it.
pub const STEP_MIN_MS: u64 = 10_000;
/// How long data is retained at the shortest step, in ms.
pub const SHORT_STEPS_KEPT_MS: u64 = 24 * 60 * 60 * 1_000;
/// The resolution of older data, in ms. A query that includes such data needs a multiple of this step.
pub const LONG_STEP_MS: u64 = 5 * 60 * 1_000;
/// The total retention period, in ms.
pub const KEPT_MS: u64 = 30 * SHORT_STEPS_KEPT_MS;
/// Maximum number of data points in a response.
pub const POINT_MAX_COUNT: u64 = 2_000;
/// Approximate number of data points if no step is given.
pub const POINT_DEFAULT_COUNT: u64 = 300;
/// Maximum number of marks in a response. The newest ones are returned.
pub const MARK_MAX_COUNT: usize = 200;

/// Round step sizes that are easy to read on a chart, in s.
const ROUND_STEPS_S: [u64; 15] =
    [10, 20, 30, 60, 120, 300, 600, 900, 1_800, 3_600, 7_200, 10_800, 21_600, 43_200, 86_400];

/// The shortest round step, in ms, that divides `length_ms` into at most `point_count` points. `is_old` means that
/// only long steps are available.
pub fn plain_step_ms(length_ms: u64, point_count: u64, is_old: bool) -> u64 {
    let shortest_ms = if is_old { LONG_STEP_MS } else { STEP_MIN_MS };
    let mut steps_ms = ROUND_STEPS_S.iter().map(|step_s| step_s * 1_000);
    let fits = |step_ms: &u64| {
        *step_ms >= shortest_ms && length_ms.div_ceil(*step_ms) <= point_count.max(1)
    };
    steps_ms.find(fits).unwrap_or(24 * 60 * 60 * 1_000)
}

/// The metrics history of a virtual server, pool or member, for one node or all nodes combined.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Measurements {
    /// Start of the first step, in ms since the Unix epoch.
    pub since_ms: u64,
    /// End of the last step, in ms since the Unix epoch.
    pub until_ms: u64,
    /// The length of each step, in ms.
    pub step_ms: u64,
    /// One data point per step, oldest first. Steps in which no node recorded data are omitted.
    pub points: Vec<MeasuredPoint>,
    /// The aggregate of all steps. Its quantiles cover the whole period and cannot be derived from those of the steps.
    /// Absent if there is no data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<MeasuredPoint>,
    /// Events that may explain the data, oldest first.
    pub marks: Vec<Mark>,
    /// Nodes whose data is missing or incomplete.
    pub missing: Vec<MissingPart>,
}

/// The metrics for one step.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MeasuredPoint {
    /// Start of the step, in ms since the Unix epoch.
    pub at_ms: u64,
    /// How much of the step has data, in ms. Divide a count by this value to get a rate.
    pub known_ms: u64,
    /// Number of nodes that recorded data.
    pub node_count: u64,
    /// Number of requests. For TCP and UDP, the number of connections and sessions that ended.
    pub requests: u64,
    /// Requests by status class, such as `2xx`, or `none` if there was no response. Absent for members of pools without
    /// `member_metrics`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub responses: BTreeMap<String, u64>,
    /// Failed requests and connections.
    pub failed: u64,
    /// Failures by reason. Absent for members of pools without `member_metrics`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failures: BTreeMap<String, u64>,
    /// Requests by cache result: `hit`, `stale`, `revalidated`, `miss`, `expired` or `bypass`. Virtual servers only.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub cache: BTreeMap<String, u64>,
    /// Average number of open client connections. For pools and members, requests and connections in flight.
    pub connections: f64,
    /// Client connections accepted.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub connections_opened: u64,
    /// Bytes received from clients.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub received_bytes: u64,
    /// Bytes sent to clients.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub sent_bytes: u64,
    /// Request latency, from the first byte of the request to the last byte of the response. Virtual servers only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub latency: Option<MeasuredTimes>,
    /// Time to connect to members. Only for pools, and for members of pools with `member_metrics`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connect: Option<MeasuredTimes>,
    /// Time that requests spent queued for a free slot on a member. Pools only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<MeasuredTimes>,
    /// Member health for the pool, for all pools of the virtual server, or for the single member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub members: Option<MembersHealth>,
}

/// The distribution of a duration within one step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MeasuredTimes {
    /// The mean, in µs.
    pub mean_us: u64,
    /// The median, in µs. Like the other quantiles, it is estimated from histogram buckets whose bounds double each
    /// time, and is capped at 67 s.
    pub p50_us: u64,
    /// The 95th percentile, in µs.
    pub p95_us: u64,
    /// The 99th percentile, in µs.
    pub p99_us: u64,
}

/// Member health within one step, averaged over time and nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MembersHealth {
    /// Number of members.
    pub count: f64,
    /// Number of members that monitors allowed to receive requests.
    pub up: f64,
    /// Number of times a node marked a member down.
    pub went_down: u64,
}

/// A node whose data is missing or incomplete.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct MissingPart {
    /// The node.
    pub node: String,
    /// What is missing, and why.
    pub why: String,
}

/// A chart annotation: an event that may explain the data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Mark {
    /// Time of the event, in ms since the Unix epoch.
    pub at_ms: u64,
    /// The event type and details.
    #[serde(flatten)]
    pub body: MarkBody,
    /// The event's `reason` as a code with parameters. Absent for configuration changes and for marks of older nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub diagnostic: Option<Box<Diagnostic>>,
}

/// The event that a chart annotation represents.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum MarkBody {
    /// The configuration changed.
    Config {
        /// The Raft index. Use `GET /history/{index}` for details.
        index: u64,
        /// Who made the change.
        actor: String,
        /// The note given with the change.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        note: Option<String>,
        /// The changed resources that are relevant to the chart.
        changed: Vec<ResourceRef>,
    },
    /// A node took over a traffic group's floating addresses.
    Ha {
        /// The node.
        node: String,
        /// The traffic group.
        group: String,
        /// A human-readable reason.
        reason: String,
    },
    /// A node marked a member down, or up again.
    Health {
        /// The node.
        node: String,
        /// The pool.
        pool: String,
        /// The member.
        member: String,
        /// The new health state.
        health: Health,
        /// A human-readable reason.
        reason: String,
    },
}

impl Mark {
    /// The mark for a transition in which a node took over a traffic group's addresses.
    pub fn of_transition(transition: &HaTransition) -> Self {
        let HaTransition { at_ms, node, group, message, .. } = transition;
        let (node, group, reason) = (node.clone(), group.clone(), message.clone());
        let diagnostic = transition.diagnostic.clone();
        Self { at_ms: *at_ms, body: MarkBody::Ha { node, group, reason }, diagnostic }
    }

    /// Removes the note from a configuration change.
    pub fn forget_note(&mut self) {
        if let MarkBody::Config { note, .. } = &mut self.body {
            *note = None;
        }
    }
}

fn is_zero(value: &u64) -> bool {
    *value == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 60 * 60 * 1_000;

    #[test]
    fn steps_are_round_and_no_shorter_than_the_stored_resolution() {
        for (length_ms, point_count, is_old, expected_s) in [
            (HOUR_MS, 300, false, 20),
            (HOUR_MS, 60, false, 60),
            (15 * 60 * 1_000, 300, false, 10),
            (24 * HOUR_MS, 300, false, 300),
            (HOUR_MS, 300, true, 300),
            (KEPT_MS, 300, true, 10_800),
            (KEPT_MS, 1, true, 86_400),
            (0, 0, false, 10),
        ] {
            let step_ms = plain_step_ms(length_ms, point_count, is_old);
            assert_eq!(step_ms, expected_s * 1_000, "{length_ms} {point_count} {is_old}");
        }
    }
}

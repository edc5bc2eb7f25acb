//! Settings of the `adaptive` algorithm.

use serde::{Deserialize, Serialize};

use crate::base::validate::FieldErrors;

/// Settings of the `adaptive` algorithm, which learns each member's latency and error rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields, default)]
pub struct AdaptiveSettings {
    /// Whether the learned weights are used or only reported.
    pub mode: AdaptiveMode,
    /// Whether to stop learning and keep the current weights. A node that restarts uses the configured weights until
    /// this is false again.
    pub frozen: bool,
    /// Smallest share that an available member gets, in percent of its configured share (1 to 100). These requests
    /// detect its recovery.
    pub min_share_percent: u16,
    /// Largest share that a member gets, in percent of its configured share (100 to 1,000).
    pub max_share_percent: u16,
    /// Percentage of requests that use plain `p2c`, as a control group (0 to 50). It drops to a fifth while a gain is
    /// measured. If there is no gain, the pool reverts to `p2c`. If 0, nothing is measured and the pool never reverts.
    pub holdout_percent: u8,
    /// Whether to use ORCA load reports (`endpoint-load-metrics`) from members. The headers are always removed from
    /// the responses of an adaptive pool.
    pub load_reports: bool,
}

api_enum! {
    /// How the `adaptive` algorithm uses what it learns.
    AdaptiveMode {
        /// Reports the learned weights, but balances with `p2c` and the configured weights.
        Advise = "advise",
        /// Balances by the learned weights.
        Auto = "auto",
    }
}

impl Default for AdaptiveSettings {
    fn default() -> Self {
        Self {
            mode: AdaptiveMode::Auto,
            frozen: false,
            min_share_percent: 2,
            max_share_percent: 300,
            holdout_percent: 5,
            load_reports: true,
        }
    }
}

impl AdaptiveSettings {
    pub(super) fn validate(&self, errors: &mut FieldErrors) {
        errors.range("min_share_percent", self.min_share_percent, 1, 100);
        errors.range("max_share_percent", self.max_share_percent, 100, 1_000);
        errors.range("holdout_percent", self.holdout_percent, 0, 50);
    }
}

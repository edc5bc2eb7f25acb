//! Settings of the `adaptive` algorithm.

use crate::base::settings::settings;

/// Settings of the `adaptive` algorithm, which learns each member's latency and error rate.
#[settings(default)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AdaptiveSettings {
    /// Whether the learned weights are used or only reported.
    #[field(default = AdaptiveMode::Auto)]
    pub mode: AdaptiveMode,
    /// Whether to stop learning and keep the current weights. A node that restarts uses the configured weights until
    /// this is false again.
    pub frozen: bool,
    /// Smallest share that an available member gets, in percent of its configured share. These requests detect its
    /// recovery.
    #[field(default = 2, range = 1..=100)]
    pub min_share_percent: u16,
    /// Largest share that a member gets, in percent of its configured share.
    #[field(default = 300, range = 100..=1_000)]
    pub max_share_percent: u16,
    /// Percentage of requests that use plain `p2c`, as a control group. It drops to a fifth while a gain is measured.
    /// If there is no gain, the pool reverts to `p2c`. If 0, nothing is measured and the pool never reverts.
    #[field(default = 5, range = 0..=50)]
    pub holdout_percent: u8,
    /// Whether to use ORCA load reports (`endpoint-load-metrics`) from members. The headers are always removed from
    /// the responses of an adaptive pool.
    #[field(default = true)]
    pub load_reports: bool,
}

/// How the `adaptive` algorithm uses what it learns.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AdaptiveMode {
    /// Reports the learned weights, but balances with `p2c` and the configured weights.
    Advise,
    /// Balances by the learned weights.
    Auto,
}

impl AdaptiveMode {
    /// Every value.
    pub const ALL: &[Self] = &[Self::Advise, Self::Auto];
}

//! Load balancing algorithms.

use crate::base::settings::settings;

/// A load balancing algorithm.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Algorithm {
    /// Learns each member's latency under load and its error rate, and selects the best of three random members. Its
    /// settings are in `adaptive`.
    #[variant(since = OPERATIONS)]
    Adaptive,
    /// Hashes the request key configured in `consistent_hash`. It uses a Maglev lookup table that is identical on every
    /// node, so adding or removing a member remaps few of the other members' keys.
    ConsistentHash,
    /// Selects the first member in the list that is below its `connection_limit`, so that as few members as possible are
    /// in use. Weights are ignored, except for 0.
    #[variant(since = MIGRATION)]
    First,
    /// Selects the member with the fewest requests in flight relative to its weight.
    LeastConnections,
    /// Selects the member with the lowest product of latency and requests in flight, relative to its weight. Latency is
    /// the recent average time to first byte, or the connect time for TCP.
    LeastTime,
    /// Picks two members at random and selects the less loaded one, relative to weight. This is the "power of two
    /// choices" algorithm (Mitzenmacher, 2001).
    P2c,
    /// Picks two members at random and selects the one with the better `least_time` score. A latency above the average
    /// takes effect immediately, and a lower one gradually (peak EWMA).
    PeakEwma,
    /// Selects a member at random, in proportion to its weight.
    Random,
    /// Selects members in turn, in proportion to their weights and evenly interleaved (smooth weighted round robin).
    #[default]
    RoundRobin,
    /// Hashes the client's IP address. It uses weighted rendezvous hashing, so a membership change remaps only the
    /// clients of the members that changed.
    SourceHash,
}

impl Algorithm {
    /// Whether identical requests can be sent to different members.
    pub fn spreads(self) -> bool {
        !matches!(self, Self::ConsistentHash | Self::SourceHash)
    }

    /// Whether it selects members by their latency.
    pub fn measures_time(self) -> bool {
        matches!(self, Self::LeastTime | Self::PeakEwma)
    }
}

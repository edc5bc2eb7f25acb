//! Decides whether a node announces an address, and with which attributes.
//!
//! ```text
//!            maintenance, offline               offline, after graceful_shutdown_s
//! Announced ─────────────────────► Draining ─────────────────────────────────────► Withdrawn
//!     ▲  └──────────────────────── a failure, at once ───────────────────────────────►│
//!     └─────────────────────────── healthy for the hold-down time ────────────────────┘
//! ```

use std::collections::BTreeMap;
use std::net::IpAddr;

use ballast_model::bgp::{BgpRouteStatus, RouteReason, RouteState};
use ballast_model::{Availability, Community, GroupBgp};
use serde::{Deserialize, Serialize};

/// RFC 8326 §5.
const GRACEFUL_SHUTDOWN: u32 = 0xffff_0000;
/// Takes a draining route out of ECMP on routers that ignore the community.
const DRAIN_PREPEND_COUNT: u8 = 3;
/// A route that has been announced for this long starts again with the shortest hold-down.
const STABLE_MS: u64 = 600_000;
const DOUBLING_MAX_COUNT: u32 = 3;

/// The routes for one peer.
pub type Routes = BTreeMap<IpAddr, Attributes>;

/// The path attributes of a route.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attributes {
    pub(crate) communities: Vec<u32>,
    pub(crate) large_communities: Vec<[u32; 3]>,
    pub(crate) med: Option<u32>,
    pub(crate) local_preference: u32,
    pub(crate) prepend_count: u8,
}

/// The state of one address on this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    state: RouteState,
    reason: Option<RouteReason>,
    since_ms: u64,
    /// Failures in close succession.
    failure_count: u32,
    is_damped: bool,
    hold_down_until_ms: Option<u64>,
    withdrawal_count: u64,
    is_stale: bool,
    #[serde(default)]
    is_worse: bool,
    /// Whether another node has been better since the route was last announced normally.
    #[serde(default)]
    was_worse: bool,
}

impl Route {
    /// A route that has not been announced yet.
    pub fn new(now_ms: u64) -> Self {
        Self {
            state: RouteState::Withdrawn,
            reason: Some(RouteReason::Starting),
            since_ms: now_ms,
            failure_count: 0,
            is_damped: false,
            hold_down_until_ms: None,
            withdrawal_count: 0,
            is_stale: false,
            is_worse: false,
            was_worse: false,
        }
    }

    /// While the node's configuration is out of date, updates leave the route least preferred.
    pub fn set_stale(&mut self, is_stale: bool) {
        self.is_stale = is_stale;
    }

    /// While another node serves better, the route is least preferred at best. After such a fault it is least preferred
    /// during the hold-down too, instead of withdrawn, so that clients are served if the other nodes fail.
    pub fn set_worse_than_others(&mut self, is_worse: bool) {
        self.is_worse = is_worse;
        self.was_worse = is_worse || self.was_worse && self.state != RouteState::Announced;
    }

    /// Advances the state. `obstacle` is why the node cannot serve the address now.
    pub fn update(
        &mut self,
        obstacle: Option<RouteReason>,
        availability: Availability,
        bgp: &GroupBgp,
        now_ms: u64,
    ) {
        let (state, reason) = match (obstacle, availability) {
            (_, Availability::Offline) if self.state == RouteState::Withdrawn => {
                self.hold_down_until_ms = None;
                (RouteState::Withdrawn, Some(RouteReason::Offline))
            }
            (Some(obstacle), _) => {
                self.damp(obstacle, now_ms);
                (RouteState::Withdrawn, Some(obstacle))
            }
            _ if self.is_held_down(bgp, now_ms) => {
                let is_last_resort = self.was_worse && availability != Availability::Offline;
                (
                    if is_last_resort { RouteState::Draining } else { RouteState::Withdrawn },
                    Some(RouteReason::HoldDown),
                )
            }
            (None, Availability::Available) if self.is_stale || self.is_worse => {
                (RouteState::Draining, None)
            }
            (None, Availability::Available) => (RouteState::Announced, None),
            (None, Availability::Maintenance) => {
                (RouteState::Draining, Some(RouteReason::Maintenance))
            }
            (None, Availability::Offline) => {
                let drained_ms = if self.state == RouteState::Draining {
                    now_ms.saturating_sub(self.since_ms)
                } else {
                    0
                };
                let is_over = drained_ms >= u64::from(bgp.graceful_shutdown_s) * 1_000;
                (
                    if is_over { RouteState::Withdrawn } else { RouteState::Draining },
                    Some(RouteReason::Offline),
                )
            }
        };
        if state != self.state {
            self.withdrawal_count += u64::from(state == RouteState::Withdrawn);
            self.since_ms = now_ms;
        }
        (self.state, self.reason) = (state, reason);
    }

    /// The current state.
    pub fn state(&self) -> RouteState {
        self.state
    }

    /// Why it is not announced normally.
    pub fn reason(&self) -> Option<RouteReason> {
        self.reason
    }

    /// The attributes to announce; none while it is withdrawn.
    pub fn attributes(&self, bgp: &GroupBgp) -> Option<Attributes> {
        let mut attributes = Attributes {
            med: bgp.med,
            local_preference: bgp.local_preference,
            prepend_count: bgp.prepend_count,
            ..Attributes::default()
        };
        for community in bgp.communities.iter().filter_map(|text| text.parse().ok()) {
            match community {
                Community::Standard(value) => attributes.communities.push(value),
                Community::Large(value) => attributes.large_communities.push(value),
            }
        }
        match self.state {
            RouteState::Withdrawn => return None,
            RouteState::Announced => {}
            RouteState::Draining => {
                attributes.communities.push(GRACEFUL_SHUTDOWN);
                attributes.local_preference = 0;
                attributes.prepend_count += DRAIN_PREPEND_COUNT;
            }
        }
        Some(attributes)
    }

    /// The route for the API.
    pub fn status(&self, group: &str, address: IpAddr) -> BgpRouteStatus {
        BgpRouteStatus {
            group: group.to_owned(),
            address,
            state: self.state,
            reason: self.reason,
            since_ms: self.since_ms,
            hold_down_until_ms: self.hold_down_until_ms,
            withdrawals_total: self.withdrawal_count,
        }
    }

    fn damp(&mut self, obstacle: RouteReason, now_ms: u64) {
        self.hold_down_until_ms = None;
        if obstacle.is_failure() && self.state != RouteState::Withdrawn {
            let was_stable = now_ms.saturating_sub(self.since_ms) >= STABLE_MS;
            self.failure_count = if was_stable { 1 } else { self.failure_count.saturating_add(1) };
            self.is_damped = true;
        }
    }

    fn is_held_down(&mut self, bgp: &GroupBgp, now_ms: u64) -> bool {
        if self.is_damped {
            let doublings = self.failure_count.saturating_sub(1).min(DOUBLING_MAX_COUNT);
            let latest_ms = now_ms + ((u64::from(bgp.hold_down_s) * 1_000) << doublings);
            // A shorter hold_down_s takes effect at once.
            let until_ms = self.hold_down_until_ms.map_or(latest_ms, |it| it.min(latest_ms));
            self.is_damped = now_ms < until_ms;
            self.hold_down_until_ms = self.is_damped.then_some(until_ms);
        }
        self.is_damped
    }
}

#[cfg(test)]
mod tests;

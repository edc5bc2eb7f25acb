//! Why a group's state changed, with the facts that the machine decided by.

use ballast_model::diagnostic::{Heard, TransitionReason};
use ballast_vrrp::{HeardFacts, Reason, State, Transition, Unable};

/// An advertisement that caused a state can be this much older than the state, in µs.
const CAUSE_AGE_MAX_US: u64 = 20_000;

/// Drops the last advertisement if it predates the state that ends, such as the previous owner's when this node steps
/// down or takes the group back. It would name the wrong node and a silence that never happened.
pub(super) fn without_stale_facts(mut transition: Transition) -> Transition {
    let lasted_us = transition.facts.lasted_us.saturating_add(CAUSE_AGE_MAX_US);
    let is_stale = transition.facts.heard.is_some_and(|heard| heard.ago_us > lasted_us);
    if is_stale && (transition.from == State::Active || transition.reason == Reason::Silence) {
        transition.facts.heard = None;
        if transition.reason == Reason::Silence {
            transition.reason = Reason::NobodyHeard;
        }
    }
    transition
}

/// The reason of a transition; `named` knows nodes by their numbers.
pub(super) fn reason(transition: &Transition, named: &dyn Fn(u64) -> String) -> TransitionReason {
    let facts = &transition.facts;
    let own_priority = facts.own_priority;
    let heard = facts.heard.map(|heard| heard_of(&heard, named));
    match transition.reason {
        Reason::Able => TransitionReason::Able { own_priority },
        Reason::NobodyHeard => TransitionReason::NobodyHeard {},
        Reason::Silence => TransitionReason::Silence { heard },
        Reason::Released => TransitionReason::Released { heard },
        Reason::PeerProcessGone => TransitionReason::PeerProcessGone { heard },
        Reason::PeerDegraded => TransitionReason::PeerDegraded { own_priority, heard },
        Reason::PeerLeaving => TransitionReason::PeerLeaving { heard },
        Reason::Failback => TransitionReason::Failback { own_priority, heard },
        Reason::TakenOver => TransitionReason::TakenOver {},
        Reason::Resumed => TransitionReason::Resumed {},
        Reason::HigherPriority => TransitionReason::HigherPriority { own_priority, heard },
        Reason::TieLost => TransitionReason::TieLost { own_priority, heard },
        Reason::CutOff => TransitionReason::CutOff { heard },
        Reason::LateTick => TransitionReason::LateTick { late_ms: facts.late_us / 1_000 },
        Reason::HealthierPeerActive => {
            let node = facts.reported_by.map(named);
            TransitionReason::HealthierPeerActive { own_priority, node }
        }
        Reason::SteppedDown => TransitionReason::SteppedDown {},
        Reason::Unable(Unable::Starting) => TransitionReason::Starting {},
        Reason::Unable(Unable::Offline) => TransitionReason::Offline {},
        Reason::Unable(Unable::Maintenance) => TransitionReason::Maintenance {},
        Reason::Unable(Unable::DataPlaneDead) => TransitionReason::DataPlaneDead {},
        Reason::Unable(Unable::InterfaceMissing) => TransitionReason::InterfaceMissing {},
        Reason::Unable(Unable::KernelRefused) => TransitionReason::KernelRefused {},
        Reason::LinkDown => TransitionReason::LinkDown {},
        Reason::NoSource => TransitionReason::NoSource {},
        Reason::Reconfigured => TransitionReason::Reconfigured {},
        Reason::Shutdown => TransitionReason::Shutdown {},
    }
}

fn heard_of(heard: &HeardFacts, named: &dyn Fn(u64) -> String) -> Heard {
    Heard {
        address: heard.source.to_string(),
        node: heard.node_id.map(named),
        priority: heard.priority,
        before_ms: heard.ago_us / 1_000,
    }
}

#[cfg(test)]
mod tests;

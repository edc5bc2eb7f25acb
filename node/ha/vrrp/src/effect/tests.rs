use std::collections::BTreeSet;

use super::*;

const ALL: [Reason; 21] = [
    Reason::Able,
    Reason::NobodyHeard,
    Reason::Silence,
    Reason::Released,
    Reason::PeerProcessGone,
    Reason::PeerDegraded,
    Reason::PeerLeaving,
    Reason::Failback,
    Reason::TakenOver,
    Reason::Resumed,
    Reason::HigherPriority,
    Reason::TieLost,
    Reason::CutOff,
    Reason::LateTick,
    Reason::HealthierPeerActive,
    Reason::SteppedDown,
    Reason::Unable(Unable::DataPlaneDead),
    Reason::LinkDown,
    Reason::NoSource,
    Reason::Reconfigured,
    Reason::Shutdown,
];

#[test]
fn every_reason_has_a_name_of_its_own() {
    let names: BTreeSet<&str> = ALL.iter().map(|reason| reason.as_str()).collect();
    assert_eq!(names.len(), ALL.len());
}

#[test]
fn only_preference_is_voluntary() {
    let voluntary: Vec<_> = ALL.into_iter().filter(|reason| reason.is_voluntary()).collect();
    assert_eq!(voluntary, [Reason::PeerDegraded, Reason::Failback]);
}

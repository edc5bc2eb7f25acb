use ballast_model::diagnostic::Coded;
use ballast_vrrp::{Family, State, TransitionFacts};

use super::*;

fn transition(reason: Reason) -> Transition {
    let heard = HeardFacts {
        family: Family::V4,
        source: [10, 0, 0, 9].into(),
        node_id: Some(7),
        priority: 196,
        ago_us: 643_750,
    };
    let facts = TransitionFacts {
        own_priority: 200,
        interval_us: 200_000,
        heard: Some(heard),
        late_us: 412_345,
        lasted_us: 1,
        reported_by: Some(3),
    };
    Transition { from: State::Backup, to: State::Active, reason, facts }
}

#[test]
fn reasons_keep_their_codes_and_tell_the_facts() {
    let named = |id: u64| format!("lb{id}");
    let reasons = [
        (
            Reason::Silence,
            "the owner stopped sending advertisements; last advertisement: 10.0.0.9 with priority 196 (node lb7), 643 ms ago",
        ),
        (Reason::LateTick, "this node stalled for 412 ms, so another node may have taken over"),
        (
            Reason::HealthierPeerActive,
            "this node is degraded (priority 200), and healthy node lb3 owns the group",
        ),
        (Reason::Unable(Unable::DataPlaneDead), "the data plane is not forwarding traffic"),
    ];
    for (code, sentence) in reasons {
        let told = reason(&transition(code), &named);
        assert_eq!((told.code(), told.to_string().as_str()), (code.as_str(), sentence));
    }
}

#[test]
fn an_advertisement_from_before_the_last_state_is_not_reported() {
    let told = |from: State, reason: Reason, lasted_us: u64| {
        let mut transition = Transition { from, ..transition(reason) };
        transition.facts.lasted_us = lasted_us;
        let transition = without_stale_facts(transition);
        (transition.reason, transition.facts.heard.is_some())
    };
    assert_eq!(told(State::Backup, Reason::Silence, 643_750), (Reason::Silence, true));
    assert_eq!(told(State::Backup, Reason::Silence, 100_000), (Reason::NobodyHeard, false));
    assert_eq!(told(State::Active, Reason::LateTick, 100_000), (Reason::LateTick, false));
    assert_eq!(told(State::Active, Reason::TieLost, 900_000), (Reason::TieLost, true));
}

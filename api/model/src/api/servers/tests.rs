use serde_json::{Value, json};

use super::*;
use crate::report::status::RaftStatus;

fn spec(name: &str, address: &str, admin_state: AdminState) -> MemberSpec {
    let member = MemberSpec::new(address.parse().unwrap());
    MemberSpec { name: Some(name.to_owned()), admin_state, ..member }
}

fn report(pool: &str, member: &str, admin_state: &str, in_flight: u64) -> Value {
    json!({
        "pool": pool, "member": member, "address": "10.0.0.1:80", "admin_state": admin_state,
        "health": "up", "reason": "", "since_ms": 0, "in_flight": in_flight,
        "requests_total": 0, "failures_total": 0,
    })
}

fn node(members: &[Value]) -> NodeReport {
    let status = json!({
        "name": "a", "node_id": 1, "role": "traffic", "version": "1", "started_at_ms": 0,
        "raft": RaftStatus::default(), "planes": [], "listeners": [], "virtual_servers": [],
        "members": members,
    });
    serde_json::from_value(json!({ "name": "a", "role": "traffic", "status": status })).unwrap()
}

fn state_of(states: [AdminState; 2], nodes: &[NodeReport]) -> ServerState {
    let (web, api) = ([spec("m", "10.0.0.1:80", states[0])], [spec("m", "10.0.0.1:81", states[1])]);
    let pools = [("web", &web), ("api", &api)];
    let pools = pools.map(|(name, members)| PoolMembers { name, revision: 1, members });
    let [server] = collect(pools, nodes).try_into().unwrap();
    server.state
}

#[test]
fn a_server_is_idle_only_when_nothing_can_reach_it() {
    use AdminState::{Draining, Enabled};
    let with = |other: Value| [node(&[report("web", "m", "draining", 0), other])];
    let quiet = with(report("api", "m", "draining", 0));
    assert_eq!(state_of([Draining, Draining], &quiet), ServerState::Idle);
    assert_eq!(state_of([Enabled, Enabled], &quiet), ServerState::InService);
    assert_eq!(state_of([Draining, Enabled], &quiet), ServerState::PartlyInService);
    let silent = serde_json::from_value(json!({ "name": "b", "role": "traffic" })).unwrap();
    assert_eq!(state_of([Draining, Draining], &[quiet[0].clone(), silent]), ServerState::Draining);
    for (nodes, expected) in [
        (with(report("api", "m", "draining", 1)), ServerState::Draining),
        // The node has not applied the drain yet.
        (with(report("api", "m", "enabled", 0)), ServerState::Draining),
        // A host name resolves to the same machine.
        (with(report("api", "app.test@10.0.0.1:80", "enabled", 0)), ServerState::PartlyInService),
        // The caller may not see this pool.
        (with(report("other", "m", "enabled", 1)), ServerState::Idle),
    ] {
        assert_eq!(state_of([Draining, Draining], &nodes), expected, "{nodes:?}");
    }
    assert_eq!(state_of([Draining, Draining], &[]), ServerState::Draining);
}

#[test]
fn taking_a_server_out_never_gives_a_member_more_traffic() {
    use AdminState::{Disabled, Draining, Enabled, ForcedOffline};
    for (state, until_ms, wanted, wanted_until_ms, expected) in [
        (Enabled, None, Draining, None, true),
        (Disabled, None, Draining, None, true),
        (ForcedOffline, None, Draining, None, false),
        (Draining, None, Disabled, None, false),
        (Draining, Some(5), Draining, Some(9), false),
        (Draining, Some(5), Draining, None, false),
        (Draining, None, Draining, Some(9), true),
        (ForcedOffline, None, Enabled, None, true),
        (Enabled, None, Enabled, None, false),
    ] {
        let member = MemberSpec { drain_until_ms: until_ms, ..spec("m", "10.0.0.1:80", state) };
        let wanted = MemberState { admin_state: wanted, drain_until_ms: wanted_until_ms };
        assert_eq!(is_changed_by(&member, wanted), expected, "{member:?} {wanted:?}");
    }
}

#[test]
fn a_drained_container_is_not_listed_once_another_has_its_address() {
    let (old, new) = ("a.0a0a0a0a@10.0.0.1:80", "b.0b0b0b0b@10.0.0.1:80");
    let members = [spec(old, "10.0.0.1:80", AdminState::Draining)];
    for (reports, listed) in [(vec![], old), (vec![report("web", new, "enabled", 0)], new)] {
        let pool = PoolMembers { name: "web", revision: 1, members: &members };
        let [server] = collect([pool], &[node(&reports)]).try_into().unwrap();
        assert_eq!(Vec::from_iter(server.members.iter().map(|it| &it.member)), [listed]);
    }
}

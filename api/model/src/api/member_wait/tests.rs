use serde_json::json;

use super::*;
use crate::report::status::RaftStatus;

fn node(name: &str, applied_index: u64, health: &str, in_flight: u64) -> NodeReport {
    let member = json!({
        "pool": "web", "member": "a", "address": "10.0.0.1:80", "admin_state": "enabled", "health": health,
        "reason": "HTTP 500", "since_ms": 0, "in_flight": in_flight, "requests_total": 0, "failures_total": 0,
    });
    let status = json!({
        "name": name, "node_id": 1, "role": "traffic", "version": "", "started_at_ms": 0,
        "raft": RaftStatus::default(), "planes": [{ "plane": "health", "applied_index": applied_index }],
        "listeners": [], "members": [member], "virtual_servers": [],
    });
    serde_json::from_value(json!({ "name": name, "role": "traffic", "status": status })).unwrap()
}

fn silent(name: &str) -> NodeReport {
    serde_json::from_value(json!({ "name": name, "role": "traffic" })).unwrap()
}

fn wait(goal: MemberGoal) -> MemberWait {
    MemberWait::new(goal, "web", "a", 7, &[])
}

#[test]
fn every_node_must_have_applied_the_change_and_reached_the_goal() {
    let nodes = [node("a", 7, "up", 0), node("b", 6, "up", 0), node("c", 8, "down", 2)];
    let behind = "b: the change is not applied yet";
    let pending = |goal| wait(goal).pending(&nodes, 0).unwrap();
    assert_eq!(pending(MemberGoal::Healthy), format!("{behind}; c: down, HTTP 500"));
    assert_eq!(pending(MemberGoal::Idle), format!("{behind}; c: 2 in flight"));
    assert_eq!(pending(MemberGoal::Checked), behind);
    assert_eq!(wait(MemberGoal::Healthy).pending(&nodes[..1], 0), None);
}

#[test]
fn a_node_is_skipped_only_after_it_stays_silent() {
    let nodes = [node("a", 7, "up", 0), silent("b")];
    let mut wait = wait(MemberGoal::Healthy);
    assert_eq!(wait.pending(&nodes, 100).as_deref(), Some("b: not responding"));
    assert_eq!(wait.pending(&nodes, 100 + SILENT_AFTER_MS), None);
    let mut known =
        MemberWait::new(MemberGoal::Healthy, "web", "a", 7, &["b=unreachable".to_owned()]);
    assert_eq!(known.pending(&nodes, 0), None);
    assert_eq!(known.pending(&nodes[1..], 0).as_deref(), Some("no traffic node is responding"));
}

#[test]
fn a_wait_follows_an_instance_to_its_new_address_but_not_a_host_name() {
    let mut moved = node("a", 7, "up", 2);
    moved.status.as_mut().unwrap().members[0].member = "web.test@10.0.0.1:81".to_owned();
    let pending = |goal, pool| {
        let wait = MemberWait::new(goal, "web", "web.test@10.0.0.1:80", 7, &[]);
        wait.following(&serde_json::from_value(pool).unwrap())
            .pending(std::slice::from_ref(&moved), 0)
    };
    let services = json!({ "services": [{ "source": "consul", "service": "web" }] });
    assert_eq!(pending(MemberGoal::Healthy, services.clone()), None);
    assert_eq!(pending(MemberGoal::Idle, services).unwrap(), "a: 2 in flight");
    let hosts = json!({ "dns_members": [{ "host": "web.test", "port": 80 }] });
    assert_eq!(pending(MemberGoal::Healthy, hosts).unwrap(), "a: no such member");
}

fn pool(members: &serde_json::Value) -> PoolSpec {
    serde_json::from_value(json!({ "members": members })).unwrap()
}

#[test]
fn a_change_of_state_or_address_or_a_removal_invalidates_a_wait() {
    let with = |state: &str, port: u16| {
        pool(&json!([{ "name": "a", "address": "10.0.0.1", "port": port, "admin_state": state }]))
    };
    let before = with("draining", 80);
    let change = |now| conflicting_change(&before.members[0], AdminState::Draining, now);
    assert_eq!(change(Some(&before)), None);
    let (enabled, moved) = (with("enabled", 80), with("draining", 81));
    assert!(change(Some(&enabled)).unwrap().starts_with("a was set to enabled"));
    assert!(change(Some(&moved)).unwrap().starts_with("a was moved to 10.0.0.1:81"));
    assert!(change(None).unwrap().starts_with("a was removed"));
}

#[test]
fn an_address_selects_a_named_member_only_if_it_is_unambiguous() {
    let member = |name: &str, port: u16| json!({ "name": name, "address": "::1", "port": port });
    let pool = pool(&json!([member("a", 80), member("b", 81), member("c", 81)]));
    let found = |text| find_member(&pool, text).map(|member| member.name().into_owned());
    assert_eq!(found("[0::1]:80").as_deref(), Some("a"));
    assert_eq!(found("b").as_deref(), Some("b"));
    assert_eq!(found("[::1]:81"), None);
}

#[test]
fn a_member_is_not_idle_until_old_processes_were_counted_after_the_change() {
    let pending = |counted_index| {
        let (mut node, mut old) =
            (node("a", 7, "up", 0), crate::report::status::OldProcess::new(42, ""));
        old.counted_index = counted_index;
        node.status.as_mut().unwrap().old_processes.push(old);
        wait(MemberGoal::Idle).pending(&[node], 0)
    };
    assert_eq!(pending(6).unwrap(), "a: old process 42: its connections are not counted yet");
    assert_eq!(pending(7), None);
}

#[test]
fn a_container_is_named_only_by_its_whole_name() {
    assert!(names("app", "app.0a1b2c3d") && names("app.canary", "app.canary.0a1b2c3d"));
    assert!(!names("app", "app.canary.0a1b2c3d"));
    assert!(names("app", "app.n1.dc1") && names("app.n1", "app.n1.dc1"));
    assert!(names("app.2", "app.2.n1.dc1") && !names("app", "app.2.n1.dc1"));
    assert!(names("app", "app.n1_example_com.dc1.h0a1b2c3d"));
}

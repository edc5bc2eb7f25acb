use ballast_model::plan::{self, PlanOptions};
use ballast_model::status::RaftStatus;
use ballast_model::{
    Action, AnyDraft, Draft, Edit, MonitorSpec, NodeRole, PolicyRule, PolicySpec, Protocol,
    VirtualServerSpec,
};
use serde_json::json;

use super::*;

fn pool(name: &str, monitor: &str, ports: &[u16]) -> AnyDraft {
    let member = |port: &u16| MemberSpec::new(([10, 0, 0, 1], *port).into());
    let mut spec = PoolSpec { members: ports.iter().map(member).collect(), ..PoolSpec::default() };
    spec.monitors = vec![monitor.to_owned()];
    AnyDraft::Pool(Draft::new(name, spec))
}

fn policy(name: &str, pool: &str) -> AnyDraft {
    let rule = PolicyRule::new("all", None).then(Action::Pool(pool.to_owned()));
    AnyDraft::Policy(Draft::new(name, PolicySpec::new(vec![rule])))
}

/// A virtual server that sends everything to pool `web` through a policy.
fn config() -> Config {
    let monitor: MonitorSpec = serde_json::from_value(json!({ "type": "tcp" })).unwrap();
    let mut shop = VirtualServerSpec::new(Protocol::Http, ([10, 0, 0, 9], 80).into(), "web");
    shop.policies = vec!["routes".to_owned()];
    let drafts = [
        AnyDraft::Monitor(Draft::new("alive", monitor.clone())),
        AnyDraft::Monitor(Draft::new("deep", monitor)),
        pool("web", "alive", &[80, 81]),
        pool("dead", "alive", &[82]),
        policy("routes", "web"),
        AnyDraft::VirtualServer(Draft::new("shop", shop)),
    ];
    let edits: Vec<_> = drafts.into_iter().map(|draft| Edit::put(draft, "uid")).collect();
    Config::default().edited(&edits, 1, 1).unwrap()
}

/// The report of a node on which only the member on port 80 is up.
fn node() -> NodeReport {
    let member = |pool: &str, port: u16, health: &str| {
        let address = format!("10.0.0.1:{port}");
        json!({
            "pool": pool, "member": address, "address": address, "admin_state": "enabled",
            "health": health, "reason": "", "since_ms": 0, "last_probe_us": null, "in_flight": 0,
            "requests_total": 0, "failures_total": 0,
        })
    };
    let status = json!({
        "name": "lb1", "node_id": 1, "role": "traffic", "version": "", "started_at_ms": 0,
        "raft": RaftStatus::default(), "planes": [], "listeners": [], "virtual_servers": [],
        "members": [member("web", 80, "up"), member("web", 81, "down"), member("dead", 82, "down")],
        "pool_outages": [{ "pool": "dead", "cause": "all_down" }],
    });
    let status = Some(serde_json::from_value(status).unwrap());
    NodeReport {
        name: "lb1".to_owned(),
        role: NodeRole::Traffic,
        status,
        error: None,
        error_key: None,
    }
}

fn warnings_for(draft: AnyDraft) -> (Vec<String>, Vec<String>) {
    let (now, drafts) = (config(), vec![draft]);
    let mut plan = plan::plan(&now, 1, &drafts, &PlanOptions::default());
    plan.take_warnings();
    let edits = plan::edits(&plan, drafts, || "uid".to_owned());
    let next = now.edited(&edits, 2, 2).unwrap();
    add_warnings(&mut plan, &now, &next, &[node()]);
    let codes = plan.diagnostics.into_iter().map(|problem| problem.code);
    (plan.warnings, codes.collect())
}

#[test]
fn plan_warns_of_predicted_outages_with_their_cause() {
    let (warnings, codes) = warnings_for(pool("web", "alive", &[81]));
    let expected = "after this change, virtual server shop returns 503 to all clients: no enabled member of pool web is up";
    assert_eq!(
        (warnings, codes),
        (vec![expected.to_owned()], vec!["virtual_server_unserved".to_owned()])
    );
    let (warnings, _) = warnings_for(pool("web", "alive", &[]));
    assert!(warnings[0].ends_with("pool web has no members; add one"), "{warnings:?}");
    let (warnings, _) = warnings_for(policy("routes", "dead"));
    assert!(warnings[0].ends_with("no enabled member of pool dead is up"), "{warnings:?}");
}

#[test]
fn unknown_health_is_not_reported_as_an_outage() {
    assert_eq!(warnings_for(pool("web", "alive", &[81, 90])), (vec![], vec![]));
    let (warnings, codes) = warnings_for(pool("web", "alive", &[90]));
    assert_eq!(codes, ["health_unknown"], "all members are new: {warnings:?}");
    let (warnings, codes) = warnings_for(pool("web", "deep", &[81]));
    assert_eq!(codes, ["health_unknown"], "{warnings:?}");
    assert_eq!(warnings_for(pool("dead", "alive", &[82, 83])), (vec![], vec![]));
}

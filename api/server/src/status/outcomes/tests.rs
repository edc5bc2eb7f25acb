use ballast_model::status::{PoolStatus, SiteStatus, VirtualServerStatus};
use serde_json::json;

use super::*;
use crate::status::tests::report;

/// The problem with these numbers of failures and outcomes on node `a`, and on the older node `b`.
fn problem([a, b]: [(u64, u64); 2]) -> Option<String> {
    let mut nodes = [report("a", 1), report("b", 2)];
    let shop = VirtualServerStatus { name: "shop".to_owned(), ..VirtualServerStatus::default() };
    let recent = Some(Outcomes::new(a.1, a.0));
    let statuses = [
        VirtualServerStatus { recent, ..shop.clone() },
        VirtualServerStatus { recent_5xx_count: b.0, recent_response_count: b.1, ..shop },
    ];
    for (node, status) in nodes.iter_mut().zip(statuses) {
        node.status.as_mut().unwrap().virtual_servers.push(status);
    }
    let problem = problems(&Config::default(), &nodes).pop()?;
    let of = |name: &str| &problem.parameters[name];
    Some(format!("{} {}/{} {}", problem.code, of("error_count"), of("response_count"), of("nodes")))
}

#[test]
fn a_virtual_server_is_judged_by_the_nodes_where_it_fails() {
    for (counts, expected) in [
        ([(5, 5), (5, 5)], Some("virtual_server_failing 10/10 []")),
        ([(75, 100), (0, 0)], Some("virtual_server_failing 75/100 []")),
        ([(50, 50), (0, 900)], Some(r#"virtual_server_failing 50/50 ["a"]"#)),
        ([(74, 100), (74, 100)], Some("virtual_server_degraded 148/200 []")),
        ([(4, 4), (5, 5)], Some("virtual_server_degraded 9/9 []")),
        ([(0, 9_000), (5, 100)], Some(r#"virtual_server_degraded 5/100 ["b"]"#)),
        ([(49, 1_000), (4, 4)], None),
    ] {
        assert_eq!(problem(counts).as_deref(), expected, "{counts:?}");
    }
}

#[test]
fn the_failures_of_a_former_owner_are_dropped_once_another_node_has_the_traffic() {
    let mut nodes = [report("a", 1), report("b", 2)];
    let old = nodes[0].status.as_mut().unwrap();
    let member = json!({
        "pool": "web", "member": "m", "address": "10.0.0.1:80", "admin_state": "enabled", "health": "unmonitored",
        "reason": "", "since_ms": 0, "last_probe_us": null, "in_flight": 0, "requests_total": 9, "failures_total": 9,
        "failures_in_row": 9,
    });
    old.members = vec![serde_json::from_value(member).unwrap()];
    old.virtual_servers = vec![VirtualServerStatus {
        recent: Some(Outcomes::default()),
        ..VirtualServerStatus::default()
    }];
    let count =
        |nodes: &[NodeReport]| crate::status::members::problems(&Config::default(), nodes).len();
    assert_eq!(count(&nodes), 1);
    let recent = Outcomes::new(5, 0);
    nodes[1].status.as_mut().unwrap().pools = vec![PoolStatus { name: "web".to_owned(), recent }];
    assert_eq!(count(&nodes), 0);
}

#[test]
fn old_failures_count_only_until_another_node_has_steady_traffic() {
    let old = Outcomes { is_stale: true, ..Outcomes::new(50, 50) };
    let is_problem =
        |count| Outcomes::judge(&[("a", old), ("b", Outcomes::new(count, 0))]).is_some();
    assert_eq!([0, 19, 20].map(is_problem), [true, true, false]);
}

#[test]
fn a_node_that_has_just_handed_over_is_not_judged_while_the_new_owner_serves() {
    let count_with = |of_former: Outcomes, left_ago_ms: u64, of_owner: Outcomes| {
        let mut nodes = [report("a", 1), report("b", 2)];
        for (node, recent) in nodes.iter_mut().zip([of_former, of_owner]) {
            node.status.as_mut().unwrap().pools =
                vec![PoolStatus { name: "web".to_owned(), recent }];
        }
        let part = GroupStatus {
            state: GroupState::Backup,
            since_ms: ballast_clock::now_ms() - left_ago_ms,
            transitions_total: 3,
            ..GroupStatus::default()
        };
        nodes[0].status.as_mut().unwrap().ha.get_or_insert_default().groups = vec![part];
        problems(&Config::default(), &nodes).len()
    };
    let old = Outcomes::new(10, 10);
    // Its failures do not return when the new owner loses its clients.
    assert_eq!(count_with(Outcomes { is_stale: true, ..old }, 0, Outcomes::default()), 0);
    let count = |left_ago_ms, of_owner| count_with(old, left_ago_ms, of_owner);
    assert_eq!(count(0, Outcomes::new(3, 0)), 0);
    assert_eq!(count(0, Outcomes::new(3, 1)), 1);
    assert_eq!(count(0, Outcomes::default()), 1);
    // These clients come to the node's own address.
    assert_eq!(count(2 * HANDED_OVER_MS, Outcomes::new(3, 0)), 1);
}

#[test]
fn a_virtual_server_with_only_sites_is_judged_together_with_them() {
    let stored = |name: &str, spec| json!({"name": name, "spec": spec, "uid": name, "revision": 1, "created_at_ms": 1, "updated_at_ms": 1});
    let front =
        json!({"protocol": "http", "addresses": ["192.0.2.1"], "ports": [80], "sites_only": true});
    let site = json!({"domains": ["shop.test"], "virtual_servers": ["front"], "pool": "web"});
    let config =
        json!({"virtual_servers": [stored("front", front)], "sites": [stored("shop", site)]});
    let config = serde_json::from_value(config).unwrap();
    let codes = |served_count| {
        let mut nodes = [report("a", 1)];
        let status = nodes[0].status.as_mut().unwrap();
        let (name, recent) = ("front".to_owned(), Some(Outcomes::new(10, 10)));
        status.virtual_servers = vec![VirtualServerStatus { name, recent, ..Default::default() }];
        let mut site = SiteStatus::default();
        (site.name, site.recent) = ("shop".to_owned(), Outcomes::new(served_count, 0));
        status.sites = vec![site];
        problems(&config, &nodes).into_iter().map(|it| it.code).collect::<String>()
    };
    assert_eq!([0, 90, 990].map(codes), ["virtual_server_failing", "virtual_server_degraded", ""]);
}

#[test]
fn the_failures_that_made_a_group_leave_do_not_return_with_it() {
    let count = |(ago_ms, latest_failed_count): (u64, u64)| {
        let mut nodes = [report("a", 1)];
        let status = nodes[0].status.as_mut().unwrap();
        let recent = Outcomes { latest_count: 4, latest_failed_count, ..Outcomes::new(16, 12) };
        status.pools = vec![PoolStatus { name: "web".to_owned(), recent }];
        let (state, since_ms) = (GroupState::Active, ballast_clock::now_ms() - ago_ms);
        let part = GroupStatus { state, since_ms, transitions_total: 4, ..GroupStatus::default() };
        status.ha.get_or_insert_default().groups = vec![part];
        problems(&Config::default(), &nodes).len()
    };
    assert_eq!([(0, 4), (20_000, 0), (20_000, 1), (90_000, 0)].map(count), [0, 0, 1, 1]);
}

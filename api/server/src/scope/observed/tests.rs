use super::*;

#[test]
fn label_is_found_in_any_position_but_not_inside_a_value() {
    assert_eq!(value_of("a{pool=\"p\",member=\"m\"} 1\n", "pool"), Some("p"));
    assert_eq!(value_of("a{class=\"2xx\",pool=\"p\"} 1\n", "pool"), Some("p"));
    assert_eq!(value_of("a{member=\"x,pool=\\\"p\\\"\"} 1\n", "pool"), None);
    assert_eq!(value_of("a 1\n", "pool"), None);
}

#[test]
fn owners_see_outages_that_a_node_or_a_hidden_group_causes() {
    use ballast_model::diagnostic::HaProblem;
    use serde_json::json;

    let stored = |name: &str, spec: &Value| json!({"name": name, "labels": {"team": name}, "spec": spec, "uid": name, "revision": 1, "created_at_ms": 1, "updated_at_ms": 1});
    let server = |port: u16| json!({"protocol": "tcp", "addresses": ["192.0.2.1"], "ports": [port], "pool": "web"});
    let group = json!({"virtual_router_id": 1, "addresses": [{"address": "192.0.2.1"}]});
    let config = json!({
        "virtual_servers": [stored("own", &server(1)), stored("secret", &server(2))],
        "traffic_groups": [stored("secret", &group)],
    });
    let mut all = vec![
        PacketProblem::NotForwarded {
            virtual_servers: vec!["own".into(), "secret".into()],
            nodes: vec!["lb".into()],
            error: "no XDP".into(),
        }
        .into(),
        HaProblem::GroupUnowned { group: "secret".into(), nodes: Vec::new() }.into(),
    ];
    let scope = serde_json::from_value(json!(["team=own"])).unwrap();
    limit_diagnostics(&scope, &serde_json::from_value(config).unwrap(), &mut all);
    let seen: Vec<_> =
        all.iter().map(|it| (&it.code[..], &it.resource.as_ref().unwrap().name[..])).collect();
    assert_eq!(seen, [("packets_not_forwarded", "own"), ("group_unowned", "own")]);
    assert!(!format!("{all:?}").contains("secret"), "{all:?}");
}

#[test]
fn only_the_owner_of_a_group_is_advised_to_move_it() {
    use ballast_model::diagnostic::HaProblem;
    use serde_json::json;

    let stored = |name: &str, spec: Value| json!({"name": name, "labels": {"team": name}, "spec": spec, "uid": name, "revision": 1, "created_at_ms": 1, "updated_at_ms": 1});
    let server =
        json!({"protocol": "tcp", "addresses": ["192.0.2.1"], "ports": [1], "pool": "web"});
    let group = json!({"virtual_router_id": 1, "addresses": [{"address": "192.0.2.1"}]});
    let config = json!({"virtual_servers": [stored("shop", server)], "traffic_groups": [stored("net", group)]});
    let config = serde_json::from_value(config).unwrap();
    for (scope, expected_count) in [("team=net", 1), ("team=shop", 0)] {
        let [group, node, other] = ["net", "lb1", "lb2"].map(str::to_owned);
        let mut all = vec![
            HaProblem::FailoverAdvised { group, node, other, is_one_team: true, held_s: 0 }.into(),
        ];
        limit_diagnostics(&serde_json::from_value(json!([scope])).unwrap(), &config, &mut all);
        assert_eq!(all.len(), expected_count, "{scope}: {all:?}");
    }
}

#[test]
fn owners_can_read_the_problems_of_rollouts_discovery_and_mesh_services() {
    let (scope, config) =
        (serde_json::from_value(serde_json::json!(["team=own"])).unwrap(), Config::default());
    let filter = ErrorFilter::new(&scope, &config);
    let is_of_teams = |it: &Diagnostic| {
        let is_of_mesh = it.resource.as_ref().is_some_and(|it| it.kind == Kind::Mesh.singular());
        ["rollout_", "discovery_", "mesh_"].iter().any(|area| it.code.starts_with(area))
            && !is_of_mesh
    };
    let problems: Vec<_> =
        ballast_model::diagnostic::samples::all().into_iter().filter(is_of_teams).collect();
    assert!(problems.len() > 10);
    for problem in problems {
        assert_eq!(without_hidden(&scope, &config, &filter, problem.clone()), problem);
    }
}

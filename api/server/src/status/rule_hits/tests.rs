use ballast_model::{AnyDraft, Config, Draft, Edit, Kind, PolicyRule, PolicySpec};

use super::*;

fn status(nodes: [Result<NodeRuleHits, String>; 2]) -> Value {
    let rules = ["used", "unused"].map(|name| PolicyRule::new(name, None));
    let draft = AnyDraft::Policy(Draft::new("shop", PolicySpec::new(rules.into())));
    let config = Config::default().edited(&[Edit::put(draft, "uid")], 1, 0).unwrap();
    let nodes = ["a", "b"].map(str::to_owned).into_iter().zip(nodes);
    RuleHits(nodes.collect()).of(&config.resource(Kind::Policy, "shop").unwrap()).unwrap()
}

fn node(hits: u64) -> NodeRuleHits {
    let mut node = NodeRuleHits::default();
    node.add("uid", "used", hits);
    node.add("uid-of-a-deleted-policy", "unused", 9);
    node
}

fn rules(used: u64, unused: Option<u64>) -> Value {
    json!([{ "name": "used", "hits": used }, { "name": "unused", "hits": unused }])
}

#[test]
fn hits_are_summed_over_nodes() {
    let status = status([Ok(node(2)), Ok(node(3))]);
    assert_eq!((&status["rules"], &status["complete"]), (&rules(5, Some(0)), &json!(true)));
}

#[test]
fn an_older_node_does_not_look_like_zero_hits() {
    let error = PeerError::Refused { node_id: 2, status: 404, why: String::new() };
    let status = status([Ok(node(2)), Err(reason(&error).to_owned())]);
    assert_eq!((&status["rules"], &status["complete"]), (&rules(2, None), &json!(false)));
    assert!(status["nodes"][0]["error"].is_null());
    assert!(status["nodes"][1]["error"].as_str().unwrap().contains("older version"));
}

#[test]
fn an_uncounted_virtual_server_does_not_look_like_zero_hits() {
    let mut full = node(1);
    full.add_uncounted("uid", "huge");
    let status = status([Ok(node(2)), Ok(full)]);
    assert_eq!((&status["rules"], &status["complete"]), (&rules(3, None), &json!(false)));
    assert_eq!(status["uncounted_virtual_servers"], json!(["huge"]));
}

//! An apply that prunes by label.

use serde_json::{Value, json};

use super::harness::Node;

const APPLY: &str = "/api/v1/apply?prune=true&label=team=shop";

fn pool(name: &str, team: Option<&str>) -> Value {
    json!({ "name": name, "labels": team.map(|team| json!({ "team": team })), "spec": {} })
}

fn codes(plan: &Value) -> Vec<&str> {
    let diagnostics = plan["diagnostics"].as_array().into_iter().flatten();
    diagnostics.filter_map(|it| it["code"].as_str()).collect()
}

#[tokio::test]
async fn the_plan_names_what_stays_only_because_its_kind_is_not_named() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let monitor =
        |team: &str| json!({ "name": team, "labels": { "team": team }, "spec": { "type": "tcp" } });
    let pools = json!([pool("web", Some("shop"))]);
    let all = json!({ "pools": pools, "monitors": [monitor("shop"), monitor("billing")] });
    node.post(&admin, "/api/v1/apply", all).await.expect(200);
    let plan = node
        .post(&admin, "/api/v1/plan?prune=true&label=team=shop", json!({ "pools": pools }))
        .await;
    let plan = plan.expect(200).json();
    assert_eq!(codes(&plan), ["kind_not_pruned"]);
    let warning = plan["warnings"][0].as_str().unwrap();
    assert!(warning.ends_with(": shop; add \"monitors\": [] to delete them"), "{warning}");
    let report = node
        .post(&admin, APPLY, json!({ "pools": pools, "monitors": [] }))
        .await
        .expect(200)
        .json();
    assert!(codes(&report["plan"]).is_empty(), "{report}");
    node.get(&admin, "/api/v1/monitors/shop").await.expect(404);
}

#[tokio::test]
async fn an_apply_with_a_label_stays_within_that_label() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let others = json!({ "pools": [pool("api", Some("billing")), pool("shared", None)] });
    node.post(&admin, "/api/v1/apply", others).await.expect(200);
    let apply = async |pools: &[Value]| node.post(&admin, APPLY, json!({ "pools": pools })).await;

    apply(&[pool("one", None)]).await.expect(200);
    assert_eq!(node.get(&admin, "/api/v1/pools/one").await.json()["labels"]["team"], "shop");
    assert_eq!(apply(&[pool("one", None)]).await.expect(200).json()["applied"], false);
    let report = apply(&[pool("shared", None), pool("two", Some("blog"))]).await.expect(200).json();
    assert_eq!(codes(&report["plan"]), ["outside_label", "outside_label"]);
    node.get(&admin, "/api/v1/pools/one").await.expect(404);
    assert_eq!(node.get(&admin, "/api/v1/pools/shared").await.json().get("labels"), None);

    let index = node.snapshot().index;
    for team in [Some("shop"), None] {
        for path in [APPLY, "/api/v1/plan?prune=true&label=team=shop"] {
            let refused = node.post(&admin, path, json!({ "pools": [pool("api", team)] })).await;
            let error = &refused.expect_problem(422, "invalid")["errors"][0];
            assert_eq!(
                (&error["code"], &error["pointer"]),
                (&json!("label_conflict"), &json!("/pools/0/labels"))
            );
        }
    }
    assert_eq!(node.snapshot().index, index);
}

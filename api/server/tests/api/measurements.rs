//! The metrics history API of a single node.

use std::collections::BTreeMap;

use ballast_clock::now_ms;
use ballast_model::measurements::{Mark, MarkBody};
use ballast_model::status::Health;
use ballast_timeline::{Columns, Grid, Measured, Subject, names};
use serde_json::{Value, json};

use super::harness::{As, Node, pool};

const PATH: &str = "/api/v1/measurements";

/// A node with the virtual server `shop` and two pools, of which it uses one.
async fn node() -> (Node, As) {
    let node = Node::start().await;
    let admin = node.admin().await;
    for name in ["web", "other"] {
        node.put(&admin, &format!("/api/v1/pools/{name}"), pool(&["10.0.0.1:80"]))
            .await
            .expect(201);
    }
    let spec =
        json!({ "protocol": "http", "addresses": ["127.0.0.1"], "ports": [8001], "pool": "web" });
    let path = "/api/v1/virtual-servers/shop";
    node.put(&admin, path, json!({ "spec": spec })).await.expect(201);
    (node, admin)
}

/// Makes the node report `requests` requests for the minute that starts at `at_s`.
fn measure(node: &Node, at_s: u64, requests: u64) {
    let grid = Grid { start_s: at_s, step_s: 60, count: 1 };
    let values = BTreeMap::from([
        (names::KNOWN_S.into(), vec![60]),
        ("responses.2xx".into(), vec![requests]),
    ]);
    let mark = |pool: &str| {
        let (node, pool, member) = ("a".to_owned(), pool.to_owned(), "10.0.0.1:80".to_owned());
        let reason = "connection refused".to_owned();
        let body = MarkBody::Health { node, pool, member, health: Health::Down, reason };
        Mark { at_ms: at_s * 1_000, diagnostic: None, body }
    };
    let marks = vec![mark("web"), mark("other")];
    let measured = Measured { columns: Columns { grid, values }, marks, lost_bytes: 0 };
    node.view.measured.lock().unwrap().0 = Some(measured);
}

#[tokio::test]
async fn points_are_returned_with_related_marks() {
    let (node, admin) = node().await;
    let minute_s = now_ms() / 60_000 * 60;
    measure(&node, minute_s - 120, 90);
    let query = format!("?virtual_server=shop&step_ms=60000&since_ms={}", (minute_s - 300) * 1_000);
    let told = node.get(&admin, &format!("{PATH}{query}")).await.expect(200).json();
    assert_eq!(told["step_ms"], 60_000);
    assert_eq!(told["missing"], json!([]));
    let points = told["points"].as_array().unwrap();
    assert_eq!(points.len(), 1, "the other minutes are gaps: {told}");
    assert_eq!((&points[0]["requests"], &points[0]["known_ms"]), (&json!(90), &json!(60_000)));
    assert_eq!(points[0]["at_ms"], (minute_s - 120) * 1_000);
    assert_eq!(told["total"]["requests"], 90);
    let marks = told["marks"].as_array().unwrap();
    let is_of = |mark: &&Value, kind: &str| mark["kind"] == kind;
    let down: Vec<_> = marks.iter().filter(|mark| is_of(mark, "health")).collect();
    assert_eq!(down.len(), 1, "{told}");
    assert_eq!(down[0]["pool"], "web");
    let changed = marks.iter().filter(|mark| is_of(mark, "config"));
    let changed: Vec<_> =
        changed.map(|mark| mark["changed"][0]["name"].as_str().unwrap()).collect();
    assert_eq!(changed, ["web", "shop"]);
    let asked = node.view.measured.lock().unwrap().1.pop().unwrap();
    assert_eq!(asked.of, Subject::VirtualServer { virtual_server: "shop".to_owned() });
    assert_eq!(asked.health_of, ["web"]);
}

#[tokio::test]
async fn node_that_fails_to_report_is_listed_as_missing() {
    let (node, admin) = node().await;
    let told = node.get(&admin, &format!("{PATH}?pool=web")).await.expect(200).json();
    assert_eq!(told["missing"], json!([{ "node": "a", "why": "its disk is broken" }]));
    assert_eq!(told["points"], json!([]));
}

#[tokio::test]
async fn invalid_queries_are_rejected_with_a_reason() {
    let (node, admin) = node().await;
    measure(&node, 0, 0);
    let day_ms = 24 * 60 * 60 * 1_000;
    let since = |ago_ms: u64| now_ms() - ago_ms;
    for (query, why) in [
        ("member=a".to_owned(), "the pool"),
        ("pool=web&virtual_server=shop".to_owned(), "cannot be combined"),
        ("node=zoe".to_owned(), "must name a traffic node"),
        ("step_ms=15000".to_owned(), "multiple of 10000"),
        (format!("since_ms={}", since(0) + day_ms), "in the past"),
        (format!("since_ms={}&step_ms=10000", since(day_ms)), "use 60000"),
        (format!("since_ms={}&step_ms=60000", since(2 * day_ms)), "older than a day"),
    ] {
        let refused = node.get(&admin, &format!("{PATH}?{query}")).await;
        let problem = refused.expect_problem(400, "invalid_parameter");
        assert!(problem["detail"].as_str().unwrap().contains(why), "{query}: {problem}");
    }
    for query in ["virtual_server=shpo", "pool=wbe", "pool=web&member=b"] {
        let refused = node.get(&admin, &format!("{PATH}?{query}")).await;
        refused.expect_problem(404, "not_found");
    }
    let month = format!("{PATH}?since_ms={}", since(30 * day_ms));
    let told = node.get(&admin, &month).await.expect(200).json();
    assert_eq!(told["step_ms"], 3 * 60 * 60 * 1_000);
}

#[tokio::test]
async fn team_sees_only_its_own_metrics() {
    let (node, admin) = node().await;
    measure(&node, now_ms() / 1_000 - 60, 5);
    let mut own = pool(&["10.0.0.2:80"]);
    own["labels"] = json!({ "team": "web" });
    node.put(&admin, "/api/v1/pools/own?note=secret", own).await.expect(201);
    let spec = json!({ "role": "viewer", "scope": ["team=web"] });
    let made = node.post(&admin, "/api/v1/tokens", json!({ "name": "web", "spec": spec })).await;
    let web = As::Bearer(made.expect(201).json()["secret"].as_str().unwrap().to_owned());
    let told = node.get(&web, &format!("{PATH}?pool=own")).await.expect(200).json();
    assert_eq!(told["marks"].as_array().unwrap().len(), 1);
    assert_eq!(told["marks"][0].get("note"), None, "it may speak of others");
    node.get(&web, &format!("{PATH}?pool=web")).await.expect_problem(404, "not_found");
    node.get(&web, PATH).await.expect_problem(400, "invalid_parameter");
}

#[tokio::test]
async fn team_sees_no_metrics_from_before_it_owned_the_resource() {
    let (node, admin) = node().await;
    measure(&node, now_ms() / 1_000 - 120, 40);
    let spec = json!({ "role": "viewer", "scope": ["team=web"] });
    let made = node.post(&admin, "/api/v1/tokens", json!({ "name": "web", "spec": spec })).await;
    let web = As::Bearer(made.expect(201).json()["secret"].as_str().unwrap().to_owned());
    let mut own = pool(&["10.0.0.1:80"]);
    own["labels"] = json!({ "team": "web" });
    // One name is reused, and one pool changes hands.
    node.delete(&admin, "/api/v1/pools/other").await.expect(204);
    for (name, status, mark_count) in [("other", 201, 1), ("web", 200, 0)] {
        node.put(&admin, &format!("/api/v1/pools/{name}"), own.clone()).await.expect(status);
        let path = format!("{PATH}?pool={name}");
        assert_eq!(node.get(&admin, &path).await.json()["total"]["requests"], 40);
        let seen = node.get(&web, &path).await.expect(200).json();
        assert!(seen["points"] == json!([]) && seen["total"].is_null(), "{seen}");
        assert_eq!(seen["marks"].as_array().unwrap().len(), mark_count, "{seen}");
    }
}

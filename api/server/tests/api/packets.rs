//! The API for packets that the kernel forwards, and the regions that filter them.

use ballast_api::configuration::regions;
use ballast_clock::now_ms;
use ballast_model::backup::{Backup, BackupOrigin};
use serde_json::{Value, json};

use super::harness::{As, Node, pool};

fn server(fields: &Value) -> Value {
    let mut spec = json!({
        "mode": "nat", "protocol": "tcp", "addresses": ["192.0.2.1", "2001:db8::1"],
        "ports": [443], "port_ranges": ["8000-8009"], "pool": "web",
    });
    spec.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    json!({ "spec": spec })
}

/// A node with a virtual server whose packets are forwarded, and its administrator.
async fn forwarding() -> (Node, As) {
    let node = Node::start().await;
    let admin = node.admin().await;
    let members = pool(&["10.0.0.1:80", "2001:db8::2:80"]);
    node.put(&admin, "/api/v1/pools/web", members).await.expect(201);
    let shop = server(&json!({}));
    node.put(&admin, "/api/v1/virtual-servers/shop", shop).await.expect(201);
    (node, admin)
}

#[tokio::test]
async fn explain_packet_fills_in_defaults_and_validates_input() {
    let (node, admin) = forwarding().await;
    let ask = async |question: Value| {
        let mut all = json!({ "virtual_server": "shop", "source": "203.0.113.9" });
        all.as_object_mut().unwrap().extend(question.as_object().unwrap().clone());
        node.post(&admin, "/api/v1/explain/packet", all).await
    };
    let report = ask(json!({})).await.expect(200).json();
    let packet = json!({
        "transport": "tcp", "source": "203.0.113.9:49152", "destination": "192.0.2.1:443",
    });
    assert_eq!((&report["packet"], &report["node"]), (&packet, &json!("a")));
    assert_eq!(report["why"], "forwarded to member m1 of pool web");
    let ipv6 = json!({ "source": "2001:db8::9", "source_port": 7, "port": 8009 });
    let report = ask(ipv6).await.expect(200).json();
    assert_eq!(report["packet"]["destination"], "[2001:db8::1]:8009");
    for (wrong, at) in [
        (json!({ "virtual_server": "none" }), "/virtual_server"),
        (json!({ "address": "192.0.2.2" }), "/address"),
        (json!({ "address": "2001:db8::1" }), "/address"),
        (json!({ "port": 80 }), "/port"),
        (json!({ "source_port": 0 }), "/source_port"),
    ] {
        let problem = ask(wrong).await.expect_problem(422, "invalid");
        assert_eq!(problem["errors"][0]["pointer"], at);
    }
    let plain = server(&json!({ "mode": "proxy" }));
    node.put(&admin, "/api/v1/virtual-servers/shop", plain).await.expect(200);
    ask(json!({})).await.expect_problem(422, "invalid");
    let path = "/api/v1/virtual-servers/shop/packets";
    node.get(&admin, path).await.expect_problem(409, "not_able");
}

#[tokio::test]
async fn captures_are_bounded_and_only_admins_see_payloads() {
    let (node, admin) = forwarding().await;
    let path = "/api/v1/virtual-servers/shop/packets";
    let all = node.get(&admin, path).await;
    assert_eq!(all.expect(200).header("content-type"), "application/vnd.tcpdump.pcap");
    assert!(!all.text.contains("secret"));
    let one = node.get(&admin, &format!("{path}?count=1")).await;
    assert!(one.expect(200).text.len() < all.text.len());
    let with_content = format!("{path}?content=true");
    assert!(node.get(&admin, &with_content).await.expect(200).text.contains("secret"));
    let operator = node.token(&admin, "operator").await;
    node.get(&operator, path).await.expect(200);
    node.get(&operator, &with_content).await.expect_problem(403, "forbidden");
    for wrong in ["count=0", "count=10001", "one_of=0", "wait_ms=30001", "node=nobody"] {
        let refused = node.get(&admin, &format!("{path}?{wrong}")).await;
        refused.expect_problem(400, "invalid_parameter");
    }
}

#[tokio::test]
async fn expired_networks_are_removed_from_regions() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let now_ms = now_ms();
    let temporary = json!([
        { "cidr": "203.0.113.0/24", "until_ms": now_ms + 60_000 },
        { "cidr": "198.51.100.7", "until_ms": now_ms + 120_000 },
    ]);
    let region = json!({ "spec": { "cidrs": ["192.0.2.0/24"], "temporary": temporary } });
    node.put(&admin, "/api/v1/regions/bots", region).await.expect(201);
    let left = async |at_ms: u64| {
        regions::remove_expired(&node.api.app, at_ms).await;
        let region = node.get(&admin, "/api/v1/regions/bots").await.expect(200).json();
        assert_eq!(region["spec"]["cidrs"], json!(["192.0.2.0/24"]));
        region["spec"]["temporary"].as_array().map_or(0, Vec::len)
    };
    assert_eq!(left(now_ms + 59_999).await, 2);
    assert_eq!(left(now_ms + 60_000).await, 1);
    assert_eq!(left(now_ms + 500_000).await, 0);
}

#[tokio::test]
async fn connection_filters_are_validated() {
    let (node, admin) = forwarding().await;
    let get = async |query: &str| node.get(&admin, &format!("/api/v1/connections?{query}")).await;
    let good =
        "virtual_server=shop&client=2001:db8::/32&member=m1&state=opening&synced=true&limit=10000";
    assert_eq!(get(good).await.expect(200).json()["matched_count"], 0);
    let long = format!("member={}", "m".repeat(513));
    for wrong in ["limit=0", "limit=10001", "client=shop", "state=open", "node=nobody", &long] {
        get(wrong).await.expect_problem(400, "invalid_parameter");
    }
    get("virtual_server=none").await.expect_problem(404, "not_found");
    let plain = server(&json!({ "mode": "proxy" }));
    node.put(&admin, "/api/v1/virtual-servers/shop", plain).await.expect(200);
    get("virtual_server=shop").await.expect_problem(409, "not_able");
}

#[tokio::test]
async fn a_backup_restores_what_a_newer_rule_refuses() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let group = json!({ "virtual_router_id": 1, "addresses": [{ "address": "192.0.2.9" }] });
    let local = pool(&["192.0.2.9:443"]);
    let direct = server(&json!({ "mode": "dr", "addresses": ["192.0.2.1"], "port_ranges": [] }));
    node.put(&admin, "/api/v1/traffic-groups/g", json!({ "spec": group })).await.expect(201);
    node.put(&admin, "/api/v1/pools/web", local).await.expect(201);
    let refused = node.put(&admin, "/api/v1/virtual-servers/v", direct.clone()).await;
    assert!(refused.expect(422).text.contains("is an address of traffic group g"));

    let origin = BackupOrigin { version: "0.2.0".to_owned(), node: "lb1".to_owned(), at_ms: 1 };
    let mut backup = Backup::new(&node.snapshot(), origin, |_| None);
    let draft = json!({ "name": "v", "spec": direct["spec"] });
    backup.resources.push(json!({ "kind": "virtual-server", "draft": draft }));
    node.post(&admin, "/api/v1/restore", json!(backup)).await.expect(200);
    assert!(node.snapshot().state.config.virtual_servers.get("v").is_some());
    // It can still be edited, but not made worse.
    node.put(&admin, "/api/v1/pools/web", pool(&["192.0.2.9:443", "10.0.0.1:443"]))
        .await
        .expect(200);
    node.put(
        &admin,
        "/api/v1/virtual-servers/w",
        server(&json!({ "mode": "tunnel", "addresses": ["192.0.2.2"] })),
    )
    .await
    .expect(422);
}

//! Members in and out of service.

use std::net::TcpListener;

use axum::http::Method;
use ballast_clock::now_ms;
use ballast_model::format::FORMAT;
use ballast_model::{Command, CommandBody, NodeRole, Origin, Outcome};
use serde_json::json;

use super::harness::{Node, Reply, pool};

/// Gives the node's cluster a second one that reads what the first release read. It only exists in the
/// configuration; nobody answers at its address while the listener is kept.
pub(super) async fn add_older_node(node: &Node) -> TcpListener {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let propose = async |body| {
        let command =
            Command { origin: Origin::default(), at_ms: 0, idempotency: None, note: None, body };
        match node.store.propose(command).await.unwrap() {
            Outcome::Applied { index, .. } => index,
            other => panic!("{other:?}"),
        }
    };
    let (id, secret_hash) = ("ticket".to_owned(), "hash".to_owned());
    propose(CommandBody::CreateJoinTicket {
        id: id.clone(),
        secret_hash: secret_hash.clone(),
        role: NodeRole::Witness,
        expires_at_ms: 1,
    })
    .await;
    let node_id = propose(CommandBody::RedeemJoinTicket {
        id,
        secret_hash,
        node_name: "older".to_owned(),
        uid: "uid".to_owned(),
        cluster_address: listener.local_addr().unwrap().to_string(),
        api_addresses: Vec::new(),
        format: FORMAT,
    })
    .await;
    propose(CommandBody::AnnounceFormat { node_id, format: 0 }).await;
    listener
}

#[tokio::test]
async fn members_are_enabled_disabled_drained_and_forced_offline() {
    operate(&Node::start().await).await;
}

#[tokio::test]
async fn members_are_operated_beside_an_older_node() {
    let node = Node::start().await;
    let _listener = add_older_node(&node).await;
    operate(&node).await;
}

async fn operate(node: &Node) {
    let admin = node.admin().await;
    let operator = node.token(&admin, "operator").await;
    node.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.1:80", "10.0.0.2:80"])).await.expect(201);
    let act = async |action: &str, body| {
        let path = format!("/api/v1/pools/web/members/10.0.0.1:80/{action}");
        let reply = node.send(&operator, Method::POST, &path, &[], body).await;
        reply.expect(200).json()["spec"]["members"][0].clone()
    };
    assert_eq!(act("disable", None).await["admin_state"], "disabled");
    assert_eq!(act("force-offline", None).await["admin_state"], "forced_offline");
    let drained = act("drain", Some(json!({ "deadline_s": 60 }))).await;
    let left_ms = drained["drain_until_ms"].as_u64().unwrap() - now_ms();
    assert!((1..=60_000).contains(&left_ms), "{left_ms}");
    assert_eq!(act("drain", None).await.get("drain_until_ms"), None);
    let enabled = act("enable", None).await;
    assert_eq!(enabled["admin_state"], "enabled");

    let reply = node.post(&operator, "/api/v1/pools/web/members/x/enable", json!({})).await;
    reply.expect_problem(404, "not_found");
    let reply = node.post(&operator, "/api/v1/pools/none/members/x/enable", json!({})).await;
    reply.expect_problem(404, "not_found");
    let path = "/api/v1/pools/web/members/10.0.0.1:80/drain";
    let reply = node.post(&operator, path, json!({ "deadline_s": 86_401 })).await;
    reply.expect_problem(422, "invalid");
}

#[tokio::test]
async fn members_are_put_patched_and_deleted() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.1:80"])).await.expect(201);
    let path = "/api/v1/pools/web/members/m2";
    let added = node.put(&admin, path, json!({ "address": "10.0.0.2", "port": 80 })).await;
    assert_eq!(added.expect(200).json()["spec"]["members"][1]["name"], "m2");
    let patched = node.send(&admin, Method::PATCH, path, &[], Some(json!({ "weight": 7 }))).await;
    assert_eq!(patched.expect(200).json()["spec"]["members"][1]["weight"], 7);
    let bad = node.send(&admin, Method::PATCH, path, &[], Some(json!({ "weight": 300 }))).await;
    let problem = bad.expect_problem(422, "invalid");
    assert_eq!(problem["errors"][0]["pointer"], "/spec/members/1/weight");
    node.delete(&admin, path).await.expect(200);
    node.delete(&admin, path).await.expect_problem(404, "not_found");
}

#[tokio::test]
async fn a_member_is_found_by_its_address_in_any_form() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let spec = json!({ "members": [{ "address": "2001:DB8:0::1", "port": 80 }] });
    node.put(&admin, "/api/v1/pools/web", json!({ "spec": spec })).await.expect(201);
    let path = "/api/v1/pools/web/members/%5B2001:DB8:0:0::1%5D:80";
    let disabled = node.post(&admin, &format!("{path}/disable"), json!({})).await;
    assert_eq!(disabled.expect(200).json()["spec"]["members"][0]["admin_state"], "disabled");
    let body = json!({ "address": "2001:db8::1", "port": 80, "weight": 7 });
    let members = node.put(&admin, path, body).await.expect(200).json()["spec"]["members"].clone();
    assert_eq!(members[0]["weight"], 7);
    assert_eq!(members.as_array().map(Vec::len), Some(1), "{members}");
    node.delete(&admin, path).await.expect(200);
}

/// A pipeline, or a host that boots, put a member that is being worked on back into service.
#[tokio::test]
async fn members_stay_offline_unless_a_write_says_otherwise() {
    declare_around_work(&Node::start().await).await;
}

#[tokio::test]
async fn members_stay_offline_beside_an_older_node() {
    let node = Node::start().await;
    let _listener = add_older_node(&node).await;
    declare_around_work(&node).await;
}

async fn declare_around_work(node: &Node) {
    let admin = node.admin().await;
    let path = "/api/v1/pools/web";
    let member = format!("{path}/members/10.0.0.1:80");
    let one = || json!({ "address": "10.0.0.1", "port": 80 });
    node.put(&admin, path, pool(&["10.0.0.1:80"])).await.expect(201);
    node.post(&admin, &format!("{member}/force-offline"), json!({})).await.expect(200);
    let state = |reply: Reply| {
        reply.expect(200).json()["spec"]["members"][0]["admin_state"].as_str().unwrap().to_owned()
    };
    let patch = async |path: &str, body| {
        state(node.send(&admin, Method::PATCH, path, &[], Some(body)).await)
    };
    let two = || pool(&["10.0.0.1:80", "10.0.0.2:80"]);
    assert_eq!(state(node.put(&admin, path, two()).await), "forced_offline");
    assert_eq!(state(node.put(&admin, &member, one()).await), "forced_offline");
    assert_eq!(patch(path, two()).await, "forced_offline");
    assert_eq!(patch(&member, json!({ "weight": 7 })).await, "forced_offline");
    let mut said = one();
    said["admin_state"] = json!("enabled");
    assert_eq!(state(node.put(&admin, &member, said.clone()).await), "enabled");
    for method in [Method::PUT, Method::PATCH] {
        node.post(&admin, &format!("{member}/force-offline"), json!({})).await.expect(200);
        let body = Some(json!({ "spec": { "members": [said] } }));
        assert_eq!(state(node.send(&admin, method, path, &[], body).await), "enabled");
    }
}

/// What was read before says that the member is enabled.
#[tokio::test]
async fn a_document_that_was_read_before_a_drain_does_not_end_it() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let path = "/api/v1/pools/web";
    node.put(&admin, path, pool(&["10.0.0.1:80"])).await.expect(201);
    let read = node.get(&admin, path).await;
    let drained = node.post(&admin, &format!("{path}/members/10.0.0.1:80/drain"), json!({})).await;
    assert_ne!(drained.expect(200).header("etag"), read.header("etag"));
    for (seen, status) in [(&read, 412), (&drained, 200)] {
        let condition = [("if-match", seen.header("etag"))];
        let written = node.send(&admin, Method::PUT, path, &condition, Some(seen.json())).await;
        written.expect(status);
    }
    let now = node.get(&admin, path).await.json();
    assert_eq!(now["spec"]["members"][0]["admin_state"], "draining");
}

#[tokio::test]
async fn which_states_are_given_is_not_for_callers_to_say() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let body = json!({ "spec": { "given_states": {} } });
    let problem = node.put(&admin, "/api/v1/pools/web", body).await.expect_problem(422, "invalid");
    assert_eq!(problem["errors"][0]["code"], "unknown_field");
    assert_eq!(problem["errors"][0]["pointer"], "/spec/given_states");
}

#[tokio::test]
async fn changes_side_by_side_are_all_made() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let members = ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80", "10.0.0.4:80"];
    node.put(&admin, "/api/v1/pools/web", pool(&members)).await.expect(201);
    let disable = members.map(|member| {
        let path = format!("/api/v1/pools/web/members/{member}/disable");
        let (node, admin) = (&node, &admin);
        async move { node.send(admin, Method::POST, &path, &[], None).await.expect(200).json() }
    });
    futures_util::future::join_all(disable).await;
    let snapshot = node.snapshot();
    let pool = snapshot.state.config.pools.get("web").unwrap();
    assert!(pool.spec.members.iter().all(|member| member.admin_state.as_str() == "disabled"));
}

#[tokio::test]
async fn an_operator_has_a_pool_forget_its_clients() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let operator = node.token(&admin, "operator").await;
    let before_ms = now_ms();
    node.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.1:80"])).await.expect(201);
    let reply = node.post(&operator, "/api/v1/pools/web/forget-clients", json!({})).await;
    let table = reply.expect(200).json()["spec"]["persistence_table"].clone();
    assert!(table["forgotten_until_ms"].as_u64().unwrap() >= before_ms, "{table}");
    assert_eq!(table["entry_max_count"], 100_000, "the rest stays");
    let reply = node.post(&operator, "/api/v1/pools/none/forget-clients", json!({})).await;
    reply.expect_problem(404, "not_found");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_add_themselves_at_once_are_all_added() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.put(&admin, "/api/v1/pools/web", pool(&[])).await.expect(201);
    let (node, admin) = (&node, &admin);
    let add = (1..=80).map(|last| async move {
        let path = format!("/api/v1/pools/web/members/10.0.1.{last}:80");
        node.put(admin, &path, json!({ "address": format!("10.0.1.{last}"), "port": 80 }))
            .await
            .expect(200);
    });
    futures_util::future::join_all(add).await;
    assert_eq!(node.snapshot().state.config.pools.get("web").unwrap().spec.members.len(), 80);
}

#[tokio::test]
async fn the_last_member_of_a_pool_in_use_is_drained_only_by_force() {
    keep_the_last_member(&Node::start().await).await;
}

#[tokio::test]
async fn a_pool_with_a_share_of_zero_is_drained_without_force() {
    let node = Node::start().await;
    let admin = node.admin().await;
    for name in ["old", "new"] {
        node.put(&admin, &format!("/api/v1/pools/{name}"), pool(&["10.0.0.1:80"]))
            .await
            .expect(201);
    }
    let pools = json!([{"pool": "old", "percent": 0}, {"pool": "new", "percent": 100}]);
    let rules = json!([{"name": "all", "action": {"split": {"pools": pools}}}]);
    node.put(&admin, "/api/v1/policies/p", json!({"spec": {"rules": rules}})).await.expect(201);
    let server = json!({"protocol": "http", "addresses": ["192.0.2.1"], "ports": [80], "pool": "new", "policies": ["p"]});
    node.put(&admin, "/api/v1/virtual-servers/shop", json!({"spec": server})).await.expect(201);
    for (name, status) in [("old", 200), ("new", 409)] {
        let path = format!("/api/v1/pools/{name}/members/10.0.0.1:80/drain");
        node.send(&admin, Method::POST, &path, &[], None).await.expect(status);
    }
}

#[tokio::test]
async fn the_last_member_is_kept_beside_an_older_node() {
    let node = Node::start().await;
    let _listener = add_older_node(&node).await;
    keep_the_last_member(&node).await;
}

async fn keep_the_last_member(node: &Node) {
    let admin = node.admin().await;
    let members = ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"];
    node.put(&admin, "/api/v1/pools/web", pool(&members)).await.expect(201);
    let server =
        json!({ "protocol": "http", "addresses": ["192.0.2.1"], "ports": [80], "pool": "web" });
    node.put(&admin, "/api/v1/virtual-servers/shop", json!({ "spec": server })).await.expect(201);
    let path = |member: &str| format!("/api/v1/pools/web/members/{member}");
    let act = async |member: &str, action: &str| {
        node.send(&admin, Method::POST, &format!("{}/{action}", path(member)), &[], None).await
    };
    let code = "too_few_healthy_members";
    act(members[0], "drain?min_healthy=3").await.expect_problem(409, code);
    node.delete(&admin, &format!("{}?min_healthy=3", path(members[0])))
        .await
        .expect_problem(409, code);

    let replies = futures_util::future::join_all(members.map(|member| act(member, "drain"))).await;
    let (drained, refused): (Vec<_>, Vec<_>) =
        members.into_iter().zip(&replies).partition(|(_, reply)| reply.status == 200);
    let [(last, reply)] = refused[..] else { panic!("{} were refused", refused.len()) };
    let problem = reply.expect_problem(409, code);
    assert!(problem["detail"].as_str().unwrap().contains("reject clients: shop"), "{problem}");
    for action in ["disable?min_healthy=1", "force-offline?min_healthy=1", "drain?dry_run=true"] {
        act(last, action).await.expect_problem(409, code);
    }
    let patch = Some(json!({ "admin_state": "draining" }));
    node.send(&admin, Method::PATCH, &path(last), &[], patch).await.expect_problem(409, code);
    act(drained[0].0, "force-offline?min_healthy=1").await.expect(200);
    for action in ["disable", "enable", "force-offline", "enable"] {
        act(last, action).await.expect(200);
    }
    act(last, "drain?wait=healthy").await.expect_problem(400, "invalid_parameter");
    act(last, "drain?force=true").await.expect(200);
}

#[tokio::test]
async fn replacing_or_removing_every_member_is_warned_of() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let declaration = |ports: [u16; 2]| {
        let members = ports.map(|port| json!({ "address": "10.0.0.1", "port": port }));
        json!({
            "monitors": [{ "name": "tcp", "spec": { "type": "tcp" } }],
            "pools": [{ "name": "web", "spec": { "monitors": ["tcp"], "members": members } }],
        })
    };
    node.post(&admin, "/api/v1/apply", declaration([80, 81])).await.expect(200);
    for (ports, is_unknown) in [([80, 91], false), ([90, 91], true)] {
        let plan = node.post(&admin, "/api/v1/plan", declaration(ports)).await.expect(200).json();
        assert_eq!(plan["diagnostics"][0]["code"] == "health_unknown", is_unknown, "{plan}");
    }
    let emptied = node.put(&admin, "/api/v1/pools/web?dry_run=true", pool(&[])).await;
    let expected = json!(["pool web: no enabled member would be left"]);
    assert_eq!(emptied.expect(200).json()["warnings"], expected);
}

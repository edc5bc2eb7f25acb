//! Plan, apply, export.

use ballast_model::AdminState;
use ballast_model::limits::{EDIT_MAX_COUNT, FAULT_MAX_COUNT};
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair, date_time_ymd};
use serde_json::{Value, json};

use super::harness::{Node, certificate};

fn declaration() -> Value {
    json!({
        "monitors": [{ "name": "tcp", "spec": { "type": "tcp" } }],
        "pools": [{
            "name": "web",
            "labels": { "team": "shop" },
            "spec": { "monitors": ["tcp"], "members": [{ "address": "10.0.0.1", "port": 80 }] },
        }],
        "virtual_servers": [{ "name": "shop", "spec": {
            "protocol": "http", "addresses": ["127.0.0.1"], "ports": [8080], "pool": "web",
        } }],
    })
}

#[tokio::test]
async fn apply_is_one_entry_and_again_none() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let plan = node.post(&admin, "/api/v1/plan", declaration()).await.expect(200).json();
    assert_eq!(plan["items"].as_array().unwrap().len(), 3);
    let index = node.snapshot().index;
    let applied = node.post(&admin, "/api/v1/apply?wait=applied", declaration()).await;
    let report = applied.expect(200).json();
    assert_eq!((&report["applied"], &report["index"]), (&json!(true), &json!(index + 1)));
    assert_eq!(node.snapshot().index, index + 1);
    let again = node.post(&admin, "/api/v1/apply", declaration()).await.expect(200).json();
    assert_eq!(again["applied"], false);
    let export = node.get(&admin, "/api/v1/export").await.expect(200).json();
    let again = node.post(&admin, "/api/v1/apply", export).await.expect(200).json();
    assert_eq!(again["applied"], false, "{again}");
    assert_eq!(node.snapshot().index, index + 1);
}

#[tokio::test]
async fn a_range_among_ports_is_told_where_it_belongs() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let mut declared = declaration();
    declared["virtual_servers"][0]["spec"]["ports"] = json!([443, "8000-8010"]);
    let refused = node.post(&admin, "/api/v1/plan", declared).await.expect(422).json();
    let fault = &refused["errors"][0];
    assert_eq!(fault["pointer"], "/virtual_servers/0/spec/ports/1");
    assert!(fault["message"].as_str().unwrap().contains("port_ranges"), "{fault}");
}

#[tokio::test]
async fn an_export_can_be_a_part_and_leave_out_defaults() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, "/api/v1/apply", declaration()).await.expect(200);
    let short = node.get(&admin, "/api/v1/export?defaults=false").await.expect(200).json();
    for (kind, list) in declaration().as_object().unwrap() {
        assert_eq!(&short[kind], list);
    }
    let again = node.post(&admin, "/api/v1/apply?prune=true", short).await.expect(200).json();
    assert_eq!(again["applied"], false, "{again}");
    let path = "/api/v1/export?label=team=shop&defaults=false";
    let part = node.get(&admin, path).await.expect(200).json();
    assert_eq!(part["pools"], declaration()["pools"]);
    assert_eq!((&part["monitors"], &part["virtual_servers"]), (&json!([]), &json!([])));
    node.get(&admin, "/api/v1/export?label=team").await.expect(400);
}

/// A member that is being worked on was back in service with the next deploy.
#[tokio::test]
async fn members_stay_drained_unless_the_declaration_says_otherwise() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, "/api/v1/apply", declaration()).await.expect(200);
    let member = "/api/v1/pools/web/members/10.0.0.1:80";
    node.post(&admin, &format!("{member}/force-offline"), json!({})).await.expect(200);
    let state =
        || node.snapshot().state.config.pools.get("web").unwrap().spec.members[0].admin_state;
    let again = node.post(&admin, "/api/v1/apply", declaration()).await.expect(200).json();
    assert_eq!((&again["applied"], state()), (&json!(false), AdminState::ForcedOffline));
    let mut heavier = declaration();
    heavier["pools"][0]["spec"]["members"][0]["weight"] = json!(7);
    node.post(&admin, "/api/v1/apply", heavier).await.expect(200);
    assert_eq!(state(), AdminState::ForcedOffline);
    let mut enabled = declaration();
    enabled["pools"][0]["spec"]["members"][0]["admin_state"] = json!("enabled");
    node.post(&admin, "/api/v1/apply", enabled).await.expect(200);
    assert_eq!(state(), AdminState::Enabled);
}

/// The new one took the port from the one that served, and nothing was said of it.
#[tokio::test]
async fn addresses_that_are_one_on_the_node_are_warned_of() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let applied = node.post(&admin, "/api/v1/apply", declaration()).await.expect(200).json();
    assert_eq!(applied["plan"]["warnings"], json!([]));
    let dup = json!({ "virtual_servers": [{ "name": "dup", "spec": {
        "protocol": "http", "addresses": ["0.0.0.0"], "ports": [8080], "pool": "web",
    } }] });
    let expected = "virtual server dup will not listen on 127.0.0.1:8080, because virtual server shop \
                    was created first and uses that address";
    let plan = node.post(&admin, "/api/v1/plan", dup.clone()).await.expect(200).json();
    assert_eq!(plan["warnings"], json!([expected]));
    for path in ["/api/v1/apply?dry_run=true", "/api/v1/apply"] {
        let report = node.post(&admin, path, dup.clone()).await.expect(200).json();
        assert_eq!(report["plan"]["warnings"], json!([expected]), "{path}");
    }
    let again = node.post(&admin, "/api/v1/plan", dup).await.expect(200).json();
    assert_eq!(again["warnings"], json!([]), "nothing changes");
}

/// An expired certificate took the place of a good one without a word.
#[tokio::test]
async fn certificates_that_clients_will_not_accept_are_warned_of() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, "/api/v1/apply", declaration()).await.expect(200);
    let declared = |params: CertificateParams| {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        json!({
            "certificates": [{ "name": "shop", "spec": {
                "chain_pem": pem, "private_key_pem": key.serialize_pem(),
            } }],
            "virtual_servers": [{ "name": "tls", "spec": {
                "protocol": "https", "addresses": ["127.0.0.1"], "ports": [8443], "pool": "web",
                "certificates": ["shop"],
            } }],
        })
    };
    let warnings = async |declared: Value| {
        let path = "/api/v1/apply?dry_run=true";
        let report = node.post(&admin, path, declared).await.expect(200).json();
        report["plan"]["warnings"].to_string()
    };
    let good = CertificateParams::new(["shop.test".to_owned()]).unwrap();
    assert_eq!(warnings(declared(good.clone())).await, "[]");
    let mut expired = good.clone();
    expired.not_after = date_time_ymd(2001, 1, 1);
    let told = warnings(declared(expired)).await;
    assert!(told.contains("certificate shop expired ") && told.contains(" days ago"), "{told}");
    let mut named = good.clone();
    named.subject_alt_names.clear();
    named.distinguished_name = DistinguishedName::new();
    let told = warnings(declared(named.clone())).await;
    assert!(told.contains("certificate shop contains no host names"), "{told}");
    named.distinguished_name.push(DnType::CommonName, "shop.test");
    let told = warnings(declared(named)).await;
    assert!(told.contains("no subject alternative name"), "{told}");

    node.post(&admin, "/api/v1/apply", declared(good)).await.expect(200);
    let list = node.get(&admin, "/api/v1/certificates?status=true").await.expect(200).json();
    let leaf = &list["items"][0]["status"]["leaf"];
    assert_eq!((&leaf["names"], &leaf["state"]), (&json!(["shop.test"]), &json!("valid")));
}

#[tokio::test]
async fn faults_point_into_the_declaration_and_nothing_is_made() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let index = node.snapshot().index;
    let mut declared = declaration();
    declared["pools"].as_array_mut().unwrap().push(json!({ "name": "web2", "spec": {
        "monitors": ["nowhere"], "members": [{ "address": "10.0.0.1", "port": 0 }],
    } }));
    for path in ["/api/v1/plan", "/api/v1/apply", "/api/v1/apply?dry_run=true"] {
        let problem =
            node.post(&admin, path, declared.clone()).await.expect_problem(422, "invalid");
        let pointers: Vec<_> =
            problem["errors"].as_array().unwrap().iter().map(|e| e["pointer"].clone()).collect();
        assert_eq!(pointers, ["/pools/1/spec/members/0/port", "/pools/1/spec/monitors/0"]);
    }
    let shapes = json!({
        "pools": [{ "name": "a", "spec": { "x": 1 } }, { "name": "b" }, { "name": "c", "spec": {} },
            { "name": "c", "spec": {} }],
        "users": [],
        "monitors": 7,
    });
    let problem = node.post(&admin, "/api/v1/apply", shapes).await.expect_problem(422, "invalid");
    let text = problem["errors"].to_string();
    for pointer in
        ["/pools/0/spec/x", "\"/pools/1\"", "/pools/3/name", "\"/users\"", "\"/monitors\""]
    {
        assert!(text.contains(pointer), "{pointer} is not in {text}");
    }
    assert_eq!(node.snapshot().index, index);
}

/// Who may only look had a node tell millions of faults, and so use up its memory.
#[tokio::test]
async fn a_declaration_chooses_how_many_faults_it_has_but_not_how_many_are_told() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let viewer = node.token(&admin, "viewer").await;
    let told = async |declared: Value| {
        let reply = node.post(&viewer, "/api/v1/plan", declared).await;
        reply.expect_problem(422, "invalid")["errors"].as_array().unwrap().clone()
    };
    let errors = told(json!({ "pools": vec![0; 5_000] })).await;
    assert_eq!(errors.len(), FAULT_MAX_COUNT + 1);
    assert_eq!(errors[FAULT_MAX_COUNT]["message"], "4000 more errors are not listed");
    let too_many = json!({ "pools": vec![0; EDIT_MAX_COUNT], "monitors": [0] });
    let errors = told(too_many).await;
    assert_eq!((errors.len(), &errors[0]["code"]), (1, &json!("out_of_range")));
}

#[tokio::test]
async fn prune_deletes_what_is_in_its_scope_alone() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, "/api/v1/apply", declaration()).await.expect(200);
    let empty = || json!({ "pools": [], "monitors": [] });
    let kept = node.post(&admin, "/api/v1/apply", empty()).await.expect(200).json();
    assert_eq!(kept["applied"], false);
    let path = "/api/v1/apply?prune=true&allow_empty=true&label=team=shop";
    let problem = node.post(&admin, path, empty()).await.expect_problem(409, "referenced");
    assert_eq!(problem["referrers"][0]["name"], "shop");
    node.delete(&admin, "/api/v1/virtual-servers/shop").await.expect(204);
    let pruned = node.post(&admin, path, empty()).await.expect(200).json();
    assert_eq!(pruned["plan"]["items"].as_array().unwrap().len(), 1);
    node.get(&admin, "/api/v1/pools/web").await.expect(404);
    node.get(&admin, "/api/v1/monitors/tcp").await.expect(200);
    let reply = node.post(&admin, "/api/v1/apply?label=team=shop", empty()).await;
    reply.expect_problem(400, "invalid_parameter");
}

fn pools(names: &[&str]) -> Value {
    let pools = names.iter().map(|name| json!({ "name": name, "spec": {} }));
    json!({ "pools": pools.collect::<Vec<_>>() })
}

/// A template whose variable was empty took away the whole configuration.
#[tokio::test]
async fn prune_does_not_delete_what_the_declaration_does_not_speak_of() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, "/api/v1/apply", declaration()).await.expect(200);
    let index = node.snapshot().index;
    for body in [json!({}), json!({ "pools": [] }), json!({ "pools": null })] {
        for path in ["plan?prune=true", "apply?prune=true", "apply?prune=true&dry_run=true"] {
            let reply = node.post(&admin, &format!("/api/v1/{path}"), body.clone()).await;
            reply.expect_problem(422, "empty_declaration");
        }
    }
    let path = "/api/v1/apply?prune=true&allow_empty=true";
    let report = node.post(&admin, path, json!({})).await.expect(200).json();
    assert_eq!(report["applied"], false, "it names no kind");
    assert_eq!(node.snapshot().index, index);
    let mut web = declaration();
    web.as_object_mut().unwrap().remove("virtual_servers");
    web["monitors"].as_array_mut().unwrap().push(json!({ "name": "m", "spec": { "type": "tcp" } }));
    node.post(&admin, "/api/v1/apply?prune=true", web).await.expect(200);
    node.get(&admin, "/api/v1/virtual-servers/shop").await.expect(200);
}

#[tokio::test]
async fn more_deletions_than_the_caller_allows_are_refused() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, "/api/v1/apply", pools(&["a", "b", "c", "d", "e"])).await.expect(200);
    let apply = async |query: &str, names: &[&str]| {
        let path = format!("/api/v1/apply?prune=true&{query}");
        node.post(&admin, &path, pools(names)).await
    };
    let refused = apply("delete_max_percent=50", &["a", "b"]).await;
    let problem = refused.expect_problem(409, "too_many_deletions");
    let detail = "3 of 5 resources would be deleted, which exceeds delete_max_percent (50%): \
                  pool c, pool d, pool e";
    assert_eq!(problem["detail"], detail);
    let tried = apply("delete_max_percent=50&dry_run=true", &["a", "b"]).await.expect(200).json();
    assert_eq!(tried["plan"]["warnings"], json!([detail]));
    apply("delete_max_percent=60", &["a", "b"]).await.expect(200);
    apply("delete_max_percent=0", &["a"]).await.expect(200);
    apply("delete_max_percent=101", &["a"]).await.expect_problem(400, "invalid_parameter");
}

/// A second writer's change was undone by a plan that had been looked at before it.
#[tokio::test]
async fn apply_with_the_index_of_a_plan_does_what_was_planned_or_nothing() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, "/api/v1/apply", pools(&["a", "b"])).await.expect(200);
    let planned = node.post(&admin, "/api/v1/plan", pools(&["a", "b", "c"])).await;
    let index = planned.expect(200).json()["index"].as_u64().unwrap();
    let apply = async |index: u64, body: Value| {
        let path = format!("/api/v1/apply?if_index={index}");
        let key = [("idempotency-key", "once")];
        node.send(&admin, axum::http::Method::POST, &path, &key, Some(body)).await
    };
    // Who may sign in is no part of a declaration.
    node.token(&admin, "viewer").await;
    let first = apply(index, pools(&["a", "b", "c"])).await;
    assert_eq!(first.expect(200).json()["applied"], true);
    let again = apply(index, pools(&["a", "b", "c"])).await;
    assert_eq!(again.expect(200).header("idempotency-replayed"), "true");

    let index = node.snapshot().index;
    node.delete(&admin, "/api/v1/pools/a").await.expect(204);
    node.put(&admin, "/api/v1/pools/b", json!({ "spec": { "algorithm": "p2c" } }))
        .await
        .expect(200);
    let path = format!("/api/v1/apply?if_index={index}");
    let refused = node.post(&admin, &path, pools(&["a", "b"])).await;
    let problem = refused.expect_problem(412, "configuration_changed");
    let expected = format!(
        "these changes were made after index {index}: pool a deleted by admin (index {}), \
         pool b changed by admin (index {})",
        index + 1,
        index + 2
    );
    assert_eq!(problem["detail"], expected);
    assert_eq!(problem["referrers"][0], json!({ "kind": "pool", "name": "a" }));
    node.get(&admin, "/api/v1/pools/a").await.expect(404);
    let to_come = format!("/api/v1/apply?if_index={}", index + 100);
    let refused = node.post(&admin, &to_come, pools(&["b"])).await;
    refused.expect_problem(412, "configuration_changed");
}

/// Whoever worked on a member between plan and apply had the apply refused.
#[tokio::test]
async fn a_drain_changes_no_plan_that_leaves_it_alone() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, "/api/v1/apply", declaration()).await.expect(200);
    let index = node.snapshot().index;
    let states = node.get(&admin, "/api/v1/export?member_states=true").await.json();
    let drain = "/api/v1/pools/web/members/10.0.0.1:80/drain";
    node.post(&admin, drain, json!({})).await.expect(200);
    let apply = format!("/api/v1/apply?if_index={index}");
    let refused = node.post(&admin, &apply, states).await;
    refused.expect_problem(412, "configuration_changed");
    node.post(&admin, &apply, declaration()).await.expect(200);
    node.put(&admin, "/api/v1/pools/web", json!({ "spec": {} })).await.expect(200);
    let refused = node.post(&admin, &apply, declaration()).await;
    refused.expect_problem(412, "configuration_changed");
}

/// An export that was made before the work on a member, or during it, ended it or began it again.
#[tokio::test]
async fn an_export_says_nothing_of_who_is_drained_and_a_plan_that_does_warns() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, "/api/v1/apply", declaration()).await.expect(200);
    let full = "/api/v1/export?member_states=true";
    let enabled = node.get(&admin, full).await.expect(200).json();
    let member = "/api/v1/pools/web/members/10.0.0.1:80";
    node.post(&admin, &format!("{member}/drain"), json!({ "deadline_s": 0 })).await.expect(200);
    let export = node.get(&admin, "/api/v1/export").await;
    export.expect(200);
    assert!(!export.text.contains("admin_state") && !export.text.contains("drain_until_ms"));
    let again = node.post(&admin, "/api/v1/apply", export.json()).await.expect(200).json();
    assert_eq!((&again["applied"], &again["plan"]["warnings"]), (&json!(false), &json!([])));

    let draining = node.get(&admin, full).await.expect(200).json();
    assert_eq!(draining["pools"][0]["spec"]["members"][0]["admin_state"], "draining");
    let report = node.post(&admin, "/api/v1/apply", enabled).await.expect(200).json();
    let warning = "pool web: this change re-enables 10.0.0.1:80 (draining); omit admin_state to keep the \
                   current state of a member";
    assert_eq!(report["plan"]["warnings"], json!([warning]));
    let warnings = node.post(&admin, "/api/v1/plan", draining).await.expect(200).json()["warnings"]
        .to_string();
    assert!(warnings.contains("drain_until_ms is in the past"), "{warnings}");
}

#[tokio::test]
async fn secrets_are_sealed_and_never_shown_in_a_plan() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let (chain, key) = certificate("shop.example");
    let declared = json!({ "certificates": [
        { "name": "shop", "spec": { "chain_pem": chain, "private_key_pem": key } },
    ] });
    node.post(&admin, "/api/v1/apply", declared.clone()).await.expect(200);
    let again = node.post(&admin, "/api/v1/apply", declared).await.expect(200).json();
    assert_eq!(again["applied"], false, "{again}");
    let (chain, other) = certificate("shop.example");
    let declared = json!({ "certificates": [
        { "name": "shop", "spec": { "chain_pem": chain, "private_key_pem": other } },
    ] });
    let plan = node.post(&admin, "/api/v1/plan", declared).await;
    assert_eq!(plan.expect(200).json()["items"][0]["action"], "update");
    for secret in [key, other] {
        assert!(!plan.text.contains(secret.lines().nth(1).unwrap()), "{}", plan.text);
    }
    assert!(!plan.text.contains("ciphertext\":\""), "{}", plan.text);
}

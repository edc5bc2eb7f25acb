//! The configuration history, rollback and the audit trail.

use axum::http::Method;
use ballast_api::context::refusals;
use serde_json::{Value, json};

use super::harness::{As, Node, PASSWORD, certificate, pool};

/// The newest change.
async fn newest(node: &Node, who: &As) -> Value {
    let page = node.get(who, "/api/v1/history?limit=1").await.expect(200).json();
    page["items"][0].clone()
}

#[tokio::test]
async fn rollback_restores_a_deleted_certificate_and_rejects_a_stale_preview() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let (chain, key) = certificate("www.example.com");
    let spec = json!({ "spec": { "chain_pem": chain, "private_key_pem": key } });
    node.put(&admin, "/api/v1/certificates/www", spec).await.expect(201);
    let path = "/api/v1/pools/web?note=for%20the%20sale";
    node.put(&admin, path, pool(&["10.0.0.1:80"])).await.expect(201);
    let change = newest(&node, &admin).await;
    let then = change["index"].as_u64().unwrap();
    assert_eq!(
        (&change["note"], &change["origin"]["actor"]),
        (&json!("for the sale"), &json!("admin"))
    );
    let sealed = node.snapshot().state.config.certificates.get("www").cloned();

    node.delete(&admin, "/api/v1/certificates/www").await.expect(204);
    node.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.2:80"])).await.expect(200);
    let diff = node.get(&admin, &format!("/api/v1/diff?from={then}")).await;
    let diff = diff.expect(200).text.clone();
    assert!(diff.contains("10.0.0.2") && !diff.contains("ciphertext"), "{diff}");

    let ask = json!({ "to": then });
    let preview = node.post(&admin, "/api/v1/rollback?dry_run=true", ask.clone()).await;
    let preview = preview.expect(200).json();
    assert_eq!(
        (&preview["applied"], preview["plan"]["items"].as_array().unwrap().len()),
        (&json!(false), 2)
    );
    let seen = preview["plan"]["index"].as_u64().unwrap();
    node.put(&admin, "/api/v1/pools/other", pool(&[])).await.expect(201);
    let path = format!("/api/v1/rollback?if_index={seen}");
    node.post(&admin, &path, ask.clone()).await.expect_problem(412, "configuration_changed");

    let done = node.post(&admin, "/api/v1/rollback", ask.clone()).await.expect(200).json();
    assert_eq!(done["applied"], true);
    let config = &node.snapshot().state.config;
    let back = config.certificates.get("www").unwrap();
    let before = sealed.unwrap();
    assert_eq!((&back.spec, &back.uid), (&before.spec, &before.uid));
    assert!(config.pools.get("other").is_none(), "it was not there then");
    assert_eq!(newest(&node, &admin).await["note"], format!("rolled back to index {then}"));
    let again = node.post(&admin, "/api/v1/rollback", ask).await.expect(200).json();
    assert_eq!(again["applied"], false);
}

#[tokio::test]
async fn expired_and_future_indexes_return_different_errors() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.put(&admin, "/api/v1/pools/web", pool(&[])).await.expect(201);
    let future = json!({ "to": 1_000_000 });
    node.post(&admin, "/api/v1/rollback", future).await.expect_problem(404, "not_found");
    let ancient = node.post(&admin, "/api/v1/rollback", json!({ "to": 1 })).await;
    ancient.expect_problem(410, "history_gone");
    node.get(&admin, "/api/v1/history/999999").await.expect_problem(404, "not_found");
    let of_user =
        json!({ "to": node.snapshot().index, "resources": [{ "kind": "user", "name": "admin" }] });
    node.post(&admin, "/api/v1/rollback", of_user).await.expect_problem(422, "not_restorable");
    let pools = node.get(&admin, "/api/v1/history?resource=pools/web").await.expect(200).json();
    assert_eq!(pools["total"], 1);
    node.get(&admin, "/api/v1/history?resource=web").await.expect_problem(400, "invalid_parameter");
}

#[tokio::test]
async fn refused_requests_are_audited_without_possible_passwords() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let viewer = node.token(&admin, "viewer").await;
    for (username, password) in [("admin", "wrong"), ("admin", "wrong"), ("hunter2", "oops")] {
        let body = json!({ "username": username, "password": password });
        node.post(&As::Nobody, "/api/v1/sessions", body).await.expect(401);
    }
    node.send(&viewer, Method::DELETE, "/api/v1/pools/web", &[], None).await.expect(403);
    refusals::flush(&node.api.app).await;
    let trail = node.get(&admin, "/api/v1/audit").await;
    let entries = trail.expect(200).json()["items"].as_array().unwrap().clone();
    let refused: Vec<_> = entries.iter().filter(|entry| entry["action"] == "refused").collect();
    let of = |actor: &str| {
        let found = refused.iter().find(|entry| entry["origin"]["actor"] == actor);
        let refusal = &found.unwrap_or_else(|| panic!("{actor}: {refused:?}"))["refusal"];
        (refusal["code"].as_str().unwrap().to_owned(), refusal["count"].as_u64().unwrap())
    };
    assert_eq!(of("admin"), ("credentials_invalid".to_owned(), 2));
    assert_eq!(of("token/t-viewer"), ("forbidden".to_owned(), 1));
    assert!(!trail.text.contains("hunter2") && !trail.text.contains("oops"), "{}", trail.text);
    assert!(trail.text.contains("DELETE /api/v1/pools/web"), "{}", trail.text);
    let report = node.get(&admin, "/api/v1/audit/verify").await.expect(200).json();
    assert_eq!(report["is_intact"], true, "{report}");
}

/// Flushes pending entries and returns the audit trail, oldest first.
pub(super) async fn trail(node: &Node, who: &As) -> Vec<Value> {
    refusals::flush(&node.api.app).await;
    ballast_api::context::accesses::commit(&node.api.app).await;
    // A commit in progress has already taken its entries. The barrier comes after it in the log, so wait for that.
    node.store.read_barrier().await.unwrap();
    let page = node.get(who, "/api/v1/audit?limit=500").await.expect(200).json();
    page["items"].as_array().unwrap().iter().rev().cloned().collect()
}

#[tokio::test]
async fn sign_ins_downloads_and_refused_reads_are_audited_but_not_listed_as_changes() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let viewer = node.token(&admin, "viewer").await;
    let spec = json!({ "role": "editor", "password": PASSWORD, "scope": ["team=web"] });
    node.put(&admin, "/api/v1/users/ann", json!({ "spec": spec })).await.expect(201);
    let newest_change = newest(&node, &admin).await;
    let ann = node.sign_in("ann", PASSWORD).await;
    super::backup::back_up(&node, &admin).await;
    node.response(&admin, Method::GET, "/api/v1/support-bundle", &[], String::new()).await;
    node.get(&viewer, "/api/v1/support-bundle").await.expect(403);
    node.get(&ann, "/api/v1/users/admin").await.expect(403);
    node.get(&As::Bearer("blst_deleted".to_owned()), "/api/v1/pools").await.expect(401);
    node.get(&As::Nobody, "/api/v1/monitors").await.expect(401);

    let lines = |entries: Vec<Value>| {
        let line = |entry: &Value| {
            let what = entry["refusal"]["request"].as_str().or(entry["access"]["role"].as_str())?;
            let (actor, action) = (entry["origin"]["actor"].as_str()?, entry["action"].as_str()?);
            Some(format!("{actor}: {action} {what}"))
        };
        let mut lines: Vec<_> = entries.iter().filter_map(line).collect();
        lines.sort();
        lines
    };
    let of_ann = ["ann: refused GET /api/v1/users/admin", "ann: sign_in editor"];
    let expected = [
        ": refused GET /api/v1/pools",
        "admin: download_backup admin",
        "admin: download_support_bundle admin",
        "admin: sign_in admin",
        of_ann[0],
        of_ann[1],
        "token/t-viewer: refused GET /api/v1/support-bundle",
    ];
    assert_eq!(lines(trail(&node, &admin).await), expected);
    assert_eq!(lines(trail(&node, &ann).await), of_ann);
    assert_eq!(newest(&node, &admin).await, newest_change);
    let report = node.get(&admin, "/api/v1/audit/verify").await.expect(200).json();
    assert!(
        report["is_intact"] == true && report.to_string().contains("accesses_sha256"),
        "{report}"
    );
}

#[tokio::test]
async fn the_audit_trail_tells_opposite_actions_apart() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let token = node.token(&admin, "admin").await;
    let start = node.snapshot().index;
    node.token(&admin, "viewer").await;
    node.delete(&admin, "/api/v1/tokens/t-viewer").await.expect(204);
    let (_, _, codes) = super::account::enrol(&node, &admin).await;
    super::account::sign_in(&node, PASSWORD, Some(&codes[0])).await.expect(201);
    let path = "/api/v1/users/admin/end-sessions?note=stolen";
    node.send(&token, Method::POST, path, &[], None).await.expect(204);
    for rules in [json!({ "second_factor_role": "admin" }), json!({})] {
        node.put(&token, "/api/v1/account-rules", rules).await.expect(200);
    }
    let entries = trail(&node, &token).await;
    let changes = entries.iter().filter(|it| it["index"].as_u64().unwrap() > start);
    let changes = changes.filter(|it| it["action"] != "refused" && it["action"] != "sign_in");
    let lines = changes.map(|it| {
        let parts = [&it["action"], &it["subject"], &it["changed"][0]["operation"], &it["note"]];
        parts.into_iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
    });
    let expected = [
        "edit create",
        "edit delete",
        "edit update enabled 2FA",
        "edit update used a recovery code",
        "edit update ended all sessions: stolen",
        "require_second_factor admin",
        "require_second_factor off",
    ];
    assert_eq!(lines.collect::<Vec<_>>(), expected);
}

//! Credential sets and the shared secrets of JWT providers.

use serde_json::{Value, json};

use super::harness::Node;

const APR1: &str = "$apr1$HikC.w2G$IRQn3TafbX6dNlKRlXard1";

/// Every secret contains `hunter`.
fn declaration(version: &str) -> Value {
    let set = json!({
        "users": [{"name": "ann", "password": format!("hunter-{version}")}],
        "htpasswd": format!("bob:{APR1}\n"),
        "api_keys": [{"name": "ci", "secret": format!("hunter-{version}-0123456789")}],
    });
    let hmac = json!({"secret": format!("hunter-{version}-{}", "x".repeat(32))});
    json!({
        "credential_sets": [{"name": "staff", "spec": set}],
        "jwt_providers": [{"name": "app", "spec": {"hmac": hmac}}],
    })
}

#[tokio::test]
async fn credentials_are_never_returned_and_applying_them_again_changes_nothing() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let (mut responses, mut indexes, mut secrets) = (Vec::new(), Vec::new(), Vec::new());
    for version in ["one", "two"] {
        for path in ["/api/v1/plan", "/api/v1/apply"] {
            let reply = node.post(&admin, path, declaration(version)).await;
            responses.push(reply.expect(200).text.clone());
        }
        let snapshot = node.snapshot();
        let set = &snapshot.state.config.credential_sets.get("staff").unwrap().spec;
        secrets.extend(set.users.iter().map(|user| user.password_hash.clone().unwrap()));
        secrets.extend(set.api_keys.iter().map(|key| key.secret_sha256.clone().unwrap()));
        indexes.push(snapshot.index);
    }
    assert!(secrets[0].starts_with("$argon2id$") && secrets[0] != secrets[3]);
    assert_eq!((&*secrets[1], secrets[2] == secrets[5]), (APR1, false));
    let stored = node.snapshot().state.config.clone();
    assert!(!serde_json::to_string(&stored).unwrap().contains("hunter"));

    let invalid = node.post(&admin, "/api/v1/plan", declaration("\n")).await;
    responses.push(invalid.expect(422).text.clone());
    let emptied = json!({"credential_sets": [{"name": "staff", "spec": {}}]});
    responses.push(node.post(&admin, "/api/v1/plan", emptied).await.expect(200).text.clone());
    let history = indexes.iter().map(|index| format!("history/{index}"));
    let reads = ["credential-sets", "credential-sets/staff", "jwt-providers/app", "export"];
    for path in history.chain([format!("diff?from={}", indexes[0])]).chain(reads.map(Into::into)) {
        responses.push(node.get(&admin, &format!("/api/v1/{path}")).await.expect(200).text.clone());
    }
    secrets.extend(["hunter", "\"ciphertext\""].map(str::to_owned));
    for response in responses {
        assert!(secrets.iter().all(|secret| !response.contains(secret)), "{response}");
    }

    let exported = node.get(&admin, "/api/v1/export").await.json();
    for same in [declaration("two"), exported] {
        node.post(&admin, "/api/v1/apply", same).await.expect(200);
    }
    for path in ["/api/v1/credential-sets/staff", "/api/v1/jwt-providers/app"] {
        let read = node.get(&admin, path).await.json();
        node.put(&admin, path, json!({"spec": read["spec"]})).await.expect(200);
    }
    assert_eq!(node.snapshot().state.config, stored);
}

#[tokio::test]
async fn a_plan_warns_about_plain_http_and_an_empty_set() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let server = json!({
        "protocol": "http", "addresses": ["0.0.0.0"], "ports": [8080], "pool": "web",
        "http": {"filters": {"basic_auth": {"credential_set": "staff"}}},
    });
    let declared = json!({
        "credential_sets": [{"name": "staff", "spec": {}}],
        "pools": [{"name": "web", "spec": {}}],
        "virtual_servers": [{"name": "site", "spec": server}],
    });
    let plan = node.post(&admin, "/api/v1/plan", declared).await.expect(200).json();
    let diagnostics = plan["diagnostics"].as_array().unwrap();
    for code in ["credentials_without_tls", "no_credentials"] {
        assert!(diagnostics.iter().any(|it| it["code"] == code), "{code}: {plan}");
    }
}

#[tokio::test]
async fn a_restore_or_rollback_names_the_credentials_that_it_brings_back() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.post(&admin, "/api/v1/apply", declaration("one")).await.expect(200);
    let (to, backup) = (node.snapshot().index, super::backup::back_up(&node, &admin).await);
    let warnings = async |path: &str, body: Value| {
        let report = node.post(&admin, path, body).await.expect(200).json();
        let all = report["plan"]["diagnostics"].as_array().into_iter().flatten();
        let found = all.filter(|it| it["code"] == "credential_restored");
        found.map(|it| it["message"].as_str().unwrap().to_owned()).collect::<Vec<_>>()
    };
    assert_eq!(warnings("/api/v1/restore?dry_run=true", backup.clone()).await, [""; 0]);
    node.post(&admin, "/api/v1/apply", declaration("two")).await.expect(200);
    for (path, body) in [
        ("/api/v1/restore?dry_run=true", backup),
        ("/api/v1/rollback?dry_run=true", json!({"to": to})),
    ] {
        let found = warnings(path, body).await;
        let has = |end: &str| found.iter().any(|it| it.ends_with(end));
        assert!(found.len() == 3 && has(": ann") && has(": ci"), "{path}: {found:?}");
    }
}

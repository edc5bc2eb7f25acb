//! The API for ACME accounts and certificates.

use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use axum::http::Method;
use ballast_model::spec::acme_account::AccountSecrets;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::harness::{As, Node, Reply, certificate};

const ACCOUNT: &str = "/api/v1/acme-accounts/ca";
const DIRECTORY: &str = "https://ca.test/directory";

fn secrets(node: &Node) -> AccountSecrets {
    let account = node.snapshot().state.config.acme_accounts.get("ca").unwrap().spec.clone();
    let open = node.store.keys().open(&account.secrets_sealed.unwrap()).unwrap();
    serde_json::from_slice(&open).unwrap()
}

async fn renew(node: &Node, who: &As, name: &str) -> Reply {
    let path = format!("/api/v1/certificates/{name}/renew");
    node.send(who, Method::POST, &path, &[], None).await
}

/// Creates an ACME account and a certificate of team `web` that uses it.
async fn declare(node: &Node, admin: &As) {
    let account = json!({ "spec": { "directory_url": DIRECTORY } });
    node.put(admin, ACCOUNT, account).await.expect(201);
    let spec = json!({ "acme": { "account": "ca", "names": ["Shop.test"] } });
    let shop = json!({ "labels": { "team": "web" }, "spec": spec });
    node.put(admin, "/api/v1/certificates/shop", shop).await.expect(201);
}

#[tokio::test]
async fn account_key_is_hidden_and_kept_while_the_account_is_unchanged() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let with = |url: &str, hmac_key: Option<&str>| {
        let mut external = json!({ "key_id": "k1" });
        if let Some(key) = hmac_key {
            external["hmac_key"] = key.into();
        }
        json!({ "spec": { "directory_url": url, "external_account": external } })
    };
    let missing = node.put(&admin, ACCOUNT, with(DIRECTORY, None)).await;
    let fault = missing.expect_problem(422, "invalid")["errors"][0].clone();
    assert_eq!(fault["pointer"], "/spec/external_account/hmac_key", "{fault}");

    let whole = with(DIRECTORY, Some("aGVsbG8gd29ybGQ"));
    let created = node.put(&admin, ACCOUNT, whole.clone()).await;
    created.expect(201);
    let first = secrets(&node);
    assert_eq!(first.hmac_key.as_deref(), Some("aGVsbG8gd29ybGQ"));
    let der = STANDARD.decode(&first.account_key).unwrap();
    EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &der).unwrap();
    let index = node.snapshot().index;
    for same in [whole, with(DIRECTORY, None), created.json()] {
        node.put(&admin, ACCOUNT, same).await.expect(200);
    }
    assert_eq!(node.snapshot().index, index, "the same again is no change");
    for path in [ACCOUNT, "/api/v1/acme-accounts", "/api/v1/export"] {
        let text = node.get(&admin, path).await.expect(200).text.clone();
        for secret in ["hmac_key", "secrets_sealed", "ciphertext", "aGVsbG8"] {
            assert!(!text.contains(secret), "{path} shows {secret}: {text}");
        }
    }

    node.put(&admin, ACCOUNT, with(DIRECTORY, Some("b3RoZXI"))).await.expect(200);
    let second = secrets(&node);
    assert!(second.account_key != first.account_key, "it is another account");
    let elsewhere = with("https://other.test/directory", None);
    node.put(&admin, ACCOUNT, elsewhere).await.expect_problem(422, "invalid");
}

#[tokio::test]
async fn issuance_status_can_be_read_and_renewal_requested() {
    let node = Node::start().await;
    let admin = node.admin().await;
    declare(&node, &admin).await;
    let issuance = "/api/v1/certificates/shop/issuance";
    let read = node.get(&admin, issuance).await.expect(200).json();
    assert_eq!((&read["state"], &read["account"]), (&json!("due"), &json!("ca")));
    renew(&node, &admin, "shop").await.expect(202);
    assert!(node.snapshot().state.issuances["shop"].asked_at_ms.is_some());
    let shown = node.get(&admin, "/api/v1/certificates/shop?status=true").await.expect(200).json();
    assert_eq!(shown["status"]["issuance"]["state"], "due");
    let status = node.get(&admin, "/api/v1/status").await.expect(200).json();
    let mut told = status["diagnostics"].as_array().unwrap().iter();
    assert!(told.any(|it| it["code"] == "certificate_awaited"), "{status}");

    let exported = node.get(&admin, "/api/v1/export").await.expect(200).json();
    let plan = node.post(&admin, "/api/v1/plan", exported).await.expect(200).json();
    let is_unchanged = |item: &Value| item["action"] == "unchanged";
    assert!(plan["items"].as_array().unwrap().iter().all(is_unchanged), "{plan}");

    let (chain, key) = certificate("own.example");
    let own = json!({ "spec": { "chain_pem": chain, "private_key_pem": key } });
    node.put(&admin, "/api/v1/certificates/own", own).await.expect(201);
    renew(&node, &admin, "own").await.expect_problem(409, "not_by_acme");
    renew(&node, &admin, "none").await.expect_problem(404, "not_found");
}

#[tokio::test]
async fn team_can_renew_its_certificates_but_not_create_acme_accounts() {
    let node = Node::start().await;
    let admin = node.admin().await;
    declare(&node, &admin).await;
    for (team, status) in [("web", 202), ("db", 404)] {
        let spec = json!({ "role": "editor", "scope": [format!("team={team}")] });
        let made = node.post(&admin, "/api/v1/tokens", json!({ "name": team, "spec": spec })).await;
        let who = As::Bearer(made.expect(201).json()["secret"].as_str().unwrap().to_owned());
        renew(&node, &who, "shop").await.expect(status);
        let account = json!({ "labels": { "team": team }, "spec": { "directory_url": DIRECTORY } });
        let made = node.put(&who, "/api/v1/acme-accounts/own", account).await;
        made.expect_problem(403, "outside_scope");
    }
}

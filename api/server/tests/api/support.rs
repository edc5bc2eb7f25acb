//! The support bundle: its contents, and above all the absence of secrets.

use std::io::Read as _;
use std::time::Duration;

use axum::http::Method;
use ballast_model::event::EventBody;
use ballast_model::hex;
use ballast_model::status::Health;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use flate2::read::GzDecoder;
use http_body_util::BodyExt as _;
use serde_json::{Value, json};

use super::harness::{As, Node, certificate, pool};
use super::members::add_older_node;

/// A distinctive secret with characters that JSON and URLs escape.
fn secret(number: usize) -> String {
    format!("s3cret/{number:02}\"mark+{number:02}")
}

/// A secret for fields that allow neither quotes nor slashes.
fn plain(number: usize) -> String {
    format!("s3cret-{number:02}-mark")
}

/// Downloads the bundle and returns the name and contents of each file.
async fn bundle(node: &Node, admin: &As) -> Vec<(String, String)> {
    let path = "/api/v1/support-bundle";
    let answer = node.response(admin, Method::GET, path, &[], String::new()).await;
    assert_eq!(answer.status(), 200);
    let bytes = answer.into_body().collect().await.unwrap().to_bytes();
    let mut archive = tar::Archive::new(GzDecoder::new(&bytes[..]));
    let files = archive.entries().unwrap().map(|entry| {
        let mut entry = entry.unwrap();
        let name = entry.path().unwrap().display().to_string();
        let mut text = String::new();
        entry.read_to_string(&mut text).unwrap();
        (name, text)
    });
    files.collect()
}

/// Every encoding in which `text` could appear.
fn forms(text: &str) -> Vec<String> {
    let quoted = Value::from(text).to_string();
    let encode = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    vec![
        text.to_owned(),
        quoted[1..quoted.len() - 1].to_owned(),
        text.bytes().map(encode).collect(),
        STANDARD.encode(text).trim_end_matches('=').to_owned(),
        URL_SAFE_NO_PAD.encode(text),
        hex::encode(text),
    ]
}

/// Puts a secret in every field that can hold one, and returns the secrets.
async fn plant(node: &Node, admin: &As) -> Vec<String> {
    let (chain, key) = certificate("site.example");
    let put = async |path: &str, spec: Value| {
        node.put(admin, &format!("/api/v1/{path}"), json!({ "spec": spec })).await.expect(201);
    };
    put("certificates/site", json!({ "chain_pem": chain, "private_key_pem": key })).await;
    put("users/eva", json!({ "role": "viewer", "password": secret(1) })).await;
    put("monitors/agent", json!({ "type": "agent", "port": 1, "agent": { "send": secret(2) } }))
        .await;
    put(
        "monitors/udp",
        json!({ "type": "udp", "udp": { "send": secret(3), "expect": secret(4) } }),
    )
    .await;
    let path = format!("/health?key={}", plain(5));
    put(
        "monitors/web",
        json!({ "type": "http", "http": { "path": path, "expect_body": secret(6) } }),
    )
    .await;
    let url = format!("https://127.0.0.1:1/keys?token={}", plain(7));
    put("jwt-providers/idp", json!({ "jwks_url": url })).await;
    let account = json!({
        "directory_url": format!("https://127.0.0.1:1/{}/directory", plain(17)),
        "external_account": { "key_id": plain(18), "hmac_key": plain(19) },
        "contacts": [format!("{}@site.example", plain(20))],
    });
    put("acme-accounts/ca", account).await;
    let when = json!({ "all": [
        { "header": { "name": "x-api-key", "equals": secret(8) } },
        { "cookie": { "name": "session", "equals": plain(9) } },
        { "query": { "name": "key", "equals": plain(10) } },
        { "path": { "exact": format!("/hook/{}", plain(11)) } },
    ] });
    let rule = json!({
        "name": "all", "when": when,
        "request_headers": { "set": { "authorization": format!("Bearer {}", plain(12)) } },
        "response_headers": { "add": { "set-cookie": format!("id={}", plain(13)) } },
        "action": { "respond": { "status": 403, "body": secret(14) } },
    });
    put("policies/guard", json!({ "rules": [rule] })).await;
    let mut described = pool(&["10.0.0.1:80"]);
    described["description"] = secret(15).into();
    described["labels"] = json!({ "password": secret(16) });
    node.put(admin, "/api/v1/pools/web", described).await.expect(201);
    let token = json!({ "name": "ci", "spec": { "role": "viewer" } });
    let token = node.post(admin, "/api/v1/tokens", token).await.expect(201).json();

    let plains = [5, 7, 9, 10, 11, 12, 13, 17, 18, 19, 20].into_iter().map(plain);
    let mut planted: Vec<String> = [1, 2, 3, 4, 6, 8, 14, 15, 16].into_iter().map(secret).collect();
    planted.extend(plains);
    planted.push(token["secret"].as_str().unwrap().to_owned());
    planted.extend(key.lines().filter(|line| !line.starts_with("-----")).map(str::to_owned));
    let snapshot = node.snapshot();
    let config = &snapshot.state.config;
    let users = config.users.iter().filter_map(|user| user.spec.password_hash.clone());
    planted.extend(users);
    planted.extend(config.tokens.iter().filter_map(|token| token.spec.secret_hash.clone()));
    planted
}

#[tokio::test]
async fn no_secret_is_in_the_bundle_in_any_form() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let planted = plant(&node, &admin).await;
    // An event whose message quotes secrets from the configuration, in every encoding.
    let quoted: Vec<_> = [plain(7), plain(12), secret(8)].iter().flat_map(|it| forms(it)).collect();
    node.view.happens(EventBody::Health {
        pool: "web".to_owned(),
        member: "m1".to_owned(),
        health: Health::Down,
        reason: format!("it answered {}", quoted.join(" ")),
        diagnostic: None,
    });
    let is_known = async {
        let is_told = |text: &str| text.contains("it answered");
        while !is_told(&serde_json::to_string(&node.api.app.events.latest()).unwrap()) {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(20), is_known).await.unwrap();

    let files = bundle(&node, &admin).await;
    for secret in &planted {
        for form in forms(secret) {
            let found = files.iter().find(|(_, text)| text.contains(&form));
            assert!(found.is_none(), "{form:?} is in {:?}", found.map(|(name, _)| name));
        }
    }
    let text = |name: &str| {
        let name = format!("ballast-support/{name}");
        let file = files.iter().find(|(it, _)| *it == name);
        &file.unwrap_or_else(|| panic!("no {name}")).1
    };
    assert!(text("events.json").contains("it answered (hidden)"), "{}", text("events.json"));
    let configuration: Value = serde_json::from_str(text("configuration.json")).unwrap();
    assert_eq!(configuration["pools"][0]["spec"]["members"][0]["address"], "10.0.0.1");
    assert_eq!(configuration["monitors"][0]["spec"]["type"], "agent");
    assert!(text("status.json").contains("\"problems\""));
    assert!(text("nodes/a/metrics.txt").contains("ballast_up 1"));
    assert!(text("nodes/a/kernel.txt").contains("Linux"));
    assert!(text("about.json").contains("\"missing\": []"), "{}", text("about.json"));
}

#[tokio::test]
async fn bundle_lists_an_unreachable_node_and_includes_the_others() {
    let node = Node::start().await;
    let admin = node.admin().await;
    // Dropping the listener makes the node unreachable.
    drop(add_older_node(&node).await);
    let files = bundle(&node, &admin).await;
    let (_, about) = files.iter().find(|(name, _)| name.ends_with("about.json")).unwrap();
    assert!(about.contains("cannot collect data from node older"), "{about}");
    assert!(files.iter().any(|(name, _)| name.ends_with("nodes/a/metrics.txt")));
}

//! PEM as people have it, by every way in.

use axum::http::Method;
use serde_json::{Value, json};

use super::harness::{As, Node, Reply, certificate, pool};

const PATH: &str = "/api/v1/certificates/shop";

fn declared(spec: &Value) -> Value {
    json!({ "certificates": [{ "name": "shop", "spec": spec }] })
}

/// The answers to that spec by every way in that writes nothing or is refused.
async fn answers(node: &Node, admin: &As, spec: &Value) -> [Reply; 4] {
    let body = || Some(json!({ "spec": spec }));
    let dry = format!("{PATH}?dry_run=true");
    [
        node.post(admin, "/api/v1/plan", declared(spec)).await,
        node.post(admin, "/api/v1/apply?dry_run=true", declared(spec)).await,
        node.send(admin, Method::PUT, &dry, &[], body()).await,
        node.send(admin, Method::PATCH, &dry, &[], body()).await,
    ]
}

fn assert_no_secret(text: &str, key: &str) {
    for line in key.lines().filter(|line| line.len() > 20 && !line.starts_with("-----")) {
        assert!(!text.contains(&line[..20]), "{text}");
    }
}

/// The private key of HAProxy's files was stored with the chain, for every viewer to read.
#[tokio::test]
async fn a_file_with_certificate_and_key_works_and_the_key_is_sealed() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let (chain, key) = certificate("shop.example");
    let site = format!("{key}{chain}");
    for spec in
        [json!({ "chain_pem": site }), json!({ "chain_pem": site, "private_key_pem": site })]
    {
        let made = node.post(&admin, "/api/v1/apply", declared(&spec)).await;
        assert_no_secret(&made.expect(200).text, &key);
        let stored = node.snapshot().state.config.certificates.get("shop").unwrap().spec.clone();
        assert_eq!(stored.chain_pem, chain);
        let sealed = node.store.keys().open(&stored.private_key_sealed.unwrap()).unwrap();
        assert_eq!(String::from_utf8(sealed).unwrap(), key);
        assert_no_secret(&serde_json::to_string(&node.snapshot().state).unwrap(), &key);
        node.delete(&admin, PATH).await.expect(204);
    }
}

#[tokio::test]
async fn pem_is_taken_alike_by_every_way_in() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let (chain, key) = certificate("shop.example");
    node.put(&admin, PATH, json!({ "spec": { "chain_pem": chain, "private_key_pem": key } })).await;
    let forms: [fn(&str) -> String; 5] = [
        |text| format!("\u{feff}{text}"),
        |text| text.replace('\n', "\n    "),
        |text| text.replace('\n', " "),
        |text| text.replace('\n', "\\n"),
        |text| format!("Bag Attributes: <none>\r\n{}", text.replace('\n', "\r\n")),
    ];
    for form in forms {
        let spec = json!({ "chain_pem": form(&chain), "private_key_pem": form(&key) });
        for reply in answers(&node, &admin, &spec).await {
            reply.expect(200);
        }
        let applied = node.post(&admin, "/api/v1/apply", declared(&spec)).await.expect(200).json();
        assert_eq!(applied["applied"], false, "it is the same certificate: {applied}");
    }
}

#[tokio::test]
async fn what_cannot_be_read_is_refused_alike_and_not_repeated() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let (chain, key) = certificate("shop.example");
    node.put(&admin, PATH, json!({ "spec": { "chain_pem": chain, "private_key_pem": key } })).await;
    let (_, base64) = key.split_once('\n').unwrap();
    for (chain, key, pointer) in [
        (&*chain, &*key.replace("-----END", "----END"), "private_key_pem"),
        (&chain, &key.replace("KEY-----\n", "KEY--- "), "private_key_pem"),
        (&chain, &key.replacen("M", "M:", 1).replacen("-----\n", "-----\n!", 1), "private_key_pem"),
        (&chain, base64, "private_key_pem"),
        (&key, &chain, "chain_pem"),
        ("0\u{fffd}\u{3}\u{fffd}0\u{fffd}", &key, "chain_pem"),
        (&chain.replace("-----END", "----END"), &key, "chain_pem"),
    ] {
        let spec = json!({ "chain_pem": chain, "private_key_pem": key });
        for reply in answers(&node, &admin, &spec).await {
            let problem = reply.expect_problem(422, "invalid");
            assert_no_secret(&reply.text, base64);
            let at = problem["errors"][0]["pointer"].as_str().unwrap().to_owned();
            assert!(at.ends_with(&format!("/spec/{pointer}")), "{problem}");
        }
    }
}

/// Wherever else somebody puts it.
#[tokio::test]
async fn a_key_in_the_wrong_place_is_not_repeated() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let (chain, key) = certificate("shop.example");
    let site = format!("{chain}{key}");
    let mut tls = pool(&["10.0.0.1:443"]);
    tls["name"] = json!("p");
    tls["spec"]["tls"] = json!({ "ca_pem": site });
    let server = json!({ "protocol": "https", "addresses": ["127.0.0.1"], "ports": [1],
        "pool": "p", "certificates": [site] });
    let jwks = json!({ "keys": [{ "kty": "RSA", "n": "a", "e": "b", "pem": key }] });
    for declared in [
        json!({ "pools": [tls] }),
        json!({ "certificates": [site] }),
        json!({ "certificates": [{ "name": "c", "spec": site }] }),
        json!({ "certificates": [{ "name": "c", "spec": {
            "chain_pem": chain, "private_key_pem": key, "ocsp_response": key } }] }),
        json!({ "virtual_servers": [{ "name": "v", "spec": server }] }),
        json!({ "jwt_providers": [{ "name": "j", "spec": { "jwks": jwks } }] }),
    ] {
        for path in ["/api/v1/plan", "/api/v1/apply"] {
            let reply = node.post(&admin, path, declared.clone()).await;
            reply.expect_problem(422, "invalid");
            assert_no_secret(&reply.text, &key);
        }
    }
}

#[tokio::test]
async fn message_keys_do_not_repeat_a_private_key() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let (_, key) = certificate("a.test");
    let line = key.lines().nth(1).unwrap();
    for reply in [
        node.put(&admin, "/api/v1/pools/web", json!({ "name": key, "spec": {} })).await,
        node.post(&admin, "/api/v1/plan", json!({ "pools": [key] })).await,
        node.post(&admin, "/api/v1/explain", json!({ "virtual_server": key, "path": "/" })).await,
    ] {
        reply.expect_problem(422, "invalid");
        assert!(reply.text.contains("PRIVATE KEY") && !reply.text.contains(line), "{}", reply.text);
    }
}

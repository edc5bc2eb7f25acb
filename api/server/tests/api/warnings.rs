//! Warnings about bypassed guards and about the nodes' own ports.

use serde_json::{Value, json};

use super::harness::{Node, pool};

fn codes(plan: &Value) -> Vec<&str> {
    let diagnostics = plan["diagnostics"].as_array().into_iter().flatten();
    diagnostics.filter_map(|it| it["code"].as_str()).collect()
}

#[tokio::test]
async fn a_bypassed_guard_is_reported_once_within_a_policy_and_across_policies() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.1:80"])).await.expect(201);
    let prefix = |path: &str| json!({ "path": { "prefix": path } });
    let deny = json!({ "respond": { "status": 403 } });
    let guard = json!({ "name": "guard", "when": prefix("/api/admin"), "action": deny });
    let web = json!({ "pool": "web" });
    let host = json!({ "name": "host", "when": { "host": ["a.test"] }, "action": web });
    let rewrite = |to: &str| {
        let rewrite = json!({ "path": { "prefix": { "from": "/v1", "to": to } } });
        json!({ "name": "v1", "when": prefix("/v1"), "rewrite": rewrite, "action": web })
    };
    let plan = async |policies: Vec<Vec<&Value>>| {
        let names: Vec<_> = (0..policies.len()).map(|number| format!("p{number}")).collect();
        let policy = |(name, rules)| json!({ "name": name, "spec": { "rules": rules } });
        let policies: Vec<_> = names.iter().zip(policies).map(policy).collect();
        let spec = json!({
            "protocol": "http", "addresses": ["127.0.0.1"], "ports": [8001], "pool": "web", "policies": names,
        });
        let declared =
            json!({ "policies": policies, "virtual_servers": [{ "name": "shop", "spec": spec }] });
        node.post(&admin, "/api/v1/plan", declared).await.expect(200).json()
    };
    // Only the virtual server shows that the last one leads to the guarded pool.
    for rule in [&host, &rewrite("/api"), &rewrite("/")] {
        for policies in [vec![vec![rule, &guard]], vec![vec![rule], vec![&guard]]] {
            let plan = plan(policies).await;
            assert_eq!(codes(&plan), ["guard_bypassed"], "{rule}: {plan}");
        }
    }
    assert_eq!(codes(&plan(vec![vec![&guard], vec![&host]]).await), [""; 0]);
    let sso = json!({ "name": "sso", "filters": { "forward_auth": { "pool": "sso" } } });
    node.put(&admin, "/api/v1/pools/sso", pool(&["10.0.0.2:80"])).await.expect(201);
    assert_eq!(codes(&plan(vec![vec![&host], vec![&sso]]).await), ["guard_bypassed"]);
    assert_eq!(codes(&plan(vec![vec![&sso], vec![&host]]).await), [""; 0]);
    let policy = json!({ "spec": { "rules": [host, guard] } });
    let written = node.put(&admin, "/api/v1/policies/one", policy).await.expect(201).json();
    assert!(written["warnings"].to_string().contains("rule host routes first"), "{written}");
}

#[tokio::test]
async fn a_virtual_server_on_the_cluster_port_is_reported() {
    let node = Node::start().await;
    let admin = node.admin().await;
    node.put(&admin, "/api/v1/pools/web", pool(&["10.0.0.1:80"])).await.expect(201);
    let own: std::net::SocketAddr = node.store.identity().cluster_address().parse().unwrap();
    for (address, protocol, is_taken) in [
        ("0.0.0.0", "tcp", true),
        ("127.0.0.1", "http", true),
        ("127.0.0.2", "tcp", false),
        ("0.0.0.0", "udp", false),
    ] {
        let spec = json!({ "protocol": protocol, "addresses": [address], "ports": [own.port()], "pool": "web" });
        let declared = json!({ "virtual_servers": [{ "name": "shop", "spec": spec }] });
        let plan = node.post(&admin, "/api/v1/plan", declared).await.expect(200).json();
        assert_eq!(
            codes(&plan).contains(&"listener_taken"),
            is_taken,
            "{address} {protocol}: {plan}"
        );
    }
}

#[tokio::test]
async fn a_client_certificate_that_members_would_reject_is_reported() {
    use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    let node = Node::start().await;
    let admin = node.admin().await;
    for (usages, is_reported) in
        [(vec![ServerAuth], true), (vec![ServerAuth, ClientAuth], false), (vec![], false)]
    {
        let mut parameters = rcgen::CertificateParams::new(["a.test".to_owned()]).unwrap();
        parameters.extended_key_usages = usages;
        let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let chain = parameters.self_signed(&key).unwrap().pem();
        let certificate = json!({ "chain_pem": chain, "private_key_pem": key.serialize_pem() });
        let mut pool = pool(&["10.0.0.1:443"]);
        (pool["name"], pool["spec"]["tls"]) =
            (json!("web"), json!({ "client_certificate": "client", "verify": false }));
        let declared =
            json!({ "certificates": [{ "name": "client", "spec": certificate }], "pools": [pool] });
        let plan = node.post(&admin, "/api/v1/plan", declared).await.expect(200).json();
        assert_eq!(codes(&plan).contains(&"client_certificate_usage"), is_reported, "{plan}");
    }
}

#[tokio::test]
async fn skipped_htpasswd_lines_are_reported() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let set = json!({ "htpasswd": "bob:$apr1$HikC.w2G$IRQn3TafbX6dNlKRlXard1\nann:!\n" });
    let declared = json!({ "credential_sets": [{ "name": "staff", "spec": set }] });
    let plan = node.post(&admin, "/api/v1/plan", declared).await.expect(200).json();
    assert!(codes(&plan).contains(&"htpasswd_lines_skipped"), "{plan}");
}

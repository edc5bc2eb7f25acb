//! Ways in which one team could reach another through a name, an error or an export.

use super::*;

fn owned(team: &str, spec: &Value) -> Value {
    json!({ "labels": { "team": team }, "spec": spec })
}

#[tokio::test]
async fn only_an_unscoped_account_can_link_the_rate_limits_of_two_teams() {
    let (node, admin, web) = teams().await;
    let db = team_db(&node, &admin).await;
    let policy = |team: &str, rule: &str| {
        let limit =
            json!({ "key": ["address"], "requests": 5, "zone": "login", "across_policies": true });
        owned(team, &json!({ "rules": [{ "name": rule, "rate_limits": [limit] }] }))
    };
    node.put(&web, "/api/v1/policies/first", policy("web", "a")).await.expect(201);
    node.put(&web, "/api/v1/policies/second", policy("web", "a")).await.expect(201);
    let refused = node.put(&db, "/api/v1/policies/third", policy("db", "a")).await;
    assert_eq!(
        refused.expect_problem(422, "invalid")["errors"][0]["pointer"],
        "/spec/rules/0/rate_limits/0/zone"
    );
    assert!(!refused.text.contains("first"), "{}", refused.text);
    node.put(&admin, "/api/v1/policies/third", policy("db", "a")).await.expect(201);
    node.put(&db, "/api/v1/policies/third", policy("db", "renamed")).await.expect(200);
}

#[tokio::test]
async fn a_conflict_does_not_name_a_hidden_resource() {
    let (node, admin, web) = teams().await;
    let mesh = json!({ "spec": { "trust_domain": "shop.test", "port": 15_010 } });
    node.put(&admin, "/api/v1/meshes/secret", mesh).await.expect(201);
    for (who, is_named) in [(&web, false), (&admin, true)] {
        let refused = node.put(who, "/api/v1/virtual-servers/shop", server("web", 15_010)).await;
        assert_eq!(refused.expect(422).text.contains("secret"), is_named, "{}", refused.text);
    }
}

#[tokio::test]
async fn keys_that_a_file_would_resolve_cannot_be_stored() {
    let (node, _, web) = teams().await;
    let x = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
    let key =
        json!({ "kty": "OKP", "crv": "Ed25519", "x": x, "note": { "$env": "BALLAST_TOKEN" } });
    let provider = owned("web", &json!({ "jwks": { "keys": [key] } }));
    let policy = owned(
        "web",
        &json!({ "rules": [{ "name": "a", "request_headers": { "set": { "$file": "x" } } }] }),
    );
    for (path, body) in [("/api/v1/jwt-providers/app", provider), ("/api/v1/policies/own", policy)]
    {
        let refused = node.put(&web, path, body).await;
        assert!(refused.expect(422).text.contains("reserved for references"), "{}", refused.text);
    }
}

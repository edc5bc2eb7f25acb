//! Validation, secrets and permissions of notifiers.

use ballast_model::spec::notifier::NotifierSecrets;
use serde_json::{Value, json};

use super::harness::{As, Node};

const PATH: &str = "/api/v1/notifiers/ops";

fn email(changes: &Value) -> Value {
    let mut email =
        json!({ "host": "mail.example", "from": "lb@a.example", "to": ["ops@a.example"] });
    email.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    json!({ "email": email })
}

fn stored(node: &Node) -> NotifierSecrets {
    let snapshot = node.snapshot();
    let sealed = snapshot.state.config.notifiers.get("ops").unwrap().spec.secrets_sealed.as_ref();
    let open = |it| serde_json::from_slice(&node.store.keys().open(it).unwrap()).unwrap();
    sealed.map(open).unwrap_or_default()
}

#[tokio::test]
async fn invalid_settings_are_refused_at_their_field_without_quoting_secrets() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let url = "https://hook.example/hunter2";
    for (spec, pointer) in [
        (json!({}), "webhook"),
        (json!({ "webhook": {} }), "webhook/url"),
        (json!({ "webhook": { "url": "ftp://hook.example/hunter2" } }), "webhook/url"),
        (json!({ "webhook": { "url": "https://a:hunter2@hook.example" } }), "webhook/url"),
        (json!({ "webhook": { "format": "pagerduty" } }), "webhook/routing_key"),
        (json!({ "webhook": { "url": url, "routing_key": "hunter2" } }), "webhook/routing_key"),
        (
            json!({ "webhook": { "format": "slack", "url": url, "secret": "hunter2" } }),
            "webhook/secret",
        ),
        (email(&json!({ "host": "mail.example:25" })), "email/host"),
        (email(&json!({ "to": ["a@a.example\r\nBcc: b@a.example"] })), "email/to/0"),
        (email(&json!({ "username": "lb" })), "email/password"),
        (email(&json!({ "password": "hunter2" })), "email/password"),
        (
            email(&json!({ "username": "lb", "password": "hunter2", "encryption": "none" })),
            "email/username",
        ),
    ] {
        let reply = node.put(&admin, PATH, json!({ "spec": spec })).await;
        let errors = reply.expect_problem(422, "invalid")["errors"].take();
        let pointers: Vec<_> = errors.as_array().unwrap().iter().map(|it| &it["pointer"]).collect();
        assert_eq!(pointers, [&json!(format!("/spec/{pointer}"))], "{spec}");
        assert!(!reply.text.contains("hunter2"), "{}", reply.text);
    }
}

#[tokio::test]
async fn omitted_secrets_are_kept_only_for_the_same_destination() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let put = async |spec: Value| node.put(&admin, PATH, json!({ "spec": spec })).await;
    put(email(&json!({ "username": "lb", "password": "hunter2" }))).await.expect(201);
    put(email(&json!({ "username": "lb", "to": ["new@a.example"] }))).await.expect(200);
    assert_eq!(stored(&node).password.as_deref(), Some("hunter2"));
    put(email(&json!({ "username": "lb", "host": "other.example" }))).await.expect(422);

    let (first, second) = ("https://hook.example/1", "https://hook.example/2");
    for (webhook, url, secret) in [
        (json!({ "url": first, "secret": "a" }), first, Some("a")),
        (json!({ "secret": "b" }), first, Some("b")),
        (json!({ "url": second }), second, Some("b")),
        (json!({ "secret": "" }), second, None),
    ] {
        let reply = put(json!({ "webhook": webhook })).await;
        assert_eq!(reply.expect(200).json()["spec"]["webhook"], json!({ "format": "json" }));
        let now = stored(&node);
        assert_eq!(
            (now.url.as_deref(), now.secret.as_deref(), now.password),
            (Some(url), secret, None)
        );
    }
    put(json!({ "webhook": { "format": "slack" } })).await.expect(422);
}

#[tokio::test]
async fn a_team_can_only_read_its_notifier_which_must_have_a_scope() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let token = json!({ "name": "web", "spec": { "role": "editor", "scope": ["team=web"] } });
    let created = node.post(&admin, "/api/v1/tokens", token).await.expect(201).json();
    let team = As::Bearer(created["secret"].as_str().unwrap().to_owned());
    let mut notifier = json!({ "labels": { "team": "web" }, "spec": email(&json!({})) });
    let refused = node.put(&admin, PATH, notifier.clone()).await.expect_problem(422, "invalid");
    assert_eq!(refused["errors"][0]["pointer"], "/spec/scope");

    notifier["spec"]["scope"] = json!(["team=web"]);
    node.put(&team, PATH, notifier.clone()).await.expect_problem(403, "outside_scope");
    node.put(&admin, PATH, notifier).await.expect(201);
    node.get(&team, PATH).await.expect(200);
    node.delete(&team, PATH).await.expect_problem(403, "outside_scope");
    node.post(&team, &format!("{PATH}/test"), json!({})).await.expect_problem(403, "outside_scope");
}

//! Whether the API answers, and takes, what its OpenAPI document says.

use axum::http::Method;
use ballast_api::http::openapi;
use ballastd_registry::without_node;
use serde_json::{Value, json};

use super::harness::{Node, Reply, certificate, pool};

/// The document, with as much of JSON Schema as it uses.
struct Document(Value);

impl Document {
    /// Notes where `value` is not as `schema` says.
    fn check(&self, schema: &Value, value: &Value, at: &str, faults: &mut Vec<String>) {
        for (keyword, wanted) in schema.as_object().expect("a schema is an object") {
            let is_met = match keyword.as_str() {
                "$ref" => {
                    let target = wanted.as_str().unwrap().strip_prefix('#').unwrap();
                    let target = self.0.pointer(target).unwrap_or_else(|| panic!("no {target}"));
                    self.check(target, value, at, faults);
                    true
                }
                "type" => match wanted {
                    Value::Array(types) => types.iter().any(|it| is_of_type(it, value)),
                    one => is_of_type(one, value),
                },
                "enum" => wanted.as_array().unwrap().contains(value),
                "required" => {
                    let fields = wanted.as_array().unwrap().iter().map(|it| it.as_str().unwrap());
                    fields.into_iter().all(|field| value.get(field).is_some())
                }
                "properties" | "items" | "additionalProperties" => {
                    self.check_inner(schema, keyword, value, at, faults);
                    true
                }
                "allOf" => {
                    let all = wanted.as_array().unwrap();
                    all.iter().for_each(|schema| self.check(schema, value, at, faults));
                    true
                }
                "oneOf" => {
                    let fitting = wanted.as_array().unwrap().iter().filter(|schema| {
                        let mut faults = Vec::new();
                        self.check(schema, value, at, &mut faults);
                        faults.is_empty()
                    });
                    fitting.count() == 1
                }
                "anyOf" => wanted.as_array().unwrap().iter().any(|schema| {
                    let mut faults = Vec::new();
                    self.check(schema, value, at, &mut faults);
                    faults.is_empty()
                }),
                "minItems" => {
                    value.as_array().is_none_or(|it| it.len() as u64 >= wanted.as_u64().unwrap())
                }
                "maxItems" => {
                    value.as_array().is_none_or(|it| it.len() as u64 <= wanted.as_u64().unwrap())
                }
                "maxProperties" => {
                    value.as_object().is_none_or(|it| it.len() as u64 <= wanted.as_u64().unwrap())
                }
                "minLength" => value
                    .as_str()
                    .is_none_or(|it| it.chars().count() as u64 >= wanted.as_u64().unwrap()),
                "minimum" => value.as_f64().is_none_or(|it| it >= wanted.as_f64().unwrap()),
                "maximum" => value.as_f64().is_none_or(|it| it <= wanted.as_f64().unwrap()),
                "description" | "default" | "format" | "readOnly" | "propertyNames" | "pattern"
                | "maxLength" | "uniqueItems" => true,
                other => panic!("the keyword {other} is not checked yet"),
            };
            if !is_met {
                faults.push(format!("{at}: {value} breaks {keyword} {wanted}"));
            }
        }
    }

    fn check_inner(
        &self,
        schema: &Value,
        keyword: &str,
        value: &Value,
        at: &str,
        faults: &mut Vec<String>,
    ) {
        match (keyword, value) {
            ("items", Value::Array(list)) => {
                for (i, inner) in list.iter().enumerate() {
                    self.check(&schema["items"], inner, &format!("{at}/{i}"), faults);
                }
            }
            ("properties", Value::Object(fields)) => {
                for (name, inner) in fields {
                    if let Some(schema) = schema["properties"].get(name) {
                        self.check(schema, inner, &format!("{at}/{name}"), faults);
                    }
                }
            }
            ("additionalProperties", Value::Object(fields)) => {
                let known = schema.get("properties");
                let is_more = |name: &str| known.is_none_or(|known| known.get(name).is_none());
                for (name, inner) in fields.iter().filter(|(name, _)| is_more(name)) {
                    match &schema["additionalProperties"] {
                        Value::Bool(true) => {}
                        Value::Bool(false) => faults.push(format!("{at}: {name} is not known")),
                        schema => self.check(schema, inner, &format!("{at}/{name}"), faults),
                    }
                }
            }
            _ => {}
        }
    }

    /// The schema of what is sent to `path`, or of what it answers with that status.
    fn schema(&self, method: &Method, path: &str, status: Option<u16>) -> &Value {
        let operation = &self.0["paths"][path][method.as_str().to_lowercase()];
        let content = match status {
            None => &operation["requestBody"]["content"],
            Some(status) => {
                let responses = &operation["responses"];
                let response = responses.get(status.to_string()).unwrap_or(&responses["default"]);
                &response["content"]
            }
        };
        let (_, content) = content.as_object().and_then(|it| it.iter().next()).expect(path);
        &content["schema"]
    }

    #[track_caller]
    fn expect(&self, schema: &Value, value: &Value) {
        let mut faults = Vec::new();
        self.check(schema, value, "", &mut faults);
        assert!(faults.is_empty(), "{faults:#?}\n{value}");
    }

    #[track_caller]
    fn expect_answer(&self, method: &Method, path: &str, reply: &Reply) {
        self.expect(self.schema(method, path, Some(reply.status.as_u16())), &reply.json());
    }
}

fn is_of_type(name: &Value, value: &Value) -> bool {
    match name.as_str().unwrap() {
        "array" => value.is_array(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_i64() || value.is_u64(),
        "null" => value.is_null(),
        "number" => value.is_number(),
        "object" => value.is_object(),
        "string" => value.is_string(),
        other => panic!("{other} is no type"),
    }
}

fn declaration() -> Value {
    let (chain, key) = certificate("shop.example");
    json!({
        "certificates": [{ "name": "shop", "spec": { "chain_pem": chain, "private_key_pem": key } }],
        "monitors": [{ "name": "alive", "spec": { "type": "http", "http": { "path": "/up" } } }],
        "policies": [{ "name": "rules", "labels": { "team": "shop" }, "spec": { "rules": [{
            "name": "old", "when": { "path": { "prefix": "/old" } }, "action": { "pool": "web" },
        }] } }],
        "pools": [{ "name": "web", "spec": {
            "monitors": ["alive"], "tls": {}, "members": [{ "address": "10.0.0.1", "port": 80 }],
        } }],
        "virtual_servers": [{ "name": "shop", "spec": {
            "protocol": "https", "addresses": ["127.0.0.1"], "ports": [8443], "pool": "web",
            "policies": ["rules"], "certificates": ["shop"], "persistence": { "type": "cookie" },
        } }],
    })
}

/// Generated clients could read no plan and no refusal: kinds were sent in other words than described.
#[tokio::test]
async fn answers_are_as_the_document_says() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let document = Document(openapi::document(&without_node()));
    let (post, delete) = (Method::POST, Method::DELETE);
    let declared = declaration();
    document.expect(document.schema(&post, "/api/v1/apply", None), &declared);
    let mut wrong = declared.clone();
    wrong["pools"][0]["spec"]["members"][0]["port"] = json!(0);
    let mut faults = Vec::new();
    document.check(document.schema(&post, "/api/v1/apply", None), &wrong, "", &mut faults);
    assert_eq!(faults, ["/pools/0/spec/members/0/port: 0 breaks minimum 1"]);
    for (path, body, status) in [
        ("/api/v1/plan", &declared, 200),
        ("/api/v1/plan", &wrong, 422),
        ("/api/v1/apply", &declared, 200),
        ("/api/v1/apply", &wrong, 422),
        ("/api/v1/plan", &json!({ "pools": [{ "name": "web", "spec": {} }] }), 200),
    ] {
        let reply = node.post(&admin, path, body.clone()).await;
        document.expect_answer(&post, path, reply.expect(status));
    }
    let reply = node.delete(&admin, "/api/v1/pools/web").await;
    document.expect_answer(&delete, "/api/v1/pools/{name}", reply.expect(409));
    for path in
        ["export", "status", "cluster", "sessions/current", "ha", "measurements", "nodes", "users"]
    {
        let path = format!("/api/v1/{path}");
        let reply = node.get(&admin, &path).await;
        document.expect_answer(&Method::GET, &path, reply.expect(200));
    }
}

#[tokio::test]
async fn every_field_of_a_status_is_described() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let mut document = openapi::document(&without_node());
    for (name, schema) in document["components"]["schemas"].as_object_mut().unwrap() {
        if name.starts_with("Observed") || name.starts_with("Resource_") {
            schema["additionalProperties"] = false.into();
        }
    }
    let document = Document(document);
    let mut declared = declaration();
    declared["jwt_providers"] =
        json!([{ "name": "login", "spec": { "jwks_url": "https://login.example/keys" } }]);
    declared["traffic_groups"] = json!([{ "name": "blue", "spec": { "virtual_router_id": 1, "addresses": [{ "address": "192.0.2.1" }] } }]);
    node.post(&admin, "/api/v1/apply", declared).await.expect(200);
    node.token(&admin, "viewer").await;
    let mut status_count = 0;
    for kind in ballast_model::Kind::ALL {
        let path = format!("/api/v1/{}", kind.plural());
        let reply = node.get(&admin, &format!("{path}?status=true")).await;
        document.expect_answer(&Method::GET, &path, reply.expect(200));
        status_count += usize::from(reply.json()["items"][0]["status"].is_object());
    }
    assert!(status_count >= 7, "{status_count}");
}

/// By the document, a gateway that validates refused what a `GET` had answered.
#[tokio::test]
async fn what_is_read_may_be_written_again() {
    let node = Node::start().await;
    let admin = node.admin().await;
    let document = Document(openapi::document(&without_node()));
    node.post(&admin, "/api/v1/apply", declaration()).await.expect(200);
    node.put(&admin, "/api/v1/pools/other", pool(&["10.0.0.2:80"])).await.expect(201);
    let index = node.snapshot().index;
    for (kind, name) in [
        ("certificates", "shop"),
        ("monitors", "alive"),
        ("nodes", "a"),
        ("policies", "rules"),
        ("pools", "other"),
        ("pools", "web"),
        ("users", "admin"),
        ("virtual-servers", "shop"),
    ] {
        let (path, described) =
            (format!("/api/v1/{kind}/{name}"), format!("/api/v1/{kind}/{{name}}"));
        for query in ["", "?status=true"] {
            let read = node.get(&admin, &format!("{path}{query}")).await;
            document.expect_answer(&Method::GET, &described, read.expect(200));
            document.expect(document.schema(&Method::PUT, &described, None), &read.json());
            let written = node.put(&admin, &path, read.json()).await;
            document.expect_answer(&Method::PUT, &described, written.expect(200));
        }
    }
    assert_eq!(node.snapshot().index, index, "nothing has changed");
}

use serde_json::{Value, json};

use super::*;
use crate::testing::applied;

fn converted(rules: &Value) -> (Value, Vec<String>) {
    let server = json!({"protocol": "http", "addresses": ["0.0.0.0"], "ports": [80], "pool": "rest", "policies": ["hosts"]});
    let declaration = json!({
        "pools": (["rest", "shop", "blog"].map(|name| json!({"name": name, "spec": {}}))),
        "policies": [{"name": "hosts", "spec": {"rules": rules}}],
        "virtual_servers": [{"name": "web", "spec": server}],
    });
    let config = applied(&Config::default(), &declaration, 1).unwrap();
    let conversion =
        convert_to_sites(&config, 1, config.virtual_servers.get("web").unwrap(), &|_| true);
    let declaration = json!(conversion.declaration);
    applied(&config, &declaration, 2).unwrap();
    (declaration, conversion.differences.into_iter().map(|it| it.message).collect())
}

fn to(pool: &str, hosts: &[&str]) -> Value {
    json!({"name": pool, "when": {"host": hosts}, "action": {"pool": pool}})
}

#[test]
fn plain_host_rules_become_plain_sites() {
    let (declaration, differences) = converted(&json!([
        to("shop", &["shop.test", "WWW.shop.test"]),
        to("blog", &["*.blog.test"])
    ]));
    let site = |at: usize, field: &str| declaration["sites"][at]["spec"][field].clone();
    assert_eq!(declaration["sites"][0]["name"], "any.blog.test");
    assert_eq!(
        (site(1, "domains"), site(1, "pool")),
        (json!(["shop.test", "www.shop.test"]), json!("shop"))
    );
    assert_eq!(site(1, "routes"), Value::Null);
    assert_eq!(declaration["policies"][0]["spec"]["rules"], json!([]));
    assert_eq!(differences, [""; 0]);
}

#[test]
fn what_an_earlier_rule_exempted_becomes_an_exception() {
    let health = json!({"path": {"exact": "/admin/health"}});
    let (declaration, _) = converted(&json!([
        {"name": "assets", "when": {"path": {"prefix": "/assets"}}, "action": {"pool": "blog"}},
        {"name": "health", "when": health, "action": {"pool": "shop"}},
        {"name": "admin", "when": {"path": {"prefix": "/admin"}}, "allow_sources": ["10.0.0.0/8"]},
        to("shop", &["shop.test"]),
    ]));
    let expected = json!({"name": "admin", "when": {"path": {"prefix": "/admin"}}, "except": health, "allow_sources": ["10.0.0.0/8"]});
    assert_eq!(declaration["sites"][0]["spec"]["protections"], json!([expected]));
    assert_eq!(declaration["policies"][0]["spec"]["rules"].as_array().unwrap().len(), 3);
}

#[test]
fn changed_results_and_kept_hosts_are_named() {
    let (declaration, differences) = converted(&json!([
        {"name": "old", "when": {"path": {"prefix": "/v1"}}, "rewrite": {"path": {"prefix": {"from": "/v1", "to": "/admin"}}}},
        {"name": "admin", "when": {"path": {"prefix": "/admin"}}, "rate_limits": [{"requests": 1}]},
        {"name": "odd", "when": {"all": [{"host": ["a.blog.test"]}, {"variable": {"name": "v"}}]}, "allow_sources": ["10.0.0.0/8"]},
        to("shop", &["shop.test"]),
        to("blog", &["*.blog.test"]),
    ]));
    assert_eq!(declaration["sites"].as_array().unwrap().len(), 1);
    for text in [
        "route old rewrites",
        "rule admin now counts",
        "a.blog.test are not converted",
        "*.blog.test are not converted",
    ] {
        assert!(differences.iter().any(|it| it.contains(text)), "{text}: {differences:#?}");
    }
}

use super::*;

fn server(spec: &Value) -> Resource<ServerView> {
    let mut base = json!({ "enabled": true, "protocol": "https", "addresses": ["0.0.0.0"], "ports": [443], "pool": "blog" });
    base.as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
    Resource {
        name: "blog".to_owned(),
        labels: Default::default(),
        description: "blog.test, www.blog.test".to_owned(),
        spec: serde_json::from_value(base).unwrap(),
        uid: String::new(),
        revision: 1,
        created_at_ms: 1,
        updated_at_ms: 1,
    }
}

fn hosts(rules: Value) -> Hosts {
    let certificate = |name: &str, names: &[&str]| json!({ "name": name, "spec": { "acme": { "names": names } } });
    let certificates = [
        certificate("blog", &["blog.test", "www.blog.test"]),
        certificate("corp", &["*.corp.test"]),
        certificate("api", &["api.corp.test"]),
    ];
    let mut policy = json!({ "name": "sites", "spec": {} });
    policy["spec"]["rules"] = rules;
    Hosts::new(&[], &[policy], &certificates)
}

fn rule(name: &str, host: &str) -> Value {
    json!({ "name": name, "when": { "host": [host] }, "action": { "pool": name } })
}

#[test]
fn each_host_rule_and_the_default_pool_is_a_site_with_the_certificate_that_clients_get() {
    let by_path = json!({ "name": "v2", "when": { "all": [{ "host": ["blog.test"] }, { "path": { "prefix": "/v2" } }] }, "action": { "pool": "v2" } });
    let rules = [
        by_path,
        rule("api", "api.corp.test"),
        rule("auth", "auth.corp.test"),
        rule("www", "www.blog.test"),
        rule("new", "new.test"),
    ];
    let server = server(&json!({ "policies": ["sites"], "certificates": ["blog", "corp", "api"] }));
    let line =
        |it: &Listed| format!("{} {} {}", it.name, it.domains.join(","), it.certificates.join(","));
    let sites = of_server(&server, &hosts(json!(rules)));
    let expected = [
        "api api.corp.test api",
        "auth auth.corp.test corp",
        "www www.blog.test blog",
        "new new.test ",
        "blog blog.test blog",
    ];
    assert_eq!(sites.iter().map(line).collect::<Vec<_>>(), expected);
    assert_eq!(sites[3].uncovered, ["new.test"]);
}

#[test]
fn redirects_and_deleted_sites_are_not_listed() {
    let rules = [
        tombstone("old", &json!({ "host": ["old.test"] }), |_| false),
        rule("api", "api.corp.test"),
        tombstone("blog", &Value::Null, |_| false),
    ];
    let hosts = hosts(json!(rules));
    let sites = of_server(&server(&json!({ "policies": ["sites"] })), &hosts);
    assert_eq!(sites.iter().map(|it| &it.name).collect::<Vec<_>>(), ["api"]);
    assert!(of_server(&server(&json!({ "http": { "force_https": {} } })), &hosts).is_empty());
}

#[test]
fn a_site_resource_takes_its_domains_from_host_rules() {
    let mut hosts = hosts(json!([rule("api", "api.corp.test"), rule("new", "new.test")]));
    let spec = json!({ "domains": ["*.corp.test", "blog.test"], "virtual_servers": ["blog"], "pool": "corp" });
    hosts.sites.push(Listed::of_resource(&json!({ "name": "corp", "spec": spec })));
    let server = server(&json!({ "policies": ["sites"], "certificates": ["blog", "corp"] }));
    let sites = sites(&Declared { virtual_servers: vec![server], ..Declared::default() }, &hosts);
    let lines: Vec<_> =
        sites.iter().map(|it| format!("{} {}", it.name, it.domains.join(","))).collect();
    assert_eq!(lines, ["corp *.corp.test,blog.test", "new new.test", "blog www.blog.test"]);
    assert_eq!(sites[0].certificates, ["corp", "blog"]);
}

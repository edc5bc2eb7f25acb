use ballast_model::api::{IndexedResource, ResourceIndex};
use ballast_model::{Declaration, Resource};

use super::*;

fn site() -> Site {
    Site {
        name: "shop".to_owned(),
        domains: Vec::new(),
        protocol: Protocol::Http,
        address: "0.0.0.0".to_owned(),
        port: "80".to_owned(),
        is_redirected: false,
        pool: None,
        members: Pasted::read("web-1 10.0.0.1:8080\napp.example.com:8080", None),
        check: Check::Http("/health".to_owned()),
        certificate: Source::Pem(String::new()),
    }
}

fn index(there: &[(Kind, &str)]) -> Index {
    let item = |(kind, name): &(Kind, &str)| IndexedResource {
        host_names: Vec::new(),
        kind: *kind,
        name: (*name).to_owned(),
        description: String::new(),
        labels: Default::default(),
        revision: 1,
        updated_at_ms: 1,
        uses: Vec::new(),
    };
    Index::new(ResourceIndex { index: 1, items: there.iter().map(item).collect() })
}

/// The site's configuration, parsed by the model.
fn declared(site: &Site, index: &Index) -> Declaration {
    serde_json::from_value(site.declaration(index, None)).unwrap()
}

#[test]
fn a_site_creates_a_virtual_server_pool_and_monitor() {
    let index = index(&[]);
    assert!(site().missing(&index).is_empty());
    let made = declared(&site(), &index);
    let (server, pool) = (&made.virtual_servers[0], &made.pools[0]);
    assert_eq!((server.name.as_str(), server.spec.pool.as_str()), ("shop", "shop"));
    assert_eq!((pool.spec.members.len(), pool.spec.dns_members.len()), (1, 1));
    assert_eq!(pool.spec.monitors, ["shop"]);
    assert_eq!(made.monitors[0].spec.http.as_ref().unwrap().path, "/health");
    assert!(made.certificates.is_empty());
}

#[test]
fn existing_resources_are_reused_and_never_replaced() {
    let pool = Some("web".to_owned());
    let made = declared(&Site { pool, ..site() }, &index(&[(Kind::Pool, "web")]));
    assert_eq!(made.virtual_servers[0].spec.pool, "web");
    assert!(made.pools.is_empty() && made.monitors.is_empty());

    let index = index(&[(Kind::Pool, "shop"), (Kind::Pool, "shop-2"), (Kind::Monitor, "shop")]);
    let made = declared(&site(), &index);
    assert_eq!((made.pools[0].name.as_str(), made.monitors[0].name.as_str()), ("shop-3", "shop-2"));
    assert_eq!(made.virtual_servers[0].spec.pool, "shop-3");
}

#[test]
fn https_site_gets_a_certificate_and_an_http_redirect() {
    let port = "443".to_owned();
    let secure = Site { protocol: Protocol::Https, port, is_redirected: true, ..site() };
    let index = index(&[]);
    assert_eq!(secure.missing(&index), [Part::Certificate]);
    let pem = "-----BEGIN CERTIFICATE-----".to_owned();
    let made = declared(&Site { certificate: Source::Pem(pem), ..secure }, &index);
    assert_eq!(made.virtual_servers[0].spec.certificates, ["shop"]);
    let redirecting = &made.virtual_servers[1];
    assert_eq!((redirecting.name.as_str(), &redirecting.spec.ports[..]), ("shop-http", &[80][..]));
    assert_eq!(redirecting.spec.http.force_https.as_ref().unwrap().port, 443);
}

#[test]
fn invalid_input_is_reported_by_form_section() {
    let there = index(&[(Kind::VirtualServer, "shop")]);
    assert_eq!(site().missing(&there), [Part::Name]);
    let (address, port) = ("shop.example.com".to_owned(), "http".to_owned());
    let members = Pasted::read("10.0.0.1", None);
    let faulty = Site { address, port, members, ..site() };
    let expected = [Part::Address, Part::Address, Part::Members, Part::Members];
    assert_eq!(faulty.missing(&index(&[])), expected);
}

#[test]
fn api_errors_map_to_their_form_section() {
    for (pointer, part) in [
        ("/virtual_servers/0/name", Part::Name),
        ("/pools/0/name", Part::Name),
        ("/virtual_servers/0/spec/addresses", Part::Address),
        ("/virtual_servers/0/spec/certificates/0", Part::Certificate),
        ("/virtual_servers/1/spec/addresses", Part::Redirect),
        ("/pools/0/spec/members/0/port", Part::Members),
        ("/certificates/0/spec/acme/names/1", Part::Domains),
        ("/policies/0/spec/rules/0/when/host/0", Part::Domains),
        ("/acme_accounts/0/spec/contacts/0", Part::Email),
        ("/monitors/0/spec/http/path", Part::Check),
        ("/certificates/0/spec/chain_pem", Part::Certificate),
    ] {
        assert_eq!(part_of(pointer), part, "{pointer}");
    }
    let declaration = site().declaration(&index(&[]), None);
    let server = |pointer: &str| server_at(&declaration, pointer);
    assert_eq!(server("/pools/0/spec/members/0/port").as_deref(), Some("10.0.0.1"));
    assert_eq!(server("/pools/0/spec/dns_members/0").as_deref(), Some("app.example.com"));
    assert_eq!(server("/virtual_servers/0/spec/addresses/0"), None);
}

#[test]
fn http_redirect_requires_a_free_port_80() {
    let server = Resource {
        name: "old".to_owned(),
        labels: Default::default(),
        description: String::new(),
        spec: ServerView::new(Protocol::Http, "192.0.2.1:80".parse().unwrap(), "web"),
        uid: String::new(),
        revision: 1,
        created_at_ms: 1,
        updated_at_ms: 1,
    };
    let declared = Declared { virtual_servers: vec![server], ..Declared::default() };
    assert!(!can_redirect(&declared, "192.0.2.1"));
    assert!(can_redirect(&declared, "192.0.2.2") && can_redirect(&declared, "0.0.0.0"));
}

fn blog(domains: &[&str]) -> Site {
    Site {
        name: "blog".to_owned(),
        domains: domains.iter().map(|it| (*it).to_owned()).collect(),
        protocol: Protocol::Https,
        port: "443".to_owned(),
        certificate: Source::Acme("ca".to_owned()),
        ..site()
    }
}

fn shop(policies: &[&str], policy: Option<Value>) -> Shared {
    let spec = json!({
        "protocol": "https", "addresses": ["0.0.0.0"], "ports": [443], "pool": "shop",
        "certificates": ["shop"], "policies": policies, "connection_limit": 7,
    });
    let labels = json!({ "team": "web", "shared": "true" });
    let server = json!({ "name": "shop", "labels": labels, "revision": 4, "spec": spec });
    Shared { server, policy, hosts: ["shop.a.test".to_owned()].into() }
}

#[test]
fn a_second_site_keeps_the_default_pool_and_certificate() {
    let made = blog(&["blog.a.test"]).declaration(&index(&[]), Some(&shop(&["paths"], None)));
    let mut expected = shop(&["shop-sites", "paths"], None).server["spec"].clone();
    expected["certificates"] = json!(["shop", "blog"]);
    assert_eq!(made["virtual_servers"][0]["spec"], expected);
    let rule = json!({ "name": "blog", "when": { "host": ["blog.a.test"] }, "action": { "pool": "blog" } });
    assert_eq!(made["policies"][0]["spec"]["rules"], json!([rule]));
    assert_eq!(
        made["certificates"][0]["spec"]["acme"],
        json!({ "account": "ca", "names": ["blog.a.test"] })
    );
    assert_eq!(made["pools"][0]["labels"], json!({ "team": "web" }));
    serde_json::from_value::<Declaration>(made).unwrap();
}

#[test]
fn further_sites_share_one_policy_and_wildcards_leave_existing_hosts_alone() {
    let old =
        json!({ "name": "blog", "when": { "host": ["old.test"] }, "action": { "pool": "old" } });
    let policy = json!({ "name": "shop-sites", "revision": 5, "spec": { "rules": [old] } });
    let shared = shop(&["guards", "shop-sites"], Some(policy));
    let made = blog(&["*.a.test"]).declaration(&index(&[]), Some(&shared));
    assert_eq!(made["virtual_servers"][0]["spec"]["policies"], json!(["guards", "shop-sites"]));
    let when = json!({ "all": [{ "host": ["*.a.test"] }, { "not": { "host": ["shop.a.test"] } }] });
    let new = json!({ "name": "blog-2", "when": when, "action": { "pool": "blog" } });
    assert_eq!(made["policies"][0]["spec"]["rules"], json!([new, old]));
    let revisions: Vec<_> = shared.revisions().into_iter().map(|(_, revision)| revision).collect();
    assert_eq!(revisions, [Some(5), Some(4)]);
}

#[test]
fn an_acme_certificate_needs_domains_and_an_account() {
    let index = index(&[]);
    assert_eq!(blog(&[]).missing(&index), [Part::Domains]);
    let with_account = |terms_agreed| {
        let (directory_url, email) = ("https://ca.test/dir".to_owned(), "ops@a.test".to_owned());
        let certificate = Source::AcmeWithNewAccount { directory_url, email, terms_agreed };
        Site { certificate, ..blog(&["blog.a.test"]) }
    };
    assert_eq!(with_account(false).missing(&index), [Part::Terms]);
    let made = declared(&with_account(true), &index);
    assert_eq!(made.acme_accounts[0].spec.contacts, ["ops@a.test"]);
    assert_eq!(
        made.certificates[0].spec.acme.as_ref().unwrap().account,
        made.acme_accounts[0].name
    );
}

#[test]
fn https_servers_turn_on_tls_to_members() {
    let members = Pasted::read("https://10.0.0.1:8443", None);
    let made = declared(&Site { members, ..site() }, &index(&[]));
    assert!(made.pools[0].spec.tls.as_ref().unwrap().verify);
}

#[test]
fn the_default_check_sends_the_domain_and_fails_only_on_server_errors() {
    let check = |path: &str| {
        let site = Site { check: Check::Http(path.to_owned()), ..blog(&["*.a.test", "a.test"]) };
        site.declaration(&index(&[]), None)["monitors"][0]["spec"]["http"].clone()
    };
    assert_eq!(check("/"), json!({ "path": "/", "host": "a.test", "expect_status": ["200-499"] }));
    assert_eq!(check("/health")["expect_status"], json!(["200-399", "401", "403"]));
}

#[test]
fn a_second_site_gets_the_authentication_but_not_the_files_of_the_first() {
    let mut shared = shop(&[], None);
    let filters = json!({ "static_files": { "root": "/srv/shop" }, "basic_auth": {} });
    shared.server["spec"]["http"] = json!({ "filters": filters });
    let made = blog(&["blog.a.test"]).declaration(&index(&[]), Some(&shared));
    let rule = &made["policies"][0]["spec"]["rules"][0];
    assert_eq!(rule["filters"], json!({ "disable": ["static_files"] }));
}

#[test]
fn the_pasted_directive_sets_the_protocol() {
    for (text, protocol) in [
        ("uwsgi_pass unix:/run/app.sock;", json!("uwsgi")),
        ("fastcgi_pass 10.0.0.1:9000;", json!("fastcgi")),
        ("server 10.0.0.1:80;\nuwsgi_pass app;\nproxy_pass http://web;", Value::Null),
        ("/run/app.sock", Value::Null),
    ] {
        let members = Pasted::read(text, None);
        assert_eq!(members.count(), 1, "{text}");
        let made = Site { members, ..site() }.declaration(&index(&[]), None);
        assert_eq!(made["pools"][0]["spec"]["protocol"], protocol, "{text}");
    }
}

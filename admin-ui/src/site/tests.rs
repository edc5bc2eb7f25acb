use ballast_model::api::{IndexedResource, ResourceIndex};
use ballast_model::{Declaration, Scope};

use super::*;
use crate::declared::Declared;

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
    serde_json::from_value(site.declaration(index, &Shared::default())).unwrap()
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
    let alone = site().declaration(&index(&[]), &Shared::default());
    let redirected = Site { is_redirected: true, ..blog(&["blog.a.test"]) };
    let sharing = beside_shop(&redirected, &Scope::default());
    for (declaration, pointer, part) in [
        (&alone, "/virtual_servers/0/name", Part::Name),
        (&alone, "/pools/0/name", Part::Name),
        (&alone, "/virtual_servers/0/spec/addresses", Part::Address),
        (&alone, "/virtual_servers/0/spec/certificates/0", Part::Certificate),
        (&alone, "/virtual_servers/1/spec/addresses", Part::Redirect),
        (&alone, "/pools/0/spec/members/0/port", Part::Members),
        (&alone, "/acme_accounts/0/spec/contacts/0", Part::Email),
        (&alone, "/monitors/0/spec/http/path", Part::Check),
        (&alone, "/certificates/0/spec/chain_pem", Part::Certificate),
        (&sharing, "/virtual_servers/0/spec/addresses", Part::Redirect),
        (&sharing, "/sites/0/spec/domains/0", Part::Domains),
        (&sharing, "/sites/0/spec/virtual_servers/0", Part::Address),
        (&sharing, "/sites/0/spec/acme/account", Part::Certificate),
    ] {
        assert_eq!(part_of(declaration, pointer), part, "{pointer}");
    }
    let server = |pointer: &str| subject_at(&alone, pointer);
    assert_eq!(server("/pools/0/spec/members/0/port").as_deref(), Some("10.0.0.1"));
    assert_eq!(server("/pools/0/spec/dns_members/0").as_deref(), Some("app.example.com"));
    assert_eq!(server("/virtual_servers/0/spec/addresses/0"), None);
    assert_eq!(subject_at(&sharing, "/sites/0/spec/domains/0").as_deref(), Some("blog.a.test"));
}

/// A configuration with one virtual server, `shop`, which belongs to team web.
fn with_server(protocol: Protocol, listen: &str) -> Declared {
    let labels = [("team", "web"), ("shared", "true")]
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    let server = Resource {
        name: "shop".to_owned(),
        labels: labels.into(),
        description: String::new(),
        spec: ServerView::new(protocol, listen.parse().unwrap(), "web"),
        uid: String::new(),
        revision: 1,
        created_at_ms: 1,
        updated_at_ms: 1,
    };
    Declared { virtual_servers: vec![server], ..Declared::default() }
}

fn beside_shop(site: &Site, scope: &Scope) -> Value {
    let shared = Shared::new(&with_server(Protocol::Https, "0.0.0.0:443"), site, scope);
    site.declaration(&index(&[]), &shared)
}

#[test]
fn without_domains_an_http_redirect_requires_a_free_port_80() {
    let declared = with_server(Protocol::Http, "192.0.2.1:80");
    let can_redirect = |address: &str, domains| {
        let site = Site { address: address.to_owned(), ..blog(domains) };
        Shared::new(&declared, &site, &Scope::default()).can_redirect(&site)
    };
    assert!(!can_redirect("192.0.2.1", &[]) && can_redirect("192.0.2.1", &["a.test"]));
    assert!(can_redirect("192.0.2.2", &[]) && can_redirect("0.0.0.0", &[]));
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

#[test]
fn the_first_site_creates_virtual_servers_that_others_can_share() {
    let made = declared(&Site { is_redirected: true, ..blog(&["blog.a.test"]) }, &index(&[]));
    let servers =
        made.virtual_servers.iter().map(|it| (&*it.name, it.spec.ports[0], it.spec.sites_only));
    assert_eq!(servers.collect::<Vec<_>>(), [("https", 443, true), ("http", 80, true)]);
    assert_eq!(made.sites[0].spec.virtual_servers, ["https", "http"]);
}

#[test]
fn a_second_site_changes_nothing_that_exists() {
    let made = beside_shop(&blog(&["blog.a.test"]), &Scope::default());
    assert_eq!(made.as_object().unwrap().len(), ["monitors", "pools", "sites"].len());
    let spec = json!({
        "domains": ["blog.a.test"], "virtual_servers": ["shop"], "pool": "blog", "acme": { "account": "ca" },
    });
    assert_eq!(
        made["sites"],
        json!([{ "name": "blog", "labels": { "team": "web" }, "spec": spec }])
    );
}

#[test]
fn a_scoped_account_keeps_its_site_on_the_virtual_server_of_another_team() {
    let made =
        beside_shop(&blog(&["blog.a.test"]), &serde_json::from_value(json!(["team=db"])).unwrap());
    for kind in ["sites", "pools", "monitors"] {
        assert_eq!(made[kind][0]["labels"], json!({ "team": "db" }));
    }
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
    assert_eq!(made.sites[0].spec.acme.as_ref().unwrap().account, made.acme_accounts[0].name);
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
        site.declaration(&index(&[]), &Shared::default())["monitors"][0]["spec"]["http"].clone()
    };
    assert_eq!(check("/"), json!({ "path": "/", "host": "a.test", "expect_status": ["200-499"] }));
    assert_eq!(check("/health")["expect_status"], json!(["200-399", "401", "403"]));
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
        let made = Site { members, ..site() }.declaration(&index(&[]), &Shared::default());
        assert_eq!(made["pools"][0]["spec"]["protocol"], protocol, "{text}");
    }
}

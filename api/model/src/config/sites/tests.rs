use serde_json::{Value, json};

use super::*;
use crate::config::rejection::Rejection;
use crate::plan::{Declaration, PlanOptions, plan};
use crate::state::State;
use crate::testing::applied;

fn base() -> Config {
    let server = |name: &str, protocol: &str, port: u16| json!({"name": name, "spec": {"protocol": protocol, "addresses": ["0.0.0.0"], "ports": [port], "sites_only": true}});
    let declaration = json!({
        "pools": [{"name": "web", "spec": {}}],
        "acme_accounts": [{"name": "ca", "spec": {"directory_url": "https://ca.test/directory", "terms_of_service_agreed": true}}],
        "virtual_servers": [server("http", "http", 80), server("https", "https", 443)],
    });
    applied(&Config::default(), &declaration, 1).unwrap()
}

fn site(name: &str, domains: &[&str], server: &str, acme: bool) -> Value {
    let acme = acme.then(|| json!({"account": "ca"}));
    let spec =
        json!({"domains": domains, "virtual_servers": [server], "pool": "web", "acme": acme});
    json!({"sites": [{"name": name, "labels": {"team": "web"}, "spec": spec}]})
}

fn pointer(result: Result<Config, Rejection>) -> String {
    match result {
        Err(Rejection::Invalid { errors }) => errors[0].pointer.clone(),
        other => panic!("{:?}", other.map(|_| "accepted")),
    }
}

#[test]
fn a_domain_belongs_to_one_site_on_each_virtual_server() {
    let config = applied(&base(), &site("shop", &["shop.test"], "https", false), 2).unwrap();
    assert_eq!(
        pointer(applied(&config, &site("copy", &["a.test", "SHOP.test."], "https", false), 3)),
        "/spec/domains/1"
    );
    applied(&config, &site("plain", &["shop.test"], "http", false), 3).unwrap();
    applied(&config, &site("rest", &["*.test"], "https", false), 3).unwrap();
    let tcp = json!({"protocol": "tcp", "addresses": ["0.0.0.0"], "ports": [443], "pool": "web"});
    let changed =
        applied(&config, &json!({"virtual_servers": [{"name": "https", "spec": tcp}]}), 3);
    assert_eq!(pointer(changed), "/spec/protocol");
}

#[test]
fn the_automatic_certificate_follows_its_site() {
    let names =
        |config: &Config| Some(config.certificates.get("site.shop")?.spec.acme.clone()?.names);
    let config = applied(&base(), &site("shop", &["shop.test"], "https", true), 2).unwrap();
    assert_eq!(names(&config).unwrap(), ["shop.test"]);
    assert_eq!(config.certificates.get("site.shop").unwrap().labels["team"], "web");
    let config =
        applied(&config, &site("shop", &["shop.test", "www.shop.test"], "https", true), 3).unwrap();
    assert_eq!(names(&config).unwrap(), ["shop.test", "www.shop.test"]);
    config.check_invariants().unwrap();

    let alone = config.edited(&[Edit::delete(Kind::Certificate, "site.shop")], 4, 0);
    assert!(matches!(alone, Err(Rejection::Referenced { .. })));
    assert_eq!(names(&config.edited(&[Edit::delete(Kind::Site, "shop")], 4, 0).unwrap()), None);
    assert_eq!(
        names(&applied(&config, &site("shop", &["shop.test"], "https", false), 4).unwrap()),
        None
    );
    assert_eq!(
        pointer(applied(&config, &site("shop", &["*.shop.test"], "https", true), 4)),
        "/spec/domains/0"
    );

    let exported = Declaration::export(&config);
    assert!(exported.certificates.is_empty());
    let drafts: Vec<_> = exported.into_drafts().into_iter().map(|(_, draft)| draft).collect();
    assert!(plan(&config, 3, &drafts, &PlanOptions { prune: true, label: None }).is_empty());
}

#[test]
fn an_old_process_refuses_the_requests_of_sites() {
    let config = applied(&base(), &site("shop", &["shop.test"], "https", false), 2).unwrap();
    let old = State { config, ..State::default() }.for_format(6).unwrap();
    let old: Config = crate::encoding::json::from_value(&old["config"]).unwrap();
    assert!(old.sites.is_empty());
    let policy =
        old.policies.get(&old.virtual_servers.get("https").unwrap().spec.policies[0]).unwrap();
    let rule = json!(policy.spec.rules[0]);
    assert_eq!(
        (&rule["when"]["host"][0], &rule["action"]["respond"]["status"]),
        (&json!("shop.test"), &json!(421))
    );
}

/// Site `shop`, and its certificate once it is issued.
fn shop_and_issued() -> (Config, Draft<CertificateSpec>) {
    let config = applied(&base(), &site("shop", &["shop.test"], "https", true), 2).unwrap();
    let mut issued = config.certificates.get("site.shop").unwrap().to_draft();
    issued.spec.chain_pem = "chain".to_owned();
    issued.spec.private_key_sealed =
        Some(serde_json::from_value(json!({"key_id": 1, "nonce": "", "ciphertext": ""})).unwrap());
    (config, issued)
}

#[test]
fn a_renamed_site_keeps_its_certificate_until_a_new_one_is_issued() {
    let (mut config, issued) = shop_and_issued();
    config.certificates.put(issued, Stamp { index: 3, at_ms: 0, uid: "uid" });
    let mut renamed = config.sites.get("shop").unwrap().to_draft();
    renamed.name = "store".to_owned();
    let edits = [Edit::delete(Kind::Site, "shop"), Edit::put(AnyDraft::Site(renamed), "new")];
    let config = config.edited(&edits, 4, 0).unwrap();
    assert_eq!(config.certificates.get("site.store").unwrap().spec.chain_pem, "chain");
    assert!(config.certificates.get("site.shop").is_none());
}

#[test]
fn a_restored_certificate_replaces_one_that_is_not_issued_yet() {
    let (config, issued) = shop_and_issued();
    let mut draft = AnyDraft::Certificate(issued);
    draft.inherit(&config);
    assert!(!draft.is_in(&config));
}

#[test]
fn a_site_redirects_to_an_enabled_virtual_server() {
    let server = |name: &str, port: u16, enabled: bool| {
        json!({"name": name, "spec": {
        "protocol": "https", "addresses": ["0.0.0.0"], "ports": [port], "sites_only": true, "enabled": enabled}})
    };
    let servers =
        json!({"virtual_servers": [server("https", 443, false), server("new", 8443, true)]});
    let config = applied(&base(), &servers, 2).unwrap();
    let on = |names: &[&str]| {
        SiteSpec::new(vec!["a.test".to_owned()], names.iter().map(|it| (*it).to_owned()).collect())
    };
    assert_eq!(config.https_port_of(&on(&["http", "https", "new"])), Some(8443));
    assert!(config.is_reachable(&on(&["http"])) && !config.is_reachable(&on(&["http", "https"])));
}

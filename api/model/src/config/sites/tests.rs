use serde_json::{Value, json};

use super::*;
use crate::config::rejection::Rejection;
use crate::config::table::Stamp;
use crate::plan::{Declaration, PlanOptions, plan, site_warnings};
use crate::state::State;
use crate::testing::applied;
use crate::{AnyDraft, CertificateSpec, Draft};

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

/// The certificate of `site`, as issued for its domains.
fn issued_until(config: &Config, site: &str, not_after_ms: u64) -> Draft<CertificateSpec> {
    let mut issued = config.certificates.get(&site::certificate_name(site)).unwrap().to_draft();
    let ordered = issued.spec.acme.as_ref().unwrap().ordered_at("https://ca.test/directory");
    let obtained =
        json!({"ordered": ordered, "at_ms": 0, "not_before_ms": 0, "not_after_ms": not_after_ms});
    issued.spec.obtained = Some(serde_json::from_value(obtained).unwrap());
    issued.spec.chain_pem = format!("{site} {not_after_ms}");
    issued.spec.private_key_sealed = shop_and_issued().1.spec.private_key_sealed;
    issued
}

fn warning_codes(before: &Config, after: &Config) -> Vec<String> {
    let is_edited = |kind, name: &str| {
        let revision = |config: &Config| config.resource(kind, name).map(|it| it.revision());
        revision(before) != revision(after)
    };
    let warnings = site_warnings(before, after, &is_edited).into_iter();
    warnings.map(|it| it.code().to_owned()).collect()
}

#[test]
fn undoing_a_change_of_domains_restores_the_certificate_only_if_it_is_needed() {
    let (shop, _) = shop_and_issued();
    let edits = [
        Edit::put(AnyDraft::Certificate(issued_until(&shop, "shop", 500)), "certificate"),
        Edit::put(AnyDraft::Site(shop.sites.get("shop").unwrap().to_draft()), "site"),
    ];
    for (domains, expected) in
        [(&["new.test"][..], "shop 500"), (&["new.test", "shop.test"], "shop 900")]
    {
        let mut config = applied(&shop, &site("shop", domains, "https", true), 3).unwrap();
        config
            .certificates
            .put(issued_until(&config, "shop", 900), Stamp { index: 4, at_ms: 0, uid: "uid" });
        let undone = config.edited_under(crate::config::Rules::Committed, &edits, 5, 100).unwrap();
        assert_eq!(undone.certificates.get("site.shop").unwrap().spec.chain_pem, expected);
    }
}

#[test]
fn undoing_a_rename_keeps_the_newer_certificate() {
    let (shop, _) = shop_and_issued();
    let mut config = applied(&base(), &site("store", &["shop.test"], "https", true), 2).unwrap();
    config
        .certificates
        .put(issued_until(&config, "store", 900), Stamp { index: 3, at_ms: 0, uid: "uid" });
    let edits = [
        Edit::delete(Kind::Site, "store"),
        Edit::delete(Kind::Certificate, "site.store"),
        Edit::put(AnyDraft::Site(shop.sites.get("shop").unwrap().to_draft()), "site"),
        Edit::put(AnyDraft::Certificate(issued_until(&shop, "shop", 500)), "certificate"),
    ];
    let (mut next, mut errors) = (shop, FieldErrors::default());
    next.certificates
        .put(issued_until(&next, "shop", 500), Stamp { index: 4, at_ms: 0, uid: "uid" });
    next.follow_site_certificates((&config, &edits), (4, 100), &mut Vec::new(), &mut errors);
    assert_eq!(next.certificates.get("site.shop").unwrap().spec.chain_pem, "store 900");
}

#[test]
fn a_site_that_takes_over_a_domain_keeps_its_own_certificate() {
    let mut config = base();
    for name in ["a", "b"] {
        config =
            applied(&config, &site(name, &[&format!("{name}.test")], "https", true), 2).unwrap();
        config
            .certificates
            .put(issued_until(&config, name, 900), Stamp { index: 3, at_ms: 0, uid: name });
    }
    let mut merged = config.sites.get("a").unwrap().to_draft();
    merged.spec.domains.push("b.test".to_owned());
    let edits = [Edit::delete(Kind::Site, "b"), Edit::put(AnyDraft::Site(merged), "")];
    let merged = config.edited(&edits, 4, 0).unwrap();
    assert_eq!(merged.certificates.get("site.a").unwrap().spec.chain_pem, "a 900");
}

#[test]
fn the_plan_warns_of_two_passwords_for_one_path() {
    let set = |name: &str| json!({"name": name, "spec": {}});
    let config =
        applied(&base(), &json!({"credential_sets": [set("staff"), set("ops")]}), 2).unwrap();
    let login = |set: &str, prefix: &str| json!({"name": set, "when": {"path": {"prefix": prefix}}, "basic_auth": {"credential_set": set}});
    for (prefix, expected) in [("/admin/ops", true), ("/administrators", false)] {
        let mut shop = site("shop", &["shop.test"], "https", true);
        shop["sites"][0]["spec"]["protections"] =
            json!([login("staff", "/admin"), login("ops", prefix)]);
        let codes = warning_codes(&config, &applied(&config, &shop, 3).unwrap());
        assert_eq!(codes.iter().any(|it| it == "logins_conflict"), expected, "{prefix}");
    }
}

#[test]
fn the_plan_warns_of_paths_that_nobody_can_reach() {
    let config = base();
    let codes = |field: &str, list| {
        let mut shop = site("shop", &["shop.test"], "https", true);
        shop["sites"][0]["spec"][field] = list;
        warning_codes(&config, &applied(&config, &shop, 3).unwrap())
    };
    let allow = |name: &str, prefix: &str, source: &str| json!({"name": name, "when": {"path": {"prefix_ignore_case": prefix}}, "allow_sources": [source]});
    for (source, expected) in [("192.0.2.7", false), ("198.51.100.7", true)] {
        let list = json!([allow("a", "/admin", "192.0.2.0/24"), allow("b", "/Admin/b", source)]);
        assert_eq!(
            codes("protections", list).contains(&"allow_lists_conflict".to_owned()),
            expected
        );
    }
    for (when, expected) in
        [(json!({"path": {"prefix": "/a"}}), true), (json!({"scheme": "http"}), false)]
    {
        let list =
            json!([{"name": "a", "when": when, "action": {"redirect": {"scheme": "https"}}}]);
        assert_eq!(codes("routes", list).contains(&"redirect_loop".to_owned()), expected);
    }
}

#[test]
fn the_plan_warns_of_a_lost_protection_an_endless_maintenance_and_an_unused_pool() {
    let with = |field: &str, value| {
        let mut shop = site("shop", &["shop.test"], "https", true);
        shop["sites"][0]["spec"]["protections"] = json!([{"name": "a", "deny": true}]);
        shop["sites"][0]["spec"][field] = value;
        shop
    };
    let config = applied(&base(), &with("enabled", json!(true)), 2).unwrap();
    let codes =
        |field, value| warning_codes(&config, &applied(&config, &with(field, value), 3).unwrap());
    assert_eq!(codes("protections", json!([])), ["protection_removed"]);
    assert_eq!(codes("protections", json!([{"name": "renamed", "deny": true}])), [""; 0]);
    assert_eq!(codes("maintenance", json!({})), ["sites_unreachable"]);
    assert!(codes("virtual_servers", json!(["http"])).contains(&"sites_unreachable".to_owned()));

    let mut moved =
        with("routes", json!([{"name": "all", "action": {"respond": {"status": 204}}}]));
    moved["sites"][0]["spec"]["pool"] = json!("next");
    moved["pools"] = json!([{"name": "next", "spec": {}}]);
    assert_eq!(warning_codes(&config, &applied(&config, &moved, 3).unwrap()), ["site_pool_unused"]);
}

#[test]
fn the_plan_warns_of_a_second_site_that_leaves_out_the_protections() {
    let mut shop = site("shop", &["shop.test"], "https", true);
    shop["sites"][0]["spec"]["protections"] =
        json!([{"name": "a", "when": {"path": {"prefix": "/a"}}, "deny": true}]);
    let config = applied(&base(), &shop, 2).unwrap();
    for (domain, expected) in [("shop.test", true), ("other.test", false)] {
        let plain = applied(&config, &site("plain", &[domain], "http", false), 3).unwrap();
        assert_eq!(
            warning_codes(&config, &plain).contains(&"site_bypasses_protection".to_owned()),
            expected
        );
    }
}

#[test]
fn the_plan_says_what_a_virtual_server_or_team_does_to_sites() {
    let config = applied(&base(), &site("shop", &["shop.test"], "https", true), 2).unwrap();
    let team = json!({"teams": [{"name": "web", "spec": {"label": "team=web", "virtual_servers": ["https"]}}]});
    let config = applied(&config, &team, 3).unwrap();
    let https = |field: &str, value: Value| {
        let mut spec = json!(config.virtual_servers.get("https").unwrap().spec);
        spec[field] = value;
        json!({"virtual_servers": [{"name": "https", "spec": spec}]})
    };
    let disabled = applied(&config, &https("enabled", json!(false)), 4).unwrap();
    assert_eq!(warning_codes(&config, &disabled), ["sites_unreachable"]);

    let mut login = https("site_policies", json!(["login"]));
    let rule = json!({"name": "login", "filters": {"api_key": {"credential_set": "staff"}}});
    login["policies"] = json!([{"name": "login", "spec": {"rules": [rule]}}]);
    login["credential_sets"] = json!([{"name": "staff", "spec": {}}]);
    assert_eq!(
        warning_codes(&config, &applied(&config, &login, 4).unwrap()),
        ["teams_see_credentials"]
    );

    let deleted = config.edited(&[Edit::delete(Kind::Team, "web")], 4, 0).unwrap();
    assert_eq!(warning_codes(&config, &deleted), ["team_limits_lifted"]);
}

#[test]
fn a_site_inherits_the_client_authentication_for_its_domains() {
    let required = json!({"client_auth": {"mode": "required", "ca_pem": "ca"}});
    let mut tls = required.clone();
    tls["by_name"] = json!([
        {"server_names": ["*.Open.test"], "tls": {}},
        {"server_names": ["admin.open.test"], "tls": required},
    ]);
    let mut config = applied(&base(), &site("shop", &["shop.test"], "https", true), 2).unwrap();
    let (before, mut server) =
        (config.clone(), config.virtual_servers.get("https").unwrap().to_draft());
    server.spec.tls = serde_json::from_value(tls).unwrap();
    config.virtual_servers.put(server, Stamp { index: 3, at_ms: 0, uid: "" });
    for (domain, expected) in
        [("a.test", true), ("a.open.test", false), ("admin.open.test", true), ("*.open.test", true)]
    {
        let site =
            SiteSpec::new(vec![domain.to_owned()], vec!["http".to_owned(), "https".to_owned()]);
        assert_eq!(config.requires_client_certificate(&site), expected, "{domain}");
    }
    assert_eq!(warning_codes(&before, &config), [""; 0]);
    let mut own = config.sites.get("shop").unwrap().to_draft();
    own.spec.client_auth =
        serde_json::from_value(json!({"mode": "optional", "ca_pem": "own"})).unwrap();
    config.sites.put(own, Stamp { index: 3, at_ms: 0, uid: "" });
    assert_eq!(warning_codes(&before, &config), ["site_replaces_client_auth"]);
}

#[test]
fn the_plan_says_what_a_new_site_policy_misses_and_breaks() {
    let mut shop = site("shop", &["shop.test"], "https", true);
    shop["sites"][0]["spec"]["virtual_servers"] = json!(["http", "https"]);
    shop["sites"][0]["spec"]["redirect_to_https"] = json!(false);
    let config = applied(&base(), &shop, 2).unwrap();
    let mut https = json!(config.virtual_servers.get("https").unwrap().spec);
    https["site_policies"] = json!(["inside"]);
    let rule = json!({"name": "inside", "when": {"path": {"prefix": "/internal"}}, "allow_sources": ["10.0.0.0/8"]});
    let change = json!({"virtual_servers": [{"name": "https", "spec": https}],
        "policies": [{"name": "inside", "spec": {"rules": [rule]}}]});
    assert_eq!(
        warning_codes(&config, &applied(&config, &change, 3).unwrap()),
        ["ambiguous_paths_refused", "site_policy_skipped"]
    );
}

#[test]
fn the_plan_warns_of_a_sites_default_cache_lifetime() {
    let mut shop = site("shop", &["shop.test"], "https", true);
    shop["sites"][0]["spec"]["filters"] =
        json!({"cache": {"default_ttl": [{"statuses": ["200"], "ttl_s": 60}]}});
    assert_eq!(
        warning_codes(&base(), &applied(&base(), &shop, 2).unwrap()),
        ["cache_ignores_sessions"]
    );
}

#[test]
fn the_plan_warns_of_a_new_route_that_takes_requests_from_a_protected_one() {
    let with = |routes: &[(&str, &str)], named: &[&str]| {
        let mut shop = site("shop", &["shop.test"], "https", true);
        let spec = &mut shop["sites"][0]["spec"];
        let route = |(name, path): &(&str, &str)| json!({"name": name, "when": {"path": {"prefix": path}}, "action": "stop"});
        spec["routes"] = routes.iter().map(route).collect();
        spec["protections"] =
            json!([{"name": "staff", "allow_sources": ["10.0.0.0/8"], "routes": named}]);
        shop
    };
    let admin = ("admin", "/admin");
    let config = applied(&base(), &with(&[admin], &["admin"]), 2).unwrap();
    for (routes, named, is_warned) in [
        ([("new", "/admin/reports"), admin], &["admin"][..], true),
        ([("new", "/admin/reports"), admin], &["admin", "new"], false),
        ([("new", "/reports"), admin], &["admin"], false),
        ([admin, ("new", "/")], &["admin"], false),
    ] {
        let codes = warning_codes(&config, &applied(&config, &with(&routes, named), 3).unwrap());
        assert_eq!(
            codes.contains(&"route_skips_protection".to_owned()),
            is_warned,
            "{routes:?} {named:?}"
        );
    }
    let config = applied(&base(), &with(&[admin, ("root", "/")], &["admin"]), 2).unwrap();
    let moved = applied(&config, &with(&[("root", "/"), admin], &["admin"]), 3).unwrap();
    assert!(warning_codes(&config, &moved).contains(&"route_skips_protection".to_owned()));
}

#[test]
fn the_plan_warns_of_each_edit_that_opens_a_protected_or_refused_path() {
    let path = |prefix: &str| json!({"path": {"prefix": prefix}});
    let mut shop = site("shop", &["shop.test"], "https", true);
    shop["sites"][0]["spec"]["routes"] = json!([
        {"name": "mark", "when": {"header": {"name": "x-canary"}}, "access_log": true},
        {"name": "old", "when": path("/v1"), "action": "stop"},
        {"name": "api", "when": path("/api/v2"), "action": "stop"},
        {"name": "docs", "when": path("/docs"), "action": "stop"},
        {"name": "hidden", "when": path("/.git"), "action": {"respond": {"status": 403}}},
    ]);
    shop["sites"][0]["spec"]["protections"] = json!([
        {"name": "staff", "allow_sources": ["10.0.0.0/8"], "routes": ["api", "docs"]},
        {"name": "office", "allow_sources": ["10.1.0.0/16"], "except_routes": ["old"]},
    ]);
    let config = applied(&base(), &shop, 2).unwrap();
    let to = |path: &str| json!({"path": {"prefix": {"from": "/v1", "to": path}}});
    for (pointer, field, value, expected) in [
        ("routes/0", "action", json!("stop"), &["route_skips_protection", "guard_overtaken"][..]),
        ("routes/1", "when", path("/v3"), &["exempt_route_changed"]),
        ("routes/1", "when", path("/v1/a"), &[]),
        ("routes/1", "rewrite", to("/api/v2"), &["route_skips_protection"]),
        ("routes/1", "rewrite", to("/v4"), &[]),
        ("routes/2", "when", path("/api/v2/a"), &["protected_route_shrunk"]),
        ("routes/2", "when", path("/api"), &[]),
        ("routes/2", "enabled", json!(false), &["protected_route_shrunk"]),
        ("routes/2", "access_log", json!(true), &[]),
        ("routes/1", "rewrite", to("/"), &["route_skips_protection"]),
        ("routes/4", "enabled", json!(false), &["guard_removed"]),
        ("routes/4", "when", path("/.git/config"), &["guard_removed"]),
        ("routes/4", "name", json!("renamed"), &[]),
        ("protections/0", "when", json!({"method": ["GET"]}), &["protection_weakened"]),
        ("protections/0", "allow_sources", json!(["10.2.0.0/16"]), &[]),
        ("protections/0", "routes", json!(["api"]), &["route_unprotected"]),
        ("protections/1", "except_routes", json!(["old", "api"]), &["route_unprotected"]),
    ] {
        let mut edited = shop.clone();
        edited.pointer_mut(&format!("/sites/0/spec/{pointer}")).unwrap()[field] = value;
        let mut plan = crate::plan::Plan::default();
        plan.warn(site_warnings(&config, &applied(&config, &edited, 3).unwrap(), &|_, _| true));
        let found: Vec<_> = (plan.diagnostics.into_iter())
            .filter(|it| it.code == "route_skips_protection" || it.code == "protection_removed")
            .map(|it| {
                it.message_key.unwrap().parameters["warning"]["key"]["id"]
                    .as_str()
                    .unwrap()
                    .replace("plan.", "")
            })
            .collect();
        assert_eq!(found, expected, "{pointer}/{field}");
    }
}

#[test]
fn the_plan_warns_of_edits_that_let_requests_avoid_the_guard_of_a_policy() {
    let rule = |name, prefix, action| json!({"name": name, "when": {"path": {"prefix": prefix}}, "action": action});
    let deny = || rule("deny", "/admin", json!({"respond": {"status": 403}}));
    let policy = |rules| json!({"policies": [{"name": "edge", "spec": {"rules": rules}}]});
    let config = applied(&base(), &policy(vec![deny()]), 2).unwrap();
    for (rules, is_warned) in [
        (vec![rule("new", "/admin/x", json!("stop")), deny()], true),
        (vec![rule("new", "/shop", json!("stop")), deny()], false),
        (vec![deny(), rule("new", "/", json!("stop"))], false),
        (vec![rule("new", "/shop", json!("stop"))], true),
    ] {
        let next = applied(&config, &policy(rules), 3).unwrap();
        let warnings = site_warnings(&config, &next, &|_, _| true);
        assert_eq!(warnings.iter().any(|it| it.code() == "guard_lost"), is_warned, "{warnings:?}");
    }
}

#[test]
fn the_plan_warns_of_passthrough_for_a_protected_site() {
    let mut shop = site("shop", &["shop.test"], "https", true);
    shop["sites"][0]["spec"]["protections"] = json!([{"name": "a", "deny": true}]);
    let config = applied(&base(), &shop, 2).unwrap();
    for (name, is_warned) in [("*.test", true), ("other.test", false)] {
        let mut spec = json!(config.virtual_servers.get("https").unwrap().spec);
        spec["tls_passthrough"] =
            json!({"routes": [{"server_names": [name], "pool": shop["sites"][0]["spec"]["pool"]}]});
        let next =
            applied(&config, &json!({"virtual_servers": [{"name": "https", "spec": spec}]}), 3)
                .unwrap();
        assert_eq!(
            warning_codes(&config, &next).contains(&"site_passed_through".to_owned()),
            is_warned
        );
    }
}

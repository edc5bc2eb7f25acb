use ballast_model::json::read_draft;
use serde_json::{Value, json};

use super::*;
use crate::problems::is_retired;

fn with(config: &Config, kind: Kind, document: Value) -> Config {
    config.edited(&[Edit::put(read_draft(kind, document, "").unwrap(), random_id())], 1, 1).unwrap()
}

fn source(name: &str, domain: &str) -> Value {
    let sites = json!({ "domains": [domain], "virtual_servers": ["http"] });
    json!({ "name": name, "spec": { "type": "docker", "url": "unix:///run/d.sock", "sites": sites } })
}

/// The sources `a` and `b` allow `*.test`, and `c` allows `*.c.test`.
fn config() -> Config {
    let server =
        json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [80], "sites_only": true });
    let site = |name: &str, domain: &str| json!({ "name": name, "spec": { "domains": [domain], "virtual_servers": ["http"], "pool": "own" } });
    [
        (Kind::VirtualServer, json!({ "name": "http", "spec": server })),
        (Kind::Pool, json!({ "name": "own", "spec": {} })),
        (Kind::Site, site("bank", "bank.test")),
        (Kind::Site, site("blogs", "*.blogs.test")),
        (Kind::Site, site("fallback", "*")),
        (
            Kind::Team,
            json!({ "name": "hr", "spec": { "label": "team=hr", "domains": ["*.hr.test"] } }),
        ),
        (Kind::DiscoverySource, source("a", "*.test")),
        (Kind::DiscoverySource, source("b", "*.test")),
        (Kind::DiscoverySource, source("c", "*.c.test")),
        (Kind::Pool, json!({ "name": "pay", "spec": { "services": [{ "source": "b", "service": "payroll" }] } })),
        (Kind::Site, json!({ "name": "pay", "spec": { "domains": ["pay.example"], "virtual_servers": ["http"], "pool": "pay" } })),
    ]
    .into_iter()
    .fold(Config::default(), |config, (kind, document)| with(&config, kind, document))
}

/// Each has the form `source service domain`.
fn parse(claims: &[&str]) -> Claims {
    let claims = claims.iter().map(|it| {
        let [source, service, domain] =
            it.split(' ').map(str::to_owned).collect::<Vec<_>>().try_into().unwrap();
        (SiteClaim { service, domain }, source)
    });
    claims.collect()
}

/// Applies the plan for these claims. Returns the IDs of the refusals too.
fn apply(config: &Config, claims: &[&str], is_over: bool) -> (Config, Vec<String>) {
    let plan =
        plan(config, (&parse(claims), &BTreeSet::new()), |_, delay_s| is_over || delay_s == 0);
    let config = plan
        .changes
        .values()
        .fold(config.clone(), |config, edits| config.edited(edits, 2, 2).unwrap());
    (config, plan.refusals.iter().map(|it| it.why.id().unwrap().to_owned()).collect())
}

fn domains(config: &Config, site: &str) -> String {
    config.sites.get(site).map(|it| it.spec.domains.join(" ")).unwrap_or_default()
}

#[test]
fn a_write_keeps_the_sources_that_labels_have_chosen_and_its_other_settings() {
    let (before, _) = apply(&config(), &["a blog blog.test"], true);
    let (moved, _) = apply(&before, &["b blog blog.test"], true);
    let mut old = before.pools.get("blog").unwrap().to_draft();
    old.spec.outlier_ejection = None;
    let mut draft = AnyDraft::Pool(old);
    managed::keep(&moved, &mut draft);
    let AnyDraft::Pool(Draft { spec, .. }) = draft else { unreachable!() };
    assert_eq!((spec.services, spec.outlier_ejection), (vec![PoolService::new("b", "blog")], None));
}

#[test]
fn a_source_without_sites_can_be_taken_out_of_a_pool() {
    let (shared, _) = apply(&config(), &["a blog blog.test", "b blog blog.test"], true);
    let retired = json!({ "name": "b", "spec": { "type": "docker", "url": "unix:///run/d.sock" } });
    for (config, count) in [(&shared, 2), (&with(&shared, Kind::DiscoverySource, retired), 1)] {
        let mut pool = shared.pools.get("blog").unwrap().to_draft();
        pool.spec.services.truncate(1);
        let mut draft = AnyDraft::Pool(pool);
        managed::keep(config, &mut draft);
        assert!(matches!(draft, AnyDraft::Pool(it) if it.spec.services.len() == count));
    }
}

#[test]
fn a_site_is_withdrawn_when_another_site_protects_its_containers() {
    let claims = ["a blog blog.test"];
    let (config, _) = apply(&config(), &claims, true);
    let pool = json!({ "services": [{ "source": "a", "service": "blog" }] });
    let config = with(&config, Kind::Pool, json!({ "name": "staff", "spec": pool }));
    assert_eq!(apply(&config, &claims, true).1.len(), 0, "a pool alone protects nothing");
    let (deleted, _) = apply(&config, &[], true);
    assert_eq!(domains(&apply(&deleted, &claims, true).0, "blog"), "blog.test");
    let site = json!({
        "domains": ["staff.test"], "virtual_servers": ["http"], "pool": "staff",
        "protections": [{ "name": "office", "allow_sources": ["192.0.2.0/24"] }],
    });
    let config = with(&config, Kind::Site, json!({ "name": "staff", "spec": site }));
    let warning_count = |config, site| warnings::withdrawn(config, &|_, name| name == site).len();
    assert_eq!((warning_count(&config, "staff"), warning_count(&config, "bank")), (1, 0));
    let (after, refusals) = apply(&config, &claims, true);
    assert_eq!(refusals, ["discovery.service_protected"]);
    assert_eq!(warning_count(&after, "staff"), 0);
    assert_eq!(domains(&after, "blog"), "");
}

#[test]
fn a_container_on_another_engine_does_not_publish_a_pool_that_a_protected_site_uses() {
    let mut other = source("b", "*.test");
    other["spec"]["url"] = "unix:///run/other.sock".into();
    let (config, _) =
        apply(&with(&config(), Kind::DiscoverySource, other), &["a blog blog.test"], true);
    let site = json!({
        "domains": ["staff.test"], "virtual_servers": ["http"], "pool": "blog",
        "protections": [{ "name": "office", "allow_sources": ["192.0.2.0/24"] }],
    });
    let protected = with(&config, Kind::Site, json!({ "name": "staff", "spec": site }));
    let (withdrawn, _) = apply(&protected, &["a blog blog.test"], true);
    for config in [protected, withdrawn] {
        let (after, refusals) = apply(&config, &["a blog blog.test", "b blog new.test"], true);
        assert_eq!(refusals, ["discovery.service_protected"; 2]);
        assert_eq!(domains(&after, "blog"), "");
        assert_eq!(after.pools.get("blog").unwrap().spec.services, [PoolService::new("a", "blog")]);
        assert!(!task::may_stay(&after, &parse(&["b blog new.test"]), "blog", "a"));
    }
    for (claim, stays) in
        [("b blog blog.test", true), ("c blog x.c.test", false), ("b wiki wiki.test", false)]
    {
        assert_eq!(task::may_stay(&config, &parse(&[claim]), "blog", "a"), stays, "{claim}");
    }
}

#[test]
fn every_access_control_that_the_label_site_lacks_withdraws_it() {
    let claims = ["a blog blog.test"];
    let (open, _) = apply(&config(), &claims, true);
    let auth = json!({ "forward_auth": { "pool": "own" } });
    let site = |more: Value| {
        let mut spec =
            json!({ "domains": ["staff.test"], "virtual_servers": ["http"], "pool": "blog" });
        spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        (Kind::Site, json!({ "name": "staff", "spec": spec }))
    };
    let server = |name: &str, port: u16, more: Value| {
        let mut spec = json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [port] });
        spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        (Kind::VirtualServer, json!({ "name": name, "spec": spec }))
    };
    let policy = |when: Value| {
        let rule = json!({ "name": "office", "when": when, "allow_sources": ["192.0.2.0/24"] });
        (Kind::Policy, json!({ "name": "office", "spec": { "rules": [rule] } }))
    };
    let shared = || server("http", 80, json!({ "sites_only": true, "site_policies": ["office"] }));
    let allow_list =
        json!([{ "action": "allow", "sources": ["192.0.2.0/24"] }, { "action": "deny" }]);
    let office = json!({ "source": ["192.0.2.0/24"] });
    let route = |when: &Value, pool: &str| json!({ "name": "office", "when": when, "action": { "pool": pool } });
    let routed = |when: Value, pool, default: &str| {
        site(json!({ "routes": [route(&when, pool)], "pool": default }))
    };
    let routing =
        (Kind::Policy, json!({ "name": "office", "spec": { "rules": [route(&office, "blog")] } }));
    for (documents, is_withdrawn) in [
        (vec![site(json!({}))], false),
        (vec![routed(office.clone(), "blog", "")], true),
        (vec![routed(office.clone(), "blog", "own")], true),
        (vec![routed(office.clone(), "blog", "blog")], false),
        (vec![routed(office.clone(), "own", "blog")], false),
        (vec![routed(json!({ "not": office }), "own", "blog")], true),
        (vec![routed(json!({ "path": { "prefix": "/blog" } }), "blog", "")], false),
        (vec![routing, server("own", 81, json!({ "pool": "own", "policies": ["office"] }))], true),
        (vec![site(json!({ "filters": auth }))], true),
        (vec![server("own", 81, json!({ "pool": "blog", "http": { "filters": auth } }))], true),
        (vec![server("own", 81, json!({ "pool": "blog", "connection_rules": allow_list }))], true),
        (
            vec![
                policy(Value::Null),
                server("own", 81, json!({ "pool": "blog", "policies": ["office"] })),
            ],
            true,
        ),
        (vec![policy(json!({ "host": ["staff.test"] })), shared(), site(json!({}))], true),
        (vec![policy(Value::Null), shared(), site(json!({}))], false),
    ] {
        let shown = format!("{documents:?}");
        let config =
            documents.into_iter().fold(open.clone(), |config, it| with(&config, it.0, it.1));
        assert_eq!(
            domains(&apply(&config, &claims, true).0, "blog").is_empty(),
            is_withdrawn,
            "{shown}"
        );
        assert_eq!(
            warnings::withdrawn(&config, &|_, _| true).len(),
            usize::from(is_withdrawn),
            "{shown}"
        );
    }
}

#[test]
fn a_team_that_gets_the_domain_of_a_site_is_warned_of() {
    let (config, _) = apply(&config(), &["a blog blog.test"], true);
    let team = json!({ "name": "web", "spec": { "label": "team=web", "domains": ["blog.test"] } });
    let config = with(&config, Kind::Team, team);
    let warning_count = |team| warnings::given_to_teams(&config, &|_, name| name == team).len();
    assert_eq!((warning_count("web"), warning_count("hr")), (1, 0));
}

#[test]
fn a_change_that_frees_containers_warns_that_their_labels_will_publish_them() {
    let (config, claims) = (config(), parse(&["b payroll payroll.test"]));
    assert!(warnings::published(&config, &claims).is_none());
    let site = json!({ "domains": ["pay.example"], "virtual_servers": ["http"], "pool": "own" });
    let moved = with(&config, Kind::Site, json!({ "name": "pay", "spec": site }));
    assert!(warnings::published(&moved, &claims).is_some());
    for (site, is_refused) in [("pay", true), ("bank", false)] {
        let refusal =
            warnings::published_by(&config, &Edit::delete(Kind::Site, site), claims.clone());
        assert_eq!(refusal.is_some(), is_refused);
    }
}

#[test]
fn a_label_does_not_take_the_domain_of_a_site_on_another_virtual_server() {
    let server =
        json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [81], "sites_only": true });
    let site = json!({ "domains": ["wiki.test"], "virtual_servers": ["inner"], "pool": "own" });
    let with_site = |config: &Config| {
        let config = with(config, Kind::VirtualServer, json!({ "name": "inner", "spec": server }));
        with(&config, Kind::Site, json!({ "name": "inner", "spec": site }))
    };
    let claims = ["a wiki wiki.test"];
    assert_eq!(apply(&with_site(&config()), &claims, true).1, ["discovery.domain_taken"]);
    let (earlier, _) = apply(&config(), &claims, true);
    assert_eq!(domains(&apply(&with_site(&earlier), &claims, true).0, "wiki"), "wiki.test");
}

#[test]
fn a_label_does_not_take_a_domain_from_a_host_rule() {
    let rule = |host: &str, action: &Value| json!({ "name": "old", "when": { "host": [host] }, "action": action });
    let with_rule = |config: &Config, rule: Value| {
        let config =
            with(config, Kind::Policy, json!({ "name": "old", "spec": { "rules": [rule] } }));
        let server = json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [81], "pool": "own", "policies": ["old"] });
        with(&config, Kind::VirtualServer, json!({ "name": "legacy", "spec": server }))
    };
    let (claims, taken) = (["a wiki wiki.test"], ["discovery.domain_taken"]);
    let (forward, respond) = (json!({ "pool": "own" }), json!({ "respond": { "status": 404 } }));
    for (host, action, is_refused) in [
        ("wiki.test", &forward, true),
        ("*.test", &forward, true),
        ("wiki.test", &respond, true),
        ("*.test", &respond, false),
        ("other.test", &forward, false),
    ] {
        let refusals = apply(&with_rule(&config(), rule(host, action)), &claims, true).1;
        assert_eq!(refusals == taken, is_refused, "{host} {action}");
    }

    let site = json!({ "domains": ["*"], "virtual_servers": ["http"], "pool": "own", "routes": [rule("wiki.test", &forward)] });
    let default = with(&config(), Kind::Site, json!({ "name": "fallback", "spec": site }));
    assert_eq!(apply(&default, &claims, true).1, taken);

    let earlier = with_rule(&apply(&config(), &claims, true).0, rule("wiki.test", &forward));
    assert_eq!(apply(&earlier, &claims, true).1.len(), 0, "a site keeps its domain");
    let moved = ["a", "b"].into_iter().fold(earlier, |config, name| {
        let mut source = source(name, "*.test");
        source["spec"]["sites"]["virtual_servers"] = json!(["http", "legacy"]);
        with(&config, Kind::DiscoverySource, source)
    });
    let (after, refusals) = apply(&moved, &claims, true);
    assert_eq!(refusals, taken);
    assert_eq!(after.sites.get("wiki").unwrap().spec.virtual_servers, ["http"]);
}

#[test]
fn the_time_of_a_site_without_labels_runs_only_while_it_is_not_edited() {
    let (created, _) = apply(&config(), &["a blog blog.test"], true);
    let site = json!({ "domains": ["blog.test"], "virtual_servers": ["http"], "pool": "own" });
    let edited =
        with(&created, Kind::Site, json!({ "name": "blog", "labels": own_labels(), "spec": site }));
    for (config, is_running) in [(&edited, false), (&created, true)] {
        let mut is_asked = false;
        plan(config, (&Claims::new(), &BTreeSet::new()), |_, _| {
            is_asked = true;
            false
        });
        assert_eq!(
            (is_asked, expiring(config, "blog", &Claims::new()).is_some()),
            (is_running, is_running)
        );
    }
}

#[test]
fn a_protected_wildcard_warns_of_the_open_sites_below_it() {
    let (config, _) = apply(&config(), &["a early early.int.test", "a shop shop.test"], true);
    let site = json!({
        "domains": ["*.int.test"], "virtual_servers": ["http"], "pool": "own",
        "protections": [{ "name": "office", "allow_sources": ["192.0.2.0/24"] }],
    });
    let config = with(&config, Kind::Site, json!({ "name": "int", "spec": site }));
    let warning_count = |site| warnings::unprotected(&config, &|_, name| name == site).len();
    assert_eq!((warning_count("int"), warning_count("blogs")), (1, 0));
}

#[test]
fn containers_that_their_site_no_longer_uses_are_reported() {
    let (config, _) = apply(&config(), &["a blog blog.test"], true);
    assert!(unused(&config, "blog").is_none() && unused(&config, "pay").is_none());
    let site = json!({ "domains": ["blog.test"], "virtual_servers": ["http"], "pool": "own" });
    let config =
        with(&config, Kind::Site, json!({ "name": "blog", "labels": own_labels(), "spec": site }));
    assert_eq!(unused(&config, "blog").unwrap().why.id(), Some("discovery.pool_replaced"));
    assert!(is_retired(&config, "blog") && !is_retired(&config, "own"));
    let site = json!({ "domains": ["old.example"], "virtual_servers": ["http"], "pool": "blog" });
    assert!(!is_retired(
        &with(&config, Kind::Site, json!({ "name": "old", "spec": site })),
        "blog"
    ));
}

#[test]
fn a_label_does_not_publish_a_protected_service_of_a_source_with_another_url() {
    let remote = json!({ "name": "remote", "spec": { "type": "docker", "url": "https://engine.example:2376" } });
    let pool = json!({ "name": "adm", "spec": { "services": [{ "source": "remote", "service": "admin" }] } });
    let config = with(&with(&config(), Kind::DiscoverySource, remote), Kind::Pool, pool);
    for (protections, refusal_count) in
        [(json!([]), 0), (json!([{ "name": "closed", "deny": true }]), 1)]
    {
        let site = json!({ "domains": ["adm.example"], "virtual_servers": ["http"], "pool": "adm", "protections": protections });
        let config = with(&config, Kind::Site, json!({ "name": "adm", "spec": site }));
        assert_eq!(apply(&config, &["a admin x.test"], true).1.len(), refusal_count);
    }
}

#[test]
fn a_label_for_a_domain_that_already_reaches_its_containers_is_not_refused() {
    let (after, refusals) = apply(&config(), &["b payroll pay.example"], true);
    assert!(refusals.is_empty() && after.sites.get("payroll").is_none());
}

#[test]
fn labels_take_nothing_from_anyone_else() {
    let (config, _) = apply(&config(), &["a shop shop.test"], false);
    for (claim, id) in [
        ("a x shop.example", "domain_not_allowed"),
        ("a x *.x.test", "invalid_domain"),
        ("a x a/b.test", "invalid_domain"),
        ("a  x.test", "invalid_service"),
        ("a x bank.test", "domain_taken"),
        ("a x ann.blogs.test", "domain_taken"),
        ("a x pay.hr.test", "domain_taken"),
        ("a aaa shop.test", "domain_of_label_site"),
        ("a bank x.test", "name_taken"),
        ("a payroll x.test", "service_in_use"),
        ("a own x.test", "name_taken"),
        ("c shop shop.c.test", "name_taken"),
    ] {
        let (after, refusals) = apply(&config, &["a shop shop.test", claim], true);
        assert_eq!(refusals, [format!("discovery.{id}")], "{claim}");
        assert!(
            after.sites.is_same(&config.sites) && after.pools.is_same(&config.pools),
            "{claim}"
        );
    }
}

#[test]
fn of_two_new_services_only_one_gets_a_domain() {
    let (config, refusals) = apply(&config(), &["a one x.test", "a two x.test"], false);
    assert_eq!(
        (&*domains(&config, "one"), &*domains(&config, "two"), refusals.len()),
        ("x.test", "", 1)
    );
}

#[test]
fn a_site_has_the_union_of_the_claims_and_loses_parts_only_after_the_delay() {
    let (both, _) = apply(&config(), &["a shop shop.test", "b shop www.test"], false);
    let sources = |config: &Config| config.pools.get("shop").map_or(0, |it| it.spec.services.len());
    assert_eq!((&*domains(&both, "shop"), sources(&both)), ("shop.test www.test", 2));
    assert!(apply(&both, &[], false).0.sites.is_same(&both.sites));
    let (one, _) = apply(&both, &["b shop www.test"], true);
    assert_eq!((&*domains(&one, "shop"), sources(&one)), ("www.test", 1));
    let (none, _) = apply(&one, &[], true);
    assert!(none.sites.get("shop").is_none() && none.pools.get("shop").is_none());
}

#[test]
fn a_renamed_service_gets_its_domain_without_the_delay() {
    let steps = ["a old x.test", "a new x.test", "a new x.test"];
    let config = steps.iter().fold(config(), |config, claim| apply(&config, &[claim], false).0);
    assert_eq!((&*domains(&config, "old"), &*domains(&config, "new")), ("", "x.test"));
}

#[test]
fn a_refused_service_does_not_get_a_domain_while_its_owner_is_being_replaced() {
    let (config, _) = apply(&config(), &["a shop x.test"], false);
    let before = contested(&config, &parse(&["a shop x.test", "a other x.test"]), &BTreeSet::new());
    let claims = parse(&["a other x.test"]);
    let during = contested(&config, &claims, &before);
    assert!(plan(&config, (&claims, &during), |_, delay_s| delay_s == 0).changes.is_empty());
    assert!(!plan(&config, (&claims, &during), |_, _| true).changes.is_empty());
    assert!(contested(&config, &parse(&["a shop x.test"]), &during).is_empty());
}

#[test]
fn narrowing_the_allowed_domains_is_a_warning() {
    let (config, _) = apply(&config(), &["a shop shop.test"], false);
    assert!(warnings::no_longer_allowed(&config, "a").is_none());
    assert!(
        warnings::no_longer_allowed(
            &with(&config, Kind::DiscoverySource, source("a", "*.tset")),
            "a"
        )
        .is_some()
    );
}

#[test]
fn an_edited_site_keeps_its_settings_and_is_never_deleted() {
    let (config, _) = apply(&config(), &["a shop shop.test"], false);
    let mut document = json!(config.sites.get("shop").unwrap().to_draft());
    document["spec"]["body_max_bytes"] = 5.into();
    let (config, _) = apply(&with(&config, Kind::Site, document), &["a shop www.test"], true);
    let (config, refusals) = apply(&config, &["a renamed www.test"], true);
    assert_eq!(refusals, ["discovery.domain_of_edited_site"]);
    assert_eq!(
        (&*domains(&config, "shop"), config.sites.get("shop").unwrap().spec.body_max_bytes),
        ("www.test", Some(5))
    );
    let config = with(&config, Kind::DiscoverySource, source("a", "*.other"));
    let early =
        plan(&config, (&Claims::new(), &BTreeSet::new()), |(_, part), _| *part != Part::Grace);
    assert!(early.changes.is_empty(), "it keeps serving for delete_after_s");
    let (config, _) = apply(&config, &["a shop www.test"], true);
    assert!(!config.sites.get("shop").unwrap().spec.enabled, "its domain is no longer allowed");
    let allowed = with(&config, Kind::DiscoverySource, source("a", "*.test"));
    for (config, is_enabled) in [(config, false), (allowed, true)] {
        for (claims, is_over) in [(&["a shop www.test"][..], false), (&[], true)] {
            let (config, _) = apply(&config, claims, is_over);
            assert_eq!(config.sites.get("shop").unwrap().spec.enabled, is_enabled);
        }
    }
}

#[test]
fn a_site_that_was_rolled_out_does_not_ask_for_its_former_service() {
    let (config, _) = apply(&config(), &["a shop www.test"], true);
    let mut document = json!(config.sites.get("shop").unwrap().to_draft());
    document["spec"]["pool"] = "own".into();
    let config = with(&config, Kind::Site, document);
    let (_, refusals) = apply(&config, &["a renamed www.test"], true);
    assert_eq!(refusals, ["discovery.domain_of_label_site"]);
    assert_eq!(domains(&apply(&config, &["a shop other.test"], true).0, "shop"), "www.test");
}

#[test]
fn a_site_without_containers_follows_the_virtual_servers_of_its_source() {
    let (config, _) = apply(&config(), &["a shop www.test"], true);
    let mut document = json!(config.sites.get("shop").unwrap().to_draft());
    document["spec"]["pool"] = "own".into();
    let server = json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [8080], "sites_only": true });
    let config = with(&config, Kind::VirtualServer, json!({ "name": "alt", "spec": server }));
    let mut config = with(&config, Kind::Site, document);
    for (server, is_over) in [("alt", false), ("http", true)] {
        let mut moved = source("a", "*.test");
        moved["spec"]["sites"]["virtual_servers"] = json!([server]);
        (config, _) = apply(&with(&config, Kind::DiscoverySource, moved), &[], is_over);
        assert_eq!(config.sites.get("shop").unwrap().spec.virtual_servers, [server]);
    }
}

#[test]
fn a_site_without_containers_keeps_the_domains_that_are_still_allowed() {
    let (config, _) = apply(&config(), &["a shop www.test", "a shop www.c.test"], true);
    let mut document = json!(config.sites.get("shop").unwrap().to_draft());
    document["spec"]["pool"] = "own".into();
    let config =
        with(&with(&config, Kind::Site, document), Kind::DiscoverySource, source("a", "*.c.test"));
    let (config, _) = apply(&config, &[], true);
    assert_eq!(
        (&*domains(&config, "shop"), config.sites.get("shop").unwrap().spec.enabled),
        ("www.c.test", true)
    );
}

#[test]
fn a_source_stays_in_a_shared_site_when_it_allows_another_domain() {
    let claims = ["a shop www.test", "b shop www.test"];
    let (config, _) = apply(&config(), &claims, true);
    let mut wider = source("b", "*.test");
    wider["spec"]["sites"]["domains"] = json!(["*.test", "*.other"]);
    let config = with(&config, Kind::DiscoverySource, wider);
    let (config, refusals) = apply(&config, &[claims[0], claims[1], "b shop www.other"], true);
    assert_eq!(refusals, ["discovery.name_taken"]);
    assert_eq!(
        (&*domains(&config, "shop"), config.pools.get("shop").unwrap().spec.services.len()),
        ("www.test", 2)
    );
}

#[test]
fn a_source_that_loses_its_sites_setting_deletes_nothing() {
    let (config, _) = apply(&config(), &["a shop shop.test"], false);
    let plain = json!({ "name": "a", "spec": { "type": "docker", "url": "unix:///run/d.sock" } });
    let (config, _) = apply(&with(&config, Kind::DiscoverySource, plain), &[], true);
    assert_eq!(domains(&config, "shop"), "shop.test");
}

#[test]
fn a_site_is_withdrawn_while_a_protected_site_uses_its_pool() {
    let claims = ["a next next.test"];
    let (config, _) = apply(&config(), &claims, true);
    let site = json!({
        "domains": ["staff.test"], "virtual_servers": ["http"], "pool": "next",
        "protections": [{ "name": "office", "allow_sources": ["192.0.2.0/24"] }],
    });
    let mut config = with(&config, Kind::Site, json!({ "name": "staff", "spec": site }));
    for _ in 0..2 {
        let (next, refusals) = apply(&config, &claims, true);
        assert_eq!((domains(&next, "next"), refusals.len()), (String::new(), 1));
        config = next;
    }
}

#[test]
fn an_automatic_rollback_does_not_publish_containers_without_a_warning() {
    use ballast_model::spec::site::rollout::{Rollout, RolloutSettings};
    use ballast_model::{Command, CommandBody, Origin, State};

    let (claims, services) = (["b pay2 pay2.test"], json!([{ "source": "b", "service": "pay2" }]));
    let before =
        with(&config(), Kind::Pool, json!({ "name": "next", "spec": { "services": services } }));
    let site = |state| {
        let mut draft = before.sites.get("pay").unwrap().to_draft();
        draft
            .spec
            .set_rollout(Rollout::new(RolloutSettings::new("next"), "pay").with_state(state), 1);
        vec![Edit::put(AnyDraft::Site(draft), random_id())]
    };
    for state in [RolloutState::RolledBack, RolloutState::Aborted] {
        let ended = before.edited(&site(state), 2, 2).unwrap();
        assert_eq!(apply(&ended, &claims, true).1, ["discovery.service_in_use"]);
        // The canary's pool is left from a site that labels had created.
        let spec = json!({ "services": [{ "source": "a", "service": "next" }] });
        let left = with(
            &ended,
            Kind::Pool,
            json!({ "name": "next", "labels": own_labels(), "spec": spec }),
        );
        assert_eq!(apply(&left, &["a next next.test"], true).1, ["discovery.service_in_use"]);
    }

    let mut draft = before.sites.get("pay").unwrap().to_draft();
    draft.spec.pool = "next".to_owned();
    let edits = vec![Edit::put(AnyDraft::Site(draft), random_id())];
    let body =
        CommandBody::ProvisionalEdit { edits, confirm_within_ms: 1_000, auto_confirm: false };
    let mut state = State { config: before.clone(), ..State::default() };
    state.apply(2, &Command::new(Origin::default(), 2, body));
    let mut plan = plan(&state.config, (&parse(&claims), &BTreeSet::new()), |_, _| false);
    pending::hold(&state, &parse(&claims), &mut plan);
    assert_eq!(plan.refusals[0].why.id(), Some("discovery.published_by_rollback"));
}

#[test]
fn a_site_counts_as_edited_until_its_aborted_rollout_is_finished() {
    use ballast_model::spec::site::rollout::{Rollout, RolloutSettings};

    for (state, is_edited) in [(RolloutState::Aborted, true), (RolloutState::Finished, false)] {
        let mut site = new_site("blog");
        site.set_rollout(Rollout::new(RolloutSettings::new("next"), "blog").with_state(state), 1);
        assert_eq!(super::is_edited("blog", &site), is_edited);
    }
    let (mut site, back) = (new_site("blog"), Rollout::new(RolloutSettings::new("blog"), "next"));
    site.set_rollout(back.with_state(RolloutState::Finished), 1);
    assert!(is_edited("blog", &site), "it was rolled out to its own pool");
}

use ballast_model::{AnyDraft, FieldError, Problem};
use serde_json::{Value, json};

use super::listeners::ErrorFilter;
use super::*;

fn put(kind: Kind, name: &str, team: &str, spec: &Value) -> Edit {
    let draft = json!({ "name": name, "labels": { "team": team }, "spec": spec });
    Edit::put(AnyDraft::from_value(kind, draft).unwrap(), name)
}

fn server(name: &str, team: &str, address: &str, port: u16, pool: &str) -> Edit {
    let spec = json!({ "protocol": "tcp", "addresses": [address], "ports": [port], "pool": pool });
    put(Kind::VirtualServer, name, team, &spec)
}

fn teams() -> (Scope, Config) {
    let edits = [
        put(Kind::Pool, "web", "web", &json!({})),
        put(Kind::Pool, "db", "db", &json!({})),
        server("secret", "db", "0.0.0.0", 80, "db"),
        server("overlaps", "web", "127.0.0.1", 80, "web"),
        server("borrows", "web", "127.0.0.1", 81, "db"),
        server("plain", "web", "127.0.0.1", 82, "web"),
    ];
    let scope = serde_json::from_value(json!(["team=web"])).unwrap();
    (scope, Config::default().edited(&edits, 1, 1).unwrap())
}

#[test]
fn a_conflict_is_shown_only_if_every_resource_in_it_is_known_to_be_visible() {
    let (scope, config) = teams();
    let edits = [server("created", "web", "127.0.0.1", 83, "web")];
    let named = |name| Message::resource(Kind::VirtualServer, name);
    for (message, name, is_shown) in [
        (named("plain"), "plain", true),
        (named("created"), "created", true),
        (named("secret"), "secret", false),
        (Message::list([named("plain"), named("secret")]), "secret", false),
        // From a leader that is ahead of this node.
        (named("newer"), "newer", false),
        // From an older leader.
        (Message::verbatim("virtual server secret listens there"), "secret", false),
    ] {
        let error = FieldError::new("/spec/addresses", "listener_conflict", message);
        let failure =
            without_others(&scope, &config, &edits, &[], Problem::invalid(vec![error]).into());
        let response = serde_json::to_string(&failure.problem).unwrap();
        assert_eq!(response.contains(name), is_shown, "{response}");
    }
}

#[test]
fn listener_errors_are_replaced_if_they_could_name_a_hidden_resource() {
    let (scope, config) = teams();
    let filter = ErrorFilter::new(&scope, &config);
    assert!(filter.replacement("overlaps").unwrap().contains("in use"));
    assert!(filter.replacement("borrows").is_some());
    assert!(filter.replacement("deleted").is_some());
    assert_eq!(filter.replacement("plain"), None);
}

#[test]
fn a_domain_that_overlaps_another_teams_or_takes_a_whole_zone_is_refused() {
    let (scope, config) = teams();
    let name = |name: &str, team: &str, domain: &str| {
        let spec =
            json!({ "zone": "g", "domain": domain, "targets": [{ "site": "a", "pool": team }] });
        put(Kind::GlobalName, name, team, &spec)
    };
    let zone = json!({ "domain": "g.test", "addresses": ["127.0.0.1"], "name_servers": [{ "host": "ns.test" }],
        "records": [{ "domain": "*.w.g.test", "type": "cname", "value": "main.sql.g.test" }] });
    let shared = [
        put(Kind::DnsZone, "g", "db", &zone),
        put(Kind::GlobalSite, "a", "db", &json!({})),
        name("all", "db", "*.app.g.test"),
        name("one", "db", "main.sql.g.test"),
    ];
    let before = config.edited(&shared, 2, 2).unwrap();
    for (domain, is_allowed) in [
        ("login.app.g.test", false),
        ("myapp.g.test", true),
        ("a.w.g.test", false),
        ("x.a.w.g.test", false),
        ("*.a.w.g.test", false),
        ("*.sql.g.test", false),
        ("*.mysql.g.test", true),
        ("*.g.test", false),
        ("g.test", false),
    ] {
        let edits = [name("own", "web", domain)];
        let after = before.edited(&edits, 3, 3).unwrap();
        assert_eq!(domains::check(&scope, &before, &edits, &after).is_ok(), is_allowed);
        assert!(domains::check(&scope, &after, &edits, &after).is_ok(), "it exists already");
    }
    for (domains, is_allowed) in [("*.w.g.test", true), ("*.a.w.g.test", false)] {
        let team =
            put(Kind::Team, "web", "web", &json!({ "label": "team=web", "domains": [domains] }));
        let edits = [team, name("own", "web", "x.a.w.g.test")];
        let after = before.edited(&edits, 3, 3).unwrap();
        assert_eq!(domains::check(&scope, &before, &edits, &after).is_ok(), is_allowed);
    }
}

#[test]
fn a_target_cannot_follow_another_teams_site() {
    let (scope, config) = teams();
    let zone = json!({ "domain": "g.test", "addresses": ["127.0.0.1"], "name_servers": [{ "host": "ns.test" }] });
    let server = json!({ "protocol": "http", "addresses": ["127.0.0.1"], "ports": [8099], "sites_only": true });
    let target = json!({ "site": "a", "pool": "web", "virtual_server": "all", "hosted_site": "s" });
    for (owner, is_allowed) in [("web", true), ("db", false)] {
        let edits = [
            put(Kind::DnsZone, "g", "db", &zone),
            put(
                Kind::GlobalSite,
                "a",
                "db",
                &json!({ "ca_fingerprints": ["ab".repeat(32)], "hosts": ["a.test"] }),
            ),
            put(Kind::VirtualServer, "all", "db", &server),
            put(
                Kind::Site,
                "s",
                owner,
                &json!({ "domains": ["s.test"], "virtual_servers": ["all"], "pool": owner }),
            ),
            put(
                Kind::GlobalName,
                "own",
                "web",
                &json!({ "zone": "g", "domain": "s.g.test", "targets": [target] }),
            ),
        ];
        let after = config.edited(&edits, 2, 2).unwrap();
        assert_eq!(domains::check(&scope, &config, &edits, &after).is_ok(), is_allowed);
    }
}

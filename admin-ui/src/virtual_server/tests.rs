use std::collections::BTreeSet;

use ballast_model::Diagnostic;
use ballast_model::diagnostic::{Severity, Subject};
use ballast_model::explain::ExplainReport;
use ballast_model::measurements::{Mark, MarkBody, MeasuredPoint, Measurements};
use serde_json::{Value, json};

use super::answers::{ResponseStats, percent};
use super::asked::{Asked, outcome};
use super::branches::{Branch, branches};
use super::problems::about;
use super::reasons::Reasons;
use super::served::{By, FilterInput, KEPT_MAX_COUNT, Log, filter};
use crate::index::Index;

fn told(branch: &Branch) -> String {
    let rules: Vec<_> =
        branch.rules.iter().map(|it| format!("{} [{}]", it.name, it.when)).collect();
    let rest = if branch.is_rest { " rest" } else { "" };
    format!("{:?} {}{rest}: {}", branch.end, branch.pool, rules.join(", "))
}

#[test]
fn branches_keep_the_order_of_the_rules() {
    let server = json!({ "name": "shop", "spec": { "protocol": "http", "pool": "web" } });
    let policy = json!({ "name": "routing", "spec": { "rules": [
        { "name": "office", "deny_regions": ["abroad"] },
        { "name": "api", "when": { "all": [
            { "host": ["shop.example"] }, { "path": { "prefix": "/api" } }] }, "action": { "pool": "api" } },
        { "name": "old", "when": { "not": { "method": ["GET", "HEAD"] } }, "action": { "respond": { "status": 405 } } },
        { "name": "trial", "when": { "any": [
            { "cookie": { "name": "trial", "equals": "1" } }, { "query": { "name": "trial" } }] },
            "action": { "split": { "pools": [
                { "pool": "api", "percent": 90 }, { "pool": "next", "percent": 10 }] } } },
    ] } });
    let found = branches(&server, &[policy]);
    assert_eq!(
        found.iter().map(told).collect::<Vec<_>>(),
        [
            "DeniedRegion : routing/office []",
            "Pool api: routing/api [shop.example · /api…]",
            "Answer(405) : routing/old [not (GET, HEAD)]",
            "Pool api: routing/trial [(Cookie trial=1 or ?trial=…)]",
            "Pool next: routing/trial [(Cookie trial=1 or ?trial=…)]",
            "Pool web rest: ",
        ]
    );
    assert_eq!(found[4].rules[0].percent, Some(10));
}

#[test]
fn an_unreachable_pool_is_marked_as_unreachable() {
    let server = json!({ "spec": { "pool": "web" } });
    let rule = |name: &str, pool: &str| json!({ "name": name, "action": { "pool": pool } });
    let policy =
        json!({ "name": "p", "spec": { "rules": [rule("all", "new"), rule("late", "never")] } });
    let found = branches(&server, &[policy]);
    assert_eq!(
        found.iter().map(told).collect::<Vec<_>>(),
        ["Pool new: p/all []", "Pool never: p/late []", "Pool web: "]
    );
    assert!(found[1].is_unreachable);
}

#[test]
fn a_token_check_behind_a_broader_rule_is_marked_as_unreachable() {
    let when = |prefix: &str| json!({ "path": { "prefix": prefix } });
    let routes = json!({ "name": "routes", "spec": { "rules": [
        { "name": "v1", "when": when("/v1"), "action": { "pool": "api" } },
        { "name": "limit", "rate_limits": [{ "requests": 100, "interval_s": 60 }] },
    ] } });
    let auth = json!({ "name": "auth", "spec": { "rules": [
        { "name": "staff", "when": when("/v1/staff"), "require_jwt": { "provider": "login" } },
    ] } });
    let server = json!({ "spec": { "pool": "web" } });
    let found = branches(&server, &[routes.clone(), auth.clone()]);
    assert_eq!(
        found.iter().map(told).collect::<Vec<_>>(),
        [
            "Pool api: routes/v1 [/v1…]",
            "AboveRate { requests: 100, interval_s: 60 } : routes/limit []",
            "NoToken : auth/staff [/v1/staff…]",
            "Pool web rest: ",
        ]
    );
    assert_eq!(found[2].rules[0].covered_by.as_deref(), Some("routes/v1"));
    assert!(branches(&server, &[auth, routes]).iter().all(|it| !it.is_unreachable));
}

#[test]
fn only_the_first_of_thousands_of_rules_are_listed() {
    let rule = |i: usize| json!({ "name": i.to_string(), "when": {}, "action": { "pool": "web" } });
    let policy = json!({ "spec": { "rules": (0..5_000).map(rule).collect::<Vec<_>>() } });
    let found = branches(&json!({ "spec": { "pool": "web" } }), &[policy]);
    assert_eq!(found.len(), 1);
    assert_eq!((found[0].rules.len(), found[0].more_count, found[0].is_rest), (3, 4_997, true));
}

#[test]
fn problems_of_dependencies_are_included() {
    let uses = |kind: &str, name: &str, uses: &[(&str, &str)]| {
        let uses: Vec<_> = uses.iter().map(|(k, n)| json!({ "kind": k, "name": n })).collect();
        json!({ "kind": kind, "name": name, "revision": 1, "updated_at_ms": 0, "uses": uses })
    };
    let index = Index::new(
        serde_json::from_value(json!({ "index": 1, "items": [
            uses("virtual-server", "shop", &[("pool", "web"), ("policy", "routing")]),
            uses("policy", "routing", &[("pool", "api")]),
            uses("pool", "api", &[("monitor", "http")]),
        ] }))
        .unwrap(),
    );
    let problem = |kind: &str, name: &str, severity: Severity, servers: Option<&str>| {
        let mut problem = Diagnostic::text_only(name);
        problem.resource =
            Some(Subject { kind: kind.to_owned(), name: name.to_owned(), ..Subject::default() });
        problem.severity = severity;
        problem.parameters.extend(servers.map(|it| ("virtual_servers".to_owned(), json!([it]))));
        problem
    };
    let all = vec![
        problem("pool", "api", Severity::Warning, None),
        problem("pool", "elsewhere", Severity::Critical, None),
        problem("pool", "api", Severity::Critical, Some("another")),
        problem("pool", "web", Severity::Critical, Some("shop")),
    ];
    let found = about(&index, "shop", all);
    let found: Vec<_> = found.iter().map(|it| (it.message.as_str(), it.severity)).collect();
    assert_eq!(found, [("web", Severity::Critical), ("api", Severity::Warning)]);
}

fn point(at_ms: u64, good: u64, bad: u64) -> MeasuredPoint {
    let responses = [("2xx".to_owned(), good), ("5xx".to_owned(), bad)];
    MeasuredPoint {
        at_ms,
        requests: good + bad,
        failed: bad,
        responses: responses.into_iter().filter(|(_, count)| *count > 0).collect(),
        failures: [("no_member".to_owned(), bad)].into_iter().filter(|it| it.1 > 0).collect(),
        ..MeasuredPoint::default()
    }
}

#[test]
fn events_shortly_before_errors_began_are_possible_causes() {
    let mark = |at_ms, index| {
        let body = MarkBody::Config { index, actor: "ada".to_owned(), note: None, changed: vec![] };
        Mark { at_ms, diagnostic: None, body }
    };
    let mut measured = Measurements {
        step_ms: 10_000,
        points: vec![
            point(100_000, 9, 0),
            point(110_000, 0, 0),
            point(120_000, 1, 8),
            point(130_000, 0, 9),
        ],
        marks: vec![mark(20_000, 1), mark(119_000, 2), mark(135_000, 3)],
        ..Measurements::default()
    };
    let answers = ResponseStats::new(&measured);
    assert_eq!((answers.requests, answers.failed, answers.of_class("5xx")), (27, 17, 17));
    assert_eq!(answers.reasons, [("no_member".to_owned(), 17)]);
    assert_eq!(answers.failing_since_ms, Some(120_000));
    assert_eq!(answers.causes, [mark(119_000, 2)]);

    measured.points.push(point(140_000, 50, 1));
    assert_eq!(ResponseStats::new(&measured).failing_since_ms, None, "it is well again");
    let mut denied = point(150_000, 9, 0);
    (denied.failed, denied.failures) = (9, [("auth_required".to_owned(), 9)].into());
    measured.points.push(denied);
    assert_eq!(ResponseStats::new(&measured).failing_since_ms, None, "a 401 is no outage");
    measured.points = vec![point(100_000, 0, 9)];
    assert_eq!(ResponseStats::new(&measured).failing_since_ms, None, "it never was well");
}

#[test]
fn percentages_are_never_rounded_to_0_or_100() {
    for (part, whole, expected) in [
        (0, 0, "0 %"),
        (0, 7, "0 %"),
        (1, 100_000, "< 0.1 %"),
        (1, 80, "1.2 %"),
        (1, 3, "33 %"),
        (99_999, 100_000, "99 %"),
        (7, 7, "100 %"),
    ] {
        assert_eq!(percent(part, whole), expected, "{part} of {whole}");
    }
}

#[test]
fn test_requests_accept_urls_and_repeated_headers() {
    let asked = Asked {
        address: " https://shop.example:8443/a b?q=ä#top ".to_owned(),
        headers: "X-User: ada\n\nAccept: text/html\naccept: */*\nCookie: a=1\nCookie: b=2"
            .to_owned(),
        source: "192.0.2.7".to_owned(),
        ..Asked::default()
    };
    let request = asked.request("shop").unwrap();
    assert_eq!(
        (request.host.as_str(), request.path.as_str()),
        ("shop.example:8443", "/a%20b?q=%C3%A4")
    );
    assert_eq!(request.headers["Accept"], "text/html, */*");
    assert_eq!(request.headers["Cookie"], "a=1; b=2");
    assert_eq!(
        (request.method.as_str(), request.source.to_string().as_str()),
        ("GET", "192.0.2.7")
    );

    for (address, host, path) in [
        ("", "", "/"),
        ("/cart", "", "/cart"),
        ("a.example", "a.example", "/"),
        ("a?b", "a", "/?b"),
        ("/in?to=http://b/", "", "/in?to=http://b/"),
    ] {
        let asked = Asked { address: address.to_owned(), ..Asked::default() };
        let request = asked.request("shop").unwrap();
        assert_eq!((request.host.as_str(), request.path.as_str()), (host, path), "{address}");
    }
    let wrong =
        Asked { headers: "nonsense".to_owned(), source: "here".to_owned(), ..Asked::default() };
    let faults = wrong.request("shop").unwrap_err();
    assert!(faults.headers.unwrap().contains("nonsense") && faults.source.is_some());
}

#[test]
fn request_outcome_is_described_in_a_sentence() {
    let report = |fields: Value| {
        let mut all = serde_json::to_value(ExplainReport::default()).unwrap();
        all.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        outcome(&serde_json::from_value(all).unwrap())
    };
    assert_eq!(
        report(json!({ "status": 503, "reason": "no_member" })),
        "The request would fail with status 503"
    );
    assert_eq!(report(json!({ "status": 301 })), "A rule would respond with 301");
    assert_eq!(
        report(json!({ "pool": "web", "member": "web-1" })),
        "Would be sent to member web-1 of pool web"
    );
}

fn log(records: impl IntoIterator<Item = Value>) -> Log {
    let mut log = Log::default();
    for record in records {
        log.push(record.as_object().unwrap().clone());
    }
    log
}

#[test]
fn common_attributes_of_failures_are_reported() {
    let failed = |i: usize| json!({ "uri": format!("/{i}?q"), "status": 502, "member": "web-2", "client": "[::ffff:192.0.2.9]:5" });
    let well = |_| json!({ "uri": "/", "status": 200, "member": "web-1", "client": "192.0.2.1:5" });
    let log = log((0..6).map(failed).chain((0..20).map(well)));
    let (failed_count, common) =
        log.in_common(&FilterInput::from([(By::Status, "502".to_owned())]));
    assert_eq!(failed_count, 6);
    assert_eq!(
        common,
        [(By::Member, "web-2".to_owned(), 6), (By::Client, "192.0.2.9".to_owned(), 6)]
    );
}

#[test]
fn the_last_requests_are_kept_and_the_rest_is_counted() {
    let mut shown = log([json!({ "uri": "/first" })]);
    let mut newer =
        log((0..KEPT_MAX_COUNT + 5).map(|i| json!({ "uri": format!("/{i}"), "node": "lb1" })));
    newer.left_out_count = 7;
    newer.silent.insert("lb2".to_owned(), "no answer".to_owned());
    shown.append(&mut newer);
    assert_eq!(
        (shown.served.len(), shown.left_out_count, newer.served.len()),
        (KEPT_MAX_COUNT, 7, 0)
    );
    assert_eq!(shown.served[0].text("uri"), format!("/{}", KEPT_MAX_COUNT + 4));
    assert!(shown.silent.contains_key("lb2"));
    let facts = shown.served[0].facts();
    assert_eq!(facts, [("Node".to_owned(), "lb1".to_owned())]);
}

#[test]
fn invalid_filter_fields_are_reported() {
    let typed = |pairs: &[(By, &str)]| -> FilterInput {
        pairs.iter().map(|(by, text)| (*by, (*text).to_owned())).collect()
    };
    let good = typed(&[
        (By::Status, " 5xx "),
        (By::Client, "192.0.2.7"),
        (By::Member, ""),
        (By::Duration, "20"),
    ]);
    let wanted = filter("shop", &good).unwrap();
    assert_eq!(
        (wanted.virtual_server.as_deref(), wanted.member, wanted.min_duration_ms),
        (Some("shop"), None, 20)
    );
    assert!(wanted.status.unwrap().contains(503));
    let bad = typed(&[
        (By::Status, "bad"),
        (By::Client, "1.2.3.4/8"),
        (By::Duration, "-1"),
        (By::Path, "/"),
    ]);
    let faults = filter("shop", &bad).unwrap_err();
    assert_eq!(faults.keys().collect::<Vec<_>>(), [&By::Status, &By::Client, &By::Duration]);
}

/// A new reason is displayed as its bare code by default. This test ensures that it gets proper texts.
#[test]
fn every_reason_has_its_texts() {
    let texts = include_str!("../../assets/reasons.txt");
    let manual = include_str!("../../../docs/reasons.md");
    let rows = manual.lines().filter_map(|line| line.strip_prefix("| `")?.split('`').next());
    let lines = texts.lines().filter(|line| !line.starts_with('#') && !line.is_empty());
    let told = lines.map(|line| {
        assert_eq!(line.split('|').filter(|part| !part.trim().is_empty()).count(), 3, "{line}");
        line.split('|').next().unwrap().trim()
    });
    let codes: BTreeSet<_> = rows.collect();
    assert_eq!(told.collect::<BTreeSet<_>>(), codes);
    let reasons = Reasons::read(texts);
    assert_eq!(reasons.find("no_member").text.chosen(), "No pool member is available");
    assert_eq!(reasons.find("of_tomorrow").text.chosen(), "of_tomorrow");
    for (tag, catalog) in crate::i18n::tests::each_catalog() {
        let complete = catalog.entries("reasons").filter(|it| it.1.split(" | ").count() == 2);
        assert_eq!(complete.map(|it| it.0).collect::<BTreeSet<_>>(), codes, "{tag}");
    }
}

#[test]
fn static_files_lead_to_a_pool_only_with_that_fallback() {
    let filters =
        |fallback: &str| json!({ "static_files": { "root": "/srv", "fallback": fallback } });
    let spec = json!({ "protocol": "http", "pool": "web", "http": { "filters": filters("pool") } });
    let policy = json!({ "name": "p", "spec": { "rules": [{
        "name": "media", "when": { "path": { "prefix": "/m" } },
        "filters": filters("not_found"), "action": { "pool": "web" },
    }] } });
    let found = branches(&json!({ "name": "shop", "spec": spec }), &[policy]);
    assert_eq!(
        found.iter().map(told).collect::<Vec<_>>(),
        ["Files : p/media [/m…]", "ExistingFiles  rest: ", "Pool web rest: "]
    );
}

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ballast_model::security::{WafEvent, WafMatch, WafOutcome, WafProposal};
use ballast_model::{Protocol, VirtualServerSpec, WafExclusion};
use ballast_policy::limiter::Admission;
use ballast_telemetry::FailureReason;
use serde_json::json;

use crate::store::Server;
use crate::{Bans, Guard, Refusal, lock, propose};

const NOW_MS: u64 = 1_800_000_000_000;

/// A guard that bans at the first rate limit hit.
fn guard(bans: &Arc<Bans>) -> (Guard, Arc<Server>) {
    let server = Arc::new(Server { uid: "u".into(), bans: bans.of("u"), ..Server::default() });
    let mut spec = VirtualServerSpec::new(Protocol::Http, "0.0.0.0:80".parse().unwrap(), "web");
    spec.security = serde_json::from_value(json!({"auto_ban": {"rate_limit_hits": 1}})).unwrap();
    let limiter: ballast_policy::ClusterLimiter =
        Arc::new(|_, _| Admission::Refused { retry_after_ns: 1 });
    (Guard::new(Arc::clone(&server), &spec, Some(&limiter), bans), server)
}

fn request(client: IpAddr, path: &str) -> Refusal<'_> {
    Refusal { client, target: path.as_bytes(), fingerprint: "", now_ms: NOW_MS }
}

/// Each match is a client, a path, a target and a rule.
fn proposals(matches: &[(u8, &str, &str, u32)], existing: &[WafExclusion]) -> Vec<WafProposal> {
    let (guard, server) = guard(&Arc::default());
    for &(client, path, target, rule_id) in matches {
        let matches = vec![WafMatch { rule_id, target: target.into(), ..WafMatch::default() }];
        let outcome = if path == "/blocked" { WafOutcome::Blocked } else { WafOutcome::Detected };
        let event = WafEvent { outcome, status: 200, matches, ..WafEvent::default() };
        guard.matched(event, &request([10, 0, 0, client].into(), path), false);
    }
    propose("web", lock(&server.activity().matches).groups.values().cloned().collect(), existing)
}

#[test]
fn proposals_widen_only_with_evidence_and_never_by_a_clients_choice_of_name() {
    let matches = [
        (1, "/wiki/A/edit", "ARGS:text", 1),
        (2, "/wiki/B/edit", "ARGS:text", 2),
        (2, "/wiki/C/edit", "ARGS:text", 3),
        (1, "/orders/17", "ARGS:json.array_12.note", 1),
        (1, "/a", "ARGS:/.*/", 1),
        (1, "/**", "ARGS:x", 1),
        (1, "/a/../b", "ARGS:x", 1),
    ];
    let all = proposals(&matches, &[]);
    let found: Vec<_> = all.iter().map(|it| json!([it.client_count, it.exclusion])).collect();
    let expected = [
        json!([1, {"rule_ids": [1], "target": r"ARGS:/\A\x2f\.\x2a\x2f\z/", "path": "/a"}]),
        json!([1, {"rule_ids": [1], "target": r"ARGS:/\Ajson\.array_\d+\.note\z/", "path": "/orders/*"}]),
        json!([2, {"target": "ARGS:text", "path": "/wiki/*/edit"}]),
    ];
    assert_eq!(found, expected);
    assert_eq!(
        proposals(&matches, &all.into_iter().map(|it| it.exclusion).collect::<Vec<_>>()),
        []
    );
}

#[test]
fn proposals_have_no_secrets_and_stay_narrow_for_content_types_and_single_attacks() {
    let mut matches =
        vec![(1, "/", "ARGS_NAMES:(hidden)", 1), (1, "/a", "REQUEST_HEADERS:content-type", 1)];
    matches.extend([1, 2, 3].map(|rule| (1, "/posts/12;jsessionid=secret", "ARGS:x", rule)));
    matches
        .extend(["/a", "/b/c", "/d/e/f"].map(|path| (1, path, "REQUEST_HEADERS:Content-Type", 1)));
    let all = proposals(&matches, &[]);
    let paths: Vec<_> = all.iter().filter_map(|it| it.exclusion.path.as_deref()).collect();
    assert_eq!(paths, ["/posts/*", "/a", "/b/c", "/d/e/f"]);
    assert_eq!(all[0].exclusion.rule_ids, [1, 2, 3]);
    let botnet = [1, 2, 3].map(|client| (client, "/blocked", "ARGS:x", client.into()));
    assert_eq!(proposals(&botnet, &[])[0].exclusion.rule_ids, [1, 2, 3]);
}

#[test]
fn a_scanner_cannot_displace_a_match_that_several_clients_have() {
    let targets: Vec<_> = (0..5_000).map(|it| format!("ARGS:a{it}")).collect();
    let mut matches = vec![(1, "/", "ARGS:text", 1), (2, "/", "ARGS:text", 1)];
    matches.extend(targets.iter().map(|it| (3, "/", &it[..], 1)));
    let all = proposals(&matches, &[]);
    assert!(all.len() <= 1_000 && all.iter().any(|it| it.client_count == 2));
}

#[test]
fn an_automatic_ban_covers_the_ipv6_network_and_expires() {
    let bans = Arc::default();
    let (guard, _) = guard(&bans);
    guard.refused(FailureReason::RateLimited, 429, &request("2001:db8::1".parse().unwrap(), "/"));
    bans.refresh(NOW_MS);
    let ban = |client: &str, after_s: u64| {
        guard.ban(client.parse().unwrap(), || NOW_MS + after_s * 1_000)
    };
    assert_eq!(ban("2001:db8::2", 100), Some(("rate_limit_hits", 500)));
    assert_eq!([ban("2001:db8:0:1::1", 0), ban("2001:db8::1", 600)], [None, None]);
}

#[test]
fn a_node_that_missed_an_unban_does_not_bring_the_ban_back() {
    let (dir, network) = (tempfile::tempdir().unwrap(), "10.0.0.0/24".parse().unwrap());
    let [first, restarted] = [(); 2].map(|()| Bans::default());
    first.load(dir.path().join("bans.json"), NOW_MS).unwrap();
    first.set("u", network, 600, NOW_MS).unwrap();
    let (stale, _) = first.table().changes(0, 10);
    first.set("u", network, 0, NOW_MS + 1).unwrap();
    restarted.load(dir.path().join("bans.json"), NOW_MS + 2).unwrap();
    stale.into_iter().for_each(|record| restarted.table().merge(record, NOW_MS + 2));
    restarted.refresh(NOW_MS + 2);
    assert_eq!(restarted.list(("u", "web"), |_| true, NOW_MS + 2), []);
}

#[test]
fn the_top_source_stands_out_among_many_and_is_forgotten_after_an_hour() {
    let (guard, server) = guard(&Arc::default());
    for index in 0..10_000_u32 {
        let client = if index % 10 == 0 { 1 } else { 1_000 + index };
        guard.refused(
            FailureReason::PolicyDenied,
            403,
            &request(client.to_be_bytes().into(), "/a;id=1?b"),
        );
    }
    let report =
        |now_ms| crate::merge_reports([server.activity().report("web", now_ms)].into_iter(), 100);
    let (now, later) = (report(NOW_MS), report(NOW_MS + 3_600_000));
    assert_eq!((&now.sources[0].value[..], &now.paths[0].value[..]), ("0.0.0.1", "/a"));
    assert!(now.sources.len() <= 64 && now.layers["access_rule"][59] == 10_000);
    assert!(
        later.sources.is_empty()
            && BTreeSet::from_iter(&later.layers["access_rule"]) == [&0].into()
    );
}

#[test]
fn failed_logins_count_at_every_path_that_runs_the_script() {
    for (path, is_login) in [
        ("/wp-login.php", true),
        ("/wp-login.php/x/y", true),
        ("/admin/", true),
        ("/wp-login.phpx", false),
        ("/index.php/login", true),
        ("/login/help", false),
    ] {
        let bans = Arc::<Bans>::default();
        let server = Arc::new(Server { uid: "u".into(), bans: bans.of("u"), ..Server::default() });
        let mut spec = VirtualServerSpec::new(Protocol::Http, "0.0.0.0:80".parse().unwrap(), "web");
        let auto_ban = json!({"login_failures": 1, "login_paths": ["/wp-login.php", "/admin/index.php", "/login"]});
        spec.security = serde_json::from_value(json!({"auto_ban": auto_ban})).unwrap();
        let is_counted = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&is_counted);
        let limiter: ballast_policy::ClusterLimiter = Arc::new(move |_, _| {
            seen.store(true, Ordering::Relaxed);
            Admission::Refused { retry_after_ns: 1 }
        });
        Guard::new(server, &spec, Some(&limiter), &bans)
            .posted(401, &request([192, 0, 2, 1].into(), path));
        assert_eq!(is_counted.load(Ordering::Relaxed), is_login, "{path}");
    }
}

#[test]
fn the_matches_of_a_shared_waf_are_proposed_to_the_virtual_server() {
    let bans = Arc::default();
    let ((shared, server), own) = (guard(&bans), Arc::new(Server::default()));
    let host = VirtualServerSpec::new(Protocol::Http, "0.0.0.0:80".parse().unwrap(), "web");
    let spec = ballast_model::spec::site::SiteSpec::new(Vec::new(), Vec::new());
    let site = Guard::of_site(Arc::clone(&own), &spec, (&host, &Arc::new(shared)), None, &bans);
    for (path, is_of_site) in [("/own", true), ("/shared", false)] {
        let matches = vec![WafMatch { rule_id: 1, target: "ARGS:a".into(), ..WafMatch::default() }];
        let event = WafEvent { outcome: WafOutcome::Blocked, matches, ..WafEvent::default() };
        site.matched(event, &request([10, 0, 0, 1].into(), path), is_of_site);
    }
    let paths = |server: &Server| {
        lock(&server.activity().matches).groups.keys().map(|it| it.path.clone()).collect::<Vec<_>>()
    };
    assert_eq!(
        (paths(&own), paths(&server)),
        (vec!["/own".to_owned()], vec!["/shared".to_owned()])
    );
    assert_eq!(lock(&own.activity().matches).events[0].len(), 2);
}

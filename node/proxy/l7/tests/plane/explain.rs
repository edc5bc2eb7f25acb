//! What is said of a described request is what one like it gets, whatever stands in its way.

use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::{
    AdaptiveConcurrency, AdminState, Algorithm, CircuitBreaker, Persistence, PoolSpec,
    QueueSettings,
};

use crate::harness::*;
use crate::policy::jwt::{Issuer, good, guarded};
use crate::policy::site;
use crate::queue::{arrive, get, held};

fn described(path: &str) -> ExplainRequest {
    ExplainRequest::new("site", "site", path)
}

/// Asks what a request would get, more than once, and sends it: each must say the same.
async fn foretold(site: &Site, request: ExplainRequest) -> ExplainReport {
    let told = site.explain(request.clone()).await.unwrap();
    let again = site.explain(request.clone()).await.unwrap();
    assert_eq!(outcome(&again), outcome(&told), "asking uses nothing up");
    let fields = request.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n"));
    let fields = fields.collect::<String>();
    let sent = format!("GET {} HTTP/1.1\r\nHost: site\r\n{fields}\r\n", request.path);
    let answer = site.connect().await.ask(&sent).await;
    assert_eq!(told.status.unwrap_or(200), answer.status(), "{told:?}");
    if let Some(reason) = &told.reason {
        assert!(answer.text().ends_with(&format!(": {reason}\n")), "{told:?} {}", answer.text());
        assert_eq!(told.member, None, "{told:?}");
    }
    told
}

/// Status, reason and rule.
fn outcome(told: &ExplainReport) -> (u16, &str, &str) {
    let (reason, rule) = (told.reason.as_deref(), told.rule.as_deref());
    (told.status.unwrap_or(0), reason.unwrap_or(""), rule.unwrap_or(""))
}

#[tokio::test]
async fn denied_regions() {
    let (site, _origins) = site(
        r#"[{"name": "all", "request_headers": {"set": {"X-A": "b"}}},
            {"name": "near", "when": {"path": {"prefix": "/admin"}}, "deny_regions": ["here"]}]"#,
    )
    .await;
    let told = foretold(&site, described("/admin")).await;
    assert_eq!(outcome(&told), (403, "policy_denied", "rules/near"));
    assert_eq!(
        (told.pool, told.verdict.as_str()),
        (None, "403 by rules/near: client is in region here")
    );
    assert_eq!(outcome(&foretold(&site, described("/")).await), (0, "", "rules/all"));
}

#[tokio::test]
async fn rate_limits_that_are_used_up() {
    let (site, _origins) = site(
        r#"[{"name": "few", "rate_limits": [{"key": [{"header": "X-Key"}], "requests": 2, "interval_s": 3600}]},
            {"name": "blue", "action": {"pool": "blue"}}]"#,
    )
    .await;
    let with = |key: &str| {
        let mut request = described("/");
        request.headers.insert("x-key".to_owned(), key.to_owned());
        request
    };
    for _ in 0..2 {
        assert_eq!(outcome(&foretold(&site, with("a")).await), (0, "", "rules/blue"));
    }
    let told = foretold(&site, with("a")).await;
    assert_eq!(outcome(&told), (429, "rate_limited", "rules/few"));
    assert!(
        told.verdict.starts_with("429 by rules/few: rate limit exceeded; retry after 1"),
        "{told:?}"
    );
    assert_eq!(outcome(&foretold(&site, with("b")).await), (0, "", "rules/blue"));
}

#[tokio::test]
async fn tokens() {
    let issuer = Issuer::new("k1");
    let (site, _origins) = guarded(&issuer).await;
    let with = |token: &str| {
        let mut request = described("/api");
        request.headers.insert("Authorization".to_owned(), format!("Bearer {token}"));
        request
    };
    let none = foretold(&site, described("/api")).await;
    assert_eq!(outcome(&none), (401, "jwt_rejected", "rules/r"));
    assert_eq!(none.verdict, "401 by rules/r: the bearer token is missing");
    let forged = Issuer::new("k1").token(&good());
    assert_eq!(outcome(&foretold(&site, with(&forged)).await), (401, "jwt_rejected", "rules/r"));
    let mut poor = good();
    poor["scope"] = "write".into();
    let poor = foretold(&site, with(&issuer.token(&poor))).await;
    assert_eq!(outcome(&poor), (403, "jwt_insufficient", "rules/r"));
    let good = foretold(&site, with(&issuer.token(&good()))).await;
    assert_eq!((outcome(&good), good.pool.as_deref()), ((0, "", "rules/r"), Some("origin")));
}

/// While the pool's one member has a request under way, the next gets 503 for that reason.
async fn assert_full(adjust: impl FnOnce(&mut PoolSpec), reason: &str) {
    let (origin, leave, arrivals) = held().await;
    let site = Site::start_with(&[origin.address], |_, pool| adjust(pool)).await;
    let told = site.explain(described("/")).await.unwrap();
    assert_eq!((told.status, told.member), (None, Some(origin.address.to_string())));
    let mut first = site.connect().await;
    first.send(&get("/")).await;
    arrive(&arrivals, 1).await;
    let told = foretold(&site, described("/")).await;
    assert_eq!(outcome(&told), (503, reason, ""), "{told:?}");
    assert_eq!(told.pool.as_deref(), Some("origin"));
    leave.add_permits(1);
    assert_eq!(first.message().await.unwrap().status(), 200);
}

#[tokio::test]
async fn pools_that_let_no_more_in() {
    let breaker = CircuitBreaker { request_max_count: Some(1), retry_max_count: None };
    assert_full(|pool| pool.circuit_breaker = Some(breaker), "circuit_open").await;
    let adaptive = AdaptiveConcurrency { min_limit: 1, ..AdaptiveConcurrency::default() };
    assert_full(|pool| pool.adaptive_concurrency = Some(adaptive), "concurrency_limit").await;
    let at_limit = |pool: &mut PoolSpec| {
        pool.members[0].connection_limit = Some(1);
        pool.queue = Some(QueueSettings { max_count: 0, ..QueueSettings::default() });
    };
    assert_full(at_limit, "queue_full").await;
}

#[tokio::test]
async fn members_that_have_no_room_or_serve_nobody() {
    let (origin, leave, arrivals) = held().await;
    let mut site = Site::start_with(&[origin.address], |_, pool| {
        pool.members[0].connection_limit = Some(1);
    })
    .await;
    let mut first = site.connect().await;
    first.send(&get("/")).await;
    arrive(&arrivals, 1).await;
    let told = site.explain(described("/")).await.unwrap();
    assert_eq!((told.status, told.member), (None, None));
    assert!(told.why.ends_with("the request would be queued"), "{}", told.why);
    leave.add_permits(1);
    assert_eq!(first.message().await.unwrap().status(), 200);
    site.pool.members[0].admin_state = AdminState::Disabled;
    site.apply().await;
    assert_eq!(outcome(&foretold(&site, described("/")).await), (503, "no_member", ""));
}

#[tokio::test]
async fn answers_of_rules_and_paths_that_are_refused() {
    let (site, _origins) = site(
        r#"[{"name": "gone", "when": {"path": {"exact": "/gone"}}, "action": {"respond": {"status": 410}}},
            {"name": "old", "when": {"path": {"exact": "/old"}}, "action": {"redirect": {"host": "new"}}}]"#,
    )
    .await;
    for (path, status, rule) in [("/gone", 410, "rules/gone"), ("/old", 302, "rules/old")] {
        let told = foretold(&site, described(path)).await;
        assert_eq!((told.status, told.reason.as_deref()), (Some(status), None));
        assert_eq!(told.rule.as_deref(), Some(rule));
    }
    assert_eq!(outcome(&foretold(&site, described("/a%2Fb")).await), (400, "ambiguous_path", ""));
}

#[tokio::test]
async fn the_host_is_a_field_of_the_header_too() {
    let (mut site, _origins) = site(
        r#"[{"name": "port", "when": {"header": {"name": "Host", "regex": ":8443$"}}, "action": {"respond": {"status": 410}}},
            {"name": "host", "when": {"header": {"name": "Host", "equals": "site"}}, "action": {"pool": "blue"}}]"#,
    )
    .await;
    assert_eq!(foretold(&site, described("/")).await.pool.as_deref(), Some("blue"));
    let asked = ExplainRequest::new("site", "a.test:8443", "/");
    assert_eq!(site.explain(asked).await.unwrap().status, Some(410));
    site.server.policies.clear();
    site.server.persistence = Persistence::Header { name: "Host".to_owned(), idle_timeout_s: 60 };
    site.apply().await;
    assert_eq!(site.connect().await.get("/").await.status(), 200);
    let told = site.explain(described("/")).await.unwrap();
    assert_eq!(told.why, "selected by persistence on header Host");
    let key = told.why_key.as_deref().unwrap();
    assert_eq!(key.id, "explain.by_header");
    assert_eq!(key.parameters["name"], "Host");
}

#[tokio::test]
async fn a_member_that_is_one_of_several_is_told_as_such() {
    let origins = [Origin::echo().await, Origin::echo().await, Origin::echo().await];
    let mut site = Site::start(&origins.each_ref().map(|origin| origin.address)).await;
    site.pool.members[2].admin_state = AdminState::Disabled;
    for (algorithm, why) in [
        (Algorithm::RoundRobin, "selected by round_robin from 2 eligible members"),
        (Algorithm::LeastConnections, "selected by least_connections from 2 eligible members"),
        (Algorithm::P2c, "selected by p2c from 2 eligible members"),
        (Algorithm::SourceHash, "selected by source_hash"),
        (Algorithm::ConsistentHash, "selected by consistent_hash"),
    ] {
        site.pool.algorithm = algorithm;
        site.apply().await;
        assert_eq!(foretold(&site, described("/")).await.why, why);
    }
}

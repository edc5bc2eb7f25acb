//! For any configuration and request, `explain` predicts the outcome of the real request.

use std::cell::RefCell;
use std::fmt::Write;

use ballast_l7::HttpHandlers;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::spec::policy::RegionSpec;
use ballast_model::tail::{RATE_MAX_PER_S, TailFilter};
use ballast_model::{
    AdminState, Algorithm, AnyDraft, Draft, Edit, ForceHttps, ForwardedFor, HashKey, MemberSpec,
    Persistence, PoolSpec, Protocol, VirtualServerSpec,
};
use ballast_telemetry::{AccessLog, Tail};
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::test_runner::{TestCaseResult, TestRunner};
use serde_json::Value;

use crate::harness::*;
use crate::policy::jwt::{Issuer, declare_provider, good};
use crate::policy::{declare, declare_pool, named};

/// `INTERVAL` differs in each case, so that a case does not inherit an exhausted rate limit.
const RULES: &[&str] = &[
    r#"{"name": "few", "when": {"path": {"prefix": "/few"}},
        "rate_limits": [{"key": [{"header": "X-Key"}], "requests": 2, "interval_s": INTERVAL}]}"#,
    r#"{"name": "far", "deny_regions": ["moon"]}"#,
    r#"{"name": "near", "when": {"path": {"prefix": "/near"}}, "deny_regions": ["here"]}"#,
    r#"{"name": "token", "when": {"path": {"prefix": "/api"}}, "require_jwt": {"provider": "login"}}"#,
    r#"{"name": "gone", "when": {"path": {"exact": "/gone"}}, "action": {"respond": {"status": 410}}}"#,
    r#"{"name": "old", "when": {"path": {"prefix": "/old"}}, "action": {"redirect": {"host": "new"}}}"#,
    r#"{"name": "known", "when": {"header": {"name": "X-Client-Verify"}}, "action": {"pool": "blue"}}"#,
    r#"{"name": "blue", "when": {"header": {"name": "X-Key", "equals": "b"}}, "action": {"pool": "blue"}}"#,
    r#"{"name": "post", "when": {"method": ["POST"]},
        "persistence": {"type": "header", "name": "X-Key"}}"#,
    r#"{"name": "host", "when": {"host": ["a.test"]}, "action": {"split": {"stable_by": {"header": "X-Key"},
        "pools": [{"pool": "origin", "percent": 50}, {"pool": "blue", "percent": 50}]}}}"#,
];
const METHODS: &[&str] =
    &["GET", "GET", "GET", "POST", "get", "OPTIONS", "TRACE", "CONNECT", "G T"];
const HOSTS: &[&str] = &["site", "site", "A.test:8080", "", "a b"];
const PATHS: &[&str] = &[
    "/",
    "/few",
    "/near",
    "/api?x=1",
    "/gone",
    "/old/x?y=1",
    "//near",
    "/x/../near",
    "/a%2Fb",
    "/\u{fc}",
    "/a b",
    "*",
    "http://site/gone",
];
const FIELDS: &[(&str, &str)] = &[
    ("X-Key", "a"),
    ("x-key", "b"),
    ("Authorization", "GOOD"),
    ("Content-Type", "text/plain"),
    ("content-type", "application/grpc"),
    ("Expect", "more"),
    ("Max-Forwards", "0"),
    ("X-Client-Verify", "SUCCESS"),
    ("X-Forwarded-For", "192.0.2.7"),
    ("X-Forwarded-Proto", "https"),
];

/// A generated configuration.
#[derive(Clone, Debug)]
struct TestConfig {
    rules: Vec<&'static str>,
    forces_https: bool,
    trusts_proxy: bool,
    forwarded_for: ForwardedFor,
    allows_ambiguous_paths: bool,
    escapes_non_ascii: bool,
    persistence: Persistence,
    algorithm: Algorithm,
    /// How many of the pool's three members are disabled.
    disabled_count: usize,
}

/// A generated request.
#[derive(Clone, Debug)]
struct TestRequest {
    method: &'static str,
    host: &'static str,
    path: &'static str,
    fields: Vec<(&'static str, &'static str)>,
    /// Whether it carries the cookies that were set so far.
    has_cookies: bool,
    /// The last octet of the client's address.
    source: u8,
}

fn declared() -> impl Strategy<Value = TestConfig> {
    let rules = subsequence(RULES.to_vec(), 0..=RULES.len()).prop_shuffle();
    let persistence = select(vec![
        Persistence::None,
        Persistence::Cookie { name: "BALLAST".to_owned(), ttl_s: 0 },
        Persistence::Header { name: "X-Key".to_owned(), idle_timeout_s: 60 },
        Persistence::Source { ipv4_prefix_bits: 32, ipv6_prefix_bits: 64, idle_timeout_s: 60 },
    ]);
    let algorithm =
        select(vec![Algorithm::RoundRobin, Algorithm::SourceHash, Algorithm::ConsistentHash]);
    let forwarded_for =
        select(vec![ForwardedFor::Append, ForwardedFor::Replace, ForwardedFor::Off]);
    let switches = (prop::bool::weighted(0.2), any::<[bool; 3]>());
    (rules, persistence, algorithm, forwarded_for, switches, 0..=3_usize).prop_map(
        |(rules, persistence, algorithm, forwarded_for, switches, disabled_count)| {
            let (forces_https, [trusts_proxy, allows_ambiguous_paths, escapes_non_ascii]) =
                switches;
            TestConfig {
                rules,
                forces_https,
                trusts_proxy,
                forwarded_for,
                allows_ambiguous_paths,
                escapes_non_ascii,
                persistence,
                algorithm,
                disabled_count,
            }
        },
    )
}

fn asked() -> impl Strategy<Value = TestRequest> {
    let fields = subsequence(FIELDS.to_vec(), 0..=4);
    let text = |of: &'static [&'static str]| select(of);
    (text(METHODS), text(HOSTS), text(PATHS), fields, any::<bool>(), 2..=3_u8).prop_map(
        |(method, host, path, fields, has_cookies, source)| TestRequest {
            method,
            host,
            path,
            fields,
            has_cookies,
            source,
        },
    )
}

/// The data plane that all cases share.
struct World {
    site: Site,
    tail: Tail,
    issuer: Issuer,
    case_count: u32,
    /// The name and latest value of each cookie.
    cookies: Vec<(String, String)>,
    _origins: Vec<Origin>,
}

impl World {
    async fn start() -> Self {
        let origins =
            vec![named("one").await, named("two").await, named("three").await, named("blue").await];
        let members = origins[..3].iter().map(|origin| MemberSpec::new(origin.address)).collect();
        let pool = PoolSpec { members, ..PoolSpec::default() };
        let address = vacant();
        let server = VirtualServerSpec::new(Protocol::Http, address, "origin");
        let tail = Tail::default();
        let http = HttpHandlers::new(AccessLog::off()).with_tail(tail.clone());
        let mut site = Site::with_handlers(address, server, pool, http);
        declare_pool(&mut site, "blue", &origins[3]);
        let issuer = Issuer::new("k1");
        declare_provider(&mut site, &[&issuer]);
        for (name, network) in [("here", "127.0.0.0/8"), ("moon", "192.0.2.0/24")] {
            let region = RegionSpec::new(vec![network.parse().unwrap()]);
            site.edit(&[Edit::put(AnyDraft::Region(Draft::new(name, region)), name)]);
        }
        // Rules can only reference pools that exist.
        site.apply().await;
        Self { site, tail, issuer, case_count: 0, cookies: Vec::new(), _origins: origins }
    }

    async fn declare(&mut self, declared: &TestConfig) {
        self.case_count += 1;
        let interval_s = 3_600 + self.case_count % 80_000;
        let rules = format!("[{}]", declared.rules.join(","));
        declare(&mut self.site, &rules.replace("INTERVAL", &interval_s.to_string()));
        let server = &mut self.site.server;
        server.policies = vec!["rules".to_owned()];
        server.persistence = declared.persistence.clone();
        server.http.force_https = declared.forces_https.then(ForceHttps::default);
        server.http.forwarded_for = declared.forwarded_for;
        server.http.allow_ambiguous_paths = declared.allows_ambiguous_paths;
        server.http.escape_non_ascii = declared.escapes_non_ascii;
        let proxy = declared.trusts_proxy.then(|| "127.0.0.3/32".parse().unwrap());
        server.http.trusted_proxies = proxy.into_iter().collect();
        let pool = &mut self.site.pool;
        pool.algorithm = declared.algorithm;
        pool.consistent_hash = (declared.algorithm == Algorithm::ConsistentHash).then(|| {
            let key = HashKey::Header { name: "X-Key".to_owned() };
            ballast_model::ConsistentHash { key, table_size: 251, ..Default::default() }
        });
        for (index, member) in pool.members.iter_mut().enumerate() {
            let is_disabled = index < declared.disabled_count;
            member.admin_state =
                if is_disabled { AdminState::Disabled } else { AdminState::Enabled };
        }
        self.site.apply().await;
    }

    fn describe(&self, asked: &TestRequest) -> ExplainRequest {
        let mut request = ExplainRequest::new("site", asked.host, asked.path);
        request.method = asked.method.to_owned();
        request.source = [127, 0, 0, asked.source].into();
        let token = || format!("Bearer {}", self.issuer.token(&good()));
        let fields = asked.fields.iter().map(|(name, value)| {
            let value = if *value == "GOOD" { token() } else { (*value).to_owned() };
            ((*name).to_owned(), value)
        });
        request.headers.extend(fields);
        request.headers.insert("Connection".to_owned(), "close".to_owned());
        if asked.has_cookies {
            request.cookies.extend(self.cookies.iter().cloned());
        }
        request
    }

    /// Sends a request, and returns its record from the live tail.
    async fn send(&mut self, request: &ExplainRequest, source: u8) -> Value {
        let filter = TailFilter { rate_max_per_s: RATE_MAX_PER_S, ..TailFilter::default() };
        let mut reader = self.tail.watch(filter).unwrap();
        let mut io = self.site.connect_as(source).await;
        io.send(written(request)).await;
        let answer = String::from_utf8_lossy(&io.rest().await).into_owned();
        let given = answer.lines().filter_map(|line| line.strip_prefix("Set-Cookie: "));
        for cookie in given.filter_map(|cookie| cookie.split(';').next()?.split_once('=')) {
            self.cookies.retain(|(name, _)| name != cookie.0);
            self.cookies.push((cookie.0.to_owned(), cookie.1.to_owned()));
        }
        serde_json::from_str(&soon(reader.next()).await.unwrap()).unwrap()
    }

    async fn check(&mut self, declared: &TestConfig, requests: &[TestRequest]) -> TestCaseResult {
        self.declare(declared).await;
        for asked in requests {
            let request = self.describe(asked);
            let told = self.site.explain(request.clone()).await.unwrap();
            let record = self.send(&request, asked.source).await;
            compare(&told, &record)?;
        }
        Ok(())
    }
}

/// The request as a client sends it.
fn written(request: &ExplainRequest) -> String {
    let ExplainRequest { method, host, path, headers, cookies, .. } = request;
    let version = if host.is_empty() { "1.0" } else { "1.1" };
    let mut text = format!("{method} {path} HTTP/{version}\r\n");
    if !host.is_empty() {
        write!(text, "Host: {host}\r\n").unwrap();
    }
    for (name, value) in headers {
        write!(text, "{name}: {value}\r\n").unwrap();
    }
    let cookies: Vec<_> = cookies.iter().map(|(name, value)| format!("{name}={value}")).collect();
    if !cookies.is_empty() {
        write!(text, "Cookie: {}\r\n", cookies.join("; ")).unwrap();
    }
    text + "\r\n"
}

fn compare(told: &ExplainReport, record: &Value) -> TestCaseResult {
    let noted = |name: &str| record[name].as_str();
    // Members respond with 200.
    let status = told.status.unwrap_or(200);
    prop_assert_eq!(record["status"].as_u64(), Some(status.into()), "{:?} {}", told, record);
    prop_assert_eq!(noted("reason"), told.reason.as_deref(), "{:?} {}", told, record);
    prop_assert_eq!(noted("rule"), told.rule.as_deref(), "{:?} {}", told, record);
    if told.status.is_none() {
        prop_assert_eq!(noted("pool"), told.pool.as_deref(), "{:?} {}", told, record);
        let is_determined = !told.why.contains("eligible members");
        if is_determined {
            prop_assert_eq!(noted("member"), told.member.as_deref(), "{:?} {}", told, record);
        }
    }
    Ok(())
}

#[test]
fn explain_predicts_the_outcome_of_real_requests() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let world = RefCell::new(runtime.block_on(World::start()));
    let config = ProptestConfig { failure_persistence: None, ..ProptestConfig::default() };
    let cases = (declared(), prop::collection::vec(asked(), 1..12));
    let run = TestRunner::new(config).run(&cases, |(declared, requests)| {
        runtime.block_on(world.borrow_mut().check(&declared, &requests))
    });
    run.unwrap_or_else(|error| panic!("{error}"));
}

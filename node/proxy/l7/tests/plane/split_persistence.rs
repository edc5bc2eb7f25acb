//! Persistence across the pools of a virtual server, and the options of the persistence cookie.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};

use ballast_model::explain::ExplainRequest;
use ballast_model::{AdminState, AnyDraft, Draft, Edit, MemberSpec, PoolSpec};
use serde_json::{Value, json};

use crate::harness::*;
use crate::policy::declare;

/// A member that responds with its name, and starts a session at `/login`.
async fn application(name: &'static str) -> Origin {
    let count = AtomicU32::new(0);
    Origin::answering(move |request| {
        let id = count.fetch_add(1, Ordering::Relaxed);
        let cookie = match request.head.starts_with("GET /login") {
            true => format!("Set-Cookie: JSESSIONID={name}-{id}\r\n"),
            false => String::new(),
        };
        format!("HTTP/1.1 200 OK\r\n{cookie}Content-Length: {}\r\n\r\n{name}", name.len())
    })
    .await
}

/// A client with its own address, user name and cookies.
struct Browser {
    number: u8,
    cookies: Vec<(String, String)>,
}

impl Browser {
    fn new(number: u8) -> Self {
        Self { number, cookies: Vec::new() }
    }

    fn cookie_header(&self) -> String {
        let pairs = self.cookies.iter().map(|(name, value)| format!("{name}={value}"));
        pairs.collect::<Vec<_>>().join("; ")
    }

    /// Returns the name of the member that responded.
    async fn get(&mut self, site: &Site, path: &str) -> String {
        let (user, cookies) = (self.number, self.cookie_header());
        let request = format!(
            "GET {path} HTTP/1.1\r\nHost: a\r\nX-User: {user}\r\nCookie: {cookies}\r\n\r\n"
        );
        let response = site.connect_as(self.number).await.ask(&request).await;
        assert_eq!(response.status(), 200, "{}", response.text());
        for line in response.head.lines().filter_map(|line| line.strip_prefix("Set-Cookie: ")) {
            let (name, value) = line.split(';').next().unwrap().split_once('=').unwrap();
            match self.cookies.iter_mut().find(|(known, _)| known == name) {
                Some((_, old)) => value.clone_into(old),
                None => self.cookies.push((name.to_owned(), value.to_owned())),
            }
        }
        response.text()
    }

    /// The pool that `explain` predicts.
    async fn explained_pool(&self, site: &Site) -> String {
        let mut request = ExplainRequest::new("site", "a", "/");
        request.source = [127, 0, 0, self.number].into();
        request.headers.insert("X-User".to_owned(), self.number.to_string());
        request.headers.insert("Cookie".to_owned(), self.cookie_header());
        let report = site.explain(request).await.unwrap();
        assert!(report.verdict.contains("persistence"), "{report:?}");
        report.pool.unwrap()
    }
}

fn every_persistence() -> [Value; 5] {
    [
        json!({"type": "cookie"}),
        json!({"type": "source"}),
        json!({"type": "header", "name": "X-User"}),
        json!({"type": "application_cookie", "name": "JSESSIONID"}),
        json!({"type": "variable", "name": "user"}),
    ]
}

fn put_pool(site: &mut Site, name: &str, origins: &[&Origin], admin_state: AdminState) {
    let member = |origin: &&Origin| MemberSpec { admin_state, ..MemberSpec::new(origin.address) };
    let spec = PoolSpec { members: origins.iter().map(member).collect(), ..PoolSpec::default() };
    site.edit(&[Edit::put(AnyDraft::Pool(Draft::new(name, spec)), format!("uid-{name}"))]);
}

/// Sends `/api` to the pool `origin`, and handles the rest with `action`.
async fn route(site: &mut Site, action: Value) {
    let rules = json!([
        {"name": "user", "variables": [{"name": "user", "value": "${header.X-User}"}]},
        {"name": "api", "when": {"path": {"prefix": "/api"}}, "action": {"pool": "origin"}},
        {"name": "rest", "action": action},
    ]);
    declare(site, &rules.to_string());
    site.server.policies = vec!["rules".to_owned()];
    site.apply().await;
}

async fn split(site: &mut Site, next_percent: u8) {
    let pools = json!([{"pool": "origin", "percent": 100 - next_percent}, {"pool": "next", "percent": next_percent}]);
    route(site, json!({"split": {"pools": pools}})).await;
}

async fn site_with(persistence: &Value, origins: [&Origin; 2], next: [&Origin; 2]) -> Site {
    let mut site = Site::start(&origins.map(|origin| origin.address)).await;
    site.server.persistence = serde_json::from_value(persistence.clone()).unwrap();
    put_pool(&mut site, "next", &next, AdminState::Enabled);
    site
}

async fn applications() -> [Origin; 4] {
    let origin = [application("origin-1").await, application("origin-2").await];
    let [one, two] = origin;
    [one, two, application("next-1").await, application("next-2").await]
}

#[tokio::test]
async fn a_split_divides_only_new_clients() {
    let [a, b, c, d] = &applications().await;
    for persistence in every_persistence() {
        let mut site = site_with(&persistence, [a, b], [c, d]).await;
        split(&mut site, 50).await;
        let mut clients = Vec::new();
        for mut browser in (1..=30).map(Browser::new) {
            let member = browser.get(&site, "/login").await;
            // This gives every client a member in `origin` too.
            browser.get(&site, "/api").await;
            clients.push((browser, member));
        }
        let pools: BTreeSet<_> =
            clients.iter().map(|(_, member)| member.starts_with("next")).collect();
        assert_eq!(pools.len(), 2, "{persistence}");
        for next_percent in [50, 1, 99] {
            split(&mut site, next_percent).await;
            for (browser, member) in &mut clients {
                assert!(member.starts_with(&browser.explained_pool(&site).await), "{persistence}");
                assert_eq!(&browser.get(&site, "/").await, member, "{persistence} {next_percent}");
            }
        }
    }
}

#[tokio::test]
async fn a_client_leaves_a_pool_without_a_share_or_members_and_does_not_return() {
    let [a, b, c, d] = &applications().await;
    for persistence in every_persistence() {
        let mut site = site_with(&persistence, [a, b], [c, d]).await;
        split(&mut site, 100).await;
        let (mut rolled_back, mut stranded) = (Browser::new(1), Browser::new(2));
        for browser in [&mut rolled_back, &mut stranded] {
            assert!(browser.get(&site, "/login").await.starts_with("next"));
        }
        split(&mut site, 0).await;
        let member = rolled_back.get(&site, "/").await;
        assert!(member.starts_with("origin"), "{persistence}");
        split(&mut site, 99).await;
        assert_eq!(rolled_back.get(&site, "/").await, member, "{persistence}");
        put_pool(&mut site, "next", &[c, d], AdminState::ForcedOffline);
        site.wait_applied().await;
        assert!(stranded.get(&site, "/").await.starts_with("origin"), "{persistence}");
    }
}

#[tokio::test]
async fn cookies_survive_when_the_canary_becomes_the_default_pool() {
    let [a, b, c, d] = &applications().await;
    let mut site = site_with(&json!({"type": "cookie"}), [a, b], [c, d]).await;
    split(&mut site, 100).await;
    let mut browser = Browser::new(1);
    let member = browser.get(&site, "/").await;
    (site.server.pool, site.server.policies) = ("next".to_owned(), Vec::new());
    site.apply().await;
    let old_cookies = browser.cookies.clone();
    for _ in 0..8 {
        browser.cookies.clone_from(&old_cookies);
        assert_eq!(browser.get(&site, "/").await, member);
        assert!(browser.cookies.iter().any(|(name, _)| name == "BALLAST"));
    }
}

#[tokio::test]
async fn a_session_keeps_its_server_in_another_pool_of_the_same_servers() {
    let [a, b, ..] = &applications().await;
    for persistence in every_persistence() {
        let mut site = site_with(&persistence, [a, b], [b, a]).await;
        route(&mut site, json!({"pool": "next"})).await;
        for mut browser in (1..=12).map(Browser::new) {
            let member = browser.get(&site, "/login").await;
            assert_eq!(browser.get(&site, "/api").await, member, "{persistence}");
        }
    }
}

#[tokio::test]
async fn a_session_id_in_the_path_counts_as_the_applications_cookie() {
    let [a, b, c, d] = &applications().await;
    let persistence = json!({"type": "application_cookie", "name": "JSESSIONID"});
    let mut site = site_with(&persistence, [a, b], [c, d]).await;
    site.apply().await;
    for mut browser in (1..=12).map(Browser::new) {
        let member = browser.get(&site, "/login").await;
        let (_, id) = browser.cookies.remove(0);
        assert_eq!(browser.get(&site, &format!("/cart;jsessionid={id}?x=1")).await, member);
    }
}

/// A site with cookie persistence whose member echoes the request, with `Cache-Control` as given in `X-Cache`.
async fn cookie_site(options: Value) -> (Site, Origin) {
    let origin = Origin::answering(|request| {
        let (control, head) = (request.field("x-cache").unwrap_or("no-store"), &request.head);
        format!(
            "HTTP/1.1 200 OK\r\nCache-Control: {control}\r\nContent-Length: {}\r\n\r\n{head}",
            head.len()
        )
    })
    .await;
    let site = Site::start_with(&[origin.address], |server, _| {
        server.persistence =
            serde_json::from_value(json!({"type": "cookie", "ttl_s": 60})).unwrap();
        server.http.persistence_cookie = serde_json::from_value(options).unwrap();
    })
    .await;
    (site, origin)
}

#[tokio::test]
async fn the_cookie_is_kept_out_of_shared_caches() {
    const PUBLIC: &str = "public, max-age=60, s-maxage=600";
    for (options, control, has_cookie) in [
        (Value::Null, "private, max-age=60", true),
        (json!({"cacheable_responses": "omit_cookie"}), PUBLIC, false),
        (json!({"cacheable_responses": "unchanged"}), PUBLIC, true),
    ] {
        let (site, _origin) = cookie_site(options.clone()).await;
        let mut client = site.connect().await;
        let first =
            client.ask(&format!("GET / HTTP/1.1\r\nHost: a\r\nX-Cache: {PUBLIC}\r\n\r\n")).await;
        assert_eq!(first.field("cache-control"), Some(control), "{options}");
        assert_eq!(first.field("set-cookie").is_some(), has_cookie, "{options}");

        let private = client.get("/").await;
        assert_eq!(private.field("cache-control"), Some("no-store"));
        let cookie = private.field("set-cookie").unwrap().split(';').next().unwrap();
        let request =
            format!("GET / HTTP/1.1\r\nHost: a\r\nCookie: {cookie}\r\nX-Cache: {PUBLIC}\r\n\r\n");
        let later = client.ask(&request).await;
        assert_eq!(later.field("cache-control"), Some(PUBLIC), "{options}");
        assert_eq!(
            later.field("set-cookie").is_some(),
            options["cacheable_responses"] == "unchanged"
        );
    }
}

#[tokio::test]
async fn the_cookie_can_have_a_domain_and_be_hidden_from_members() {
    let (site, _origin) = cookie_site(json!({"strip": true, "domain": "example.test"})).await;
    let mut client = site.connect().await;
    let first = client.get("/").await;
    let set = first.field("set-cookie").unwrap();
    assert!(set.contains("; Domain=example.test"), "{set}");
    let cookie = set.split(';').next().unwrap();
    let request = |cookies: &str| format!("GET / HTTP/1.1\r\nHost: a\r\nCookie: {cookies}\r\n\r\n");
    let seen = client.ask(&request(&format!("a=1; {cookie}; b=2"))).await.text();
    assert!(seen.contains("Cookie: a=1; b=2\r\n") && !seen.contains("BALLAST="), "{seen}");
    assert!(!client.ask(&request(cookie)).await.text().contains("Cookie"));
}

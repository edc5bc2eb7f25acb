//! The browser challenge, without a browser. `tests/browser/security.spec.ts` solves the proof of work.

use anyhow::{Result, ensure};
use ballast_client::{Method, Request};
use ballast_test_support::wait_for;
use ballast_waf::samples::Sample;
use serde_json::json;

use super::{LIMIT, Site};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_cookie_is_valid_on_all_nodes_until_the_client_is_too_busy() -> Result<()> {
    let mut site = Site::start(2).await?;
    site.spec["security"] = json!({"exempt_sources": ["127.0.0.8"]});
    site.spec["http"]["filters"]["challenge"] = json!({"cookie_requests_per_minute": 2, "exempt_paths": ["/api/**"], "exempt_user_agents": ["Uptime"]});
    site.apply().await?;
    let plain = || Sample::get("/headers");
    let first = site.send(0, 2, &plain()).await;
    let cookie = first.header("set-cookie")?.split(';').next().unwrap_or_default();
    let with_cookie = || plain().with_header("Cookie", &format!("a=b; {cookie}"));
    let passed = site.send(1, 2, &with_cookie()).await;
    ensure!(first.status == 403 && passed.text.contains("\"a=b\""), "{passed:?}");
    for (client, sample, status) in [
        (8, plain(), 200),
        (2, Sample::get("/api/items"), 200),
        (2, plain().with_header("User-Agent", "Uptime/2"), 200),
        (2, Sample::get("/api/%2e%2e/admin"), 403),
        (2, with_cookie().with_header("User-Agent", "other"), 403),
        (9, with_cookie().with_header("X-Forwarded-For", "203.0.113.5"), 403),
        (2, plain().with_header("Cookie", &cookie.replace('=', "=9")), 403),
    ] {
        ensure!(site.send(0, client, &sample).await.status == status, "{sample:?}");
    }
    wait_for("the proof of work", LIMIT, async || {
        site.send(0, 2, &with_cookie()).await.text.contains("proof-of-work")
    })
    .await?;

    site.spec["http"]["filters"]["challenge"] =
        json!({"when": "overload", "overload_rate_per_s": 1});
    site.apply().await?;
    ensure!(site.explain("/").await?.contains("there is no overload"));
    wait_for("the challenge", LIMIT, async || site.status(&plain()).await == 403).await?;
    site.wait_for_problem("challenge_active").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pass_is_valid_at_other_locations_until_its_location_is_removed() -> Result<()> {
    let mut sites = [Site::start(1).await?, Site::start(1).await?];
    let mut locations = Vec::new();
    for (name, site) in ["fra", "sin"].into_iter().zip(&sites) {
        let host = site.cluster.nodes[0].host();
        locations.push(json!({"name": name, "spec": {
            "ca_fingerprints": [site.cluster.identity.ca_fingerprint_sha256], "hosts": [host.ip()], "port": host.free_port()?,
        }}));
    }
    for site in &mut sites {
        site.spec["http"]["filters"] =
            json!({"challenge": {"cookie_requests_per_minute": 0, "difficulty_bits": 8}});
        site.spec["persistence"] = json!({"type": "cookie"});
        site.apply().await?;
        let report = site.cluster.apply(&json!({"global_sites": locations})).await?;
        ensure!(format!("{report:?}").contains("cookie_shared_by_locations"), "{report:?}");
    }
    let with = |cookie: &str| Sample::get("/").with_header("Cookie", cookie);
    let [fra, sin] = &mut sites;
    for (from, to) in [(&*fra, &*sin), (&*sin, &*fra)] {
        wait_for("the key", LIMIT, async || to.status(&with(&solve(from).await)).await == 200)
            .await?;
    }
    let cookie = solve(fra).await;
    ensure!(sin.status(&with(&cookie).with_header("User-Agent", "other")).await == 403);
    ensure!(sin.status(&with(&cookie).with_header("Host", "other.test")).await == 403);
    ensure!(sin.status(&with(&cookie[..cookie.len() - 1])).await == 403);
    fra.cluster.sigkill_all()?;
    sin.wait_for_problem("site_link_failed").await?;
    ensure!(sin.status(&with(&cookie)).await == 200);
    sin.cluster.client().send(&Request::api(Method::DELETE, ["global-sites", "fra"])).await?;
    wait_for("the removal", LIMIT, async || sin.status(&with(&cookie)).await == 403).await
}

/// Builds the cookie as the page's script does, but lets the node test each nonce.
async fn solve(site: &Site) -> String {
    let page = site.send(0, 2, &Sample::get("/")).await.text;
    let [token, signature] = ["data-token=\"", "data-attributes=\""].map(|start| {
        page.split(start).nth(1).and_then(|rest| rest.split(['"', ';']).next()).unwrap_or_default()
    });
    for nonce in 0..10_000 {
        let cookie = format!("ballast_challenge={token}.{nonce}{signature}");
        if site.status(&Sample::get("/").with_header("Cookie", &cookie)).await == 200 {
            return cookie;
        }
    }
    String::new()
}

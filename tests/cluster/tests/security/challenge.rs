//! The browser challenge, without a browser. `tests/browser/security.spec.ts` solves the proof of work.

use anyhow::{Result, ensure};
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

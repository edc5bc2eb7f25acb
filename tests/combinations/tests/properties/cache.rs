//! The cache is invisible: each client gets what it would get without the cache.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::client::Version;
use crate::member::LARGE;
use crate::runner;
use crate::scenario::{Request, Scenario};
use crate::site::Bench;

/// A hit comes from no member, so it starts no persistence unless there is a split. The cookie makes a response private.
const OF_PERSISTENCE: [&str; 2] = ["set-cookie", "cache-control"];
/// The length of a compressed body depends on how it arrived.
const OF_FRAMING: [&str; 2] = ["content-length", "transfer-encoding"];

/// The stated exception: with `default_ttl`, a request with cookies can get the page of an earlier one without them.
fn may_get_anonymous_page(requests: &[Request], number: usize) -> bool {
    let (request, has_cookies) =
        (&requests[number], |it: &Request| it.headers.contains_key("cookie"));
    request.target.contains("/plain")
        && has_cookies(request)
        && requests[..number].iter().any(|it| it.target == request.target && !has_cookies(it))
}

async fn holds(bench: &Bench, scenario: &Scenario) -> Result<usize> {
    let mut plain = scenario.clone();
    plain.filters_mut().for_each(|filters| drop(filters.remove("cache")));
    let (with, without) =
        (bench.run(scenario, Version::Http1).await?, bench.run(&plain, Version::Http1).await?);
    let has_cookie = serde_json::to_string(scenario)?.contains(r#""type":"cookie""#);
    let ignored =
        [&["cache-status"][..], &OF_FRAMING[..], if has_cookie { &OF_PERSISTENCE } else { &[] }]
            .concat();
    for (number, ((with, without), request)) in
        with.iter().zip(&without).zip(&scenario.requests).enumerate()
    {
        let (with, without) =
            (with.response.comparable(&ignored)?, without.response.comparable(&ignored)?);
        // The response to a purge says whether anything was stored.
        ensure!(
            with == without
                || request.method == "PURGE"
                || may_get_anonymous_page(&scenario.requests, number),
            "request {number} gets\n{with:?}\nbut without the cache\n{without:?}"
        );
    }
    Ok(with.iter().filter(|it| it.record["cache"] == "hit").count())
}

#[tokio::test]
async fn the_cache_is_invisible() -> Result<()> {
    let bench = Bench::start().await?;
    runner::check("cache", 0..150, |it| it.scenario(&["cache"]), async |it| holds(&bench, it).await)
        .await
}

#[tokio::test]
async fn the_cache_is_invisible_with_a_disk_slices_and_overrides() -> Result<()> {
    let mut bench = Bench::start().await?;
    bench.has_disk_cache = true;
    let extend = |mut scenario: Scenario| {
        for cache in scenario.filters_mut().filter_map(|filters| filters.get_mut("cache")) {
            cache["max_object_bytes"] = 1024.into();
            cache["overrides"] = json!({"ttl": [{"statuses": ["200"], "ttl_s": 600}], "ignore_private": true, "strip_set_cookie": true});
        }
        // With a disk, a purge needs the control plane.
        scenario.requests.retain(|request| request.method != "PURGE");
        for request in &mut scenario.requests {
            request.headers.insert(LARGE.into(), "1".into());
        }
        scenario
    };
    runner::check(
        "disk-cache",
        0..100,
        |it| extend(it.scenario(&["cache"])),
        async |it| holds(&bench, it).await,
    )
    .await
}

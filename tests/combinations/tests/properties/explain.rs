//! `explain` is true: it names the rule, filter, pool and status that the real request gets.

use anyhow::{Context, Result, ensure};

use crate::client::Version;
use crate::runner;
use crate::scenario::{Request, Scenario};
use crate::site::{Bench, Site};

async fn holds(bench: &Bench, scenario: &Scenario) -> Result<usize> {
    let scenario = scenario.without_races();
    let mut site = bench.deploy(&scenario, Version::Http1).await?;
    let mut result = Ok(0);
    for (number, request) in scenario.requests.iter().enumerate() {
        let Ok(count) = result else { break };
        result = compare(&mut site, request)
            .await
            .map(|it| count + it)
            .with_context(|| format!("request {number}"));
    }
    site.stop().await;
    result
}

async fn compare(site: &mut Site<'_>, request: &Request) -> Result<usize> {
    let report = site.explain(request).await?;
    let real = site.send(request).await?;
    let (record, status) = (&real.record, real.response.status);
    let field = |name: &str| record[name].as_str().filter(|it| !it.is_empty());
    let check = |is_true: bool| {
        ensure!(
            is_true,
            "the log has\n{record}\nbut explain says\n{}",
            serde_json::to_string(&report)?
        );
        Ok(1)
    };
    check(report.rule.as_deref() == field("rule"))?;
    // `explain` checks no credentials and sends no subrequests, and says where its result depends on that.
    let says = |filter: &str, text: &str| {
        report.filters.iter().any(|it| it.starts_with(filter) && it.contains(text))
    };
    let is_open = match field("filter") {
        Some(name @ ("basic_auth" | "api_key" | "forward_auth")) => says(name, "assumed"),
        Some("cache") => says("cache", "not looked up") || says("cache", "needs revalidation"),
        Some("cache_purge") => status == 404 && says("cache_purge", "404 if nothing is stored"),
        _ => false,
    };
    if is_open || says("lua", "is skipped") {
        return Ok(0);
    }
    check(report.responding_filter.as_deref() == field("filter"))?;
    let member = real.received.iter().find(|it| it.pool != "auth");
    match (report.status, member) {
        (None, Some(member)) => check(report.pool.as_deref() == Some(member.pool)),
        (explained, None) => check(explained.unwrap_or(0) == status),
        (Some(_), Some(_)) => check(false),
    }
}

#[tokio::test]
async fn explain_is_true() -> Result<()> {
    let bench = Bench::start().await?;
    let generate = |it: &mut crate::generate::Generator| {
        let wanted = it.pick(&[&["cache"][..], &[]]);
        it.scenario(wanted)
    };
    runner::check("explain", 0..150, generate, async |it| holds(&bench, it).await).await
}

//! Protection only adds: no other rule or filter lets through a request that a protection refused, unless the plan warns.

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::client::Version;
use crate::generate::{GUARDS, Generator};
use crate::runner;
use crate::scenario::Scenario;
use crate::site::{Bench, Exchange};

fn is_guard(rule: &Value) -> bool {
    rule["name"].as_str().is_some_and(|name| name.starts_with("guard"))
}

/// The protections of `scenario`, and the variables that their conditions read.
fn protections(scenario: &Scenario) -> Scenario {
    let mut alone = Scenario { persistence: None, ..scenario.clone() };
    for rule in
        alone.rules.iter_mut().filter(|rule| !is_guard(rule)).filter_map(Value::as_object_mut)
    {
        rule.retain(|field, _| ["name", "when", "variables"].contains(&field.as_str()));
    }
    alone
        .filters_mut()
        .for_each(|filters| filters.retain(|name, _| GUARDS.contains(&name.as_str())));
    alone
}

/// Whether a rule with a final action matched before a protection. The manual says that later rules do not run then.
fn is_decided_before_guard(scenario: &Scenario, exchange: &Exchange) -> Option<Value> {
    let last = exchange.record["rule"].as_str()?.strip_prefix("site/")?;
    let position = scenario.rules.iter().position(|rule| rule["name"] == last)?;
    let action = scenario.rules[position].get("action").filter(|action| *action != "continue")?;
    scenario.rules[position + 1..].iter().any(is_guard).then(|| action.clone())
}

async fn holds(bench: &Bench, scenario: &Scenario) -> Result<usize> {
    let (_, warnings) = bench.configure(scenario)?;
    if warnings.contains("guard_bypassed") || warnings.contains("rule_unreachable") {
        return Ok(0);
    }
    let (alone, all) = (
        bench.run(&protections(scenario), Version::Http1).await?,
        bench.run(scenario, Version::Http1).await?,
    );
    let mut count = 0;
    for (number, (alone, all)) in alone.iter().zip(&all).enumerate() {
        let (refusal, response) = (&alone.response, &all.response);
        if refusal.header("x-pool").is_some() || is_decided_before_guard(scenario, all).is_some() {
            continue;
        }
        count += 1;
        let is_forwarded =
            all.received.iter().any(|it| it.pool != "auth") || response.header("x-pool").is_some();
        ensure!(
            !is_forwarded,
            "request {number} reaches a member, but the protections alone respond with {}",
            refusal.status
        );
        // A preflight has no credentials, and the WAF inspects only what is forwarded.
        let is_exempt = all.record["filter"] == "cors"
            || (alone.record["filter"] == "waf" && all.record["filter"] != "static_files");
        ensure!(
            is_exempt || !(200..400).contains(&response.status),
            "request {number} gets {}, but the protections alone respond with {}",
            response.status,
            refusal.status
        );
        if let Some(control) =
            response.header("cache-control").filter(|_| all.record["reason"].is_string())
        {
            ensure!(
                !control.contains("max-age"),
                "request {number} gets a refusal with Cache-Control: {control}"
            );
        }
        let is_prompt = response.status == 401 && all.record["filter"] != "lua";
        ensure!(
            !is_prompt || response.header("www-authenticate").is_some(),
            "request {number} gets 401 without a challenge"
        );
    }
    Ok(count + denials_come_first(bench, scenario, &all).await?)
}

/// A request that a rule denies gets the denial, and no credentials are checked for it.
async fn denials_come_first(bench: &Bench, scenario: &Scenario, all: &[Exchange]) -> Result<usize> {
    const KEPT: [&str; 6] =
        ["name", "when", "variables", "allow_sources", "deny_regions", "action"];
    let mut denials = Scenario { persistence: None, ..scenario.clone() };
    denials.filters_mut().for_each(serde_json::Map::clear);
    for rule in denials.rules.iter_mut().filter_map(Value::as_object_mut) {
        rule.retain(|field, _| KEPT.contains(&field.as_str()));
    }
    let denied = bench.run(&denials, Version::Http1).await?;
    let mut count = 0;
    for (number, (denied, all)) in denied.iter().zip(all).enumerate() {
        if [0, 403].contains(&denied.response.status) {
            let (expected, status) = (denied.response.status, all.response.status);
            // Rate limits and the body limit say nothing about credentials.
            ensure!(
                [expected, 413, 429].contains(&status),
                "request {number} is denied with {expected}, but gets {status}"
            );
            ensure!(
                all.received.is_empty(),
                "request {number} is denied, but its credentials are checked"
            );
            count += 1;
        }
    }
    Ok(count)
}

#[tokio::test]
async fn protection_only_adds() -> Result<()> {
    let bench = Bench::start().await?;
    let generate = |it: &mut Generator| {
        let wanted = it.pick(&GUARDS);
        it.scenario(&[wanted])
    };
    runner::check("protection", 0..100, generate, async |it| holds(&bench, it).await).await
}

//! Sites are isolated: adding, changing or deleting one changes no response of another. And converting host rules into
//! sites changes no response, unless the conversion says so.

use anyhow::{Context, Result, ensure};
use ballast_model::{Edit, Kind, plan};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::client::Version;
use crate::generate::Generator;
use crate::runner::{self, Invalid};
use crate::scenario::{HOSTS, Request, Scenario};
use crate::site::{Bench, Exchange};

/// The neighbor's wildcard covers the site's own domain too.
const NEIGHBOR_DOMAINS: [&str; 2] = [HOSTS[0], "*.shop.test"];

/// A site, and the versions that its neighbor goes through while it gets its requests.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Case {
    scenario: Scenario,
    neighbors: Vec<Value>,
}

fn ensure_same(number: usize, exchanges: [&Exchange; 2]) -> Result<()> {
    // The age of a stored response is in `Cache-Status`.
    let [one, other] = exchanges.map(|it| it.response.comparable(&["cache-status"]));
    let responses = [one?, other?];
    ensure!(responses[0] == responses[1], "request {number} gets {responses:#?}");
    let mut sent = exchanges.map(|it| it.received.clone());
    sent.iter_mut().flatten().for_each(|it| drop(it.headers.remove("x-request-id")));
    ensure!(sent[0] == sent[1], "request {number} sends {sent:#?}");
    Ok(())
}

async fn is_isolated(bench: &Bench, Case { scenario, neighbors }: &Case) -> Result<usize> {
    let mut scenario = scenario.clone();
    for request in &mut scenario.requests {
        request.headers.remove("range");
        HOSTS[1].clone_into(&mut request.host);
    }
    let mut config = bench.configure(&scenario)?.0;
    config.sites.get("own").filter(|it| it.spec.domains == [HOSTS[1]]).context(Invalid)?;
    let alone = bench.run(&scenario, Version::Http1).await?;
    let mut site = bench.deploy(&scenario, Version::Http1).await?;
    let compare = async {
        for (number, (request, alone)) in scenario.requests.iter().zip(&alone).enumerate() {
            config = match neighbors.get(number % (neighbors.len() + 1)) {
                Some(neighbor) => bench.edit(&config, &json!({"sites": [neighbor]}))?.0,
                None => config
                    .edited(&[Edit::delete(Kind::Site, "neighbor")], 1, 0)
                    .ok()
                    .context(Invalid)?,
            };
            site.change(config.clone()).await?;
            site.send(&Request { host: HOSTS[0].to_owned(), ..request.clone() }).await?;
            ensure_same(number, [alone, &site.send(request).await?])?;
        }
        Ok(alone.iter().filter(|it| !it.received.is_empty()).count())
    };
    let result = compare.await;
    site.stop().await;
    result
}

#[tokio::test]
async fn sites_are_isolated() -> Result<()> {
    let bench = Bench::start().await?;
    let generate = |it: &mut Generator| Case {
        scenario: Scenario {
            sites: vec![it.site("own", &[HOSTS[1]])],
            requests: it.scenario(&[]).requests,
            ..Scenario::default()
        },
        neighbors: (0..3).map(|_| it.site("neighbor", &NEIGHBOR_DOMAINS)).collect(),
    };
    runner::check("sites", 0..60, generate, async |it| is_isolated(&bench, it).await).await
}

async fn converts_equally(bench: &Bench, scenario: &Scenario) -> Result<usize> {
    let mut scenario = scenario.without_races();
    let (config, _) = bench.configure(&scenario)?;
    let server = config.virtual_servers.get("site").context(Invalid)?;
    let conversion = plan::convert_to_sites(&config, 1, server, &|_| true);
    let converted = bench.edit(&config, &serde_json::to_value(&conversion.declaration)?);
    let (converted, _) =
        converted.map_err(|error| anyhow::anyhow!("the conversion is refused: {error:#}"))?;
    // Every protection of a path has this difference, so only the requests that it names are left out.
    let (of_scripts, others): (Vec<_>, Vec<_>) =
        conversion.differences.iter().partition(|it| it.message.contains("a path with a script"));
    if converted.sites.is_empty() || !others.is_empty() {
        return Ok(0);
    }
    scenario.requests.retain(|it| of_scripts.is_empty() || !it.target.contains(".php/"));
    let before = bench.run_with(config, &scenario.requests, Version::Http1).await?;
    let after = bench.run_with(converted, &scenario.requests, Version::Http1).await?;
    for (number, (before, after)) in before.iter().zip(&after).enumerate() {
        ensure_same(number, [before, after])?;
    }
    Ok(after.iter().filter(|it| it.record.get("site").is_some()).count())
}

#[tokio::test]
async fn conversion_changes_no_response() -> Result<()> {
    let bench = Bench::start().await?;
    let generate = |it: &mut Generator| {
        let mut scenario = it.scenario(&[]);
        for rule in &mut scenario.rules {
            let host = json!({"host": it.one_of(&json!([[HOSTS[0]], [HOSTS[0]], [HOSTS[1]], HOSTS, ["*.shop.test"]]))});
            if it.chance(75) {
                rule["when"] = if rule["when"].is_null() {
                    host
                } else {
                    json!({"all": [host, rule["when"]]})
                };
            }
        }
        scenario
    };
    runner::check("conversion", 0..120, generate, async |it| converts_equally(&bench, it).await)
        .await
}

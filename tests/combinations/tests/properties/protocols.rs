//! Protocols agree: HTTP/1.1, HTTP/2 and HTTP/3 give the same status, headers, body and upstream request.

use anyhow::{Result, ensure};

use crate::client::Version;
use crate::generate::Generator;
use crate::runner;
use crate::scenario::{HOSTS, Scenario};
use crate::site::{Bench, Exchange};

/// They describe the connection. The age of a stored response is in `Cache-Status` too.
const OF_CONNECTION: [&str; 4] = ["alt-svc", "cache-status", "connection", "transfer-encoding"];

async fn holds(bench: &Bench, scenario: &Scenario) -> Result<usize> {
    let scenario = scenario.without_races();
    let upstream = |exchange: &Exchange| {
        let mut received = exchange.received.clone();
        // `Via` names the client's protocol.
        received
            .iter_mut()
            .for_each(|it| it.headers.retain(|name, _| name != "via" && name != "x-request-id"));
        received
    };
    let first = bench.run(&scenario, Version::Http1).await?;
    for version in [Version::Http2, Version::Http3] {
        for (number, (one, other)) in
            first.iter().zip(bench.run(&scenario, version).await?).enumerate()
        {
            let responses = [
                one.response.comparable(&OF_CONNECTION)?,
                other.response.comparable(&OF_CONNECTION)?,
            ];
            ensure!(
                responses[0] == responses[1],
                "request {number} over HTTP/1.1 and {version:?} gets {responses:#?}"
            );
            let requests = [upstream(one), upstream(&other)];
            ensure!(
                requests[0] == requests[1],
                "request {number} over HTTP/1.1 and {version:?} sends {requests:#?}"
            );
        }
    }
    Ok(first.iter().filter(|it| !it.received.is_empty()).count())
}

#[tokio::test]
async fn protocols_agree_on_sites() -> Result<()> {
    let bench = Bench::start().await?;
    let generate = |it: &mut Generator| Scenario {
        sites: vec![it.site("shop", &[HOSTS[0]])],
        ..it.scenario(&[])
    };
    runner::check("protocols of sites", 0..30, generate, async |it| holds(&bench, it).await).await
}

#[tokio::test]
async fn protocols_agree() -> Result<()> {
    let bench = Bench::start().await?;
    runner::check("protocols", 0..60, |it| it.scenario(&[]), async |it| holds(&bench, it).await)
        .await
}

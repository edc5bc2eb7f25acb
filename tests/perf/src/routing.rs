//! How long a router keeps a dead node's route with BFD, and how long DNS keeps naming a dead site.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use ballast_model::NodeRole;
use ballast_model::bgp::BfdState;
use ballast_test_support::peers::{Router, Software};
use ballast_test_support::{Cluster, Host, Lab, NodeOptions, process};
use serde_json::json;

use crate::report::{Bar, Report};
use crate::statistics::{median, percentile};

const ROUTE_LIMIT_MS: f64 = 500.0;
const DNS_LIMIT_MS: f64 = 3_000.0;
const LIMIT: Duration = Duration::from_secs(60);
const VIP: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 88, 0, 1));

pub(crate) async fn run(rounds: u32) -> Result<Report> {
    let mut report = Report::new("routing", rounds);
    for (name, times_ms, limit_ms) in [
        ("BIRD removes the route", route_removal(Software::Bird, rounds).await?, ROUTE_LIMIT_MS),
        ("FRR removes the route", route_removal(Software::Frr, rounds).await?, ROUTE_LIMIT_MS),
        ("DNS names another site", site_failover(rounds).await?, DNS_LIMIT_MS),
    ] {
        let max_ms = percentile(&times_ms, 1.0);
        let figures = BTreeMap::from([
            ("p50_ms".to_owned(), median(&times_ms)),
            ("max_ms".to_owned(), max_ms),
        ]);
        report.subjects.insert(name.to_owned(), figures);
        report.bars.push(Bar::at_most(&format!("{name}, max, ms"), max_ms, limit_ms));
    }
    Ok(report)
}

async fn route_removal(software: Software, rounds: u32) -> Result<Vec<f64>> {
    eprintln!("{software:?}: unplugging a node {rounds} times");
    let lab = Lab::namespaces()?;
    let cluster = Cluster::one_node(&lab).await?;
    let (node, host) = (cluster.nodes[0].host(), lab.host("router", 40)?);
    let router = Router::start(&host, software, &[node.ip().into()], 65_001).await?;
    // FRR runs multihop BFD with an eBGP neighbor that has TTL security.
    let bfd = json!({ "multihop": matches!(software, Software::Frr) });
    let peer = json!({ "address": host.ip(), "asn": Router::ASN, "local_asn": 65_001, "password": Router::PASSWORD, "ttl_security": true, "bfd": bfd });
    let group = json!({ "addresses": [{ "address": VIP }], "bgp": { "withdraw_when": "never" } });
    cluster.apply(&json!({ "bgp_peers": [{ "name": "r", "spec": peer }], "traffic_groups": [{ "name": "g", "spec": group }] })).await?;
    let mut times_ms = Vec::new();
    for _ in 0..rounds {
        // The router's fast timers start with a poll sequence, shortly after the session is up.
        let is_settled = cluster.wait_for_status("BGP and BFD", LIMIT, |status| {
            let sessions = status
                .nodes
                .iter()
                .filter_map(|it| it.status.as_ref()?.bgp.as_ref()?.sessions.first());
            sessions.into_iter().any(|it| {
                it.bfd == Some(BfdState::Up)
                    && !it.announced.is_empty()
                    && it.since_ms + 3_000 < ballast_clock::now_ms()
            })
        });
        is_settled.await?;
        router.wait_for_next_hops(VIP, &[node.ip().into()]).await?;
        times_ms.push(
            time_after_unplugging(node, async || Ok(router.next_hops(VIP).await?.is_empty()))
                .await?,
        );
    }
    Ok(times_ms)
}

/// The monitor is the one that the manual recommends.
async fn site_failover(rounds: u32) -> Result<Vec<f64>> {
    eprintln!("DNS: unplugging a site {rounds} times");
    let lab = Lab::namespaces()?;
    let mut clusters = Vec::new();
    for (site, last) in [("a", 10), ("b", 15)] {
        let plan = [(site, NodeOptions::new(NodeRole::Traffic))];
        clusters.push(
            Cluster::form_at(&lab, (&format!("operator-{site}"), last), &plan, |_| ()).await?,
        );
    }
    let hosts = [0, 1].map(|at| clusters[at].nodes[0].host());
    let named = |spec: &dyn Fn(usize) -> serde_json::Value| {
        [0, 1].map(|at| json!({ "name": hosts[at].name(), "spec": spec(at) }))
    };
    let zone = json!({ "domain": "g.test", "addresses": [hosts[1].ip()], "name_servers": [{ "host": "ns.other.test" }] });
    let configuration = json!({
        "monitors": [{ "name": "site", "spec": { "type": "tcp", "interval_ms": 700, "timeout_ms": 700, "rise": 3, "fall": 3 } }],
        "pools": named(&|at| json!({ "members": [{ "address": hosts[at].ip(), "port": clusters[at].nodes[0].api().port() }], "monitors": ["site"] })),
        "global_sites": named(&|at| json!({ "ca_fingerprints": [clusters[at].identity.ca_fingerprint_sha256], "hosts": [hosts[at].ip()] })),
        "dns_zones": [{ "name": "g", "spec": zone }],
        "global_names": [{ "name": "www", "spec": { "zone": "g", "domain": "www.g.test", "targets": hosts.map(|it| json!({ "site": it.name(), "pool": it.name() })) } }],
    });
    for cluster in &clusters {
        cluster.apply(&configuration).await?;
    }
    let client = lab.host("client", 31)?;
    let names = async |site: &Host| {
        let mut dig = client.command("dig");
        dig.arg(format!("@{}", hosts[1].ip())).args(["www.g.test", "+short", "+tries=1"]);
        anyhow::Ok(
            String::from_utf8(process::run(dig, LIMIT).await?.stdout)?.trim()
                == site.ip().to_string(),
        )
    };
    let mut times_ms = Vec::new();
    for _ in 0..rounds {
        ballast_test_support::wait_for("the first site", LIMIT, async || {
            names(hosts[0]).await.unwrap_or(false)
        })
        .await?;
        times_ms.push(time_after_unplugging(hosts[0], async || names(hosts[1]).await).await?);
    }
    Ok(times_ms)
}

/// Polls without a pause. The time includes that of the commands.
async fn time_after_unplugging(
    host: &Host,
    mut is_done: impl AsyncFnMut() -> Result<bool>,
) -> Result<f64> {
    let started = Instant::now();
    host.unplug()?;
    while !is_done().await? {
        ensure!(started.elapsed() < LIMIT, "the failure of {} was not detected", host.name());
    }
    let elapsed_ms = started.elapsed().as_secs_f64() * 1_000.0;
    host.plug_in()?;
    Ok(elapsed_ms)
}

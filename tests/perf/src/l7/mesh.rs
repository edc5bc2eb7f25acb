//! `bench mesh`: a call through two sidecars, beside two HAProxy processes with mTLS between them.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;

use anyhow::{Result, ensure};
use ballast_model::mesh::WorkloadState;
use ballast_test_support::{Cluster, Lab, Process, Sidecar, TestCa};
use serde_json::json;

use super::origin::Origin;
use super::station::share_cpu;
use super::{Metrics, PROXY_CPU, expect_two_cpus, listening, medians, program, wrk};
use crate::procfs::Usage;
use crate::report::{Bar, Report};

const CPU: &str = "cpu_us_per_request";
/// The caller is `ballast-sidecar`, and the other one is `ballastd sidecar`.
const CALLER_MEMORY: &str = "caller_rss_mib";
const CALLED_MEMORY: &str = "called_rss_mib";
const PEER_LIMIT: f64 = 0.8;
const MEMORY_LIMIT_MIB: f64 = 25.0;
const TURN_S: u32 = 3;

/// The caller's proxy and the called one.
struct Pair {
    name: &'static str,
    address: SocketAddr,
    pids: [u32; 2],
}

pub(crate) async fn run(rounds: u32) -> Result<Report> {
    expect_two_cpus()?;
    let mut report = Report::new("mesh", rounds);
    report.add_row(compare(rounds).await?);
    report.add_row(crate::mesh_control::run(rounds).await?);
    Ok(report)
}

async fn compare(rounds: u32) -> Result<Report> {
    let lab = Lab::loopback()?;
    let (origin, cluster) = (Origin::start(&lab).await?, Cluster::one_node(&lab).await?);
    let (_sidecars, ballast) = start_sidecars(&lab, &cluster, origin.address).await?;
    let (_processes, haproxy) = start_haproxies(&lab, origin.address).await?;
    let mut samples = BTreeMap::<_, Vec<_>>::new();
    for pair in [&ballast, &haproxy] {
        for pid in pair.pids {
            share_cpu(pid).await?;
        }
        // Opens the connections.
        wrk::run(&lab, &format!("http://{}/", pair.address), 1).await?;
    }
    for _ in 0..rounds {
        let (own, other) = tokio::try_join!(measure(&lab, &ballast), measure(&lab, &haproxy))?;
        samples.entry(ballast.name).or_default().push(own);
        samples.entry(haproxy.name).or_default().push(other);
    }
    let mut row = Report::new("calls", rounds);
    row.subjects =
        samples.iter().map(|(name, turns)| ((*name).to_owned(), medians(turns))).collect();
    let ratio = row.compare("cpu_vs_haproxy", &samples, CPU, ballast.name, &[haproxy.name]);
    row.bars.push(Bar::at_most(
        "CPU time per request, ballast / haproxy",
        ratio.unwrap_or(f64::NAN),
        PEER_LIMIT,
    ));
    for (program, metric) in
        [("ballast-sidecar", CALLER_MEMORY), ("ballastd sidecar", CALLED_MEMORY)]
    {
        let (name, mib) = (format!("memory of {program}, MiB"), row.subjects[ballast.name][metric]);
        row.bars.push(Bar::at_most(&name, mib, MEMORY_LIMIT_MIB));
    }
    let build = program::output(&lab.host("haproxy", 41)?, "haproxy", "-v").await?;
    row.versions.push(format!("HAProxy {}", program::word_after(&build, "HAProxy version")?));
    Ok(row)
}

async fn measure(lab: &Lab, pair: &Pair) -> Result<Metrics> {
    let usage = || anyhow::Ok([Usage::of(pair.pids[0])?, Usage::of(pair.pids[1])?]);
    let before = usage()?;
    let outcome = wrk::run(lab, &format!("http://{}/", pair.address), TURN_S).await?;
    ensure!(outcome.requests > 0 && outcome.failures == 0, "requests through {} failed", pair.name);
    let after = usage()?;
    let [caller, called] = [0, 1].map(|it| after[it].since(before[it]));
    let per_request = |us: f64| us / outcome.requests as f64;
    eprintln!("{}: {:.1} µs per request", pair.name, per_request(caller.cpu_us + called.cpu_us));
    let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
    let metrics = [
        (CPU, per_request(caller.cpu_us + called.cpu_us)),
        ("kernel_us_per_request", per_request(caller.kernel_us + called.kernel_us)),
        (CALLER_MEMORY, mib(caller.rss_bytes)),
        (CALLED_MEMORY, mib(called.rss_bytes)),
        ("larger_anonymous_mib", mib(caller.anonymous_bytes.max(called.anonymous_bytes))),
    ];
    Ok(metrics.map(|(name, value)| (name.to_owned(), value)).into())
}

async fn start_sidecars(
    lab: &Lab,
    cluster: &Cluster,
    app: SocketAddr,
) -> Result<(Vec<Sidecar>, Pair)> {
    let hosts = [lab.host("orders", 43)?, lab.host("web", 42)?];
    let port = hosts[1].free_port()?;
    let rule = json!({ "from": ["web"], "methods": ["GET"], "path_prefixes": ["/"] });
    let declaration = json!({
        "meshes": [{ "name": "main", "spec": { "trust_domain": "bench.test", "port": cluster.nodes[0].host().free_port()? } }],
        "pools": [{ "name": "orders", "spec": {} }],
        "mesh_services": [
            { "name": "orders", "spec": { "pools": ["orders"], "allow": [rule] } },
            { "name": "web", "spec": { "calls": [{ "service": "orders", "port": port }] } },
        ],
    });
    cluster.apply(&declaration).await?;
    let mut sidecars = Vec::new();
    for (host, app) in hosts.iter().zip([Some(app), None]) {
        let mut sidecar =
            Sidecar::prepare(cluster, host, host.name(), app).await?.with(PROXY_CPU, &[]);
        if sidecars.is_empty() { sidecar.resume() } else { sidecar.resume_standalone() }?;
        sidecar.wait_for_state(cluster, WorkloadState::Healthy).await?;
        sidecars.push(sidecar);
    }
    let pids = [sidecars[1].process()?.id(), sidecars[0].process()?.id()];
    let address = sidecars[1].local(port);
    Ok((sidecars, Pair { name: "ballast", address, pids }))
}

/// They do the same work: verify each other, authorize by identity, method and path, and set the identity header.
async fn start_haproxies(lab: &Lab, app: SocketAddr) -> Result<([Process; 2], Pair)> {
    let host = lab.host("haproxy", 41)?;
    let (directory, ca) = (host.dir()?, TestCa::new()?);
    ca.write_pem(&directory.join("ca.pem"))?;
    let (address, inbound) = (host.socket(host.free_port()?), host.socket(host.free_port()?));
    let tls =
        |name| format!("ssl crt {name}.pem ca-file ca.pem verify required ssl-min-ver TLSv1.3");
    let start = |name: &str, section: String| {
        let issued = ca.issue(&[name])?;
        fs::write(directory.join(format!("{name}.pem")), issued.chain_pem + &issued.key_pem)?;
        let config = directory.join(format!("{name}.cfg"));
        let defaults = "global\n  nbthread 1\n  maxconn 1024\ndefaults\n  mode http\n  timeout connect 5s\n  \
                        timeout client 60s\n  timeout server 60s\n  http-reuse always";
        fs::write(&config, format!("{defaults}\nlisten {name}\n  {section}\n"))?;
        let mut command = program::command(&host, PROXY_CPU, "haproxy")?;
        command.arg("-db").arg("-f").arg(&config).current_dir(&directory);
        Process::start("haproxy", command, &directory.join("haproxy.log"))
    };
    let called = format!(
        "bind {inbound} {} alpn http/1.1\n  http-request deny unless {{ ssl_c_used }} {{ method GET }} {{ path_beg / }}\n  \
         http-request set-header X-Mesh-Identity %[ssl_c_s_dn(cn)]\n  server app {app}",
        tls("orders")
    );
    // From 3.3 on, HAProxy would take the server name from the `Host` header, and verify that.
    let caller =
        format!("bind {address}\n  server orders {inbound} {} sni str(orders)", tls("web"));
    let processes = [start("web", caller)?, start("orders", called)?];
    listening(inbound).await?;
    listening(address).await?;
    let pids = processes.each_ref().map(Process::id);
    Ok((processes, Pair { name: "haproxy", address, pids }))
}

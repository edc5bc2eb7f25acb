//! Resource limits: traffic leaves enough file descriptors for the control plane, and unused memory is released.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::{Draft, PlanOptions, PoolSpec};
use ballast_test_support::{Cluster, Lab, Origin, wait_for};
use serde_json::json;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const LIMIT: Duration = Duration::from_secs(20);
/// Set by `prlimit`.
const DESCRIPTOR_COUNT: usize = 600;
const FIRST_PORT: usize = 20_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listeners_and_clients_leave_file_descriptors_for_configuration_changes() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::one_node(&lab).await?;
    let origin = Origin::start(&lab.host("origin", 21)?).await?;
    let member = json!({ "address": origin.tcp().ip(), "port": origin.tcp().port() });
    let site = |port: usize| {
        json!({ "name": format!("site-{port}"), "spec": {
            "addresses": ["0.0.0.0"], "protocol": "tcp", "ports": [port], "pool": "web" } })
    };
    let ports = FIRST_PORT..=FIRST_PORT + DESCRIPTOR_COUNT;
    let sites = json!({
        "pools": [{ "name": "web", "spec": { "members": [member] } }],
        "virtual_servers": ports.map(site).collect::<Vec<_>>(),
    });
    cluster.client().apply(&sites, &PlanOptions::default(), &WriteOptions::new()).await?;
    // The API refuses listeners that do not fit, so the limit is lowered afterward.
    cluster.nodes[0].sigkill()?;
    cluster.nodes[0].start_through(&["prlimit", "--nofile=600:600"], &[])?;
    cluster.nodes[0].wait_ready(LIMIT).await?;
    wait_for("the node to say which ports are closed", LIMIT, async || {
        let status = cluster.status().await;
        status.is_ok_and(|status| {
            let nodes = status.nodes.iter().filter_map(|node| node.status.as_ref());
            let mut listeners = nodes.flat_map(|node| &node.listeners);
            listeners.any(|it| it.error.as_ref().is_some_and(|error| error.contains("LimitNOFILE")))
        })
    })
    .await?;

    // Open connections through a port that is listening, until the node has no descriptor left for traffic.
    let address = cluster.nodes[0].host().socket(u16::try_from(FIRST_PORT)?);
    let first = tokio::time::timeout(LIMIT, connect_through(address)).await?;
    let mut clients = vec![first.with_context(|| format!("connecting through {address}"))?];
    while let Ok(Ok(client)) = tokio::time::timeout(LIMIT, connect_through(address)).await {
        clients.push(client);
        ensure!(clients.len() < DESCRIPTOR_COUNT, "the node's descriptor limit is not in effect");
    }
    for number in 0..20 {
        let pool = Draft::new(format!("new-{number}"), PoolSpec::default());
        cluster.client().put(&pool, &WriteOptions::new()).await?;
    }
    drop(clients);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn memory_is_released_after_a_large_configuration_is_deleted() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::one_node(&lab).await?;
    let pid = cluster.nodes[0].pid().context("it runs")?;
    let before = resident_kib(pid)?;
    let pool = |number: usize| {
        let members: Vec<_> = (1..=40)
            .map(|last| json!({ "address": format!("127.1.{}.{last}", number % 250), "port": 80 }))
            .collect();
        json!({ "name": format!("site-{number}"), "spec": { "members": members } })
    };
    let pools = json!({ "pools": (0..2_000).map(pool).collect::<Vec<_>>() });
    cluster.apply(&pools).await?;
    let full = resident_kib(pid)?;
    let nothing = json!({ "pools": [{ "name": "last", "spec": {} }] });
    let prune = PlanOptions { prune: true, ..PlanOptions::default() };
    cluster.client().apply(&nothing, &prune, &WriteOptions::new()).await?;
    // The history and the store's cache keep a part.
    wait_for("memory to be given back", LIMIT * 3, async || {
        resident_kib(pid).is_ok_and(|now| now < before + (full - before) / 2)
    })
    .await
}

/// Opens a connection, and waits for the first byte of the member's greeting.
async fn connect_through(address: SocketAddr) -> Result<TcpStream> {
    let mut client = TcpStream::connect(address).await?;
    client.read_u8().await?;
    Ok(client)
}

/// The resident memory of a process, without pages of its executable, which it releases after startup.
fn resident_kib(pid: u32) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"));
    let number = line.and_then(|line| line.split_whitespace().next());
    Ok(number.context("the process has memory")?.parse()?)
}

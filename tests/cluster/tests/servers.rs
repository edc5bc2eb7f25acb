//! Taking a machine out of all its pools with `ballastctl server`, with and without a quorum.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use ballast_model::servers::ServerState;
use ballast_test_support::{Cluster, Lab, Origin, wait_for};
use serde_json::json;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

const LIMIT: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_is_idle_once_its_connections_on_every_node_have_ended() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::three_nodes(&lab).await?;
    let origin = Origin::start(&lab.host("origin", 21)?).await?;
    let (address, port) = (origin.tcp().ip(), cluster.nodes[1].host().free_port()?);
    let pool = |name: &str, member: SocketAddr| json!({ "name": name, "spec": { "members": [{ "name": "app-1", "address": address, "port": member.port() }] } });
    let spec =
        json!({ "protocol": "tcp", "addresses": ["0.0.0.0"], "ports": [port], "pool": "echo" });
    let config = json!({
        "pools": [pool("echo", origin.tcp()), pool("web", origin.http())],
        "virtual_servers": [{ "name": "echo", "spec": spec }],
    });
    cluster.apply(&config).await?;
    cluster.use_node(0).await?;
    let mut client = TcpStream::connect(cluster.nodes[1].host().socket(port)).await?;
    client.read_u8().await?;

    let refused = cluster.ctl().run(["server", "drain", "app-1"]).await;
    ensure!(refused.is_err_and(|error| format!("{error:#}").contains("--force")));
    let drain = ["server", "drain", "app-1", "--force", "--wait"];
    let busy = cluster.ctl().run(drain.into_iter().chain(["--wait-timeout-s", "1"])).await;
    ensure!(busy.is_err_and(|error| format!("{error:#}").contains("echo/app-1: 1 in flight")));
    ensure!(cluster.client().server(address).await?.state == ServerState::Draining);
    drop(client);
    let printed = cluster.ctl().run(drain).await?;
    ensure!(printed.contains("idle; 0 of 2 members changed"), "{printed}");

    cluster.nodes[1].sigkill()?;
    cluster.nodes[2].sigkill()?;
    wait_for("the quorum to be lost", LIMIT, async || {
        cluster.status().await.is_ok_and(|status| !status.writable)
    })
    .await?;
    cluster.ctl().run(["server", "enable", &address.to_string()]).await?;
    let server = cluster.client().server(address).await?;
    ensure!(server.state == ServerState::InService, "{server:?}");
    ensure!(server.unreachable_nodes.len() == 1, "{server:?}");

    // The other traffic node might only be cut off.
    let unsure = cluster.ctl().run(drain.into_iter().chain(["--wait-timeout-s", "1"])).await;
    ensure!(unsure.is_err_and(|error| format!("{error:#}").contains("--ignore-unreachable-nodes")));
    cluster.ctl().run(drain.into_iter().chain(["--ignore-unreachable-nodes"])).await?;
    Ok(())
}

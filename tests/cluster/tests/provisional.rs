//! Confirmed commits: an unconfirmed change is rolled back even if the leader dies, and a confirmed one stays.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_test_support::{Cluster, Lab, Origin, wait_for};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const SEEN_LIMIT: Duration = Duration::from_secs(30);

/// Sends a request and returns the status line of the response.
async fn status_line(address: SocketAddr) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer.lines().next().unwrap_or_default().to_owned())
}

async fn wait_served(address: SocketAddr) -> Result<()> {
    wait_for("an answer of the origin", SEEN_LIMIT, async || {
        status_line(address).await.is_ok_and(|line| line.contains(" 200 "))
    })
    .await
}

/// Writes `declaration` to a file and runs `ballastctl VERB -f FILE`.
async fn declare(
    cluster: &Cluster,
    verb: &str,
    declaration: &Value,
    more: &[&str],
) -> Result<Value> {
    let file = cluster.operator().dir()?.join("site.json");
    std::fs::write(&file, declaration.to_string())?;
    let file = file.to_str().context("a path of the lab is UTF-8")?;
    let arguments: Vec<_> = [verb, "-f", file].into_iter().chain(more.iter().copied()).collect();
    cluster.ctl().json(&arguments).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn change_that_cuts_clients_off_is_rolled_back_unless_confirmed() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::three_nodes(&lab).await?;
    let origin = Origin::start(&lab.host("one", 21)?).await?;
    let leader = cluster.leader().await?;
    // A traffic node that is not the leader, and so will not be killed.
    let other = usize::from(leader == 0);
    let host = cluster.nodes[other].host().clone();
    let (first, second) = (host.free_port()?, host.free_port()?);
    let server = |name: &str, port: u16| {
        json!({ "name": name, "spec": {
            "protocol": "http", "addresses": ["0.0.0.0"], "ports": [port], "pool": "web",
        } })
    };
    let member = json!({ "address": origin.http().ip(), "port": origin.http().port() });
    let pools = json!([{ "name": "web", "spec": { "members": [member] } }]);
    cluster.apply(&json!({ "pools": pools, "virtual_servers": [server("a", first)] })).await?;
    wait_served(host.socket(first)).await?;

    cluster.use_node(other).await?;
    let confirmed = json!({ "virtual_servers": [server("b", second)] });
    declare(&cluster, "apply", &confirmed, &["--confirm-within", "10m"]).await?;
    cluster.ctl().run(["confirm"]).await?;

    let cut_off = json!({ "pools": [{ "name": "web", "spec": { "members": [] } }] });
    let drift = declare(&cluster, "plan", &cut_off, &["--detailed-exitcode"]).await;
    let drift = format!("{:#}", drift.err().context("something would change")?);
    ensure!(drift.contains("exit status: 2"), "{drift}");
    ensure!(drift.contains("virtual_server_unserved"), "{drift}");
    let made = declare(&cluster, "apply", &cut_off, &["--confirm-within", "8s", "--wait"]).await?;
    let line = status_line(host.socket(first)).await?;
    ensure!(line.contains(" 503 "), "{line}");
    cluster.nodes[leader].sigkill()?;

    wait_served(host.socket(first)).await?;
    wait_served(host.socket(second)).await?;
    let status = cluster.client_of(other).status().await?;
    let mut told = status.diagnostics.iter().filter(|it| it.code == "change_undone");
    ensure!(told.any(|it| it.parameters["change"] == made["index"]), "{status:?}");
    Ok(())
}

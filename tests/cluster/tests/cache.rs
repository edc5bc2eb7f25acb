//! The HTTP cache on two traffic nodes, purged through a witness.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_model::NodeRole;
use ballast_model::cache::PurgeRequest;
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{Cluster, Lab, NodeOptions};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

const LIMIT: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_reaches_every_node_or_fails() -> Result<()> {
    let lab = Lab::loopback()?;
    let (mut cluster, addresses, _member) = start(&lab).await?;
    for address in addresses {
        ensure!(!is_hit(address).await? && is_hit(address).await?);
    }
    let metrics = cluster.client().metrics().await?;
    let hits = r#"ballast_cache_requests_total{virtual_server="shop",result="hit"} 1"#;
    ensure!(metrics.contains(hits), "{metrics}");

    cluster.use_node(2).await?;
    let purge = async || cluster.ctl().run(["cache", "purge", "shop", "--tag", "page"]).await.ok();
    wait_for_some("a complete purge", LIMIT, purge).await?;
    for address in addresses {
        ensure!(!is_hit(address).await?);
    }

    let response = send(addresses[0], "PURGE").await?;
    ensure!(response.ends_with("Purged: 2\n"), "{response}");
    for address in addresses {
        ensure!(!is_hit(address).await?);
    }

    cluster.nodes[1].sigkill()?;
    let mut all = PurgeRequest::default();
    all.all = true;
    let error = cluster.client().purge_cache("shop", &all).await.err().context("b is down")?;
    ensure!(error.code() == Some("purge_incomplete") && error.to_string().contains("node b"));
    ensure!(!is_hit(addresses[0]).await?, "the remaining node is purged");
    let report = cluster.client().cache_stats("shop").await?;
    ensure!(report.nodes["a"].entry_count == 1 && report.unreachable.contains_key("b"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_continues_at_the_next_location() -> Result<()> {
    let lab = Lab::loopback()?;
    let (mut fra, _, _member) = start(&lab).await?;
    let plan = [("d", NodeOptions::new(NodeRole::Traffic))];
    let sin = Cluster::form_at(&lab, ("operator-sin", 15), &plan, |_| ()).await?;
    let (port, _member) = add_cache(&sin).await?;
    let address = SocketAddr::from((sin.nodes[0].host().ip(), port));
    for (name, cluster) in [("fra", &fra), ("sin", &sin)] {
        let (api, ca) = (cluster.nodes[0].api(), &cluster.identity.ca_fingerprint_sha256);
        let file = cluster.password_file().display();
        let line = format!(
            "login https://{api} -u admin --password-file {file} --ca-fingerprint {ca} --context {name}"
        );
        sin.ctl().run(line.split(' ')).await?;
    }
    sin.ctl().run("security ban shop 192.0.2.1 --all-contexts".split(' ')).await?;
    let purge = async |options: &str| {
        let line = format!("cache purge shop --all {options}");
        anyhow::Ok(format!(
            "{:#}",
            sin.ctl().run(line.split(' ')).await.err().context("fra must fail")?
        ))
    };
    ensure!(!is_hit(address).await? && is_hit(address).await?);
    fra.nodes[1].sigkill()?;
    let error = purge("--all-contexts").await?;
    ensure!(error.contains("purge_incomplete") && !error.contains("--context fra"), "{error}");
    ensure!(!is_hit(address).await?);

    fra.nodes[0].sigkill()?;
    let error = purge("--all-contexts").await?;
    ensure!(error.contains("skipped: sin") && is_hit(address).await?, "{error}");
    let error = purge("--all-contexts --keep-going").await?;
    ensure!(error.contains("ballastctl --context fra cache purge shop --all"), "{error}");
    ensure!(!is_hit(address).await?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_disk_cache_survives_its_process_and_missed_purges_are_applied_first() -> Result<()> {
    let lab = Lab::loopback()?;
    let (mut cluster, [_, b], _member) = start(&lab).await?;
    let path = cluster.nodes[1].config();
    std::fs::write(
        path,
        std::fs::read_to_string(path)? + "\n[filters]\ncache_disk_max_bytes = 16777216\n",
    )?;
    cluster.nodes[1].restart(LIMIT).await?;
    let stored = async |cluster: &Cluster| {
        let is_written = async || {
            (cluster.client().cache_stats("shop").await.ok()?.nodes.get("b")?.disk_entry_count == 1)
                .then_some(())
        };
        wait_for_some("the response on disk", LIMIT, is_written).await
    };
    // A node that has restarted may first have to learn that the last change was committed.
    ensure!(!wait_for_some("a response", LIMIT, async || is_hit(b).await.ok()).await?);
    cluster.nodes[1].upgrade(LIMIT).await?;
    stored(&cluster).await?;
    cluster.nodes[1].sigkill()?;
    cluster.nodes[1].start()?;
    cluster.nodes[1].wait_ready(LIMIT).await?;
    stored(&cluster).await?;
    ensure!(is_hit(b).await?);

    let mut all = PurgeRequest::default();
    all.all = true;
    cluster.nodes[1].sigstop()?;
    ensure!(cluster.client().purge_cache("shop", &all).await.is_err());
    ensure!(serde_json::to_string(&cluster.status().await?)?.contains("cache_purge_pending"));
    cluster.nodes[1].sigcont()?;
    ensure!(!is_hit(b).await?, "a frozen node served a purged response");
    wait_for_some("a hit", LIMIT, async || is_hit(b).await.ok()?.then_some(())).await?;
    stored(&cluster).await?;

    // Only the witness can tell b about this purge.
    cluster.nodes[1].sigkill()?;
    ensure!(cluster.client().purge_cache("shop", &all).await.is_err());
    cluster.nodes[0].sigkill()?;
    cluster.nodes[1].start()?;
    let response = wait_for_some("a response", LIMIT, async || {
        send(b, "GET").await.ok().filter(|it| it.ends_with("ok"))
    })
    .await?;
    ensure!(response.contains("fwd=uri-miss"), "{response}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_that_end_in_the_old_process_purge_the_cache_of_the_new_one() -> Result<()> {
    let lab = Lab::loopback()?;
    let (mut cluster, [a, b], _member) = start(&lab).await?;
    let mut unfinished = Vec::new();
    for method in ["PURGE", "POST"] {
        let mut stream = TcpStream::connect(b).await?;
        stream.write_all(format!("{method} / HTTP/1.1\r\nHost: a\r\n").as_bytes()).await?;
        unfinished.push(stream);
    }
    ensure!(!is_hit(a).await? && !is_hit(b).await?);
    cluster.nodes[1].upgrade(LIMIT).await?;
    for mut stream in unfinished {
        wait_for_some("a hit", LIMIT, async || is_hit(b).await.ok()?.then_some(())).await?;
        stream.write_all(b"Connection: close\r\n\r\n").await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        ensure!(response.starts_with("HTTP/1.1 200 "), "{response}");
        let is_removed =
            async || send(b, "GET").await.ok().filter(|it| it.contains("fwd=uri-miss"));
        wait_for_some("the removal", LIMIT, is_removed).await?;
    }
    ensure!(!is_hit(a).await?, "the PURGE request did not reach the other node");
    Ok(())
}

/// Two traffic nodes and a witness, the addresses of their virtual server, and its member.
async fn start(lab: &Lab) -> Result<(Cluster, [SocketAddr; 2], JoinSet<Result<()>>)> {
    let traffic = || NodeOptions { workers: 2, ..NodeOptions::new(NodeRole::Traffic) };
    let nodes = [("a", traffic()), ("b", traffic()), ("c", NodeOptions::new(NodeRole::Witness))];
    let cluster = Cluster::form(lab, &nodes, |_| ()).await?;
    let (port, tasks) = add_cache(&cluster).await?;
    let addresses = [0, 1].map(|node| SocketAddr::from((cluster.nodes[node].host().ip(), port)));
    Ok((cluster, addresses, tasks))
}

/// Returns the port of the new virtual server, and its member.
async fn add_cache(cluster: &Cluster) -> Result<(u16, JoinSet<Result<()>>)> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let (member, port) = (listener.local_addr()?, cluster.nodes[0].host().free_port()?);
    let mut tasks = JoinSet::new();
    tasks.spawn(serve(listener));
    let config = json!({
        "pools": [{"name": "web", "spec": {"members": [{"address": member.ip(), "port": member.port()}]}}],
        "virtual_servers": [{"name": "shop", "spec": {
            "protocol": "http", "addresses": ["0.0.0.0"], "ports": [port], "pool": "web",
            "http": {"header_timeout_ms": 120_000, "filters": {
                "cache": {}, "cache_purge": {"sources": ["127.0.0.0/8"], "all_nodes": true}}}}}],
    });
    cluster.apply(&config).await?;
    Ok((port, tasks))
}

async fn serve(listener: TcpListener) -> Result<()> {
    let response = "HTTP/1.1 200 OK\r\nCache-Control: max-age=600\r\nCache-Tag: page\r\n\
                    Connection: close\r\nContent-Length: 2\r\n\r\nok";
    loop {
        let (mut stream, _) = listener.accept().await?;
        if stream.read(&mut [0; 4096]).await? > 0 {
            stream.write_all(response.as_bytes()).await?;
        }
    }
}

async fn send(address: SocketAddr, method: &str) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("{method} / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

async fn is_hit(address: SocketAddr) -> Result<bool> {
    let response = send(address, "GET").await?;
    ensure!(response.starts_with("HTTP/1.1 200 ") && response.ends_with("ok"), "{response}");
    Ok(response.contains("Ballast; hit"))
}

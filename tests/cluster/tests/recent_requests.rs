//! Finding a request afterward, through another node, and only within the caller's scope.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::{Client, Method, Request, Trust};
use ballast_model::requests::RequestSearch;
use ballast_test_support::{Cluster, Lab, Origin, wait_for};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const LIMIT: Duration = Duration::from_secs(30);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_denied_and_slow_requests_are_found_with_their_cause() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::three_nodes(&lab).await?;
    let origin = Origin::start(&lab.host("origin", 21)?).await?;
    let port = cluster.nodes[1].host().free_port()?;
    let member =
        json!({ "name": "app-1", "address": origin.http().ip(), "port": origin.http().port() });
    let site = |name: &str| {
        let protections =
            json!([{ "name": "git", "when": { "path": { "prefix": "/.git" } }, "deny": true }]);
        json!({ "name": name, "labels": { "team": name }, "spec": {
            "domains": [format!("{name}.test")], "virtual_servers": ["http"], "pool": "web", "protections": protections } })
    };
    let server = json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [port], "sites_only": true });
    let config = json!({
        "pools": [{ "name": "web", "spec": { "members": [member] } }],
        "virtual_servers": [{ "name": "http", "spec": server }],
        "sites": [site("shop"), site("blog")],
    });
    cluster.apply(&config).await?;
    cluster.use_node(0).await?;
    let address = cluster.nodes[1].host().socket(port);
    for (id, host, target) in [
        ("fine", "shop.test", "/"),
        ("denied", "shop.test", "/.git/config"),
        ("failed", "shop.test", "/cart?status=503&card=4111"),
        ("slow", "blog.test", "/?delay_ms=1100"),
    ] {
        send(address, id, host, target).await?;
    }
    wait_for("three requests to be kept", LIMIT, async || {
        found(cluster.client()).await.is_ok_and(|found| found.len() == 3)
    })
    .await?;

    let all = Value::from(found(cluster.client()).await?);
    let ids = [0, 1, 2].map(|at| all[at]["request_id"].as_str().unwrap_or_default());
    ensure!(!ids.contains(&"fine") && !all.to_string().contains("card="), "{all}");
    let denied = cluster.ctl().run(["requests", "denied"]).await?;
    ensure!(denied.contains("403") && denied.contains("site:shop/git"), "{denied}");
    let failed = cluster.ctl().run(["requests", "--host", "shop.test", "--status", "5xx"]).await?;
    ensure!(failed.lines().count() == 1 && failed.contains("web/app-1"), "{failed}");

    let token = json!({ "name": "blog", "spec": { "role": "operator", "scope": ["team=blog"] } });
    let create = Request::api(Method::POST, ["tokens"]).json(&token)?;
    let token: Value = cluster.client().send(&create).await?.json()?;
    let team = cluster.nodes[0]
        .client(Trust::CaFingerprint(cluster.identity.ca_fingerprint_sha256.clone()))?;
    team.set_bearer(Some(token["secret"].as_str().context("no secret")?.to_owned()));
    let own = Value::from(found(&team).await?);
    ensure!(own[0]["request_id"] == "slow" && own[1].is_null(), "{own}");
    ensure!(own[0]["member"].is_null(), "the pool is outside the scope: {own}");

    cluster.ctl().run(["server", "disable", "app-1", "--force"]).await?;
    send(address, "unserved", "shop.test", "/").await?;
    wait_for("the empty pool to be named", LIMIT, async || {
        let found = cluster.ctl().run(["requests", "--pool", "web", "--reason", "no_member"]).await;
        found.is_ok_and(|found| found.contains("503"))
    })
    .await
}

async fn found(client: &Client) -> Result<Vec<serde_json::Map<String, Value>>> {
    Ok(client.recent_requests(&RequestSearch::default()).await?.items)
}

async fn send(address: SocketAddr, id: &str, host: &str, target: &str) -> Result<()> {
    let mut stream = TcpStream::connect(address).await?;
    let head = format!(
        "GET {target} HTTP/1.1\r\nHost: {host}\r\nX-Request-ID: {id}\r\nConnection: close\r\n\r\n"
    );
    stream.write_all(head.as_bytes()).await?;
    stream.read_to_end(&mut Vec::new()).await?;
    Ok(())
}

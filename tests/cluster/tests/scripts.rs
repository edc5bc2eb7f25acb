//! Scripts on a cluster: shared tables, rate limits, the status, and changes under load.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::{Client, Method, Request, Trust};
use ballast_model::NodeRole;
use ballast_model::script::{ScriptTest, SharedWrite};
use ballast_test_support::{Cluster, Lab, NodeOptions, wait_for};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const LIMIT: Duration = Duration::from_secs(30);
const SECRET: &str = "a key that scripts cannot read";
const SOURCE: &str = "function on_connect() if shared.get('banned') then close() end end
function on_request()
  local path = request.path()
  if path == '/set' then shared.set('note', request.query('value')) end
  if path == '/once' and not limit('once', 1 / 3600) then respond(429) end
  if path == '/sign' then redirect('/' .. crypto.hex(crypto.sign('sha256', 'x'))) end
  if path == '/fail' then error('broken') end
  respond(200, `{parameters.version} {shared.get('stock')} {shared.get('note')}`)
end";

fn configuration(port: u16, source: &str, version: u32) -> Value {
    json!({
        "scripts": [{"name": "shop", "spec": {"source": source, "secret": SECRET,
            "parameters": {"version": format!("v{version}")}, "limits": {"time_max_us": 10_000}}}],
        "virtual_servers": [{"name": "shop", "spec": {
            "protocol": "http", "addresses": ["0.0.0.0"], "ports": [port],
            "connection_scripts": ["shop"], "http": {"filters": {"lua": {"scripts": ["shop"]}}}}}],
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scripts_share_their_state_and_report_their_errors() -> Result<()> {
    let (lab, options) = (Lab::loopback()?, NodeOptions::new(NodeRole::Traffic));
    let mut cluster =
        Cluster::form(&lab, &[("a", options.clone()), ("b", options)], |_| ()).await?;
    let port = cluster.nodes[0].host().free_port()?;
    let [a, b] = [0, 1].map(|node| SocketAddr::from((cluster.nodes[node].host().ip(), port)));
    let invalid = cluster.apply(&configuration(port, "\nlocal x = = 1", 0)).await.err();
    ensure!(format!("{invalid:?}").contains("line 2, column 11"), "{invalid:?}");
    let invalid =
        cluster.apply(&json!({"scripts": [{"name": "a", "spec": {"source": SOURCE}}]})).await;
    ensure!(format!("{invalid:?}").contains("calls crypto.sign"), "{invalid:?}");
    cluster.apply(&configuration(port, SOURCE, 0)).await?;

    cluster.use_node(0).await?;
    let ctl = cluster.ctl();
    ctl.run(["script", "set", "shop", "stock", "7"]).await?;
    ensure!(get(b, "/").await?.ends_with("v0 7 nil"));
    get(a, "/set?value=hello").await?;
    until(b, "/", "v0 7 hello").await?;
    ensure!(ctl.run(["script", "entries", "shop"]).await?.contains("\"hello\""));
    ensure!(get(a, "/once").await?.starts_with("HTTP/1.1 200 "));
    ensure!(get(a, "/once").await?.starts_with("HTTP/1.1 429 "));

    // The secret signs, but appears neither in reads nor through `explain`.
    ensure!(get(a, "/sign").await?.starts_with("HTTP/1.1 302 "));
    let explain = json!({"virtual_server": "shop", "host": "a", "path": "/sign"});
    let report = cluster.client().explain(&serde_json::from_value(explain)?).await?;
    ensure!(report.filters == ["lua: shop on_request: redirects (hidden)"], "{:?}", report.filters);
    ensure!(!ctl.json(&["get", "script", "shop"]).await?.to_string().contains("secret"));
    ensure!(ctl.run(["script", "test", "shop", "--shared", "stock=3"]).await?.contains("v0 3 nil"));

    ensure!(get(b, "/fail").await?.starts_with("HTTP/1.1 500 "));
    let is_failure = |it: &ballast_model::Diagnostic| {
        it.code == "script_failing" && it.parameters["error"] == "shop:7: broken"
    };
    cluster.wait_for_status("the error", LIMIT, |it| it.diagnostics.iter().any(is_failure)).await?;
    ensure!(ctl.run(["get", "script", "shop"]).await?.contains("last: shop:7: broken"));

    ctl.run(["script", "set", "shop", "banned", "true"]).await?;
    ensure!(get(b, "/").await.unwrap_or_default().is_empty());
    ctl.run(["script", "unset", "shop", "banned"]).await?;

    // No request fails while the script is replaced, and the table outlasts revisions and a restart.
    let replace = async {
        for version in 1..=5 {
            cluster.apply(&configuration(port, SOURCE, version)).await?;
        }
        anyhow::Ok(())
    };
    let load = async {
        loop {
            let response = get(b, "/").await?;
            ensure!(response.ends_with(" 7 hello"), "{response}");
            if response.ends_with("v5 7 hello") {
                return Ok(());
            }
        }
    };
    tokio::time::timeout(LIMIT, async { tokio::try_join!(replace, load) }).await??;
    cluster.node("b")?.restart(LIMIT).await?;
    until(b, "/", "v5 7 hello").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_table_survives_an_upgrade_and_the_secret_a_restore() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::one_node(&lab).await?;
    let port = cluster.nodes[0].host().free_port()?;
    let address = cluster.nodes[0].host().socket(port);
    cluster.apply(&configuration(port, SOURCE, 0)).await?;
    cluster.use_node(0).await?;
    cluster.ctl().run(["script", "set", "shop", "stock", "7"]).await?;
    cluster.nodes[0].upgrade(LIMIT).await?;
    ensure!(get(address, "/").await?.ends_with("v0 7 nil"));

    let signature = async || {
        let response = get(address, "/sign").await?.to_lowercase();
        response.lines().find(|it| it.starts_with("location")).map(str::to_owned).context(response)
    };
    let (first, dir) = (signature().await?, cluster.operator().dir()?.display().to_string());
    let (backup, passphrase) = (format!("{dir}/lb.age"), format!("{dir}/passphrase"));
    std::fs::write(&passphrase, "correct horse battery\n")?;
    cluster.ctl().run(["backup", "create", &backup, "--passphrase-file", &passphrase]).await?;
    let mut rotated = configuration(port, SOURCE, 0);
    rotated["scripts"][0]["spec"]["secret"] = "another key for the same script".into();
    cluster.apply(&rotated).await?;
    ensure!(signature().await? != first);
    let restore = ["restore", &backup, "--passphrase-file", &passphrase, "--wait", "--yes"];
    let plan = cluster.ctl().json(&[&restore[..4], &["--dry-run"]].concat()).await?.to_string();
    ensure!(plan.contains("credential_restored"), "{plan}");
    cluster.ctl().run(restore).await?;
    ensure!(signature().await? == first);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scoped_account_gets_only_the_tables_of_its_own_scripts() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::one_node(&lab).await?;
    let scripts =
        [("own", "team", "shop"), ("common", "shared", "true"), ("other", "team", "blog")];
    let script = |(name, key, value): (&str, &str, &str)| json!({"name": name, "labels": {key: value}, "spec": {"source": "function on_log() end"}});
    cluster.apply(&json!({"scripts": scripts.map(script)})).await?;
    let token = json!({"name": "shop", "spec": {"role": "editor", "scope": ["team=shop"]}});
    let request = Request::api(Method::POST, ["tokens"]).json(&token)?;
    let token: Value = cluster.client().send(&request).await?.json()?;
    let team = Client::builder(format!("https://{}", cluster.nodes[0].api()))
        .trust(Trust::CaFingerprint(cluster.identity.ca_fingerprint_sha256.clone()))
        .bearer(token["secret"].as_str().context("no secret")?)
        .build()?;
    for (name, ..) in scripts {
        let written = team.write_shared(name, &SharedWrite::new("k", json!(1), None)).await;
        let listed = team.shared_entries(name, "").await;
        ensure!([written.is_ok(), listed.is_ok()] == [name == "own"; 2], "{name}: {written:?}");
        let tested = team.test_script(name, &ScriptTest::default()).await;
        ensure!(tested.is_ok() == (name != "other"), "{name}: {tested:?}");
    }
    let metrics = team.metrics().await?;
    ensure!(metrics.contains(r#"script="own""#) && !metrics.contains(r#"script="other""#));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_status_reports_an_empty_pool_that_only_a_script_uses() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::one_node(&lab).await?;
    let mut declaration = configuration(cluster.nodes[0].host().free_port()?, SOURCE, 0);
    declaration["pools"] = json!([{"name": "auth", "spec": {}}]);
    declaration["scripts"][0]["spec"]["pools"] = json!(["auth"]);
    cluster.apply(&declaration).await?;
    let is_outage = |it: &ballast_model::Diagnostic| it.message.contains("handled by script shop");
    cluster.wait_for_status("the outage", LIMIT, |it| it.diagnostics.iter().any(is_outage)).await?;
    Ok(())
}

/// Waits for a response with this body.
async fn until(address: SocketAddr, path: &str, body: &str) -> Result<()> {
    let end = format!("\r\n\r\n{body}");
    wait_for(body, LIMIT, async || get(address, path).await.is_ok_and(|it| it.ends_with(&end)))
        .await
}

async fn get(address: SocketAddr, path: &str) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

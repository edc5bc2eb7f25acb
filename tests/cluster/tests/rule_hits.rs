//! Hit counts of policy rules, with real requests to two traffic nodes.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::{Client, Method, Request, Trust};
use ballast_model::NodeRole;
use ballast_model::explain::ExplainRequest;
use ballast_test_support::wait::wait_for_some;
use ballast_test_support::{Cluster, Lab, NodeOptions};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const LIMIT: Duration = Duration::from_secs(30);

/// The policy `edge` is shared by the virtual servers of two teams. Team `shop` cannot see the policy `internal`.
struct Site {
    cluster: Cluster,
    shop_port: u16,
    blog_port: u16,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hits_are_summed_scoped_and_kept_across_changes() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut site = Site::start(&lab).await?;
    let (shop, blog) = (site.shop_port, site.blog_port);
    let admin = site.cluster.client().clone();
    admin.explain(&ExplainRequest::new("shop", "a", "/api")).await?;
    expect_hits(&admin, "tag=0 far=0 slow=0 api=0 never=0").await?;

    for _ in 0..4 {
        site.get(0, shop, "/api", 200).await?;
        site.get(1, shop, "/api", 200).await?;
    }
    site.get(1, blog, "/api", 200).await?;
    site.get(0, shop, "/far", 403).await?;
    site.get(0, shop, "/api/slow", 200).await?;
    // The rate limit rejects this one, so it does not reach the rule `api`.
    site.get(0, shop, "/api/slow", 429).await?;
    expect_hits(&admin, "tag=12 far=1 slow=2 api=10 never=0").await?;
    expect_hits(site.cluster.client_of(2), "tag=12 far=1 slow=2 api=10 never=0").await?;

    let team = site.scoped_client().await?;
    expect_hits(&team, "tag=11 far=1 slow=2 api=9 never=0").await?;
    let list = Request::api(Method::GET, ["policies"]).query("status", "true");
    let list: Value = team.send(&list).await?.json()?;
    ensure!(hits(&list["items"][0]["status"]).starts_with("tag=11 "), "{list}");
    let (all, scoped) = (admin.metrics().await?, team.metrics().await?);
    let series = r#"rule_hits_total{virtual_server="shop",policy="edge",rule="api"} 5"#;
    ensure!(all.contains(series) && scoped.contains(series), "{scoped}");
    for hidden in [r#"virtual_server="blog",policy="edge""#, r#"policy="internal""#] {
        ensure!(all.contains(hidden) && !scoped.contains(hidden), "{hidden}");
    }

    // Inserts, moves, edits and deletes rules, and changes a pool.
    let rules = [respond("new", "/new"), respond("api", "/v2"), json!({"name": "tag"})];
    let pool = json!({"name": "web", "labels": shared(), "spec": {"algorithm": "random"}});
    site.cluster.apply(&json!({"policies": [edge(&rules)], "pools": [pool]})).await?;
    site.get(0, shop, "/v2", 200).await?;
    site.get(1, shop, "/new", 200).await?;
    expect_hits(&admin, "new=1 api=11 tag=12").await?;
    ensure!(!admin.metrics().await?.contains(r#"rule="far""#));
    site.cluster.use_node(0).await?;
    site.expect_rows(&["1 new respond 1", "2 api respond 11"]).await?;

    site.cluster.nodes[1].sigkill()?;
    let status = status(&admin).await?;
    ensure!(status["complete"] == false && hits(&status) == "new=null api=6 tag=7", "{status}");
    site.expect_rows(&["1 new respond ?", "2 api respond 6+", "b: the node did not respond"]).await
}

impl Site {
    async fn start(lab: &Lab) -> Result<Self> {
        let traffic = || NodeOptions { workers: 2, ..NodeOptions::new(NodeRole::Traffic) };
        let nodes =
            [("a", traffic()), ("b", traffic()), ("c", NodeOptions::new(NodeRole::Witness))];
        let cluster = Cluster::form(lab, &nodes, |_| ()).await?;
        let host = cluster.nodes[0].host();
        let (shop_port, blog_port) = (host.free_port()?, host.free_port()?);
        let server = |team: &str, port: u16, policies: &[&str]| {
            json!({"name": team, "labels": {"team": team}, "spec": {
                "protocol": "http", "addresses": ["0.0.0.0"], "ports": [port], "pool": "web", "policies": policies}})
        };
        let rules = [
            json!({"name": "tag"}),
            json!({"name": "far", "when": prefix("/far"), "deny_regions": ["near"]}),
            json!({"name": "slow", "when": prefix("/api/slow"),
                "rate_limits": [{"key": ["host"], "requests": 1, "interval_s": 3600}]}),
            respond("api", "/api"),
            respond("never", "/never"),
        ];
        let config = json!({
            "regions": [{"name": "near", "labels": shared(), "spec": {"cidrs": ["127.0.0.0/8"]}}],
            "pools": [{"name": "web", "labels": shared(), "spec": {}}],
            "policies": [edge(&rules), {"name": "internal", "spec": {"rules": [respond("ops", "/ops")]}}],
            "virtual_servers": [server("shop", shop_port, &["internal", "edge"]), server("blog", blog_port, &["edge"])],
        });
        cluster.apply(&config).await?;
        Ok(Self { cluster, shop_port, blog_port })
    }

    async fn scoped_client(&self) -> Result<Client> {
        let token = json!({"name": "shop", "spec": {"role": "viewer", "scope": ["team=shop"]}});
        let request = Request::api(Method::POST, ["tokens"]).json(&token)?;
        let token: Value = self.cluster.client().send(&request).await?.json()?;
        let trust = Trust::CaFingerprint(self.cluster.identity.ca_fingerprint_sha256.clone());
        let client = Client::builder(format!("https://{}", self.cluster.nodes[0].api()));
        Ok(client.trust(trust).bearer(token["secret"].as_str().context("no secret")?).build()?)
    }

    async fn get(&self, node: usize, port: u16, path: &str, status: u16) -> Result<()> {
        let address = SocketAddr::from((self.cluster.nodes[node].host().ip(), port));
        let mut stream = TcpStream::connect(address).await?;
        let request = format!("GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        let mut response = String::new();
        stream.read_to_string(&mut response).await?;
        ensure!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{path}: {response}");
        Ok(())
    }

    async fn expect_rows(&self, rows: &[&str]) -> Result<()> {
        let text = self.cluster.ctl().run(["get", "policy", "edge"]).await?;
        let has = |row: &&str| text.lines().any(|it| it.split_whitespace().eq(row.split(' ')));
        ensure!(rows.iter().all(has), "{text}");
        Ok(())
    }
}

async fn status(client: &Client) -> Result<Value> {
    let request = Request::api(Method::GET, ["policies", "edge"]).query("status", "true");
    Ok(client.send(&request).await?.json::<Value>()?["status"].take())
}

/// Waits until both nodes respond, which may take several tries on a busy machine, and then compares once.
async fn expect_hits(client: &Client, expected: &str) -> Result<()> {
    let complete = async || status(client).await.ok().filter(|it| it["complete"] == true);
    let status = wait_for_some("complete hit counts", LIMIT, complete).await?;
    ensure!(hits(&status) == expected, "expected {expected}: {status}");
    Ok(())
}

fn hits(status: &Value) -> String {
    let rule = |it: &Value| format!("{}={}", it["name"].as_str().unwrap_or_default(), it["hits"]);
    status["rules"].as_array().into_iter().flatten().map(rule).collect::<Vec<_>>().join(" ")
}

fn edge(rules: &[Value]) -> Value {
    json!({"name": "edge", "labels": shared(), "spec": {"rules": rules}})
}

fn respond(name: &str, path: &str) -> Value {
    json!({"name": name, "when": prefix(path), "action": {"respond": {"status": 200}}})
}

fn prefix(path: &str) -> Value {
    json!({"path": {"prefix": path}})
}

fn shared() -> Value {
    json!({"shared": "true"})
}

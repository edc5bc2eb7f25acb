//! Incident actions on real nodes: what clients get, and what applies, rollbacks and a lost quorum do to them.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::{ActionOptions, Client, Method, Request, Trust};
use ballast_model::incident::ActionType;
use ballast_model::{Kind, NodeRole};
use ballast_test_support::{Cluster, Lab, NodeOptions, wait_for};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const LIMIT: Duration = Duration::from_secs(60);

/// The sites `shop` and `blog`. The blog refuses the region `bots`, and both belong to a team of their name.
fn file(address: SocketAddr, description: &str) -> Value {
    let site = |name: &str, protections: Value| {
        let routes = json!([{"name": "all", "action": {"respond": {"status": 200, "body": "ok"}}}]);
        json!({"name": name, "description": description, "labels": {"team": name}, "spec": {
            "domains": [format!("{name}.test")], "virtual_servers": ["front"], "routes": routes, "protections": protections}})
    };
    let front = json!({"protocol": "http", "addresses": [address.ip()], "ports": [address.port()], "sites_only": true});
    let staff = json!({"name": "r", "when": {"region": ["staff"]}, "action": {"pool": "web"}});
    json!({
        "global_sites": [{"name": "fra", "description": description, "spec": {}}],
        "pools": [{"name": "web", "description": description, "spec": {"algorithm": "adaptive"}}],
        "regions": [{"name": "bots", "description": description, "spec": {}}, {"name": "staff", "spec": {}}],
        "policies": [{"name": "staff", "spec": {"rules": [staff]}}],
        "virtual_servers": [{"name": "front", "spec": front}],
        "sites": [site("shop", json!([])), site("blog", json!([{"name": "bots", "deny_regions": ["bots"]}]))],
    })
}

/// The status codes of the shop and the blog.
async fn codes(address: SocketAddr) -> Result<[String; 2]> {
    let get = async |host: &str| {
        let (mut stream, mut response) = (TcpStream::connect(address).await?, String::new());
        let request = format!("GET / HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).await?;
        stream.read_to_string(&mut response).await?;
        anyhow::Ok(response.split(' ').nth(1).context("no status line")?.to_owned())
    };
    Ok([get("shop.test").await?, get("blog.test").await?])
}

async fn wait_for_codes(address: SocketAddr, expected: [&str; 2]) -> Result<()> {
    let what = format!("the responses {expected:?}");
    wait_for(&what, LIMIT, async || codes(address).await.is_ok_and(|it| it == expected)).await
}

async fn operator(cluster: &Cluster, name: &str, scope: &[&str]) -> Result<Client> {
    let token = json!({"name": name, "spec": {"role": "operator", "scope": scope}});
    let request = Request::api(Method::POST, ["tokens"]).json(&token)?;
    let token: Value = cluster.client_of(0).send(&request).await?.json()?;
    let trust = Trust::CaFingerprint(cluster.identity.ca_fingerprint_sha256.clone());
    let client = cluster.nodes[0].client(trust)?;
    client.set_bearer(token["secret"].as_str().map(str::to_owned));
    Ok(client)
}

async fn listed(client: &Client) -> Result<Vec<String>> {
    let actions = client.status().await?.actions.into_iter();
    Ok(actions.map(|it| format!("{} {}", it.action.as_str(), it.resource)).collect())
}

/// Starts an action of each kind.
async fn start_all(client: &Client, node: &str) -> Result<Vec<String>> {
    let mut options = ActionOptions::default();
    (options.duration_s, options.note) = (Some(3_600), Some("incident 7".to_owned()));
    options.networks.push("127.0.0.0/8".parse().map_err(anyhow::Error::msg)?);
    let mut started = Vec::new();
    for (kind, name, action) in [
        (Kind::Node, node, ActionType::Maintenance),
        (Kind::GlobalSite, "fra", ActionType::Drain),
        (Kind::Site, "shop", ActionType::Maintenance),
        (Kind::Pool, "web", ActionType::Freeze),
        (Kind::Region, "bots", ActionType::Block),
    ] {
        client.set_action(kind, name, Some(action), &options).await?;
        started.push(format!("{} {}/{name}", action.as_str(), kind.plural()));
    }
    Ok(started)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operators_actions_survive_applies_rollbacks_restores_and_restarts() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::one_node(&lab).await?;
    let host = cluster.nodes[0].host();
    let address = host.socket(host.free_port()?);
    let first = cluster.apply(&file(address, "first")).await?.index.to_string();
    cluster.use_node(0).await?;
    let export = cluster.client().export_document(false).await?;
    let ops = operator(&cluster, "ops", &[]).await?;
    let started = start_all(&ops, cluster.nodes[0].name()).await?;
    // Neither lifts anything: the block is not shortened, and the maintenance keeps its reason.
    for command in ["region add bots 127.0.0.0/8 --for 1s", "site maintenance shop --for 2h"] {
        cluster.ctl().run(command.split(' ')).await?;
    }
    let actions = ops.status().await?.actions;
    ensure!(
        actions
            .iter()
            .all(|it| it.note.is_some() && it.until_ms > it.since_ms.map(|at| at + 60_000)),
        "{actions:?}"
    );
    wait_for_codes(address, ["503", "403"]).await?;
    let table = cluster.ctl().run(["status"]).await?;
    ensure!(table.contains("token/ops") && table.contains("incident 7"), "{table}");
    ensure!(
        cluster
            .client()
            .metrics()
            .await?
            .contains("ballast_incident_actions{action=\"maintenance\"} 2\n")
    );
    ensure!(cluster.client().export_document(false).await? == export);

    ensure!(!cluster.apply(&export).await?.applied);
    ensure!(cluster.apply(&file(address, "second")).await?.applied);
    ensure!(listed(&ops).await? == started);
    cluster.ctl().run(["rollback", "--yes", "--to", &first]).await?;
    ensure!(cluster.client().export_document(false).await? == export);
    let (backup, passphrase) = (cluster.operator().dir()?.join("backup"), cluster.password_file());
    let (backup, passphrase) = (backup.to_string_lossy(), passphrase.to_string_lossy());
    cluster.ctl().run(["backup", "create", &backup, "--passphrase-file", &passphrase]).await?;
    cluster.apply(&file(address, "third")).await?;
    cluster.ctl().run(["restore", &backup, "--passphrase-file", &passphrase, "--yes"]).await?;
    ensure!(cluster.client().export_document(false).await? == export);
    cluster.nodes[0].restart(LIMIT).await?;
    ensure!(listed(&ops).await? == started);
    ensure!(codes(address).await? == ["503", "403"]);

    cluster.apply(&file(address, "fourth")).await?;
    let during = cluster.client().status().await?.index.to_string();
    cluster.apply(&file(address, "fifth")).await?;
    for command in [
        "site resume shop",
        "region remove bots 127.0.0.0/8",
        "gslb enable fra",
        "autopilot unfreeze web",
    ] {
        cluster.ctl().run(command.split(' ')).await?;
    }
    // A rollback to a time when they were in effect does not bring them back.
    cluster.ctl().run(["rollback", "--yes", "--to", &during]).await?;
    ensure!(listed(&ops).await? == started[..1]);
    wait_for_codes(address, ["200", "200"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_cannot_grant_access_or_touch_another_team() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::one_node(&lab).await?;
    let host = cluster.nodes[0].host();
    cluster.apply(&file(host.socket(host.free_port()?), "")).await?;
    let (ops, blog) =
        (operator(&cluster, "ops", &[]).await?, operator(&cluster, "blog", &["team=blog"]).await?);
    let mut options = ActionOptions::default();
    options.duration_s = Some(60);
    options.networks.push("192.0.2.1".parse().map_err(anyhow::Error::msg)?);
    for (client, kind, name, action, code) in [
        (&ops, Kind::Region, "staff", ActionType::Block, "forbidden"),
        (&blog, Kind::Region, "bots", ActionType::Block, "not_found"),
        (&blog, Kind::Site, "shop", ActionType::Maintenance, "not_found"),
        (&blog, Kind::GlobalSite, "fra", ActionType::Drain, "outside_scope"),
    ] {
        let refused = client.set_action(kind, name, Some(action), &options).await.err();
        ensure!(refused.as_ref().and_then(|it| it.code()) == Some(code), "{name}: {refused:?}");
    }
    start_all(&ops, cluster.nodes[0].name()).await?;
    blog.set_action(Kind::Site, "blog", Some(ActionType::Maintenance), &options).await?;
    ensure!(listed(&blog).await? == ["maintenance sites/blog"]);

    // A deadline must not clear what the configuration declares.
    cluster.apply(&json!({"global_sites": [{"name": "ams", "spec": {"drained": true}}]})).await?;
    let refused =
        ops.set_action(Kind::GlobalSite, "ams", Some(ActionType::Drain), &options).await.err();
    ensure!(refused.as_ref().and_then(|it| it.code()) == Some("not_able"), "{refused:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_survivor_of_a_pair_starts_actions_ends_them_on_time_and_merges_them() -> Result<()> {
    let lab = Lab::loopback()?;
    let plan = ["lb1", "lb2"].map(|name| (name, NodeOptions::new(NodeRole::Traffic)));
    let mut cluster = Cluster::form(&lab, &plan, |_| ()).await?;
    let host = cluster.nodes[0].host();
    let address = host.socket(host.free_port()?);
    let ops = operator(&cluster, "ops", &[]).await?;
    let options = ballast_client::ApplyOptions::default();
    cluster.client_of(0).apply_with(&file(address, ""), &options).await?;
    cluster.nodes[1].sigkill()?;
    cluster.wait_for_status("the quorum to be lost", LIMIT, |status| !status.writable).await?;

    let mut brief = ActionOptions::default();
    // Longer than the node waits for a quorum before it acts alone.
    brief.duration_s = Some(15);
    let written = ops.set_action(Kind::Site, "blog", Some(ActionType::Maintenance), &brief).await?;
    ensure!(!written.value["spec"]["maintenance"].is_null(), "{written:?}");
    assert_eq!(written.not_applied, ["lb2=unreachable"]);
    wait_for("the deadline", LIMIT, async || {
        let site = ops.get_value(Kind::Site, "blog").await;
        site.is_ok_and(|it| it["spec"]["maintenance"].is_null())
    })
    .await?;
    wait_for_codes(address, ["200", "200"]).await?;
    ensure!(ops.status().await?.diagnostics.iter().all(|it| it.code != "action_pending"));
    let refused = ops.set_action(Kind::Node, "lb2", Some(ActionType::Offline), &brief).await.err();
    ensure!(refused.as_ref().and_then(|it| it.code()) == Some("no_quorum"), "{refused:?}");

    let started = start_all(&ops, "lb1").await?;
    wait_for_codes(address, ["503", "403"]).await?;
    ensure!(ops.status().await?.diagnostics.iter().any(|it| it.code == "action_pending"));
    cluster.nodes[0].restart(LIMIT).await?;
    wait_for_codes(address, ["503", "403"]).await?;
    ops.set_action(Kind::Site, "shop", None, &ActionOptions::default()).await?;
    wait_for_codes(address, ["200", "403"]).await?;

    cluster.nodes[1].start()?;
    let expected: Vec<_> = started.into_iter().filter(|it| !it.ends_with("shop")).collect();
    let peer = cluster.client_of(1);
    wait_for("the merge", LIMIT, async || {
        listed(peer).await.is_ok_and(|it| it == expected)
            && ops.node_status().await.is_ok_and(|it| it.raft.pending_actions.is_empty())
    })
    .await?;
    let actions = peer.status().await?.actions;
    ensure!(actions.iter().all(|it| it.actor.as_deref() == Some("token/ops")), "{actions:?}");
    cluster.use_node(0).await?;
    wait_for("the leader to record the end", LIMIT, async || {
        cluster.ctl().run(["history"]).await.is_ok_and(|it| it.contains("the deadline has passed"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_block_of_all_addresses_is_a_problem_while_it_lasts() -> Result<()> {
    let lab = Lab::loopback()?;
    let cluster = Cluster::one_node(&lab).await?;
    let host = cluster.nodes[0].host();
    cluster.apply(&file(host.socket(host.free_port()?), "")).await?;
    cluster.use_node(0).await?;
    for (command, is_reported) in [
        ("region add bots 127.0.0.0/8 --for 1h", false),
        ("region add bots 0.0.0.0/0 --for 1h", true),
        ("region remove bots 0.0.0.0/0", false),
    ] {
        cluster.ctl().run(command.split(' ')).await?;
        let problems = cluster.client().status().await?.diagnostics;
        let is_listed = problems.iter().any(|it| it.code == "all_clients_blocked");
        ensure!(is_listed == is_reported, "{command}: {problems:?}");
    }
    Ok(())
}

//! Service discovery against a real Consul, Docker and Podman.

mod containers;
mod departures;

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_model::spec::site::rollout::RolloutState;
use ballast_model::{AdminState, NodeRole};
use ballast_test_support::peers::consul::{Consul, TOKEN};
use ballast_test_support::{Cluster, Lab, Load, LoadOptions, NodeOptions, Origin, wait_for};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(60);

/// A pair whose virtual server `http` has the site `shop.test` or only what labels create.
struct Pair {
    cluster: Cluster,
    port: u16,
    file: Value,
}

impl Pair {
    async fn start(lab: &Lab, source: Value) -> Result<Self> {
        let plan = ["lb1", "lb2"].map(|name| (name, NodeOptions::new(NodeRole::Traffic)));
        let cluster = Cluster::form(lab, &plan, |_| ()).await?;
        cluster.use_node(0).await?;
        let port = cluster.nodes[0].host().free_port()?;
        let server = json!({ "protocol": "http", "addresses": ["0.0.0.0"], "ports": [port], "sites_only": true });
        let mut file = json!({
            "virtual_servers": [{ "name": "http", "spec": server }],
            "discovery_sources": [{ "name": "src", "spec": source }],
        });
        if source.get("sites").is_none() {
            let site =
                json!({ "domains": ["shop.test"], "virtual_servers": ["http"], "pool": "shop" });
            file["sites"] = json!([{ "name": "shop", "spec": site }]);
            file["pools"] = json!([{ "name": "shop", "spec": { "services": [{ "source": "src", "service": "shop" }] } }]);
        }
        cluster.apply(&file).await?;
        Ok(Self { cluster, port, file })
    }

    async fn load(&self) -> Result<Load> {
        let url = format!("http://{}/", self.cluster.nodes[0].host().socket(self.port));
        let options = LoadOptions {
            rate: Some(100.0),
            host_name: Some("shop.test".into()),
            ..LoadOptions::new(url)
        };
        Load::start(self.cluster.operator(), &options).await
    }

    /// Waits until these instances are the enabled members of `shop` on the first node.
    async fn expect_members(&self, instances: &[&str]) -> Result<()> {
        let what = format!("the members {instances:?}");
        let waited = self.cluster.wait_for_status(&what, LIMIT, |status| {
            let members = status.nodes[0].status.iter().flat_map(|it| &it.members);
            let enabled =
                members.filter(|it| it.pool == "shop" && it.admin_state == AdminState::Enabled);
            let mut names: Vec<_> = enabled.filter_map(|it| it.member.split('.').next()).collect();
            names.sort_unstable();
            names == instances
        });
        waited.await.map(drop)
    }

    async fn expect_problem(&self, code: &str, text: Option<&str>) -> Result<()> {
        let what = format!("{code} to be {text:?}");
        let waited = self.cluster.wait_for_status(&what, LIMIT, |status| {
            let mut found = status.diagnostics.iter().filter(|it| it.code == code);
            text.map_or(found.clone().count() == 0, |text| {
                found.any(|it| it.message.contains(text))
            })
        });
        waited.await.map(drop)
    }

    async fn ctl(&self, words: &str) -> Result<String> {
        self.cluster.ctl().run(words.split(' ')).await
    }
}

async fn expect_no_loss(mut load: Load) -> Result<()> {
    load.wait_for_requests(100).await?;
    let report = load.stop().await?;
    ensure!(report.failed_count() == 0, "{report:?}");
    Ok(())
}

async fn register(consul: &Consul, service: &str, id: &str, at: SocketAddr) -> Result<()> {
    let body = json!({ "ID": id, "Name": service, "Address": at.ip(), "Port": at.port() });
    consul.put("agent/service/register", &body).await
}

async fn deregister(consul: &Consul, id: &str) -> Result<()> {
    consul.put(&format!("agent/service/deregister/{id}"), &Value::Null).await
}

/// The instances `a` and `b` are registered, and `c` and `d` are only running.
async fn with_consul(lab: &Lab) -> Result<(Pair, Consul, Vec<Origin>)> {
    let (consul, mut origins) = (Consul::start(&lab.host("consul", 40)?).await?, Vec::new());
    for (name, last) in ["a", "b", "c", "d"].into_iter().zip(21..) {
        origins.push(Origin::start(&lab.host(name, last)?).await?);
    }
    for origin in &origins[..2] {
        register(&consul, "shop", origin.name(), origin.http()).await?;
    }
    let source = json!({ "type": "consul", "url": consul.url(), "acl_token": TOKEN, "allow_loopback": true });
    let pair = Pair::start(lab, source).await?;
    pair.expect_members(&["a", "b"]).await?;
    Ok((pair, consul, origins))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn no_request_is_lost_when_consul_restarts_or_all_its_instances_are_replaced() -> Result<()> {
    let lab = Lab::loopback()?;
    let (mut pair, mut consul, mut origins) = with_consul(&lab).await?;
    let load = pair.load().await?;
    consul.process.kill()?;
    pair.expect_problem("discovery_failing", Some("cannot connect")).await?;
    pair.cluster.nodes[0].upgrade(LIMIT).await?;
    let mut edited = pair.file.clone();
    edited["pools"][0]["spec"]["services"][0]["tags"] = json!(["blue"]);
    pair.cluster.apply(&edited).await?;
    pair.cluster.apply(&pair.file).await?;
    pair.expect_members(&["a", "b"]).await?;
    consul.resume().await?;
    pair.expect_problem("discovery_failing", None).await?;

    pair.cluster.nodes[1].sigkill()?;
    for (old, new, expected) in [(0, 2, ["b", "c"]), (1, 3, ["c", "d"])] {
        register(&consul, "shop", origins[new].name(), origins[new].http()).await?;
        deregister(&consul, origins[old].name()).await?;
        pair.expect_members(&expected).await.context("without a quorum")?;
        origins[old].kill()?;
        origins[new].wait_for_requests(10, LIMIT).await?;
    }
    expect_no_loss(load).await?;

    consul.process.sigstop()?;
    pair.expect_problem("discovery_failing", Some("no complete response")).await?;
    pair.cluster.nodes[0].restart(LIMIT).await?;
    pair.expect_members(&["c", "d"]).await?;
    expect_no_loss(pair.load().await?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn a_renamed_pool_and_a_rollback_keep_the_members_while_consul_hangs() -> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, consul, _origins) = with_consul(&lab).await?;
    let (client, mut options) = (pair.cluster.client(), ballast_client::ApplyOptions::default());
    let mut other = pair.file.clone();
    other["pools"][0]["spec"]["services"][0]["service"] = "typo".into();
    let warns = async |file: &Value| {
        let mut options = ballast_client::ApplyOptions::default();
        options.write.dry_run = true;
        let warnings = client.apply_with(file, &options).await?.value.plan.warnings;
        anyhow::Ok(warnings.iter().any(|it| it.contains("has been discovered")))
    };
    ensure!(warns(&other).await?);

    let load = pair.load().await?;
    consul.process.sigstop()?;
    pair.expect_problem("discovery_failing", Some("no complete response")).await?;
    let mut renamed = pair.file.clone();
    (renamed["pools"][0]["name"], renamed["sites"][0]["spec"]["pool"]) =
        ("new".into(), "new".into());
    ensure!(!warns(&renamed).await? && warns(&other).await?);
    pair.ctl("member drain shop a").await?;
    options.plan.prune = true;
    let warnings = client.apply_with(&renamed, &options).await?.value.plan.warnings;
    ensure!(warnings.iter().any(|it| it.contains("out of service there: a.")), "{warnings:?}");
    expect_no_loss(load).await?;

    client.apply_with(&other, &options).await?;
    pair.expect_problem("site_unserved", Some("has been discovered")).await?;
    client.apply_with(&pair.file, &options).await?;
    pair.expect_members(&["a", "b"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn the_rollback_of_new_tags_returns_to_the_old_instances_while_consul_is_down() -> Result<()>
{
    let lab = Lab::loopback()?;
    let (mut pair, mut consul, origins) = with_consul(&lab).await?;
    let mut files = Vec::new();
    for (origin, tag) in origins[2..].iter().zip(["old", "new"]) {
        let (id, at, mut file) = (origin.name(), origin.http(), pair.file.clone());
        let body = json!({ "ID": id, "Name": "shop", "Address": at.ip(), "Port": at.port(), "Tags": [tag] });
        consul.put("agent/service/register", &body).await?;
        file["pools"][0]["spec"]["services"][0]["tags"] = json!([tag]);
        pair.cluster.apply(&file).await?;
        pair.expect_members(&[id]).await?;
        files.push(file);
    }
    pair.cluster.nodes[0].upgrade(LIMIT).await?;
    consul.process.kill()?;
    pair.cluster.apply(&files[0]).await?;
    pair.expect_members(&["c"]).await?;

    // An empty catalog is no better.
    consul.resume().await?;
    pair.expect_problem("discovery_failing", None).await?;
    for id in ["a", "b", "c", "d"] {
        deregister(&consul, id).await?;
    }
    pair.expect_problem("discovery_empty", Some("shop")).await?;
    pair.cluster.apply(&files[1]).await?;
    pair.expect_members(&["d"]).await?;
    files[1]["pools"][0]["spec"]["services"][0]["tags"] = json!(["unknown"]);
    pair.cluster.apply(&files[1]).await?;
    pair.expect_problem("discovery_empty", Some("may run another version")).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul and root; run `cargo xtask discovery`"]
async fn a_node_that_cannot_reach_consul_takes_its_members_from_the_other_node() -> Result<()> {
    let lab = Lab::namespaces()?;
    let (mut pair, mut consul, mut origins) = with_consul(&lab).await?;
    let load = pair.load().await?;
    let cut_off = pair.cluster.nodes[0].host();
    cut_off.ip_command(&format!("route add unreachable {}", lab.address(40))).await?;
    pair.expect_problem("discovery_failing", Some("takes its members from node lb2")).await?;
    for (old, new, expected) in [(0, 2, ["b", "c"]), (1, 3, ["c", "d"])] {
        register(&consul, "shop", origins[new].name(), origins[new].http()).await?;
        deregister(&consul, origins[old].name()).await?;
        pair.expect_members(&expected).await?;
        origins[old].kill()?;
        origins[new].wait_for_requests(10, LIMIT).await?;
    }
    cut_off.ip_command(&format!("route del unreachable {}", lab.address(40))).await?;
    pair.expect_problem("discovery_failing", None).await?;
    expect_no_loss(load).await?;

    // A node that was down during a change returns while no node can read Consul.
    pair.cluster.nodes[0].sigkill()?;
    deregister(&consul, "c").await?;
    wait_for("the other node to see the change", LIMIT, async || {
        let status = pair.cluster.client_of(1).node_status().await;
        status.is_ok_and(|it| it.discovery[0].services[0].member_count == 1)
    })
    .await?;
    consul.process.kill()?;
    pair.cluster.nodes[0].start()?;
    pair.expect_members(&["d"]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn a_check_rolls_back_a_wrong_token_or_service_although_no_request_fails() -> Result<()> {
    let token =
        expect_rollback(|file| file["discovery_sources"][0]["spec"]["acl_token"] = "".into());
    let services =
        json!([{ "source": "src", "service": "shop" }, { "source": "src", "service": "typo" }]);
    let service = expect_rollback(|file| file["pools"][0]["spec"]["services"] = services);
    tokio::try_join!(token, service).map(drop)
}

async fn expect_rollback(change: impl FnOnce(&mut Value)) -> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, _consul, _origins) = with_consul(&lab).await?;
    let (load, mut file) = (pair.load().await?, pair.file.clone());
    change(&mut file);
    let mut options = ballast_client::ApplyOptions::default();
    (options.confirm_within_ms, options.write.auto_confirm) = (Some(60_000), true);
    let client = pair.cluster.client();
    client.apply_with(&file, &options).await?;
    wait_for("the check", LIMIT * 2, async || {
        client.unconfirmed().await.is_ok_and(|it| it.is_empty())
    })
    .await?;
    pair.expect_problem("change_failed_check", Some("pools/shop failed, or listed no instance"))
        .await?;
    expect_no_loss(load).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn a_canary_needs_instances_of_its_own_that_consul_still_lists() -> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, consul, origins) = with_consul(&lab).await?;
    let (canary, start) = (origins[2].http(), "rollout start shop next");
    for (service, id) in [("shop", "shared"), ("next", "c")] {
        register(&consul, service, id, canary).await?;
    }
    let services = json!([{ "source": "src", "service": "next" }]);
    pair.cluster
        .apply(&json!({ "pools": [{ "name": "next", "spec": { "services": services } }] }))
        .await?;
    pair.expect_members(&["a", "b", "shared"]).await?;
    let shows = async |words: &str, text: &str| {
        wait_for(text, LIMIT, async || pair.ctl(words).await.is_ok_and(|it| it.contains(text)))
            .await
    };
    shows("get pool next", &canary.to_string()).await?;
    let error = pair.ctl(start).await.err().context("the rollout has started")?;
    ensure!(format!("{error:#}").contains("selects too"), "{error:#}");

    deregister(&consul, "shared").await?;
    wait_for("the rollout to start", LIMIT, async || pair.ctl(start).await.is_ok()).await?;
    shows("rollout status shop -o json", "\"running\"").await?;
    register(&consul, "shop", "shared", canary).await?;
    pair.expect_problem("rollout_shared_member", Some(&canary.to_string())).await?;
    deregister(&consul, "shared").await?;
    deregister(&consul, "c").await?;
    pair.expect_problem("rollout_canary_down", Some("next")).await?;

    // The old version's instances leave after a promotion.
    register(&consul, "next", "c", canary).await?;
    pair.ctl(&format!("{start} --steps 50")).await?;
    shows("rollout status shop -o json", "\"running\"").await?;
    pair.ctl("rollout advance shop").await?;
    for id in ["a", "b"] {
        deregister(&consul, id).await?;
    }
    let is_unlisted = |status: &ballast_model::status::ClusterStatus| {
        let sources = status.nodes.iter().flat_map(|it| &it.status).flat_map(|it| &it.discovery);
        sources.flat_map(|it| &it.services).any(|it| it.pool == "shop" && it.is_empty)
    };
    pair.cluster.wait_for_status("the old version to leave", LIMIT, is_unlisted).await?;
    let error = pair.ctl("rollout abort shop").await.err().context("it was aborted")?;
    ensure!(format!("{error:#}").contains("lists no healthy instance"), "{error:#}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn the_canary_takes_over_when_consul_marks_the_stable_pool_as_failed() -> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, consul, mut origins) = with_consul(&lab).await?;
    register(&consul, "next", "c", origins[2].http()).await?;
    let services = json!([{ "source": "src", "service": "next" }]);
    pair.cluster
        .apply(&json!({ "pools": [{ "name": "next", "spec": { "services": services } }] }))
        .await?;
    pair.ctl("rollout start shop next").await?;
    let state = async || pair.cluster.client().rollout("shop").await.map(|it| it.state).ok();
    wait_for("the first step", LIMIT, async || state().await == Some(RolloutState::Running))
        .await?;
    // A check with a TTL starts as critical.
    let fail = async |id: &str| {
        consul
            .put("agent/check/register", &json!({ "Name": id, "ServiceID": id, "TTL": "1h" }))
            .await
    };
    for origin in &mut origins[..2] {
        origin.kill()?;
        fail(origin.name()).await?;
    }
    pair.expect_members(&[]).await?;
    pair.expect_problem("rollout_stable_down", Some("pool next gets all traffic")).await?;
    let load = pair.load().await?;
    fail("c").await?;
    pair.expect_problem("discovery_empty", Some("pool next")).await?;
    origins[2].wait_for_requests(300, LIMIT).await?;
    ensure!(state().await == Some(RolloutState::Running));
    expect_no_loss(load).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn consul_instances_can_be_drained_and_the_last_ones_are_kept() -> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, consul, origins) = with_consul(&lab).await?;
    let load = pair.load().await?;
    pair.ctl("member drain shop a --wait").await?;
    let error =
        pair.ctl("member drain shop b").await.err().context("the last member was drained")?;
    ensure!(format!("{error:#}").contains("would have no healthy member"), "{error:#}");
    ensure!(!pair.cluster.apply(&pair.file).await?.applied, "the file has changed nothing");
    let exported = pair.ctl("export").await?;
    ensure!(!exported.contains(TOKEN) && !exported.contains("discovered_states"), "{exported}");
    deregister(&consul, "a").await?;
    register(&consul, "shop", "a", origins[2].http()).await?;
    register(&consul, "shop", "d", origins[3].http()).await?;
    pair.expect_members(&["b", "d"]).await.context("a stays drained at its new address")?;
    pair.ctl("member enable shop a --wait").await?;
    let server = origins[3].http().ip();
    pair.ctl(&format!("server drain {server} --wait")).await?;
    pair.expect_members(&["a", "b"]).await?;
    deregister(&consul, "d").await?;
    pair.ctl(&format!("server enable {server}")).await?;
    register(&consul, "shop", "d", origins[3].http()).await?;
    pair.expect_members(&["a", "b", "d"]).await?;
    consul.put("agent/service/maintenance/d?enable=true", &Value::Null).await?;
    pair.expect_members(&["a", "b"]).await?;
    let shown = pair.ctl("get pool shop").await?;
    ensure!(shown.contains("in maintenance or deregistered"), "{shown}");

    let mut file = pair.file.clone();
    file["discovery_sources"][0]["spec"]["acl_token"] = "".into();
    pair.cluster.apply(&file).await?;
    pair.expect_problem("discovery_empty", Some("the last 2 known addresses remain")).await?;
    expect_no_loss(load).await?;
    pair.cluster.apply(&pair.file).await?;
    pair.expect_problem("discovery_empty", None).await?;

    deregister(&consul, "a").await?;
    pair.expect_members(&["b"]).await?;
    let is_draining = async || {
        pair.ctl("get pool shop").await.map(|it| it.contains(&origins[2].http().to_string()))
    };
    ensure!(is_draining().await?);
    register(&consul, "billing", "x", origins[2].http()).await?;
    // The drain lasts 60 s.
    let limit = Duration::from_secs(30);
    wait_for("the reused address to lose its sessions", limit, async || {
        is_draining().await.is_ok_and(|it| !it)
    })
    .await?;
    deregister(&consul, "b").await?;
    pair.expect_problem("discovery_empty", Some("the last known address remains")).await?;
    register(&consul, "payroll", "p", origins[1].http()).await?;
    pair.expect_members(&[]).await.context("another service has the port")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn an_instance_that_is_drained_while_it_fails_its_check_stays_out_when_it_recovers()
-> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, consul, _origins) = with_consul(&lab).await?;
    // A check with a TTL starts as critical.
    consul
        .put("agent/check/register", &json!({ "Name": "ttl", "ServiceID": "a", "TTL": "1h" }))
        .await?;
    let shows = async |words: &str, text: &str| {
        wait_for(text, LIMIT, async || pair.ctl(words).await.is_ok_and(|it| it.contains(text)))
            .await
    };
    pair.expect_members(&["b"]).await?;
    shows("get discovery-source src", "not ready: a.").await?;
    shows("get pool shop", "failing its check at its source").await?;
    pair.ctl("member drain shop a --wait").await?;
    consul.put("agent/check/pass/ttl", &Value::Null).await?;
    let has_returned = pair.cluster.wait_for_status("the instance to recover", LIMIT, |status| {
        let mut members = status.nodes[0].status.iter().flat_map(|it| &it.members);
        members.any(|it| {
            it.member.starts_with("a.")
                && it.agent.is_none()
                && it.admin_state == AdminState::Draining
        })
    });
    has_returned.await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn a_connection_that_opens_after_its_instance_has_left_gets_no_request() -> Result<()> {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpSocket, TcpStream};

    let lab = Lab::loopback()?;
    let (mut pair, consul, origins) = with_consul(&lab).await?;
    // While its backlog is full, the kernel ignores new connections, like an address that nobody has.
    let socket = TcpSocket::new_v4()?;
    socket.bind(([127, 0, 0, 1], 0).into())?;
    let listener = socket.listen(0)?;
    let _filler = TcpStream::connect(listener.local_addr()?).await?;
    register(&consul, "late", "gone", listener.local_addr()?).await?;
    let service = json!({ "source": "src", "service": "late", "drain_s": 0 });
    pair.file["pools"][0]["spec"] = json!({ "services": [service], "connect_timeout_ms": 60_000 });
    pair.cluster.apply(&pair.file).await?;
    pair.expect_members(&["gone"]).await?;

    let mut client = TcpStream::connect(pair.cluster.nodes[0].host().socket(pair.port)).await?;
    client.write_all(b"GET / HTTP/1.1\r\nHost: shop.test\r\n\r\n").await?;
    let in_flight = |status: &ballast_model::status::ClusterStatus| {
        let mut members = status.nodes[0].status.iter().flat_map(|it| &it.members);
        members.find(|it| it.member.starts_with("gone.")).map(|it| it.in_flight)
    };
    pair.cluster.wait_for_status("the request", LIMIT, |it| in_flight(it) == Some(1)).await?;
    register(&consul, "late", "c", origins[2].http()).await?;
    deregister(&consul, "gone").await?;
    pair.expect_members(&["c"]).await?;
    ensure!(in_flight(&pair.cluster.status().await?) == Some(1), "its request is still counted");
    register(&consul, "other", "d", origins[3].http()).await?;
    pair.file["pools"][0]["spec"]["services"][0]["service"] = "other".into();
    pair.cluster.apply(&pair.file).await?;
    pair.cluster.wait_for_status("its removal", LIMIT, |it| in_flight(it).is_none()).await?;

    listener.accept().await?;
    let (mut late, _) = tokio::time::timeout(LIMIT, listener.accept()).await??;
    // The node may keep the connection for a while, but it responds to the client without it.
    tokio::select! {
        Ok(byte) = late.read_u8() => anyhow::bail!("the request was sent, starting with {byte}"),
        read = tokio::time::timeout(LIMIT, client.read_u8()) => Ok(read?.map(drop)?),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn the_last_instances_of_a_pool_that_a_rollout_has_replaced_can_leave() -> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, consul, origins) = with_consul(&lab).await?;
    register(&consul, "next", "c", origins[2].http()).await?;
    let services = json!([{ "source": "src", "service": "next" }]);
    pair.cluster
        .apply(&json!({ "pools": [{ "name": "next", "spec": { "services": services } }] }))
        .await?;
    pair.ctl("rollout start shop next --steps 50").await?;
    let state = async || pair.cluster.client().rollout("shop").await.map(|it| it.state).ok();
    wait_for("the first step", LIMIT, async || state().await == Some(RolloutState::Running))
        .await?;
    pair.ctl("rollout advance shop").await?;
    let load = pair.load().await?;
    for command in ["drain shop a", "drain shop b", "enable shop a", "enable shop b"] {
        pair.ctl(&format!("member {command}")).await?;
    }
    pair.expect_members(&["a", "b"]).await?;
    deregister(&consul, "a").await?;
    deregister(&consul, "b").await?;
    pair.expect_members(&[]).await?;
    expect_no_loss(load).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs Consul; run `cargo xtask discovery`"]
async fn a_rollout_does_not_measure_members_that_were_kept_from_other_tags() -> Result<()> {
    let lab = Lab::loopback()?;
    let (pair, mut consul, origins) = with_consul(&lab).await?;
    register(&consul, "next", "c", origins[2].http()).await?;
    let next = |tags: &[&str]| json!({ "pools": [{ "name": "next", "spec": { "services": [{ "source": "src", "service": "next", "tags": tags }] } }] });
    pair.cluster.apply(&next(&[])).await?;
    wait_for("its member", LIMIT, async || {
        pair.ctl("get pool next").await.is_ok_and(|it| it.contains(&origins[2].http().to_string()))
    })
    .await?;
    consul.process.kill()?;
    pair.expect_problem("discovery_failing", Some("cannot connect")).await?;
    pair.cluster.apply(&next(&["v2"])).await?;
    pair.ctl("rollout start shop next").await?;
    let rollout = async || pair.cluster.client().rollout("shop").await.ok();
    // A rollout with a ready canary begins after one second.
    let has_waited =
        async || rollout().await.and_then(|it| it.comparison).is_some_and(|it| it.duration_s >= 4);
    wait_for("several checks", LIMIT, has_waited).await?;
    ensure!(rollout().await.is_some_and(|it| it.state == RolloutState::Preparing));
    Ok(())
}

//! HTTP/3 when a floating address moves, and behind a tier in a kernel mode.

use std::net::{IpAddr, SocketAddr};

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::status::KernelDriver;
use ballast_model::{NodeRole, PlanOptions, TrafficGroupSpec};
use ballast_test_support::http3::{Connector, DATA, Http3Load, frame, read_response};
use ballast_test_support::{Cluster, Host, Lab, NodeOptions, TestCa, process, programs, wait_for};
use ballast_tests_failover::{LIMIT, VRID, World};
use serde_json::{Value, json};

const NAME: &str = "shop.test";
const PORT: u16 = 443;

/// Declares a virtual server with HTTP/3 on all addresses, once the cluster has its keys.
async fn declare(cluster: &Cluster) -> Result<TestCa> {
    let has_key =
        async || cluster.nodes.iter().any(|it| it.log().contains("rotated the session ticket key"));
    wait_for("the ticket key", LIMIT, has_key).await?;
    let ca = TestCa::new()?;
    let issued = ca.issue(&[NAME])?;
    let certificate = json!({"chain_pem": issued.chain_pem, "private_key_pem": issued.key_pem});
    let server = json!({"protocol": "https", "addresses": ["0.0.0.0", "::"], "ports": [PORT], "pool": "web",
        "certificates": ["shop"], "http": {"http3": true}});
    cluster
        .apply(&json!({"certificates": [{"name": "shop", "spec": certificate}],
            "virtual_servers": [{"name": "shop", "spec": server}]}))
        .await?;
    Ok(ca)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_planned_failover_loses_no_request_and_a_crash_resets_clients() -> Result<()> {
    let mut world = World::start(1).await?;
    let ca = declare(&world.cluster).await?;
    let addresses = [IpAddr::from(world.address(100)), world.address6(100)?];
    world.put_group("floating", TrafficGroupSpec::new(VRID, addresses)).await?;
    let mut owner = world.wait_for_settled_owner(addresses[0]).await?;
    let connectors = addresses.map(|ip| Connector::new((ip, PORT).into(), NAME, ca.pem(), true));
    let connectors = connectors.into_iter().map(|it| Ok(it?.on(&world.client)));
    let connectors = connectors.collect::<Result<Vec<_>>>()?;
    for connector in &connectors {
        world.wait_for_heartbeats(1 - owner).await?;
        let mut load = Http3Load::start(connector, "/?bytes=20000&delay_ms=20", 4, 4);
        let client = connector.connect().await?;
        let (mut upload, response) = client.open(&client.head("POST", "/length", &[])).await?;
        load.wait_for_responses(100).await?;
        owner = 1 - owner;
        let to = world.cluster.nodes[owner].name();
        let report = world.cluster.client().fail_over("floating", Some(to)).await?;
        ensure!(report.moves[0].error.is_none(), "{report:?}");
        let new_owner = world.cluster.client_of(owner);
        let has_served = async || {
            let status = new_owner.node_status().await.ok()?;
            Some(status.virtual_servers.iter().map(|it| it.http3_requests_total).sum::<u64>())
        };
        let before = has_served().await;
        wait_for("the new owner to serve", LIMIT, async || has_served().await > before).await?;
        // These packets arrive at the new owner.
        client.migrate()?;
        upload.write_all(&frame(DATA, &[0; 100_000])).await?;
        upload.finish()?;
        ensure!(read_response(response).await?.body == b"100000");
        world.wait_for_holder(addresses[0], owner).await?;
        load.wait_for_responses(100).await?;
        load.stop().await?;
    }

    let client = connectors[0].connect().await?;
    client.get("/").await?;
    world.cluster.nodes[owner].power_off()?;
    let error = client.get("/").await.err().context("a response from a dead node")?;
    ensure!(format!("{error:#}").contains("reset by peer"), "{error:#}");
    ensure!(connectors[0].connect().await?.get("/").await?.status == 200);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_grace_period_covers_old_processes_and_ends_with_a_close() -> Result<()> {
    let mut world = World::start(1).await?;
    let ca = declare(&world.cluster).await?;
    let address = IpAddr::from(world.address(100));
    world.put_group("floating", TrafficGroupSpec::new(VRID, [address])).await?;
    let mut owner = world.wait_for_settled_owner(address).await?;
    let connector = Connector::new((address, PORT).into(), NAME, ca.pem(), true)?.on(&world.client);
    for is_upgraded in [true, false] {
        let client = connector.connect().await?;
        let path = if is_upgraded { "/length?delay_ms=3000" } else { "/length?delay_ms=60000" };
        let (mut upload, response) = client.open(&client.head("POST", path, &[])).await?;
        client.get("/").await?;
        if is_upgraded {
            world.cluster.nodes[owner].upgrade(LIMIT).await?;
        }
        owner = 1 - owner;
        world.wait_for_heartbeats(owner).await?;
        let to = world.cluster.nodes[owner].name();
        let report = world.cluster.client().fail_over("floating", Some(to)).await?;
        ensure!(report.moves[0].error.is_none(), "{report:?}");
        upload.finish()?;
        let response = read_response(response).await;
        match is_upgraded {
            true => ensure!(response?.status == 200),
            // Not a stateless reset, which only a packet from the client would cause.
            false => {
                let why = client.quic.closed().await.to_string();
                ensure!(response?.status == 503 && why.contains("closed by peer"), "{why}");
            }
        }
        world.wait_for_holder(address, owner).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tier_in_mode_dr_keeps_migrating_clients_at_their_node() -> Result<()> {
    let traffic = NodeOptions::new(NodeRole::Traffic);
    let kernel = NodeOptions { kernel: Some(KernelDriver::Native), ..traffic.clone() };
    let world = World::of_a_pair(Lab::with_cluster_network()?, traffic, 1).await?;
    let front = Cluster::form_at(&world.lab, ("admin", 40), &[("front", kernel)], |_| ()).await?;
    let ca = declare(&world.cluster).await?;
    let address = SocketAddr::from((world.address(101), PORT));
    world.client.compute_checksums()?;
    let add_address = async |host: &Host, device: &str| {
        let mut command = host.command("sh");
        let add = format!("ip address add {}/32 dev {device}", address.ip());
        command.args(["-c", &format!("sysctl -w net.ipv4.conf.all.arp_ignore=1 && {add}")]);
        process::run(command, LIMIT).await
    };
    add_address(front.nodes[0].host(), "eth0").await?;
    let mut members = Vec::new();
    for (index, node) in world.cluster.nodes.iter().enumerate() {
        add_address(node.host(), "lo").await?;
        let id = world.cluster.client_of(index).node_status().await?.node_id;
        members.push(json!({"address": node.host().ip(), "port": PORT, "quic_server_id": id}));
    }
    let server = json!({"protocol": "udp", "mode": "dr", "addresses": [address.ip()], "ports": [PORT],
        "translate_port": false, "pool": "nodes", "udp": {"quic_lb": true}});
    let pools = json!([{"name": "nodes", "spec": {"members": members}}]);
    let declaration =
        json!({"pools": pools, "virtual_servers": [{"name": "front", "spec": server}]});
    // The write does not wait, because loading the XDP program can take longer than its timeout.
    front.client().apply(&declaration, &PlanOptions::default(), &WriteOptions::new()).await?;
    let is_forwarding = async || {
        let status = front.client().node_status().await.ok();
        let servers =
            status.and_then(|it| it.kernel).map(|it| it.virtual_servers).unwrap_or_default();
        servers.iter().any(|it| it.served_by == ballast_model::status::ServedBy::Kernel)
    };
    wait_for("the XDP program", 3 * LIMIT, is_forwarding).await?;
    let connector = Connector::new(address, NAME, ca.pem(), true)?.on(&world.client);
    for _ in 0..8 {
        let client = connector.connect().await?;
        for _ in 0..10 {
            ensure!(client.get("/").await?.status == 200);
            client.migrate()?;
        }
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn check_network_finds_a_blocked_udp_port() -> Result<()> {
    let world = World::of_one_node().await?;
    declare(&world.cluster).await?;
    let host = world.cluster.nodes[0].host();
    let verdicts = async || {
        let mut command = host.command(programs::find("ballastd")?);
        command.args(["check-network", "--json", "--config"]).arg(host.dir()?.join("node.toml"));
        let checks: Vec<Value> =
            serde_json::from_slice(&process::try_run(command, LIMIT).await?.stdout)?;
        let is_ours = |it: &&Value| {
            it["what"].as_str().is_some_and(|it| it.contains("HTTP/3") || it.contains("UDP"))
        };
        anyhow::Ok(
            checks.iter().filter(is_ours).map(|it| it["verdict"].clone()).collect::<Vec<_>>(),
        )
    };
    wait_for("both checks", LIMIT, async || verdicts().await.is_ok_and(|it| it == ["ok", "ok"]))
        .await?;
    let mut command = host.command("nft");
    command.arg("add table inet t; add chain inet t c { type filter hook input priority 0; udp dport 443 drop; }");
    process::run(command, LIMIT).await?;
    ensure!(verdicts().await? == ["ok", "warning"]);
    Ok(())
}

//! Connections through address changes, upgrades and configuration changes.

use std::sync::atomic::Ordering::Relaxed;

use anyhow::{Context, Result, ensure};
use ballast_test_support::http3::{DATA, Http3Load, frame, read_response};
use ballast_test_support::wait_for;
use serde_json::json;
use tokio::net::UdpSocket;
use tokio::time::timeout;

use super::{LIMIT, Site};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_thousand_address_changes_lose_no_request() -> Result<()> {
    let site = Site::start(1).await?;
    let client = site.connector()?.connect().await?;
    client.get("/").await?;
    let (mut upload, response) = client.open(&client.head("POST", "/length", &[])).await?;
    for change in 0..1_000 {
        client.migrate()?;
        upload.write_all(&frame(DATA, b"x")).await?;
        ensure!(client.get("/").await.context(change)?.status == 200);
    }
    upload.finish()?;
    ensure!(read_response(response).await?.body == b"1000");
    ensure!(site.metric("virtual_server_http3_connections_total").await? == 1);
    // Three of four ports lead to another worker.
    ensure!(site.metric("quic_forwarded_datagrams_total").await? > 500);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn upgrades_under_load_lose_no_request_and_a_restart_resets_clients() -> Result<()> {
    let mut site = Site::start(1).await?;
    let connector = site.connector()?;
    let mut load = Http3Load::start(&connector, "/?bytes=20000&delay_ms=20", 4, 4);
    let client = connector.connect().await?;
    let (mut upload, response) = client.open(&client.head("POST", "/length", &[])).await?;
    for _ in 0..2 {
        load.wait_for_responses(200).await?;
        site.cluster.nodes[0].upgrade(LIMIT).await?;
        wait_for("GOAWAY", LIMIT, async || client.has_goaway()).await?;
        client.migrate()?;
        upload.write_all(&frame(DATA, &[0; 100_000])).await?;
    }
    load.wait_for_responses(200).await?;
    upload.finish()?;
    ensure!(read_response(response).await?.body == b"200000", "served by the first process");
    ensure!(load.stop().await?.connections.load(Relaxed) >= 8);
    let node = &mut site.cluster.nodes[0];
    wait_for("the old processes to end", LIMIT, async || node.has_one_process()).await?;

    let client = connector.connect().await?;
    client.get("/").await?;
    node.sigkill()?;
    node.start()?;
    node.wait_ready(LIMIT).await?;
    ensure!(client.get("/").await.is_err());
    ensure!(client.quic.close_reason() == Some(quinn::ConnectionError::Reset));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_of_the_old_process_survives_turning_http3_off_and_on() -> Result<()> {
    let mut site = Site::start(1).await?;
    let connector = site.connector()?;
    let client = connector.connect().await?;
    let (mut upload, response) = client.open(&client.head("POST", "/length", &[])).await?;
    client.get("/").await?;
    site.cluster.nodes[0].upgrade(LIMIT).await?;
    wait_for("GOAWAY", LIMIT, async || client.has_goaway()).await?;
    for is_on in [false, true, false] {
        site.spec["http"]["http3"] = is_on.into();
        site.apply().await?;
        for _ in 0..8 {
            ensure!(connector.connect().await.is_ok() == is_on);
        }
        upload.write_all(&frame(DATA, b"x")).await?;
    }
    upload.finish()?;
    ensure!(timeout(LIMIT, read_response(response)).await??.body == b"3");
    let is_free = async || UdpSocket::bind(site.address(0)).await.is_ok();
    wait_for("the port to be released", LIMIT, is_free).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_udp_port_follows_the_configuration() -> Result<()> {
    let mut site = Site::start(1).await?;
    let (connector, address) = (site.connector()?, site.address(0));
    let echo = UdpSocket::bind("127.0.0.1:0").await?;
    let member = json!({"address": "127.0.0.1", "port": echo.local_addr()?.port()});
    let mut other = json!({"pools": [{"name": "echo", "spec": {"members": [member]}}],
        "virtual_servers": [{"name": "echo", "spec":
            {"protocol": "udp", "addresses": ["0.0.0.0"], "ports": [site.port], "pool": "echo"}}]});
    let conflict = site.cluster.apply(&other).await.err().context("both have the port")?;
    ensure!(format!("{conflict:?}").contains("shop"), "{conflict:?}");

    // A request in flight is completed after HTTP/3 is turned off.
    let client = connector.connect().await?;
    let (mut upload, response) = client.open(&client.head("POST", "/length", &[])).await?;
    client.get("/").await?;
    site.spec["http"]["http3"] = false.into();
    site.apply().await?;
    wait_for("GOAWAY", LIMIT, async || client.has_goaway()).await?;
    upload.finish()?;
    ensure!(read_response(response).await?.status == 200);

    // The port goes to layer 4 and back, while the other kind still has a client.
    site.cluster.apply(&other).await?;
    let sender = UdpSocket::bind("127.0.0.1:0").await?;
    let is_forwarded =
        async || sender.send_to(b"a", address).await.is_ok() && echo.try_recv(&mut [0; 8]).is_ok();
    wait_for("layer 4 to have the port", LIMIT, is_forwarded).await?;
    other["virtual_servers"][0]["spec"]["enabled"] = false.into();
    site.spec["http"]["http3"] = true.into();
    let servers = json!([other["virtual_servers"][0], {"name": "shop", "spec": site.spec}]);
    site.cluster.apply(&json!({"virtual_servers": servers})).await?;
    ensure!(connector.connect().await?.get("/").await?.status == 200);

    // The status names the protocol when only the UDP port is taken.
    site.spec["ports"] = json!([site.cluster.nodes[0].host().free_port()?]);
    let _taken =
        UdpSocket::bind((address.ip(), serde_json::from_value(site.spec["ports"][0].clone())?))
            .await?;
    ensure!(timeout(LIMIT, site.apply()).await?.is_err());
    let is_named = |it: &String| it.contains("HTTP/3 (UDP)") && it.contains("in use");
    site.cluster
        .wait_for_status("the problem", LIMIT, |it| it.problems.iter().any(is_named))
        .await?;
    let status = site.cluster.client().status().await?;
    ensure!(status.diagnostics.iter().any(|it| it.code == "http3_not_listening"), "{status:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_udp_virtual_server_keeps_migrating_clients_at_their_node() -> Result<()> {
    let site = Site::start(2).await?;
    let mut members = Vec::new();
    for node in 0..2 {
        let id = site.cluster.client_of(node).node_status().await?.node_id;
        members.push(
            json!({"address": site.address(node).ip(), "port": site.port, "quic_server_id": id}),
        );
    }
    let mut connector = site.connector()?;
    connector.address.set_port(site.cluster.nodes[0].host().free_port()?);
    let front = json!({"protocol": "udp", "addresses": ["0.0.0.0"],
        "ports": [connector.address.port()], "pool": "nodes", "udp": {"quic_lb": true}});
    let pools = json!([{"name": "nodes", "spec": {"members": members}}]);
    site.cluster
        .apply(&json!({"pools": pools, "virtual_servers": [{"name": "front", "spec": front}]}))
        .await?;
    for _ in 0..4 {
        let client = connector.connect().await?;
        for _ in 0..10 {
            ensure!(client.get("/").await?.status == 200);
            client.migrate()?;
        }
    }
    Ok(())
}

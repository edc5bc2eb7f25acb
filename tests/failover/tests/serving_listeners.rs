//! A firewall rule that blocks a listener on one node is reported, and no group stays with that node by Ballast's choice.

use anyhow::{Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::{Availability, TrafficGroupSpec};
use ballast_test_support::{Host, Segment, process, wait_for};
use ballast_tests_failover::{LIMIT, PORT, RETURN_LIMIT, VRID, World, fetch};

use crate::serving::{expect_problem, float};
use crate::serving_replies::patient_client;

const CHAIN: &str = "add table inet t; add chain inet t c { type filter hook input priority 0; }";

/// Runs an nftables script, and returns its output.
pub(crate) async fn nft(host: &Host, script: &str) -> Result<String> {
    let mut command = host.command("nft");
    command.arg(script);
    Ok(String::from_utf8_lossy(&process::run(command, LIMIT).await?.stdout).into_owned())
}

/// Waits until the second node has tested the first one's listener.
async fn wait_for_test(world: &World) -> Result<()> {
    let [owner, standby] = [0, 1].map(|index| world.cluster.nodes[index].host());
    // The standby resets each connection that succeeded.
    let rule = format!("ip saddr {} tcp dport {PORT} tcp flags rst counter", standby.ip());
    nft(owner, &format!("{CHAIN}; add rule inet t c {rule}")).await?;
    let has_passed =
        async || nft(owner, "list table inet t").await.is_ok_and(|it| !it.contains("packets 0 "));
    wait_for("a test by the standby", RETURN_LIMIT, has_passed).await
}

async fn block(world: &World, index: usize) -> Result<()> {
    let script = format!("{CHAIN}; add rule inet t c tcp dport {PORT} drop");
    nft(world.cluster.nodes[index].host(), &script).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blocked_listener_is_reported_and_prevents_a_failback() -> Result<()> {
    let mut world = World::start(1).await?;
    // Without clients, nothing shows that the rule shuts out more than the standby.
    let (vip, _) = float(&world, |_| ()).await?;
    wait_for_test(&world).await?;
    block(&world, 0).await?;
    let text = format!(
        "clients of virtual server web fail: node-1: node-2 can no longer connect to {vip}:{PORT};"
    );
    expect_problem(&world, "group_clients_failing", &text).await?;
    world.expect_sole_holder(&[vip.into()], 0).await?;
    let overview = world.cluster.client().ha().await?;
    ensure!(overview.problems.iter().any(|it| it.contains(&text)), "{:?}", overview.problems);
    world.cluster.nodes[0].upgrade(RETURN_LIMIT).await?;
    expect_problem(&world, "group_clients_failing", &text).await?;

    let (client, wait) = (world.cluster.client(), WriteOptions::new().wait_applied());
    client.set_availability("node-1", Availability::Maintenance, &wait).await?;
    world.wait_for_holder(vip, 1).await?;
    client.set_availability("node-1", Availability::Available, &wait).await?;
    let advice = "`ballastctl ha failover floating --to node-1`";
    expect_problem(&world, "node_degraded", advice).await?;
    world.probe(vip).await?.wait_for_answers(100, LIMIT).await?;
    let refused = client.fail_over("floating", None).await.err();
    ensure!(refused.as_ref().is_some_and(|it| it.to_string().contains(advice)), "{refused:?}");
    world.expect_sole_holder(&[vip.into()], 1).await?;

    nft(world.cluster.nodes[0].host(), "delete table inet t").await?;
    client.fail_over("floating", Some("node-1")).await?;
    wait_for_test(&world).await?;
    for code in ["node_degraded", "group_clients_failing"] {
        world.wait_for_problem(code, false).await?;
    }
    world.expect_sole_holder(&[vip.into()], 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_returns_from_a_new_owner_whose_listener_is_blocked() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, probe) = float(&world, |group| group.failback.enabled = false).await?;
    wait_for_test(&world).await?;
    block(&world, 1).await?;
    world.cluster.client().fail_over("floating", None).await?;
    expect_problem(&world, "node_degraded", "--to node-2").await?;
    world.wait_for_holder(vip, 0).await?;
    probe.wait_for_answers(100, LIMIT).await?;

    // The operator believes that the firewall is fixed.
    world.cluster.client().fail_over("floating", Some("node-2")).await?;
    world.wait_for_holder(vip, 0).await?;
    probe.wait_for_answers(100, LIMIT).await?;

    // It is, and the node's next fault still moves the group.
    let node = world.cluster.nodes[1].host();
    nft(node, "delete table inet t").await?;
    world.cluster.client().fail_over("floating", Some("node-2")).await?;
    world.wait_for_problem("node_degraded", false).await?;
    world.wait_for_holder(vip, 1).await?;
    world.lab.partition(Segment::Clients, &[node], &[world.origins[0].host()])?;
    world.wait_for_holder(vip, 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_leaves_an_owner_whose_firewall_rejects_its_clients() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, probe) = float(&world, |_| ()).await?;
    wait_for_test(&world).await?;
    let rule = format!("add rule inet t c tcp dport {PORT} reject with tcp reset");
    nft(world.cluster.nodes[0].host(), &rule).await?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(100, LIMIT).await?;
    expect_problem(&world, "node_degraded", "--to node-1").await?;

    // Maintenance does not hand the group to that node.
    let (client, wait) = (world.cluster.client(), WriteOptions::new().wait_applied());
    client.set_availability("node-2", Availability::Maintenance, &wait).await?;
    expect_problem(&world, "node_degraded", "node-2 is degraded: the node is in maintenance")
        .await?;
    probe.wait_for_answers(500, LIMIT).await?;
    world.expect_sole_holder(&[vip.into()], 1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_port_that_was_never_opened_is_reported_until_a_client_connects() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, hosts) = (world.address(100), [0, 1].map(|it| world.cluster.nodes[it].host()));
    for (index, host) in hosts.into_iter().enumerate() {
        nft(host, &format!("{CHAIN}; add rule inet t c iif lo accept")).await?;
        block(&world, index).await?;
    }
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    let text = format!("connections to {vip}:{PORT} on node-{}", owner + 1);
    expect_problem(&world, "listeners_blocked", &text).await?;

    // A request from the owner itself does not show that the port is open.
    fetch(hosts[owner], vip.into()).await?;
    let rule = format!("insert rule inet t c iif != lo tcp dport {PORT} counter");
    nft(hosts[owner], &rule).await?;
    let has_tested_again = async || {
        let rules = nft(hosts[owner], "list table inet t").await.unwrap_or_default();
        (0..6).all(|count| !rules.contains(&format!("packets {count} ")))
    };
    wait_for("further tests by the standby", RETURN_LIMIT, has_tested_again).await?;
    ensure!(world.cluster.client().ha().await?.problems.iter().any(|it| it.contains(&text)));

    // This firewall blocks only the other node.
    let rule = format!("insert rule inet t c ip saddr {} accept", world.client.ip());
    nft(hosts[owner], &rule).await?;
    fetch(&world.client, vip.into()).await?;
    world.wait_for_problem("listeners_blocked", false).await?;
    world.expect_sole_holder(&[vip.into()], owner).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_port_that_was_blocked_stays_reported_until_the_node_is_tested_again() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, hosts) = (world.address(100), [0, 1].map(|it| world.cluster.nodes[it].host()));
    for (index, host) in hosts.into_iter().enumerate() {
        nft(host, CHAIN).await?;
        block(&world, index).await?;
    }
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    world.wait_for_problem("listeners_blocked", true).await?;
    nft(hosts[1 - owner], "delete table inet t").await?;
    world.cluster.client().fail_over("floating", None).await?;
    let name = format!("node-{}", owner + 1);
    expect_problem(&world, "standby_listeners_blocked", &format!("when {name} last owned")).await?;
    nft(hosts[owner], "delete table inet t").await?;
    world.cluster.client().fail_over("floating", Some(&name)).await?;
    world.wait_for_problem("standby_listeners_blocked", false).await?;
    fetch(&world.client, vip.into()).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_address_is_reported_when_its_group_is_deleted() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, client) = (world.address(100), world.cluster.client());
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let spec = serde_json::json!({ "protocol": "tcp", "addresses": [vip], "ports": [8_443], "pool": "idle" });
    let file = serde_json::json!({
        "pools": [{ "name": "idle", "spec": {} }], "virtual_servers": [{ "name": "fixed", "spec": spec }],
    });
    world.cluster.apply(&file).await?;
    ensure!(!format!("{:?}", world.cluster.status().await?).contains("address_unassigned"));
    client
        .delete(ballast_model::Kind::TrafficGroup, "floating", &WriteOptions::new().wait_applied())
        .await?;
    expect_problem(&world, "address_unassigned", &format!("fixed: clients cannot connect to {vip}"))
        .await
}

/// The standby's address on the clients' network is unknown to the owner, as when it advertises a host name.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_standbys_tests_are_not_taken_for_failing_clients() -> Result<()> {
    let world = World::start(1).await?;
    let vip = world.address(100);
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    let (hosts, other) =
        ([owner, 1 - owner].map(|it| world.cluster.nodes[it].host()), world.address(101));
    for words in [
        format!("address add {other}/32 dev eth0"),
        format!("route add {vip} dev eth0 src {other}"),
    ] {
        hosts[1].ip_command(&words).await?;
    }
    nft(hosts[0], &format!("{CHAIN}; add rule inet t c ip saddr {other} tcp flags syn counter"))
        .await?;
    let has_tested = async || {
        let rules = nft(hosts[0], "list table inet t").await.unwrap_or_default();
        (0..6).all(|count| !rules.contains(&format!("packets {count} ")))
    };
    wait_for("six tests by the standby", RETURN_LIMIT, has_tested).await?;
    let status = format!("{:?}", world.cluster.status().await?);
    ensure!(!status.contains("listeners_blocked"), "{status}");
    Ok(())
}

/// As with `ufw allow from PEER`: the standby's test passes, and clients are dropped.
async fn admit_only_the_peer(world: &World, index: usize) -> Result<()> {
    let peer = world.cluster.nodes[1 - index].host().ip();
    nft(
        world.cluster.nodes[index].host(),
        &format!("{CHAIN}; add rule inet t c ip saddr {peer} accept"),
    )
    .await?;
    block(world, index).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_port_that_is_open_only_to_the_standby_is_reported() -> Result<()> {
    let world = World::start(1).await?;
    for index in [0, 1] {
        admit_only_the_peer(&world, index).await?;
    }
    let vip = world.address(100);
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    fetch(world.cluster.nodes[1 - owner].host(), vip.into()).await?;
    let is_reported = async || {
        let status = format!("{:?}", world.cluster.status().await);
        fetch(&world.client, vip.into()).await.is_err() && status.contains("listeners_blocked")
    };
    wait_for("the warning", RETURN_LIMIT, is_reported).await?;
    nft(world.cluster.nodes[owner].host(), "delete table inet t").await?;
    fetch(&world.client, vip.into()).await?;
    world.wait_for_problem("listeners_blocked", false).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_dropped_its_clients_gives_the_group_back_after_the_other_has_crashed()
-> Result<()> {
    let mut world = World::start(1).await?;
    let (vip, _) = float(&world, |group| group.failback.enabled = false).await?;
    let mut probes = Vec::new();
    for host in [&world.client, world.origins[0].host()] {
        let probe = patient_client(host, vip).await?;
        probe.wait_for_answers(20, LIMIT).await?;
        probes.push(probe);
    }
    admit_only_the_peer(&world, 1).await?;
    world.cluster.client().fail_over("floating", None).await?;
    expect_problem(&world, "node_degraded", "--to node-2").await?;
    world.wait_for_holder(vip, 0).await?;

    world.cluster.nodes[0].sigkill()?;
    world.cluster.use_node(1).await?;
    expect_problem(&world, "group_clients_failing", "get no reply").await?;
    world.cluster.nodes[0].start()?;
    wait_for("the group to return", RETURN_LIMIT, async || {
        world.holders(vip).is_ok_and(|it| it == [0])
    })
    .await?;
    probes[0].wait_for_answers(20, LIMIT).await
}

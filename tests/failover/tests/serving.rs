//! Traffic goes to the node that can serve it, without a `tracking` list.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use anyhow::{Result, ensure};
use ballast_client::{MemberAction, WriteOptions};
use ballast_model::{Availability, NodeRole, PlanOptions, TrafficGroupSpec};
use ballast_test_support::peers::{Router, Software};
use ballast_test_support::probe::now_us;
use ballast_test_support::{Disk, Host, Lab, NodeOptions, Probe, Segment, wait_for};
use ballast_tests_failover::{LIMIT, PORT, RETURN_LIMIT, VRID, World};
use serde_json::{Value, json};

use crate::serving_listeners::nft;
use crate::serving_routes::add_default_route;

/// Creates a group that the first node owns. Returns its address, and a client that keeps using it.
pub(crate) async fn float(
    world: &World,
    change: impl FnOnce(&mut TrafficGroupSpec),
) -> Result<(Ipv4Addr, Probe)> {
    let vip = world.address(100);
    let mut group = TrafficGroupSpec::new(VRID, [vip.into()]);
    (group.failback.enabled, group.failback.delay_s) = (true, 0);
    change(&mut group);
    world.put_group("floating", group).await?;
    for index in [0, 1] {
        world.wait_until_fit(index).await?;
        world.wait_for_heartbeats(index).await?;
    }
    world.wait_for_holder(vip, 0).await?;
    Ok((vip, world.probe(vip).await?))
}

pub(crate) fn cut(world: &World, nodes: &[usize], from: &Host) -> Result<()> {
    let nodes: Vec<_> = nodes.iter().map(|it| world.cluster.nodes[*it].host()).collect();
    world.lab.partition(Segment::Clients, &nodes, &[from])
}

pub(crate) async fn transition_count(world: &World) -> Result<u64> {
    transition_count_of(world, 0).await
}

async fn transition_count_of(world: &World, node: usize) -> Result<u64> {
    let status = world.cluster.client_of(node).node_status().await?;
    Ok(status.ha.iter().flat_map(|it| &it.groups).map(|it| it.transitions_total).sum())
}

/// Waits until the status has a problem with this code and text.
pub(crate) async fn expect_problem(world: &World, code: &str, text: &str) -> Result<()> {
    let found = world.cluster.wait_for_status(code, RETURN_LIMIT, |status| {
        status.diagnostics.iter().any(|it| it.code == code && it.message.contains(text))
    });
    found.await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_leaves_an_owner_that_cannot_reach_its_members_until_it_can() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, probe) = float(&world, |_| ()).await?;
    cut(&world, &[0], world.origins[0].host())?;
    world.wait_for_holder(vip, 1).await?;
    let moved_count = transition_count(&world).await?;
    probe.wait_for_answers(100, LIMIT).await?;
    expect_problem(
        &world,
        "pool_fails_on_node",
        "node-1 can use none of its members, but node-2 can",
    )
    .await?;
    // The old owner's last failures age, and it still knows that it cannot serve.
    let old_owner = world.cluster.client_of(0);
    let is_idle =
        async || old_owner.node_status().await.is_ok_and(|it| it.members[0].in_flight == 0);
    wait_for("the old owner's requests to end", RETURN_LIMIT, is_idle).await?;
    ensure!(transition_count(&world).await? == moved_count, "the group failed back");
    world.lab.heal()?;
    world.wait_for_holder(vip, 0).await?;
    world.wait_for_problem("pool_fails_on_node", false).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_moves_when_all_nodes_lose_the_members() -> Result<()> {
    let mut world = World::start(1).await?;
    let (_, probe) = float(&world, |_| ()).await?;
    let before = transition_count(&world).await?;
    world.origins[0].kill()?;
    // That takes longer than a failover would.
    expect_problem(&world, "pool_failing", "pool web").await?;
    world.origins[0].resume().await?;
    probe.wait_for_answers(100, LIMIT).await?;
    world.wait_for_problem("pool_failing", false).await?;
    ensure!(transition_count(&world).await? == before, "the group moved");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_moves_although_the_fault_has_cut_the_cluster_connection_too() -> Result<()> {
    let world =
        World::of_a_pair(Lab::with_cluster_network()?, NodeOptions::new(NodeRole::Traffic), 1)
            .await?;
    let (vip, probe) = float(&world, |_| ()).await?;
    world.cluster.nodes[0].host().link_down(Segment::Cluster)?;
    cut(&world, &[0], world.origins[0].host())?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(100, LIMIT).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_in_maintenance_takes_the_group_from_a_silent_owner_that_serves_nobody() -> Result<()>
{
    let options = NodeOptions::new(NodeRole::Traffic);
    let world = World::of_a_pair(Lab::with_cluster_network()?, options, 1).await?;
    let (vip, probe) = float(&world, |_| ()).await?;
    let wait = WriteOptions::new().wait_applied();
    world.cluster.client().set_availability("node-2", Availability::Maintenance, &wait).await?;
    world.cluster.nodes[0].host().link_down(Segment::Cluster)?;
    cut(&world, &[0], world.origins[0].host())?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(500, LIMIT).await?;
    let refused = world.cluster.client_of(0).fail_over("floating", None).await.err();
    ensure!(refused.is_some_and(|it| it.to_string().contains("was not moved")), "it moved back");
    world.expect_sole_holder(&[vip.into()], 1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_the_cluster_connection_a_pool_that_is_dead_everywhere_blocks_no_failover()
-> Result<()> {
    let mut world =
        World::of_a_pair(Lab::with_cluster_network()?, NodeOptions::new(NodeRole::Traffic), 2)
            .await?;
    let monitor = json!({"type": "tcp", "interval_ms": 500, "timeout_ms": 400});
    let mut pools = [pool("web", world.origins[0].http()), pool("db", world.origins[1].http())];
    pools.iter_mut().for_each(|it| it["spec"]["monitors"] = json!(["open"]));
    let server =
        json!({"protocol": "tcp", "addresses": ["0.0.0.0"], "ports": [PORT + 1], "pool": "db"});
    let declaration = json!({
        "monitors": [{"name": "open", "spec": monitor}], "pools": pools, "virtual_servers": [{"name": "db", "spec": server}],
    });
    world.cluster.apply(&declaration).await?;
    let (vip, probe) = float(&world, |group| group.failback.enabled = false).await?;
    world.cluster.nodes[0].host().link_down(Segment::Cluster)?;
    for index in [0, 1] {
        let is_alone = async || {
            let status = world.cluster.client_of(index).node_status().await;
            status.is_ok_and(|it| it.ha.is_some_and(|it| it.heartbeats.iter().all(|it| !it.alive)))
        };
        wait_for("the heartbeats to stop", LIMIT, is_alone).await?;
    }
    world.origins[1].kill()?;
    for index in [0, 1] {
        let is_degraded = async || {
            let status = world.cluster.client_of(index).node_status().await;
            status.is_ok_and(|it| it.ha.is_some_and(|it| !it.groups[0].degraded.is_empty()))
        };
        wait_for("the node to be degraded", RETURN_LIMIT, is_degraded).await?;
    }
    let owner = world.wait_for_one_holder(vip).await?;
    cut(&world, &[owner], world.origins[0].host())?;
    world.wait_for_holder(vip, 1 - owner).await?;
    probe.wait_for_answers(100, LIMIT).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_with_a_full_disk_takes_over_from_an_owner_that_cannot_serve() -> Result<()> {
    let lab = Lab::with_cluster_network()?;
    let dir = lab.dir().join("node-2");
    std::fs::create_dir_all(&dir)?;
    let disk = Disk::mount(&dir.join("disk.img"), &dir.join("state"), 128 << 20).await?;
    let world = World::of_a_pair(lab, NodeOptions::new(NodeRole::Traffic), 1).await?;
    let (vip, probe) = float(&world, |_| ()).await?;
    disk.fill()?;
    let is_degraded = async || {
        let pool = pool(&format!("p{}", now_us()), world.origins[0].http());
        drop(
            world
                .cluster
                .client_of(0)
                .apply(&json!({"pools": [pool]}), &PlanOptions::default(), &WriteOptions::new())
                .await,
        );
        let status = world.cluster.client_of(1).node_status().await;
        status.is_ok_and(|it| it.ha.is_some_and(|it| !it.groups[0].degraded.is_empty()))
    };
    wait_for("the standby's store to fail", RETURN_LIMIT, is_degraded).await?;
    cut(&world, &[0], world.origins[0].host())?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(100, LIMIT).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_in_maintenance_has_the_group_while_the_other_serves_nobody() -> Result<()> {
    let mut world = World::start(1).await?;
    let (vip, probe) = float(&world, |_| ()).await?;
    let (client, wait) = (world.cluster.client(), WriteOptions::new().wait_applied());
    client.set_availability("node-2", Availability::Maintenance, &wait).await?;
    cut(&world, &[0], world.origins[0].host())?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(100, LIMIT).await?;
    // A new process has not found the fault yet.
    let before = transition_count_of(&world, 1).await?;
    world.cluster.nodes[0].upgrade(RETURN_LIMIT).await?;
    expect_problem(&world, "node_degraded", "node-1 is degraded: pools").await?;
    probe.wait_for_answers(100, LIMIT).await?;
    ensure!(transition_count_of(&world, 1).await? == before, "the reload moved the group");
    world.lab.heal()?;
    world.wait_for_holder(vip, 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_does_not_make_a_node_trust_an_old_configuration() -> Result<()> {
    let options = NodeOptions::new(NodeRole::Traffic);
    let mut world = World::of_a_pair(Lab::with_cluster_network()?, options, 1).await?;
    let (vip, probe) = float(&world, |_| ()).await?;
    world.cluster.nodes[0].sigterm(RETURN_LIMIT).await?;
    world.wait_for_holder(vip, 1).await?;
    world.cluster.nodes[1].host().link_down(Segment::Cluster)?;
    world.cluster.nodes[0].start()?;
    world.wait_for_standby(0).await?;
    for _ in 0..2 {
        world.cluster.nodes[0].upgrade(RETURN_LIMIT).await?;
        probe.wait_for_answers(100, LIMIT).await?;
        let status = format!("{:?}", world.cluster.client_of(0).node_status().await?.ha);
        ensure!(status.contains("configuration_may_be_old"), "{status}");
        world.expect_sole_holder(&[vip.into()], 1).await?;
    }
    world.cluster.nodes[1].host().link_up(Segment::Cluster)?;
    world.wait_for_holder(vip, 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_action_that_does_not_reach_the_owner_is_an_error() -> Result<()> {
    let world =
        World::of_a_pair(Lab::with_cluster_network()?, NodeOptions::new(NodeRole::Traffic), 1)
            .await?;
    float(&world, |_| ()).await?;
    world.cluster.nodes[0].host().link_down(Segment::Cluster)?;
    let standby = world.cluster.client_of(1);
    wait_for("the loss of the quorum", RETURN_LIMIT, async || {
        standby.status().await.is_ok_and(|it| !it.writable)
    })
    .await?;
    let error = standby
        .set_availability("node-1", Availability::Maintenance, &WriteOptions::new())
        .await
        .err();
    ensure!(error.as_ref().and_then(|it| it.code()) == Some("owner_not_updated"), "{error:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_the_setting_off_the_status_suggests_the_failover() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, _probe) = float(&world, |group| group.tracking.automatic = false).await?;
    cut(&world, &[0], world.origins[0].host())?;
    expect_problem(&world, "failover_advised", "ballastctl ha failover floating --to node-2")
        .await?;
    world.expect_sole_holder(&[vip.into()], 0).await
}

fn pool(name: &str, member: SocketAddr) -> Value {
    json!({"name": name, "labels": {"team": name}, "spec": {"members": [{"address": member.ip(), "port": member.port()}]}})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_pool_that_the_standby_lacks_does_not_hold_the_group() -> Result<()> {
    let world = World::start(2).await?;
    let monitor = json!({"type": "tcp", "interval_ms": 500, "timeout_ms": 400});
    let mut db = pool("db", world.origins[1].http());
    db["spec"]["monitors"] = json!(["open"]);
    let web = pool("web", world.origins[0].http());
    let server =
        json!({"protocol": "tcp", "addresses": ["0.0.0.0"], "ports": [PORT + 1], "pool": "db"});
    let declaration = json!({
        "monitors": [{"name": "open", "spec": monitor}], "pools": [web, db], "virtual_servers": [{"name": "db", "spec": server}],
    });
    world.cluster.apply(&declaration).await?;
    let (vip, probe) = float(&world, |_| ()).await?;
    cut(&world, &[1], world.origins[1].host())?;
    expect_problem(&world, "node_degraded", "node-2").await?;
    cut(&world, &[0], world.origins[0].host())?;
    world.wait_for_holder(vip, 1).await?;
    let moved_count = transition_count(&world).await?;
    probe.wait_for_answers(500, LIMIT).await?;
    expect_problem(&world, "node_degraded", "node-1").await?;
    ensure!(transition_count(&world).await? == moved_count, "the group moved back");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_team_does_not_move_an_address_that_others_use() -> Result<()> {
    let world = World::start(2).await?;
    let team = |name: &str| json!({"name": name, "spec": {"label": format!("team={name}")}});
    let server = |name: &str, port: u16| {
        json!({"name": name, "labels": {"team": name},
            "spec": {"protocol": "http", "addresses": ["0.0.0.0"], "ports": [port], "pool": name}})
    };
    let declaration = json!({
        "teams": [team("web"), team("db")],
        "pools": [pool("web", world.origins[0].http()), pool("db", world.origins[1].http())],
        "virtual_servers": [server("web", PORT), server("db", PORT + 1)],
    });
    world.cluster.apply(&declaration).await?;
    let (vip, probe) = float(&world, |_| ()).await?;
    cut(&world, &[0], world.origins[0].host())?;
    expect_problem(&world, "failover_advised", "node-2").await?;
    world.expect_sole_holder(&[vip.into()], 0).await?;
    let _other = Probe::start(&world.client, (vip, PORT + 1).into())?;
    cut(&world, &[0], world.origins[1].host())?;
    world.wait_for_holder(vip, 1).await?;
    probe.wait_for_answers(100, LIMIT).await?;

    // With one team's pool still unreachable there, the group does not return.
    let (node, db) = (world.cluster.nodes[0].host(), world.origins[1].host());
    world.lab.unblock(Segment::Clients, node, db)?;
    world.lab.unblock(Segment::Clients, db, node)?;
    expect_problem(&world, "node_degraded", "(pools affected: 1)").await?;
    let refused = world.cluster.client_of(1).fail_over("floating", None).await;
    ensure!(refused.is_err(), "a planned failover went there");
    world.expect_sole_holder(&[vip.into()], 1).await
}

/// Pings still get through, so the node has no reason for doubt. Returns the node's host.
async fn drop_connections_to_member(world: &World, index: usize) -> Result<&Host> {
    let (host, member) = (world.cluster.nodes[index].host(), world.origins[0].http());
    let chain = "add table inet t; add chain inet t c { type filter hook output priority 0; }";
    let rule =
        format!("add rule inet t c ip daddr {} tcp dport {} drop", member.ip(), member.port());
    nft(host, &format!("{chain}; {rule}")).await?;
    Ok(host)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failback_waits_for_a_test_of_the_pools_that_have_no_monitor() -> Result<()> {
    let mut world = World::start(1).await?;
    let (vip, _probe) = float(&world, |group| group.failback.delay_s = 10).await?;
    world.cluster.nodes[0].sigkill()?;
    world.wait_for_holder(vip, 1).await?;
    let host = drop_connections_to_member(&world, 0).await?.clone();
    world.bring_back(0).await?;
    expect_problem(&world, "pool_fails_on_node", "pool web: node-1").await?;
    let status = world.cluster.client_of(0).node_status().await?;
    let count = status.virtual_servers.iter().map(|it| it.connections_total).sum::<u64>();
    ensure!(count == 0, "the node found the fault by failing {count} clients");
    world.expect_sole_holder(&[vip.into()], 1).await?;
    nft(&host, "delete table inet t").await?;
    world.wait_for_problem("node_degraded", false).await?;
    world.wait_for_holder(vip, 0).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_planned_failover_tests_the_pools_that_have_no_monitor() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, _probe) = float(&world, |group| group.failback.enabled = false).await?;
    let standby = drop_connections_to_member(&world, 1).await?;
    let refused = world.cluster.client().fail_over("floating", None).await.err();
    ensure!(
        refused.as_ref().is_some_and(|it| it.to_string().contains("(pools affected: 1)")),
        "{refused:?}"
    );
    world.expect_sole_holder(&[vip.into()], 0).await?;
    expect_problem(&world, "pool_fails_on_node", "pool web: node-2").await?;
    nft(standby, "delete table inet t").await?;
    world.wait_for_problem("node_degraded", false).await?;
    world.cluster.client().fail_over("floating", None).await?;
    world.wait_for_holder(vip, 1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pool_that_is_down_only_on_the_standby_is_no_outage() -> Result<()> {
    let world = World::start(1).await?;
    let mut web = pool("web", world.origins[0].http());
    web["spec"]["monitors"] = json!(["open"]);
    let monitor = json!({"type": "tcp", "interval_ms": 500, "timeout_ms": 400});
    world
        .cluster
        .apply(&json!({"monitors": [{"name": "open", "spec": monitor}], "pools": [web]}))
        .await?;
    let _client = float(&world, |_| ()).await?;
    cut(&world, &[1], world.origins[0].host())?;
    expect_problem(&world, "member_down", "node-2").await?;
    let problems = world.cluster.client().status().await?.diagnostics;
    ensure!(problems.iter().all(|it| it.code != "virtual_server_unserved"), "{problems:?}");

    // The standby stays degraded while the members are offline for a deployment.
    expect_problem(&world, "node_degraded", "node-2").await?;
    let (client, wait) = (world.cluster.client(), WriteOptions::new().wait_applied());
    let member = world.origins[0].http().to_string();
    client.member_action("web", &member, MemberAction::ForceOffline, &wait).await?;
    expect_problem(&world, "virtual_server_unserved", "virtual server web").await?;
    ensure!(client.fail_over("floating", None).await.is_err(), "a planned failover went there");
    client.member_action("web", &member, MemberAction::Enable, &wait).await?;
    world.wait_for_problem("virtual_server_unserved", false).await?;
    cut(&world, &[0], world.origins[0].host())?;
    expect_problem(&world, "virtual_server_unserved", "virtual server web").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_leaves_a_node_whose_switch_port_drops_large_packets() -> Result<()> {
    // The cluster connection has large packets too.
    let world =
        World::of_a_pair(Lab::with_cluster_network()?, NodeOptions::new(NodeRole::Traffic), 1)
            .await?;
    let (vip, _probe) = float(&world, |_| ()).await?;
    let set_mtu = |index: usize, bytes| {
        world.cluster.nodes[index].host().set_switch_mtu(Segment::Clients, bytes)
    };
    set_mtu(0, 1_280)?;
    world.wait_for_holder(vip, 1).await?;
    expect_problem(
        &world,
        "node_degraded",
        "node-1 is degraded: full-size packets to the members are lost",
    )
    .await?;
    let refused = world.cluster.client_of(1).fail_over("floating", None).await.err();
    ensure!(
        refused.is_some_and(|it| it.to_string().contains("full-size packets")),
        "a planned failover went there"
    );
    set_mtu(0, 1_500)?;
    world.wait_for_holder(vip, 0).await?;

    // With the fault at the member, no node is better, and the status names who is affected.
    let before = transition_count(&world).await?;
    world.origins[0].host().set_switch_mtu(Segment::Clients, 1_280)?;
    expect_problem(
        &world,
        "group_clients_failing",
        "clients of virtual server web fail (pools affected: web): node-1: full-size",
    )
    .await?;
    world.origins[0].host().set_switch_mtu(Segment::Clients, 1_500)?;
    world.wait_for_problem("group_clients_failing", false).await?;
    ensure!(transition_count(&world).await? == before, "the group moved");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_withdraws_its_routes_only_while_another_can_serve() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, host) = (IpAddr::from([10, 88, 0, 1]), world.lab.host("router", 40)?);
    let hops = [0, 1].map(|index| IpAddr::from(world.cluster.nodes[index].host().ip()));
    let router = Router::start(&host, Software::Bird, &hops, 65_001).await?;
    router.serve(&world.client, &[vip]).await?;
    for index in [0, 1] {
        add_default_route(&world, index, &host).await?;
    }
    let peer = json!({"address": host.ip(), "asn": Router::ASN, "local_asn": 65_001, "password": Router::PASSWORD, "ttl_security": true});
    let group = json!({"addresses": [{"address": vip}], "bgp": {"hold_down_s": 0}});
    let declaration = json!({"bgp_peers": [{"name": "v4", "spec": peer}], "traffic_groups": [{"name": "anycast", "spec": group}]});
    world.cluster.apply(&declaration).await?;
    router.wait_for_next_hops(vip, &hops).await?;

    world.cluster.nodes[0].host().ip_command("route del default").await?;
    router.wait_for_next_hops(vip, &hops[1..]).await?;
    expect_problem(&world, "node_ha_fault", "node node-1: the node has no IPv4 default route")
        .await?;
    add_default_route(&world, 0, &host).await?;
    router.wait_for_next_hops(vip, &hops).await?;

    let _client = Probe::start(&world.client, (hops[1], PORT).into())?;
    cut(&world, &[1], world.origins[0].host())?;
    router.wait_for_next_hops(vip, &hops[..1]).await?;
    // Equally bad nodes announce, so that clients get an error instead of a timeout.
    let _other = Probe::start(&world.client, (hops[0], PORT).into())?;
    cut(&world, &[0], world.origins[0].host())?;
    router.wait_for_next_hops(vip, &hops).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_does_not_vouch_for_its_site_in_global_dns() -> Result<()> {
    let world = World::start(1).await?;
    let (vip, _probe) = float(&world, |group| group.tracking.automatic = false).await?;
    let hosts = [0, 1].map(|index| world.cluster.nodes[index].host().ip());
    let zone = json!({"domain": "g.test", "addresses": hosts, "name_servers": [{"host": "ns.g.test", "addresses": hosts}]});
    let targets = json!([{"site": "fra", "pool": "fra", "virtual_server": "web"}]);
    let declaration = json!({
        "pools": [pool("fra", (vip, PORT).into())],
        "global_sites": [{"name": "fra", "spec": {"ca_fingerprints": [world.cluster.identity.ca_fingerprint_sha256], "hosts": hosts}}],
        "dns_zones": [{"name": "g", "spec": zone}],
        "global_names": [{"name": "www", "spec": {"zone": "g", "domain": "www.g.test", "method": "failover", "targets": targets}}],
    });
    world.cluster.apply(&declaration).await?;
    let expect = async |wanted: &str| {
        let found = world.cluster.wait_for_status(wanted, RETURN_LIMIT, |status| {
            let mut all = status.nodes.iter().filter_map(|it| it.status.as_ref()?.gslb.as_ref());
            all.clone().count() == 2
                && all.all(|it| {
                    it.sites[0].reporting_count == 2
                        && it.names[0].targets[0].state.as_str() == wanted
                })
        });
        found.await.map(drop)
    };
    expect("up").await?;
    cut(&world, &[0], world.origins[0].host())?;
    expect("reported_down").await?;
    world.lab.heal()?;
    expect("up").await
}

//! Nodes announce addresses to real routers, which spread clients over them.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use anyhow::{Context, Result, ensure};
use ballast_client::{MemberAction, WriteOptions};
use ballast_model::bgp::{BfdState, RouteReason};
use ballast_model::status::KernelDriver;
use ballast_model::{BgpPeerSpec, NodeRole, NodeSpec, PlanOptions};
use ballast_test_support::peers::{Router, Software};
use ballast_test_support::{
    Cluster, Lab, Load, LoadOptions, NodeOptions, Origin, Segment, wait_for,
};
use ballast_tests_failover::{RETURN_LIMIT, World};
use serde_json::{Value, json};

const VIP: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 88, 0, 1));
const VIP6: IpAddr = IpAddr::V6(Ipv6Addr::new(0xfd77, 0x88, 0, 0, 0, 0, 0, 1));
const ROUTER: u8 = 40;

/// The hold time outlasts the test, so only BFD can detect a dead node. It is slow enough for a busy machine.
fn peer(name: &str, address: IpAddr, local_asn: u32) -> Value {
    let bfd = json!({ "interval_ms": 300, "multiplier": 10 });
    json!({ "name": name, "spec": {
        "address": address, "asn": Router::ASN, "local_asn": local_asn, "password": Router::PASSWORD, "ttl_security": true,
        "hold_time_s": 3_600, "bfd": bfd,
    } })
}

fn hops(cluster: &Cluster, indexes: impl IntoIterator<Item = usize>, ipv6: bool) -> Vec<IpAddr> {
    let hosts = indexes.into_iter().map(|index| cluster.nodes[index].host());
    hosts
        .filter_map(|host| if ipv6 { host.ipv6().map(IpAddr::V6) } else { Some(host.ip().into()) })
        .collect()
}

async fn patch_node(cluster: &Cluster, name: &str, spec: Value) -> Result<()> {
    let (patch, options) = (json!({ "spec": spec }), WriteOptions::new());
    Ok(cluster.client().patch::<NodeSpec>(name, &patch, &options).await.map(drop)?)
}

async fn wait_for_problem(cluster: &Cluster, code: &str, text: &str) -> Result<()> {
    let found = cluster.wait_for_status(code, RETURN_LIMIT, |status| {
        status.diagnostics.iter().any(|it| it.code == code && it.message.contains(text))
    });
    found.await.map(drop)
}

async fn wait_for_bfd(cluster: &Cluster) -> Result<()> {
    let all_up = cluster.wait_for_status("BFD", RETURN_LIMIT, |status| {
        let nodes = status.nodes.iter().filter_map(|it| it.status.as_ref()?.bgp.as_ref());
        nodes.flat_map(|it| &it.sessions).all(|it| it.bfd == Some(BfdState::Up))
    });
    all_up.await.map(drop)
}

/// Two traffic nodes that announce both addresses.
async fn announce(software: Software, local_asn: u32, bgp: Value) -> Result<(World, Router)> {
    let world = World::start(1).await?;
    let (cluster, host) = (&world.cluster, world.lab.host("router", ROUTER)?);
    let neighbors = [hops(cluster, 0..2, false), hops(cluster, 0..2, true)].concat();
    let router = Router::start(&host, software, &neighbors, local_asn).await?;
    router.serve(&world.client, &[VIP, VIP6]).await?;
    let peers =
        [peer("v4", host.ip().into(), local_asn), peer("v6", world.address6(ROUTER)?, local_asn)];
    let group = json!({ "name": "anycast", "spec": { "addresses": [{ "address": VIP }, { "address": VIP6 }], "bgp": bgp } });
    cluster.apply(&json!({ "bgp_peers": peers, "traffic_groups": [group] })).await?;
    for address in [VIP, VIP6] {
        router.wait_for_next_hops(address, &hops(cluster, 0..2, address.is_ipv6())).await?;
        let url = format!("http://{}/", std::net::SocketAddr::new(address, 80));
        let options = LoadOptions {
            rate: Some(100.0),
            requests_per_connection: Some(1),
            ..LoadOptions::new(url)
        };
        let mut load = Load::start(&world.client, &options).await?;
        load.wait_for_requests(40).await?;
        ensure!(load.stop().await?.failed_count() == 0);
    }
    wait_for_bfd(cluster).await?;
    Ok((world, router))
}

/// The router sees no change, and the session is the same one afterward.
async fn upgrade_keeps_the_routes(world: &mut World, router: &Router) -> Result<()> {
    let sessions = async |world: &World| {
        let bgp = world.cluster.client_of(0).node_status().await?.bgp.context("no BGP")?;
        anyhow::Ok(
            bgp.sessions
                .into_iter()
                .map(|it| (it.since_ms, it.bfd, it.announced))
                .collect::<Vec<_>>(),
        )
    };
    let before = (sessions(world).await?, router.change_count(VIP)?, router.change_count(VIP6)?);
    ensure!(before.1 > 0, "the monitor sees routes");
    for _ in 0..2 {
        world.cluster.nodes[0].upgrade(RETURN_LIMIT).await?;
        wait_for("the old process to exit", RETURN_LIMIT, async || {
            world.cluster.nodes[0].has_one_process()
        })
        .await?;
    }
    assert_eq!(
        (sessions(world).await?, router.change_count(VIP)?, router.change_count(VIP6)?),
        before
    );
    Ok(())
}

/// The router still reaches the node, whose configuration may be out of date.
async fn isolated_node_is_least_preferred(world: &World, router: &Router) -> Result<()> {
    let [other, isolated, witness] = [0, 1, 2].map(|index| world.cluster.nodes[index].host());
    for segment in [Segment::Clients, Segment::Cluster] {
        world.lab.partition(segment, &[isolated], &[other, witness])?;
    }
    router.wait_for_next_hops(VIP, &hops(&world.cluster, [0], false)).await?;
    world.lab.heal()?;
    router.wait_for_next_hops(VIP, &hops(&world.cluster, 0..2, false)).await
}

async fn dead_node_loses_its_routes(world: &mut World, router: &Router) -> Result<()> {
    wait_for_bfd(&world.cluster).await?;
    world.cluster.nodes[1].power_off()?;
    for address in [VIP, VIP6] {
        router.wait_for_next_hops(address, &hops(&world.cluster, [0], address.is_ipv6())).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bird_gets_the_routes_of_healthy_nodes_without_flapping() -> Result<()> {
    let bgp = json!({ "communities": ["65000:7", "4200000001:1:2"], "med": 50, "prepend_count": 1, "hold_down_s": 300 });
    let (mut world, router) = announce(Software::Bird, 4_200_000_001, bgp).await?;
    let shown = router.describe(VIP).await?;
    for attribute in
        ["as_path: 4200000001 4200000001\n", "med: 50", "(65000,7)", "(4200000001, 1, 2)"]
    {
        ensure!(shown.contains(attribute), "{attribute} is not in {shown}");
    }
    world.cluster.use_node(0).await?;
    let shown = world.cluster.ctl().run(["get", "bgp-peer", "v4", "-o", "json"]).await?;
    ensure!(
        shown.contains("use_password")
            && !shown.contains(Router::PASSWORD)
            && !shown.contains("sealed"),
        "{shown}"
    );
    upgrade_keeps_the_routes(&mut world, &router).await?;

    let (cluster, wait) = (&world.cluster, WriteOptions::new().wait_applied());
    let since_ms = async || {
        anyhow::Ok(
            cluster.client().node_status().await?.bgp.context("no BGP")?.sessions[0].since_ms,
        )
    };
    let established_ms = since_ms().await?;
    cluster
        .client()
        .patch::<BgpPeerSpec>("v4", &json!({ "spec": { "hold_time_s": 3_000 } }), &wait)
        .await?;
    let withdrawals = async || {
        let route = cluster.client().node_status().await.ok()?.bgp?.routes.into_iter().next()?;
        Some((route.reason?, route.withdrawals_total))
    };
    for _ in 0..3 {
        for (action, reason) in [
            (MemberAction::Disable, RouteReason::VirtualServerDown),
            (MemberAction::Enable, RouteReason::HoldDown),
        ] {
            cluster.client().member_action("web", "origin-1", action, &wait).await?;
            wait_for("one withdrawal", RETURN_LIMIT, async || {
                withdrawals().await == Some((reason, 1))
            })
            .await?;
            router.wait_for_next_hops(VIP, &[]).await?;
        }
    }
    wait_for_problem(cluster, "bgp_address_unannounced", "flap damping").await?;
    ensure!(since_ms().await? == established_ms, "a new hold time has restarted the session");
    let shown = cluster.ctl().run(["bgp", "status"]).await?;
    ensure!(shown.contains("established") && shown.contains("s left"), "{shown}");
    let patch = json!({ "spec": { "bgp": { "hold_down_s": 0 } } });
    cluster.client().patch::<ballast_model::TrafficGroupSpec>("anycast", &patch, &wait).await?;
    router.wait_for_next_hops(VIP, &hops(cluster, 0..2, false)).await?;

    dead_node_loses_its_routes(&mut world, &router).await?;
    let patch = json!({ "spec": { "asn": 64_999 } });
    world.cluster.client().patch::<BgpPeerSpec>("v4", &patch, &WriteOptions::new()).await?;
    wait_for_problem(&world.cluster, "bgp_session_down", "the router has AS number 65000").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frr_follows_drains_over_ibgp() -> Result<()> {
    let (mut world, router) =
        announce(Software::Frr, Router::ASN, json!({ "local_preference": 200 })).await?;
    upgrade_keeps_the_routes(&mut world, &router).await?;
    let cluster = &world.cluster;
    patch_node(cluster, "node-2", json!({ "availability": "maintenance" })).await?;
    router.wait_for_next_hops(VIP6, &hops(cluster, [0], true)).await?;
    cluster.use_node(0).await?;
    for (down, expected) in
        [("node-1", "would go to node-2"), ("node-1,node-2", "no node would announce")]
    {
        let preview = cluster.ctl().run(["ha", "preview", "--down", down]).await?;
        ensure!(preview.contains(expected), "{preview}");
    }
    let shown = router.describe(VIP6).await?;
    ensure!(shown.contains("graceful-shutdown") && shown.contains("localpref 200"), "{shown}");
    patch_node(cluster, "node-1", json!({ "availability": "offline" })).await?;
    router.wait_for_next_hops(VIP, &hops(cluster, [1], false)).await.context("the last resort")?;
    for name in ["node-1", "node-2"] {
        patch_node(cluster, name, json!({ "availability": "available" })).await?;
    }
    router.wait_for_next_hops(VIP, &hops(cluster, 0..2, false)).await?;
    isolated_node_is_least_preferred(&world, &router).await?;
    dead_node_loses_its_routes(&mut world, &router).await?;
    world.cluster.nodes[0].stop_service(RETURN_LIMIT).await?;
    router.wait_for_next_hops(VIP, &[]).await?;
    ensure!(!world.cluster.nodes[0].host().holds(VIP)?, "a stopped node keeps the address");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_survive_when_ecmp_moves_them_between_eight_nodes() -> Result<()> {
    let lab = Lab::with_cluster_network()?;
    let names: Vec<_> = (1..=8).map(|number| format!("node-{number}")).collect();
    let options = NodeOptions {
        workers: 1,
        kernel: Some(KernelDriver::Generic),
        ..NodeOptions::new(NodeRole::Traffic)
    };
    let plan: Vec<_> = names.iter().map(|name| (name.as_str(), options.clone())).collect();
    let mut cluster = Cluster::form(&lab, &plan, |_| ()).await?;
    for name in &names[3..] {
        patch_node(&cluster, name, json!({ "voter": false })).await?;
    }
    let has_voters = |count| {
        move |status: &ballast_model::status::ClusterStatus| {
            status.nodes.iter().all(|it| {
                it.status
                    .as_ref()
                    .is_some_and(|it| it.raft.voters.len() == count && it.raft.has_quorum)
            })
        }
    };
    cluster.wait_for_status("three voters", RETURN_LIMIT, has_voters(3)).await?;

    let (host, client) = (lab.host("router", ROUTER)?, lab.host("client", 31)?);
    client.compute_checksums()?;
    let router = Router::start(&host, Software::Bird, &hops(&cluster, 0..8, false), 65_001).await?;
    router.serve(&client, &[VIP]).await?;
    let mut origins = Vec::new();
    for number in 1..=3 {
        let host = lab.host(&format!("origin-{number}"), 20 + number)?;
        host.ip_command(&format!("address add {VIP}/32 dev lo")).await?;
        origins.push(Origin::start_at(&host, VIP).await?);
    }
    let port = origins[0].http().port();
    let members: Vec<_> =
        origins.iter().map(|it| json!({ "address": it.host().ip(), "port": port })).collect();
    let configuration = |node_count: usize, member_count: usize| {
        json!({
            "pools": [{ "name": "web", "spec": { "members": members[..member_count] } }],
            "traffic_groups": [{ "name": "anycast", "spec": { "addresses": [{ "address": VIP }], "nodes": names[..node_count], "bgp": {} } }],
            "virtual_servers": [{ "name": "web", "spec": { "protocol": "tcp", "mode": "dr", "addresses": [VIP], "ports": [port], "pool": "web" } }],
        })
    };
    cluster.apply(&json!({ "bgp_peers": [peer("v4", host.ip().into(), 65_001)] })).await?;
    // Eight nodes on one machine can take longer to load the XDP program than a write waits.
    let (plan, at_once) = (PlanOptions::default(), WriteOptions::new());
    cluster.client().apply(&configuration(7, 2), &plan, &at_once).await?;
    router.wait_for_next_hops(VIP, &hops(&cluster, 0..7, false)).await?;
    cluster
        .wait_for_status("all nodes to forward", RETURN_LIMIT, |status| status.problems.is_empty())
        .await?;

    let options = LoadOptions {
        connections: 64,
        rate: Some(200.0),
        timeout_ms: 60_000,
        ..LoadOptions::new(format!("http://{VIP}:{port}/"))
    };
    let mut load = Load::start(&client, &options).await?;
    load.wait_for_requests(256).await?;
    // With a new member, the lookup table alone would send a third of the moved connections astray.
    cluster.apply(&configuration(7, 3)).await?;
    let synced = cluster.wait_for_status("all nodes to know all flows", RETURN_LIMIT, |status| {
        status.nodes.iter().all(|it| {
            it.status
                .as_ref()
                .and_then(|it| it.kernel.as_ref())
                .is_some_and(|it| it.flow_count >= 64)
        })
    });
    synced.await?;
    cluster.apply(&configuration(8, 3)).await?;
    router.wait_for_next_hops(VIP, &hops(&cluster, 0..8, false)).await?;
    load.wait_for_requests(256).await?;
    let status = cluster.status().await?;
    let forwarded = status
        .nodes
        .iter()
        .filter_map(|it| it.status.as_ref()?.kernel.as_ref()?.virtual_servers.first());
    ensure!(
        forwarded.filter(|it| it.packets_in > 0).count() >= 6,
        "the router spreads the connections"
    );
    patch_node(&cluster, "node-8", json!({ "availability": "maintenance" })).await?;
    router.wait_for_next_hops(VIP, &hops(&cluster, 0..7, false)).await?;
    load.wait_for_requests(256).await?;
    for node in &mut cluster.nodes[3..7] {
        node.power_off()?;
    }
    router.wait_for_next_hops(VIP, &hops(&cluster, 0..3, false)).await?;
    load.wait_for_requests(256).await?;
    let report = load.stop().await?;
    assert_eq!((report.failed_count(), report.connections), (0, 64), "{report:?}");
    // Half of the nodes are dead, but none of them voted.
    patch_node(&cluster, "node-8", json!({ "voter": true })).await?;
    wait_for("a fourth voter", RETURN_LIMIT, async || {
        cluster.client().node_status().await.is_ok_and(|it| it.raft.voters.len() == 4)
    })
    .await
}

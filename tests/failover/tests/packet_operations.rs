//! Operating the kernel modes: sysctls, misconfigured members, bridges, NIC resets and the connection listing.

use std::net::{SocketAddr, SocketAddrV4};

use anyhow::{Context, Result, ensure};
use ballast_client::{ConnectionQuery, Trust, WriteOptions};
use ballast_model::diagnostic::PacketProblem;
use ballast_model::packets::connections::ConnectionState;
use ballast_model::status::{ClusterStatus, KernelDriver};
use ballast_model::{
    Draft, Mode, NodeRole, PacketSettings, Protocol, SynCookies, TokenSpec, TrafficGroupSpec,
    VirtualServerSpec,
};
use ballast_test_support::flood::{Flood, FloodOptions};
use ballast_test_support::{ExchangeOptions, Host, Load, LoadOptions, Segment, process, wait_for};
use ballast_tests_failover::packets::{
    DIRECT, DIRECT_PORTS, FREE, GATEWAY, PacketWorld, SOURCE, expect_connections_survive,
};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT, VRID};
use serde_json::json;

const WITNESS: usize = 2;

async fn pair(driver: KernelDriver) -> Result<PacketWorld> {
    let nodes = [
        ("node-1", NodeRole::Traffic),
        ("node-2", NodeRole::Traffic),
        ("witness", NodeRole::Witness),
    ];
    let world = PacketWorld::start(&nodes, driver, TrafficGroupSpec::new(VRID, [])).await?;
    for node in 0..2 {
        world.world.wait_until_fit(node).await?;
    }
    Ok(world)
}

async fn shell(host: &Host, script: &str) -> Result<String> {
    let mut shell = host.command("sh");
    shell.args(["-e", "-c", script]);
    Ok(String::from_utf8_lossy(&process::run(shell, LIMIT).await?.stdout).into_owned())
}

/// Sets forwarding for both address families, as `sysctl --system` would.
async fn set_forwarding(host: &Host, value: u8) -> Result<()> {
    let script =
        format!("sysctl -w net.ipv4.ip_forward={value} net.ipv6.conf.all.forwarding={value}");
    shell(host, &script).await.map(drop)
}

async fn expect_metric(world: &PacketWorld, node: usize, sample: &str) -> Result<()> {
    let metrics = world.world.cluster.client_of(node).metrics().await?;
    ensure!(metrics.lines().any(|line| line == sample), "{sample} is not in:\n{metrics}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarding_is_restored_or_the_groups_move() -> Result<()> {
    let world = pair(KernelDriver::Generic).await?;
    let (cluster, address) = (&world.world.cluster, world.world.address(FREE));
    let source_addresses = world.addresses(SOURCE)?.to_vec();
    let packets = Some(PacketSettings { source_addresses, ..PacketSettings::default() });
    let snat = world.server(Mode::Nat, Protocol::Tcp, (FREE, 8_101), "members")?;
    world.declare("snat", VirtualServerSpec { packets, ..snat }).await?;
    let dr = world.server(Mode::Dr, Protocol::Tcp, (DIRECT, DIRECT_PORTS[0]), "members")?;
    world.declare("dr", dr).await?;
    let owner = world.world.wait_for_one_holder(address).await?;
    let host = cluster.nodes[owner].host();
    set_forwarding(host, 1).await?;
    set_forwarding(host, 0).await?;
    for (mode, last, port) in [(Mode::Nat, FREE, 8_101), (Mode::Dr, DIRECT, DIRECT_PORTS[0])] {
        for ip in world.addresses(last)? {
            let options =
                ExchangeOptions { bytes: 1_000, ..ExchangeOptions::tcp((ip, port).into()) };
            world.exchange(mode, &options).await?;
        }
    }

    // Without SNAT the nodes are routers, which only the operator may switch on.
    for node in &cluster.nodes[..2] {
        set_forwarding(node.host(), 1).await?;
    }
    world
        .declare("nat", world.server(Mode::Nat, Protocol::Tcp, (GATEWAY, 8_102), "members")?)
        .await?;
    let is_reported = |status: &ClusterStatus| {
        status.diagnostics.iter().any(|it| it.code.starts_with("forwarding_"))
    };
    ensure!(!is_reported(&cluster.status().await?));
    let owner = world.world.wait_for_one_holder(address).await?;
    let host = cluster.nodes[owner].host();
    shell(host, "sysctl -w net.ipv4.ip_forward=0").await?;
    cluster.wait_for_status("the sysctl to be reported", LIMIT, is_reported).await?;
    let sample = r#"ballast_packet_sysctl{sysctl="net.ipv4.ip_forward",state="switched_off"} 1"#;
    expect_metric(&world, owner, sample).await?;
    world.world.wait_for_holder(address, 1 - owner).await?;
    set_forwarding(host, 1).await?;
    cluster.wait_for_status("the problem to clear", LIMIT, |it| !is_reported(it)).await?;
    world.world.wait_until_fit(owner).await
}

/// The reported members of each virtual server, and whether they are ejected or the whole pool.
fn failing(status: &ClusterStatus) -> Vec<String> {
    let problems = status.diagnostics.iter().filter_map(|it| match it.read()? {
        PacketProblem::HandshakesFailing {
            virtual_server,
            members,
            is_whole_pool,
            are_ejected,
            ..
        } => {
            Some(format!("{virtual_server} {members:?} ejected={are_ejected} all={is_whole_pool}"))
        }
        _ => None,
    });
    problems.collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_complete_no_handshake_are_reported_and_a_flood_accuses_nobody() -> Result<()>
{
    let world = PacketWorld::of_one_node(KernelDriver::Generic).await?;
    let (cluster, origins) = (&world.world.cluster, &world.world.origins);
    world.declare_shop().await?;
    // One member answers the client directly. No member has the address of `dr`.
    origins[1].host().ip_command(&format!("route del {}", world.world.client.ip())).await?;
    world.declare("nat", world.shop(Mode::Nat, GATEWAY, 8_101)).await?;
    for origin in origins {
        set_forwarding(origin.host(), 0).await?;
    }
    let dr = world.server(Mode::Dr, Protocol::Tcp, (FREE, 8_102), "members-v4")?;
    world.declare("dr", VirtualServerSpec { addresses: dr.addresses[..1].to_vec(), ..dr }).await?;
    let packets =
        Some(PacketSettings { syn_cookies: SynCookies::Never, ..PacketSettings::default() });
    let flooded = world.server(Mode::Dr, Protocol::Tcp, (DIRECT, DIRECT_PORTS[0]), "members")?;
    world.declare("flooded", VirtualServerSpec { packets, ..flooded }).await?;
    let target = SocketAddrV4::new(world.world.address(DIRECT), DIRECT_PORTS[0]);
    let _flood = Flood::start(&world.world.observer, FloodOptions { target, rate: 500 }).await?;
    let mut loads = Vec::new();
    for (mode, last, port) in [(Mode::Nat, GATEWAY, 8_101), (Mode::Dr, FREE, 8_102)] {
        let options = LoadOptions {
            connections: 16,
            rate: Some(30.0),
            requests_per_connection: Some(1),
            timeout_ms: 700,
            ..LoadOptions::new(format!("http://{}:{port}/", world.world.address(last)))
        };
        loads.push(Load::start(world.client_of(mode), &options).await?);
    }
    let expected = [
        r#"dr ["origin-1-v4", "origin-2-v4", "origin-3-v4"] ejected=false all=true"#,
        r#"nat ["shop-2"] ejected=true all=false"#,
    ];
    let mut is_flood_blamed = false;
    let waited = cluster.wait_for_status("the members to be reported", RETURN_LIMIT, |status| {
        is_flood_blamed |= failing(status).iter().any(|it| it.starts_with("flooded"));
        failing(status) == expected
    });
    let problems = waited.await?.problems.join("\n");
    ensure!(problems.contains("gateway") && problems.contains("member's lo"), "{problems}");
    ensure!(!is_flood_blamed && world.server_status(0, "flooded").await?.flows > 100);
    expect_metric(&world, 0, r#"ballast_packet_handshake_failing_members{virtual_server="dr"} 3"#)
        .await?;
    cluster.use_node(0).await?;
    let explained = cluster.ctl().run(["explain", "nat", "--source", "203.0.113.9"]).await?;
    ensure!(explained.contains("no TCP handshake completes with member shop-2"), "{explained}");

    let client = cluster.client();
    wait_for("new clients to avoid the member", RETURN_LIMIT, async || {
        for port in 4_000..4_032 {
            let question =
                json!({ "virtual_server": "nat", "source": "203.0.113.9", "source_port": port });
            let Ok(question) = serde_json::from_value(question) else { return false };
            let member =
                client.explain_packet(&question).await.ok().and_then(|it| it.verdict.member);
            if member.is_none_or(|member| member == "shop-2") {
                return false;
            }
        }
        true
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bulk_traffic_passes_a_bridge_whose_port_has_gro_on() -> Result<()> {
    let world = PacketWorld::of_one_node(KernelDriver::Generic).await?;
    let host = world.world.cluster.nodes[0].host();
    let (name, mac, ip) = (Segment::Clients.interface(), host.mac(), host.ip());
    // The node's interface becomes a bridge. A veth port merges packets only if its peer has no TSO, so the port gets a
    // cable of its own.
    let rewire = format!(
        "ip link set {name} down; ip address flush dev {name}
         ip link set {name} name uplink address 02:00:00:00:99:01
         ip link add outer type bridge; ip link add {name} address {mac} type bridge
         ip link add cable type veth peer name port
         ethtool -K cable tso off; ethtool -K port gro on
         ip link set uplink master outer; ip link set cable master outer
         ip link set port master {name}; ip address add {ip}/24 dev {name}
         sysctl -w net.ipv4.conf.all.arp_ignore=1
         for device in uplink cable port outer {name}; do ip link set $device up; done"
    );
    shell(host, &rewire).await?;
    let target = SocketAddr::from((world.world.address(GATEWAY), 8_101));
    // Until the node has found the bridge, it reports an error for the interface that went away, also to writes.
    wait_for("the node to use the bridge", RETURN_LIMIT, async || {
        let addresses = host.ip_command(&format!("address show dev {name}")).await;
        let status = world.world.cluster.client().node_status().await;
        addresses.is_ok_and(|it| it.contains(&format!(" {}/", target.ip())))
            && status.is_ok_and(|it| it.planes.iter().all(|plane| plane.error.is_none()))
    })
    .await?;
    world
        .declare("nat", world.server(Mode::Nat, Protocol::Tcp, (GATEWAY, 8_101), "members")?)
        .await?;
    let bulk =
        ExchangeOptions { bytes: 5_000_000, limit_ms: 60_000, ..ExchangeOptions::tcp(target) };
    world.exchange(Mode::Nat, &bulk).await?;
    let drops = world.server_status(0, "nat").await?.drops;
    ensure!(!drops.contains_key("too_big"), "{drops:?}");

    let later = format!(
        "ip link add late type veth peer name late-peer; ethtool -K late gro on
         ip link set late master {name}; ethtool -K port gro on"
    );
    shell(host, &later).await?;
    wait_for("GRO to be off on both ports", LIMIT, async || {
        let features = shell(host, "ethtool -k port; ethtool -k late").await.unwrap_or_default();
        features.matches("generic-receive-offload: off").count() == 2
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_standby_attaches_its_program_before_the_owner() -> Result<()> {
    let world = pair(KernelDriver::Native).await?;
    let cluster = &world.world.cluster;
    let owner = world.world.wait_for_one_holder(world.world.address(FREE)).await?;
    let has_program = async |node: usize| {
        let link = format!("link show {}", Segment::Clients.interface());
        cluster.nodes[node].host().ip_command(&link).await.is_ok_and(|it| it.contains("prog/xdp"))
    };
    let spec = world.server(Mode::Nat, Protocol::Tcp, (GATEWAY, 8_101), "members")?;
    cluster.client().put(&Draft::new("nat", spec), &WriteOptions::new()).await?;
    wait_for("the owner to attach", RETURN_LIMIT, async || has_program(owner).await).await?;
    // Without turns, the standby would be in the middle of its own change.
    let standby = world.kernel_status(1 - owner).await?;
    ensure!(has_program(1 - owner).await && standby.attach_phase.is_none(), "{standby:?}");
    let target = SocketAddr::from((world.world.address(GATEWAY), 8_101));
    world.wait_until_served_by("nat", ballast_model::status::ServedBy::Kernel).await?;
    world.exchange(Mode::Nat, &ExchangeOptions::tcp(target)).await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_witness_lists_connections_and_explains() -> Result<()> {
    let world = pair(KernelDriver::Generic).await?;
    let (cluster, address) = (&world.world.cluster, world.world.address(GATEWAY));
    world.declare_shop().await?;
    world.declare("shop", world.shop(Mode::Nat, GATEWAY, 8_101)).await?;
    let mut load = world.start_persistent_clients(Mode::Nat, (address, 8_101).into(), 12).await?;
    expect_connections_survive(&mut load, 12).await?;
    let owner = cluster.nodes[world.world.wait_for_one_holder(address).await?].name();
    let witness = cluster.client_of(WITNESS);
    let list = async |filter: &dyn Fn(&mut ConnectionQuery)| {
        let mut query = ConnectionQuery::default();
        filter(&mut query);
        witness.connections(&query).await
    };
    let all = list(&|_| ()).await?;
    ensure!(
        all.matched_count == 12 && all.connections.len() == 12 && all.errors.is_empty(),
        "{all:?}"
    );
    for it in &all.connections {
        ensure!(it.node == owner && it.virtual_server == "shop", "{it:?}");
        ensure!(it.client.ip() == world.world.client.ip(), "{it:?}");
        ensure!(it.virtual_address == (address, 8_101).into(), "{it:?}");
        ensure!(it.state == ConnectionState::Established && it.snat_address.is_none(), "{it:?}");
    }
    let first = &all.connections[0];
    let same = all.connections.iter().filter(|it| it.member == first.member).count() as u64;
    for member in [first.member.clone(), first.member_address.map(|it| it.to_string())] {
        ensure!(
            list(&|it| it.member.clone_from(&member)).await?.matched_count == same,
            "{member:?}"
        );
    }
    let few = list(&|it| it.limit = Some(5)).await?;
    ensure!(few.connections.len() == 5 && few.matched_count == 12, "{few:?}");
    for (network, count) in
        [(world.world.lab.subnet() + ".0/24", 12), ("203.0.113.0/24".to_owned(), 0)]
    {
        ensure!(
            list(&|it| it.client = network.parse().ok()).await?.matched_count == count,
            "{network}"
        );
    }
    wait_for("the standby's copies", LIMIT, async || {
        list(&|it| it.synced = true).await.is_ok_and(|list| list.matched_count == 24)
    })
    .await?;

    let spec: TokenSpec =
        serde_json::from_value(json!({ "role": "operator", "scope": ["team=other"] }))?;
    let token = witness
        .create_token(&Draft::new("other", spec), &WriteOptions::new().wait_applied())
        .await?;
    let trust = Trust::CaFingerprint(cluster.identity.ca_fingerprint_sha256.clone());
    let scoped = cluster.nodes[WITNESS].client(trust)?;
    scoped.set_bearer(Some(token.value.secret));
    let mut query = ConnectionQuery::default();
    ensure!(scoped.connections(&query).await?.matched_count == 0);
    query.virtual_server = Some("shop".to_owned());
    ensure!(scoped.connections(&query).await.err().context("it is listed")?.status() == Some(404));

    cluster.use_node(WITNESS).await?;
    let table = cluster.ctl().run(["connections", "shop", "--state", "established"]).await?;
    ensure!(table.lines().filter(|line| line.contains("shop/shop-")).count() == 12, "{table}");
    let packet = cluster.ctl().json(&["explain", "shop", "--source", "203.0.113.9"]).await?;
    ensure!(packet["node"] == owner && packet["verdict"]["pool"] == "shop", "{packet}");
    let request = cluster.ctl().json(&["explain", "web", "/", "--send"]).await?;
    ensure!(request["answer"]["status"] == 200, "{request}");
    Ok(())
}

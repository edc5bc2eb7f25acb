//! Reloads and restarts that change the `[kernel]` settings while a virtual server uses mode `nat`.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_client::WriteOptions;
use ballast_model::status::KernelDriver;
use ballast_model::{Draft, Failback, MemberSpec, Mode, NodeRole, PoolSpec, TrafficGroupSpec};
use ballast_test_support::wait_for;
use ballast_tests_failover::packets::{GATEWAY, GROUP, PacketWorld, expect_connections_survive};
use ballast_tests_failover::{LIMIT, RETURN_LIMIT, VRID};

const PORT: u16 = 8_200;
const CLIENT_COUNT: u16 = 20;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reload_is_refused_or_leaves_the_clients_to_workers() -> Result<()> {
    let mut world = PacketWorld::of_one_node(KernelDriver::Generic).await?;
    world.declare_shop().await?;
    world.declare("shop", world.shop(Mode::Nat, GATEWAY, PORT)).await?;
    let shop = SocketAddr::from((world.world.address(GATEWAY), PORT));
    let (client, node) = (world.world.client.ip(), world.world.cluster.nodes[0].host().ip());
    let complete = std::fs::read_to_string(world.world.cluster.nodes[0].config())?;
    let line = complete.lines().find(|it| it.starts_with("interfaces = ")).context("no list")?;
    let refusals = [
        (complete.replace(line, r#"interfaces = ["typo0"]"#), "kernel.interfaces lists typo0"),
        (complete.replace("pin_dir = \"", "pin_dir = \"/other"), "cannot change kernel.pin_dir"),
    ];
    for (file, reason) in refusals {
        let reloaded = &mut world.world.cluster.nodes[0];
        std::fs::write(reloaded.config(), file)?;
        reloaded.sigusr2()?;
        wait_for(reason, LIMIT, async || reloaded.log().contains(reason)).await?;
        ensure!(world.client_ip_seen_by_shop(Mode::Nat, shop).await? == client);
    }
    // Members see the client's address only while the kernel forwards.
    for (list, seen) in [
        (r#"interfaces = ["lo"]"#, node),
        (line, client),
        ("interfaces = []", node),
        (line, client),
    ] {
        let reloaded = &mut world.world.cluster.nodes[0];
        std::fs::write(reloaded.config(), complete.replace(line, list))?;
        reloaded.upgrade(LIMIT).await?;
        wait_for(&format!("members to see {seen} with {list}"), LIMIT, async || {
            world.client_ip_seen_by_shop(Mode::Nat, shop).await.is_ok_and(|it| it == seen)
        })
        .await?;
    }
    let reloaded = &mut world.world.cluster.nodes[0];
    std::fs::write(reloaded.config(), complete.replace(r#""generic""#, r#""native""#))?;
    reloaded.upgrade(LIMIT).await?;
    let problem = world.world.wait_for_problem("plane_failed", true).await?;
    ensure!(problem.contains("still uses generic XDP; restart the node"), "{problem}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_falls_back_to_workers_takes_its_group_only_from_an_owner_that_fails()
-> Result<()> {
    let nodes = [
        ("node-1", NodeRole::Traffic),
        ("node-2", NodeRole::Traffic),
        ("witness", NodeRole::Witness),
    ];
    let group = TrafficGroupSpec {
        nodes: vec!["node-1".to_owned(), "node-2".to_owned()],
        failback: Failback { enabled: true, delay_s: 0 },
        ..TrafficGroupSpec::new(VRID, [])
    };
    let mut world = PacketWorld::start(&nodes, KernelDriver::Generic, group).await?;
    let shop = SocketAddr::from((world.world.address(GATEWAY), PORT));
    world.world.wait_for_holder(shop.ip(), 0).await?;
    // Without monitors, only the kernel data plane can notice that the routes to the members are gone.
    let members = world.world.origins.iter().map(|it| MemberSpec::new(it.http())).collect();
    let pool = Draft::new("shop", PoolSpec { members, ..PoolSpec::default() });
    world.world.cluster.client().put(&pool, &WriteOptions::new().wait_applied()).await?;
    world.declare("shop", world.shop(Mode::Nat, GATEWAY, PORT)).await?;
    world.world.wait_for_standby(1).await?;
    let mut load = world.start_persistent_clients(Mode::Nat, shop, CLIENT_COUNT).await?;
    let complete = std::fs::read_to_string(world.world.cluster.nodes[0].config())?;
    let line = complete.lines().find(|it| it.starts_with("interfaces = ")).context("no list")?;
    for list in [r#"interfaces = ["lo"]"#, line, "interfaces = []"] {
        let node = &mut world.world.cluster.nodes[0];
        node.sigterm(RETURN_LIMIT).await?;
        std::fs::write(node.config(), complete.replace(line, list))?;
        world.world.bring_back(0).await?;
        if list != line {
            let cause = "the kernel does not forward virtual server shop";
            wait_for(&format!("a problem with {list}"), LIMIT, async || {
                let status = world.world.cluster.client_of(0).node_status().await;
                status.is_ok_and(|status| format!("{:?}", status.ha).contains(cause))
            })
            .await?;
        }
        world.world.wait_for_holder(shop.ip(), usize::from(list != line)).await?;
        expect_connections_survive(&mut load, CLIENT_COUNT).await.context(list.to_owned())?;
    }
    world.world.wait_for_standby(0).await?;
    let moved = world.world.cluster.client_of(1).fail_over(GROUP, Some("node-1")).await;
    ensure!(format!("{moved:?}").contains("the kernel does not forward"), "{moved:?}");
    expect_connections_survive(&mut load, CLIENT_COUNT).await.context("a refused failover")?;
    for origin in &world.world.origins {
        let route = format!("route add unreachable {}", origin.http().ip());
        world.world.cluster.nodes[1].host().ip_command(&route).await?;
    }
    world.world.wait_for_holder(shop.ip(), 0).await?;
    let node = world.world.cluster.nodes[0].host().ip();
    wait_for("workers to serve the clients", LIMIT, async || {
        world.client_ip_seen_by_shop(Mode::Nat, shop).await.is_ok_and(|it| it == node)
    })
    .await
}

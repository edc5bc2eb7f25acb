//! Reloads that change the `[kernel]` settings while a virtual server uses mode `nat`.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_model::Mode;
use ballast_model::status::KernelDriver;
use ballast_test_support::wait_for;
use ballast_tests_failover::LIMIT;
use ballast_tests_failover::packets::{GATEWAY, PacketWorld};

const PORT: u16 = 8_200;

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
    Ok(())
}

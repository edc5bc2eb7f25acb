//! SNAT in an active-active pair.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use ballast_model::status::KernelDriver;
use ballast_model::{Mode, NodeRole, TrafficGroupSpec};
use ballast_test_support::wait_for;
use ballast_tests_failover::packets::{GATEWAY, PacketWorld, SOURCE};
use ballast_tests_failover::{LIMIT, VRID};

const PORT: u16 = 8_200;
/// Last octet of the SNAT address in the second traffic group.
const SECOND_SOURCE: u8 = 110;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_uses_only_the_snat_addresses_that_it_holds() -> Result<()> {
    let nodes = [("node-1", NodeRole::Traffic), ("node-2", NodeRole::Traffic)];
    let group = TrafficGroupSpec::new(VRID, []);
    let world = PacketWorld::start(&nodes, KernelDriver::Generic, group).await?;
    let shop = SocketAddr::from((world.world.address(GATEWAY), PORT));
    let [own, second] = [SOURCE, SECOND_SOURCE].map(|last| world.world.address(last));
    world.world.put_group("second", TrafficGroupSpec::new(VRID + 1, [second.into()])).await?;
    world.declare_shop().await?;
    let mut spec = world.shop(Mode::Nat, GATEWAY, PORT);
    spec.packets.get_or_insert_default().source_addresses = vec![own.into(), second.into()];
    world.declare("shop", spec).await?;
    for index in [0, 1] {
        world.world.wait_until_fit(index).await?;
    }
    let owner = world.world.wait_for_settled_owner(shop.ip()).await?;
    for holder in [owner, 1 - owner] {
        if world.world.wait_for_settled_owner(second).await? != holder {
            world.world.cluster.client().fail_over("second", Some(nodes[holder].0)).await?;
        }
        world.world.wait_for_holder(second, holder).await?;
        if holder == owner {
            wait_for("members to see the second address", LIMIT, async || {
                world.client_ip_seen_by_shop(Mode::Nat, shop).await.is_ok_and(|it| it == second)
            })
            .await?;
        }
    }
    for _ in 0..30 {
        let seen = world.client_ip_seen_by_shop(Mode::Nat, shop).await?;
        ensure!(seen == own, "members see {seen}, which the other node holds");
    }
    Ok(())
}

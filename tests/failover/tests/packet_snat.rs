//! SNAT in an active-active pair.

use std::net::{IpAddr, SocketAddr};

use anyhow::{Result, ensure};
use ballast_model::status::KernelDriver;
use ballast_model::{Mode, NodeRole, TrafficGroupSpec};
use ballast_tests_failover::VRID;
use ballast_tests_failover::packets::{GATEWAY, PacketWorld, SOURCE, expect_connections_survive};

const PORT: u16 = 8_200;
const CLIENT_COUNT: u16 = 10;
/// Last octets of the second traffic group's addresses: one for clients, and one for SNAT.
const SECOND: [u8; 2] = [110, 111];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_connection_uses_the_snat_address_of_its_own_traffic_group() -> Result<()> {
    let nodes = [("node-1", NodeRole::Traffic), ("node-2", NodeRole::Traffic)];
    let group = TrafficGroupSpec::new(VRID, []);
    let world = PacketWorld::start(&nodes, KernelDriver::Generic, group).await?;
    let [first, second] = [[GATEWAY, SOURCE], SECOND]
        .map(|it| it.map(|last| IpAddr::from(world.world.address(last))));
    world.world.put_group("second", TrafficGroupSpec::new(VRID + 1, second)).await?;
    world.declare_shop().await?;
    let mut spec = world.shop(Mode::Nat, GATEWAY, PORT);
    spec.addresses.push(second[0]);
    spec.packets.get_or_insert_default().source_addresses = vec![first[1], second[1]];
    world.declare("shop", spec.clone()).await?;
    for index in [0, 1] {
        world.world.wait_until_fit(index).await?;
    }
    let owner = world.world.wait_for_settled_owner(first[0]).await?;
    let mut loads = Vec::new();
    for holder in [owner, 1 - owner] {
        if world.world.wait_for_settled_owner(second[0]).await? != holder {
            world.world.cluster.client().fail_over("second", Some(nodes[holder].0)).await?;
        }
        world.world.wait_for_holder(second[0], holder).await?;
        for [address, source] in [first, second] {
            let shop = SocketAddr::new(address, PORT);
            for _ in 0..10 {
                let seen = world.client_ip_seen_by_shop(Mode::Nat, shop).await?;
                ensure!(seen == source, "members see the clients of {address} as {seen}");
            }
            loads.push(world.start_persistent_clients(Mode::Nat, shop, CLIENT_COUNT).await?);
        }
        for load in &mut loads {
            expect_connections_survive(load, CLIENT_COUNT).await?;
        }
    }
    spec.packets.get_or_insert_default().source_addresses = vec![first[1]];
    world.declare("shop", spec).await?;
    let problem = world.world.wait_for_problem("member_handshakes_failing", true).await?;
    ensure!(problem.contains("source_addresses are not in the traffic group"), "{problem}");
    Ok(())
}

//! A node that starts: when it reports to systemd that it is ready, and which name it uses.

use anyhow::{Context, Result, ensure};
use ballast_model::Mode;
use ballast_model::status::KernelDriver;
use ballast_tests_failover::packets::{GATEWAY, PacketWorld};
use ballast_tests_failover::{LIMIT, World};
use tokio::net::UnixDatagram;
use tokio::time::timeout;

/// A rolling restart stops the peer as soon as `systemctl restart` returns.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_loads_the_xdp_program_is_ready_only_when_it_can_take_over() -> Result<()> {
    let mut packets = PacketWorld::of_one_node(KernelDriver::Native).await?;
    packets.declare_shop().await?;
    packets.declare("shop", packets.shop(Mode::Nat, GATEWAY, 8_200)).await?;
    let world = &mut packets.world;
    let path = world.lab.dir().join("notify");
    let manager = UnixDatagram::bind(&path)?;

    let node = &mut world.cluster.nodes[0];
    node.sigterm(2 * LIMIT).await?;
    node.start_through(&[], &[("NOTIFY_SOCKET", &path.to_string_lossy())])?;
    let mut notifications = String::new();
    while !notifications.contains("READY=1") {
        let mut datagram = [0; 4_096];
        let received = timeout(4 * LIMIT, manager.recv(&mut datagram)).await;
        let length = received.context("the node does not report that it is ready")??;
        notifications += std::str::from_utf8(&datagram[..length])?;
    }

    let groups = world.cluster.client().node_status().await?.ha.context("no HA status")?.groups;
    ensure!(!groups.is_empty() && groups.iter().all(|it| it.priority > 0), "{groups:#?}");
    ensure!(notifications.starts_with("EXTEND_TIMEOUT_USEC="), "{notifications}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_keeps_its_name_when_its_file_has_another() -> Result<()> {
    let mut world = World::of_one_node().await?;
    world.edit_node_file(0, |file| file.replace(r#"name = "node-1""#, r#"name = "copied""#))?;
    world.cluster.nodes[0].upgrade(LIMIT).await?;
    let log = world.cluster.nodes[0].log();
    ensure!(log.contains("this node's name in the cluster is node-1"), "{log}");
    ensure!(!log.contains("copied"), "{log}");
    Ok(())
}

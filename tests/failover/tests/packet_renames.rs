//! Drains that follow a rename, in the kernel and in the proxy.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use ballast_client::{ConnectionQuery, MemberAction, WriteOptions};
use ballast_model::status::KernelDriver;
use ballast_model::{Draft, Kind, MemberSpec, Mode, PoolSpec, VirtualServerSpec};
use ballast_test_support::wait_for;
use ballast_tests_failover::LIMIT;
use ballast_tests_failover::packets::{GATEWAY, PacketWorld, expect_connections_survive};

const SERVERS: [(&str, Mode, u16); 2] = [("nat", Mode::Nat, 8_200), ("proxy", Mode::Proxy, 8_201)];
const CLIENT_COUNT: u16 = 8;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drain_counts_and_closes_the_connections_from_before_a_rename() -> Result<()> {
    let world = PacketWorld::of_one_node(KernelDriver::Generic).await?;
    let (client, wait) = (world.world.cluster.client(), WriteOptions::new().wait_applied());
    put_pool(&world, "shop", &["first"]).await?;
    use_pool(&world, "shop").await?;
    let mut loads = Vec::new();
    for (_, mode, port) in SERVERS {
        let server = SocketAddr::from((world.world.address(GATEWAY), port));
        loads.push(world.start_persistent_clients(mode, server, CLIENT_COUNT).await?);
    }
    let all = 2 * u64::from(CLIENT_COUNT);
    expect_in_flight(&world, ("shop", "first"), all).await?;
    put_pool(&world, "shop", &["second"]).await?;
    expect_in_flight(&world, ("shop", "second"), all).await.context("a renamed member")?;
    put_pool(&world, "store", &["third", "spare"]).await?;
    use_pool(&world, "store").await?;
    expect_in_flight(&world, ("shop", "second"), all).await.context("a former pool")?;
    client.delete(Kind::Pool, "shop", &wait).await?;
    expect_in_flight(&world, ("store", "third"), all).await.context("a renamed pool")?;
    let listed = format!("{:?}", client.connections(&ConnectionQuery::default()).await?);
    ensure!(listed.matches("third").count() == usize::from(CLIENT_COUNT), "{listed}");
    for load in &mut loads {
        expect_connections_survive(load, CLIENT_COUNT).await?;
    }
    client
        .member_action("store", "third", MemberAction::Drain { deadline_s: Some(1) }, &wait)
        .await?;
    expect_in_flight(&world, ("store", "third"), 0).await?;
    expect_in_flight(&world, ("store", "spare"), all).await?;
    for load in &mut loads {
        let report = load.wait_for_requests(u64::from(CLIENT_COUNT)).await?;
        ensure!(report.connections >= all, "some connections were not closed: {report:?}");
    }
    Ok(())
}

/// Gives the origins these names, in order.
async fn put_pool(world: &PacketWorld, pool: &str, names: &[&str]) -> Result<()> {
    let members = world.world.origins.iter().zip(names).map(|(origin, name)| MemberSpec {
        name: Some((*name).to_owned()),
        ..MemberSpec::new(origin.http())
    });
    let draft = Draft::new(pool, PoolSpec { members: members.collect(), ..PoolSpec::default() });
    world.world.cluster.client().put(&draft, &WriteOptions::new().wait_applied()).await?;
    Ok(())
}

async fn use_pool(world: &PacketWorld, pool: &str) -> Result<()> {
    for (name, mode, port) in SERVERS {
        let spec = VirtualServerSpec { pool: pool.to_owned(), ..world.shop(mode, GATEWAY, port) };
        if mode == Mode::Nat {
            world.declare(name, spec).await?;
        } else {
            let wait = WriteOptions::new().wait_applied();
            world.world.cluster.client().put(&Draft::new(name, spec), &wait).await?;
        }
    }
    Ok(())
}

async fn expect_in_flight(world: &PacketWorld, member: (&str, &str), wanted: u64) -> Result<()> {
    let mut found = None;
    let waited = wait_for("the connections to be counted", LIMIT, async || {
        let status = world.world.cluster.client_of(0).node_status().await.ok();
        let mut members = status.into_iter().flat_map(|status| status.members);
        found = members.find(|it| (&*it.pool, &*it.member) == member).map(|it| it.in_flight);
        found == Some(wanted)
    });
    waited.await.with_context(|| format!("{member:?}: wanted {wanted}, found {found:?}"))
}

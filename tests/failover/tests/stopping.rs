//! A node that stops leaves no client of a floating address waiting: each gets its response, or an error.

use std::net::Ipv4Addr;

use anyhow::{Result, bail, ensure};
use ballast_model::TrafficGroupSpec;
use ballast_test_support::process::{self, Process};
use ballast_test_support::wait_for;
use ballast_tests_failover::{LIMIT, PORT, VRID, World};
use tokio::task::JoinHandle;

/// Longer than the test.
const ENDLESS_MS: u32 = 600_000;

/// Starts a request that the origin delays, and waits until it is one of `count` in flight through `owner`.
/// The task returns what curl prints: the response, or why there is none.
async fn start_request(
    world: &World,
    (address, owner): (Ipv4Addr, usize),
    delay_ms: u32,
    count: u64,
) -> Result<JoinHandle<String>> {
    let mut curl = world.client.command("curl");
    curl.args(["--silent", "--show-error", "--max-time", "45"]);
    curl.arg(format!("http://{address}:{PORT}/?delay_ms={delay_ms}"));
    let request = tokio::spawn(async move {
        match process::run(curl, 6 * LIMIT).await {
            Ok(output) => String::from_utf8_lossy(&output.stdout).into_owned(),
            Err(error) => format!("{error:#}"),
        }
    });
    wait_for("the request to be in flight", LIMIT, async || {
        let status = world.cluster.client_of(owner).node_status().await;
        status.is_ok_and(|it| it.members.iter().any(|it| it.in_flight == count))
    })
    .await?;
    Ok(request)
}

async fn expect_aborted(request: JoinHandle<String>) -> Result<()> {
    let outcome = request.await?;
    ensure!(outcome.starts_with("503 Service Unavailable: shutdown"), "{outcome}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_owner_keeps_its_address_until_requests_have_finished() -> Result<()> {
    let mut world = World::start(1).await?;
    let vip = world.address(100);
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    world.cluster.nodes[1 - owner].sigterm(LIMIT).await?;
    let endless = start_request(&world, (vip, owner), ENDLESS_MS, 1).await?;
    let slow = start_request(&world, (vip, owner), 5_000, 2).await?;

    world.cluster.nodes[owner].sigterm(2 * LIMIT).await?;
    let response = slow.await?;
    ensure!(response.starts_with("origin-"), "{response}");
    ensure!(world.holders(vip)?.is_empty(), "the address was left behind");
    expect_aborted(endless).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_finish_when_a_peer_starts_while_the_last_owner_drains() -> Result<()> {
    let mut world = World::start(1).await?;
    let vip = world.address(100);
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    world.cluster.nodes[1 - owner].sigterm(LIMIT).await?;
    let request = start_request(&world, (vip, owner), 9_000, 1).await?;

    let [first, second, ..] = world.cluster.nodes.as_mut_slice() else { bail!("no pair") };
    let (stopping, starting) = if owner == 0 { (first, second) } else { (second, first) };
    let client = &world.client;
    let start = async {
        wait_for("the owner to refuse connections", LIMIT, async || {
            let mut curl = client.command("curl");
            curl.args(["--max-time", "5", &format!("http://{vip}:{PORT}/")]);
            process::run(curl, LIMIT).await.is_err()
        })
        .await?;
        starting.start()
    };
    tokio::try_join!(stopping.sigterm(3 * LIMIT), start)?;
    let response = request.await?;
    ensure!(response.starts_with("origin-"), "{response}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_finish_when_both_owners_stop_at_once() -> Result<()> {
    let mut world = World::start(1).await?;
    let mut places = Vec::new();
    for (index, nodes) in [(0, ["node-1", "node-2"]), (1, ["node-2", "node-1"])] {
        let vip = world.address(100 + index);
        let mut group = TrafficGroupSpec::new(VRID + index, [vip.into()]);
        group.nodes = nodes.map(str::to_owned).to_vec();
        // The new group must sort first, because the wait looks at the first group.
        world.put_group(&format!("floating-{}", 2 - index), group).await?;
        places.push((vip, world.wait_for_settled_owner(vip).await?));
    }
    ensure!(places[0].1 != places[1].1, "one node owns both groups");
    let mut requests = Vec::new();
    for place in places {
        requests.push(start_request(&world, place, 7_000, 1).await?);
    }

    let [first, second, ..] = world.cluster.nodes.as_mut_slice() else { bail!("no pair") };
    tokio::try_join!(first.sigterm(2 * LIMIT), second.sigterm(2 * LIMIT))?;
    for request in requests {
        let response = request.await?;
        ensure!(response.starts_with("origin-"), "{response}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_processes_close_their_connections_before_the_address_leaves() -> Result<()> {
    let mut world = World::start(1).await?;
    let vip = world.address(100);
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    let in_oldest = start_request(&world, (vip, owner), ENDLESS_MS, 1).await?;
    world.cluster.nodes[owner].upgrade(LIMIT).await?;
    let in_old = start_request(&world, (vip, owner), ENDLESS_MS, 2).await?;
    world.cluster.nodes[owner].upgrade(LIMIT).await?;

    world.cluster.nodes[owner].stop_service(2 * LIMIT).await?;
    expect_aborted(in_old).await?;
    expect_aborted(in_oldest).await
}

/// Like `ballast.socket` while the node stops: it listens, and never accepts.
const QUEUE: &str =
    "import signal, socket; queue = socket.create_server(('', 8300)); signal.pause()";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queued_connections_are_reset_before_the_address_leaves() -> Result<()> {
    let mut world = World::start(1).await?;
    let vip = world.address(100);
    world.put_group("floating", TrafficGroupSpec::new(VRID, [vip.into()])).await?;
    let owner = world.wait_for_settled_owner(vip).await?;
    let host = world.cluster.nodes[owner].host().clone();
    let mut python = host.command("python3");
    python.args(["-c", QUEUE]);
    let _queue = Process::start("queue", python, &host.dir()?.join("queue.log"))?;
    let has_socket = async |state: &str| {
        let mut ss = host.command("ss");
        ss.args(["--no-header", "--tcp", "state", state, "sport = :8300"]);
        process::run(ss, LIMIT).await.is_ok_and(|it| !it.stdout.is_empty())
    };
    wait_for("the socket to listen", LIMIT, async || has_socket("listening").await).await?;
    let mut curl = world.client.command("curl");
    curl.args(["--silent", "--show-error", "--max-time", "45", &format!("http://{vip}:8300/")]);
    let request = tokio::spawn(process::run(curl, 3 * LIMIT));
    wait_for("the client to be queued", LIMIT, async || has_socket("established").await).await?;

    world.cluster.nodes[owner].sigterm(2 * LIMIT).await?;
    let outcome = format!("{:#}", request.await?.expect_err("nothing responds"));
    ensure!(outcome.contains("reset by peer"), "{outcome}");
    Ok(())
}
